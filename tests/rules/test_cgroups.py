import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.model import ParseError
from lab.rules.cgroups import (
    LINEAR,
    LOG_QUADRATIC,
    compute_cpu_max,
    compute_linear_weight,
    compute_log_quadratic_weight,
    compute_memory_max,
    compute_oom_score_adj,
    milli_cpu_to_shares,
    parse_qos_from_path,
    select_weight_formula,
)

CLASSES = ("Guaranteed", "Burstable", "BestEffort")
UID = "1f6b2c9e-3a4d-4a54-9c1b-0d7f6a2b9c10"
UID_ = UID.replace("-", "_")


@pytest.mark.parametrize(
    ("milli", "shares", "linear", "quadratic"),
    [
        (0, 2, 1, 1),
        (10, 10, 1, 4),
        (100, 102, 4, 17),
        (200, 204, 8, 29),
        (500, 512, 20, 59),
        (1000, 1024, 39, 100),
        (1100, 1126, 43, 108),
        (1600, 1638, 63, 145),
        (2000, 2048, 79, 174),
        (4000, 4096, 157, 303),
    ],
)
def test_known_weights(milli, shares, linear, quadratic):
    assert milli_cpu_to_shares(milli) == shares
    assert compute_linear_weight(shares) == linear
    assert compute_log_quadratic_weight(shares) == quadratic


def test_shares_are_clamped_at_both_ends():
    assert milli_cpu_to_shares(1) == 2
    assert milli_cpu_to_shares(2) == 2
    assert milli_cpu_to_shares(3) == 3
    assert milli_cpu_to_shares(256_000) == 262144
    assert milli_cpu_to_shares(10**9) == 262144


@pytest.mark.parametrize("formula", [compute_linear_weight, compute_log_quadratic_weight])
def test_weight_bounds(formula):
    assert [formula(shares) for shares in (1, 2, 262144, 10**7)] == [1, 1, 10000, 10000]


@given(st.integers(2, 262143))
def test_weights_never_fall_as_shares_grow_and_stay_in_range(shares):
    for formula in (compute_linear_weight, compute_log_quadratic_weight):
        assert 1 <= formula(shares) <= formula(shares + 1) <= 10000


@pytest.mark.parametrize(
    ("version", "name"),
    [
        ("1.1.12", "linear"),
        ("1.2.0", "linear"),
        ("1.2.9", "linear"),
        ("1.3.0", "linear"),
        ("1.3.1", "linear"),
        ("1.3.2", "log-quadratic"),
        ("v1.3.4", "log-quadratic"),
        ("1.3.10", "log-quadratic"),
        ("1.4.0", "log-quadratic"),
        ("1.4.0-rc.1", "log-quadratic"),
        ("1.10.0", "log-quadratic"),
        ("2.0.0", "log-quadratic"),
        ("1.1.5+ds1", "linear"),
        ("runc version 1.3.3\ncommit: v1.3.3-0-gd842d771\nspec: 1.2.1\n", "log-quadratic"),
        ("runc version 1.3.1\ncommit: v1.3.3-0-gd842d771\nspec: 1.2.1\n", "linear"),
    ],
)
def test_formula_by_runc_version(version, name):
    assert select_weight_formula(version).name == name


@pytest.mark.parametrize(
    "version", ["", "1.3", "latest", "crun version 1.23.1", "x1.3.2", "1.3.2.1", "1.3.x", "unknown"]
)
def test_unreadable_runc_version(version):
    with pytest.raises(ParseError, match="runc"):
        select_weight_formula(version)


def test_the_two_formulas_differ_for_the_article():
    assert (LINEAR.weight(102), LOG_QUADRATIC.weight(102)) == (4, 17)


@pytest.mark.parametrize(
    ("limit", "text"),
    [
        (0, "max 100000"),
        (1, "1000 100000"),
        (10, "1000 100000"),
        (11, "2000 100000"),
        (125, "13000 100000"),
        (4096, "410000 100000"),
        (200, "20000 100000"),
        (500, "50000 100000"),
        (1000, "100000 100000"),
        (2500, "250000 100000"),
    ],
)
def test_cpu_max(limit, text):
    assert compute_cpu_max(limit) == text


