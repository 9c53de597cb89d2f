"""Selecting and building the User-Mode Linux kernel. The builds use a miniature source package."""

import lzma
import re
import shutil
import subprocess
from unittest.mock import Mock

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_NODE, DiskFull, NodeError, UsageError
from lab.nodes import integrity
from lab.nodes.contract import NodeOptions
from lab.nodes.local import debian, kernel
from lab.nodes.local.provider import LocalProvider
from lab.nodes.preflight import require

needs_tools = pytest.mark.skipif(
    not all(map(shutil.which, ["dpkg-deb", "gcc", "make", "patch", "xz"])), reason="needs the kernel's build tools"
)

MAKEFILE = """\
$(if $(word 2,$(CURDIR)),$(error the source directory cannot contain spaces))
allnoconfig:
\tmkdir $(O); grep -v -e RENAMED -e =n $(KCONFIG_ALLCONFIG) >$(O)/.config; echo CONFIG_FORCED=y >>$(O)/.config
arch/um/os-Linux/ linux:
\t$(CC) -o $(O)/linux main.c
arch/um/kernel/ fs/open.o:
"""
ORIGINAL = "int main() { return 1; }"
PATCHED = "int main() { return 2; }"


def write_files(folder, texts):
    for name, text in texts.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


@pytest.fixture
def recipe(tmp_path, monkeypatch):
    control = "Package: linux-source\nVersion: 1\nArchitecture: all\n"
    write_files(tmp_path, {"linux/Makefile": MAKEFILE, "linux/main.c": f"{ORIGINAL}\n", "deb/DEBIAN/control": control})
    pack = "mkdir -p deb/usr/src; tar cJf deb/usr/src/linux-source-1.tar.xz linux; chmod -R 755 deb; dpkg-deb -b deb"
    package = tmp_path / "linux-source-1_1-1_all.deb"
    subprocess.run(["sh", "-ec", f"{pack} {package.name}"], cwd=tmp_path, check=True)
    monkeypatch.setattr(kernel, "HERE", shutil.copytree(kernel.HERE, tmp_path / "the recipe"))
    monkeypatch.setattr(kernel, "TOOLS", {})
    monkeypatch.setattr(kernel, "fetch_package", lambda *_: package)
    return kernel.HERE


def test_a_locally_built_kernel_is_preferred_to_one_of_an_earlier_version(tmp_path):
    (tmp_path / "uml-v7.2.12-linux-amd64.xz").touch()
    assert kernel.find(tmp_path, tmp_path)[1] == tmp_path / "uml-v7.2.12-linux-amd64.xz"

    built, _ = kernel.find(tmp_path, None)
    built.parent.mkdir()
    built.touch()

    assert kernel.find(tmp_path, tmp_path) == (built, None)


@pytest.mark.matrix
@needs_tools
@pytest.mark.parametrize(
    ("old", "new", "status", "problems"),
    [(ORIGINAL, PATCHED, 2, []), ("other", PATCHED, 1, ["applies"]), (ORIGINAL, "not C", 1, ["compiles"])],
)
def test_an_unusable_patch_is_reported_and_left_out(tmp_path, recipe, old, new, status, problems):
    (recipe / "kernel.patch").write_text(f"--- a/main.c\n+++ b/main.c\n@@ -1 +1 @@\n-{old}\n+{new}\n")
    messages = []

    binary = kernel.ensure(tmp_path / "my cache", None, messages.append)

    assert subprocess.run([binary], check=False).returncode == status
    assert re.findall(r"kernel\.patch no longer (\w+)", "\n".join(messages)) == problems
    (untested,) = debian.list_untested(kernel.locate_packages(binary))
    assert untested.startswith("linux-source 1-1 (tested: ")


@pytest.mark.matrix
@needs_tools
@pytest.mark.parametrize(("old", "ending"), [(ORIGINAL, ""), ("other", "-unpatched")])
def test_the_release_names_the_recipe_and_a_missing_patch(tmp_path, recipe, monkeypatch, old, ending):
    before = kernel.predict_release()
    (recipe / "kernel.patch").write_text(f"--- a/main.c\n+++ b/main.c\n@@ -1 +1 @@\n-{old}\n+{PATCHED}\n")
    run_step = kernel._run_step
    configured = []

    def record_configuration(folder, log, step, *args):
        if step == "compile":
            configured.append((folder / "obj/.config").read_text())
        run_step(folder, log, step, *args)

    monkeypatch.setattr(kernel, "_run_step", record_configuration)
    kernel.ensure(tmp_path, None, print)

    version, _, suffix = kernel.predict_release().partition("-")
    assert kernel.predict_release() != before
    assert debian.TESTED["linux-source"].startswith(f"{version}-")
    assert f'CONFIG_LOCALVERSION="-{suffix}{ending}"' in configured[0]


