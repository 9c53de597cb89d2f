"""The list of changes for written and generated answers."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.report.changes.entries import list_entries
from lab.report.changes.layout import Layout, format_markdown, lay_out, summarize
from lab.report.changes.quantities import Quantity
from lab.report.changes.sides import Description
from lab.report.changes.subjects import Subject
from lab.responses.differences import compare_answers
from lab.responses.documents import read_answers
from lab.stages.common.values.declarations import EXACT, SETTING
from lab.terminal.outline import show_lines
from tests.report.changes.accounting import check_brief_list, check_full_list

SENT = {"spec": {"containers": [{"name": "app", "tty": True, "resources": {"requests": {"cpu": "1"}}}]}}


def locate(pod):
    return Subject(name=pod, file="pods.yaml", line=len(pod), manifest=SENT)


def measure(pod, name, a, b, rule=SETTING, step="", owner=""):
    quantity = f"{owner} {name}".strip()
    return Quantity(
        key=("steps", pod, f"{step}: {quantity}" if step else quantity),
        unit="",
        a=(a,),
        b=(b,),
        versions=("",),
        change="changed",
        rule=rule,
        description=Description(name, step=step, owner=owner),
        owner=locate(pod),
    )


def respond(qos="Burstable", reasons=(), warnings=(), **container):
    stored = {"spec": {"containers": [{"name": "app", **container}]}, "status": {"qosClass": qos}}
    stderr = "".join(f"Warning: {text}\n" for text in warnings)
    if reasons:
        stderr += 'The Pod "web" is invalid: \n' + "".join(f"* {text}\n" for text in reasons)
    return {"exit_status": int(bool(reasons)), "stdout": json.dumps(stored), "stderr": stderr}


def submit(**pairs):
    sides = []
    for side in (0, 1):
        lines = [json.dumps({"pod": pod, **pair[side]}) for pod, pair in pairs.items()]
        sides.append(read_answers({"dry-runs.jsonl": "\n".join(lines)}))
    return [Quantity.from_answer(found, "dry-run", locate(found.request.pod)) for found in compare_answers(*sides)]


def write(quantities, **options):
    return ["  " * line.depth + line.text for line in lay_out(list_entries(quantities), Layout(**options))]


def test_a_whole_small_list():
    too_large = 'spec.containers[0].resources.requests[cpu]: Invalid value: "{}": too large'
    quantities = submit(
        a=(respond(), respond(reasons=[too_large.format(1)])),
        bb=(respond(), respond(reasons=[too_large.format(2)])),
        ccc=(respond("Guaranteed"), respond(tty=True, stdin=False)),
        dddd=(respond(reasons=["spec.os: Forbidden"]), respond()),
    )
    quantities.append(measure("ccc", "oom_score_adj", -997, 993))

    assert summarize(list_entries(quantities)) == (
        "2 pods are newly rejected, 1 gets another class, and 1 keeps a field that was dropped"
    )
    assert write(quantities) == [
        "Newly rejected",
        '  spec.containers[0].resources.requests[cpu]: Invalid value: "1": too large',
        "    a (pods.yaml:1) and 1 more for the same field",
        "    Sent: cpu: container app requests 1",
        "Another QoS class",
        "  Guaranteed becomes Burstable",
        "    ccc (pods.yaml:3)",
        "    Sent: container app requests cpu 1",
        "    Also: oom_score_adj: -997 → 993",
        "Dropped before, now kept",
        "  containers[].tty: true, in ccc (pods.yaml:3)",
        "Newly accepted",
        "  Was rejected: spec.os: Forbidden",
        "    dddd (pods.yaml:4)",
        "Defaults and settings",
        "  New default: containers[].stdin is false where it is not set (ccc)",
    ]


@pytest.mark.parametrize(
    ("pairs", "titles"),
    [
        ([(0, 1), (1, 0)], ["value: 0 → 1", "value: 1 → 0"]),
        ([(1000, 993), (1000, -997)], ["value: 1000 → between -997 and 993"]),
        ([(2.54, 2.08), (11.98, 2.18)], ["value falls, at most 12 → 2.18"]),
        ([("max", 64), ("max", 128), (64, "max")], ["value: max → between 64 and 128", "value: 64 → max"]),
        ([("a", "b"), ("a", "c")], ["value: a → b", "value: a → c"]),
    ],
)
def test_a_title_is_true_of_all_its_pods(pairs, titles):
    quantities = [measure(f"pod-{number}", "value", *pair) for number, pair in enumerate(pairs)]
    assert [line.text for line in lay_out(list_entries(quantities), Layout()) if line.depth == 1] == titles


def test_containers_and_steps_are_named():
    quantities = [measure("web", "weight", 1, 4, step="start", owner=f"container {name}") for name in "ab"]
    assert '    web (pods.yaml:3), container a, container b, at step "start"' in write(quantities)


def test_long_values_keep_the_place_where_they_differ():
    start = "word " * 60
    title = write([measure("web", "log", f"{start}old {start}", f"{start}new {start}")])[1]
    assert title == "  log: … old … → … new …"


@pytest.mark.parametrize("is_brief", [True, False])
def test_control_codes_and_markup_are_literal(is_brief, capfd):
    arguments = [*"abcdefgh", "\x1b[31m*failed*<b>"]
    quantities = submit(web=(respond(args=["echo"]), respond(args=["echo", *arguments])))
    lines = lay_out(list_entries(quantities), Layout(is_brief=is_brief))
    show_lines(lines)

    assert "\x1b" not in capfd.readouterr().out
    assert r"\\x1b\[31m\*failed\*\<b\>" in format_markdown(lines)


PODS = st.sampled_from(["a", "bb", "ccc", "dddd"])
POINTS = st.sampled_from([-997, 0, 1, 4, 993, 0.5, "max", "none", "OOMKilled"])
REASONS = ["spec.a: Required value", 'spec.b[0]: Invalid value: "1": x', 'spec.b[1]: Invalid value: "2": y', "denied"]
AMOUNTS = st.dictionaries(st.sampled_from(["cpu", "memory"]), st.sampled_from(["1", "1000m", "2", "64Mi"]))
RESPONSES = st.builds(
    respond,
    qos=st.sampled_from(["BestEffort", "Burstable", "Guaranteed"]),
    reasons=st.just([]) | st.lists(st.sampled_from(REASONS), max_size=2, unique=True),
    warnings=st.lists(st.sampled_from(["spec.c: deprecated", 'unknown field "spec.d"', "old"]), max_size=1),
    tty=st.booleans(),
    args=st.lists(st.sampled_from("xyz"), max_size=2),
    resources=st.fixed_dictionaries({}, optional={"requests": AMOUNTS, "limits": AMOUNTS}),
)
NAMES = st.tuples(PODS, st.sampled_from(["weight", "restarts"]), st.sampled_from(["", "start", "later"]))


@given(
    responses=st.dictionaries(PODS, st.tuples(RESPONSES, RESPONSES)),
    values=st.dictionaries(NAMES, st.lists(POINTS, min_size=2, max_size=2, unique=True)),
)
def test_generated_pairs_are_listed_or_counted(responses, values):
    quantities = submit(**responses)
    for (pod, name, step), (a, b) in values.items():
        quantities.append(measure(pod, name, a, b, SETTING if name == "weight" else EXACT, step))

    check_full_list([row.as_json() for row in quantities], lay_out(list_entries(quantities), Layout(is_brief=False)))
    check_brief_list(quantities)
