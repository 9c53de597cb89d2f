"""Whole runs with k3s from a simulated Mac: on a droplet of a small local API, and on a host of one's own.

Both machines are local nodes, the droplet with cloud-init. k3s is a stand-in, so nothing of this counts as a result.
"""

from __future__ import annotations

import json
import shutil
import time
from pathlib import Path

import pytest

from lab.claims import history
from lab.kubernetes.pki import Pki
from lab.kubernetes.releases import ETCD, KNOWN, KUBERNETES, Releases
from lab.nodes.contract import NodeOptions
from lab.nodes.host import Command, find_free_ports, pack, put_texts
from lab.nodes.local import image, kernel, processes
from lab.nodes.local import provider as local
from lab.results.reading import read
from lab.results.store import Store
from tests.cli.conftest import POD
from tests.conftest import ROOT
from tests.nodes.cloud import TOKEN, Cloud, serving
from tests.platform_helper import run_lab

pytestmark = pytest.mark.e2e

VERSION = "v1.37.1"
STANDIN = "/opt/standin"
CLOUD_INIT = """
systemctl enable cloud-init-main cloud-init-local cloud-init-network cloud-config cloud-final
systemctl add-wants multi-user.target cloud-init.target
rm -r /etc/systemd/system/ssh.service.d
"""
SETTINGS = {"datasource_list": ["NoCloud"], "network": {"config": "disabled"}, "resize_rootfs": False}


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    """A folder of artifacts with the stand-in as a release."""
    folder = tmp_path_factory.mktemp("artifacts") / f"{VERSION}+k3s1"
    folder.mkdir()
    shutil.copy(ROOT / "tests" / "kubernetes" / "k3s_standin.py", folder / "k3s")
    return folder.parent


@pytest.fixture(scope="module")
def standin(cache, artifacts):
    """What the stand-in needs on its machine: small texts, and programs."""
    releases, keys = Releases(cache=cache, artifacts=artifacts, progress=print), Pki.make()
    texts = {
        **keys.texts,
        "admin.kubeconfig": keys.kubeconfig("https://127.0.0.1:6443", "admin"),
        "release": f"{VERSION}+k3s1",
    }
    programs = {
        "hyperkube": releases.get(KUBERNETES, VERSION)["kubelet"].resolve(),
        "etcd": releases.get(ETCD, KNOWN["etcd"])["etcd"],
    }
    return (
        {f"{STANDIN}/{name}": (text, 0o600) for name, text in texts.items()},
        {f"{STANDIN}/{name}": path for name, path in programs.items()},
    )


@pytest.fixture
def run(cache, release, tmp_path, monkeypatch):
    """A function that runs `lab run --quick` with more arguments and returns the verdicts."""
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("HOME", str(tmp_path))

    def measured(*words):
        argv = ["run", "--versions", VERSION, "--quick", "--artifacts", str(release)]
        run_lab("mac", *argv, "--results", tmp_path / "results", *words)
        found = Store(tmp_path / "results").attempts(quick=True)
        assert {each.environment.must_agree["control_plane"] for each in found} == {"in the k3s process"}
        assert all(each.environment.invalid_reasons for each in found), (
            "nothing that was measured on a stand-in may count"
        )
        return {
            verdict.claim: verdict.outcome.value
            for each in found
            for verdict in read(each, history.read(ROOT / "CLAIM.md")).verdicts
        }

    return measured


def test_a_host_of_ones_own_is_clean_afterwards(run, cache, artifacts, release, standin, tmp_path):
    texts, programs = standin
    provider = local.LocalProvider(cache, artifacts, NodeOptions(), print)
    with provider.node("own-host", expires_s=time.time() + 3600, files=programs, keep=lambda: False) as node:
        put_texts(node.host, texts)
        place = node.host.address
        (tmp_path / ".ssh").mkdir()
        shutil.copy(place.known_hosts, tmp_path / ".ssh" / "known_hosts")
        where = ("--host", f"root@{place.host}:{place.port}", "--identity", str(place.identity))

        verdicts = run(*where, "--stages", "class,quota", "--gate", "PodLevelResourcesFixKubeletQOSClass=false")

        assert verdicts["class-empty-block"] == verdicts["quota-empty-block"] == "HELD", "the gate took the fix away"

        config = f"Host vm\n HostName {place.host}\n Port {place.port}\n IdentityFile {place.identity}\n"
        (tmp_path / ".ssh" / "config").write_text(config)
        (tmp_path / "pod.yaml").write_text(POD)
        output = run_lab(
            "mac", "try", tmp_path / "pod.yaml", "--host", "vm", "--versions", VERSION, "--artifacts", release
        )
        assert "Burstable" in output
        assert "cpu.weight" in output
        left = node.host.run(Command(argv=("ls", "/opt/lab", "/etc/rancher", "/var/lib/rancher"), check=False))
        assert left.stdout == ""


class Machines(Cloud):
    """An account behind whose droplets are local nodes that know nothing but what cloud-init tells them."""

    def __init__(self, folder: Path, disk: image.Image, linux: Path, standin) -> None:
        super().__init__()
        self.folder, self.disk, self.linux, self.standin = folder, disk, linux, standin
        (self.port,) = find_free_ports(1)

    def answer(self, method, path, query, body):
        if (method, path) == ("POST", "droplets"):
            self.boot(body)
        if method == "DELETE" and path.startswith("droplets/"):
            processes.kill_all(self.folder)
        return super().answer(method, path, query, body)

    def boot(self, wanted):
        keys = [self.things["account/keys"][str(number)]["public_key"] for number in wanted["ssh_keys"]]
        texts, programs = self.standin
        told = {"user-data": wanted["user_data"], "meta-data": json.dumps({"instance-id": "1", "public-keys": keys})}
        seed = {f"/var/lib/cloud/seed/nocloud/{name}": (text, 0o600) for name, text in told.items()}
        seed["/etc/cloud/cloud.cfg.d/99-test.cfg"] = (json.dumps(SETTINGS), 0o600)
        with (self.folder / "seed.tar").open("wb") as out:
            pack(out, {**texts, **seed}, programs)
        local.start_user_mode(self.folder, self.disk, self.port, NodeOptions(), self.linux)


@pytest.fixture(scope="module")
def cloud_image(cache, tmp_path_factory):
    """The image of local nodes with cloud-init."""
    here = tmp_path_factory.mktemp("image") / "nodes"
    shutil.copytree(image.HERE, here)
    with (here / "rootfs/usr/local/sbin/lab-setup").open("a") as setup:
        setup.write(CLOUD_INIT)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(image, "HERE", here)
        patch.setattr(image, "PACKAGES", (*image.PACKAGES, "cloud-init"))
        return image.ensure(cache, print)


def test_a_droplet_is_gone_afterwards(run, cache, artifacts, cloud_image, standin, tmp_path, monkeypatch):
    cloud = Machines(tmp_path, cloud_image, kernel.ensure(cache, artifacts, print), standin)
    monkeypatch.setenv("LAB_TEST_SSH_PORT", str(cloud.port))
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", TOKEN)
    try:
        with serving(cloud) as url:
            monkeypatch.setenv("LAB_DIGITALOCEAN_API", url)
            verdicts = run("--stages", "class,quota", "--allow-from", "127.0.0.1", "--max-cost", "1")
    finally:
        processes.kill_all(tmp_path)
    assert verdicts["class-fixed"] == verdicts["quota-fixed"] == "HELD"
    assert not any(cloud.things.values()), "the account is empty again"
