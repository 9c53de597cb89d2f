"""A feature gate that a version has locked is refused with that reason."""

import subprocess

import pytest

from lab.cli.main import main
from lab.core.model import Cell, Gate, UsageError
from lab.kubernetes.binaries.releases import KNOWN, KUBERNETES, Releases
from lab.kubernetes.features.locked_gates import LOCKED_GATES, check_not_locked
from lab.kubernetes.upstream.distribution import Upstream
from lab.rules.qos import FIX_GATE
from tests.conftest import NEWEST, ROOT, require_version

CANDIDATE = "v1.38.0-rc.0"
LOCKED = "Kubernetes has locked this feature gate to true"


def cell(version, gate):
    return Cell(distro="upstream", version=version, gates=(Gate.parse(gate),))


@pytest.fixture
def plan(tmp_path, monkeypatch, capfd):
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))

    def run(flags, folder=ROOT):
        code = main(["plan", str(folder), "--provider", "local", "--results", str(tmp_path / "out"), *flags.split()])
        return code, " ".join(capfd.readouterr().err.split())

    return run


@pytest.mark.parametrize(
    "flags",
    [
        f"--versions {CANDIDATE} --gate PodLevelResources=false",
        "--versions v1.39.2 --gate InPlacePodLevelResourcesVerticalScaling=false@kubelet",
        "--versions v1.38.0 --distro k3s --gate PodLevelResourcesFixDefaulting=false",
        f"--versions 1.37 --gate-leg v1.38.0:{FIX_GATE}=false",
        f"--versions {CANDIDATE} --path {FIX_GATE}=on,off",
        f"--path v1.37.1,{CANDIDATE} --gate {FIX_GATE}=false",
        "--versions 1.35 --gate InPlacePodVerticalScaling=false",
    ],
)
def test_a_plan_that_changes_a_locked_gate_is_refused(plan, flags):
    code, error = plan(flags)
    assert code == 2
    assert LOCKED in error
    assert "did you mean" not in error


@pytest.mark.matrix
@pytest.mark.parametrize("flags", ["--versions 1.34,1.37", "--versions 1.36 --distro k3s"])
def test_the_gate_of_the_fix_is_refused_on_a_release_without_it(plan, flags):
    code, error = plan(f"{flags} --gate {FIX_GATE}=false --quick")

    assert code == 2
    assert plan(f"--versions 1.34 --quick --gate-leg {error.rpartition('--gate-leg ')[2]}")[0] == 0


def test_a_locked_gate_in_the_kubelet_configuration_is_refused(plan, tmp_path):
    folder = tmp_path / "experiment"
    assert main(["new", str(folder)]) == 0
    with (folder / "manifests" / "cases.toml").open("a") as file:
        file.write("\n[kubelet.featureGates]\nPodLevelResources = false\n")
    code, error = plan("--versions v1.38.0 --distro k3s --quick", folder)
    assert code == 2
    assert LOCKED in error


@pytest.mark.parametrize(("component", "is_refused"), [("apiserver", False), ("kubelet", True)])
def test_a_gate_of_the_kubelet_concerns_only_its_own_upgrade(plan, tmp_path, component, is_refused):
    folder = tmp_path / "experiment"
    assert main(["new", str(folder)]) == 0
    with (folder / "manifests" / "cases.toml").open("a") as file:
        file.write(f'\n[[steps]]\nname = "upgrade"\nupgrade = {{ {component} = "v1.38.0" }}\n')
        file.write(f"\n[kubelet.featureGates]\n{FIX_GATE} = false\n")
    code, error = plan("--versions v1.37.1 --quick", folder)
    assert (code, LOCKED in error) == (2 if is_refused else 0, is_refused)


@pytest.mark.parametrize(
    ("version", "value"),
    [("v1.38.0", "true"), ("v1.37.9", "false"), ("v1.38.0-alpha.1", "false"), ("v1.38.0+0123abcd", "false")],
)
def test_the_table_refuses_only_what_it_knows(version, value):
    with pytest.raises(UsageError, match=LOCKED):
        check_not_locked([Gate.parse(f"{FIX_GATE}=false")], Cell(distro="upstream", version="v1.38.0"))
    allowed = cell(version, f"{FIX_GATE}={value}")
    check_not_locked(allowed.gates, allowed)


@pytest.fixture
def releases(cache, artifacts):
    return Releases(cache=cache, artifacts=artifacts, progress=print)


@pytest.mark.matrix("v1.37.1")
@pytest.mark.parametrize("version", [*KNOWN["upstream"], CANDIDATE])
def test_the_api_server_has_locked_the_gates_of_the_table(releases, version):
    require_version(version)
    values = LOCKED_GATES[str(Cell(distro="upstream", version=version).minor)]
    changes = ",".join(f"{name}={str(not value).lower()}" for name, value in values.items())
    argv = [releases.get(KUBERNETES, version)["kube-apiserver"], f"--feature-gates={changes}", "--version"]
    error = subprocess.run(argv, capture_output=True, text=True, timeout=120, check=False).stderr
    assert [name for name in values if f"cannot set feature gate {name} to" not in error] == []


@pytest.mark.exhaustive
def test_a_binary_is_asked_about_a_gate_that_its_help_omits(releases):
    upstream = Upstream(releases, {}, lambda: "amd64")
    assert upstream.prepare(cell(NEWEST, "InPlacePodVerticalScalingInitContainers=true"))
    with pytest.raises(UsageError, match=LOCKED):
        upstream.prepare(cell(NEWEST, "InPlacePodVerticalScalingInitContainers=false"))
    with pytest.raises(UsageError, match="has no feature gate MemoryQo; did you mean MemoryQoS"):
        upstream.prepare(cell(NEWEST, "MemoryQo=true"))
