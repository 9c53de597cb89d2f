"""An OOM kill at a limit is a sample of memory, written here into a real capture of steps."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.formatting import MIB
from lab.core.model import Verdict
from lab.core.sampled_quantities import MEMORY_CURRENT, MEMORY_MAX, WORKING_SET
from lab.parsers.pods import parse_lab_pods
from lab.workload_stages.pod_history.timeline import PeriodOutput, Timeline
from lab.workload_stages.steps.sample_reports.export import iter_rows
from lab.workload_stages.steps.sample_reports.series import trace
from lab.workload_stages.steps.stage import STAGE
from tests.helpers.kernel_kills import format_kill
from tests.helpers.raw import decide, edit_pod, read_raw
from tests.helpers.samples import format_samples, sample_cgroup

RAW = read_raw("tests/data/captures/timeline")
BATCH = parse_lab_pods(RAW["2-pods.json"])["batch"]
END_S = json.loads(RAW["2-cgroups.jsonl"].splitlines()[0])["t"]
OTHER = {"name": "other", "image": "a"}
SIDECAR = {"spec.initContainers": [OTHER | {"restartPolicy": "Always"}]}


def add_kill(fields=None, *, pod_mib=10, pod_cache_mib=0, sampled=("", "app"), **kill):
    """The app of `batch` has two samples of 2 MiB, and is killed between them."""
    lines = {
        "": sample_cgroup(BATCH.uid, current=pod_mib * MIB, inactive=pod_cache_mib * MIB),
        "app": sample_cgroup(BATCH.uid, "app", current=2 * MIB, limit=128 * MIB),
    }
    rounds = {END_S - before_s: [lines[name] for name in sampled] for before_s in (1, 0)}
    raw = RAW | {"2-samples.jsonl": format_samples(rounds)}
    raw["2-kernel.log"] = format_kill(BATCH, "app", time_s=END_S - 0.5, **kill)
    edit_pod(raw, "2-pods.json", "batch", fields or {})
    return raw


def read_mib(raw, container, quantity=WORKING_SET):
    samples = STAGE.parse(raw).steps["loop"].snapshot.samples.cgroups["batch", container]
    return [value // MIB for _, value in quantity.select(samples)]


def test_a_pod_that_was_killed_at_its_limit_has_not_stayed_below_it():
    (judgement,) = decide(STAGE, add_kill(), "mib(max(steps.loop.pods.batch.samples.working_set)) < 0.9 * 64")

    assert judgement.verdict is Verdict.FALSIFIED
    assert "10 MiB to 64 MiB (3 samples)" in judgement.reason


@pytest.mark.parametrize(
    ("changes", "of_container", "of_pod"),
    [
        pytest.param({}, [2, 64, 2], [10, 64, 10], id="alone"),
        pytest.param({"is_pod_limit": True}, [2, 64, 2], [10, 64, 10], id="alone at the pod's limit"),
        pytest.param(
            {"is_pod_limit": True, "fields": {"spec.initContainers": [OTHER]}}, [2, 64, 2], [10, 64, 10], id="init"
        ),
        pytest.param({"is_pod_limit": True, "fields": SIDECAR}, [2, 2], [10, 64, 10], id="two at the pod's limit"),
        pytest.param({"fields": SIDECAR}, [2, 64, 2], [10, 64, 10], id="two in a small pod"),
        pytest.param({"fields": SIDECAR, "pod_mib": 64}, [2, 64, 2], [64, 64], id="two in a large pod"),
    ],
)
def test_the_cgroups_that_reached_the_limit_get_the_sample(changes, of_container, of_pod):
    raw = add_kill(**changes)

    for quantity in (WORKING_SET, MEMORY_CURRENT):
        assert (read_mib(raw, "app", quantity), read_mib(raw, "", quantity)) == (of_container, of_pod)
    assert read_mib(raw, "app", MEMORY_MAX) == [128, 128]


def test_each_list_of_a_pod_is_compared_with_the_limit_of_its_container():
    raw = add_kill(SIDECAR, pod_mib=100, pod_cache_mib=90)

    assert (read_mib(raw, ""), read_mib(raw, "", MEMORY_CURRENT)) == ([10, 64, 10], [100, 100])


def test_a_kill_for_lack_of_memory_on_the_node_adds_no_sample():
    raw = add_kill(is_pod_limit=True)
    pod_slice = f"/kubepods-pod{BATCH.uid.replace('-', '_')}.slice"
    raw["2-kernel.log"] = raw["2-kernel.log"].replace(f"{pod_slice},task_memcg", ",task_memcg")

    assert (read_mib(raw, "app"), read_mib(raw, "")) == ([2, 2], [10, 10])


def test_a_list_without_a_real_sample_stays_unknown():
    expression = "mib(max(steps.loop.pods.batch.containers.app.samples.working_set)) == 64"

    (judgement,) = decide(STAGE, add_kill(sampled=[""]), expression)

    assert judgement.verdict is Verdict.UNKNOWN
    assert "has no sample" in judgement.reason


def test_the_export_links_to_the_kernels_line_and_the_chart_has_the_point():
    results = STAGE.parse(add_kill())

    rows = [row for row in iter_rows(results) if "kernel.log" in str(row.source) and "samples" in row.quantity]

    assert [(row.value, row.source) for row in rows] == [(64 * MIB, "2-kernel.log:1")] * 4
    line = trace([results.steps["loop"].snapshot.samples], "batch", "app", WORKING_SET)
    assert (pytest.approx(END_S - 0.5, abs=0.001), 64) in line


@given(st.lists(st.tuples(st.integers(1, 1 << 20), st.booleans()), max_size=5))
def test_each_kill_has_the_limit_of_its_own_report(kills):
    """A kill for the whole node reports no limit, and must not inherit that of the previous one."""
    reports = [format_kill(BATCH, "app", limit_mib=mib) for mib, _ in kills]
    log = "".join(text if whole else text.partition("\n")[2] for text, (_, whole) in zip(reports, kills, strict=True))

    events = Timeline().add(PeriodOutput(pods=("pods.json", '{"items": []}'), kernel_log=("kernel.log", log)))

    assert [event.limit_bytes for event in events] == [mib * MIB if whole else None for mib, whole in kills]
