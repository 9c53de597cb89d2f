"""The plan and the verdicts account for the pods of a stage, and for what the lab puts around them."""

import json

import pytest

from lab.claims.judge import judge
from lab.claims.language import Claim
from lab.core.model import Verdict
from lab.runner import claim_check
from lab.stages import by_name, ignored_settings
from tests.helpers.raw import read_capture
from tests.stages.requests.scenarios import UPSTREAM, Scenario

PODS = "cases.cache = {}\ncases.db = { memory_mib = 40 }\ncases.leaky = { memory_mib = 500 }\n"
STEPS = """steps = [
  { name = "start", apply = ["db", "leaky"] },
  { name = "short", press = { available = "1Gi" }, until = "60 s" },
  { name = "look", exec = { node = true, command = "cat /proc/meminfo" } },
]
"""


def load(folder, cases):
    return Scenario(cases=cases, manifests={}).load(folder)


def claim_that(stage, text):
    return Claim(id="it", title="It", stage=stage, when="True", predict=text, falsify=f"not ({text})", line=1)


def judge_one(stage, text, raw):
    (judgement,) = judge(by_name[stage], UPSTREAM, raw, [claim_that(stage, text)]).judgements
    return judgement


@pytest.mark.parametrize(
    ("stage", "text", "advice"),
    [
        ("eviction", "'cache' not in orders[0]", 'stages.eviction.pods = ["db", "leaky", "cache"]'),
        ("eviction", "orders[0][0] != 'cache'", "stages.eviction.pods"),
        ("eviction", "all([o[:1] != ['cache'] for o in rankings])", "stages.eviction.pods"),
        ("eviction", "all([p not in spared[0] for p in ['db', 'cache']])", "stages.eviction.pods"),
        ("eviction", "'cahce' not in orders[0] + spared[0]", "has no pod 'cahce'"),
        ("class", "pods.cache.status_class == 'BestEffort'", 'stages.class.pods = ["db", "cache"]'),
        ("class", "'cache' not in pods", "stages.class.pods"),
        ("cpu", "pods['cache'].cores > 0", 'stages.cpu.compare = ["db", "cache"]'),
        ("cpu", "pods['leaky'].cores > 0", "does not measure its neighbour"),
        ("steps", "'cache' not in steps.short.evicted", "`apply`"),
        ("steps", "'cache' not in steps.short.killed", "`apply`"),
    ],
)
def test_a_claim_on_a_pod_outside_its_stage_is_refused(tmp_path, stage, text, advice):
    stages = 'stages.class.pods = ["db"]\nstages.cpu = { compare = ["db"], neighbour = "leaky" }'
    (error,) = claim_check.find_errors([claim_that(stage, text)], load(tmp_path, PODS + STEPS + stages))
    assert advice in error


@pytest.mark.parametrize(
    "text", ["'lea' in orders[0][0]", "orders[0][0][:3] == 'lea'", "orders[0][0] == 'db' and version > 'v1.36.0'"]
)
def test_other_texts_are_no_pods(tmp_path, text):
    assert not list(claim_check.find_errors([claim_that("eviction", text)], load(tmp_path, PODS)))


def test_a_stored_verdict_on_a_pod_that_never_ran_is_unknown():
    raw = read_capture("eviction")
    assert judge_one("eviction", "'ctl' != orders[0][0]", raw).verdict is Verdict.HELD
    judgement = judge_one("eviction", "'cache' != orders[0][0]", raw)
    assert judgement.verdict is Verdict.UNKNOWN
    assert "stages.eviction.pods" in judgement.reason


@pytest.mark.parametrize(
    ("table", "start"),
    [
        ("stages.eviction = {}", "by default, the eviction stage leaves out cache:"),
        ("stages = { class = {}, eviction = {} }", "by default, the eviction stage leaves out cache:"),
        ('stages.class.pods = ["db"]', "no stage uses cache, leaky:"),
        (f"{STEPS}stages.steps = {{}}", "no stage uses cache:"),
        ('stages = { class = {}, eviction.pods = ["db"] }', ""),
        ('stages.cpu.neighbour = "db"', ""),
    ],
)
def test_no_pod_is_left_out_silently(tmp_path, table, start):
    experiment = load(tmp_path, PODS + table)
    stages = [by_name[name] for name in experiment.stages]
    lines = ignored_settings.describe_unused(stages, stages, experiment)
    assert [line[: len(start)] for line in lines] == ([start] if start else [])


