"""What claims read in ``pods[P].events``, in real attempts and in edited copies of them."""

import copy
import json

import pytest

from lab.claims.language import parse_claims
from lab.core.old_rules import OldRule
from lab.experiment.loading import read_experiment
from lab.results.store import Store
from lab.runner.claim_check import find_errors
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.steps.pod_events import NAMES
from lab.workload_stages.steps.stage import STAGE
from tests.conftest import ROOT
from tests.helpers.captures import edit_json
from tests.helpers.load import starve
from tests.helpers.raw import decide, read_raw
from tests.workload_stages.steps.pod_changes import FLICKER, FOLDER, build_raw, judge

EVENTS = "steps.restart.pods.unready.events"
UNWATCHED = read_raw("tests/data/captures/timeline") | {OldRule.ONLY_SNAPSHOTS: ""}


def read_attempt(experiment):
    attempts = Store(ROOT / "experiments" / experiment / "results").attempts(stage="steps")
    return dict([attempt for attempt in attempts if attempt.cell.version == "v1.37.1"][-1].raw())


def view_events(raw, step, pod):
    pods = STAGE.view(STAGE.parse(raw))["steps"][step]["pods"]
    return {**pods, **pods.extras}[pod].extras["events"]


def test_a_step_has_the_kinds_in_order():
    raw = read_attempt("startup-probe")

    assert judge(raw, "steps.start.pods.app.events == ['started', 'ready']") == "HELD"
    assert judge(raw, "steps.fail.pods.app.events[:3] == ['probe failed', 'killed by a probe', 'exited']") == "HELD"


def test_a_brief_loss_counts_only_in_its_step():
    raw = build_raw(second=FLICKER)

    assert judge(raw, f"'no longer ready' not in {EVENTS}") == "FALSIFIED"
    assert judge(raw, "'no longer ready' not in steps.start.pods.unready.events") == "HELD"
    assert judge(build_raw(), f"'no longer ready' not in {EVENTS}") == "HELD"


def test_an_evicted_pod_did_not_stay_ready():
    events = view_events(read_attempt("grace-period"), "hard threshold", "hard-60")

    assert events == ["chosen for eviction", "exited", "evicted", "no longer ready"]


def test_a_pod_that_is_gone_did_not_stay_ready():
    assert view_events(UNWATCHED, "delete", "urgent") == ["deletion requested", "exited", "no longer ready"]


def test_a_loss_while_the_pod_is_pending_is_listed_once():
    raw = build_raw(second=[*FLICKER, (1502, False), (1503, True)])
    edit_json(raw, "2-changes.json", lambda changes: changes["items"][1]["status"].update(phase="Pending"))

    assert view_events(raw, "restart", "unready").count("no longer ready") == 2


@pytest.mark.parametrize("position", [0, 2])
def test_a_new_transition_time_alone_is_no_event(position):
    def backdate(changes):
        changes["items"][position]["status"]["conditions"][0]["lastTransitionTime"] = "2029-01-01T00:00:00Z"

    raw = build_raw(second=[(1500, True), (1501, True), (1502, False), (1503, False)])
    edit_json(raw, "2-changes.json", backdate)
    readiness = [kind for kind in view_events(raw, "restart", "unready") if kind.endswith("ready")]

    assert readiness == ["ready", "no longer ready"]


def test_an_exit_is_not_repeated_when_its_code_becomes_known():
    raw = dict(UNWATCHED)
    lines = raw["7-lifecycle.log"].splitlines(keepends=True)
    raw["7-lifecycle.log"] = "".join(line for line in lines if "container finished" not in line)
    raw["8-lifecycle.log"] += "".join(line for line in lines if "container finished" in line)

    assert Kind.TERMINATED in [event.kind for event in STAGE.parse(raw).steps["fill"].snapshot.events]
    assert [step for step in ("delete", "fill") if "exited" in view_events(raw, step, "urgent")] == ["delete"]


@pytest.mark.parametrize(
    ("expression", "unseen", "seen"),
    [
        ("'no longer ready' not in EVENTS", "UNKNOWN", "FALSIFIED"),
        ("'restarted' not in EVENTS", "UNKNOWN", "UNKNOWN"),
        ("'OOM-killed' not in EVENTS", "HELD", "HELD"),
        ("EVENTS == ['evicted']", "FALSIFIED", "FALSIFIED"),
        ("all(kind != 'exited' for kind in EVENTS)", "UNKNOWN", "UNKNOWN"),
    ],
)
def test_a_gap_leaves_open_only_the_kinds_that_the_watch_reports(expression, unseen, seen):
    expression = expression.replace("EVENTS", EVENTS)

    assert judge(build_raw(gaps=["expired"]), expression) == unseen
    assert judge(build_raw(second=FLICKER, gaps=["expired"]), expression) == seen


