"""`lab check --strict`, and the commands that the check prints."""

import pytest

from lab.core.model import Cell
from lab.report.changes.layout import Line
from lab.terminal.outline import show_lines
from labtools.check.closing import name_renderers
from labtools.check.verdict import CheckVerdict
from labtools.unjudged.gaps import Gap, Unjudged
from tests.helpers.captures import ROOT
from tests.helpers.programs import needs_helm
from tests.labtools.check.samples import write_chart, write_object
from tests.labtools.check.written_answers import ACCEPTED, REJECTED, UNDEFINED, check, gauge  # noqa: F401

RELEASE = write_object("HelmRelease", "a", "helm.toolkit.fluxcd.io/v2")
GATE = "--gate PodLevelResources=false"


@pytest.mark.parametrize(
    "files",
    [
        {"b.yaml": gauge("b")},
        {"b.yaml": RELEASE},
        {"main.jsonnet": "{}"},
        pytest.param(write_chart(a=gauge()) | {"far/away/values.yaml": "size: 1"}, marks=needs_helm),
    ],
)
def test_only_the_strict_check_fails_for_a_lesser_gap(check, files):
    files = files | {"a.yaml": gauge()}
    answers = {"a": (ACCEPTED,) * 2, "b": (UNDEFINED,) * 2}
    assert check(files, **answers)[0] == 0
    assert check(files, "--strict --render", "try", **answers)[0] == 0
    code, text, document = check(files, "--strict", **answers)
    assert (code, [part["fails"] for part in document["not_judged"]]) == (1, [True])
    assert "--allow-unjudged" not in text


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize(("flag", "expected"), [("", 0), ("--strict", 1)])
def test_values_that_lack_a_required_value(check, flag, expected):
    folder = ROOT / "tests/data/check/required-value"
    files = {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*.yaml")}
    files["shop/templates/service.yaml"] = gauge()
    code, text, _ = check(files, flag, a=(ACCEPTED,))
    assert code == expected
    assert "lab check CHART -f FILE -f FILE --versions v1.34.0" in text


def test_the_settings_of_a_tool_pass_the_strict_check(check):
    files = {"a.yaml": "apiVersion: lint/v1\nkind: Rules", "b.yaml": gauge("b")}
    assert check(files, "--strict", a=(UNDEFINED,), b=(ACCEPTED,))[0] == 0


def test_the_two_flags_exclude_each_other(check):
    code, text, _ = check(flags="--strict --allow-unjudged", a=(ACCEPTED,))
    assert (code, "exclude each other" in text) == (2, True)


@pytest.mark.parametrize("command", ["check", "try"])
def test_every_pipe_keeps_the_versions_and_gates(check, command):
    _, text, _ = check({"a.yaml": RELEASE, "main.jsonnet": "{}"}, GATE, command, a=(ACCEPTED,))
    assert text.count(f"| lab {command} - --versions v1.34.0 {GATE}") == 2
    assert "flate build all" in text


def test_a_helmfile_gets_its_pipe():
    helmfile = Unjudged(Gap.RELEASE, "my apps/helmfile.yaml", "Helm release")
    cell = Cell(distro="upstream", version="v1.34.0")
    verdict = CheckVerdict(versions=[cell], unanswered=[], results=[], comparisons=[], unjudged=[helmfile])
    pipe = "helmfile template -f 'my apps/helmfile.yaml' | lab check - --versions v1.34.0"
    assert name_renderers(verdict, "lab check").endswith(pipe)


def test_a_long_command_stays_on_one_line(capfd):
    command = "lab check -" + f" {GATE}" * 9
    show_lines([Line("Run:", 1, command=command)])
    assert command in capfd.readouterr().out


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize("size", [0, 2])
def test_a_rejected_number_is_traced_by_its_key(check, size):
    files = write_chart(a=gauge(size="{{ .Values.size }}")) | {"app/values.yaml": f"replicas: {size}\nsize: {size}"}
    assert "value in app/values.yaml:2" in check(files, a=(ACCEPTED, REJECTED))[1]
