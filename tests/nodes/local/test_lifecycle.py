"""The restrictions and the deletion of local nodes, with scripts in place of QEMU and User-Mode Linux."""

import io
import lzma
import os
import shutil
import signal
import tarfile
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.core.model import DiskFull, NodeError, UsageError
from lab.core.signals import interrupt_on_signal
from lab.nodes import artifacts, integrity
from lab.nodes.contract import NodeOptions
from lab.nodes.local import image, network, processes, system
from lab.nodes.local import provider as local

PROGRAM = f"""\
#!/bin/sh
case "$1" in
--version | --showconfig | create) echo 7.0 ;;
*) exec {shutil.which("sleep")} 60 ;;
esac
""".encode()
both_engines = pytest.mark.parametrize("engine", [local.KVM, local.USER_MODE])


class Connection:
    """A fake SSH connection to a kernel that has ignored the parameter psi=2."""

    def __init__(self, address, name, wait_booted):
        self.wait_booted = wait_booted
        self.is_closed = False

    def run(self, command):
        return SimpleNamespace(stdout='Unknown kernel command line parameters "psi=2", will be passed to user space.')

    def close(self):
        self.is_closed = True


@pytest.fixture
def started(monkeypatch):
    """The processes that the test has started for nodes."""
    children = []
    start = processes.start

    def start_and_record(*args, **options):
        children.append(start(*args, **options))
        return children[-1]

    monkeypatch.setattr(processes, "start", start_and_record)
    yield children
    for child in children:
        child.kill()
        child.wait()


@pytest.fixture
def engine():
    return local.USER_MODE


@pytest.fixture
def exported(tmp_path):
    """An artifacts folder with a kernel and ``vde_plug``."""
    folder = tmp_path / "artifacts"
    with artifacts.add(folder, "uml-v7-linux-amd64.xz") as path:
        path.write_bytes(lzma.compress(PROGRAM, preset=0))
    loader = tarfile.TarInfo(network.LOADER)
    loader.size = len(PROGRAM)
    loader.mode = 0o6777
    with artifacts.add(folder, network.VDEPLUG_ARCHIVE) as path, tarfile.open(path, "w:gz") as tar:
        tar.addfile(loader, io.BytesIO(PROGRAM))
    return folder


@pytest.fixture
def make_provider(tmp_path, monkeypatch, engine, exported, started):
    for name in local.TOOLS[local.KVM]:
        (tmp_path / name).write_bytes(PROGRAM)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("LAB_ACCEL", engine)
    monkeypatch.setattr(local, "SshHost", Connection)
    disk = image.cached(tmp_path / "cache")
    disk.folder.mkdir(parents=True)
    for name in ("disk.raw", "packages", "vmlinuz", "initrd"):
        (disk.folder / name).write_text(name)
    integrity.record_checksums(disk.folder)
    monkeypatch.setattr(local.kernel, "list_missing_features", lambda binary: ())
    return lambda **options: local.LocalProvider(tmp_path / "cache", exported, NodeOptions(**options), print)


def open_node(provider, keep=False):
    return provider.node("n", expires_s=time.time() + 3600, files={}, keep=lambda: keep)


def is_any_running(children):
    return any(child.poll() is None for child in children)


@both_engines
def test_an_error_in_the_block_deletes_the_node(make_provider, started):
    with pytest.raises(RuntimeError), open_node(make_provider()) as node:
        raise RuntimeError
    assert started
    assert not is_any_running(started)
    assert node.host.is_closed
    assert not node.folder.exists()


def test_a_kept_node_runs_until_it_is_deleted(make_provider, started):
    provider = make_provider()
    with open_node(provider, keep=True) as node:
        pass
    assert [record.is_left_over for record in provider.list_nodes()] == [False]
    provider.delete_node(node.id)
    assert [child.returncode for child in started] == [-signal.SIGKILL, -signal.SIGKILL]


def test_a_signal_does_not_stop_the_deletion(make_provider):
    with interrupt_on_signal(), open_node(make_provider()) as node:
        node.host.close = lambda: signal.raise_signal(signal.SIGTERM)
    assert not node.folder.exists()


def test_a_node_whose_kernel_ignored_a_parameter_is_neither_used_nor_kept(make_provider, started):
    provider = make_provider(kernel_parameters=("psi=2",))
    with pytest.raises(NodeError, match="does not support psi=2"), open_node(provider, keep=True):
        pytest.fail("the node must not start")
    assert not is_any_running(started)
    assert provider.list_nodes() == []


def test_the_machine_is_checked_again_before_the_boot(make_provider, monkeypatch):
    monkeypatch.setattr(system, "allows_execution", lambda _: False)
    with pytest.raises(UsageError, match="noexec"), open_node(make_provider()):
        pytest.fail("the node must not start")


