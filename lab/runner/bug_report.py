"""Write what is known about a failure to one folder, without credentials, so that it can be shared."""

import platform
import re
import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from lab import __version__
from lab.core.files import write_atomically
from lab.core.model import Cell
from lab.kubernetes.contract import Cluster
from lab.nodes.contract import Node
from lab.results.store import read_text
from lab.runner.lab import Lab
from lab.runner.plan import Plan

CREDENTIAL_PATTERN = re.compile(
    # A private key, also with a prefix on each line as in a journal, or cut off.
    r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?:.{0,10000}?-----END [A-Z ]*PRIVATE KEY-----|[\w+/=\s\\]*)"
    # A private key in a kubeconfig or a Secret: "-----BEGIN" in Base64.
    r"|LS0tLS1CRUdJTi[\w+/=]+"
    # A service account token, a k3s token and a DigitalOcean token.
    r"|eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]+|K10[0-9a-f]{64}::[\w.:-]+|do[opr]_v1_[0-9a-f]{64}",
    re.DOTALL,
)
"""Matches the private keys and tokens to mask in a bug report, such as service account tokens.

A pattern is needed because a node creates credentials whose values the lab does not know.
"""


def locate_folder(plan: Plan, lab: Lab) -> Path:
    """Return the path of the folder for a run's bug reports. The folder exists only after a failure."""
    return lab.logs / plan.run_id


def describe_folder(folder: Path) -> str:
    """Return the message that ends a failed run, which asks the user to attach ``folder`` to a bug report."""
    return f"For a bug report, attach this folder of logs (tokens and keys are masked): {folder}"


class BugReport:
    """The errors of one node, and the raw output of the stages in which they happened."""

    def __init__(self, cell: Cell, stages: Sequence[str], plan: Plan, lab: Lab) -> None:
        self.errors: list[str] = []
        self.raw_folders: dict[str, Path] = {}
        self._saved_errors = 0
        suffix = f".round-{plan.rounds.number}" if plan.rounds.number > 1 else ""
        self._folder = locate_folder(plan, lab) / f"{cell.name}.{stages[0]}{suffix}"
        self._lab = lab
        self._header = [
            f"node lab {__version__}, Python {platform.python_version()}, {platform.platform()}",
            shlex.join(["lab", "run", *plan.list_arguments(cell)]),
        ]

    @property
    def has_unsaved_errors(self) -> bool:
        """Whether an error has happened since the last complete :meth:`save`."""
        return len(self.errors) > self._saved_errors

    def save(self, node: Node, cluster: Cluster | None) -> None:
        """Write the report's folder: ``error.txt``, the raw output of the failed stages, and the node's logs.

        The logs come last, because collecting them from a broken node can take long and be interrupted.
        """
        description = f"node {node.id} ({node.provider}): {dict(node.facts)}"
        self._write("error.txt", "\n".join([*self.errors, "", *self._header, description, ""]))
        for stage, folder in self.raw_folders.items():
            for file in folder.iterdir():
                self._write(f"{stage}/{file.name}", read_text(file))
        for name, text in self._lab.kubernetes.collect_logs(node, cluster):
            self._write(name, text)
        self._saved_errors = len(self.errors)

    def _write(self, name: str, text: str) -> None:
        masked = CREDENTIAL_PATTERN.sub("***", self._lab.preparation.mask_file(self._lab.experiment, name, text))
        file = self._folder / name
        try:
            write_atomically(file, masked.encode(errors="replace"))
        except OSError:
            # The run would ask the user to attach an empty folder.
            for folder in (self._folder, self._folder.parent):
                with suppress(OSError):
                    folder.rmdir()
            raise
