"""`lab plan` checks every name in a claim against shapes that agree with real views."""

from dataclasses import replace

import pytest

from lab.claims import history
from lab.claims.language import EffectRow, judge, parse_claims
from lab.claims.shapes import describe_view
from lab.core.model import Extended, Verdict
from lab.experiment.loading import read_experiment
from lab.results.store import Store
from lab.runner.claim_check import find_errors
from lab.stages import by_name
from lab.stages.common.values.declarations import Each
from tests.conftest import ROOT
from tests.helpers.captures import cell_of

GRACE = read_experiment(ROOT / "experiments/grace-period")
FOLDERS = [
    ROOT,
    *(ROOT / "experiments" / name for name in ("grace-period", "exclusive-cpus", "jvm-heap", "memory-volumes")),
]


def claim(expression, stage="steps"):
    fields = f'id: c\nstage: {stage}\ntitle: T\nwhen: "True"\npredict: >-\n  {expression}\nfalsify: "False"'
    return parse_claims(f"```yaml\n{fields}\n```")[0]


@pytest.mark.parametrize(
    ("stage", "expression", "names"),
    [
        ("steps", "steps['release'].node.allocatable.memroy > steps['release'].duration", ["memroy", "duration"]),
        ("steps", "all(steps[s].pods['soft-60'].pod.cpu_wieght > 0 for s in steps)", ["cpu_wieght"]),
        ("steps", "steps['release'].pods['soft-6']['containers'].ap.exitcode == 0", ["soft-6", "ap", "exitcode"]),
        ("steps", "pods['soft-60'].phase == Running", ["pods", "Running"]),
        ("steps", "steps['release'].node.capacity['example.com/gpu'] == minor", []),
        ("class", "pods['soft-60'].qos == 'Burstable'", ["qos"]),
        ("cpu", "ratios < 1", ["ratios"]),
        ("watch", "all(run.pods['soft-60'].peak > 0 for run in runs[1:])", ["peak"]),
    ],
)
def test_unknown_names_are_all_reported(stage, expression, names):
    errors = find_errors([claim(expression, stage)], GRACE)
    assert [error.partition(";")[0].split()[-1] for error in errors] == names


def test_the_names_of_an_effect_are_checked():
    subject = replace(claim("True", "class"), effect=EffectRow(label="L", show="colour"))
    (error,) = find_errors([subject], GRACE)
    assert "colour" in error


def list_undescribed(view, shape, path=""):
    if isinstance(view, dict) and shape is not None:
        for key, value in {**view, **getattr(view, "extras", {})}.items():
            if isinstance(shape, Each) or key in shape:
                yield from list_undescribed(
                    value, shape.item if isinstance(shape, Each) else shape[key], f"{path}.{key}"
                )
            else:
                yield f"{path}.{key}"


@pytest.mark.matrix
@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_the_shapes_have_every_name_of_real_views(folder):
    experiment = read_experiment(folder)
    attempts = Store(folder / "results").attempts()
    assert attempts
    assert list(find_errors(history.read(folder / "CLAIM.md").claims, experiment)) == []
    for name, attempt in {attempt.stage: attempt for attempt in attempts}.items():
        view = by_name[name].view(by_name[name].parse(attempt.raw()))
        assert list(list_undescribed(view, describe_view(name, experiment))) == []


@pytest.mark.parametrize("expression", ["a == b", "len(a) == 1", "'new' not in a", "a.new == 2"])
def test_added_names_do_not_change_the_meaning_of_older_claims(expression):
    view = {"a": Extended({"old": 1}, {"new": 2, "missing": None}), "b": {"old": 1}}
    assert judge(claim(expression), cell_of("v1.37.1"), view).verdict is Verdict.HELD


@pytest.mark.parametrize(
    ("expression", "is_refused"),
    [
        ("parents['system.slice'].cpu_weight == 100", True),
        ("parents['kubepods.slice/kubepods-burstable.slice'].cpu_weight > 1", True),
        ("'system.slice' in parents", True),
        ("all(parents[s].cpu_weight > 1 for s in ['kubepods.slice', 'system.slice'])", True),
        ("parents['kubepods.slice'].cpu_weight > parents['kubepods-besteffort.slice'].cpu_weight", False),
        ("all(parents['kubepods-' + s + '.slice'].cpu_weight > 0 for s in ['burstable', 'besteffort'])", False),
        ("all(parents[s].cpu_weight > 0 for s in parents if s != 'system.slice')", False),
    ],
)
def test_a_slice_that_is_never_read_is_refused(expression, is_refused):
    errors = list(find_errors([claim(expression, "kernel")], GRACE))
    assert ["unknown slice" in error for error in errors] == [True] * is_refused


@pytest.mark.parametrize("setting", [{"cgroupRoot": "/kubelet"}, {"cgroupDriver": "cgroupfs"}])
def test_a_setting_of_the_kubelet_can_give_the_slices_other_names(setting):
    subject = claim("parents['kubelet-kubepods.slice'].cpu_weight > 1", "kernel")
    assert list(find_errors([subject], GRACE))
    assert not list(find_errors([subject], replace(GRACE, kubelet=setting)))


def test_an_edited_script_may_read_any_slice(monkeypatch):
    monkeypatch.setattr(type(GRACE), "edited_scripts", property(lambda self: frozenset({"pod_cgroups.py"})))
    assert not list(find_errors([claim("parents['system.slice'].cpu_weight == 100", "kernel")], GRACE))
