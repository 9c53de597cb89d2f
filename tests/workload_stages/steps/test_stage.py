"""The steps stage: invalid steps are rejected before a node boots, and recreated pods are reported."""

import json
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from lab.core.model import Cell, UsageError, WaitTimeout
from lab.experiment import upgrade_path
from lab.experiment.loading import read_experiment
from lab.preparation.masks.masked_output import build_masker
from lab.results.store import Store
from lab.stages.common.contract import Setup
from lab.workload_stages.pod_history.timeline import VICTIM_PATTERN, Kind
from lab.workload_stages.steps import stage as steps
from lab.workload_stages.steps import upgrade, waits
from lab.workload_stages.steps.answers import ActionResult
from tests.conftest import ROOT
from tests.helpers.captures import read_tables

RESIZE = read_experiment(ROOT / "experiments" / "resize")


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        ({"apply": "guarantee"}, "unknown pod or object 'guarantee'"),
        ({"wait": "nod MemoryPressure"}, "cannot wait for"),
        ({"wait": "node"}, "cannot wait for"),
        ({"resize": {"pod": "burstable"}}, "no earlier step applies burstable"),
        ({"delete": "burstable"}, "no earlier step applies burstable"),
        ({"resize": {"pod": "guaranteed", "container": "app"}}, "available: main"),
        ({"press": {"available": "much"}}, "quantity"),
        ({"apply": "burstable", "until": "pod guarantee Running"}, "unknown pod guarantee"),
        ({"kubelet": {}}, "use --distro upstream"),
    ],
    ids=lambda value: str(value)[:40],
)
def test_an_invalid_step_is_rejected(step, expected):
    experiment = replace(RESIZE, step_tables=[{"name": "a", "apply": "guaranteed"}, {"name": "b", **step}])
    with pytest.raises(UsageError, match=f"cases.toml: step 'b': .*{expected}"):
        steps.STAGE.validate(Setup(experiment=experiment, cells=[Cell(distro="k3s", version="v1.36.5+k3s1")]))


def test_an_upgrade_reports_the_recreated_pods():
    folder = ROOT / "experiments" / "upgrade"
    attempt = Store(folder / "results").attempts(stage="steps")[-1]
    table = upgrade.format_upgrade_table(steps.parse(attempt.raw()), {})

    assert "Restarted or recreated: static-empty-block-node after kubelet v1.37.1, kubelet v1.36.5" in table
    assert "no-block after" not in table


def test_a_missing_raw_file_affects_only_its_own_step():
    raw = dict(Store(ROOT / "experiments" / "resize" / "results").attempts(stage="steps")[-1].raw())
    del raw["2-kernel.log"]
    views = steps.STAGE.view(steps.parse(raw))["steps"]

    assert [step["pods"] is None for step in views.values()][:3] == [False, True, False]


def test_a_step_that_did_not_run_has_no_api_response():
    raw = dict(Store(ROOT / "experiments" / "resize" / "results").attempts(stage="steps")[-1].raw())
    del raw["2-answer.json"]

    assert [step["message"] is None for step in steps.STAGE.view(steps.parse(raw))["steps"].values()][:3] == [
        False,
        True,
        False,
    ]


@pytest.mark.parametrize("has_no_effect", [True, False])
def test_the_state_of_a_step_says_whether_all_of_it_was_refused(has_no_effect):
    raw = dict(Store(ROOT / "experiments" / "resize" / "results").attempts(stage="steps")[-1].raw())
    answer = ActionResult(exit=1, text="denied", has_no_effect=has_no_effect)
    raw["2-answer.json"] = answer.serialize(build_masker(RESIZE))

    states = steps.STAGE.use.read_states(raw, steps.parse(raw))

    assert [state.has_no_effect for state in states.values()][:3] == [False, has_no_effect, False]


# --- captured output: a container over its memory limit, a policy, and an eviction ------------------------------------


@pytest.fixture
def raw():
    return {path.name: path.read_text() for path in (ROOT / "tests" / "data" / "captures" / "steps").iterdir()}


def view_steps(raw):
    return steps.STAGE.view(steps.parse(raw))["steps"]


def test_oom_kills_are_attributed_to_containers(raw):
    view = view_steps(raw)["too much"]

    assert view["killed"] == ("web", "web")
    assert view["killed_containers"] == ("web/proxy", "web/app")


def test_an_oom_kill_before_the_last_restart_is_attributed_by_restart_count(raw):
    """The pod list has only a container's last two IDs."""
    step = next(number for number in range(1, 9) if "oom-kill:" in raw[f"{number}-kernel.log"])
    victims = VICTIM_PATTERN.findall(raw[f"{step}-kernel.log"])
    raw[f"{step}-kernel.log"] = raw[f"{step}-kernel.log"].replace(victims[0][1], "f" * 64)

    def killed(**restarts):
        pods = json.loads(raw[f"{step}-pods.json"])
        [web] = [pod for pod in pods["items"] if pod["metadata"]["name"] == "web"]
        for key in ("containerStatuses", "initContainerStatuses"):
            for status in web["status"].get(key, []):
                status["restartCount"] = restarts.get(status["name"], 0)
        return view_steps({**raw, f"{step}-pods.json": json.dumps(pods)})["too much"]["killed_containers"]

    assert killed(proxy=3) == ("web/proxy", "web/app")
    assert killed(proxy=3, app=3) is None


def test_available_memory_is_that_of_its_own_step(raw):
    raw["2-available.txt"] = "MemAvailable:    3145728 kB\n"
    available = [step["available_mib"] for step in view_steps(raw).values()]

    assert available[:2] == [None, 3072]


