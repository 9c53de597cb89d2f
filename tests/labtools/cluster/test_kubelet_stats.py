"""Parsers of the kubelet's statistics."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.model import ParseError
from labtools.cluster.kubelet_stats import (
    CadvisorCgroup,
    Throttling,
    find_cgroup,
    parse_cgroups,
    parse_working_sets,
    recover_weight,
)

COUNTS = st.integers(1, 1 << 50)
KEYS = st.sampled_from(["podRef", "uid", "containers", "name", "memory", "workingSetBytes"])
JSON = st.recursive(
    st.none() | st.floats() | KEYS, lambda inner: st.lists(inner) | st.dictionaries(KEYS, inner), max_leaves=8
)


def render(path, image="", suffix="", **metrics):
    labels = f"a={json.dumps(image)},id={json.dumps(path)},image={json.dumps(image)}"
    return "".join(f"container_{name}{{{labels}}} {value:.17e}{suffix}\n" for name, value in metrics.items())


def test_every_weight_is_recovered():
    assert [recover_weight(shares) for shares in (1522, 264, 512, 0)] == [59, 11, None, None]
    assert all(recover_weight(2 + (weight - 1) * 262142 // 9999) == weight for weight in range(1, 10001))


@given(st.text('id="\\{}, \n1'), st.sampled_from(["", " 1766660000000"]), COUNTS, COUNTS, COUNTS)
def test_values_survive_any_labels(image, suffix, quota, memory, periods):
    text = render(
        "/a", image, suffix, spec_cpu_shares=1522, spec_cpu_quota=quota, spec_cpu_period=100000,
        spec_memory_limit_bytes=memory, cpu_cfs_periods_total=periods, cpu_cfs_throttled_periods_total=1,
    )  # fmt: skip
    cgroup = parse_cgroups(text)["/a"]
    assert cgroup.files == {"cpu.weight": 59, "cpu.max": f"{quota} 100000", "memory.max": str(memory)}
    assert cgroup.throttling == Throttling(periods, 1)


@pytest.mark.parametrize(("value", "expected"), [(0, "max"), (float("nan"), None), (float("inf"), None)])
def test_missing_is_not_unlimited(value, expected):
    cgroup = parse_cgroups(render("/a", spec_cpu_shares=2, spec_memory_limit_bytes=value))["/a"]
    assert cgroup.files == {"cpu.weight": 1, "cpu.max": None, "memory.max": expected}


def test_shares_of_cgroup_v1_are_not_weights():
    cgroups = parse_cgroups(render("/a", spec_cpu_shares=1024) + render("/b", spec_cpu_shares=102))
    assert cgroups["/a"].files["cpu.weight"] is None


@given(st.permutations(["/pod1_2.slice", "/pod1_2.slice/crio-conmon-ab.scope", "/pod1_2.slice/crio-ab.scope"]))
def test_cgroups_are_identified_in_any_order(paths):
    cgroups = {path: CadvisorCgroup({"path": path}, None) for path in paths}
    found = [find_cgroup(cgroups, key) for key in ("1-2", "ab", "")]
    assert [cgroup and cgroup.files["path"] for cgroup in found] == [
        "/pod1_2.slice",
        "/pod1_2.slice/crio-ab.scope",
        None,
    ]


@given(st.dictionaries(st.text(), st.integers(0, 1 << 50)))
def test_working_sets_omit_containers_without_statistics(sizes):
    containers = [{"name": "new"}, {"name": "app", "memory": {"workingSetBytes": 5}}]
    pods = [
        {"podRef": {"uid": uid}, "memory": {"workingSetBytes": size}, "containers": containers}
        for uid, size in sizes.items()
    ]
    assert parse_working_sets(json.dumps({"pods": pods})) == {uid: {"": size, "app": 5} for uid, size in sizes.items()}


@given(JSON, JSON)
def test_a_malformed_summary_raises_only_parse_error(size, containers):
    pod = {"podRef": {"uid": "a"}, "memory": {"workingSetBytes": size}, "containers": containers}
    try:
        sizes = parse_working_sets(json.dumps({"pods": [pod]}))
    except ParseError:
        return
    assert all(isinstance(value, int) for value in sizes["a"].values())


def test_the_kills_of_a_container_include_those_in_the_cgroups_below_it():
    counts = {"/pod/crio-ab.scope": 0, "/pod/crio-ab.scope/container": 2, "/pod/crio-ab.scope2": 5}
    cgroups = parse_cgroups("".join(render(path, oom_events_total=count) for path, count in counts.items()))
    assert find_cgroup(cgroups, "ab").oom_events == 2
