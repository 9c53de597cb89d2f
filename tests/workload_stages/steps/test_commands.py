"""The exec and patch actions, with the output that kubectl v1.37.1 prints."""

import json
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from lab.claims.expressions import evaluate_condition
from lab.core.model import Cell, CommandError, UsageError, WaitTimeout
from lab.core.partial_text import CUT, get_parts
from lab.experiment.cases import Case
from lab.experiment.loading import read_experiment
from lab.experiment.schema import Exec, Patch
from lab.nodes.host import Completed
from lab.nodes.own_host import HostOptions, OwnHostProvider
from lab.preparation.masks.masking import Masker
from lab.stages.common.contract import Setup
from lab.workload_stages.steps import stage
from lab.workload_stages.steps.answers import MAX_OUTPUT_CHARS, ActionResult
from lab.workload_stages.steps.commands import run_command, send_patch
from lab.workload_stages.steps.value_rows import list_value_entries
from tests.helpers.raw import read_raw

START = '[cases.web]\n[[steps]]\nname = "start"\napply = "web"\n[[steps]]\nname = "next"\n'
NO_PROGRAM = (
    "error: Internal error occurred: error executing command in container: failed to exec in container: "
    'failed to start exec "0f": OCI runtime exec failed: exec failed: unable to start container process: '
    'exec: "missing": executable file not found in $PATH\n'
)


def load(folder, action):
    (folder / "manifests").mkdir()
    (folder / "manifests" / "cases.toml").write_text(START + action)
    return read_experiment(folder)


@pytest.fixture
def ctx(tmp_path):
    return MagicMock(experiment=load(tmp_path, 'wait = "1 s"'))


def respond(ctx, status, stdout="", stderr=""):
    ctx.kubectl.call.return_value = Completed(exit_status=status, stdout=stdout, stderr=stderr, seconds=0)


def parse_answer(answer):
    raw = read_raw("tests/data/captures/timeline")
    plan = json.loads(raw["plan.json"])
    plan["steps"][0] = {"name": "run", "exec": {"node": True, "command": "true"}}
    raw |= {"plan.json": json.dumps(plan), "1-answer.json": answer.serialize(Masker([]))}
    return stage.parse(raw)


def read_step(answer):
    """Return what claims see of a stored answer."""
    return stage.STAGE.view(parse_answer(answer))["steps"]["run"]


@pytest.mark.parametrize(("output", "is_compared"), [("colour: green", True), ("colour: ***[theme/colour]***", False)])
def test_masked_output_is_no_value_for_a_diff(ctx, output, is_compared):
    respond(ctx, 0, output)
    observation = parse_answer(run_command(ctx, Exec(pod="web", command="cat colour"), 5))
    assert (output in [value.value for value in stage.STAGE.values(observation)]) == is_compared


def test_a_failing_command_is_a_result_without_the_line_of_kubectl(ctx):
    respond(ctx, 3, "out\n", "err\ncommand terminated with exit code 3\n")
    step = read_step(run_command(ctx, Exec(pod="web", command="exit 3"), 5))
    assert [step[name] for name in ("answer", "exit_code", "output", "error_output")] == ["accepted", 3, "out", "err"]


@pytest.mark.parametrize(("container", "expected"), [(None, "app"), ("proxy", "proxy")])
def test_a_command_runs_in_the_named_container_or_else_in_the_first(ctx, container, expected):
    ctx.experiment.cases["web"] = Case(name="web", spec={"containers": [{"name": "app"}, {"name": "proxy"}]})
    respond(ctx, 0)
    run_command(ctx, Exec(pod="web", container=container, command=["id"]), 5)
    assert ctx.kubectl.call.call_args.args == ("exec", "web", "-n", "lab", "-c", expected, "--", "id")


def test_a_command_that_cannot_start_is_refused_and_has_no_exit_code(ctx):
    respond(ctx, 1, stderr=NO_PROGRAM)
    step = read_step(run_command(ctx, Exec(pod="web", command=["missing"]), 5))
    assert (step["answer"], step["exit_code"], step["output"]) == ("refused", None, None)
    assert "executable file not found" in step["message"]


def test_a_command_that_does_not_end_names_the_deadline(ctx):
    ctx.kubectl.call.side_effect = WaitTimeout("this machine: timed out after 15 s: env -i kubectl")
    with pytest.raises(WaitTimeout, match="did not end within 5 s: raise the step's deadline_s"):
        run_command(ctx, Exec(pod="web", command="sleep 60"), 5)


