"""The quota stage on real captures: parsed responses, verdicts, and detection of corrupted output."""

import json
from unittest.mock import Mock

import pytest

from lab.nodes.host import Completed
from lab.stages import quota
from tests.helpers.captures import (
    Mutant,
    Raw,
    Record,
    applicable,
    check_mutant,
    cut,
    edit_json,
    edit_text,
    load,
    mutant_cases,
    nothing_shows_the_cell,
    observation_of,
    read_tables,
    verdicts,
    versions,
    without,
)
from tests.helpers.raw import decide

STAGE = "quota"
EMPTY = ("quota-empty-block", "quota-fixed")
CONTROLS = "quota-controls"
ALL = (*EMPTY, CONTROLS)
KINDS = ("dry_run", "create")


@pytest.mark.parametrize("version", versions(STAGE))
def test_every_claim_for_the_version_held(version):
    claims = applicable(STAGE, version)

    assert CONTROLS in claims
    assert verdicts(STAGE, version, load(version, STAGE)) == dict.fromkeys(claims, "HELD")


def test_responses_of_a_capture():
    observation = observation_of(STAGE, "v1.34.12", load("v1.34.12", STAGE))

    assert {key[0]: text for key, text in read_tables(quota, observation).items()} == {
        "be": "refused",
        "ctl-burstable": "admitted",
        "emp-burstable": "refused",
        "ctl-guaranteed": "admitted",
        "emp-guaranteed": "refused",
        "plr-burstable": "admitted",
    }


def test_the_table_shows_differing_and_missing_responses():
    raw = load("v1.34.12", STAGE)
    copy_answer("ctl-burstable", "be", "create")(raw)
    without("answer-emp-burstable-dry_run.json", "answer-emp-burstable-create.json")(raw)
    cells = read_tables(quota, observation_of(STAGE, "v1.34.12", raw))

    assert (cells["be", "Creation"], cells["be", "Dry run"]) == ("admitted", "refused")
    assert ("emp-burstable", "Creation") not in cells


@pytest.mark.parametrize(
    ("answer", "meaning", "message"),
    [
        (None, None, "not submitted"),
        ({"exit": 0, "stdout": "pod/x\n", "stderr": ""}, "admitted", "pod/x"),
        ({"exit": 0, "stdout": "pod/x\n", "stderr": "Warning: deprecated\n"}, "admitted", "pod/x"),
        ({"exit": 1, "stdout": "", "stderr": "Unable to\n connect"}, None, "Unable to connect"),
        ({"exit": 1, "stdout": "", "stderr": ""}, None, "kubectl exited with status 1"),
    ],
)
def test_responses_that_are_no_refusal(answer, meaning, message):
    assert quota.parse_answer(answer) == quota.Response(meaning=meaning, message=message)


FORBIDDEN = 'Error from server (Forbidden): error when creating "STDIN": pods "be" is forbidden: '
REFUSED = "pods['be'].answer == 'refused'"
BUDGET = {"kind": "ResourceQuota", "metadata": {"name": "budget"}, "spec": {"hard": {"pods": "2"}}}
COUNTED = BUDGET | {"status": BUDGET["spec"]}


@pytest.mark.parametrize(
    "reason",
    [
        "exceeded quota: budget, requested: requests.cpu=1, used: requests.cpu=0, limited: requests.cpu=500m",
        "failed quota: budget: must specify requests.cpu for: main",
    ],
)
def test_a_refusal_by_any_quota_counts_and_names_it(reason):
    raw = load("v1.37.1", STAGE) | dict.fromkeys(QUOTAS, json.dumps({"items": [COUNTED]}))
    set_answer("be", stderr=f"Warning: deprecated\n{FORBIDDEN}{reason}\n")(raw)
    judgements = decide(quota.STAGE, raw, REFUSED, f"not ({REFUSED})")

    assert [judgement.verdict.name for judgement in judgements] == ["HELD", "FALSIFIED"]
    assert f"be: {reason}" in quota.notes(quota.parse(raw), {})


