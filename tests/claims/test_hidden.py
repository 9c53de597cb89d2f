"""Masked or cut text never decides a verdict. The oracle is the verdict on the whole text."""

import json
import random
import shutil
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from lab.claims.expressions import evaluate_condition
from lab.claims.language import Claim, judge
from lab.core.masks import format_mask
from lab.core.model import Cell, Verdict
from lab.core.old_rules import OldRule
from lab.core.partial_text import MAX_MESSAGE_CHARS, TextReader
from lab.preparation.masks.masking import Masker
from lab.results.earlier.old_rules import read_with_rules
from lab.results.store import Store
from lab.workload_stages.pod_history.container_logs import TAIL_LINES, ContainerLog
from lab.workload_stages.steps.stage import STAGE
from lab.workload_stages.watch.observation import Watched, WatchedContainer, WatchedPod
from lab.workload_stages.watch.values import RECORD as WATCH
from tests.helpers.raw import read_raw

CELL = Cell(distro="upstream", version="v1.37.1")
MASK = format_mask(["db/user"])
ATTEMPT = Path("tests/data/captures/earlier/startup-probe/upstream-v1.37.1/steps/0001")
APP = "steps.observe.pods.app.containers.app"


def evaluate(expression, **view):
    return evaluate_condition(expression, CELL, view)


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("'connected' in out", True),
        ("'connected' not in out", False),
        ("'error' in out", None),
        ("'error' not in out", None),
        ("'***' in out", None),
        ("'user' in out", None),
        ("out == 'connected to shop.'", None),
        ("out == 'connected to .'", False),
        ("out == 'connected to shop'", False),
        ("out == 'not connected to shop.'", False),
        ("out != 'refused'", True),
        ("out == out", None),
        ("out == 'x' + out", False),
        ("out == out + 'x'", False),
        ("out in ['yes', '5', 'True']", False),
        ("out in ['yes', 'connected to shop.']", None),
        ("out in 'refused'", False),
        ("out in 'it connected to shop. Bye'", None),
        ("[out, 1] == ['connected to shop.', 2]", False),
        ("not out", False),
        ("not whole", None),
        ("whole != ''", True),
        ("whole == '1024'", None),
        ("whole > 5", None),
        ("mib(whole) > 5", None),
        ("whole + 1 > 5", None),
        ("max([whole, 'a']) == 'a'", None),
        ("len(out) > 14", True),
        ("14 >= len(out)", False),
        ("len(out) > 15", None),
        ("len(out) == 3", False),
        ("len(out) == 15", None),
        ("len(out) < 1000", None),
        ("out[:9] == 'connected' and out[-1:] == '.' and out[0] == 'c' and out[-1] == '.'", True),
        ("out[:14] == 'connected to *'", None),
        ("out[-2] == '*'", None),
        ("'. Bye' in out + ' Bye'", True),
        ("'error' in out or 'to' in out", True),
        ("'error' in out and 'to' not in out", False),
        ("'error' in out and 'to' in out", None),
        ("'error' in out or False or True", True),
        ("any(word in out for word in ['error', 'to'])", True),
        ("all(word in out for word in ['error', 'to'])", None),
        ("all(word not in out for word in ['error', 'to'])", False),
        ("len([word for word in ['error'] if word in out]) == 0", None),
        ("False if 'error' in out else True", None),
    ],
)
def test_only_what_the_mask_could_change_is_undecided(expression, expected):
    result = evaluate(expression, out=f"connected to {MASK}.", whole=MASK)
    assert result.value is expected
    if expected is None:
        assert "hides key user of Secret db; compare it in the container" in result.reason


WORDS = ("error", "shop", "true", "False", "1024", "1Ki", "max", "0", "128MB", " ", "a", "ab", ".", "=", "-", "v1.2")
TEXTS = (
    "{x}",
    "{x}",
    "{x}",
    "{x} + {s}",
    "{s} + {x}",
    "{x} + {x}",
    "{x}[:{n}]",
    "{x}[{n}:]",
    "{x}[{n}]",
    "max({x}, {s})",
)
ATOMS = (
    "{s} in {t}", "{s} not in {t}", "{t} in {s}", "{t} in {t}", "{t} == {s}", "{s} != {t}", "{t} == {t}", "{t} == {n}",
    "{t} == True", "{t} < {s}", "{t} >= {n}", "not {t}", "{t}", "len({t}) > {n}", "{n} >= len({t})", "len({t}) == {n}",
    "not len({t})", "{n} < len({t}) < 9", "{t} in [{s}, {s}]", "{s} in [{t}, {s}]", "[{t}, {n}] == [{s}, {n}]",
    "mib({t}) > 0", "sorted([{t}, {s}])[0] == {s}", "{s} in list({t})", "within({t}, 0, 2000)", "True", "False",
)  # fmt: skip
CONDITIONS = (
    "{a}", "{a}", "{a} and {a}", "{a} or {a}", "not ({a} or {a}) or {a}", "any([{a}, {a}])", "all([{a}, {a}])",
    "{a} if {a} else {a}", "{a} == {a}", "{a} + {a} == 1",
)  # fmt: skip


