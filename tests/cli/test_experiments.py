"""`make experiments`, with a fake node. Each `lab run` runs in this process."""

import json
import os
import signal
import sys
import threading
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab import stages
from lab.cli.experiments import main as check
from lab.cli.experiments import plan_run
from lab.cli.main import main
from lab.core import scheduler
from lab.core.model import (
    EXIT_FALSIFIED,
    EXIT_INTERRUPTED,
    EXIT_NODE,
    EXIT_OK,
    EXIT_UNKNOWN,
    EXIT_USAGE,
    Cell,
    Interrupted,
    NodeError,
)
from lab.release_check import jobs, pairs, running
from lab.report.changes import shared_cores
from lab.stages.common.contract import Stage
from lab.stages.common.values.declarations import Rule, Value
from tests.cli.conftest import CLAIM, POD, TEXTS, UNFIXED_TEXTS
from tests.helpers.bundled_results import ship

OLD = "v1.37.1"
NEW = "v1.37.2"
SWAP = "pod memory.swap.max: max → 0 MiB"


def add_experiment(root, name, claim=CLAIM):
    folder = Path("experiments", name)
    (folder / "manifests").mkdir(parents=True)
    (folder / "manifests/pods.yaml").write_text(POD)
    (folder / "CLAIM.md").write_text(claim)
    root.write(CLAIM)


@pytest.fixture
def runs(experiment, node, monkeypatch):
    """The version of each `lab run`, and the folders of those on NEW. A function in ``before`` prepares the next."""
    runs = SimpleNamespace(folders=[], versions=[], before=[])

    class Child:
        """Runs the command at once, in this process."""

        def __init__(self, function, *, fork):
            self.arguments = function.args[0]
            self.sentinel = self

        def start(self):
            runs.versions.append(self.arguments[self.arguments.index("--versions") + 1])
            if runs.versions[-1] == NEW:
                runs.folders.append(self.arguments[1])
            if runs.before:
                runs.before.pop(0)()
            self.code = main(self.arguments)

        def stop(self):
            self.code = None

        def join(self):
            return self.code

    monkeypatch.setattr(running, "Child", Child)
    monkeypatch.setattr(scheduler, "connection", SimpleNamespace(wait=lambda sentinels, timeout_s: sentinels))
    monkeypatch.setattr(jobs, "count_parallel_nodes", lambda memory_mib, cpus: 2)
    set_cores(monkeypatch, 4)
    return runs


def set_cores(monkeypatch, number):
    monkeypatch.setattr(jobs.cores, "list_cores", lambda: [frozenset({cpu}) for cpu in range(number)])


def read_closing(capfd):
    output = capfd.readouterr().out
    return " ".join(output[output.rindex("\n", 0, output.rindex(" measured claim")) :].split())


def test_a_falsified_claim_stands_beside_the_newest_earlier_release(experiment, node, runs, capfd):
    add_experiment(experiment, "other")
    main(["run", "--versions", "v1.37.0,v1.37.1,v1.37.2-rc.0,v1.37.3", "--stages", "class"])
    runs.before = [lambda: node.texts_by_version.update({NEW: UNFIXED_TEXTS}), node.texts_by_version.clear]

    assert check([NEW]) == EXIT_FALSIFIED
    closing = read_closing(capfd)
    assert "1 of 2 measured claims held." in closing
    assert f"bundled: is-burstable {NEW} FALSIFIED HELD on v1.37.1 Evidence: 1 results/upstream-{NEW}/class/" in closing


@pytest.mark.exhaustive
def test_a_claim_that_the_earlier_release_lacks_is_named(experiment, runs, capfd):
    experiment.write(CLAIM.replace('"True"', "minor >= 37"))

    assert check([OLD]) == EXIT_OK
    assert f"bundled: is-burstable on {OLD}; not claimed for v1.36.5" in read_closing(capfd)


def measure_with_other_release(monkeypatch, version):
    with monkeypatch.context() as other_release:
        other_release.setitem(stages.by_name.loaded, "class", replace(stages.by_name["class"], version=0))
        assert main(["run", "--versions", version, "--stages", "class"]) == EXIT_OK


