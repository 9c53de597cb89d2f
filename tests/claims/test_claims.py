"""Parsing CLAIM.md and judging its claims."""

import copy
import dataclasses

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.claims import language as claims
from lab.core.model import Cell, Gate, UsageError, Verdict

CELL = Cell(distro="upstream", version="v1.36.3")
VALID = """\
# Claims

Prose with ```inline``` code.

```yaml
- id: empty-block-scores-1000
  stage: kernel
  title: An empty block is scored as BestEffort
  when: minor >= 34 and minor <= 36
  predict: pods.emp.adj == 1000
  falsify: pods['emp']['adj'] < 900
  source: pkg/kubelet/qos/policy.go
- id: second-claim
  stage: cpu
  title: "Share: under 10 %"
  when: true
  predict: >-
    median(ratios) < 0.10
    and len(ratios) >= 3
  falsify: median(ratios) >= 0.5
```

```text
id: not a claim
```
"""


def claim(predict="x == 1", falsify="x == 2", when="True", **changes):
    base = claims.Claim(id="c", stage="s", title="t", when=when, predict=predict, falsify=falsify, line=1)
    return dataclasses.replace(base, **changes)


def verdict(predict, falsify, view):
    return claims.judge(claim(predict, falsify), CELL, view).verdict


def truth(expression, view=None, cell=CELL):
    """Return the value of an expression, or the reason why it is neither true nor false."""
    judgement = claims.judge(claim(expression, "1 == 2"), cell, view or {})
    return {Verdict.HELD: True, Verdict.MISSED: False}.get(judgement.verdict, judgement.reason)


def block(**changes):
    keys = {
        "id": "a-claim",
        "stage": "cpu",
        "title": "T",
        "when": "minor > 3",
        "predict": "x < 1",
        "falsify": "x > 2",
    } | changes
    return "\n".join(f"{key}: {value}" for key, value in keys.items() if value is not None)


def document(body):
    return f"# C\n\n```yaml\n{body}\n```\n"


# --- parsing


def test_claims_of_a_document_in_order_with_lines():
    first, second = claims.parse_claims(VALID)
    assert (first.id, first.stage, first.line) == ("empty-block-scores-1000", "kernel", 6)
    assert first.source == "pkg/kubelet/qos/policy.go"
    assert second.predict == "median(ratios) < 0.10 and len(ratios) >= 3"
    assert (second.when, second.source, second.title) == ("True", None, "Share: under 10 %")


def test_digest_covers_meaning_and_not_prose():
    one = claim()
    assert one.digest == dataclasses.replace(one, title="other", source="s.go", line=9).digest
    for key, value in {"id": "d", "stage": "z", "when": "minor > 1", "predict": "x", "falsify": "y"}.items():
        assert dataclasses.replace(one, **{key: value}).digest != one.digest


def test_refolding_an_expression_keeps_the_digest():
    folded = document(block(predict="|\n  x <\n    1"))
    assert claims.parse_claims(folded)[0].digest == claims.parse_claims(document(block()))[0].digest


@pytest.mark.parametrize(
    ("text", "line", "part"),
    [
        ("", 1, "no claim found"),
        ("just prose\n", 1, "no claim found"),
        ("```text\nid: x\n```\n", 1, "no claim found"),
        (document("id: [1"), 4, "invalid YAML"),
        (document("title: a\nid: b: c"), 5, "quote strings"),
        (document(""), 4, "must be a claim"),
        (document("just words"), 4, "must be a claim"),
        (document("- " + block().replace("\n", "\n  ") + "\n- words"), 10, "must be a claim"),
        ("# C\n```yaml\n" + block(), 2, "unclosed code block"),
        (document(block(colour="red")), 10, "unknown key 'colour'"),
        (document("1: x\n" + block()), 4, "unknown key '1'"),
        (document(block() + "\nstage: cpu"), 10, "duplicate key"),
        (document(block(falsify=None)), 4, "a-claim: missing falsify"),
        (document(block(id=None)), 4, "?: missing id"),
        (document(block(effect="x")), 10, "label and show"),
        (document(block(effect="{label: L}")), 10, "effect: missing show"),
        (document(block(effect="{label: L, show: x, bad: x}")), 10, "unknown key 'bad'"),
        (document(block(effect="{label: L, show: x, good: x <}")), 10, "not a valid expression"),
        (document(block(title="\x01")), 4, "invalid YAML"),
        (document(block(id="Not_Kebab")), 4, "kebab"),
        (document(block(id="double--dash")), 4, "kebab"),
        (document(block(id="5")), 4, "must be a non-empty string"),
        (document(block(predict="''")), 8, "must be a non-empty string"),
        (document(block(predict="[x]")), 8, "must be a non-empty string"),
        (document(block(predict="true")), 8, "must be a non-empty string"),
        (document(block(predict="x <")), 8, "not a valid expression"),
        (document(block(falsify="x = 1")), 9, "not a valid expression"),
        (document(block(when="pods.emp == 1")), 4, "minor, version and gate()"),
        (document(block(when="minor < 46 or pods")), 4, "minor, version and gate()"),
        (document(block(when="minor + 1")), 4, "neither true nor false"),
        (document(block(when="version >= 36")), 4, "not a number"),
        (document(block(when="gate('A')")), 4, "`when` of claim a-claim"),
        (document("- " + "\n- ".join([block().replace("\n", "\n  ")] * 2)), 10, "already used on line 4"),
        (document(block(title="!!python/object:os.system x")), 6, "must be a non-empty string"),
    ],
)
def test_an_invalid_document_is_a_usage_error_with_its_line(text, line, part):
    with pytest.raises(UsageError) as caught:
        claims.parse_claims(text)
    assert str(caught.value).startswith(f"CLAIM.md line {line}: ")
    assert part in str(caught.value)


