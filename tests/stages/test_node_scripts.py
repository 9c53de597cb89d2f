"""The node scripts on this machine: the shared library, the image, cgroups and signals."""

import contextlib
import hashlib
import io
import json
import os
import signal
import subprocess
import sys
import tarfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import psutil
import pytest

from lab.experiment.substitution.edited import IMAGE
from lab.kubernetes.contract import SANDBOX_IMAGE
from lab.nodes.host import Deadline, wait_until
from lab.parsers.lines import filter_by_kind, parse_records
from lab.rules import cgroups
from lab.stages import by_name
from tests.helpers.stored_files import find_files
from tests.stages.node_programs import BURSTABLE, ESCAPED, NAMES, NO_PROCESS, SCRIPTS, UID


def test_every_script_that_a_stage_names_exists():
    for stage in by_name.values():
        for name in stage.scripts:
            assert (SCRIPTS / name).is_file(), f"{stage.name} names {name}"


def test_the_scripts_import_only_the_standard_library_and_each_other():
    for path in find_files(SCRIPTS, "*.py"):
        lines = [line.split() for line in path.read_text().splitlines() if line.startswith(("import ", "from "))]
        imported = {tokens[1].split(".")[0] for tokens in lines}
        assert imported - set(NAMES) <= sys.stdlib_module_names, path.name


# --- labnode ----------------------------------------------------------------------------------------------------------


def test_emit_writes_one_whole_line_with_the_time(scripts, capsys, monkeypatch):
    monkeypatch.setattr(scripts.labnode.time, "time", lambda: 12.34567)
    scripts.labnode.emit("start", program="x", text="two\nlines", nothing=None)

    out = capsys.readouterr().out
    assert out == '{"kind": "start", "nothing": null, "program": "x", "t": 12.346, "text": "two\\nlines"}\n'


@pytest.mark.parametrize(
    ("text", "key", "value"),
    [
        ("usage_usec 12\nuser_usec 3", "usage_usec", 12),
        ("usage_usec 12\nuser_usec 3", "user_usec", 3),
        ("oom 5\noom_kill 0\noom_group_kill 7", "oom_kill", 0),
        ("oom_kill_x 1", "oom_kill", None),
        ("usage_usec", "usage_usec", None),
        ("usage_usec 1 2", "usage_usec", None),
        ("", "usage_usec", None),
        (None, "usage_usec", None),
    ],
)
def test_keyed_reads_a_flat_keyed_file(scripts, text, key, value):
    assert scripts.labnode.keyed(text, key) == value


def test_pairs_splits_only_at_the_first_equals_sign(scripts):
    assert scripts.labnode.pairs(["a=1", "url=https://x/?y=z", "empty="]) == {
        "a": "1",
        "url": "https://x/?y=z",
        "empty": "",
    }
    with pytest.raises(ValueError, match="length 1"):
        scripts.labnode.pairs(["no-value"])


def test_read_strips_the_trailing_newline(scripts, tmp_path):
    file = tmp_path / "cpu.max"
    file.write_text("max 100000\n")

    assert scripts.labnode.read(str(file)) == "max 100000"
    file.write_bytes(b"\xff\n")
    assert scripts.labnode.read(str(file)) == "\ufffd"


def test_read_returns_none_for_a_missing_file(scripts, tmp_path):
    (tmp_path / "file").write_text("")

    assert scripts.labnode.read(str(tmp_path / "absent")) is None
    assert scripts.labnode.read(str(tmp_path / "file" / "below-a-file")) is None
    assert scripts.labnode.read(f"/proc/{NO_PROCESS}/stat") is None
    assert scripts.labnode.read(str(tmp_path / "file")) == ""


@pytest.mark.parametrize(("number", "is_removed"), [(19, True), (95, True), (5, False), (13, False)])
def test_read_treats_a_cgroup_being_removed_as_missing_and_raises_other_errors(
    scripts, monkeypatch, number, is_removed
):
    def fail(path: str, errors: str) -> None:
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(scripts.labnode, "open", fail, raising=False)

    with contextlib.nullcontext() if is_removed else pytest.raises(OSError, match=os.strerror(number)):
        assert scripts.labnode.read("/sys/fs/cgroup/x") is None