@pytest.mark.exhaustive
def test_a_change_in_the_lab_is_named_beside_the_earlier_verdict(node, runs, capfd, monkeypatch):
    measure_with_other_release(monkeypatch, OLD)
    node.texts_by_version[NEW] = UNFIXED_TEXTS
    runs.before = [lambda: None, lambda: setattr(node, "fails", NodeError("no baseline"))]

    assert check([NEW]) == EXIT_FALSIFIED
    closing = read_closing(capfd)
    assert "FALSIFIED HELD on v1.37.1 (not comparable)" in closing
    assert "The two attempts also differ in class: the release of the lab" in closing


@pytest.mark.exhaustive
def test_an_attempt_of_another_release_of_the_lab_is_measured_again(runs, monkeypatch):
    measure_with_other_release(monkeypatch, NEW)

    assert check([NEW]) == EXIT_OK
    assert runs.folders == ["."]


@pytest.mark.exhaustive
def test_a_failed_experiment_stops_no_other_and_runs_again_next_time(experiment, node, runs, capfd, monkeypatch):
    set_cores(monkeypatch, 2)
    add_experiment(experiment, "other")
    runs.before = [lambda: setattr(node, "fails", NodeError("no boot")), lambda: setattr(node, "fails", None)]

    assert check([NEW]) == EXIT_NODE
    closing = read_closing(capfd)
    assert "Not measured: 1 claim." in closing
    assert f"bundled on {NEW}: `lab run` exited with 5; see build/experiments/bundled-{NEW}.log" in closing
    assert check([NEW]) == EXIT_OK
    assert check([NEW]) == EXIT_OK
    assert runs.folders == [".", "experiments/other", "."]


@pytest.mark.exhaustive
def test_a_run_that_failed_beside_another_is_repeated_alone_and_named(experiment, node, runs, capfd, monkeypatch):
    add_experiment(experiment, "other")
    runs.before = [lambda: setattr(node, "fails", NodeError("no boot")), lambda: setattr(node, "fails", None)]

    assert check([NEW]) == EXIT_OK
    assert runs.folders == [".", "experiments/other", "."]
    assert "`lab run` exited with 5, and then alone with 0" in read_closing(capfd)


@pytest.mark.parametrize(("cores", "nodes"), [(1, 1), (2, 1), (3, 1), (4, 2), (16, 2)])
def test_nodes_do_not_share_cores(runs, monkeypatch, cores, nodes):
    set_cores(monkeypatch, cores)
    [job], _ = jobs.plan_jobs([NEW], plan_run)

    assert job.count_parallel() == nodes


def test_an_unknown_verdict_is_no_pass(node, runs, capfd):
    del node.texts["pods.json"]

    assert check([NEW]) == EXIT_UNKNOWN
    assert f"bundled: is-burstable {NEW} UNKNOWN" in read_closing(capfd)


@pytest.mark.exhaustive
def test_the_reference_is_measured_again(runs):
    main(["run", "--versions", NEW, "--stages", "class"])
    ship(Path("results"), Path("results"))

    assert check([NEW]) == EXIT_OK
    assert runs.folders == ["."]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("claim", "reason", "code"),
    [
        (CLAIM.replace('"True"', "minor <= 36"), "none of its claims applies to this version", EXIT_OK),
        (CLAIM.replace("stage: class", "stage: steps"), "it needs an upgrade path", EXIT_OK),
        (CLAIM.replace("emp-burstable", "absent"), "absent", EXIT_USAGE),
    ],
)
def test_an_experiment_that_cannot_run_is_listed_with_the_reason(experiment, runs, capfd, claim, reason, code):
    add_experiment(experiment, "other", claim)

    assert check([NEW]) == code
    closing = read_closing(capfd)
    assert "held. Not run: 1 experiment." in closing
    assert reason in closing.partition(f"Not run: - other on {NEW}: ")[2]
    assert runs.folders == ["."]


@pytest.mark.parametrize("arguments", [[], ["latest"], ["no/such/folder"]])
def test_a_bad_version_is_one_error(runs, capfd, arguments):
    assert check(arguments) == EXIT_USAGE
    assert capfd.readouterr().err.count("error:") == 1
    assert runs.folders == []


