"""Which texts are pods, and which verdicts a pod that did not run decides.

Release 0.15.0 measured the attempt. In its step `low`, looping, agent, large and small were evicted. Before that, dead
was OOM-killed, big was rejected, and pending found no room. late came afterwards.
"""

import json
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.claims import history
from lab.claims.language import Claim
from lab.claims.stand_ins.doubts import StandIns
from lab.core.model import Verdict
from lab.experiment.loading import read_experiment
from lab.report.analysis import build_analyses
from lab.report.ending.tables import build_verdicts_table
from lab.report.summary import remarks
from lab.results.pool import pool_run
from lab.results.reading import read_all
from lab.results.store import Store
from lab.results.tables import group_attempts
from lab.runner import claim_check
from lab.stages import by_name
from tests.conftest import ROOT
from tests.helpers.raw import ABSENT, decide, edit_json, edit_pod
from tests.helpers.selection import scale_examples

FOLDER = ROOT / "tests/released/0.15.0-names"
EXPERIMENT = read_experiment(FOLDER)
(ATTEMPT,) = Store(FOLDER / "results").attempts()
(VIEW,) = json.loads((FOLDER / "views.json").read_text()).values()
TOOK_PART = {
    "start": {"small", "large", "dead", "looping", "dns", "agent"},
    "arrive": {"small", "large", "looping", "dns", "agent"},
    "low": {"small", "large", "looping", "dns", "agent"},
}


@pytest.fixture(scope="module", autouse=True)
def without_stand_ins():
    """The memory hog of this attempt decides which pods survive, which would hide the rules under test."""
    with patch.object(StandIns, "find_doubts", return_value=[]):
        yield


def judge(*expressions, raw=None):
    return decide(by_name["steps"], raw or ATTEMPT.raw(), *expressions)


def list_errors(text):
    claim = Claim(id="it", title="It", stage="steps", when="True", predict=text, falsify=f"not ({text})", line=1)
    return list(claim_check.find_errors([claim], EXPERIMENT))


def list_warned(judgement):
    return {name for name in EXPERIMENT.pods if f"pod {name} " in judgement.warning}


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("'pending' not in steps.low.evicted", "Insufficient memory"),
        ("'pending' not in steps.low.evicted and steps.low.pods.pending.qos == 'Burstable'", "Insufficient memory"),
        ("'pending' not in steps.low.evicted and steps.low.pods.pending.reason != 'Evicted'", "Insufficient memory"),
        ("all(pod not in steps.start.evicted for pod in steps.start.pods)", "Insufficient memory"),
        ("'dead' not in steps.low.evicted", "OOMKilled"),
        ("'big' not in steps.low.ranked", "OutOfcpu"),
        ("'late' not in steps.low.preempted", "not been created"),
        ("'dead/main' not in steps.low.killed_containers", "OOMKilled"),
        ("all(pod != 'dead' for pod in steps.low.killed + steps.low.evicted)", "OOMKilled"),
        ("all(pod not in steps.low.evicted for pod in ['dns', 'pending'])", "Insufficient memory"),
        ("all('pending' not in steps[name].evicted for name in steps)", "Insufficient memory"),
        ("(steps.low.evicted[0] if steps.low.evicted else 'nobody') != 'dead'", "OOMKilled"),
        ("steps.low.pods[steps.low.evicted[0]].reason == 'Evicted' and 'dead' not in steps.low.evicted", "OOMKilled"),
    ],
)
def test_a_pod_that_did_not_run_has_not_survived(text, reason):
    survives, does_not = judge(text, f"not ({text})")

    is_unstarted = reason in ("Insufficient memory", "OutOfcpu")
    assert survives.verdict is Verdict.UNKNOWN
    assert does_not.verdict is (Verdict.UNKNOWN if is_unstarted else Verdict.FALSIFIED)
    assert reason in survives.reason
    assert reason in does_not.reason


