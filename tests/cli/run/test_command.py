"""`lab run`: validation before the start, and exit codes."""

import json
import re
from decimal import Decimal

import pytest

from lab.cli.main import main
from lab.core.model import (
    EXIT_BUG,
    EXIT_FALSIFIED,
    EXIT_LEFT_BEHIND,
    EXIT_NODE,
    EXIT_OK,
    EXIT_UNKNOWN,
    EXIT_USAGE,
    Cell,
    CleanupError,
    NodeError,
)
from lab.runner.plan import Plan
from lab.stages import by_name
from lab.stages.common.contract import Options
from tests.cli.class_runs import DISPROVED, RUN
from tests.cli.conftest import CLAIM, UNFIXED_TEXTS
from tests.cli.shared_checks import check_a_kept_node_is_announced_even_if_reading_the_results_is_interrupted
from tests.conftest import ROOT


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("claim", "missing", "fails", "code"),
    [
        (CLAIM, None, None, EXIT_OK),
        (DISPROVED, None, None, EXIT_FALSIFIED),
        (CLAIM, "cgroups.jsonl", None, EXIT_UNKNOWN),
        (CLAIM, None, NodeError("it does not boot"), EXIT_NODE),
        (CLAIM, None, ZeroDivisionError("of the lab"), EXIT_BUG),
    ],
    ids=["held", "falsified", "unknown", "no node", "fault"],
)
def test_the_exit_code_reflects_the_verdicts(experiment, node, claim, missing, fails, code):
    experiment.write(claim)
    node.texts.pop(missing, None)
    node.fails = fails
    assert main(RUN) == code


@pytest.mark.parametrize("allowed", ["0.05", "0.50"])
def test_no_node_starts_above_max_cost(experiment, node, capfd, allowed):
    node.price = Decimal(18)
    is_enough = allowed == "0.50"
    assert main([*RUN, "--max-cost", allowed]) == (EXIT_OK if is_enough else EXIT_USAGE)
    assert node.node_log.exists() is is_enough
    assert is_enough or allowed in capfd.readouterr().err


def test_an_uncommitted_claim_allows_only_a_quick_run(experiment, node, capfd):
    experiment.write(CLAIM.replace("True", "minor > 36"), commit=False)
    assert main(["plan", *RUN[1:]]) == EXIT_OK
    assert "commit" in capfd.readouterr().out
    assert main(RUN) == EXIT_USAGE
    assert "commit" in capfd.readouterr().err
    assert not node.node_log.exists()
    assert main([*RUN, "--quick"]) == EXIT_OK


def test_a_claim_about_an_unknown_value_is_rejected_before_a_node_boots(experiment, node, capfd):
    experiment.write(CLAIM.replace("stage: class", "stage: kernel").replace("status_class", "typo"))
    assert main(["run", "--versions", "v1.37.1"]) == EXIT_USAGE
    assert "has no typo" in capfd.readouterr().err
    assert not node.node_log.exists()


@pytest.mark.parametrize("named", ["pods['typo']", 'pods["typo"]', "pods.typo", "pods[ 'typo' ]"])
def test_a_claim_about_an_unknown_pod_is_rejected_before_a_node_boots(experiment, node, capfd, named):
    experiment.write(CLAIM.replace("pods['emp-burstable']", named))
    assert main(RUN) == EXIT_USAGE
    assert "typo" in capfd.readouterr().err
    assert not node.node_log.exists()


def test_a_token_selects_droplets_and_the_first_line_names_the_free_alternative(experiment, node, capfd, monkeypatch):
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", "dop_v1_of_a_test")
    node.price = Decimal("0.0625")
    assert main(["plan", "--versions", "v1.36.5"]) == EXIT_OK
    first, *_ = capfd.readouterr().out.splitlines()
    assert "0.0625" in first
    assert "--provider local" in first
    assert main(["plan", "--versions", "v1.36.5", "--provider", "local"]) == EXIT_OK
    assert "rented" not in capfd.readouterr().out


