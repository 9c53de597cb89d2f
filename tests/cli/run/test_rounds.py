"""An explicit ``--reps`` repeats ``steps`` in rounds. The nodes replay a capture, and fail on request."""

import json
import os
import shlex
import signal
import sys
import time
from contextlib import nullcontext
from dataclasses import replace
from decimal import Decimal
from itertools import pairwise
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from lab import stages
from lab.claims.judge import VALID_STEPS
from lab.cli.main import main
from lab.core.model import (
    EXIT_BUG,
    EXIT_FALSIFIED,
    EXIT_INTERRUPTED,
    EXIT_LEFT_BEHIND,
    EXIT_NODE,
    EXIT_OK,
    EXIT_USAGE,
    CleanupError,
    ComponentCrash,
    NodeError,
    NodeFault,
    Stamp,
)
from lab.nodes import load_provider
from lab.nodes.digitalocean import resources
from lab.report.reruns import ROUNDS, plan_reruns
from lab.results.store import Store
from lab.runner import attempt, dask_workers, keeping, lifecycle, monitor
from tests.cli.replayed_clone import SIGNAL_WAIT_S, Clone
from tests.e2e.replayed_droplets import find_reference
from tests.helpers.blank_pictures import skip_drawing
from tests.helpers.raw import read_raw

CASES = """
presets.five = { versions = ["1.37"], reps = 5 }
stages.steps = {}

[[steps]]
name = "race"
exec = { node = true, command = "echo won=1" }
"""
CLAIM = """
```yaml
id: wins
stage: steps
title: The race is won
when: "True"
predict: steps.race.values.won == 1
falsify: steps.race.values.won == 0
```
"""
CAPTURE = read_raw("tests/data/captures/timeline")
PANIC = "panic: assignment to entry in nil map\ngoroutine 212 [running]:"
NEW = ["--versions", "v1.37.1"]
BOTH = ["--versions", "v1.34.12,v1.37.1"]


class Race:
    """Replays the step. ``outcomes`` has what happens on the next nodes of v1.37.1; afterwards the race is won."""

    def __init__(self, folder, capfd):
        self.outcomes = []
        self._log = folder / "raced"
        self._log.touch()
        self._capfd = capfd
        self._pid = os.getpid()
        self._store = Store(folder / "question/results")

    def collect(self, ctx):
        outcome = "won"
        if ctx.cluster.cell.version.startswith("v1.37.1"):
            number = len(self._log.read_text())
            self._log.write_text("x" * (number + 1))
            outcome = [*self.outcomes[number:], "won"][0]
        if outcome == "Ctrl-C":
            os.kill(self._pid, signal.SIGINT)
            time.sleep(SIGNAL_WAIT_S)
        if outcome == "node fails":
            raise NodeFault("the node no longer answers")
        ctx.save("plan.json", json.dumps({"steps": ctx.experiment.step_tables}))
        if outcome == "crash":
            raise ComponentCrash(f"kubelet exited: {PANIC}", "kubelet", PANIC)
        for name, text in CAPTURE.items():
            if name.startswith("1-") and name != "1-answer.json":
                ctx.save(name, text)
        command = {"exit_code": 0, "cut": [], "stdout": f"won={int(outcome != 'lost')}", "stderr": ""}
        ctx.save("1-answer.json", json.dumps({"exit": 0, "text": "", **command}))
        if outcome == "does not count":
            ctx.save(VALID_STEPS, "0\n")
            ctx.problems.append("the connection was lost")

    def lab(self, *arguments):
        """Return the exit code of a command, and all that it printed."""
        self._capfd.readouterr()
        code = main(list(arguments))
        output = "".join(self._capfd.readouterr())
        assert code != EXIT_BUG, output
        return code, output

    def plan(self, *arguments):
        self._capfd.readouterr()
        assert main(["plan", "--json", *arguments]) == EXIT_OK
        return json.loads(self._capfd.readouterr().out)

    def list_attempts(self, stage="steps"):
        return self._store.attempts(stage=stage)


