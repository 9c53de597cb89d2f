"""A misplaced argument of a tool gets the command that was meant."""

from pathlib import Path

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_OK
from tests.cli.conftest import POD
from tests.cli.mistakes import test_misplaced as harness


@pytest.mark.parametrize(
    ("command", "suggestion"), [("try web.yaml --versions 1.36 1.37", "try web.yaml --versions 1.36,1.37")]
)
def test_a_list_without_commas_gets_them(experiment, capfd, command, suggestion):
    harness.test_a_list_without_commas_gets_them(experiment, capfd, command, suggestion)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("command", "suggestion"),
    [
        ("why web.yaml 1.36", "lab why web.yaml --versions 1.36"),
        ("try 1.36,1.37", "lab try FILE --versions 1.36,1.37"),
        ("scan . 1.36", "lab scan ."),
        ("why deployment/web -n shop", "lab why --live deployment/web -n shop"),
        ("why deployments.apps/web", "lab why FILE --name deployments.apps/web"),
        ("why web.yaml sts/db", "lab why web.yaml --name sts/db"),
        ("scan Pod/web", "lab why --live Pod/web"),
        ("try deploy/web --versions 1.37", "kubectl get deploy/web -o yaml | lab try - --versions 1.37"),
    ],
)
def test_a_version_a_report_or_a_workload_gets_its_command(experiment, capfd, monkeypatch, command, suggestion):
    harness.test_a_version_a_report_or_a_workload_gets_its_command(experiment, capfd, monkeypatch, command, suggestion)


@pytest.mark.parametrize("path", ["deploy/web", "1.37"])
def test_a_file_may_have_the_name_of_a_workload_or_a_version(experiment, path):
    Path(path).parent.mkdir(exist_ok=True)
    Path(path).write_text(POD)
    assert main(["why", path]) == EXIT_OK


@pytest.mark.parametrize(
    ("command", "advice"),
    [
        ("scan . \N{EN DASH}-strict", "lab scan . --strict"),
        ("scan https://example.org/web.yaml --strict", "curl -fsSL https://example.org/web.yaml | lab scan - --strict"),
    ],
)
def test_a_common_mistake_gets_its_cause(experiment, capfd, monkeypatch, command, advice):
    harness.test_a_common_mistake_gets_its_cause(experiment, capfd, monkeypatch, command, advice)


@pytest.mark.parametrize("path", ["deploy/web.yaml", "charts/web", "d/web"])
def test_a_missing_path_is_no_workload(experiment, capfd, path):
    assert "--live" not in harness.fail(capfd, f"why {path}")