@pytest.mark.parametrize(
    "path",
    [
        BURSTABLE,
        f"kubepods.slice/kubepods-pod{ESCAPED}.slice",
        f"kubepods/burstable/pod{UID}",
        f"kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-burstable.slice/kubelet-kubepods-pod{ESCAPED}.slice",
    ],
    ids=["burstable", "guaranteed", "cgroupfs", "kind"],
)
def test_a_pods_cgroup_is_found_by_its_uid_in_either_spelling(scripts, tree, path):
    tree("system.slice/containerd.service")
    tree("kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-podaaaa.slice/cri-containerd-1.scope")
    folder = tree(path)
    tree(f"{path}/cri-containerd-2.scope")

    assert scripts.labnode.pod_cgroup(UID) == folder


def test_a_pod_without_a_cgroup_is_none(scripts, tree):
    tree("kubepods.slice/kubepods-burstable.slice")
    tree(f"system.slice/pod{UID}")

    assert scripts.labnode.pod_cgroup(UID) is None


def test_containers_and_processes_of_a_pod(scripts, tree):
    pod = tree(BURSTABLE, cgroup_procs="")
    first = tree(f"{BURSTABLE}/cri-containerd-b.scope", cgroup_procs="31\n32")
    second = tree(f"{BURSTABLE}/cri-containerd-a.scope", cgroup_procs="41")
    tree(f"{BURSTABLE}/cri-containerd-a.scope/nested", cgroup_procs="42")

    assert scripts.labnode.container_cgroups(pod) == [second, first]
    assert sorted(scripts.labnode.processes(pod)) == [31, 32, 41, 42]
    assert scripts.labnode.processes(f"{pod}-gone") == []


def test_meminfo_of_this_machine_and_of_a_missing_key(scripts):
    assert scripts.labnode.meminfo_kib("MemTotal") > 0
    assert scripts.labnode.meminfo_kib("Mem") is None


def test_pod_memory_of_an_existing_and_a_deleted_pod(scripts, tree):
    cgroup = tree("a", memory_current="4096", memory_stat="anon 1\ninactive_file 512")
    bare = tree("b", memory_current="8192")

    assert scripts.labnode.pod_memory({"a": cgroup, "b": bare, "c": f"{bare}-gone"}) == {
        "a": {"current": 4096, "inactive_file": 512},
        "b": {"current": 8192, "inactive_file": None},
        "c": None,
    }


def summary(**pods: dict[str, Any] | None) -> dict[str, Any]:
    """Return a kubelet Summary API response (k8s.io/kubelet/pkg/apis/stats/v1alpha1)."""
    entries = []
    for name, memory in pods.items():
        entry = {"podRef": {"name": name, "namespace": "lab"}}
        if memory is not None:
            entry["memory"] = memory
        entries.append(entry)
    node = {"memory": {"time": "T0", "availableBytes": 7, "workingSetBytes": 8, "usageBytes": 9}}
    return {"node": node, "pods": entries}


def test_condense_keeps_working_sets_and_their_times(scripts):
    condensed = scripts.labnode.condense(summary(a={"time": "T1", "workingSetBytes": 5, "rssBytes": 4}, b=None, c={}))

    assert condensed == {
        "available": 7,
        "working_set": 8,
        "time": "T0",
        "pods": {"lab/a": 5, "lab/b": None, "lab/c": None},
        "times": {"lab/a": "T1", "lab/b": None, "lab/c": None},
    }


def test_condense_of_a_node_without_pods(scripts):
    assert scripts.labnode.condense({**summary(), "pods": None})["pods"] == {}


class Connection:
    """The part of an HTTPS connection that the summary reader uses."""

    def __init__(self, *answers: tuple[int, bytes] | Exception) -> None:
        self.answers = list(answers)

    def request(self, method: str, path: str) -> None:
        assert (method, path) == ("GET", "/stats/summary?only_cpu_and_memory=true")

    def getresponse(self) -> Any:
        answer = self.answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return SimpleNamespace(status=answer[0], read=lambda: answer[1])


def reader(scripts: SimpleNamespace, connection: Connection) -> Any:
    """Return a summary reader with an open connection, since its certificates exist only on a node."""
    instance = object.__new__(scripts.labnode.Summary)
    instance._connection = connection
    return instance


def test_the_summary_reader_returns_an_error_instead_of_statistics(scripts):
    body = json.dumps(summary(a={"workingSetBytes": 5})).encode()
    kept = reader(scripts, Connection((503, b"busy"), (200, body)))

    assert kept.read() == {"error": "status 503"}
    assert kept.read()["pods"] == {"lab/a": 5}