def test_an_attempt_without_the_watch_cannot_show_that_a_pod_stayed_ready():
    stays, started = decide(
        STAGE,
        UNWATCHED,
        "'no longer ready' not in steps.grow.pods.batch.events",
        "'started' in steps.loop.pods.batch.events",
    )
    rows = [value for value in STAGE.values(STAGE.parse(UNWATCHED)) if value.name == "events"]

    assert (stays.verdict.value, started.verdict.value) == ("UNKNOWN", "HELD")
    assert "only at the end of each step" in stays.reason
    assert {row.value for row in rows} == {None}


@pytest.mark.parametrize(
    ("file", "kind"),
    [("events.json", "hook failed"), ("evictions.log", "chosen for eviction"), ("lifecycle.log", "deletion requested")],
)
def test_a_kind_whose_file_is_absent_is_not_ruled_out(file, kind):
    raw = build_raw()
    assert judge(raw, f"'{kind}' not in {EVENTS}") == "HELD"

    del raw[f"2-{file}"]
    assert judge(raw, f"'{kind}' not in {EVENTS}") == "UNKNOWN"


def test_after_the_kubelets_limit_no_event_proves_nothing():
    raw = build_raw()
    edit_json(raw, "2-events.json", lambda events: [item.update(count=25) for item in events["items"]])

    assert judge(raw, f"'killed by a probe' not in {EVENTS}") == "UNKNOWN"
    assert judge(raw, f"'restarted' not in {EVENTS}") == "HELD"


def test_a_starved_probe_is_not_held_against_a_pod_that_has_recovered():
    raw = build_raw(second=[*FLICKER, (1502, True)])
    time_s = STAGE.parse(raw).steps["restart"].snapshot.time_s

    def recover(listing):
        for pod in listing["items"]:
            pod["status"] = copy.deepcopy(json.loads(raw["2-changes.json"])["items"][-1]["status"])
            pod["status"]["containerStatuses"][0]["ready"] = True

    edit_json(raw, "2-pods.json", recover)
    stays = f"'no longer ready' not in {EVENTS}"

    assert judge(starve(raw, time_s, lambda time_s: False), stays) == "FALSIFIED"
    assert judge(starve(raw, time_s), stays) == "UNKNOWN"
    assert judge(starve(raw, time_s), f"'restarted' not in {EVENTS} and steps.restart.pods.unready.ready") == "HELD"


@pytest.mark.matrix
@pytest.mark.parametrize(
    "expression",
    [
        "'unready!' not in EVENTS",
        "EVENTS != ['ready', 'unready!']",
        "not same(EVENTS[1:], ['unready!'])",
        "EVENTS[0] not in ['unready!']",
        "not any(kind == 'unready!' for kind in sorted(EVENTS))",
        "all(kind not in EVENTS for kind in ['exited'] + ['unready!'])",
        "'unready!' not in EVENTS + steps.start.pods.unready.events",
        "'unready!' not in [kind for kind in EVENTS if kind != 'ready']",
        "all('unready!' not in steps[s].pods[p]['events'] for s in steps for p in steps[s].pods)",
        "all('unready!' not in pod.events for pod in [steps.start.pods.unready])",
    ],
)
def test_a_misspelt_kind_is_refused_and_never_holds(expression):
    def check(text):
        fields = f'id: c\nstage: steps\ntitle: T\nwhen: "True"\npredict: {json.dumps(text)}\nfalsify: "False"'
        return list(find_errors(parse_claims(f"```yaml\n{fields}\n```"), read_experiment(FOLDER)))

    wrong = expression.replace("EVENTS", EVENTS)
    right = wrong.replace("unready!", "preempted") + " and steps.start.answer == 'accepted'"
    [error] = check(wrong)

    assert "unknown kind of event 'unready!'; available: 'started'" in error
    assert judge(build_raw(), wrong) == "UNKNOWN"
    assert check(right) == []
    assert judge(build_raw(), right) == "HELD"


def test_the_list_is_exported_but_not_compared():
    values = STAGE.values(STAGE.parse(read_attempt("startup-probe")))
    [row] = [value for value in values if value.quantity == "start: events"]

    assert (row.pod, row.value, row.rule.is_compared) == ("app", "started, ready", False)


def test_the_manual_has_every_kind():
    _, _, section = (ROOT / "docs/reference/steps.md").read_text().partition("## Events")

    assert [name for name in NAMES.values() if f"`{name}`" not in section] == []
