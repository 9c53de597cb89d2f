"""The search for limits and its answer, on real rounds and on edited copies of them.

``cache`` is a program that slowly fills 180 MiB under a limit of 128Mi.
"""

import json
from types import SimpleNamespace

import pytest
import yaml

from lab.manifest.pods import make_pod_name
from lab.workload_stages.watch.parser import parse
from labtools.pods.finder import PodFinder
from labtools.pods.load import collect_workloads
from labtools.tryout.limits.choice import TrialOutcome
from labtools.tryout.limits.resources import apply_changes, list_changes
from labtools.tryout.limits.search import Search
from labtools.tryout.limits.state import SearchStatus
from labtools.tryout.limits.trials import Target
from labtools.tryout.output import images, limit
from labtools.tryout.rounds import POD_LEVEL, split_raw
from tests.helpers.raw import edit_pod, read_raw
from tests.labtools.manifests import open_input

API = Target("api-1", "api")
RESOURCES = {"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"cpu": "200m", "memory": "128Mi"}}


def read_rounds(name, count):
    raw = read_raw(f"tests/data/captures/limits/{name}")
    later = tuple(f"round-{number}-" for number in range(count + 1, 10))
    return {file: text for file, text in raw.items() if not file.startswith(later)}


def set_bounds(raw, **bounds):
    raw["search.json"] = json.dumps(json.loads(raw["search.json"]) | bounds)


def list_next_changes(raw):
    search = Search.replay(raw)
    return list_changes(search.rounds[0], search.limits, "api-1")


def add_leak(raw, file):
    records = [json.loads(line) for line in raw[file].splitlines()]
    for index, record in enumerate(records):
        if "used" in record:
            record["used"] += index * 100_000
    raw[file] = "\n".join(map(json.dumps, records))


@pytest.fixture
def show(tmp_path, capsys):
    """Return a function that prints the answer for the pod of ``cache``, and returns the exit code and the text."""
    spec = {"containers": [{"name": "api", "image": "api", "resources": RESOURCES}]}
    manifest = tmp_path / "api.json"
    manifest.write_text(json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "api"}, "spec": spec}))
    finder = PodFinder(open_input(manifest), "try")
    workloads = collect_workloads(finder, finder.stream(), "api.json")

    def print_answer(module, raw):
        reading = SimpleNamespace(raw=lambda: raw, observation=parse(raw), cell=SimpleNamespace(version="v1.37.1"))
        code = module.show(workloads, {make_pod_name(workloads[0]): "Pod api"}, {"watch": [reading]})
        return code, capsys.readouterr().out

    return print_answer


def get_last_paragraph(output):
    return " ".join(output.rpartition("\n\n")[2].split())


def test_a_fixed_need_ends_with_the_yaml_of_the_tested_limit(show):
    code, output = show(limit, read_rounds("cache", 3))
    assert code == 0
    assert (
        "survived 90 s with a memory limit of 256Mi. The margin is 39 % above its peak of 183 MiB"
        in get_last_paragraph(output)
    )
    assert "only the load that the pods generate themselves" in output
    [container] = yaml.safe_load(output.partition("write:")[2])["containers"]
    assert container["resources"] == {**RESOURCES, "limits": {"cpu": "200m", "memory": "256Mi"}}


def test_rising_memory_gets_one_longer_round():
    search = Search.replay(read_rounds("cache", 2))
    assert search.needs_round
    assert search.duration_s == 90
    assert search.targets[API].limit_mib == 256


def test_a_leak_gets_no_recommendation(show):
    raw = read_rounds("cache", 3)
    add_leak(raw, "round-3-memory-1.jsonl")
    code, output = show(limit, raw)
    assert code == 3
    assert "no limit is recommended for container api: its memory is still rising" in get_last_paragraph(output)
    assert "write:" not in output