@pytest.fixture
def race(experiment, tmp_path, monkeypatch, capfd):
    race = Race(tmp_path, capfd)
    (experiment.folder / "manifests/cases.toml").write_text(CASES)
    experiment.write(CLAIM)
    monkeypatch.setitem(stages.by_name.loaded, "steps", replace(stages.by_name["steps"], collect=race.collect))
    monkeypatch.setattr(monitor, "watch", lambda stage, context, confinement: nullcontext())
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    with skip_drawing():
        yield race
    signal.signal(signal.SIGINT, previous)


@pytest.fixture
def node(node, monkeypatch):
    """The fake node, which here also runs commands, and stands for the nodes of workers."""
    node.check_commands_allowed = lambda commands: None
    monkeypatch.setattr("lab.cli.run.planning.load_provider", load_provider)
    return node


@pytest.fixture
def account(race, tmp_path, monkeypatch, capfd):
    """The mock account, in which the race runs on droplets."""
    collect = attempt._collect_and_check
    clone = Clone(tmp_path, monkeypatch, capfd)
    monkeypatch.setattr(attempt, "_collect_and_check", collect)
    with clone.use_droplets():
        yield clone.account


def count_created(account):
    return [call[:2] for call in account.calls].count(("POST", "droplets"))


def find_command(output):
    """Return the arguments of the last `lab run` that the output advises."""
    return ["run", *shlex.split(output.replace("\\\n", "").rpartition("lab run ")[2].splitlines()[0])]


def test_each_round_has_new_nodes_and_only_the_first_runs_other_stages(race, node):
    race.outcomes = ["won", "lost", "won"]

    code, output = race.lab("run", *BOTH, "--stages", "class,steps", "--reps", "3")

    assert code == EXIT_FALSIFIED
    assert (node.count_nodes(), len(race.list_attempts()), len(race.list_attempts("class"))) == (6, 6, 2)
    assert "round 3 of 3: v1.34.12, v1.37.1" in output
    assert "no effect" not in output


def test_the_flag_enters_no_stamp(race, node):
    race.lab("run", *NEW)
    race.lab("run", *NEW, "--reps", "2")
    assert [attempt.stamp for attempt in race.list_attempts()] == [race.list_attempts()[0].stamp] * 3


@pytest.mark.parametrize(
    ("arguments", "nodes"),
    [
        (NEW, 1),
        (["--preset", "five"], 1),
        (["--preset", "five", "--reps", "2"], 2),
        ([*NEW, "--reps", "3", "--quick"], 1),
        ([*NEW, "--reps", "3", "--stages", "class"], 1),
        ([*BOTH, "--reps", "3"], 6),
    ],
)
def test_only_an_explicit_flag_plans_rounds(race, node, arguments, nodes):
    assert race.plan(*arguments)["nodes"] == nodes


def test_an_upgrade_path_is_repeated_too(race, node, experiment):
    experiment.write(CLAIM.replace("race.values.won", "start.number"))
    assert race.plan("--path", "v1.36.5,v1.37.1", "--reps", "4")["nodes"] == 4


def test_time_and_cost_include_the_rounds(race, node):
    node.price = Decimal(36)
    once, often = (race.plan(*NEW, "--reps", reps) for reps in ("1", "60"))

    assert often["dollars"] == pytest.approx(60 * once["dollars"])
    assert often["minutes"] == round(once["dollars"] * 100)
    code, output = race.lab("run", *NEW, "--reps", "60", "--max-cost", "1")
    assert (code, node.count_nodes()) == (EXIT_USAGE, 0)
    assert "--reps 60" in output


def test_missing_runs_for_each_version_the_rounds_that_it_lacks(race, node):
    race.lab("run", *NEW, "--reps", "2")

    _, plan = race.lab("plan", *BOTH, "--reps", "3", "--missing")
    assert "v1.37.1: steps (has 2 of 3 attempts that count)" in plan
    assert "4 nodes" in plan
    assert race.lab("run", *BOTH, "--reps", "3", "--missing")[0] == EXIT_OK
    assert [attempt.cell.version for attempt in race.list_attempts()] == ["v1.34.12"] * 3 + ["v1.37.1"] * 3
    assert race.plan(*BOTH, "--reps", "3", "--missing")["nodes"] == 0