class Grammar(dict):
    """Fills every placeholder of a template anew."""

    def __init__(self, chance, names, texts):
        self.chance = chance
        self.rules = {"x": names, "t": TEXTS, "a": [f"({atom})" for atom in ATOMS], "c": CONDITIONS}
        self.texts = texts

    def __missing__(self, key):
        if key == "n":
            return self.chance.randint(-4, 12)
        if key != "s":
            return self.chance.choice(self.rules[key]).format_map(self)
        text = self.chance.choice(self.texts)
        start, end = sorted(self.chance.choices(range(len(text) + 1), k=2))
        literal = self.chance.choice([text, text[start:end], self.chance.choice(WORDS), "***"])
        return repr(literal.replace("\n", " "))


def generate_text(chance):
    return "".join(chance.choices(WORDS, k=chance.randint(1, 4)))


def compare_verdicts(grammar, whole, stored):
    """Return the verdict of a generated claim on the stored view, after checking it against the whole one."""
    condition = grammar["c"]
    claim = Claim(id="c", stage="steps", title="", when="True", predict=condition, falsify=f"not ({condition})", line=1)
    verdict = judge(claim, CELL, stored).verdict
    assert verdict in (Verdict.UNKNOWN, judge(claim, CELL, whole).verdict), (condition, whole, stored)
    return verdict


@pytest.mark.exhaustive
def test_a_verdict_on_masked_or_cut_text_is_unknown_or_that_on_the_whole_text():
    chance = random.Random(1)
    verdicts = Counter()
    for _ in range(2000):
        whole = {"x": generate_text(chance), "y": generate_text(chance)}
        is_old = chance.random() < 0.3
        reader = TextReader(has_bare_masks=is_old)
        stored = {}
        for name, text in whole.items():
            start, end = sorted(chance.sample(range(len(text) + 1), 2))
            masked = text.replace(text[start:end], "***" if is_old else MASK)
            stored[name] = chance.choice([reader.read(masked), reader.read_start(text[:start] + "…")])
        grammar = Grammar(chance, list(whole), list(whole.values()))
        verdicts[compare_verdicts(grammar, whole, stored)] += 1
    assert min(verdicts[Verdict.HELD], verdicts[Verdict.FALSIFIED]) > 30


@pytest.mark.exhaustive
def test_a_verdict_on_what_the_masker_stores_is_unknown_or_that_on_the_whole_text():
    chance = random.Random(3)
    verdicts = Counter()
    for _ in range(300):
        secrets = {"user": generate_text(chance), "password": generate_text(chance)}
        masker = Masker([{"kind": "Secret", "metadata": {"name": "db"}, "stringData": secrets}])
        padding = "z" * chance.choice([0, 0, MAX_MESSAGE_CHARS - 10])
        text = padding + "".join(chance.choices([*secrets.values(), generate_text(chance)], k=3))
        stored = TextReader().read_message(masker.mask(text, MAX_MESSAGE_CHARS))
        grammar = Grammar(chance, ["x"], [text[-30:], *secrets.values()])
        for _ in range(3):
            verdicts[compare_verdicts(grammar, {"x": text}, {"x": stored})] += 1
    assert min(verdicts[Verdict.HELD], verdicts[Verdict.FALSIFIED]) > 30


def parse_log(lines):
    """Return a log, of which only the last lines are in the tail."""
    records = [{"text": text, "line": line, "tail": len(lines) - line <= TAIL_LINES} for line, text in enumerate(lines)]
    return ContainerLog.from_records(records, TextReader())


def read_log(lines):
    """Return what claims read of such a log."""
    log = parse_log(lines)
    return {"log": log.view, "log_tail": log.join_tail()}


def test_a_verdict_on_a_masked_log_or_its_tail_is_unknown_or_that_on_the_whole_log():
    chance = random.Random(2)
    verdicts = Counter()
    for _ in range(1000):
        lines = [chance.choice(["a=", "ab=", ""]) + generate_text(chance) for _ in range(3)]
        line = chance.choice(lines)
        start, end = sorted(chance.sample(range(len(line) + 1), 2))
        secret = line[start:end]
        lines += ["ok"] * chance.choice([0, 0, TAIL_LINES - 2])
        whole = read_log(lines) | {"log_tail": "\n".join(lines)}
        stored = read_log([text.replace(secret, MASK) for text in lines])
        grammar = Grammar(chance, ["log_tail", "log.a", "log.ab"], [text.partition("=")[2] for text in lines[:3]])
        verdicts[compare_verdicts(grammar, whole, stored)] += 1
    assert min(verdicts[Verdict.HELD], verdicts[Verdict.FALSIFIED]) > 30


