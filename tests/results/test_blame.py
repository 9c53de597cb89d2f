"""Which UNKNOWN verdicts count, on real captures as they read after each kind of fault."""

import json

import pytest

from lab.claims.history import ClaimFile
from lab.claims.judge import PAUSES, PROBLEM, VALID_STEPS
from lab.claims.language import Claim
from lab.core.blame import Blame
from lab.core.model import Environment, Stamp, Verdict
from lab.results.blame import UNSTARTABLE
from lab.results.reading import read
from lab.results.store import FROZEN_REVISION, REVISION, Store
from tests.helpers.captures import cell_of
from tests.helpers.load import starve
from tests.helpers.raw import read_capture, read_raw
from tests.stages.cpu.stolen_time import VERSION, Node, in_turn

STEPS = read_raw("tests/data/captures/timeline")
START_S = json.loads(STEPS["1-cgroups.jsonl"].splitlines()[0])["t"]
TWO_STEPS = {name: text for name, text in STEPS.items() if name[0] not in "3456789"}
TIMED_OUT = {**TWO_STEPS, "2-problem.txt": "timed out", PROBLEM: "timed out"}
LOST = {**TWO_STEPS, VALID_STEPS: "1", PROBLEM: "the connection was lost"}
FIRST = next(iter(json.loads(STEPS["plan.json"])["steps"]))["name"]
CLASS = read_capture("class")


@pytest.fixture
def blame(tmp_path):
    def find(stage, raw, condition, version="v1.37.1"):
        claim = Claim(
            id="c", stage=stage, title="", when="True", predict=condition, falsify=f"not ({condition})", line=1
        )
        writer = Store(tmp_path).begin(
            cell=cell_of(version),
            stage=stage,
            stamp=Stamp(inputs={"stage": stage}),
            run_id="run",
            quick=False,
            extra={REVISION: FROZEN_REVISION},
            environment=Environment(),
            claim_digests=[claim.digest],
        )
        for name, text in raw.items():
            writer.save(name, text)
        claims = ClaimFile(path=tmp_path / "CLAIM.md", text="", claims=(claim,), state="clean")
        (judgement,) = read(writer.seal(), claims).judgements
        assert judgement.verdict is Verdict.UNKNOWN
        return judgement.blame

    return find


@pytest.mark.parametrize(
    ("raw", "condition", "expected"),
    [
        (TIMED_OUT, "steps.loop.killed == []", Blame.UNFINISHED_STEP),
        (TIMED_OUT, "steps.urgent.killed == []", Blame.UNFINISHED_STEP),
        (TIMED_OUT, "all([steps[name].killed == [] for name in steps])", Blame.UNFINISHED_STEP),
        (starve(TIMED_OUT, START_S, lambda time_s: time_s < START_S), "steps.loop.killed == []", Blame.UNFINISHED_STEP),
        (starve(TIMED_OUT, START_S), "steps.loop.killed == []", Blame.MACHINE),
        (starve(STEPS, START_S), "steps.urgent.duration_s < 60", Blame.MACHINE),
        ({**STEPS, PAUSES: "[]", PROBLEM: "paused"}, "steps.loop.killed == []", Blame.MACHINE),
        (LOST, "steps.loop.killed == []", Blame.CONNECTION),
        (LOST, f"steps['{FIRST}'].pods.urgent.restarts == 0", Blame.PODS),
        (STEPS, "'batch' not in steps.urgent.became_ready", Blame.CONNECTION),
        (STEPS, "steps.loop.pods.batch.shutdown_s < 3", Blame.PODS),
        (STEPS, "steps.loop.pods.batch.phase > 3", Blame.PODS),
        ({**TWO_STEPS, PROBLEM: "the snapshot failed"}, "steps.urgent.killed == []", Blame.LAB),
        ({**STEPS, "2-pods.json": "{"}, "steps.loop.killed == []", Blame.LAB),
    ],
    ids=lambda value: "raw" if isinstance(value, dict) else None,
)
def test_only_what_the_pods_can_cause_counts_in_steps(blame, raw, condition, expected):
    assert blame("steps", raw, condition) is expected


@pytest.mark.parametrize(("files", "expected"), [({}, Blame.LAB), ({UNSTARTABLE: "web"}, Blame.PODS)])
def test_a_pod_that_did_not_start_counts_if_kubernetes_blames_it(blame, files, expected):
    raw = {**CLASS, PROBLEM: "pod web did not start", **files}

    assert blame("class", raw, "pods.web.status_class == 'Burstable'") is expected


def test_a_container_that_never_ends_counts_in_a_watch(blame):
    raw = read_raw("tests/data/captures/watch/raw")

    assert blame("watch", raw, "pods['never-ready'].containers.app.run_s < 5") is Blame.PODS


@pytest.mark.parametrize("steal", [0.15, 0.6])
def test_steal_time_never_counts(blame, steal):
    raw = Node(steal=in_turn(steal)).collect().raw

    assert not blame("cpu", raw, "control > 0.55", VERSION).counts