@pytest.mark.parametrize(
    ("failures", "is_limited", "rounds"),
    [(1, False, 2), (9, False, 3), (1, True, 1)],
    ids=["replaced", "at most N", "within the cost"],
)
def test_missing_replaces_an_attempt_that_does_not_count(race, node, failures, is_limited, rounds):
    race.outcomes = ["won", "won", *["does not count"] * failures]
    race.lab("run", *NEW, "--reps", "2")
    node.price = Decimal(1)
    arguments = [*NEW, "--reps", "3", "--missing"]
    limit = ["--max-cost", str(race.plan(*arguments)["dollars"])] if is_limited else []

    _, output = race.lab("run", *arguments, *limit)

    assert node.count_nodes() == 2 + rounds
    assert ("On v1.37.1, steps has 2 of 3 attempts that count." in output) == (rounds != 2)


def test_a_failed_node_costs_one_round_and_its_logs_are_kept(race, node, tmp_path):
    race.outcomes = ["won", "node fails", "node fails"]

    code, output = race.lab("run", *NEW, "--reps", "4")

    assert (code, node.count_nodes(), len(race.list_attempts())) == (EXIT_NODE, 4, 2)
    assert "On v1.37.1, rounds 2 and 3 stored no attempt of steps." in output
    assert "the lab stored 2 attempts on each version" in Path("results/summary.md").read_text()
    assert len(list(tmp_path.glob("cache/logs/*/*/error.txt"))) == 2
    assert race.lab(*find_command(output))[0] == EXIT_OK
    assert len(race.list_attempts()) == 4


def test_a_failed_round_that_stored_an_attempt_is_not_called_empty(race, node):
    race.outcomes = ["crash", "node fails"]
    assert "On v1.37.1, round 2 stored no attempt of steps." in race.lab("run", *NEW, "--reps", "3")[1]


@pytest.mark.parametrize(
    ("outcomes", "verdict"),
    [
        (["won", "won", "won"], "held in 3 of 3"),
        (["crash", "crash", "won"], "unknown in 2 of 3"),
        (["crash", "crash", "lost"], "falsified in 1 of 3"),
        (["crash", "crash", "crash"], "unknown in 3 of 3"),
    ],
)
def test_crashes_count_and_are_quoted(race, node, experiment, outcomes, verdict):
    experiment.write(CLAIM.replace("when:", "headline: Nobody loses the race\nwhen:"))
    race.outcomes = outcomes
    has_crashed = "crash" in outcomes

    code, output = race.lab("run", *NEW, "--reps", "3")

    assert code == (EXIT_NODE if has_crashed else EXIT_OK)
    summary = Path("results/summary.md").read_text()
    assert verdict in summary
    for report in (" ".join(output.split()), summary):
        assert ("Nobody loses the race" in report) != has_crashed
        assert ("kubelet crashed: panic: assignment to entry in nil map." in report) == has_crashed
        assert "deadline_s" not in report
    assert "goroutine" not in summary
    assert "The run failed" not in output
    assert ("Next: look into the crash" in output) == has_crashed
    assert race.plan(*NEW, "--reps", "3", "--missing")["nodes"] == 0


def test_nodes_share_their_cpus_if_missing_reuses_the_steps(race, node, monkeypatch):
    node.several = True
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {0, 1})
    monkeypatch.setattr("psutil.virtual_memory", lambda: Mock(available=1 << 40))

    race.lab("run", *BOTH)
    race.lab("run", *BOTH, "--stages", "class,steps", "--missing")

    attempts = race.list_attempts() + race.list_attempts("class")
    assert [attempt.extra["side_by_side"] for attempt in attempts] == [1, 1, 2, 2]


def test_no_round_follows_a_node_that_does_not_start_or_is_left_behind(race, node):
    node.fails = NodeError("it does not boot")
    assert (race.lab("run", *NEW, "--reps", "3")[0], node.count_nodes()) == (EXIT_NODE, 1)

    node.fails = None
    node.fails_on_removal = CleanupError("it is still there")
    assert (race.lab("run", *NEW, "--reps", "3")[0], node.count_nodes()) == (EXIT_LEFT_BEHIND, 2)


