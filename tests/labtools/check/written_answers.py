"""Run `lab check` with written answers in place of those of API servers."""

import json
import shlex

import pytest

from lab.cli.main import main
from lab.kubernetes.client.replies import RejectionCause
from labtools.check.server_answers import RequestOutcome, ServerAnswer
from labtools.check.servers import Servers
from tests.labtools.check.fakes import build_exchange
from tests.labtools.check.samples import write_files, write_object

REASON = 'spec.size: Invalid value: "3": too large'
TOO_LARGE = RejectionCause(field="spec.size", type="Invalid value", text=REASON)
NO_MATCH = RejectionCause(field="apiVersion", type="Not served", text="no matches for kind")


def accept(*warnings, **spec):
    return ServerAnswer(status=201, warnings=warnings, stored={"spec": spec})


def reject(*causes, outcome=RequestOutcome.JUDGED, status=422):
    return ServerAnswer(outcome=outcome, status=status, causes=causes)


ACCEPTED = accept(size=3)
REJECTED = reject(TOO_LARGE)
UNDEFINED = reject(NO_MATCH, outcome=RequestOutcome.UNDEFINED, status=None)


def gauge(name="a", size=3):
    return write_object("Gauge", name, "example.com/v1", f"spec:\n  size: {size}")


@pytest.fixture
def check(tmp_path, monkeypatch, capfd):
    """Return a function that takes each version's answer by the name of an object, or ``pod`` for every pod.

    A version whose first answer is None gives none. The function returns the exit code, the text and the document.
    """
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / ".cache"))
    monkeypatch.setattr(Servers, "find_kubectl", lambda self, cells: "kubectl")

    def run(files=None, flags="", command="check", **answers):
        first = next(iter(answers.values()))

        def ask(servers, cells, source):
            def build(cell):
                index = cell.minor - 34
                return build_exchange(source, cell, lambda entry: answers[name(entry)][index])

            return {cell: build(cell) for cell in cells if first[cell.minor - 34]}

        def name(entry):
            return "pod" if entry.obj["kind"] == "Pod" else entry.obj.get("metadata", {}).get("name", "a")

        monkeypatch.setattr(Servers, "_ask_together", ask)
        write_files(files or {f"{name}.yaml": gauge(name) for name in answers})
        versions = ",".join(f"v1.{34 + index}.0" for index in reversed(range(len(first))))
        code = main([command, ".", f"--versions={versions}", "--json", *shlex.split(flags)])
        document, text = capfd.readouterr()
        return code, " ".join(text.split()), json.loads(document or "null")

    return run
