"""`lab try` on several versions says first which pods differ, and folds only what is the same."""

import json
import logging
from dataclasses import replace
from types import SimpleNamespace

import pytest

from lab.rules.cgroups import MEMORY_MAX, WEIGHT
from lab.rules.expected import REGULAR_CONTAINER, Branch, PodTree
from lab.stages.kernel import StartFailure
from lab.tools.tryout.output import cgroups, comparison
from lab.tools.tryout.output.comparison import OUTCOMES, SETTINGS, Agreement
from lab.tools.tryout.output.differences import VersionDifferences
from lab.tools.tryout.output.measured import MeasuredPod, Result
from lab.tools.tryout.output.table import Line
from lab.workloads.watch.outcome import Assessment, Cause, Indication, Outcome


def make_result(weight=1, computed=None, warning=""):
    def make_tree(value):
        branch = Branch("app", REGULAR_CONTAINER, {WEIGHT: value, MEMORY_MAX: None})
        return PodTree(qos="Burstable", parent="burstable", files={WEIGHT: 1}, branches=(branch,))

    messages = [Line(warning)] if warning else []
    return Result(qos="Burstable", messages=messages, observed=make_tree(weight), computed=make_tree(computed))


RAN = make_result()
REJECTED = Result(qos=None, messages=[Line("forbidden")], failure=StartFailure(True, "forbidden"))
STUCK = Result(qos="Burstable", messages=[Line("no room")], failure=StartFailure(False, "no room"))
CROWD = {f"plain{number}": (RAN, RAN) for number in range(cgroups.HANDFUL)}


@pytest.fixture
def show(capsys):
    """Return a function that returns the paragraphs about some pods, each as one line."""

    def run(**results):
        versions = [f"v1.3{number + 1}.0" for number in range(len(next(iter(results.values()))))]
        pods = [
            MeasuredPod(title=title, caveats=(), results=dict(zip(versions, own, strict=True)))
            for title, own in results.items()
        ]
        cgroups.show_pods(pods, versions, VersionDifferences())
        return [" ".join(text.split()) for text in capsys.readouterr().out.split("\n\n")]

    return run


def test_pods_that_differ_are_named_and_come_first(show):
    opening, first, second, rest = show(**CROWD, heavy=(RAN, make_result(2)), new=(REJECTED, RAN))
    assert opening.startswith(
        "2 of 7 pods differ between v1.31.0 and v1.32.0. heavy: another value in 1 row of its table. new: another admission or class. "
        "5 of 7 pods have the same admission"
    )
    assert first.startswith("heavy ")
    assert first.endswith("1 value differs.")
    assert second.startswith("new v1.31.0: forbidden")
    assert rest == "5 other pods: the same class and cgroup settings on v1.31.0 and v1.32.0. --verbose has the values."


def test_a_handful_of_pods_and_verbose_output_have_all_tables(show, caplog):
    assert sum(WEIGHT in text for text in show(**CROWD)) == 5
    assert sum(WEIGHT in text for text in show(**CROWD, sixth=(RAN, RAN))) == 0
    caplog.set_level(logging.DEBUG, "lab")
    assert sum(WEIGHT in text for text in show(**CROWD, sixth=(RAN, RAN))) == 6


@pytest.mark.parametrize(
    ("results", "sentence", "detail"),
    [
        ((REJECTED, REJECTED), "Rejected by v1.31.0 and v1.32.0: odd.", "v1.31.0 and v1.32.0: forbidden"),
        ((STUCK, STUCK), "Not compared", "v1.31.0 and v1.32.0: no room"),
        ((RAN, STUCK), "Not compared", "v1.32.0: no room"),
        ((RAN, make_result(None)), "Not compared", "1 value could not be read on every version."),
    ],
)
def test_a_pod_without_values_is_not_the_same(show, results, sentence, detail):
    opening, odd, _ = show(**CROWD, odd=results)
    assert opening.startswith(f"5 of 6 pods have {SETTINGS.same} on v1.31.0 and v1.32.0. {sentence}")
    assert opening.endswith(f": odd. {SETTINGS.left_out}")
    assert detail in odd


@pytest.mark.parametrize(
    "results", [(REJECTED, STUCK), (RAN, replace(STUCK, qos="BestEffort")), (RAN, STUCK, make_result(2))]
)
def test_a_difference_counts_even_if_a_version_did_not_run_the_pod(show, results):
    assert show(odd=results)[0].startswith("odd differs between v1.31.0")


def test_folding_keeps_warnings_and_wrongly_computed_values(show):
    warned = (RAN, make_result(warning="deprecated"))
    opening, wrong, rest, warning = show(**CROWD, a=warned, b=warned, wrong=(RAN, make_result(computed=7)))
    assert opening == (
        "8 of 8 pods have the same admission, stored spec, class and cgroup settings on v1.31.0 and v1.32.0. "
        "The lab has not run the pods' own programs and probes: --real-images does that."
    )
    assert "(`lab why`: 7)" in wrong
    assert "please report this" in wrong
    assert rest.startswith("7 other pods")
    assert warning == "a, b v1.32.0: deprecated"


def test_one_version_has_every_table_in_the_order_of_the_input(show):
    results = dict.fromkeys(CROWD, (RAN,)) | {"odd": (REJECTED,)}
    assert [text.split()[0] for text in show(**results)] == list(results)