@pytest.mark.parametrize(
    ("text", "verdict"),
    [
        ("'pending/main' in steps.low.killed_containers", Verdict.UNKNOWN),
        ("steps.low.pods.pending.phase == 'Succeeded'", Verdict.UNKNOWN),
        ("steps.low.pods.pending.phase == 'Running'", Verdict.FALSIFIED),
        ("'started' in steps.low.pods.pending.events", Verdict.FALSIFIED),
        ("steps.low.pods.big.reason == 'Evicted'", Verdict.FALSIFIED),
    ],
)
def test_a_pod_that_never_started_falsifies_only_a_claim_that_reads_its_start(text, verdict):
    (judgement,) = judge(text)

    assert judgement.verdict is verdict


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("text", "warned"),
    [
        ("'dns' not in steps.low.evicted", set()),
        ("'dead' in steps.start.killed and 'dead' not in steps.low.killed", set()),
        ("'pending' not in steps.low.ranked and steps.low.pods.pending.phase == 'Pending'", set()),
        ("'big' in steps.arrive.rejected and 'big' not in steps.arrive.evicted", set()),
        ("'late' not in steps.low.evicted and steps.next.pods.late.phase == 'Running'", set()),
        ("steps.low.evicted[0] == 'looping'", {"pending", "big"}),
        ("not steps.arrive.killed and steps.arrive.pods.pending.phase == 'Pending'", {"big"}),
        ("not steps.start.evicted", {"pending"}),
        ("steps.low.pods.large.reason == 'Evicted'", set()),
    ],
)
def test_only_a_claim_about_a_whole_list_is_warned_of_other_pods_that_never_started(text, warned):
    (judgement,) = judge(text)

    assert judgement.verdict is Verdict.HELD
    assert list_warned(judgement) == warned


def test_a_pod_has_run_if_only_an_event_says_so():
    raw = dict(ATTEMPT.raw())
    event = {"reason": "Started", "involvedObject": {"kind": "Pod", "name": "pending"}, "metadata": {}}
    edit_json(raw, "2-events.json", lambda events: events["items"].append(event))

    (judgement,) = judge("'pending' not in steps.arrive.killed", raw=raw)

    assert judgement.verdict is Verdict.HELD


def terminate(exit_code):
    return {"terminated": {"exitCode": exit_code, "reason": "Error"}}


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("kind", "policy", "state", "last_state", "took_part"),
    [
        ("initContainer", "Never", {"running": {}}, {}, True),
        ("initContainer", "Always", terminate(1), {}, True),
        ("initContainer", "Always", terminate(0), {}, False),
        ("container", "Always", {"waiting": {"reason": "CrashLoopBackOff"}}, terminate(1), True),
        ("container", "Always", terminate(0), {}, True),
        ("container", "OnFailure", terminate(0), {}, False),
        ("container", "Never", terminate(1), {}, False),
        ("container", "Always", {"waiting": {"reason": "CreateContainerConfigError"}}, {}, False),
    ],
)
def test_a_pending_pod_takes_part_while_a_container_runs_or_awaits_a_restart(
    kind, policy, state, last_state, took_part
):
    raw = dict(ATTEMPT.raw())
    status = {"name": "extra", "restartCount": 0, "state": state, "lastState": last_state}
    fields = {"spec.restartPolicy": policy, f"spec.{kind}s": [{"name": "extra"}], f"status.{kind}Statuses": [status]}
    edit_pod(raw, "2-pods.json", "pending", fields | {"status.conditions": ABSENT})

    (judgement,) = judge("'pending' not in steps.arrive.killed", raw=raw)

    assert judgement.verdict is (Verdict.HELD if took_part else Verdict.UNKNOWN)


@pytest.mark.matrix
@pytest.mark.parametrize(
    "text",
    [
        "steps.low.ranked[-1] == 'kube-system/dns'",
        "'kube-system/agent' in steps.low.evicted",
        "'dns' not in steps.low.evicted",
        "'node' not in steps.low.killed",
        "(steps.low.evicted[-1] if steps.low.evicted else 'nobody') != 'nobody'",
        "(steps.low.evicted + ['nobody'])[0] != 'nobody'",
        "(steps.arrive.evicted or ['nobody'])[0] == 'nobody'",
        "[steps.low.evicted[0], steps.low.pods.looping.reason] == ['looping', 'Evicted']",
        "steps.low.evicted[-1] in 'large small'",
        "all(it[0] in steps.low.evicted and steps.low.pods[it[0]].reason == it[1] for it in [['large', 'Evicted']])",
        "'dead/main' in steps.start.killed_containers",
    ],
)
def test_a_correct_claim_is_planned_and_holds(text):
    assert list_errors(text) == []
    assert judge(text)[0].verdict is Verdict.HELD


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("'dns' not in steps.low.ranked", "write 'kube-system/dns'"),
        ("steps.low.ranked[:1] != ['agent']", "write 'kube-system/agent'"),
        ("'lab/large' not in steps.low.evicted", "write 'large'"),
        ("'shop/large' not in steps.low.ranked", "write 'large'"),
        ("'large/main' not in steps.low.killed", "write 'large'"),
        ("'node' not in steps.low.evicted", "has no pod 'node'"),
        ("steps.low.evicted[0] not in ['larg', 'small']", "has no pod 'larg'"),
        ("not same(sorted(steps.low.evicted), ['larg'])", "has no pod 'larg'"),
    ],
)
def test_the_plan_gives_the_spelling_of_the_list(text, advice):
    (error,) = list_errors(text)

    assert advice in error


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("text", "spelling"),
    [
        ("'dns' not in steps.low.ranked", "'kube-system/dns'"),
        ("'agent' not in steps.low.evicted", "'kube-system/agent'"),
        ("'lab/large' not in steps.low.evicted", "'large'"),
        ("'dead' not in steps.start.killed_containers", "'dead/main'"),
    ],
)
def test_a_pod_that_the_list_has_in_another_spelling_is_not_taken_for_absent(text, spelling):
    (judgement,) = judge(text)

    assert judgement.verdict is Verdict.UNKNOWN
    assert spelling in judgement.reason