def fail_installations(monkeypatch, log, *numbers):
    """Let the installations with these numbers fail. The file ``log`` counts them across processes."""
    install = lifecycle._install_kubernetes

    def install_or_fail(node, run):
        with log.open("a") as file:
            file.write("x")
        if len(log.read_text()) in numbers:
            raise NodeError("the kubelet did not become ready")
        install(node, run)

    monkeypatch.setattr(lifecycle, "_install_kubernetes", install_or_fail)


@pytest.mark.parametrize(("failing", "nodes"), [((2, 3, 4, 5), 3), ((2, 4), 5)])
def test_two_failed_installations_in_a_row_end_the_rounds(race, node, monkeypatch, tmp_path, failing, nodes):
    fail_installations(monkeypatch, tmp_path / "installed", *failing)

    code, output = race.lab("run", *NEW, "--reps", "5")

    assert (code, node.count_nodes()) == (EXIT_NODE, nodes)
    assert ("two installations in a row have failed" in output) == (nodes == 3)


def test_keep_always_keeps_the_droplet_whose_installation_ends_the_rounds(race, account, monkeypatch, tmp_path):
    fail_installations(monkeypatch, tmp_path / "installed", 2, 3)
    race.lab("run", *NEW, "--reps", "5", "--keep", "always")
    assert (count_created(account), len(account.resources["droplets"])) == (3, 1)


@pytest.mark.parametrize("failure", ["node fails", "does not count"])
def test_keep_failed_keeps_the_first_droplet_that_fails_and_ends_its_rounds(race, account, monkeypatch, failure):
    monkeypatch.setattr(keeping, "hand_over", lambda *_, **__: "")
    race.outcomes = ["won", failure]

    race.lab("run", *BOTH, "--reps", "3", "--keep", "failed")

    [kept] = account.resources["droplets"].values()
    assert "1-37-1" in kept["name"]
    assert count_created(account) == 3 + 2


def test_later_droplets_leave_room_for_a_kept_one(race, account, monkeypatch):
    monkeypatch.setattr(keeping, "hand_over", lambda *_, **__: "")
    account.limit = 2
    race.outcomes = ["node fails"]

    race.lab("run", *BOTH, "--gate-leg", "1.34:InPlacePodVerticalScaling=true", "--reps", "2", "--keep", "failed")

    assert count_created(account) == 1 + 2 * 2, "the account refused no request"
    assert len(race.list_attempts()) == 2 * 2


def refuse_droplets(account, monkeypatch, *numbers):
    """Let the account refuse the requests for a droplet with these numbers, as if it had reached its limit."""
    find_objection = account._find_objection

    def object_to_some(path, body):
        if path == "droplets" and count_created(account) in numbers:
            return "creating this/these droplet(s) will exceed your droplet limit"
        return find_objection(path, body)

    monkeypatch.setattr(account, "_find_objection", object_to_some)
    monkeypatch.setattr(resources, "POLL_S", 0.01)


def test_the_droplet_limit_is_retried_after_a_deletion(race, account, monkeypatch):
    refuse_droplets(account, monkeypatch, 2, 3)
    code, _ = race.lab("run", *NEW, "--reps", "2")
    assert (code, count_created(account), len(race.list_attempts())) == (EXIT_OK, 4, 2)


def test_the_droplet_limit_is_not_retried_without_a_deletion(race, account, monkeypatch):
    refuse_droplets(account, monkeypatch, 1)
    code, _ = race.lab("run", *NEW, "--reps", "2")
    assert (code, count_created(account)) == (EXIT_NODE, 1)


def test_a_lasting_droplet_limit_still_stops_the_run(race, account, monkeypatch):
    refuse_droplets(account, monkeypatch, *range(2, 1000))
    monkeypatch.setattr(resources, "API_RETRY_S", 0.1)

    code, output = race.lab("run", *NEW, "--reps", "4")

    assert (code, len(race.list_attempts())) == (EXIT_NODE, 1)
    assert "will exceed your droplet limit" in output
    assert "round 3 of 4" not in output
    assert not any(account.resources.values())


def test_ctrl_c_costs_one_droplet_and_the_printed_command_continues(race, account):
    race.outcomes = ["won", "Ctrl-C"]

    code, output = race.lab("run", *NEW, "--reps", "3")

    assert (code, count_created(account), len(race.list_attempts())) == (EXIT_INTERRUPTED, 2, 1)
    assert not any(account.resources.values())
    assert race.lab(*find_command(output))[0] == EXIT_OK
    assert (count_created(account), len(race.list_attempts())) == (4, 3)