@pytest.mark.parametrize(
    ("prefix", "reason", "cell"),
    [
        (FORBIDDEN, "maximum memory usage per Container is 1Gi", "rejected before the quota"),
        ('The pods "be" is invalid: : ', "denied request: exceeded quota: x, y", "rejected before the quota"),
        (FORBIDDEN, "status unknown for quota: budget, resources: pods", "unknown"),
    ],
)
def test_another_rejection_is_unknown_with_its_cause(prefix, reason, cell):
    raw = load("v1.37.1", STAGE)
    set_answer("be", stderr=prefix + reason)(raw)
    [judgement] = decide(quota.STAGE, raw, REFUSED)

    assert judgement.verdict.name == "UNKNOWN"
    assert reason in str(judgement)
    assert read_tables(quota, quota.parse(raw))["be", "Creation"] == cell


def test_the_default_quota_is_marked_among_those_of_the_user():
    raw = load("v1.37.1", STAGE)
    raw |= dict.fromkeys(QUOTAS, json.dumps({"items": [COUNTED, json.loads(raw["quota.json"])]}))

    assert "the lab's quota" in quota.notes(quota.parse(raw), {})[-1]


def test_the_quota_of_a_template_gets_the_namespace_and_is_awaited():
    ctx = Mock()
    ctx.experiment.placement.pods = {}
    ctx.experiment.get_settings.return_value.pods = ["be"]
    ctx.experiment.get_settings.return_value.default_quota = True
    ctx.experiment.select_objects.return_value = ()
    ctx.render.return_value = json.dumps(BUDGET)
    ctx.experiment.render_stage.return_value = {"quota": json.dumps(BUDGET)}
    success = Completed(exit_status=0, stdout="", stderr="", seconds=0)
    ctx.create_pod.return_value = ctx.kubectl.call.return_value = success
    ctx.kubectl.get.side_effect = [{"items": [COUNTED, BUDGET | {"status": {}}]}, {"items": [COUNTED, COUNTED]}]

    quota.collect(ctx)

    assert "namespace: lab-quota" in ctx.kubectl.apply.call_args.args[0]
    assert [call.args for call in ctx.kubectl.get.call_args_list] == [("resourcequota", "-n", "lab-quota")] * 2


# --- mutants ----------------------------------------------------------------------------------------------------------


def answer_file(name: str, kind: str) -> str:
    return f"answer-{name}-{kind}.json"


def copy_answer(source: str, target: str, *kinds: str):
    def change(raw: Raw) -> None:
        for kind in kinds:
            raw[answer_file(target, kind)] = raw[answer_file(source, kind)]

    return change


def exchange_answers(first_pod: str, second_pod: str):
    def change(raw: Raw) -> None:
        for kind in KINDS:
            first = answer_file(first_pod, kind)
            second = answer_file(second_pod, kind)
            raw.update({first: raw[second], second: raw[first]})

    return change


def exchange_everywhere(first: str, second: str):
    """Swap both the responses and the stored pods, as if the manifests had been mixed up."""

    def change(raw: Raw) -> None:
        exchange_answers(first, second)(raw)

        def edit(data: Record) -> None:
            for item in data["items"]:
                name = item["metadata"]["name"]
                item["metadata"]["name"] = {first: second, second: first}.get(name, name)

        edit_json(raw, "pods-after.json", edit)

    return change


def set_answer(name: str, **fields: object):
    def change(raw: Raw) -> None:
        for kind in KINDS:
            edit_json(raw, answer_file(name, kind), lambda data: data.update(fields))

    return change


def store(name: str):
    def edit(data: Record) -> None:
        data["items"].append({"metadata": {"name": name, "namespace": "lab-quota"}})

    return lambda raw: edit_json(raw, "pods-after.json", edit)


def unstore(name: str):
    def edit(data: Record) -> None:
        data["items"] = [item for item in data["items"] if item["metadata"]["name"] != name]

    return lambda raw: edit_json(raw, "pods-after.json", edit)


QUOTAS = ("quota.json", "quota-after.json")


def rescope(name: str):
    return lambda raw: edit_text(raw, name, '"BestEffort"', '"NotBestEffort"')


def unfill(name: str):
    return lambda raw: edit_json(raw, name, lambda data: data.pop("status"))


def unknown(*names: str) -> dict[str, str]:
    return dict.fromkeys(names, "UNKNOWN")


def falsified(*names: str) -> dict[str, str]:
    return dict.fromkeys(names, "FALSIFIED")