@pytest.mark.parametrize(
    ("answer", "error"),
    [
        (ConnectionResetError("gone"), "ConnectionResetError: gone"),
        ((200, b"no json"), "JSONDecodeError"),
        ((200, b"{}"), "KeyError: 'node'"),
    ],
)
def test_the_summary_reader_drops_a_connection_that_failed(scripts, answer, error):
    broken = reader(scripts, Connection(answer))

    assert broken.read()["error"].startswith(error)
    assert broken._connection is None


# --- oci_image --------------------------------------------------------------------------------------------------------

BUSYBOX = b"\x7fELF not really a program\n" * 40


def members(content: bytes) -> dict[str, tarfile.TarInfo]:
    with tarfile.open(fileobj=io.BytesIO(content)) as tar:
        return {member.name: member for member in tar}


def file_of(content: bytes, name: str) -> bytes:
    with tarfile.open(fileobj=io.BytesIO(content)) as tar:
        file = tar.extractfile(name)
        assert file is not None, name
        return file.read()


def test_the_images_depend_only_on_the_program(scripts):
    layout = scripts.oci_image.build_layout(BUSYBOX, ["sh", "ls"], "amd64")

    assert scripts.oci_image.build_layout(BUSYBOX, ["ls", "sh"], "amd64") == layout
    assert scripts.oci_image.build_layout(BUSYBOX + b"x", ["sh", "ls"], "amd64") != layout
    assert {member.mtime for member in members(layout).values()} == {0}


@pytest.mark.parametrize("arch", ["amd64", "arm64"])
def test_the_images_are_an_oci_layout_whose_digests_and_sizes_match(scripts, arch):
    content = scripts.oci_image.build_layout(BUSYBOX, ["sh"], arch)

    def read_blob(entry: dict[str, Any]) -> bytes:
        blob = file_of(content, "blobs/" + entry["digest"].replace(":", "/"))
        assert entry["digest"] == f"sha256:{hashlib.sha256(blob).hexdigest()}"
        assert entry["size"] == len(blob)
        return blob

    assert json.loads(file_of(content, "oci-layout")) == {"imageLayoutVersion": "1.0.0"}
    entrypoints = {}
    for entry in json.loads(file_of(content, "index.json"))["manifests"]:
        manifest = json.loads(read_blob(entry))
        config = json.loads(read_blob(manifest["config"]))
        [layer] = manifest["layers"]
        assert entry["mediaType"] == manifest["mediaType"] == "application/vnd.oci.image.manifest.v1+json"
        assert config["rootfs"] == {"type": "layers", "diff_ids": [layer["digest"]]}
        assert (config["os"], config["architecture"]) == ("linux", arch)
        entrypoints[entry["annotations"]["io.containerd.image.name"]] = config["config"]["Entrypoint"][0]
        read_blob(layer)
    assert entrypoints == {IMAGE: "/bin/sleep", SANDBOX_IMAGE: "/pause"}


def test_the_layer_contains_the_program_and_a_link_for_each_of_its_commands(scripts):
    content = scripts.oci_image.build_workload_layer(BUSYBOX, ["busybox", "sh", "tar", "["])
    entries = members(content)

    assert file_of(content, "bin/busybox") == BUSYBOX
    assert entries["bin/busybox"].mode == 0o755
    for applet in ("sh", "tar", "["):
        link = entries[f"bin/{applet}"]
        assert link.issym()
        assert link.linkname == "busybox"
    assert all(entries[name].isdir() for name in ("dev", "etc", "proc", "sys", "tmp"))


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_the_sandbox_program_reaps_children_and_exits_on_a_signal(scripts, tmp_path, number):
    path = tmp_path / "pause"
    architecture = scripts.oci_image.ARCHITECTURES[os.uname().machine]
    path.write_bytes(scripts.pause.build_executable(architecture))
    path.chmod(0o755)

    def wait_for(condition):
        wait_until("the sandbox program", lambda: (condition(), ""), Deadline.after(60), interval_s=0.02)

    with subprocess.Popen(["sh", "-c", 'sleep 600 >&- & echo $!; exec "$0"', path], stdout=subprocess.PIPE) as sandbox:
        try:
            child = int(sandbox.stdout.readline())
            process = psutil.Process(sandbox.pid)
            wait_for(lambda: process.name() == "pause" and process.status() == psutil.STATUS_SLEEPING)
            os.kill(child, signal.SIGKILL)
            wait_for(lambda: not psutil.pid_exists(child))
            sandbox.send_signal(number)
            assert sandbox.wait(60) == 0
        finally:
            sandbox.kill()