def test_an_interruption_waits_until_the_node_is_deleted(experiment, node, monkeypatch):
    program = """
import pathlib, signal, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
pathlib.Path("started").touch()
signal.sigwait([signal.SIGTERM])
time.sleep(0.2)
pathlib.Path("deleted").touch()
"""
    monkeypatch.setattr(running, "LAB", (sys.executable, "-c", program))
    finished = threading.Event()

    def interrupt():
        while not finished.wait(0.05):
            if Path("started").exists():
                os.kill(os.getpid(), signal.SIGTERM)
                return

    threading.Thread(target=interrupt, daemon=True).start()
    try:
        assert check([NEW]) == EXIT_INTERRUPTED
    finally:
        finished.set()
    assert Path("deleted").exists()


def edit(change, pods=("emp-burstable",)):
    """Return the output of a node on which ``change`` has edited the lines of some pods."""
    records = [json.loads(line) for line in TEXTS["cgroups.jsonl"].splitlines()]
    for record in records:
        if record.get("pod") in pods:
            change(record)
    return TEXTS | {"cgroups.jsonl": "".join(json.dumps(record) + "\n" for record in records)}


def set_swap(value, pods=("emp-burstable",)):
    def change(record):
        if record.get("level") == "pod":
            record["files"]["memory.swap.max"] = value

    return edit(change, pods)


def set_score(value):
    return edit(lambda record: record.update(oom_score=str(value)) if "oom_score" in record else None)


def misplace(record):
    """It changes two settings, and whether status and cgroup agree, which is none."""
    for key in record.keys() & {"path", "cgroup"}:
        record[key] = record[key].replace("burstable", "besteffort")


def script(node, runs, outputs):
    """Let the runs of each version give these outputs in turn."""

    def prepare():
        version = runs.versions[-1]
        output = outputs[version].pop(0)
        node.fails = output if isinstance(output, BaseException) else None
        node.texts_by_version[version] = output

    runs.before = [prepare] * sum(map(len, outputs.values()))


@pytest.mark.exhaustive
def test_a_value_that_no_claim_reads_is_reported_with_its_raw_line(experiment, node, runs, capfd):
    add_experiment(experiment, "other")
    node.texts_by_version[NEW] = set_swap("0", ("emp-burstable", "be"))

    assert check([NEW]) == EXIT_OK
    closing = read_closing(capfd)
    assert f"From {OLD} to {NEW}, " in closing
    assert "pods have other limits, scores or usage. Repetitions confirmed that in " in closing
    assert f"- {SWAP} be " in closing
    path, _, line = closing.rpartition("Evidence: ")[2].split()[0].partition(":")
    record = json.loads(Path(path).read_text().splitlines()[int(line) - 1])
    assert (record["pod"], record["files"]["memory.swap.max"]) == ("be", "0")
    assert sorted(runs.versions) == [OLD] * 2 + [NEW] * 2, "each experiment is a repetition of the other"


@pytest.mark.exhaustive
def test_the_bug_of_the_article_needs_no_claim_about_it(experiment, node, runs, capfd):
    experiment.write(CLAIM.replace("== 'Burstable'", "!= 'Guaranteed'").replace("!= 'Burstable'", "== 'Guaranteed'"))
    node.texts_by_version["v1.36.5"] = UNFIXED_TEXTS

    assert check([OLD]) == EXIT_OK
    closing = read_closing(capfd)
    for row in (
        "BestEffort becomes Burstable",
        "pod cpu.weight: 1 → 4",
        "pod cpu.max: max",
        "oom_score_adj: 1000 → 937",
    ):
        assert row in closing


@pytest.mark.exhaustive
def test_the_estimate_names_a_missing_baseline_and_equal_values_are_not_repeated(runs, capfd):
    assert check([NEW]) == EXIT_OK
    output = " ".join("".join(capfd.readouterr()).split())
    assert "2 runs to go" in output
    assert f"that includes 1 baseline on {OLD}" in output
    assert f"From {OLD} to {NEW}, no change was confirmed" in output
    assert sorted(runs.versions) == [OLD, NEW]


@pytest.mark.exhaustive
def test_a_requested_version_is_the_baseline_of_the_next(runs, capfd):
    assert check([NEW, "v1.35.12"]) == EXIT_OK
    assert f"From v1.35.12 to {NEW}" in read_closing(capfd)
    assert sorted(runs.versions) == ["v1.34.12", "v1.35.12", NEW]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("containerd", "versions"), [("2.1.9", [NEW]), ("2.2.0", [NEW, OLD])])