@pytest.mark.parametrize(
    ("stage", "text", "is_warned"),
    [
        ("eviction", "all([len(o) == 1 for o in orders])", True),
        ("eviction", "'db' not in orders[0]", True),
        ("eviction", "orders == [['leaky']]", True),
        ("eviction", "all([p != 'db' for p in orders[0]])", True),
        ("eviction", "sorted(orders[0]) == ['db', 'leaky']", True),
        ("eviction", "orders[0] == ['leaky', 'db']", False),
        ("eviction", "orders[0][0] == 'leaky' and len(orders) == 3", False),
        ("eviction", "'leaky' in orders[0][:1]", False),
        ("eviction", "orders == rankings", False),
        ("eviction", "'db' in spared[0]", True),
        ("eviction", "'db' not in orders[0][1:]", True),
        ("steps", "steps.short.evicted == ['leaky', 'db']", True),
        ("steps", "steps.short.evicted == ['leaky']", True),
        ("steps", "steps.short.pods.db.phase == 'Running'", True),
        ("steps", "steps.short.pods.db.status.phase == 'Running'", True),
        ("steps", "steps.start.pods.db.phase == 'Running'", False),
        ("steps", "steps.short.evicted[0] == 'leaky'", False),
    ],
)
def test_the_hog_decides_survival_but_not_the_order(tmp_path, stage, text, is_warned):
    warnings = claim_check.list_warnings([claim_that(stage, text)], load(tmp_path, PODS + STEPS))
    assert ["once = true" in line for line in warnings] == [True] * is_warned


def test_one_allocation_needs_no_warning(tmp_path):
    experiment = load(tmp_path, PODS + STEPS.replace('"1Gi"', '"1Gi", once = true'))
    assert not claim_check.list_warnings([claim_that("steps", "'db' not in steps.short.evicted")], experiment)


@pytest.mark.parametrize("until", ["", ', until = "evicted 1"', ', until = "pod leaky Failed"'])
@pytest.mark.parametrize(
    ("text", "is_warned"),
    [
        ("'db' not in steps.short.evicted", True),
        ("steps.short.evicted == ['leaky']", True),
        ("steps.short.pods.db.phase == 'Running'", True),
        ("steps.short.evicted[0] == 'leaky'", False),
        ("steps.start.pods.db.phase == 'Running'", False),
    ],
)
def test_a_step_that_ends_before_the_evictions_do_cannot_show_survival(tmp_path, until, text, is_warned):
    steps = STEPS.replace(' }, until = "60 s"', f", once = true }}{until}")
    warnings = claim_check.list_warnings([claim_that("steps", text)], load(tmp_path, PODS + steps))
    assert ['until = "60 s"' in line for line in warnings] == [True] * is_warned


@pytest.mark.parametrize(
    ("text", "is_decided"),
    [
        ("len(orders[0]) < 5", True),
        ("'ctl' in orders[0]", True),
        ("'be' in orders[0][:1]", False),
        ("orders[0][0] == 'be'", False),
    ],
)
def test_a_verdict_that_the_hog_decides_is_unknown(text, is_decided):
    judgement = judge_one("eviction", text, read_capture("eviction"))
    assert ("once = true" in judgement.stand_in) == is_decided
    assert (judgement.verdict is Verdict.UNKNOWN) == is_decided


@pytest.mark.parametrize(
    ("hard", "pod", "is_decided"),
    [("", "be", False), ("10", "be", True), ("10", "ctl-burstable", False), ("5", "plr-burstable", True)],
)
def test_a_verdict_says_if_the_default_quota_decided_it_beside_another(hard, pod, is_decided):
    raw = read_capture("quota")
    limit = {"hard": {"pods": hard}}
    quota = {"metadata": {"name": "team"}, "spec": limit, "status": {**limit, "used": {"pods": "5"}}}
    for file in ("quota.json", "quota-after.json") if hard else ():
        raw[file] = json.dumps({"items": [json.loads(raw[file]), quota]})
    judgement = judge_one("quota", f"pods['{pod}'].answer == 'admitted'", raw)
    assert (judgement.verdict is Verdict.UNKNOWN) == is_decided
    assert ("default_quota" in judgement.stand_in) == is_decided


def test_the_error_gives_the_short_names_of_the_eviction_stage(tmp_path):
    experiment = load(tmp_path, "cases.web-a = {}\ncases.web-b = {}")
    (error,) = claim_check.find_errors([claim_that("eviction", "orders[0][0] == 'web-a'")], experiment)
    assert error.endswith("no pod 'web-a'; it calls those in stages.eviction.pods a, b")


def test_a_command_may_create_a_pod_but_its_words_are_not_listed_as_pods(tmp_path):
    experiment = load(tmp_path, PODS + STEPS.replace("cat /proc/meminfo", "kubectl run extra"))
    claims = [claim_that("steps", f"'{name}' not in steps.look.evicted") for name in ("extra", "typo")]
    (error,) = claim_check.find_errors(claims, experiment)
    assert error.endswith("of a step db, leaky")