# --- pod_cgroups ------------------------------------------------------------------------------------------------------

FILES = {
    "cpu_weight": "4",
    "cpu_max": "50000 100000",
    "memory_max": "max",
    "memory_min": "0",
    "memory_low": "0",
    "memory_high": "max",
    "memory_swap_max": "max",
}


def test_pod_cgroups_reads_every_level_and_process_in_the_parsers_format(scripts, tree, capsys, monkeypatch):
    test_pid = os.getpid()
    tree("kubepods.slice", **{**FILES, "cpu_weight": "79"})
    tree("kubepods.slice/kubepods-burstable.slice", **FILES)
    tree(BURSTABLE, **FILES, cgroup_procs="")
    tree(f"{BURSTABLE}/cri-containerd-a.scope", cpu_weight="17", cgroup_procs=f"{test_pid}\n{NO_PROCESS}")
    monkeypatch.setattr(sys, "argv", ["pod_cgroups.py", f"there={UID}", "gone=11111111-0000"])

    assert scripts.pod_cgroups.main() == 0

    records = parse_records(capsys.readouterr().out, "pod-cgroups")
    levels = [(record["level"], record["pod"], record["path"]) for record in filter_by_kind(records, "level")]
    assert levels == [
        ("pod", "there", f"/{BURSTABLE}"),
        ("container", "there", f"/{BURSTABLE}/cri-containerd-a.scope"),
        ("parent", "", "/kubepods.slice"),
        ("parent", "", "/kubepods.slice/kubepods-burstable.slice"),
    ]
    assert cgroups.parse_qos_from_path(levels[0][2]) == "Burstable"
    files = [record["files"] for record in filter_by_kind(records, "level")]
    assert files[0] == {name.replace("_", "."): value for name, value in FILES.items()}
    assert files[0].keys() == cgroups.UNITS.keys()
    assert files[1] == {**dict.fromkeys(files[0]), "cpu.weight": "17"}
    assert files[2]["cpu.weight"] == "79"
    assert [(record["pod"], record["uid"]) for record in filter_by_kind(records, "absent")] == [
        ("gone", "11111111-0000")
    ]
    alive, ended = filter_by_kind(records, "process")
    assert (alive["pid"], alive["comm"]) == (test_pid, Path(f"/proc/{test_pid}/comm").read_text().strip())
    assert -1000 <= int(alive["oom_score_adj"]) <= 1000
    assert (ended["comm"], ended["cgroup"], ended["oom_score_adj"], ended["oom_score"]) == (None, None, None, None)


# --- pod_signal -------------------------------------------------------------------------------------------------------


def test_a_pod_is_stopped_and_continued(scripts, tree, child):
    tree(f"{BURSTABLE}/cri-containerd-a.scope", cgroup_procs=f"{child.pid}\n{NO_PROCESS}")

    assert scripts.pod_signal.send(UID, "STOP") == 1
    assert os.WIFSTOPPED(os.waitpid(child.pid, os.WUNTRACED)[1])
    assert scripts.pod_signal.send(UID, "CONT") == 1
    assert os.WIFCONTINUED(os.waitpid(child.pid, os.WCONTINUED)[1])


def test_a_missing_pod_gets_no_signal(scripts, tree):
    tree("kubepods.slice")

    assert scripts.pod_signal.send(UID, "STOP") == 0


def test_an_unsupported_signal_is_rejected(scripts, tree, child):
    tree(f"{BURSTABLE}/cri-containerd-a.scope", cgroup_procs=child.pid)

    with pytest.raises(KeyError):
        scripts.pod_signal.send(UID, "KILL")
    assert child.poll() is None


@pytest.mark.parametrize(("pids", "code"), [([], 1), ([NO_PROCESS], 1)])
def test_a_pod_without_a_process_is_an_error(scripts, tree, capsys, monkeypatch, pids, code):
    tree(BURSTABLE, cgroup_procs="\n".join(map(str, pids)))
    monkeypatch.setattr(sys, "argv", ["pod_signal.py", "CONT", UID])

    assert scripts.pod_signal.main() == code
    assert parse_records(capsys.readouterr().out, "pod-signal")[-1]["sent"] == 0