def test_a_killed_pod_of_another_namespace_is_named():
    """Release 0.16.2 listed its UID."""
    raw = dict(ATTEMPT.raw())
    edit_pod(raw, "1-pods.json", "dead", {"metadata.namespace": "shop"})
    del raw["1-changes.json"], raw["1-lifecycle.log"]

    (judgement,) = judge("steps.start.killed_containers == ['shop/dead/main']", raw=raw)

    assert judgement.verdict is Verdict.HELD


FORMS = [
    "{pod!r} in {victims}",
    "{pod!r} not in {victims}",
    "list({victims})[:1] == [{pod!r}]",
    "any(name == {pod!r} for name in {victims})",
    "all(name not in {victims} for name in [{pod!r}])",
    "({victims}[0] if {victims} else 'nobody') == {pod!r}",
    "(list({victims}) + ['nobody'])[-1] in ['nobody', {pod!r}]",
    "[len({victims}), steps.{step}.answer] == [0, 'accepted']",
    "len({victims}) > 1",
]


@st.composite
def conditions(draw):
    """Return a condition, with the step and the pod that it looks for, if any."""
    step = draw(st.sampled_from(list(TOOK_PART)))
    victims = f"steps.{step}.{draw(st.sampled_from(['evicted', 'ranked', 'killed']))}"
    name = draw(st.sampled_from(EXPERIMENT.pods))
    namespace = EXPERIMENT.cases[name].namespace
    pod = name if namespace == "lab" else f"{namespace}/{name}"
    form = draw(st.sampled_from(FORMS))
    return form.format(pod=pod, victims=victims, step=step), step, name if "{pod!r}" in form else None


@settings(max_examples=scale_examples(200))
@given(st.lists(conditions(), min_size=1, max_size=3), st.sampled_from([" and ", " or "]))
def test_a_verdict_of_0_15_0_stays_unless_it_rests_on_an_absent_pod(parts, operator):
    """Python evaluates the claim on the values that 0.15.0 itself has read."""
    text = operator.join(f"({condition})" for condition, _, _ in parts)
    steps = SimpleNamespace(**{name: SimpleNamespace(**step) for name, step in VIEW["steps"].items()})
    holds = eval(text, {"steps": steps})
    # Nothing is read after the first false condition of an `and`, or after the first true one of an `or`.
    ends = [bool(eval(condition, {"steps": steps})) == (operator == " or ") for condition, _, _ in parts]
    read = parts[: ends.index(True) + 1] if any(ends) else parts
    sought = {pod for _, _, pod in read if pod}
    absent = sought - {pod for _, step, pod in read if pod in TOOK_PART[step]}

    (judgement,) = judge(text)

    assert list_errors(text) == []
    if holds:
        assert judgement.verdict is (Verdict.UNKNOWN if absent else Verdict.HELD)
    else:
        is_unstarted = any(pod == "pending" or (pod == "big" and step != "start") for _, step, pod in read)
        assert judgement.verdict is (Verdict.UNKNOWN if is_unstarted else Verdict.FALSIFIED)


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("main", "'dead/main'"),
        ("large", "write 'large/main'"),
        ("dead/envoy", "pod dead has no container envoy"),
        ("daed/main", "measured no pod daed"),
        ("lab/dead/main", "write 'dead/main'"),
        ("dns/main", "write 'kube-system/dns/main'"),
    ],
)
def test_a_text_that_killed_containers_cannot_have_is_no_pass(text, advice):
    (judgement,) = judge(f"{text!r} not in steps.start.killed_containers")

    assert judgement.verdict is Verdict.UNKNOWN
    assert advice in judgement.reason