@pytest.mark.parametrize(
    ("expression", "cause"),
    [
        ("x is None", "Is "),
        ("x == None", "'max'"),
        ("2 ** 3", "Pow"),
        ("x << 2", "LShift"),
        ("pods.values()", "unknown function"),
        ("'{}'.format(x)", "unknown function"),
        ("(lambda: True)()", "unknown function"),
        ("open('f')", "unknown function"),
        ("sum(x)", "median"),
        ("f'{x}'", "JoinedStr"),
        ("{1: 2}", "Dict"),
        ("{1, 2}", "Set"),
        ("(y := 1)", "NamedExpr"),
        ("len(obj=x)", "keyword"),
        ("gate('A', True, part='kubelet')", "keyword"),
        ("gate(**x)", "keyword"),
        ("max(*x)", "Starred"),
        ("all(a for a, b in x)", "single name"),
        ("all([a async for a in x])", "comprehension"),
        ("x == 1  # note", "comments"),
        ("x == '\\n'", "backslashes"),
        ("b'x' == x", "b'x'"),
        ("x; y", "syntax"),
        ("import os", "syntax"),
        pytest.param("(" * 300 + "x" + ")" * 300, "nested", id="deep nesting"),
    ],
)
def test_disallowed_syntax_is_rejected(expression, cause):
    body = block(predict="|\n  " + expression)
    with pytest.raises(UsageError, match=r"CLAIM\.md line 8: predict ") as caught:
        claims.parse_claims(document(body))
    assert cause in str(caught.value).partition("valid expression")[2]


@given(st.text(max_size=60))
def test_any_text_as_expression_parses_or_is_a_usage_error(text):
    escaped = text.encode("unicode_escape").decode().replace('"', '\\"')
    try:
        (parsed,) = claims.parse_claims(document(block(predict=f'"{escaped}"')))
    except UsageError:
        return
    claims.judge(parsed, CELL, {"x": 1})


# --- expressions


def test_minor_version_and_gates_come_from_the_cell():
    cell = Cell(distro="upstream", version="v1.37.2", gates=(Gate(name="A", enabled=False),))
    assert truth("minor == 37 and version == 'v1.37.2'", {"minor": 1, "version": "hidden"}, cell) is True
    assert truth("gate('A', True) or gate('B', False)", cell=cell) is False
    assert truth("gate('B', True)", cell=cell) is True


def test_gates_are_read_per_component():
    split = Cell(
        distro="upstream",
        version="v1.37.2",
        gates=(Gate(name="A", enabled=False, component="kubelet"),),
    )
    assert truth("gate('A', True, component='apiserver')", cell=split) is True
    assert truth("gate('A', True, component='kubelet')", cell=split) is False
    assert "differs between components" in truth("gate('A', True)", cell=split)
    scheduler = split.with_change("B=false@scheduler")
    assert "differs between components" in truth("gate('B', True)", cell=scheduler)
    assert truth("gate('B', True, component='scheduler')", cell=scheduler) is False
    assert truth("gate('A', False)", cell=split) is False
    assert "component=" in truth("gate('A', True, component='proxy')", cell=split)
    with pytest.raises(UsageError, match="name a component"):
        claims.applies(claim(when="gate('A', True)"), split)


