"""A step that applies a load ends when that has taken its memory, and only such a change sets attempts apart."""

from dataclasses import replace

import pytest

from lab.results.identity.compare import compare, identify_plan
from lab.stages.common.contract import Options
from lab.workload_stages.steps.load_wait import select_loads
from lab.workload_stages.steps.stage import STAGE
from tests.helpers.preparation import build_context
from tests.stages.requests.cluster import FakeCluster
from tests.stages.requests.host import RecordingHost
from tests.stages.requests.installation import install, redirect_to
from tests.stages.requests.scenarios import START, UPSTREAM, run_steps

HEAP = "cases.web.memory_mib = 50"
KILLED = {"terminated": {"reason": "OOMKilled", "exitCode": 137}}
SEVERAL = """
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  initContainers: [{name: setup, image: a}, {name: proxy, image: a, restartPolicy: Always}]
  containers: [{name: app, image: a}, {name: idle, image: a}]
"""


def test_the_loads_of_containers_and_sidecars_are_awaited(tmp_path):
    cases = """[cases.web.load]
    setup = { memory_mib = 5, lives_s = 1 }
    proxy = { file_mib = 6 }
    app = { memory_mib = 7 }
    idle = { busy = 1, write_mib = 8 }"""
    experiment = run_steps(START, '{ name = "b", wait = "settled" }', cases=cases, manifests={"web.yaml": SEVERAL})
    loaded = experiment.load(tmp_path)

    assert select_loads(loaded, 1).keys() == {("web", "proxy"), ("web", "app")}
    assert select_loads(loaded, 2) == {}


@pytest.mark.parametrize(
    ("following", "is_awaited"),
    [
        ('wait = "killed 1"', False),
        ('wait = "evicting 1"', False),
        ('wait = "evicted 2"', False),
        ('after = "pod web restarted", delete = "web"', False),
        ('wait = "pod web Failed"', True),
        ('press = { available = "1Gi" }, until = "evicted 1"', True),
    ],
)
def test_a_kill_that_the_next_step_waits_for_is_left_to_it(tmp_path, following, is_awaited):
    experiment = run_steps(START, f'{{ name = "next", {following} }}', cases=HEAP).load(tmp_path)

    assert bool(select_loads(experiment, 1)) is is_awaited


def collect(folder, events):
    """Run a step whose load is over only if one of the events says so, and return its files."""
    experiment = run_steps('{ name = "start", apply = "web", deadline_s = 20 }', cases=HEAP).load(folder)
    host = RecordingHost(FakeCluster())
    host.cluster.are_loads_over = False
    files = {}
    with redirect_to(host):
        cluster = install(host, UPSTREAM, experiment, folder, user_access=False)
        for delay_s, event in events.items():
            host.cluster.clock.schedule(delay_s, lambda event=event: event(host.cluster))
        STAGE.collect(build_context(cluster, experiment, files.__setitem__, "steps", progress=print))
    return files


def end_container(cluster):
    cluster.pods["web"]["status"]["containerStatuses"][0] |= {"state": KILLED, "ready": False}


def restart_container(cluster):
    cluster.pods["web"]["status"]["containerStatuses"][0] |= {"lastState": KILLED, "restartCount": 1}


@pytest.mark.parametrize(
    "events",
    [
        pytest.param({8: lambda cluster: setattr(cluster, "are_loads_over", True)}, id="complete"),
        pytest.param({8: restart_container}, id="restarted"),
        pytest.param(
            {4: end_container, 8: lambda cluster: cluster.pods["web"]["status"].update(phase="Failed")}, id="failed"
        ),
    ],
)
def test_the_step_lasts_until_its_load_is_over_or_the_status_shows_its_end(tmp_path, events):
    files = collect(tmp_path, events)

    assert 8 <= float(files["1-duration.txt"]) < 10
    assert "1-unfinished-loads.txt" not in files


def test_at_the_deadline_the_step_names_its_load_and_goes_on(tmp_path):
    files = collect(tmp_path, {})

    assert float(files["1-duration.txt"]) == 20
    assert files["1-unfinished-loads.txt"] == "web/app\n"
    assert "1-problem.txt" not in files


def resize(resource, amount):
    return f'{{ name = "resize", resize = {{ pod = "db", limits = {{ {resource} = "{amount}" }} }} }}'


DB = '{ name = "db", apply = "db" }'
FRACTION = 'cases.db.limits.memory = "1.2Gi"'
WHOLE = 'cases.db.limits.memory = "1.5Gi"'


@pytest.mark.parametrize(
    ("steps", "cases", "expected"),
    [
        ([START], HEAP, ("script/pod_loads.py",)),
        (['{ name = "start", apply = "web", until = "5 s" }'], HEAP, ()),
        ([START], "cases.web = { busy = 1, write_mib = 5 }", ()),
        ([DB, resize("cpu", "1")], FRACTION, ("collect_version/fractional-limit",)),
        ([DB, resize("memory", "0.7Gi")], WHOLE, ("collect_version/fractional-limit",)),
        ([DB, resize("cpu", "0.5")], WHOLE, ()),
        ([DB], FRACTION, ()),
    ],
)
def test_only_the_steps_that_end_differently_get_another_stamp_which_is_no_edit(tmp_path, steps, cases, expected):
    experiment = run_steps(*steps, cases=cases).load(tmp_path)
    earlier = replace(
        STAGE,
        partial_versions=lambda _: {},
        extra_scripts=lambda _: tuple(name for name in STAGE.extra_scripts(experiment) if name != "pod_loads.py"),
    )
    plans = [identify_plan(stage.stamp(experiment, experiment.scripts, Options()), {}) for stage in (earlier, STAGE)]

    difference = compare(*plans)

    assert (difference.inputs, difference.release) == ((), expected)