@needs_tools
def test_options_that_kconfig_changes_stop_the_build(tmp_path, recipe):
    (recipe / "node.config").write_text("CONFIG_ON=y\nCONFIG_OFF=n\nCONFIG_RENAMED=y\nCONFIG_FORCED=n\n")

    with pytest.raises(NodeError, match="does not accept CONFIG_RENAMED=y, CONFIG_FORCED=n from"):
        kernel.ensure(tmp_path, None, print)

    assert not kernel.find(tmp_path, None)[0].exists()


@pytest.mark.matrix
@needs_tools
@pytest.mark.parametrize(
    ("start", "precompiled"),
    [("", True), ("#define pr_fmt(x) 1", True), ("#define DEBUG", False), ("char from_header;", False)],
)
def test_precompiled_headers_are_used_unless_the_file_configures_or_contradicts_them(tmp_path, start, precompiled):
    files = {f"{name}.h": "" for name in ("linux/module", "linux/syscalls", "linux/blkdev", "linux/swap")}
    files["net/tcp.h"] = "#define pr_fmt(x) x\n#define NAME KBUILD_MODNAME\nint from_header, only_in_header;\n"
    files["src/fs/open.c"] = ""
    files["src/net/udp.c"] = f"{start}\n#include <linux/module.h>\nchar name[] = KBUILD_MODNAME;\n"
    write_files(tmp_path, files)
    script = shutil.copy(kernel.HERE / "kernel-cc.sh", tmp_path)

    for name in ("fs/open", "net/udp"):
        flags = ["-I.", "-include", "linux/swap.h", f'-DKBUILD_MODNAME="module {name}"', "-c", "-o", "out.o"]
        subprocess.run(["sh", script, *flags, tmp_path / f"src/{name}.c"], cwd=tmp_path, check=True)

    compiled = (tmp_path / "out.o").read_bytes()
    assert b"module net/udp" in compiled
    assert (b"only_in_header" in compiled) == precompiled


def test_the_features_that_a_kernel_lacks_are_named(tmp_path):
    binary = tmp_path / "linux"

    def list_missing(*removed):
        lines = (kernel.HERE / "node.config").read_text().splitlines()
        enabled = [line for line in lines if not line.endswith("=n")]
        remaining = [line for line in enabled if line.partition("=")[0] not in removed]
        (tmp_path / "config").write_text("\n".join(remaining))
        binary.write_text(f'#!/bin/sh\n[ "$1" = --showconfig ] && cat "{tmp_path}/config"')
        binary.chmod(0o755)
        return kernel.list_missing_features(binary)

    assert list_missing() == ()
    assert list_missing("CONFIG_IPV6", "CONFIG_IP_NF_TARGET_REJECT") == ("IPv6", "the netfilter modules of kube-proxy")


def test_missing_tools_stop_the_build_before_the_download(tmp_path, monkeypatch):
    monkeypatch.setattr(kernel, "TOOLS", {str(tmp_path / "gcc"): "gcc"})
    monkeypatch.setattr(kernel, "fetch_package", lambda *_: pytest.fail("the source was downloaded"))
    with pytest.raises(UsageError, match="apt-get install gcc"):
        kernel.ensure(tmp_path, None, print)


def test_a_build_starts_a_new_log(tmp_path, monkeypatch):
    def fail(*_):
        raise NodeError("no mirror")

    binary, _ = kernel.find(tmp_path, None)
    log = binary.with_suffix(".log")
    write_files(log.parent, {log.name: "an earlier failure"})
    monkeypatch.setattr(kernel, "TOOLS", {})
    monkeypatch.setattr(kernel, "fetch_package", fail)
    with pytest.raises(NodeError, match="no mirror"):
        kernel.ensure(tmp_path, None, print)
    assert not log.exists()


