"""The table of the values that the claims about the steps read."""

from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.claims.api_objects import ApiObject
from lab.claims.language import parse_claims
from lab.core.formatting import MIB
from lab.core.markdown import strip_markup
from lab.core.partial_text import TextReader
from lab.core.reads import Read
from lab.core.samples import Bytes, SampleList
from lab.report.tables.claimed import build_claimed_grid, list_claims_by_keys
from lab.workload_stages.pod_history.container_logs import PrintedValues
from tests.helpers.captures import cell_of
from tests.helpers.claim_blocks import CLAIM

WEB = "steps.run.pods.web"


def print_values(output):
    return {"values": PrintedValues.from_output(output, TextReader(), "", is_cut=False).view}


def with_web(**values):
    return {"pods": {"web": values, "db": values}}


def build(predictions, *versions, counted=None, decided=()):
    """Return the header and rows. A version is a list with the values of the step ``run`` in each attempt.

    ``counted`` has the number of attempts that count for each claim, by default all.
    """
    blocks = [CLAIM.format(name=f"c{index}", stage="steps", prediction=text) for index, text in enumerate(predictions)]
    claims = parse_claims("".join(blocks))
    results = []
    for minor, steps in enumerate(versions, start=34):
        cell = cell_of(f"v1.{minor}.0")
        views = [{"steps": {"other": step, "run": step}} for step in steps]
        members = [SimpleNamespace(cell=cell, view=view, path=(minor, index)) for index, view in enumerate(views)]
        limits = counted or [None] * len(claims)
        tallies = {claim.id: SimpleNamespace(counted=members[:end]) for claim, end in zip(claims, limits, strict=True)}
        judgements = [SimpleNamespace(decided=decided)]
        results.append(SimpleNamespace(cell=cell, members=members, tallies=tallies, judgements=judgements))
    group = SimpleNamespace(tables={"steps": SimpleNamespace(attempts=results)}, cells=[one.cell for one in results])
    analysis = SimpleNamespace(claims=claims, group=group, labels={"web": "Web server"})
    (grid,) = build_claimed_grid(analysis, "steps", list_claims_by_keys(analysis, "steps"))
    return grid.to_text()


def read(prediction, *steps, **options):
    """Return the text of each value on one version, by name."""
    _, rows = build([prediction], steps, **options)
    return {strip_markup(name): text for _, _, name, text in rows}


def test_it_has_only_the_steps_and_pods_that_a_claim_reads_even_after_a_false_operand():
    step = with_web(restarts=2, phase="Running", ready=True) | {"killed": ("db", "web")}

    _, rows = build([f"{WEB}.restarts == 0 and {WEB}.ready and steps.run.killed[0] == 'db'"], [step])

    assert rows == [["run", "-", "killed", "db, web"], ["", "Web server", "restarts", "2"], ["", "", "ready", "true"]]


def test_a_loop_reads_the_value_of_each_pod():
    _, rows = build(["all([steps.run.pods[p].restarts == 0 for p in steps.run.pods])"], [with_web(restarts=0)])
    assert [row[1:] for row in rows] == [["Web server", "restarts", "0"], ["db", "restarts", "0"]]


def test_each_version_has_the_range_of_its_attempts():
    versions = [[print_values(f"kib={kib}") for kib in attempts] for attempts in ((100, 24, 50), (0, 72, 8))]

    header, rows = build(["steps.run.values.kib < 500"], *versions)

    assert (header[3:], rows[0][3:]) == (["1.34", "1.35"], ["24 to 100", "0 to 72"])


def test_texts_and_missing_values_are_counted():
    steps = [with_web(phase=phase) for phase in ("Running", "Failed", "Running", None)]
    assert read(f"{WEB}.phase == 'Running'", *steps) == {
        "phase": "Running (2 of 4) or Failed (1 of 4) or unknown (1 of 4)"
    }


@pytest.mark.parametrize("text", ["199.6", "0.99996", "30080", "1.10", "1e3", "007", "12ms"])
def test_a_printed_value_appears_as_it_was_printed(text):
    assert read("steps.run.values.memory_max != 'x'", print_values(f"memory_max={text}")) == {"values memory_max": text}


def test_a_number_with_a_sign_belongs_to_the_range():
    steps = map(print_values, ("change=+5", "change=-2", "change=.5"))
    assert read("steps.run.values.change < 9", *steps) == {"values change": "-2 to +5"}


def test_versions_are_merged_by_value_and_not_by_rounded_text():
    versions = [[with_web(run_s=seconds)] for seconds in (12.01, 12.02, 12.02)]

    header, rows = build([f"{WEB}.run_s < 99"], *versions)

    assert (header[3:], rows[0][3:]) == (["1.34", "1.35 and 1.36"], ["12", "12"])


@pytest.mark.parametrize("condition", ["mib({}) < 1024", "{} < '1Gi'"])
def test_a_size_does_not_round_to_the_limit_that_it_stays_below(condition):
    step = with_web(memory_max=str(1024 * MIB - 8192))
    assert read(condition.format(f"{WEB}.memory_max"), step) == {"memory_max": "1023.99 MiB"}