def test_the_reference_is_a_baseline_only_with_the_same_software(node, runs, monkeypatch, capfd, containerd, versions):
    shown = {"containerd": "2.1.9"}
    install = node.install

    def install_with_software(*arguments, **options):
        cluster = install(*arguments, **options)
        return replace(cluster, environment=replace(cluster.environment, shown=dict(shown)))

    monkeypatch.setattr(node, "install", install_with_software)
    main(["run", "--versions", OLD, "--stages", "class"])
    ship(Path("results"), Path("results"))
    shown["containerd"] = containerd

    assert check([NEW]) == EXIT_OK
    assert runs.versions == versions
    assert "no change was confirmed" in read_closing(capfd)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("old", "new"),
    [
        ([TEXTS, TEXTS], [set_swap("0"), TEXTS]),
        ([TEXTS, TEXTS], [set_swap("0"), set_swap("1048576")]),
        ([TEXTS, set_swap("0")], [set_swap("0"), TEXTS]),
        ([set_score(100), set_score(900)], [set_score(500), set_score(300)]),
        ([TEXTS, TEXTS], [set_swap("0"), set_swap(None)]),
    ],
    ids=["gone", "another value", "reversed", "overlapping samples", "absent"],
)
def test_a_difference_that_does_not_repeat_is_only_counted(node, runs, capfd, old, new):
    script(node, runs, {OLD: list(old), NEW: list(new)})

    assert check([NEW]) == EXIT_OK
    closing = read_closing(capfd)
    assert "no change was confirmed" in closing
    assert closing.endswith("Not listed: 1 difference that did not repeat.")
    assert not runs.before


@pytest.mark.exhaustive
def test_a_sample_need_not_repeat_exactly(node, runs, capfd):
    script(node, runs, {OLD: [set_score(100)] * 2, NEW: [set_score(500), set_score(700)]})

    assert check([NEW]) == EXIT_OK
    assert "oom_score: 100 → 500 to 700 emp-burstable (manifests/pods.yaml:" in read_closing(capfd)


@pytest.mark.exhaustive
def test_only_a_setting_is_confirmed_by_one_repetition(node, runs, capfd):
    script(node, runs, {OLD: [TEXTS] * 3, NEW: [edit(misplace), edit(misplace), TEXTS]})

    assert check([NEW]) == EXIT_OK
    closing = read_closing(capfd)
    assert "slice: kubepods-burstable → kubepods-besteffort" in closing
    assert "agree" not in closing
    assert "Not listed: 1 difference that did not repeat." in closing


@pytest.mark.exhaustive
def test_an_unknown_verdict_hides_no_changed_value(experiment, node, runs, capfd):
    experiment.write(CLAIM.replace("status_class == 'Burstable'", "status_class < 1"))
    node.texts_by_version[NEW] = set_swap("0")

    assert check([NEW]) == EXIT_UNKNOWN
    assert SWAP in read_closing(capfd)


@pytest.mark.exhaustive
def test_a_failed_repetition_is_no_noise_and_the_next_start_continues(node, runs, capfd, monkeypatch):
    set_cores(monkeypatch, 2)
    changed = set_swap("0")
    script(node, runs, {OLD: [TEXTS, NodeError("no boot"), TEXTS], NEW: [changed, changed]})

    assert check([NEW]) == EXIT_OK
    closing = read_closing(capfd)
    assert f"Values not compared: - {OLD} (repetition 1) was not measured: bundled (class)" in closing
    assert f"From {OLD} to {NEW}, 1 difference is undecided, and no change was confirmed" in closing
    assert "Undecided: 1 difference in bundled, which a repetition could not measure." in closing
    assert "did not repeat" not in closing
    assert check([NEW]) == EXIT_OK
    assert SWAP in read_closing(capfd)
    assert len(runs.versions) == 5


def withhold(monkeypatch, **fields):
    """Let every attempt have one more value, which a starved node may have decided."""
    list_values = Stage.values
    extra = Value(pod="be", quantity="probe", value=None, is_withheld=True, **fields)
    monkeypatch.setattr(Stage, "values", lambda stage, observation: [*list_values(stage, observation), extra])