def make_answer(outcome, *causes, qos="Burstable"):
    assessment = Assessment(outcome, tuple(Indication(cause, "app") for cause in causes))
    return SimpleNamespace(assessment=assessment, pod=SimpleNamespace(qos=qos))


READY = make_answer(Outcome.READY)
CRASHED = make_answer(Outcome.FAILED, Cause.ERROR_EXIT)
UNDECIDED = make_answer(Outcome.UNKNOWN, Cause.STARVED)
REFUSED = make_answer(Outcome.NOT_READY, Cause.OBSTACLE, qos=None)


@pytest.mark.parametrize(
    ("first", "second", "opening"),
    [
        (READY, CRASHED, "1 of 2 pods differs between v1.31.0 and v1.32.0.\nodd: ready on v1.31.0, failed on v1.32.0."),
        (CRASHED, make_answer(Outcome.FAILED, Cause.OOM_KILL), "1 of 2 pods differs"),
        (REFUSED, make_answer(Outcome.NOT_READY, Cause.OBSTACLE), "1 of 2 pods differs"),
        (
            CRASHED,
            make_answer(Outcome.FAILED, Cause.RESTART),
            f"2 of 2 pods have {OUTCOMES.same} on v1.31.0 and v1.32.0.",
        ),
        (READY, UNDECIDED, f"1 of 2 pods has {OUTCOMES.same} on v1.31.0 and v1.32.0.\nNot compared"),
        (UNDECIDED, UNDECIDED, f"1 of 2 pods has {OUTCOMES.same} on v1.31.0 and v1.32.0.\nNot compared"),
        (
            REFUSED,
            REFUSED,
            f"1 of 2 pods has {OUTCOMES.same} on v1.31.0 and v1.32.0.\nRejected by v1.31.0 and v1.32.0: odd.",
        ),
    ],
)
def test_outcomes_differ_in_their_kind_and_not_in_their_timing(capsys, first, second, opening):
    comparison.show_outcomes(
        {"plain": {"v1.31.0": READY, "v1.32.0": READY}, "odd": {"v1.31.0": first, "v1.32.0": second}},
        VersionDifferences(),
    )
    assert capsys.readouterr().out.lstrip().startswith(opening)


def read_differences(*statuses_by_version):
    """Return the differences between runs whose pods have these statuses, by name."""
    runs = []
    for number, statuses in enumerate(statuses_by_version, start=1):
        pods = [{"metadata": {"name": name, "namespace": "lab"}, "status": status} for name, status in statuses.items()]
        raw = {"pods.json": json.dumps({"items": pods})}
        runs.append(SimpleNamespace(cell=SimpleNamespace(version=f"v1.3{number}.0"), raw=raw.copy))
    return VersionDifferences.read(runs, {name: f"Pod {name}" for name in statuses_by_version[0]})


def test_what_the_kubelet_rejects_or_evicts_opens_the_answer(capsys):
    running = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    evicted = {"phase": "Failed", "reason": "Evicted", "containerStatuses": [{"name": "app"}]}
    differences = read_differences(
        {"web": running, "tuned": {"phase": "Failed", "reason": "SysctlForbidden"}, "logger": running},
        {"web": running | {"resources": {}}, "tuned": running, "logger": evicted},
    )
    pods = dict.fromkeys(["Pod web", "Pod logger"], Agreement.SAME) | {"Pod tuned": Agreement.UNKNOWN}

    comparison.show(comparison.add_differences(pods, differences), ["v1.31.0", "v1.32.0"], SETTINGS, differences, {})

    assert capsys.readouterr().out.strip().splitlines() == [
        "2 of 3 pods differ between v1.31.0 and v1.32.0.",
        "Pod logger: Running on v1.31.0, evicted on v1.32.0.",
        "Pod tuned: rejected by the kubelet (SysctlForbidden) on v1.31.0, Running on v1.32.0.",
        f"1 of 3 pods has {SETTINGS.same} on v1.31.0 and v1.32.0.",
        SETTINGS.left_out,
        "Settings, statuses and messages that differ: status.resources. --verbose lists them.",
    ]


def test_a_crash_comes_before_a_new_default(capsys):
    def run(version, spec):
        raw = {"pods.json": json.dumps({"items": [{"metadata": {"name": "web", "namespace": "lab"}, "spec": spec}]})}
        return SimpleNamespace(cell=SimpleNamespace(version=version), raw=raw.copy)

    differences = VersionDifferences.read([run("v1.32.0", {"new": 1}), run("v1.31.0", {})], {"web": "web"})
    comparison.show_outcomes({"web": {"v1.32.0": CRASHED, "v1.31.0": READY}}, differences)

    assert capsys.readouterr().out.strip().splitlines()[1] == "web: ready on v1.31.0, failed on v1.32.0."
    assert [line.text for line in differences.list_fields("web")] == ["spec.new is absent on v1.31.0, 1 on v1.32.0"]


def test_a_pod_is_not_the_same_if_its_answers_cannot_be_read(capsys):
    comparison.show_outcomes(
        {"web": {"v1.31.0": READY, "v1.32.0": READY}}, VersionDifferences(unreadable=["pods.json of v1.32.0"])
    )
    output = capsys.readouterr().out
    assert output.lstrip().startswith("Not compared")
    assert "pods.json of v1.32.0" in output