def test_applies():
    assert claims.applies(claim(when="minor >= 36"), CELL)
    assert not claims.applies(claim(when="minor >= 37"), CELL)


VIEW = {
    "pods": {"emp": {"adj": 1000, "values": 7}, "cpu-ctl": {"adj": 900}},
    "order": ["be", "emp", "ctl"],
    "ratios": [0.3, 0.1, 0.2],
    "reps": [{"ok": True, "r": 1}, {"ok": True, "r": 3}],
    "limit": "max",
}


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("pods.emp.adj == 1000 and pods['emp'].adj == 1000", True),
        ("pods['cpu-ctl']['adj'] == 900", True),
        ("pods.emp.values == 7", True),
        ("order == ['be', 'emp', 'ctl']", True),
        ("order == ('be', 'emp', 'ctl')", True),
        ("['be', 'emp'] == order[:2] and order[-1] == 'ctl'", True),
        ("order != ['be'] and order[-3] == 'be'", True),
        ("True and True and False", False),
        ("False or True or False", True),
        ("False or False or True", True),
        ("percent(0.256) == '26%' and within(1, 1, 1)", True),
        ("'emp' in order and 'x' not in order", True),
        ("'emp' in pods", True),
        ("'ma' in limit", True),
        ("limit == 100", False),
        ("sorted(ratios) == [0.1, 0.2, 0.3] and list(order) == order", True),
        ("median(ratios) == 0.2 and median([1, 2]) == 1.5", True),
        ("min(ratios) == 0.1 and max(1, 2) == 2 and abs(-3) == 3 and round(2.26, 1) == 2.3", True),
        ("len(order) == 3 and len(pods) == 2", True),
        ("all(rep.ok for rep in reps) and not any(rep.r > 3 for rep in reps)", True),
        ("all(pods[name].adj > 899 for name in pods)", True),
        ("any(rep.r == 2 for rep in reps if rep.ok)", False),
        ("within(0.1, 0.1, 0.2) and within(0.2, 0.1, 0.2)", True),
        ("within(0.21, 0.1, 0.2)", False),
        ("same(reps[0], {}) if False else same(order, order)", None),
        ("same(reps[0].ok, reps[1].ok)", True),
        ("same(pods.emp, pods['cpu-ctl'])", False),
        ("7 // 2 == 3 and 7 % 4 == 3 and 3 / 2 == 1.5 and -1 < +1 and 2 * 3 - 1 + 1 == 6", True),
        ("mib('134217728') == 128 and mib('max') > 1000000", True),
        ("1 < 2 < 3", True),
        ("(pods.emp.adj if minor > 40 else 5) == 5", True),
        ("any([])", False),
    ],
)
def test_expression_values(expression, expected):
    if expected is None:
        with pytest.raises(UsageError):
            claims.parse_claims(document(block(predict=f'"{expression}"')))
    else:
        assert truth(expression, VIEW) is expected


@pytest.mark.parametrize(
    ("expression", "part"),
    [
        ("pods.emp.weight == 1", "pods.emp.weight was not measured"),
        ("pods['emp']['weight'] == 1", "pods.emp.weight was not measured"),
        ("pods['x-y'].adj == 1", "pods['x-y'] was not measured"),
        ("'x-y' in pods", "pods['x-y'] was not measured"),
        ("'x-y' not in pods", "pods['x-y'] was not measured"),
        ("order[3] == 'x'", "order[3] was not measured"),
        ("order[-4] == 'x'", "order[-4] was not measured"),
        ("nothing == 1", "nothing was not measured"),
        ("len == 3", "len was not measured"),
        ("pods.emp.adj.x == 1", "1000 is not a record"),
        ("order.count == 1", "TypeError"),
        ("pods.emp.adj", "neither true nor false"),
        ("pods", "neither true nor false"),
        ("pods.emp.adj / 0 == 1", "ZeroDivisionError"),
        ("order > 3", "is not a number"),
        ("limit * 3 == 'x'", "cannot calculate with 'max'"),
        ("True > 0", "is not a number"),
        ("all([])", "proves nothing"),
        ("all(pods)", "boolean values"),
        ("any(rep.r for rep in reps)", "TypeError"),
        ("median([]) == 0", "median"),
        ("median(order) == 0", "is not a number"),
        ("within(1, 3, 2)", "exceeds upper bound"),
        ("mib(128) == 128", "got 128"),
        ("gate('A', 1)", "True or False"),
        ("min([]) == 0", "ValueError"),
        ("max(reps) == 0", "reps[0] is not a number"),
        ("pods[[1]] == 0", "TypeError"),
        ("within(1)", "TypeError"),
        ("'%99999999d' % 1 == 'x'", "is not a number"),
        (
            "len([a for a in version for b in version for c in version for d in version for e in version]) > 1",
            "IterableTooLong",
        ),
    ],
)
def test_an_undecidable_expression_is_unknown_with_the_reason(expression, part):
    for predict, falsify in ((expression, "1 == 2"), ("1 == 1", expression)):
        judgement = claims.judge(claim(predict, falsify), CELL, VIEW)
        assert judgement.verdict is Verdict.UNKNOWN
        assert part in judgement.reason