def test_eviction_order_and_usage_come_from_the_kubelet_log(raw):
    snapshot = steps.parse(raw).steps["pressure"].snapshot

    assert [event.pod for event in snapshot.select(Kind.EVICTING)] == ["over-its-request", "asks-nothing", "blocked"]
    assert "main was using 410992Ki, request is 64Mi" in snapshot.select(Kind.EVICTING)[0].message
    assert snapshot.ranking == ("over-its-request", "asks-nothing", "blocked")


def test_a_pod_that_the_kubelet_chooses_twice_is_evicted_once(raw):
    raw["7-evictions.log"] *= 2

    assert len(steps.parse(raw).steps["pressure"].snapshot.select(Kind.EVICTING)) == 6
    assert view_steps(raw)["pressure"]["evicted"] == ("over-its-request", "asks-nothing", "blocked")


def test_evictions_are_unknown_without_the_kubelet_log(raw):
    del raw["7-evictions.log"]

    assert view_steps(raw)["pressure"]["evicted"] is None
    assert view_steps(raw)["pressure"]["pods"]["asks-nothing"]["reason"] == "Evicted"


def test_after_a_timeout_pods_are_shown_in_tables_but_hidden_from_claims(raw):
    raw["7-problem.txt"] = "gave up waiting for step pressure: evicted 4; last seen: evicted: asks-nothing\n"

    assert view_steps(raw)["pressure"]["pods"] is None
    cells = read_tables(steps, steps.parse(raw))
    (outcome,) = (text for key, text in cells.items() if (key[0], key[-1]) == ("pressure", "What happened"))
    assert (outcome, cells["pressure", "asks-nothing", "State"]) == ("did not finish", "Evicted")
    assert "pressure: gave up waiting" in " ".join(map(str, steps.notes(steps.parse(raw), {})))


def test_a_pod_stuck_for_a_known_reason_is_visible_to_claims(raw):
    raw["7-hangs.txt"] = "last seen: asks-nothing is being resized: Error: below current usage\n"

    assert view_steps(raw)["pressure"]["pods"] is not None
    assert "below current usage" in view_steps(raw)["pressure"]["hangs"]


# --- upgrade paths ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("path", "order"),
    [
        (("v1.36.5", "v1.37.1", "v1.36.5"), ["apiserver", "kubelet", "kubelet", "apiserver"]),
        (("v1.37.0-rc.1", "v1.37.0"), ["apiserver", "kubelet"]),
        (("v1.34.9", "v1.34.12"), ["apiserver", "kubelet"]),
        (("PodLevelResources=true", "PodLevelResources=false"), ["kubelet", "apiserver"]),
    ],
    ids=str,
)
def test_no_kubelet_is_ever_newer_than_its_api_server(path, order):
    all_steps = upgrade_path.add_upgrade_steps(RESIZE, path).steps

    assert [component for step in all_steps for component in step.upgrade or {}] == order


def test_the_table_names_the_component_that_was_upgraded():
    folder = ROOT / "experiments" / "old-kubelet"
    raw = dict(Store(folder / "results").attempts(stage="steps")[-1].raw())
    raw["plan.json"] = raw["plan.json"].replace('"old"', '"start"')

    assert "| API server v1.37.1 |" in upgrade.format_upgrade_table(steps.parse(raw), {})


# --- waiting ----------------------------------------------------------------------------------------------------------


ID = "0123456789abcdef" * 4


class Cluster:
    """A fake StageContext with one pod, whose restart count the test sets."""

    def __init__(self, statuses="containerStatuses") -> None:
        self.statuses = statuses
        self.cluster = MagicMock()
        self.restarts = 3
        self.log = ""

    def get_journal_cursor(self):
        return "c"

    def read_journal(self, cursor, *, unit):
        return self.log

    def list_pods(self):
        container = {"restartCount": self.restarts, "containerID": f"containerd://{ID}", "state": {"running": {}}}
        status = {"phase": "Running", self.statuses: [container]}
        return {"web": {"status": status}}


def test_a_restart_caused_by_the_step_ends_the_wait():
    cluster = Cluster()
    before = waits.Baseline.capture(cluster)
    with pytest.raises(WaitTimeout, match="web has restarted 0 times"):
        waits.wait_for(cluster, "a", "pod web restarted", before, 0)
    cluster.restarts += 1
    waits.wait_for(cluster, "a", "pod web restarted", before, 0)


def test_a_sidecar_restart_counts_as_a_restart_of_its_pod():
    cluster = Cluster(statuses="initContainerStatuses")
    before = waits.Baseline.capture(cluster)
    with pytest.raises(WaitTimeout, match="web has restarted 0 times"):
        waits.wait_for(cluster, "a", "pod web restarted", before, 0)
    cluster.restarts += 1
    waits.wait_for(cluster, "a", "pod web restarted", before, 0)


def test_a_container_keeps_running_after_a_single_process_is_oom_killed():
    cluster = Cluster()
    before = waits.Baseline.capture(cluster)
    cluster.log = (
        f"oom-kill:constraint=CONSTRAINT_MEMCG,task_memcg=/a/cri-containerd-{ID}.scope\nKilled process 7 (dd)\n"
    )
    waits.wait_for(cluster, "a", "killed 1", before, 0)
    cluster.log += f"Tasks in /a/cri-containerd-{ID}.scope are going to be killed due to memory.oom.group set\n"
    with pytest.raises(WaitTimeout, match=r"web .*still .*running"):
        waits.wait_for(cluster, "a", "killed 1", before, 0)