@pytest.mark.exhaustive
def test_values_that_a_starved_node_hid_are_named_although_the_claims_hold(node, runs, capfd, monkeypatch):
    withhold(monkeypatch)
    node.texts_by_version[NEW] = set_swap("0")

    assert check([NEW]) == EXIT_OK
    closing = read_closing(capfd)
    assert f"- a starved node left some values of {NEW} unknown: bundled (class)" in closing
    assert SWAP in closing
    assert "(repetition" not in closing, "it has confirmed all that it had to"


@pytest.mark.exhaustive
def test_the_next_start_measures_what_a_starved_node_hid(runs, capfd, monkeypatch):
    withhold(monkeypatch)

    assert check([NEW]) == EXIT_OK
    assert read_closing(capfd).endswith("The same command measures what is missing or unknown again.")
    assert check([NEW]) == EXIT_OK
    assert runs.folders == [".", "."]


@pytest.mark.exhaustive
def test_a_hidden_duration_is_no_reason_to_measure_again(runs, capfd, monkeypatch):
    withhold(monkeypatch, unit="s")

    assert check([NEW]) == EXIT_OK
    assert "not compared" not in read_closing(capfd)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("losses_s", "runs_made"), [([60], 2), ([0, 60], 4)], ids=["at first", "in a repetition"])
def test_a_time_that_shared_cores_explain_is_no_change(node, runs, capfd, monkeypatch, losses_s, runs_made):
    def list_time(stage, observation):
        is_new = any(value.value == 777 for value in list_values(stage, observation))
        rule = Rule(is_sampled=True, noise=1)
        return [
            Value(pod="emp-burstable", quantity="ran", label="ran", value=40 if is_new else 20, unit="s", rule=rule)
        ]

    def read_losses(attempt):
        lost_s = losses_s["repetitions" in attempt.path.parts]
        return [shared_cores.Loss(0, 100, lost_s)]

    list_values = Stage.values
    monkeypatch.setattr(Stage, "values", list_time)
    monkeypatch.setattr(shared_cores, "_read_losses", read_losses)
    node.texts_by_version[NEW] = set_score(777)

    assert check([NEW]) == EXIT_OK
    closing = read_closing(capfd)
    assert "no change was confirmed" in closing
    assert "Not counted as a change: 1 difference in time" in closing
    assert f"lab run . --versions {OLD},{NEW} --stages class --parallel 1 --provider local" in closing
    assert len(runs.versions) == runs_made


@pytest.mark.exhaustive
def test_an_interrupted_repetition_continues(node, runs, capfd):
    def interrupt():
        raise Interrupted("interrupted")

    node.texts_by_version[NEW] = set_swap("0")
    runs.before = [*[lambda: None] * 3, interrupt]

    assert check([NEW]) == EXIT_INTERRUPTED
    assert "1 of 1 measured claim held." in read_closing(capfd)
    assert check([NEW]) == EXIT_OK
    assert SWAP in read_closing(capfd)
    assert node.count_nodes() == 4


def test_the_claims_are_judged_without_the_binaries_of_the_earlier_release(node, runs, capfd, monkeypatch):
    def prepare(cell):
        if cell.version == OLD:
            raise NodeError("cannot download it")
        return {}

    monkeypatch.setattr(node, "prepare", prepare)

    assert check([NEW]) == EXIT_OK
    closing = read_closing(capfd)
    assert "1 of 1 measured claim held." in closing
    assert f"Values not compared: - {OLD}: cannot download it" in closing
    assert "no change" not in closing
    assert runs.versions == [NEW]


def set_config(**settings):
    config = json.loads(TEXTS["configz.json"])
    config["kubeletconfig"] |= settings
    return TEXTS | {"configz.json": json.dumps(config)}


@pytest.mark.exhaustive
def test_a_new_setting_of_the_kubelet_is_named_in_a_line(node, runs, capfd):
    runs.before = [lambda: setattr(node, "texts", set_config(newSetting=1) if runs.versions[-1] == NEW else TEXTS)] * 4

    assert check([NEW]) == EXIT_OK
    closing = read_closing(capfd)
    assert "no change to pods was confirmed" in closing
    assert "Every kubelet: newSetting: absent → 1" in closing
    assert closing.endswith(f"lab diff {OLD} {NEW} --experiment . --verbose")