def test_a_full_tail_does_not_show_that_something_was_never_logged():
    assert evaluate("'error' not in log_tail", **read_log(["ok"] * (TAIL_LINES - 1))).value is True
    full = read_log(["ok"] * TAIL_LINES)
    assert "only the last 50 lines" in evaluate("'error' not in log_tail", **full).reason
    assert evaluate("'ok' in log_tail", **full).value is True


def test_a_masked_line_may_hold_a_newer_value_or_another_name():
    view = read_log(["mode=slow", "size=1", f"m{MASK}", f"url=db://{MASK}"])
    assert evaluate("log.size == 1 and 'db://' in log.url", **view).value is True
    for expression in ("log.mode == 'slow'", "log.month == 1", "len(log) == 3"):
        assert "key user of Secret db" in evaluate(expression, **view).reason


def test_only_a_line_that_can_have_reached_the_limit_counts_as_cut():
    assert evaluate("'done' in log_tail", **read_log(["Loading…"])).value is False
    assert "was cut" in evaluate("'done' in log_tail", **read_log(["x" * 1000 + "…"])).reason
    assert evaluate("log_tail[-1] == '…'", **read_log([f"{MASK} x…"])).value is None


def test_repetitions_do_not_agree_just_because_their_masks_do():
    container = WatchedContainer(log=parse_log([f"url=db://{MASK}", "n=1"]))
    run = {"web": WatchedPod(containers={"app": container})}
    view = WATCH.build_view(Watched(runs=[run, run], duration_s=1, is_user_mode=False, loads=[]))
    assert "key user of Secret db" in evaluate("'db' in pods.web.containers.app.log.url", **view).reason
    assert evaluate("'db' in runs[0].pods.web.containers.app.log.url", **view).value is True
    assert evaluate("pods.web.containers.app.log.n == 1", **view).value is True


def view_step(text, extra):
    """Return the view of a real attempt, with this text wherever a program's output can appear."""
    raw = read_raw(ATTEMPT / "raw")
    plan = json.loads(raw["plan.json"])
    plan["steps"][1] = {"name": "observe", "exec": {"node": True, "command": "true"}}
    plan["steps"] = plan["steps"][:2]
    pods = json.loads(raw["2-pods.json"])
    for pod in pods["items"]:
        pod["status"]["message"] = text
    *lines, end = raw["2-logs.jsonl"].splitlines()
    lines += [json.dumps({"kind": "log", "text": f"said={text}", "tail": True}), end, ""]
    answer = {"exit": 0, "text": text, "exit_code": 0, "cut": [], "stdout": text, "stderr": text}
    raw |= {
        "plan.json": json.dumps(plan),
        "2-answer.json": json.dumps(answer),
        "2-pods.json": json.dumps(pods),
        "2-logs.jsonl": "\n".join(lines),
        "2-hangs.txt": text,
    }
    return STAGE.view(STAGE.parse(raw | extra))


@pytest.mark.parametrize(
    ("mask", "extra", "expected"), [(MASK, {}, None), ("***", {OldRule.BARE_MASKS: ""}, None), ("***", {}, True)]
)
def test_every_text_of_a_step_knows_its_masks(mask, extra, expected):
    view = view_step(f"Pod was {mask}", extra)
    names = [f"steps.observe.{name}" for name in ("output", "error_output", "message", "hangs", "pods.app.message")]
    for name in [*names, f"{APP}.log_tail", f"{APP}.log.said"]:
        assert evaluate(f"'error' not in {name}", **view).value is expected, name
        assert evaluate(f"'Pod was' in {name}", **view).value is True, name
    assert evaluate("not steps.observe.rejected", **view).value is expected


def test_an_error_that_quotes_the_end_of_a_message_may_lack_any_word():
    view = view_step("", {"2-problem.txt": "kubectl failed: …not found"})
    assert evaluate("'not found' in steps.observe.problem", **view).value is True
    assert "only a part" in evaluate("'timeout' in steps.observe.problem", **view).reason


def test_stars_are_masks_only_in_an_old_attempt_that_may_have_had_a_secret(tmp_path):
    shutil.copytree(ATTEMPT, tmp_path / "upstream-v1.37.1/steps/0001")
    (old,) = Store(tmp_path).attempts()
    assert OldRule.BARE_MASKS not in read_with_rules(old, dict)
    stamp = replace(old.stamp, inputs={**old.stamp.inputs, "manifest/db": "0"})
    assert OldRule.BARE_MASKS in read_with_rules(replace(old, stamp=stamp), dict)
    assert OldRule.BARE_MASKS not in read_with_rules(replace(old, stamp=stamp, release="0.5.0"), dict)