def cache_kernel(cache, release):
    binary, _ = kernel.find(cache, None)
    write_files(binary.parent, {binary.name: f"#!/bin/sh\necho {release}\n"})
    binary.chmod(0o755)
    integrity.record_checksums(binary)
    return binary


@pytest.fixture
def fetch(tmp_path, monkeypatch):
    """Run `lab fetch` for the kernel alone."""
    monkeypatch.setenv("LAB_CACHE", str(tmp_path))
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    monkeypatch.setattr("lab.cli.fetch.make_cells", lambda *_: ())
    monkeypatch.setattr("lab.cli.fetch.build_missing", Mock())
    monkeypatch.setattr(LocalProvider, "require_ready", Mock())
    monkeypatch.setattr(LocalProvider, "prepare", Mock())
    return lambda: main(["fetch", "v1.37.1"])


@needs_tools
def test_fetch_replaces_an_unpatched_kernel(tmp_path, recipe, fetch):
    (recipe / "kernel.patch").write_text(f"--- a/main.c\n+++ b/main.c\n@@ -1 +1 @@\n-{ORIGINAL}\n+{PATCHED}\n")
    binary = cache_kernel(tmp_path, "7.3.1-node-lab-01234567-unpatched")

    assert fetch() == 0

    assert subprocess.run([binary], check=False).returncode == 2
    assert integrity.is_usable(binary)


@needs_tools
@pytest.mark.parametrize("cause", ["no longer applies", "no mirror"])
def test_fetch_keeps_an_unpatched_kernel_that_it_cannot_improve(tmp_path, recipe, fetch, monkeypatch, capsys, cause):
    if cause == "no mirror":
        monkeypatch.setattr(kernel, "fetch_package", Mock(side_effect=NodeError(cause)))
    cache_kernel(tmp_path, "7.3.1-node-lab-01234567-unpatched")

    assert fetch() == 0

    assert re.search(f"the unpatched kernel stays in use: .*{cause}", capsys.readouterr().err)
    assert kernel.is_built_unpatched(tmp_path)


def test_fetch_does_not_build_a_patched_kernel_again(tmp_path, fetch, monkeypatch):
    monkeypatch.setattr(kernel, "fetch_package", lambda *_: pytest.fail("the source was downloaded"))
    cache_kernel(tmp_path, kernel.predict_release())
    assert fetch() == 0


def test_the_checks_say_how_to_replace_an_unpatched_kernel(tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    cache_kernel(tmp_path, "7.3.1-node-lab-01234567-unpatched")
    checks = LocalProvider(tmp_path, None, NodeOptions(), print).checks()
    assert any(check.is_warning and "`lab fetch VERSIONS`" in check.state for check in checks)


def check_exported_kernel(folder, release, config):
    script = f"#!/bin/sh\n[ $1 = --version ] && echo {release} || cat <<'END'\n{config}\nEND\n"
    (folder / "uml-v7.3.1-linux-amd64.xz").write_bytes(lzma.compress(script.encode()))
    kernel.ensure(folder / "cache", folder, print)
    checks = LocalProvider(folder / "cache", folder, NodeOptions(), print).checks()
    (check,) = (check for check in checks if check.name == "kernel")
    return check


def test_an_exported_unpatched_kernel_is_named(tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    config = (kernel.HERE / "node.config").read_text()

    check = check_exported_kernel(tmp_path, "7.3.1-node-lab-01234567-unpatched", config)

    assert check.is_warning
    assert "`env -u LAB_ARTIFACTS lab fetch VERSIONS`" in check.state


def test_an_outdated_exported_kernel_is_refused(tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    config = (kernel.HERE / "node.config").read_text().replace("CONFIG_IPV6=y", "")

    check = check_exported_kernel(tmp_path, "7.3.1", config)

    with pytest.raises(UsageError, match=r"is outdated, and lacks IPv6.*export the folder again"):
        require([check])


@needs_tools
def test_fetch_fails_if_the_disk_fills_while_it_replaces_a_kernel(tmp_path, recipe, fetch, monkeypatch):
    monkeypatch.setattr(kernel, "fetch_package", Mock(side_effect=DiskFull("this machine's disk ran full")))
    cache_kernel(tmp_path, "7.3.1-node-lab-01234567-unpatched")
    assert fetch() == EXIT_NODE
