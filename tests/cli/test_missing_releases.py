"""Versions that no release server has, and servers that do not answer."""

import socket

import pytest

from lab.cli.main import main
from lab.kubernetes.binaries import build
from lab.nodes.local.provider import LocalProvider
from tests.kubernetes.mirror import serve_mirror
from tests.nodes.cloud import TOKEN, Cloud, serving


def select_server(monkeypatch, url):
    for name in ("KUBERNETES", "K3S", "ETCD"):
        monkeypatch.setenv(f"LAB_{name}_MIRROR", url)


@pytest.fixture(autouse=True)
def mirror(experiment, tmp_path, monkeypatch):
    """An empty release server, and a machine that is ready but builds nothing."""
    monkeypatch.delenv("LAB_ARTIFACTS", raising=False)
    monkeypatch.setattr(LocalProvider, "run_preflight", lambda _: [])
    monkeypatch.setattr(LocalProvider, "prepare", lambda _: None)
    monkeypatch.setattr(build, "build_kubernetes", lambda *_: pytest.fail("a build started"))
    with serve_mirror(tmp_path / "mirror") as served:
        select_server(monkeypatch, served.env["LAB_KUBERNETES_MIRROR"])
        yield served


@pytest.fixture
def dead_server(mirror, monkeypatch):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        select_server(monkeypatch, f"http://127.0.0.1:{unused.getsockname()[1]}")
        yield


@pytest.fixture
def cloud(monkeypatch):
    account = Cloud()
    with serving(account) as url:
        monkeypatch.setenv("LAB_DIGITALOCEAN_API", url)
        monkeypatch.setenv("DIGITALOCEAN_TOKEN", TOKEN)
        yield account


@pytest.fixture
def lab(capfd):
    def run(command, code=0):
        actual = main(command.split())
        output = " ".join("".join(capfd.readouterr()).split())
        assert actual == code, output
        return output

    return run


@pytest.mark.matrix
@pytest.mark.parametrize("suffix", ["-eks-2d5f260", "-gke.1183000", "+rke2r1"])
@pytest.mark.parametrize(("distro", "label"), [("upstream", "v1.36.5"), ("k3s", "v1.36.5+k3s1")])
def test_the_version_of_a_vendor_means_its_release(lab, suffix, distro, label):
    output = lab(f"plan --versions v1.36.5{suffix} --distro {distro}")

    assert f"{label}: class" in output
    assert "without the vendor's patches" in output


@pytest.mark.parametrize(
    ("command", "version", "advice"),
    [
        ("run --versions 1.36,v1.37.11", "v1.37.11", "pass 1.37"),
        ("run --versions v1.43.12 --dry-run", "v1.43.12", "pass a known release"),
        ("plan --path 1.36,v1.37.11", "v1.37.11", "pass 1.37"),
    ],
)
def test_a_release_that_does_not_exist_gets_no_plan_and_no_build(lab, command, version, advice):
    output = lab(command, code=2)

    assert f"there is no release {version}" in output
    assert advice in output
    assert "roughly" not in output


def test_a_release_that_does_not_exist_rents_nothing(lab, cloud):
    output = lab("run --versions v1.37.11 --allow-from 127.0.0.1", code=2)

    assert "there is no release v1.37.11+k3s1" in output
    assert "Next:" not in output
    assert {method for method, *_ in cloud.calls} <= {"GET"}


@pytest.mark.parametrize("version", ["v1.36.5", "v1.36.2"])
def test_a_mirror_may_lack_a_release_that_is_known_to_exist(lab, version):
    assert "cannot confirm" not in lab(f"plan --versions {version}")


@pytest.mark.parametrize(
    "file", ["mirror/v1.37.11/bin/linux/amd64/kube-apiserver.sha256", "hyperkube-v1.37.11-linux-amd64"]
)
def test_a_newer_release_may_be_on_the_server_or_in_the_artifacts(lab, tmp_path, file):
    (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
    (tmp_path / file).touch()

    assert "cannot confirm" not in lab(f"plan --versions v1.37.11 --artifacts {tmp_path}")


def test_without_a_server_an_unknown_release_gets_a_warning(lab, dead_server):
    assert "cannot confirm that the release v1.43.12 exists" in lab("plan --versions v1.43.12")


def test_doctor_counts_the_builds_of_kubernetes(lab, dead_server, monkeypatch):
    monkeypatch.setattr("os.cpu_count", lambda: 2)
    monkeypatch.setattr(LocalProvider, "builds", lambda _: [("the kernel", 460.0)])

    output = lab("doctor")

    assert "all builds take about 18 min" in output
    assert output.endswith("First see the note on releases above.")


def test_doctor_says_that_k3s_has_no_other_source(lab, dead_server, cloud):
    assert "LAB_K3S_MIRROR" in lab("doctor --allow-from 127.0.0.1")


def test_doctor_needs_no_server_for_the_artifacts(lab, dead_server, tmp_path, monkeypatch):
    for version in ("v1.36.5", "v1.37.1"):
        (tmp_path / f"hyperkube-{version}-linux-amd64").touch()
    monkeypatch.setenv("LAB_ARTIFACTS", str(tmp_path))

    assert "releases" not in lab("doctor")
