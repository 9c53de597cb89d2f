"""A node and its control plane that report what they were started with, unless a test makes them deviate."""

import hashlib
import io
import json
import re
import tarfile
from dataclasses import dataclass
from pathlib import Path

from lab.core.model import CommandError
from lab.kubernetes.binaries.releases import Binaries
from lab.nodes.host import Completed
from tests.helpers.captures import load

FACTS = load("v1.37.1", "class")["node-facts.txt"]
KUBELET_CONFIGS = {
    "kubelet_start.sh": "/etc/lab/kubelet.json",
    "k3s_start.sh": "/var/lib/rancher/k3s/agent/etc/kubelet.conf.d/50-lab.conf",
}


def compute_checksum(version):
    return hashlib.sha256(version.partition("+")[0].encode()).hexdigest()


def get_binaries(_releases, _product, version):
    """Replaces ``Releases.get``."""
    return Binaries(folder=Path("/binaries", version), origin="download", sha256={"kubelet": compute_checksum(version)})


@dataclass
class FakeProcess:
    argv: list[str]
    returncode: int | None = None
    is_killed: bool = False

    @property
    def name(self):
        return Path(self.argv[0]).name

    def read_flag(self, name):
        for argument in self.argv:
            if argument.startswith(f"--{name}="):
                return argument.partition("=")[2]
        return ""

    def poll(self):
        return self.returncode

    def kill(self):
        self.is_killed = True

    def wait(self):
        assert self.is_killed, "this would wait forever"
        self.returncode = -9


class FakeMachine:
    """Stands for the node's Host, for this machine's processes and for the clock."""

    name = "node"

    def __init__(self):
        self.now_s = 0.0
        self.commands = []
        self.files = {}
        self.processes = []
        self.kubelet_flags = ()
        self._kubelet_version = "v1.37.1"
        self._kubelet_config = {}
        # The deviations:
        self.versions = {}
        self.kubelet_checksum = ""
        self.ignored_settings = set()
        self.ignoring_gates = set()
        self.unit_states = {}
        self.crashing = set()
        self.failing_programs = set()
        self.is_ready = True
        self.journal = "an entry\n"
        self.pods = []

    def sleep(self, seconds):
        # Long steps keep the tests of timeouts short.
        self.now_s += max(seconds, 10)

    def start_process(self, argv, *, folder, log, env, outlives=True):
        process = FakeProcess(argv)
        if process.name in self.crashing:
            process.returncode = 1
        log.write_text("panic: crashed\n" if process.name in self.crashing else "")
        self.processes.append(process)
        return process

    def list_running(self, name):
        return [process for process in self.processes if process.name == name and process.returncode is None]

    def put(self, files, *, mode):
        pass

    def run(self, command):
        self.commands.append(command)
        if command.argv[0] not in self.failing_programs:
            return Completed(exit_status=0, stdout=self._respond(command), stderr="", seconds=0)
        if command.check:
            raise CommandError(f"{command.argv[0]} failed")
        return Completed(exit_status=1, stdout="", stderr="", seconds=0)

    def _respond(self, command):
        match command.argv:
            case ("tar", *_):
                self._unpack(command.stdin)
            case ("sh", script, *arguments) if script.endswith("_start.sh"):
                self._start_kubelet(Path(script).name, arguments)
            case ("sh", script) if script.endswith("_facts.sh"):
                return self._render_facts()
            case ("systemctl", "show", "--property=ActiveState", "--value", *units):
                return "\n".join(self.unit_states.get(unit, "active") for unit in units)
            case ("journalctl", *_, "--show-cursor") if self.journal:
                return f"{self.journal}-- cursor: s=1\n"
            case ("journalctl", *_):
                return self.journal
            case ("stat", *_):
                return "4096 4000000 3000000"
            case ("curl", *_):
                return self._answer_as_kubelet()
            case ("env", *_, "get", "--raw", path):
                return self.answer_as("kube-apiserver", path)
            case ("env", *_, "get", "nodes,serviceaccounts", "-A", "-o", "json"):
                return json.dumps({"items": self._list_node_and_accounts()})
            case ("env", *_, "get", "pods", "-A", "-o", "json"):
                return json.dumps({"items": self.pods})
        return ""

    def _unpack(self, archive):
        with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
            for member in tar:
                self.files[f"/{member.name}"] = (tar.extractfile(member).read().decode(), member.mode)

    def _start_kubelet(self, script, arguments):
        text, _mode = self.files[KUBELET_CONFIGS[script]]
        self._kubelet_config = {"cgroupDriver": "systemd", **json.loads(text)}
        if arguments:
            self._kubelet_version = Path(arguments[0]).name
            self.kubelet_flags = tuple(arguments[1:])

    def _render_facts(self):
        version = self.versions.get("kubelet", self._kubelet_version)
        checksum = self.kubelet_checksum or compute_checksum(version)
        text = FACTS.replace("Kubernetes v1.37.1", f"Kubernetes {version}")
        text = re.sub("[0-9a-f]{64}", checksum, text)
        return text.replace("== end", f"== k3s\nk3s version {version}\n== end")

    def _answer_as_kubelet(self):
        config = {name: value for name, value in self._kubelet_config.items() if name not in self.ignored_settings}
        metrics = self._render_gates("kubelet", config.get("featureGates", {}))
        return json.dumps({"kubeletconfig": config}) + "\n" + metrics

    def answer_as(self, name, path):
        """Return the response of a control plane component. In k3s, it is not a process of this machine."""
        version = "v1.37.1"
        gates = {}
        for process in self.list_running(name):
            version = Path(process.argv[0]).parent.name
            for gate, value in re.findall(r"(\w+)=(\w+)", process.read_flag("feature-gates")):
                gates[gate] = value == "true"
        if path == "/version":
            return json.dumps({"gitVersion": self.versions.get("apiserver", version)})
        return self._render_gates(name.removeprefix("kube-"), gates)

    def _render_gates(self, component, gates):
        text = ""
        for name, enabled in gates.items():
            value = enabled and component not in self.ignoring_gates
            text += f'kubernetes_feature_enabled{{name="{name}",stage="BETA"}} {int(value)}\n'
        return text

    def _list_node_and_accounts(self):
        conditions = [
            {"type": "Ready", "status": str(self.is_ready)},
            {"type": "MemoryPressure", "status": "False"},
        ]
        items = [{"kind": "Node", "metadata": {"name": "node"}, "status": {"conditions": conditions}}]
        for namespace in ("lab", "kube-system"):
            items.append({"kind": "ServiceAccount", "metadata": {"name": "default", "namespace": namespace}})
        return items


class FakeApi:
    """Answers as the process that listens on the port of ``url``, and leaves objects to kubectl."""

    def __init__(self, machine, url):
        self._machine = machine
        self._port = url.rpartition(":")[2]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass

    def get(self, path, timeout_s=0):
        for process in self._machine.processes:
            if process.returncode is None and process.read_flag("secure-port") == self._port:
                return self._machine.answer_as(process.name, path)
        raise CommandError("connection refused")

    def list_objects(self, *args):
        return None

    def apply(self, manifest, field_manager):
        return False