@pytest.mark.parametrize("missing", [None, float("nan"), float("inf")])
@pytest.mark.parametrize(
    "expression",
    [
        "a.b == 1",
        "a['b'] != 1",
        "a.list[1] != 1",
        "a.list != [1]",
        "[1] != a.list",
        "not same(a.list, [])",
        "a.list[0:1] != [5]",
        "5 not in a.list",
        "len(a.list) == 2",
        "len(a) == 2",
        "any(x == 0 for x in a.list)",
        "not any(x == 5 for x in a.list)",
        "not any(k == 'z' for k in a)",
        "max(a.list) >= 0",
        "sorted(a.list) != []",
        "list(a.list) != []",
        "median(a.list) >= 0",
        "a == a",
        "[a] != []",
        "[a.list, 1] != []",
        "deep != []",
        "'b' in a",
        "not a.b",
        "(1 if a.b else 0) == 0",
        "within(a.b, 0, 1) or 1 == 1",
    ],
)
def test_every_access_to_a_missing_value_is_unknown(expression, missing):
    view = {"a": {"b": missing, "list": [0, missing]}, "deep": [[{"x": [missing]}]]}
    assert verdict(expression, "1 == 2", view) is Verdict.UNKNOWN
    assert verdict("1 == 1", expression, view) is Verdict.UNKNOWN


def test_operators_short_circuit_as_in_python():
    view = {"yes": True, "no": False, "missing": None}
    assert truth("yes or missing", view) is True
    assert truth("no and missing", view) is False
    assert "missing" in truth("missing or yes", view)
    assert "missing" in truth("missing and no", view)
    assert truth("1 > 2 > missing", view) is False


def test_the_cause_of_a_missing_value_is_the_reason():
    assert "the pod was evicted" in truth("pod.adj == 1", {"pod": {"adj": None, "problem": "the pod was evicted"}})


def test_records_are_equal_by_key_and_not_by_position():
    view = {"a": {"x": 1, "y": 2}, "b": {"y": 2, "x": 1}, "c": {"y": 1, "x": 2}, "numbered": {1: "a"}}
    assert truth("a == b and a != c and all(numbered[key] == 'a' for key in numbered)", view) is True


def test_a_value_of_a_non_json_type_is_unknown():
    assert "type set" in truth("x == 1", {"x": {1}})


# --- verdicts


@pytest.mark.parametrize(
    ("x", "expected"),
    [(1, Verdict.HELD), (5, Verdict.MISSED), (9, Verdict.FALSIFIED), (None, Verdict.UNKNOWN)],
)
def test_the_four_verdicts(x, expected):
    judgement = claims.judge(claim("x < 3", "x > 7"), CELL, {"x": x})
    assert judgement.verdict is expected
    assert (judgement.claim, judgement.claim_digest) == ("c", claim("x < 3", "x > 7").digest)


def test_the_articles_cpu_prediction_was_missed_and_not_falsified():
    cpu = claim("median(ratios) < 0.10", "median(ratios) >= 0.50")
    judgement = claims.judge(cpu, CELL, {"ratios": [0.106, 0.143, 0.12]})
    assert judgement.verdict is Verdict.MISSED
    assert cpu.predict in judgement.reason
    assert "ratios[0]=0.106" in judgement.reason


def test_reasons_quote_expression_and_values():
    judgement = claims.judge(claim("a.x == 1", "a.x > 7 and minor == 36"), CELL, {"a": {"x": 9, "y": 3}})
    assert "a.x > 7 and minor == 36" in judgement.reason
    assert judgement.reason.endswith("a.x=9, minor=36")
    assert claims.judge(claim("a.x == 9", "a.x > 9"), CELL, {"a": {"x": 9}}).reason.endswith("a.x=9")


