"""A Host that records every command and lets the fake cluster respond. It stands for the node and for this machine."""

import io
import re
import tarfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from unittest.mock import Mock

from lab.kubernetes.client.responses import LOG_STATUS
from lab.nodes.host import UNPACK, Command, Completed, finish_command
from tests.stages.requests import responses, transcript
from tests.stages.requests.cluster import FakeCluster

QUERY = re.compile(r"kubectl get |journalctl |curl |grep ")
"""The commands that leave no marker in the journal."""
LONGEST_SCENARIO_S = 3600


class RecordingHost:
    name = "fake"

    def __init__(self, cluster: FakeCluster) -> None:
        self.cluster = cluster
        self.lines: list[str] = []

    def run(self, command: Command) -> Completed:
        status = 0
        stdout = ""
        stderr = ""
        if command.argv == UNPACK:
            self._unpack(command.encode_stdin())
        else:
            try:
                stdout = self._respond(_shorten_kubectl(command.argv), command.encode_stdin().decode())
            except responses.Rejection as rejection:
                status = 1
                stderr = str(rejection)
        if LOG_STATUS in command.argv:
            http_status = "403 Forbidden" if status else "201 Created"
            stderr = (
                "I0115 08:00:00.000000 7 round_trippers.go:632] "
                f'"Response" verb="POST" url="/" status="{http_status}"\n'
                f"{stderr}"
            )
        return finish_command(self.name, command, self.cluster.clock.now_s, status, stdout.encode(), stderr.encode())

    def put(self, files: Mapping[str, Path], *, mode: int) -> None:
        for target, source in files.items():
            self.lines.append(f"copy {source} to {target} (mode {mode:o})")

    def start_process(
        self, argv: Sequence[str], *, folder: Path, log: Path, env: Mapping[str, str], outlives: bool = True
    ) -> Mock:
        """Stand in for :func:`lab.nodes.local.processes.start`."""
        program, *arguments = argv
        variables = " ".join(f"{name}={value}" for name, value in env.items())
        self.lines.append(f"start {variables} {program}")
        self.lines += [f"    {argument}" for argument in arguments]
        return Mock(poll=lambda: None, kill=lambda: self.lines.append(f"kill {program}"))

    def sleep(self, seconds: float) -> None:
        assert self.cluster.clock.now_s < LONGEST_SCENARIO_S, f"the lab waits forever: {self.lines[-5:]}"
        self.lines.append(f"{transcript.SLEEP}{seconds:.3g} s")
        self.cluster.clock.advance(seconds)
        self.cluster.journal.mark("sleep")

    def _respond(self, argv: Sequence[str], stdin: str) -> str:
        self.lines.append(transcript.format_command(argv, stdin))
        command = " ".join(argv)
        if not QUERY.match(command):
            self.cluster.journal.mark(_name_command(argv))
        return responses.respond(self.cluster, command, stdin)

    def _unpack(self, archive: bytes) -> None:
        with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
            for entry in tar:
                path = f"/{entry.name}"
                text = tar.extractfile(entry).read().decode()
                self.lines += transcript.format_file(path, entry.mode, text)
                responses.receive_file(self.cluster, path, text)


def _shorten_kubectl(argv: Sequence[str]) -> Sequence[str]:
    """Drop the environment and the connection flags, which precede the arguments of every kubectl call."""
    for index, argument in enumerate(argv):
        if argument.startswith("--request-timeout="):
            return ("kubectl", *argv[index + 1 :])
    return argv


def _name_command(argv: Sequence[str]) -> str:
    if argv[0] == "kubectl":
        return f"kubectl {argv[1]}"
    for argument in argv:
        if argument.endswith((".py", ".sh")):
            return Path(argument).name
    return argv[0]