@pytest.mark.parametrize("flags", [[], ["--missing"]])
def test_only_the_droplet_of_the_last_round_is_kept(race, account, monkeypatch, flags):
    monkeypatch.setattr(keeping, "hand_over", lambda *_, **__: "")

    code, output = race.lab("run", *NEW, "--reps", "2", "--keep", "always", *flags)

    assert (code, count_created(account), len(account.resources["droplets"])) == (EXIT_OK, 2, 1)
    assert output.count("is kept until you delete it") == 1
    assert f"Delete it:    lab down {race.list_attempts()[-1].extra['node']}" in output


@pytest.mark.parametrize(
    ("arguments", "ending"),
    [
        ([*NEW, "--stages", "steps,cpu"], "--order alternate"),
        (["--preset", "five", "--stages", "steps,cpu"], "--preset five"),
        ([*NEW, "--stages", "steps,cpu", "--reps", "3"], "--reps 3"),
        ([*NEW, "--reps", "2"], "--reps 2"),
    ],
)
def test_a_github_job_repeats_the_steps_only_if_the_user_asked(race, node, capfd, arguments, ending):
    assert main(["run", "--github", *arguments]) == EXIT_OK
    [job] = yaml.safe_load(capfd.readouterr().out)["jobs"]["measure"]["strategy"]["matrix"]["cell"]
    assert job.endswith(ending)


def test_dask_gets_a_task_for_each_round_with_the_files_that_the_run_began_with(race, node, monkeypatch, tmp_path):
    tasks = []

    def submit(function, archive, arguments, run_id, **options):
        """Measure as a worker does, but in this process, which has the fake node."""
        before = node.count_nodes()
        folder = tmp_path / f"worker-{before}"
        dask_workers._unpack(archive, folder)
        main(["run", str(folder), *arguments, "--provider", "local", "--counted-elsewhere"])
        tasks.append((arguments[arguments.index("--stages") + 1], node.count_nodes() - before))
        Path("manifests/cases.toml").write_text(CASES.replace("won=1", "edited"))
        return Mock(status="finished", result=lambda: (dask_workers._pack(folder / "results", "."), ""))

    client = Mock(submit=submit)
    monkeypatch.setitem(sys.modules, "dask.distributed", Mock(Client=lambda _: nullcontext(client), as_completed=list))

    race.lab("run", *NEW, "--stages", "class,steps", "--reps", "2", "--dask", "unused")

    assert tasks == [("class,steps", 1), ("steps", 1)]
    first, second = race.list_attempts()
    assert (first.stamp, first.is_counted) == (second.stamp, True)


@pytest.mark.parametrize(("flags", "advised"), [(["--reps", "3"], ["3"]), ([], [])])
def test_the_command_for_outdated_results_repeats_the_steps_as_before(race, node, experiment, flags, advised):
    race.lab("run", *NEW, *flags)
    (experiment.folder / "manifests/cases.toml").write_text(CASES.replace("echo won=1", "echo  won=1"))

    command = find_command(race.lab("summary")[1])

    assert [value for flag, value in pairwise(command) if flag == "--reps"] == advised


@pytest.mark.parametrize(
    ("rounds", "reps", "commands"),
    [
        (1, 3, [("cpu,steps", None)]),
        (1, 1, [("cpu,steps", "1")]),
        (1, 5, [("cpu", "5"), ("steps", None)]),
        (3, 3, [("cpu,steps", "3")]),
        (5, 3, [("cpu", None), ("steps", "5")]),
    ],
)
def test_steps_share_a_printed_command_only_if_its_flag_suits_them(rounds, reps, commands):
    cpu = find_reference("v1.37.1", "cpu")
    steps = replace(cpu, stage="steps", extra={**cpu.extra, ROUNDS: rounds})
    cpu = replace(cpu, stamp=Stamp(inputs={**cpu.stamp.inputs, "param/pairs": reps}))

    options = [dict(pairwise(rerun.list_arguments())) for rerun in plan_reruns([cpu, steps])]

    assert [(found["--stages"], found.get("--reps")) for found in options] == commands