@pytest.mark.parametrize(
    ("predict", "ending"),
    [
        ("True", "predicted"),
        ("gate('A', True)", "gate A=True"),
        ("gate('A', True, component='kubelet')", "gate A@kubelet=True"),
        ("min(n for n in x) > 0", "x[5]=0.333333"),
    ],
)
def test_a_reason_ends_with_the_values_that_were_read(predict, ending):
    assert claims.judge(claim(predict, "False"), CELL, {"x": [1 / 3] * 6}).reason.endswith(ending)


def test_long_values_are_truncated_in_reasons():
    view = {"names": ["y" * 500] * 400, "x": [1] * 50}
    reason = claims.judge(claim("names == [] or all(n == 0 for n in x)", "1 == 2"), CELL, view).reason
    assert reason.endswith(", …")
    assert len(reason) < 400


def test_a_claim_that_contradicts_itself_is_unknown():
    judgement = claims.judge(claim("x > 1", "x > 2"), CELL, {"x": 3})
    assert (judgement.verdict, judgement.reason) == (Verdict.UNKNOWN, "claim contradicts itself")


def test_only_a_true_falsifier_decides_without_the_prediction():
    assert verdict("missing == 1", "x > 2", {"x": 3}) is Verdict.FALSIFIED
    assert verdict("missing == 1", "x > 2", {"x": 1}) is Verdict.UNKNOWN
    assert verdict("x == 1", "missing == 2", {"x": 1}) is Verdict.UNKNOWN
    assert verdict("x == 9", "missing == 2", {"x": 1}) is Verdict.UNKNOWN


def test_a_missing_view_is_unknown_with_the_given_reason():
    assert claims.judge(claim(), CELL, None, "text cut short").reason == "text cut short"
    assert claims.judge(claim(), CELL, None).verdict is Verdict.UNKNOWN
    assert claims.judge(claim(), CELL, None).reason


NAMES = st.sampled_from(["a", "b", "c-d"])
LEAVES = st.integers(-3, 3) | st.booleans() | st.text(max_size=3) | st.floats(allow_nan=False, allow_infinity=False)
VIEWS = st.dictionaries(
    NAMES,
    st.recursive(LEAVES, lambda inner: st.lists(inner, max_size=3) | st.dictionaries(NAMES, inner), max_leaves=6),
    max_size=3,
)


def leaf_paths(value, path=""):
    pairs = value.items() if isinstance(value, dict) else enumerate(value)
    for key, inner in pairs:
        here = f"{path}[{key!r}]" if path else key
        if isinstance(inner, (dict, list)):
            yield from leaf_paths(inner, here)
        else:
            yield here


def dig(value, path, *, replace=None, remove=False):
    name, *subscripts = [part.rstrip("]") for part in path.split("[")]
    keys = [name]
    for subscript in subscripts:
        is_index = subscript.lstrip("-").isdigit()
        keys.append(int(subscript) if is_index else subscript[1:-1])
    for key in keys[:-1]:
        value = value[key]
    if remove:
        del value[keys[-1]]
    else:
        value[keys[-1]] = replace


@given(VIEWS, st.data())
def test_a_claim_that_reads_a_missing_value_never_holds(view, data):
    paths = [path for path in leaf_paths(view) if not path.startswith("c-d")]
    if not paths:
        return
    path = data.draw(st.sampled_from(paths))
    top = path.split("[")[0]
    whole = data.draw(st.sampled_from([f"{path} == {path}", f"same({top}, {top})", f"[{top}] != []"]))
    assert verdict(whole, "1 == 2", view) is Verdict.HELD
    incomplete = copy.deepcopy(view)
    dig(incomplete, path, replace=None)
    assert verdict(whole, "1 == 2", incomplete) is Verdict.UNKNOWN
    assert verdict("1 == 1", f"not ({whole})", incomplete) is Verdict.UNKNOWN


@given(VIEWS)
def test_a_verdict_is_a_pure_function(view):
    before = copy.deepcopy(view)
    subject = claim("a == b or len(a) > 1", "a != b and b == 3")
    first = claims.judge(subject, CELL, view)
    assert claims.judge(subject, CELL, copy.deepcopy(view)) == first
    assert view == before