def test_output_that_was_cut_is_known_to_be_partial(ctx):
    respond(ctx, 0, "x" * (MAX_OUTPUT_CHARS + 1), "short")
    step = read_step(run_command(ctx, Exec(pod="web", command="yes"), 5))
    assert get_parts(step["output"]) == ("x" * MAX_OUTPUT_CHARS, CUT)
    assert get_parts(step["error_output"]) == ("short",)


def measure(stdout, stderr=""):
    return ActionResult(command=Completed(exit_status=0, stdout=stdout, stderr=stderr, seconds=0))


def evaluate(expression, stdout):
    view = stage.STAGE.view(parse_answer(measure(stdout)))
    return evaluate_condition(expression, Cell(distro="upstream", version="v1.37.1"), view)


def test_the_last_line_with_a_name_gives_its_value():
    stdout = "  indented=1\nrss=1\nsaid rss=3\nrss=20\r\nshare=-0.5\nio.mode= a=b \nempty=\n9lives=9\nlast=1e3"
    values = read_step(measure(stdout, "warning=1\n"))["values"]
    assert values == {"rss": 20, "share": -0.5, "io.mode": "a=b", "empty": "", "last": 1000.0}


@pytest.mark.parametrize(
    ("stdout", "cause"),
    [
        ("", "steps.run.values has no rss; it has no keys"),
        ("other=1\n", "steps.run.values has no rss; its keys are other"),
        ("x" * MAX_OUTPUT_CHARS + "\nrss=9\n", "was not found, and the output was cut"),
        ("rss=1***[db/port]***\n", "hides key port of Secret db"),
        ("rss=1\nr***[db/user]***\n", "hides key user of Secret db"),
        ("rss=1\n" + "x" * MAX_OUTPUT_CHARS + "\nrss=9\n", "the output was cut"),
    ],
    ids=["no output", "other name", "cut name", "masked value", "masked newer line", "cut newer line"],
)
def test_a_value_that_the_stored_output_does_not_decide_is_unknown(stdout, cause):
    result = evaluate("steps.run.values['rss'] < 5", stdout)
    assert result.value is None
    assert cause in result.reason


def test_a_masked_value_leaves_the_others_known():
    assert evaluate("steps.run.values.rss == 4", "rss=4\nuser=***[db/user]***\n").value is True


def test_tables_show_only_the_values_that_a_claim_reads_and_the_export_has_all():
    results = parse_answer(measure("rss=4\ncache=200\n"))
    entries = list_value_entries(results, {}, {"steps", "run", "values", "rss"})
    shown = [(entry.row, entry.text) for entry in entries if not entry.is_default and "values" in entry.row[2]]
    assert shown == [(("run", "(node)", "values rss"), "4")]
    exported = {value.quantity: (value.value, value.source) for value in stage.STAGE.values(results)}
    assert exported["run: values cache"] == (200, "1-answer.json:1")


def test_a_value_that_rounds_like_the_previous_one_has_its_row_as_it_was_printed():
    step = parse_answer(measure("p99=199.6")).steps["run"]
    later = replace(step, name="again", number=2, command=parse_answer(measure("p99=200.40")).steps["run"].command)
    results = replace(parse_answer(measure("")), steps={"run": step, "again": later})

    entries = list_value_entries(results, {}, {"values", "p99"})

    shown = [entry.text for entry in entries if not entry.is_default and entry.row[2] == "values p99"]
    assert shown == ["199.6", "200.40"]


@pytest.mark.parametrize("stdout", ["rss=4\ncache=200", "rss=4\ndone"])
def test_a_note_quotes_every_output(stdout):
    notes = stage.STAGE.notes(parse_answer(measure(stdout)), {})
    assert [note.text for note in notes if note.quotes == "output"] == [f"output: {stdout}"]


@pytest.mark.parametrize(
    "error", ["Unable to connect to the server: EOF", "Error from server: error dialing backend: No agent available"]
)
def test_a_failure_of_the_lab_is_no_result(ctx, error):
    respond(ctx, 1, stderr=error)
    with pytest.raises(CommandError, match=error):
        run_command(ctx, Exec(pod="web", command="true"), 5)
    with pytest.raises(CommandError, match=error):
        send_patch(ctx, Patch(pod="web", body={}))