def test_a_limit_that_was_not_tested_is_not_recommended(show):
    code, output = show(limit, read_rounds("cache", 1))
    assert code == 3
    assert "256Mi" not in output


@pytest.mark.parametrize(
    ("number", "ending"),
    [
        (1, "Add --find-limit to test higher limits."),
        (2, "Add --find-limit to test whether it levels off."),
        (3, "Pod api: ready for the "),
    ],
)
def test_without_the_flag_the_table_says_what_to_do(show, number, ending):
    rounds = split_raw(read_rounds("cache", 3))
    _, output = show(images, rounds[number - 1])
    assert ending in " ".join(output.split())
    assert ("still rising" in output) == (number == 2)


def test_pod_level_values_grow_with_those_of_a_container():
    raw = read_rounds("cache", 1)
    set_bounds(raw, pod_level=["api-1"])
    block = {"requests": {"memory": "128Mi"}, "limits": {"memory": "200Mi"}}
    fields = {"spec.resources": block, "spec.containers.0.resources.requests.memory": "128Mi"}
    edit_pod(raw, "pods-1.json", "api-1", fields)
    assert list_next_changes(raw) == {
        "api": {"requests": "256Mi", "limits": "256Mi"},
        POD_LEVEL: {"requests": "256Mi", "limits": "328Mi"},
    }


def test_containers_that_share_resources_through_an_anchor_change_separately():
    spec = {"containers": [{"name": "a", "resources": RESOURCES}, {"name": "b", "resources": RESOURCES}]}
    changed = apply_changes(spec, {"a": {"limits": "1Gi"}})
    assert [container["resources"]["limits"]["memory"] for container in changed["containers"]] == ["1Gi", "128Mi"]


def test_a_pod_level_request_without_a_limit_grows_too():
    raw = read_rounds("cache", 1)
    fields = {
        "spec.resources": {"requests": {"memory": "128Mi"}},
        "spec.containers.0.resources.requests.memory": "128Mi",
    }
    edit_pod(raw, "pods-1.json", "api-1", fields)
    assert list_next_changes(raw)[POD_LEVEL] == {"requests": "256Mi"}


def test_a_pod_level_limit_that_the_api_server_dropped_is_not_searched():
    raw = read_rounds("cache", 1)
    set_bounds(raw, pod_level=["api-1"])
    assert list(Search.replay(raw).targets) == [API]


def test_a_container_that_is_not_ready_yet_gets_one_longer_round():
    raw = read_rounds("cache", 2)
    edit_pod(raw, "round-2-pods-1.json", "api-1", {"status.containerStatuses.0.ready": False})
    search = Search.replay(raw)
    assert search.needs_round
    assert search.duration_s == 90


def test_a_change_of_the_class_is_named(show):
    raw = read_rounds("cache", 3)
    edit_pod(raw, "pods-1.json", "api-1", {"status.qosClass": "BestEffort"})
    assert "the QoS class is Burstable instead of BestEffort" in get_last_paragraph(show(limit, raw)[1])


def test_a_container_is_not_blamed_for_being_unready_when_the_round_ends_early():
    raw = read_rounds("cache", 2)
    edit_pod(raw, "round-2-pods-1.json", "api-1", {"status.containerStatuses.0.ready": False})
    raw["round-2-round.json"] = json.dumps({"duration_s": 30, "was_cut": True})
    search = Search.replay(raw)
    assert search.targets[API].trials[-1].outcome is TrialOutcome.UNDECIDED
    assert search.duration_s == 30


def test_a_rejected_pod_is_not_taken_for_one_that_ran_out_of_memory():
    raw = read_rounds("cache", 2)
    raw["round-2-pods-1.json"] = json.dumps({"items": []})
    assert Search.replay(raw).targets[API].status is SearchStatus.OTHER_PROBLEM


def test_missing_pressure_counters_are_named(show):
    assert "cannot tell whether it stalls on memory" in get_last_paragraph(show(limit, read_rounds("cache", 3))[1])