def test_an_experiment_that_needs_swap_uses_local_nodes(experiment, node, capfd):
    (experiment.folder / "manifests" / "cases.toml").write_text("[node]\nswap_mib = 512\n")
    assert main(["plan", "--versions", "v1.37.1"]) == EXIT_OK
    assert main(["plan", "--versions", "v1.37.1", "--host", "me@203.0.113.7"]) == EXIT_USAGE
    assert "swap_mib" in capfd.readouterr().err


@pytest.mark.parametrize(
    "args",
    [
        ["--host", "me@203.0.113.7", "--parallel", "2"],
        ["--size", "s-8vcpu-16gb"],
        ["--identity", "key"],
        ["--provider", "local", "--allow-from", "127.0.0.1"],
        ["--github", "--dask", "address"],
        ["--github", "--parallel", "2"],
        ["--github", "--keep", "always"],
        ["--github", "--size", "s-8vcpu-16gb"],
        ["--path", "v1.36.5,v1.37.1", "--stages", "cpu"],
    ],
    ids=" ".join,
)
def test_an_option_that_would_have_no_effect_is_rejected(experiment, node, capfd, args):
    versions = [] if "--path" in args else ["--versions", "v1.37.1"]
    assert main(["run", *versions, *args]) == EXIT_USAGE
    assert args[-2] in capfd.readouterr().err


def test_the_plan_has_the_same_number_of_nodes_in_text_and_json(experiment, node, capfd):
    argv = ["plan", "--versions", "v1.36.5,v1.37.1", "--stages", "class,cpu", "--parallel", "2"]
    assert main(argv) == EXIT_OK
    assert "2 nodes (local)" in capfd.readouterr().out
    assert main([*argv, "--json"]) == EXIT_OK
    assert json.loads(capfd.readouterr().out)["nodes"] == 2


def test_only_the_planned_stages_validate_the_node(experiment, node):
    (experiment.folder / "manifests" / "cases.toml").write_text("[node]\ncpus = 1\nmemory_mib = 1024\n")
    codes = [main(["plan", "--versions", "v1.37.1", "--stage", stage]) for stage in ("class", "cpu", "eviction")]
    assert codes == [EXIT_OK, EXIT_USAGE, EXIT_USAGE]


def test_stages_can_be_named_one_by_one(experiment, node, capfd):
    assert main(["plan", "--versions", "v1.37.1", "--stage", "eviction", "--stage", "class", "--json"]) == EXIT_OK
    assert json.loads(capfd.readouterr().out)["stages"] == ["class", "eviction"]


def test_quiet_suppresses_only_progress(experiment, node, capfd):
    assert main([*RUN, "-q"]) == EXIT_OK
    out, err = capfd.readouterr()
    assert "HELD" in out
    assert err == ""


def test_reused_results_decide_the_exit_code(experiment, node, capfd):
    node.texts_by_version["v1.37.1"] = UNFIXED_TEXTS
    assert [main([*RUN, "--missing"]) for _ in range(2)] == [EXIT_FALSIFIED] * 2
    assert node.count_nodes() == 1
    capfd.readouterr()
    assert main([*RUN, "--versions", "v1.37.2", "--missing", "--json"]) == EXIT_FALSIFIED
    verdicts = {row["cell"]: row["outcome"] for row in json.loads(capfd.readouterr().out)}
    assert verdicts == {"v1.37.1": "FALSIFIED", "v1.37.2": "HELD"}
    node.price = Decimal(6)
    assert main(["run", "--versions", "v1.37.2", "--stages", "class", "--missing", "--max-cost", "0"]) == EXIT_OK


def test_damaged_results_do_not_hide_a_leaked_node(experiment, node, capfd):
    assert main(RUN) == EXIT_OK
    next(experiment.folder.rglob("pods.json")).write_text("damaged")
    node.fails_on_removal = CleanupError("droplet 7")
    assert main(["run", "--versions", "v1.37.2", "--stages", "class"]) == EXIT_LEFT_BEHIND
    assert "pods.json" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("leg", "gates"),
    [("B=true", "A=false B=true"), ("A=true", "A=true"), ("A=true@kubelet", "A=false A=true@kubelet")],
)
def test_a_gate_applies_to_a_leg_unless_the_leg_overrides_it(experiment, node, capfd, leg, gates):
    assert main(["plan", *RUN[1:], "--gate", "A=false", "--gate-leg", f"v1.37.1:{leg}", "--json"]) == EXIT_OK
    assert json.loads(capfd.readouterr().out)["cells"] == ["v1.37.1 A=false", f"v1.37.1 {gates}"]