KILLED = "steps.start.killed_containers"
IMPOSSIBLE = [
    f"'dead/envoy' in {KILLED}",
    f"'main' not in {KILLED}",
    f"same({KILLED}, ['dead/envoy'])",
    "'larg' in steps.low.evicted",
    "'larg' not in steps.start.evicted",
    "'agent' in steps.low.evicted",
    "any(pod == 'larg' for pod in steps.start.evicted)",
    "len([pod for pod in steps.low.evicted if pod == 'larg']) == 0",
]


@pytest.mark.parametrize("impossible", IMPOSSIBLE)
def test_an_impossible_text_cancels_only_a_verdict_that_rests_on_it(impossible):
    true, false = f"'dead/main' in {KILLED}", f"'large/main' in {KILLED}"
    expected = {
        impossible: Verdict.UNKNOWN,
        f"{true} or {impossible}": Verdict.HELD,
        f"{impossible} or {true}": Verdict.HELD,
        f"any([{impossible}, {true}])": Verdict.HELD,
        f"not ({impossible} and {false})": Verdict.HELD,
        f"{impossible} and {false}": Verdict.FALSIFIED,
        f"all([{false}, {impossible}])": Verdict.FALSIFIED,
        f"{false} or {impossible}": Verdict.UNKNOWN,
        f"{true} and not ({impossible})": Verdict.UNKNOWN,
        f"any([{impossible}, {false}])": Verdict.UNKNOWN,
    }

    verdicts = [judgement.verdict for judgement in judge(*expected)]

    assert dict(zip(expected, verdicts, strict=True)) == expected


@pytest.mark.parametrize(
    "template",
    [
        f"any(name in {KILLED} for name in ['dead/envoy', {{!r}}])",
        f"any(name in ['dead/envoy', {{!r}}] for name in {KILLED})",
        f"{KILLED}[0] in ['dead/envoy', {{!r}}]",
    ],
)
def test_a_list_with_an_impossible_text_has_to_be_corrected(template):
    (judgement,) = judge(template.format("large/main"))

    assert judgement.verdict is Verdict.UNKNOWN
    assert "no container envoy" in judgement.reason


def test_an_impossible_text_is_valid_in_another_comparison():
    (judgement,) = judge(f"'main' in {KILLED} or 'main' in steps.start.pods.dead.containers")

    assert judgement.verdict is Verdict.HELD


@pytest.mark.parametrize(
    "text",
    [
        "'large/main' not in steps.start.killed_containers",
        "'kube-system/dns/main' not in steps.start.killed_containers",
        "'node' not in steps.start.killed_containers",
        "'large/setup' not in steps.start.killed_containers",
        "'large/debugger' not in steps.start.killed_containers",
        "any('main' in entry for entry in steps.start.killed_containers)",
    ],
)
def test_every_kind_of_container_can_be_looked_for(text):
    raw = dict(ATTEMPT.raw())
    further = {"spec.initContainers": [{"name": "setup"}], "spec.ephemeralContainers": [{"name": "debugger"}]}
    edit_pod(raw, "1-pods.json", "large", further)

    assert judge(text, raw=raw)[0].verdict is Verdict.HELD


@pytest.mark.parametrize(
    ("text", "holds"),
    [
        ("steps.low.pods.pending.reason != 'Evicted'", False),
        ("steps.low.pods.pending.phase != 'Failed'", False),
        ("steps.low.pods.pending.status.phase != 'Failed'", False),
        ("'evicted' not in steps.low.pods.pending.events", False),
        ("'evicted' not in steps.start.pods.pending.events and 'started' in steps.start.pods.small.events", False),
        ("'ephemeral' not in steps.low.pods.pending.message", False),
        ("all(steps.start.pods[name].reason != 'Evicted' for name in steps.start.pods)", False),
        ("steps.low.pods.pending.qos != 'BestEffort'", True),
        ("steps.low.pods.pending.reason != 'Evicted' and steps.low.pods.pending.phase == 'Pending'", True),
        ("'started' not in steps.low.pods.pending.events", True),
        ("steps.low.pods.big.reason == 'OutOfcpu'", True),
        ("steps.start.pods.small.reason != 'Evicted'", True),
    ],
)
def test_a_pod_that_never_started_is_not_spared_unless_the_claim_shows_that(text, holds):
    (judgement,) = judge(text)

    assert judgement.verdict is (Verdict.HELD if holds else Verdict.UNKNOWN)
    assert ("pod pending had not started" in judgement.reason) != holds


SPARED = "steps.start.pods[p].reason != 'Evicted'"


