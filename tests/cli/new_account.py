"""A new account on the mock of DigitalOcean, and a simulated operating system."""

from types import SimpleNamespace

import pytest

from lab.nodes import preflight
from tests.nodes import cloud as mock

ALLOW = ["--allow-from", "198.51.100.4"]
RUN = ["run", "--preset", "article", "--stages", "class", "--quick"]
K3S = [f"{version}+k3s1" for version in ("v1.34.12", "v1.35.9", "v1.36.5", "v1.37.1")]


@pytest.fixture(autouse=True)
def cloud(tmp_path, monkeypatch):
    """An account with a limit of three droplets, and an empty cache."""
    account = mock.Cloud()
    # Cells run in other processes, with the real poll interval.
    vars(account).update(limit=3, lag=0, key_lag=0, create_delay=0, delete_delay=0)
    monkeypatch.chdir(tmp_path)
    for version in K3S:
        (tmp_path / f"k3s-{version}-linux-amd64").write_text("k3s")
    monkeypatch.setenv("LAB_ARTIFACTS", str(tmp_path))
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", mock.TOKEN)
    with mock.serving(account) as url:
        for name in ("DIGITALOCEAN_API", "K3S_MIRROR", "KUBERNETES_MIRROR", "ETCD_MIRROR"):
            monkeypatch.setenv(f"LAB_{name}", url)
        yield account
    assert not any(account.resources.values())


def read_output(capfd):
    return " ".join("".join(capfd.readouterr()).split())


def simulate(monkeypatch, system, machine):
    monkeypatch.setattr(preflight, "sys", SimpleNamespace(platform=system))
    monkeypatch.setattr(preflight, "platform", SimpleNamespace(machine=lambda: machine))