@given(st.floats(0.01, 1000), st.floats(-0.01, 0.01))
def test_no_figure_contradicts_a_comparison(limit, offset):
    limit = round(limit, 2)
    figure = float(read(f"{WEB}.run_s < {limit}", with_web(run_s=limit + offset))["run_s"])
    assert (figure < limit) == (limit + offset < limit)


def test_the_terms_of_a_difference_keep_it():
    step = with_web(first_s=200.14, last_s=200.36)
    assert read(f"{WEB}.last_s - {WEB}.first_s > 0.2", step) == {"last_s": "200.36", "first_s": "200.14"}


def test_samples_have_the_range_of_the_part_that_is_read():
    sizes = SampleList([Bytes(200 * MIB), Bytes(6 * MIB), Bytes(5 * MIB)])
    step = with_web(samples={"working_set": sizes, "cpu_limit": SampleList([0.5, "max"])})
    samples = f"{WEB}.samples"

    assert read(f"mib(max({samples}.working_set[-2:])) < 7 and min({samples}.cpu_limit) < 1", step) == {
        "samples working_set[-2:]": "5 to 6 MiB",
        "samples cpu_limit": "0.5 to max",
    }


@pytest.mark.parametrize("name", ["message", "output", "error_output", "log_tail"])
def test_a_free_text_is_never_quoted(name):
    steps = [{name: text} for text in ("ok hunter2", "hunter2", "***[db/password]***")]
    value = f"steps.run.{name}"

    assert read(f"'ok' in {value}", *steps) == {f'{name} contains "ok"': "in 1 of 3, unknown in 1"}
    assert read(f"any([{value} == word for word in ['a']])", *steps[:2]) == {f'{name} is "a"': "in 0 of 2"}
    assert read(f"{value} > 5", {name: "1234"}) == {name: "not quoted"}


def test_a_whole_record_and_a_long_or_masked_text_are_not_quoted():
    step = with_web(env={"PASSWORD": "hunter2"}, reason="x" * 41, ended="***[db/password]***")

    assert read(f"{WEB}.env == steps.other.pods.web.env", step) == {"env": "not quoted"}
    assert read(f"{WEB}.reason != {WEB}.ended", step) == {"reason": "not quoted", "ended": "unknown"}


@pytest.mark.parametrize("name", ["values", "log", "previous_log", "env"])
def test_a_printed_text_or_a_variable_is_quoted_only_if_the_claim_has_it(name):
    value = f"{WEB}.{name}.token"
    secret, expired = (with_web(**{name: {"token": text}}) for text in ("hunter2", "expired"))

    assert read(f"len({value}) > 5", secret) == {f"{name} token": "not quoted"}
    assert read(f"{value} != 'expired'", secret, expired) == {f'{name} token is "expired"': "in 1 of 2"}
    assert read(f"{value} == 'expired'", expired) == {f"{name} token": "expired"}


def test_a_value_that_is_sought_in_a_text_is_not_compared_with_all_of_it():
    steps = [print_values(f"state={state}") for state in ("ready", "failed")]

    assert read("steps.run.values.state in 'ready running'", *steps) == {
        'values state is part of "ready running"': "in 1 of 2"
    }
    assert read("steps.run.values.state in ['ready']", *steps) == {'values state is "ready"': "in 1 of 2"}


def test_a_long_text_is_searched():
    step = with_web(write="failed: " + "x" * 40)
    assert read(f"'failed' in {WEB}.write", step) == {'write contains "failed"': "in 1 of 1"}


def test_the_name_of_a_pod_does_not_reveal_its_message():
    assert read("len(steps.run.pods.log.message) > 0", {"pods": {"log": {"message": "hunter2"}}}) == {
        "message": "not quoted"
    }


def test_a_condition_of_the_status_is_found_by_its_type():
    def list_conditions(*names):
        conditions = [ApiObject({"type": name, "status": str(name == "Ready")}, ()) for name in names]
        return with_web(status=ApiObject({"conditions": conditions}, {"reason"}))

    steps = [list_conditions("Ready", "PodScheduled"), list_conditions("PodScheduled", "Ready")]
    is_ready = f"any([c.status == 'True' for c in {WEB}.status.conditions if c.type == 'Ready'])"

    assert read(is_ready, *steps) == {"status conditions Ready status": "True"}
    assert read(f"'reason' not in {WEB}.status", *steps) == {"status reason": "absent"}


def test_an_attempt_that_is_left_out_for_a_claim_is_not_in_its_row():
    steps = [with_web(restarts=restarts) for restarts in (0, 1, 7)]

    _, rows = build([f"{WEB}.restarts < 2", f"{WEB}.restarts < 9"], steps, counted=[2, 3])

    assert [row[2:] for row in rows] == [["restarts (for `c0`)", "0 to 1"], ["restarts (for `c1`)", "0 to 7"]]


def test_only_the_value_that_a_stand_in_decides_is_marked():
    step = with_web(samples={"cores": SampleList([0.5]), "cpu_limit": SampleList([1.0])})
    decided = [Read.locate(("steps", "run", "pods", "web", "samples", "cores"))]

    texts = read(f"max({WEB}.samples.cores) < max({WEB}.samples.cpu_limit)", step, decided=decided)

    assert texts == {"samples cores": "0.5 (stand-in)", "samples cpu_limit": "1"}