@pytest.mark.parametrize(
    ("limit", "text"),
    [
        (0, "max"),
        (256 * 2**20, "268435456"),
        (4096, "4096"),
        (4097, "4096"),
        (100_000_000, "99999744"),
    ],
)
def test_memory_max_is_whole_pages(limit, text):
    assert compute_memory_max(limit) == text


CAPACITY = 4_009_980 * 1024


@pytest.mark.parametrize(
    ("qos", "request_bytes", "adjust"),
    [
        ("Guaranteed", 256 * 2**20, -997),
        ("Guaranteed", 0, -997),
        ("BestEffort", 0, 1000),
        ("BestEffort", 256 * 2**20, 1000),
        ("Burstable", 256 * 2**20, 935),
        ("Burstable", 0, 999),
        ("Burstable", CAPACITY // 1000 - 1, 999),
        ("Burstable", CAPACITY // 1000 + 1, 999),
        ("Burstable", CAPACITY // 500 + 1, 998),
        ("Burstable", CAPACITY // 2, 500),
        ("Burstable", CAPACITY, 3),
        ("Burstable", CAPACITY * 2, 3),
        ("Burstable", CAPACITY * 996 // 1000, 5),
        ("Burstable", CAPACITY * 998 // 1000, 3),
    ],
)
def test_oom_score_adj(qos, request_bytes, adjust):
    assert compute_oom_score_adj(qos, request_bytes, CAPACITY) == adjust


@pytest.mark.parametrize(
    ("qos", "pod"),
    [
        ("Guaranteed", f"kubepods.slice/kubepods-pod{UID_}.slice"),
        ("Burstable", f"kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod{UID_}.slice"),
        ("BestEffort", f"kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-pod{UID_}.slice"),
        # kind gives the kubelet its own cgroup root.
        ("Guaranteed", f"kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-pod{UID_}.slice"),
        ("BestEffort", "kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-besteffort.slice/"
                       f"kubelet-kubepods-besteffort-pod{UID_}.slice"),
        ("Guaranteed", f"kubepods/pod{UID}"),
        ("Burstable", f"kubelet/kubepods/burstable/pod{UID}"),
    ],
)  # fmt: skip
def test_the_class_of_a_pod_is_read_from_its_path(qos, pod):
    container = f"{pod}/cri-containerd-0abc.scope"
    for path in (pod, "/" + pod, f"0::/{pod}", f"0::/{container}\n", f"/sys/fs/cgroup/{container}/"):
        assert parse_qos_from_path(path) == qos


@pytest.mark.parametrize(
    "path",
    [
        "",
        "/",
        "0::/",
        "/system.slice/k3s.service",
        "/kubepods.slice",
        "/kubepods",
        "/kubelet.slice/kubelet-kubepods.slice",
        "0::/../cri-containerd-0abc.scope",
        f"/kubepods.slice/kubepods-burstable.slice/kubepods-besteffort-pod{UID_}.slice",
        f"/kubepods.slice/kubepods-burstable.slice/kubepods-pod{UID_}.slice",
        f"/kubepods.slice/kubelet-kubepods-burstable.slice/kubelet-kubepods-burstable-pod{UID_}.slice",
        f"/kubepods-burstable.slice/kubepods-burstable-pod{UID_}.slice",
        f"/kubepods.slice/kubepods-pod{UID_}",
        "/kubepods/burstable/system",
        "/notkubepods/burstable/pod1",
        "/kubepods/other/pod1",
    ],
)
def test_paths_without_a_class(path):
    assert parse_qos_from_path(path) is None


def test_innermost_node_decides():
    outer = f"kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-pod{UID_}.slice"
    inner = (
        "kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-burstable.slice/kubelet-kubepods-burstable-pod1_2.slice"
    )
    assert parse_qos_from_path(f"/{outer}/cri-containerd-1.scope/{inner}/cri-containerd-2.scope") == "Burstable"
    assert parse_qos_from_path(f"/{outer}/cri-containerd-1.scope/kubepods/pod7/x") == "Guaranteed"
