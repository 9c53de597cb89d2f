"""Samples over time, written here into a real capture of steps."""

import json
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.claims.judge import judge
from lab.claims.language import Claim
from lab.core.blame import Blame
from lab.core.formatting import MIB
from lab.core.model import Verdict
from lab.parsers.pods import parse_lab_pods
from lab.parsers.starvation import Waits
from lab.workload_stages.steps.sample_reports.export import iter_rows
from lab.workload_stages.steps.samples.parser import StepSampleReader
from lab.workload_stages.steps.stage import STAGE
from tests.helpers.captures import cell_of
from tests.helpers.load import starve
from tests.helpers.raw import decide, read_raw
from tests.helpers.samples import format_samples, sample_cgroup

RAW = read_raw("tests/data/captures/timeline")
BATCH = parse_lab_pods(RAW["2-pods.json"])["batch"].uid
END_S = json.loads(RAW["2-cgroups.jsonl"].splitlines()[0])["t"]
APP = "steps.loop.pods.batch.containers.app.samples"


def add_samples(seconds=range(10), **changes):
    """In the step `loop`, the app of `batch` grows by 10 MiB a second, beside 4 MiB of cache, and uses half a core."""
    rounds = {}
    for second in seconds:
        counters = {"current": (14 + 10 * second) * MIB, "inactive": 4 * MIB, "used_s": 1 + second / 2}
        counters |= {"periods": 10 * second, "throttled": 2 * second}
        limit = 512 * MIB if second < 5 else 128 * MIB
        app = sample_cgroup(BATCH, "app", **counters | {"limit": limit, "high": 96 * MIB, "quota": 50000} | changes)
        rounds[END_S - 9 + second] = [sample_cgroup(BATCH, **counters), app]
    return RAW | {"2-samples.jsonl": format_samples(rounds)}


def read_cores(*steps):
    """Return the rates of each step, whose rounds are ``{time: (instance, used CPU seconds)}``."""
    reader = StepSampleReader(Waits(), is_user_mode=False)
    rates = []
    for step in steps:
        rounds = {at: [sample_cgroup("u", "app", instance=name, used_s=used)] for at, (name, used) in step.items()}
        samples = reader.read("1-samples.jsonl", format_samples(rounds), {"u": "web"}, 0).cgroups["web", "app"]
        rates.append([sample.rate and round(sample.rate.cores, 3) for sample in samples])
    return rates


def test_claims_read_each_value_as_a_list():
    expressions = [
        f"mib(max({APP}.working_set)) == 100 and mib({APP}.memory_current[-1]) == 104",
        f"mib(max({APP}.working_set) - min({APP}.working_set)) == 90 and mib(median({APP}.working_set)) == 55",
        f"{APP}.memory_max[0] == '512Mi' and max({APP}.memory_max[5:]) == '128Mi' and len({APP}.memory_max) == 10",
        f"all(within(cores, 0.499, 0.501) for cores in {APP}.cores) and len({APP}.cores) == 9",
        f"max({APP}.cpu_limit) == 0.5 and min({APP}.throttled_share) == max({APP}.throttled_share) == 0.2",
        f"mib(max({APP}.memory_high)) == 96 and steps.loop.pods.batch.samples.memory_high[0] == 'max'",
        "min(steps.loop.pods.batch.samples.memory_max) == 'max' and 'max' in steps.loop.pods.batch.samples.cpu_limit",
        "min(steps.loop.samples.available_mib) == 2000",
    ]
    judgements = decide(STAGE, add_samples(), *expressions)
    assert [item.reason for item in judgements if item.verdict is not Verdict.HELD] == []


@pytest.mark.parametrize(
    ("expression", "quote"),
    [
        (f"mib(max({APP}.working_set)) < 64", "working_set=10 MiB to 100 MiB (10 samples)"),
        (f"mib(max({APP}.working_set[-2:])) < 64", "working_set[-2:]=90 MiB to 100 MiB (2 samples)"),
        (f"mib({APP}.working_set[-1]) < 64", "working_set[-1]=100 MiB"),
        (f"any(cores > 1 for cores in {APP}.cores)", "cores=0.5 (9 samples, unrepresentative under User-Mode Linux)"),
    ],
)
def test_a_verdict_quotes_the_range_that_it_has_read(expression, quote):
    (judgement,) = decide(STAGE, add_samples(), expression)
    assert judgement.verdict is Verdict.FALSIFIED
    assert judgement.reason.endswith(f"; found {APP}.{quote}")


@pytest.mark.parametrize(
    ("raw", "path", "reason"),
    [
        (add_samples([0, 1, 7, 8, 9]), f"{APP}.working_set", "has a gap of 6 s; measure again"),
        (RAW | {"2-samples.jsonl": ""}, f"{APP}.working_set", "the sampler had stopped"),
        (RAW, f"{APP}.working_set", "set sample = true under [stages.steps]"),
        (add_samples(), "steps.loop.pods.loop.samples.working_set", "has no sample"),
        (add_samples([9]), f"{APP}.cores", "has no sample"),
        (add_samples(), f"{APP}.working_set[20:]", "the step has only 10 samples"),
        (add_samples(periods=None), f"{APP}.throttled_share", "was not measured"),
    ],
    ids=["gap", "no sampler", "no key", "no cgroup", "no rate", "empty slice", "no counter"],
)
def test_missing_samples_are_never_a_pass(raw, path, reason):
    (judgement,) = decide(STAGE, raw, f"not any(value < 0 for value in {path})")
    assert judgement.verdict is Verdict.UNKNOWN
    assert reason in judgement.reason