MUTANTS = [
    Mutant(
        name="responses of be and ctl exchanged",
        change=exchange_answers("be", "ctl-burstable"),
        verdicts=unknown(CONTROLS),
    ),
    Mutant(
        name="responses of emp and ctl exchanged",
        change=exchange_answers("emp-burstable", "ctl-burstable"),
        verdicts=unknown("quota-empty-block", CONTROLS),
        only_where="quota-empty-block",
    ),
    Mutant(
        name="responses of emp and be exchanged",
        change=exchange_answers("emp-burstable", "be"),
        verdicts=unknown("quota-fixed", CONTROLS),
        only_where="quota-fixed",
    ),
    Mutant(
        name="manifests of emp and ctl mixed up",
        change=exchange_everywhere("emp-guaranteed", "ctl-guaranteed"),
        verdicts=falsified("quota-empty-block", CONTROLS),
        only_where="quota-empty-block",
    ),
    Mutant(
        name="manifests of be and ctl mixed up",
        change=exchange_everywhere("be", "ctl-guaranteed"),
        verdicts=falsified(CONTROLS),
    ),
    Mutant(
        name="manifests of emp and be mixed up",
        change=exchange_everywhere("emp-burstable", "be"),
        verdicts=falsified("quota-fixed", CONTROLS),
        only_where="quota-fixed",
    ),
    Mutant(
        name="responses of emp missing",
        change=without(*(answer_file("emp-burstable", kind) for kind in KINDS)),
        verdicts=unknown(*EMPTY),
    ),
    *(
        Mutant(
            name=f"{kind} response of emp missing",
            change=without(answer_file("emp-guaranteed", kind)),
            verdicts=unknown(*EMPTY),
        )
        for kind in KINDS
    ),
    Mutant(
        name="rejected for another reason",
        change=set_answer("be", stderr="Error from server: etcdserver: timeout"),
        verdicts=unknown(CONTROLS),
    ),
    Mutant(
        name="dry run admits what creation rejects",
        change=copy_answer("ctl-burstable", "be", "dry_run"),
        verdicts=unknown(CONTROLS),
    ),
    Mutant(
        name="creation admits what dry run rejects",
        change=copy_answer("ctl-burstable", "be", "create"),
        verdicts=unknown(CONTROLS),
    ),
    Mutant(name="rejected pod stored", change=store("be"), verdicts=unknown(CONTROLS)),
    Mutant(
        name="rejected emp stored",
        change=store("emp-burstable"),
        verdicts=unknown("quota-empty-block"),
        only_where="quota-empty-block",
    ),
    Mutant(name="admitted pod not stored", change=unstore("ctl-guaranteed"), verdicts=unknown(CONTROLS)),
    Mutant(name="exit 0 with a rejection message", change=set_answer("be", exit=0), verdicts=unknown(CONTROLS)),
    Mutant(name="exit 1 without output", change=set_answer("ctl-burstable", exit=1), verdicts=unknown(CONTROLS)),
    Mutant(name="a response truncated", change=cut(answer_file("be", "create")), verdicts=unknown(*ALL)),
    Mutant(
        name="a response without its exit status",
        change=lambda raw: edit_json(raw, answer_file("be", "create"), lambda data: data.pop("exit")),
        verdicts=unknown(*ALL),
    ),
    Mutant(name="stored pods truncated", change=cut("pods-after.json"), verdicts=unknown(*ALL)),
    Mutant(name="stored pods missing", change=without("pods-after.json"), verdicts=unknown(*ALL)),
    *(Mutant(name=f"{name} missing", change=without(name), verdicts=unknown(*ALL)) for name in QUOTAS),
    *(Mutant(name=f"{name} of another scope", change=rescope(name), verdicts=unknown(*ALL)) for name in QUOTAS),
    *(Mutant(name=f"{name} not filled", change=unfill(name), verdicts=unknown(*ALL)) for name in QUOTAS),
    *nothing_shows_the_cell(ALL, "quota-fixed"),
]


@pytest.mark.parametrize(("version", "mutant"), mutant_cases(STAGE, MUTANTS))
def test_mutant_is_detected(version, mutant):
    check_mutant(STAGE, version, mutant)


@pytest.mark.parametrize("status", [124, 137, 255])
def test_mutant_of_a_killed_kubectl_that_printed_a_rejection(status):
    raw = load("v1.34.12", STAGE)
    set_answer("be", exit=status)(raw)

    assert verdicts(STAGE, "v1.34.12", raw)[CONTROLS] == "UNKNOWN"