@pytest.mark.parametrize(
    "template",
    [
        f"all({SPARED} for p in steps.start.pods if p != {{out!r}})",
        f"all({SPARED} for p in sorted(steps.start.pods) if p not in ['large', {{out!r}}])",
        f"all({SPARED} for p in steps.start.pods if not {{out!r}} == p and steps.start.pods[p].reason != 'Other')",
        f"all({SPARED} for p in steps.start.pods if p[:4] != {{out!r}}[:4])",
        f"all({SPARED} for p in steps.start.pods if p == {{kept!r}})",
        f"all({SPARED} for p in steps.start.pods if p in ('large', {{kept!r}}))",
        f"all({SPARED} for p in ['large', {{kept!r}}])",
        f"all({SPARED} for p in ['small', 'pending'] if p != {{out!r}})",
        f"all({SPARED} for p in [q for q in steps.start.pods if q != {{out!r}}])",
        f"all(p == {{out!r}} or {SPARED} for p in steps.start.pods)",
        f"all({SPARED} if p != {{out!r}} else True for p in steps.start.pods)",
        "all(p not in steps.start.evicted for p in steps.start.pods if p != {out!r})",
    ],
)
def test_an_excluded_pod_that_never_started_does_not_count(template):
    excluded, included = judge(
        template.format(out="pending", kept="small"), template.format(out="small", kept="pending")
    )

    assert (excluded.verdict, list_warned(excluded)) == (Verdict.HELD, set())
    assert included.verdict is Verdict.UNKNOWN


def test_a_filter_on_a_list_of_victims_does_not_look_for_the_pod_that_it_leaves_out():
    (judgement,) = judge("len([p for p in steps.start.evicted if p != 'pending']) == 0")

    assert (judgement.verdict, judgement.warning) == (Verdict.HELD, "")


@pytest.mark.parametrize(
    "text",
    [
        f"all({SPARED} for p in steps.start.pods if p != 'pending' or minor > 1)",
        f"all({SPARED} for q in steps.start.pods if q != 'pending' for p in steps.start.pods)",
        f"all({SPARED} for p in steps.start.pods if p != 'pending') and all({SPARED} for p in steps.start.pods)",
    ],
)
def test_a_pod_that_is_read_despite_a_filter_counts(text):
    assert judge(text)[0].verdict is Verdict.UNKNOWN


def test_the_keys_of_containers_are_no_entries_of_killed_containers():
    template = "all({} not in steps.start.killed_containers for name in steps.start.pods.dead.containers)"
    bare, whole = judge(template.format("name"), template.format("'dead/' + name"))

    assert (bare.verdict, whole.verdict) == (Verdict.UNKNOWN, Verdict.FALSIFIED)


def test_a_static_pod_has_the_name_of_its_node_in_killed_containers():
    raw = dict(ATTEMPT.raw())
    for file in [name for name in raw if name.endswith("-pods.json")]:
        raw[file] = raw[file].replace('"name": "small"', '"name": "small-node"')

    (judgement,) = judge("'small/main' not in steps.start.killed_containers", raw=raw)

    assert "write 'small-node/main'" in judgement.reason


def test_a_step_that_was_not_taken_does_not_show_that_no_pod_hangs():
    raw = {name: text for name, text in ATTEMPT.raw().items() if not name.startswith(("3-", "4-", "5-"))}

    assert judge("steps.low.hangs == ''", raw=raw)[0].verdict is Verdict.UNKNOWN


def test_a_report_gives_the_reason_of_the_cluster_once_for_each_pod():
    claims = history.read(FOLDER / "CLAIM.md")
    readings = read_all([ATTEMPT], claims)
    (analysis,) = build_analyses(group_attempts(pool_run(readings), EXPERIMENT), claims.claims, EXPERIMENT)
    _, rows = build_verdicts_table(analysis, with_held=True, with_values=True)

    assert str(rows).count("Insufficient memory") == 1
    assert " ".join(remarks.list_failures(analysis)).count("Insufficient memory") == 1
    assert sum("Insufficient memory" in judgement.reason for judgement in readings[0].judgements) > 1


@pytest.mark.parametrize(("pod", "reason"), [("foreign", "ValidatingAdmissionPolicy"), ("large", "exceeded quota")])
def test_each_refused_pod_of_a_step_has_its_own_reason(pod, reason):
    attempts = {attempt.stage: attempt for attempt in Store(ROOT / "tests/released/0.19.0/results").attempts()}
    (judgement,) = judge(f"'{pod}' not in steps.label.evicted", raw=attempts["steps"].raw())
    assert judgement.verdict is Verdict.UNKNOWN
    assert reason in judgement.reason