def test_an_outdated_kernel_is_refused_when_it_is_prepared(make_provider, monkeypatch):
    monkeypatch.setattr(local.kernel, "list_missing_features", lambda binary: ("IPv6",))
    with pytest.raises(UsageError, match="is outdated, and lacks IPv6"):
        make_provider().prepare()


def test_only_the_owner_can_read_the_keys_of_a_node(make_provider):
    with open_node(make_provider()) as node, tarfile.open(node.folder / "seed.tar") as seed:
        assert node.folder.stat().st_mode & 0o777 == 0o700
        assert (node.folder / "seed.tar").stat().st_mode & 0o777 == 0o600
        assert [entry.mode for entry in seed] == [0o600, 0o600]


def test_user_mode_linux_is_confined_and_reachable_only_from_this_machine(make_provider, started):
    with open_node(make_provider()):
        plug, kernel = started
    assert "/tcpfwd=127.0.0.1:" in plug.args[-1]
    assert kernel.args[-1] == "hostfs=/dev/null"
    assert {"ubd0=disk.cow,disk.raw", "ubd1r=seed.tar", "con=null", "ssl=null"} <= set(kernel.args)


@pytest.mark.parametrize("engine", [local.KVM])
def test_qemu_is_reachable_only_from_this_machine(make_provider, started):
    with open_node(make_provider()):
        (qemu,) = started
    command_line = " ".join(qemu.args)
    assert "hostfwd=tcp:127.0.0.1:" in command_line
    assert "-monitor none" in command_line
    assert "file=seed.tar,format=raw,if=virtio,readonly=on" in command_line


def test_the_connection_waits_for_the_boot_and_reports_a_machine_that_exits(make_provider, started, monkeypatch):
    monkeypatch.setattr(local, "BOOT_S", 0)
    with open_node(make_provider()) as node:
        (node.folder / "console.log").write_text("Kernel panic")
        started[-1].kill()
        started[-1].wait()
        with pytest.raises(NodeError, match=r"exited during boot.*\nKernel panic"):
            node.host.wait_booted()


@pytest.mark.parametrize(("index", "log"), [(0, "network"), (1, "console")])
def test_the_error_about_a_process_that_has_ended_quotes_its_own_log(make_provider, started, index, log):
    with open_node(make_provider()) as node:
        for name in ("network", "console"):
            (node.folder / f"{name}.log").write_text(f"the last line of {name}.log")
        started[index].terminate()
        started[index].wait()
        quote = f"{log} output:\nthe last line of {log}.log"
        assert node.explain_exit().endswith(quote)
        with pytest.raises(NodeError, match=quote):
            node.host.wait_booted()


def test_a_process_has_its_own_session_and_no_variables_of_the_users_clusters(tmp_path, monkeypatch, started):
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "production"))
    processes.start(["env"], folder=tmp_path, log=tmp_path / "log").wait()
    assert "KUBECONFIG" not in (tmp_path / "log").read_text()
    child = processes.start(["sleep", "60"], folder=tmp_path, log=tmp_path / "log")
    assert os.getsid(child.pid) == child.pid


def test_a_damaged_vde_plug_is_replaced_without_special_permissions(tmp_path, exported):
    loader = Path(network.ensure(tmp_path, exported)[0])
    loader.write_text("damaged")
    network.ensure(tmp_path, exported)
    assert loader.read_bytes() == PROGRAM
    assert loader.stat().st_mode & 0o7777 == 0o755


def test_a_damaged_vde_plug_is_not_exported(tmp_path, exported):
    (exported / network.VDEPLUG_ARCHIVE).write_text("damaged")
    with pytest.raises(UsageError, match="does not match"):
        network.export(exported, tmp_path / "copy")


def test_an_export_replaces_the_previous_kernel(make_provider, tmp_path):
    previous = tmp_path / "copy" / "uml-v9+lab.0-linux-amd64.xz"
    previous.parent.mkdir()
    previous.touch()
    make_provider().export(previous.parent)
    (kernel,) = previous.parent.glob("uml-*")
    assert kernel.name.startswith("uml-v7.0+lab.")


@pytest.mark.parametrize(
    ("engine", "is_memory"), [(local.KVM, False), (local.USER_MODE, False), (local.USER_MODE, True)]
)
def test_a_node_knows_that_its_disk_or_its_memory_folder_was_full(make_provider, tmp_path, monkeypatch, is_memory):
    full = local.SHARED_MEMORY if is_memory else tmp_path / "cache"
    free_bytes = {}
    monkeypatch.setattr(shutil, "disk_usage", lambda path: SimpleNamespace(free=free_bytes.get(path, 1 << 40)))
    monkeypatch.setattr(system, "allows_execution", lambda _: True)

    def fill_and_fail(node):
        node.check_disks()
        free_bytes[full] = 0
        assert node.explain_full_disk()
        free_bytes.clear()
        raise NodeError("etcd exited")

    with pytest.raises(DiskFull, match=f"{full} ran full"), open_node(make_provider()) as node:
        fill_and_fail(node)