def test_a_quick_run_of_a_users_experiment_shows_its_values(experiment, node, capfd):
    assert main([*RUN, "--quick"]) == EXIT_OK
    assert "status_class='Burstable'" in capfd.readouterr().out


@pytest.mark.matrix
@pytest.mark.parametrize("argv", [["-v", *RUN], [*RUN, "-v"], RUN], ids=" ".join)
def test_the_article_shows_claims_that_held_only_with_verbose(node, capfd, tmp_path, argv):
    node.texts_by_version["v1.37.1"] = UNFIXED_TEXTS
    assert main([*argv, str(ROOT), "--quick", "--results", str(tmp_path / "results")]) == EXIT_FALSIFIED
    out = capfd.readouterr().out
    assert "QoS class (should be" in out
    assert "FALSIFIED" in out
    assert ("HELD" in out) == ("no requests" in out) == ("-v" in argv)


def test_a_run_ends_with_the_next_step_and_reports_mention_a_quick_run(experiment, node, capfd):
    assert main([*RUN, "--quick"]) == EXIT_OK
    last_line = capfd.readouterr().out.splitlines()[-1]
    assert last_line.startswith("Next:")
    assert "without --quick" in last_line
    for argv in (["summary"], ["diff", "1.36", "1.37"]):
        assert main(argv) == EXIT_USAGE
        assert "_smoke" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("flags", "unused"),
    [("--seed 3", ["--seed"]), ("--seed 3 --order random", []), ("--quick --reps 5", ["--reps"])],
)
def test_a_flag_without_effect_gets_a_warning(experiment, node, capfd, flags, unused):
    assert main([*RUN, "--dry-run", *flags.split()]) == EXIT_OK
    assert re.findall(r"^warning: (--\w+)", capfd.readouterr().err, re.MULTILINE) == unused


@pytest.mark.parametrize("steps", ["", '\n[[steps]]\nname = "a"\nrelease = true\n'])
def test_an_upgrade_path_warns_that_it_replaces_the_steps(experiment, node, capfd, steps):
    with (experiment.folder / "manifests" / "cases.toml").open("a") as file:
        file.write(steps)
    assert main(["plan", "--path", "v1.36.5,v1.37.1"]) == EXIT_OK
    assert ("[[steps]]" in capfd.readouterr().err) == bool(steps)


@pytest.mark.parametrize("options", [Options(reps=5), Options(quick=True), Options(order="random")])
def test_the_command_of_a_remote_worker_gets_no_warning(experiment, node, capfd, options):
    cell = Cell(distro="upstream", version="v1.37.1")
    stages = (by_name["class"],)
    args = Plan(run_id="a", cells=(cell,), stages=stages, options=options, seed=7).list_arguments(cell)

    assert main(["plan", *args]) == EXIT_OK
    assert "warning" not in capfd.readouterr().err
    assert ("7" in args) == (options.order == "random")


@pytest.mark.parametrize(("stage", "repeats"), [("class", False), ("cpu", True)])
def test_a_remote_worker_gets_the_repetitions_of_a_stage_that_repeats(stage, repeats):
    cell = Cell(distro="upstream", version="v1.37.1")
    plan = Plan(run_id="a", cells=(cell,), stages=(by_name[stage],), options=Options(reps=5), seed=7)

    assert ("5" in plan.list_arguments(cell)) is repeats


@pytest.mark.parametrize("args", ["run --versions 1.37 --quick --keep always"])
def test_a_kept_node_is_announced_even_if_reading_the_results_is_interrupted(
    experiment, node, capfd, monkeypatch, args
):
    check_a_kept_node_is_announced_even_if_reading_the_results_is_interrupted(
        experiment, node, capfd, monkeypatch, args
    )