def test_an_earlier_release_has_no_list_of_memory_high():
    raw = add_samples()
    raw["2-samples.jsonl"] = re.sub(r'"memory.high": "\w+", ', "", raw["2-samples.jsonl"])

    (judgement,) = decide(STAGE, raw, f"len({APP}.memory_high) > 0")

    assert judgement.verdict is Verdict.UNKNOWN
    assert "was not recorded by that release" in judgement.reason
    assert not [row for row in iter_rows(STAGE.parse(raw)) if row.quantity.endswith("memory_high")]


def test_a_gap_is_the_fault_of_the_machine_and_five_seconds_are_none():
    def view(seconds):
        return STAGE.view(STAGE.parse(add_samples(seconds)))["steps"]["loop"]["samples"]["available_mib"]

    assert view([0, 1, 7]).blame is Blame.MACHINE
    assert view([0, 1, 6]) == [2000] * 3


def test_a_gap_between_two_steps_counts_against_the_later_one():
    reader = StepSampleReader(Waits(), is_user_mode=False)
    steps = [reader.read("f", format_samples({at: [], at + 1: []}), {}, at) for at in (0, 9, 11)]
    assert [step.gap_s for step in steps] == [None, 8, None]


def test_a_starved_node_withholds_only_the_usage_of_cpu():
    raw = starve(add_samples(), END_S)
    names = ("cores", "throttled_share", "cpu_limit", "working_set")

    judgements = decide(STAGE, raw, *(f"max({APP}.{name}) > 0" for name in names))

    assert [item.verdict for item in judgements] == [Verdict.UNKNOWN] * 2 + [Verdict.HELD] * 2
    assert "the node was starved" in judgements[0].reason
    empty = {row.quantity.split()[-1] for row in iter_rows(STAGE.parse(raw)) if row.value is None}
    assert empty == {"cores", "throttled_share"}


def test_no_rate_spans_a_restart():
    assert read_cores({0: ("a", 1), 1: ("a", 2), 2: ("b", 7), 3: ("b", 7.5)}) == [[None, 1.0, None, 0.5]]


def test_the_last_sample_of_a_step_has_the_rate_of_a_whole_second():
    """A container with a limit of half a core runs at full speed for half of each period."""
    first = {0: ("a", 1), 1: ("a", 1.5), 1.02: ("a", 1.52)}
    assert read_cores(first, {2.02: ("a", 2.02)}) == [[None, 0.5, 0.51], [0.5]]


@given(st.lists(st.tuples(st.integers(1, 2000), st.booleans()), min_size=1, max_size=20))
def test_a_steady_load_has_its_rate_at_any_intervals_and_restarts(rounds):
    step = {}
    now_ms = started_ms = 0
    for interval_ms, has_restarted in rounds:
        now_ms += interval_ms
        started_ms = now_ms if has_restarted else started_ms
        step[now_ms / 1000] = (str(started_ms), 1 + (now_ms - started_ms) / 4000)
    (rates,) = read_cores(step)
    assert set(rates) <= {None, 0.25}


def test_samples_are_exported_with_their_times_and_are_not_compared():
    results = STAGE.parse(add_samples())
    rows = [row for row in iter_rows(results) if row.quantity == "loop: container app samples working_set"]

    assert [(row.pod, row.value, row.unit) for row in rows[:2]] == [("batch", size * MIB, "bytes") for size in (10, 20)]
    assert (rows[1].time_s - rows[0].time_s, rows[0].source) == (pytest.approx(1), "2-samples.jsonl:4")
    assert STAGE.values(results) == STAGE.values(STAGE.parse(RAW))


def test_samples_do_not_change_a_comparison_of_whole_containers():
    def view_app(raw):
        return dict(STAGE.view(STAGE.parse(raw))["steps"]["loop"]["pods"]["batch"]["containers"]["app"].items())

    assert view_app(add_samples()) == view_app(RAW)


def test_the_pods_whose_usage_a_stand_in_decides_are_known_without_a_claim_about_them():
    claims = [Claim(id="c", stage="steps", title="T", when="True", predict="True", falsify="False", line=1)]
    real_image = {"admission-002.json": RAW["admission-002.json"].replace(r"image\":\"x", r"image\":\"nginx")}

    def find_decided(raw):
        return judge(STAGE, cell_of("v1.37.1"), raw, claims).decided_usage

    assert find_decided(add_samples() | real_image) == {"batch"}
    assert find_decided(add_samples()) == find_decided(RAW | real_image) == set()