@pytest.mark.parametrize(
    "error",
    [
        'The Pod "web" is invalid: spec: Forbidden: pod updates may not change fields',
        "The request is invalid: the server rejected our request due to an error in our request",
        "Error from server (NotFound): the server could not find the requested resource",
        "Error from server: map: map[image:x] does not contain declared merge key: name",
    ],
)
def test_a_rejected_patch_is_a_result(ctx, error):
    respond(ctx, 1, stderr=error)
    assert read_step(send_patch(ctx, Patch(pod="web", body={})))["answer"] == "refused"


@pytest.mark.parametrize(
    ("action", "expected"),
    [
        ('exec = { command = "true" }', "either pod, or node = true"),
        ('exec = { pod = "web", node = true, command = "true" }', "either pod, or node = true"),
        ('exec = { node = true, container = "main", command = "true" }', "container needs pod"),
        ('exec = { pod = "web", command = [] }', "command is empty"),
        ('exec = { pod = "webb", command = "true" }', "unknown pod"),
        ('exec = { pod = "web", container = "app", command = "true" }', "available: main"),
        ("patch = { body = {} }", "either pod or object"),
        ('patch = { object = "--all", body = {} }', "KIND/NAME"),
        ('patch = { pod = "web", body = [] }', 'type = "json"'),
        ('patch = { pod = "web", type = "json", body = {} }', "list of operations"),
        ('patch = { pod = "web", body = "{" }', "neither YAML nor JSON"),
        ('restart = "scheduler"', "restart"),
        ('delete = "web"\nuntil_gone = false', "a condition such as"),
    ],
)
def test_a_mistake_is_found_before_a_node_boots(tmp_path, action, expected):
    cells = [Cell(distro="upstream", version="v1.37.1")]
    with pytest.raises(UsageError, match=expected):
        stage.STAGE.validate(Setup(experiment=load(tmp_path, action), cells=cells))


def test_a_command_on_a_users_host_needs_consent(tmp_path):
    commands = load(tmp_path, 'exec = { node = true, command = ["rm", "a b"] }').list_node_commands()
    options = HostOptions(host="root@127.0.0.1:1")
    with pytest.raises(UsageError, match=r"--allow-node-commands.*\n  rm 'a b'"):
        OwnHostProvider(tmp_path, None, options, print).check_commands_allowed(commands)
    OwnHostProvider(tmp_path, None, replace(options, allow_node_commands=True), print).check_commands_allowed(commands)


JOB = """\
apiVersion: batch/v1
kind: Job
metadata: {name: queued}
spec: {suspend: true, template: {spec: {restartPolicy: Never, containers: [{name: app, image: app}]}}}
"""


ROLLOUT = JOB.replace("batch/v1", "argoproj.io/v1alpha1").replace("Job", "Rollout")


@pytest.mark.parametrize(
    ("manifest", "target"),
    [(JOB, "job/queued"), (JOB, "Job/queued"), (JOB, "jobs.batch/queued"), (ROLLOUT, "rollouts.argoproj.io/queued")],
    ids=["singular", "kind", "with its group", "custom"],
)
def test_a_patch_of_a_workload_that_the_lab_replaces_is_refused(tmp_path, manifest, target):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/job.yaml").write_text(manifest)
    steps = [{"name": "start", "apply": "queued"}, {"name": "place", "patch": {"object": target, "body": {}}}]
    experiment = replace(read_experiment(tmp_path), step_tables=steps)
    with pytest.raises(UsageError, match=f"step 'place': the lab creates only a pod in place of {target}: .*--keep"):
        stage.STAGE.validate(Setup(experiment=experiment, cells=[Cell(distro="upstream", version="v1.37.1")]))


@pytest.mark.parametrize(("target", "answer"), [("job/queued", None), ("configmap/queued", "refused")])
def test_the_stored_refusal_of_such_a_patch_is_no_answer(target, answer):
    raw = read_raw("tests/data/captures/timeline")
    plan = json.loads(raw["plan.json"])
    plan["steps"][0] = {"name": "start", "apply": ["queued"]}
    plan["steps"][1] = {"name": "place", "patch": {"object": target, "body": {}}}
    refusal = ActionResult(exit=1, text='Error from server (NotFound): "queued" not found').serialize(Masker([]))
    results = stage.parse(raw | {"plan.json": json.dumps(plan), "2-answer.json": refusal})
    assert stage.STAGE.view(results)["steps"]["place"].get("answer") == answer