@pytest.mark.exhaustive
def test_the_survey_is_confirmed_and_printed_before_any_other_experiment_starts(experiment, node, runs, capfd):
    add_experiment(experiment, "survey")
    node.texts_by_version[NEW] = set_swap("0")
    printed = []
    runs.before = [*[lambda: None] * 4, lambda: printed.append(capfd.readouterr().out)]

    assert check([NEW]) == EXIT_OK
    assert runs.folders == ["experiments/survey", "experiments/survey", "."]
    assert f"{SWAP} emp-burstable (experiments/survey/manifests/pods.yaml:1) Sent" in " ".join(printed[0].split())
    assert "pods.yaml:1) and 1 more" in read_closing(capfd)


@pytest.mark.exhaustive
def test_each_stored_attempt_is_read_once(node, runs, monkeypatch):
    node.texts_by_version[NEW] = set_swap("0")
    assert check([NEW]) == EXIT_OK
    parsed = []
    stage = stages.by_name["class"]
    counting = replace(stage, parse=lambda raw: parsed.append(raw) or stage.parse(raw))
    monkeypatch.setitem(stages.by_name.loaded, "class", counting)

    assert check([NEW]) == EXIT_OK
    assert len(parsed) == len(runs.versions) == 4


@pytest.mark.exhaustive
def test_outdated_baselines_and_repetitions_fail_nothing(experiment, node, runs, capfd):
    node.texts_by_version[NEW] = set_swap("0")
    assert check([NEW]) == EXIT_OK
    Path("manifests/pods.yaml").write_text(POD.replace("64Mi", "96Mi"))
    experiment.write(CLAIM)
    capfd.readouterr()

    assert check([NEW]) == EXIT_OK
    closing = read_closing(capfd)
    assert SWAP in closing
    assert "exited with" not in closing
    assert "refuses to mix" not in closing


@pytest.mark.exhaustive
def test_an_outdated_version_that_nobody_asked_about_is_named(experiment, runs, capfd):
    main(["run", "--versions", "v1.35.12", "--stages", "class"])
    Path("manifests/pods.yaml").write_text(POD.replace("64Mi", "96Mi"))
    experiment.write(CLAIM)

    assert check([NEW]) == EXIT_OK
    assert read_closing(capfd).endswith("measure the older ones again: - bundled: `lab summary .` has the command")


@pytest.mark.exhaustive
def test_a_pod_that_no_longer_starts_is_repeated_and_listed(node, runs, capfd):
    pods = json.loads(TEXTS["pods.json"])
    [status] = [pod["status"] for pod in pods["items"] if pod["metadata"]["name"] == "be"]
    status["phase"] = "Pending"
    status["containerStatuses"][0]["state"] = {"waiting": {"reason": "CreateContainerError", "message": "no such user"}}
    node.texts_by_version[NEW] = TEXTS | {"pods.json": json.dumps(pods)}
    Path("manifests/be.yaml").write_text(POD.replace("emp-burstable", "be"))

    check([NEW])
    closing = read_closing(capfd)
    assert (
        "No longer runs, or is evicted - Running → Pending, container main waits (CreateContainerError) be" in closing
    )
    assert "Message: no such user" in closing
    assert runs.versions.count(NEW) == 5


@pytest.mark.parametrize("hashes", [("f3a1c2d4", "a0b1c2d3"), ("a0b1c2d3", "f3a1c2d4")])
def test_builds_of_one_version_are_compared_in_the_typed_order(monkeypatch, hashes):
    monkeypatch.setattr(pairs, "plan_companion", lambda job, version, purpose: SimpleNamespace(version=version))
    lab = SimpleNamespace(store=SimpleNamespace(attempts=list))
    builds = []
    for digest, folder in zip(hashes, ("base/bin", "fix/bin"), strict=True):
        builds.append(SimpleNamespace(cell=Cell(distro="upstream", version=f"{OLD}+{digest}"), version=folder, lab=lab))

    planned, _ = pairs.plan_pairs(builds)
    assert [(pair.before.version, pair.now.version) for pair in planned] == [(OLD, "base/bin"), ("base/bin", "fix/bin")]


@pytest.mark.exhaustive
def test_a_node_that_fails_after_its_last_stage_is_not_run_again(experiment, runs, monkeypatch):
    add_experiment(experiment, "other")
    monkeypatch.setattr(running, "_get_exit_code", lambda job, code: EXIT_NODE)

    check([NEW])
    assert runs.folders == [".", "experiments/other"]
