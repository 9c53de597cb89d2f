"""Remote machines for the end-to-end tests: local nodes with the fake k3s, and a mock account that boots them."""

import json
import random
import re
import subprocess
import zipfile
from pathlib import Path

from lab.kubernetes.binaries.releases import Releases
from lab.nodes.contract import NodeOptions
from lab.nodes.host import find_free_ports, pack
from lab.nodes.local import image, machine, processes
from tests.e2e import bad_link
from tests.e2e.fake_control_plane import ControlPlane
from tests.helpers.link import Link
from tests.nodes.cloud import Cloud

K3S_MIB = 78
"""The size of k3s 1.37 (k3s-io/k3s#14509)."""
CLOUD_CONFIG = {"datasource_list": ["NoCloud"], "network": {"config": "disabled"}, "resize_rootfs": False}
# New droplets answer "No journal files were found" until journald restarts (digitalocean/marketplace-partners#68).
# A new machine ID at the first boot has that effect.
VENDOR_DATA = "#!/bin/sh\ntr -d - </proc/sys/kernel/random/uuid >/etc/machine-id\n"
# As a package update does. The kernel activates a page when it is read again, and the kubelet then counts it as used.
FILL_CACHE_EVERY_MINUTE = """\
truncate --size=1G /var/tmp/packages
systemd-run --quiet sh -c '
    while true; do
        for pass in 1 2 3; do dd if=/var/tmp/packages of=/dev/null bs=4M status=none; done
        sleep 60
    done'
"""


def publish_fake_k3s(folder: Path, *versions: str) -> Path:
    """Fill an artifacts folder with the fake as the k3s release of these versions.

    It is a zip application, so that it has the size of k3s and Python still reads only the script.
    """
    script = Path(__file__).with_name("fake_k3s.py").read_text()
    shebang = script.splitlines(keepends=True)[0]
    padding = random.Random(0).randbytes(K3S_MIB << 20)
    for version in versions:
        program = folder / f"{version}+k3s1" / "k3s"
        program.parent.mkdir()
        program.write_text(shebang)
        with zipfile.ZipFile(program, "a") as archive:
            archive.writestr("__main__.py", script)
            archive.writestr("padding", padding)
        program.chmod(0o755)
    return folder


class BootingCloud(Cloud):
    """An account whose droplets are local nodes that cloud-init configures.

    The file ``ports/ADDRESS`` has the loopback port of a droplet's SSH server, for
    tests/helpers/simulated_system/sitecustomize.py. ``crashes`` explains each droplet that had stopped before it was
    deleted, which the lab can only report as a lost connection.
    """

    def __init__(self, folder: Path, disk: image.NodeImage, linux: Path, releases: Releases) -> None:
        super().__init__()
        self.folder = folder
        self.disk = disk
        self.linux = linux
        self.releases = releases
        self.vendor_data = VENDOR_DATA
        self.on_boot = lambda machine_pid: None
        self.faults: list[bad_link.Fault] = []
        self.links: list[Link] = []
        self.on_link = lambda link: None
        self.ports = folder / "ports"
        self.ports.mkdir()
        self.booted: dict[str, tuple[Path, ControlPlane]] = {}
        self.crashes: list[str] = []
        self._running: dict[str, list[subprocess.Popen[bytes]]] = {}

    def get_address(self, droplet) -> str:
        return f"203.0.113.{droplet['id']}"

    def on_droplet_deleted(self, droplet) -> None:
        self._stop(str(droplet["id"]))

    def stop_all(self) -> None:
        for number in self.booted:
            self._stop(number)
        for link in self.links:
            link.close()

    def _stop(self, number: str) -> None:
        folder, control_plane = self.booted[number]
        if crash := machine.explain_exit(folder, self._running.pop(number, [])):
            self.crashes.append(crash)
        processes.kill_all(folder)
        control_plane.close()

    def on_droplet_created(self, droplet, request) -> None:
        folder = self.folder / f"droplet-{droplet['id']}"
        folder.mkdir()
        # The lab uploads only the fake's script, so the droplet's name has to select the binaries behind it.
        version = "v{}.{}.{}".format(*re.search(r"v(\d+)[.-](\d+)[.-](\d+)", request["name"]).groups())
        control_plane = ControlPlane(folder / "control-plane", self.releases, version)
        self.booted[str(droplet["id"])] = folder, control_plane
        (port,) = find_free_ports(1)
        link = Link(port)
        self.links.append(link)
        self.on_link(link)
        bad_link.inject(self.faults, link, control_plane)
        (self.ports / self.get_address(droplet)).write_text(str(link.port))
        keys = [self.resources["account/keys"][str(number)]["public_key"] for number in request["ssh_keys"]]
        data = {
            "user-data": request["user_data"],
            "vendor-data": self.vendor_data,
            "meta-data": json.dumps({"instance-id": droplet["id"], "public-keys": keys}),
        }
        texts, binaries = control_plane.list_files()
        texts |= {f"/var/lib/cloud/seed/nocloud/{name}": (text, 0o600) for name, text in data.items()}
        texts["/etc/cloud/cloud.cfg.d/99-test.cfg"] = (json.dumps(CLOUD_CONFIG), 0o600)
        with (folder / "seed.tar").open("wb") as seed:
            pack(seed, texts, binaries)
        options = NodeOptions(vcpus=droplet["vcpus"], memory_mib=droplet["memory"])
        running = machine.start_user_mode(folder, self.disk, port, options, self.linux)
        self._running[str(droplet["id"])] = running
        self.on_boot(running[0].pid)
