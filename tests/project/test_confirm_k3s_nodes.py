"""Which node tests/e2e/confirm_k3s.sh checks and deletes, with a stub of `lab` on an account that others use too."""

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from lab.nodes import folders
from lab.nodes.digitalocean.provider import TOKENS
from tests.conftest import ROOT

LAB = """\
import json, os, shutil, signal, sys
from pathlib import Path

home = Path(os.environ["HOME"])
account = home / "account"
recorded = Path(os.environ["LAB_CACHE"]) / "droplets"
faults = json.loads(os.environ["FAULTS"])
command, *args = sys.argv[1:]
fault = faults.get(command, "")
has_token = any(os.environ.get(name) for name in ("DIGITALOCEAN_TOKEN", "DIGITALOCEAN_ACCESS_TOKEN"))
with (home / "calls").open("a") as calls:
    print(json.dumps(sys.argv[1:]), file=calls)

if command == "run":
    version = args[args.index("--versions") + 1]
    # A colleague and another run of this user create droplets meanwhile. Their names come first in a listing.
    (account / f"a-colleague-{version}").touch()
    (account / f"another-run-{version}").touch()
    (home / "cache/droplets" / f"another-run-{version}").mkdir(parents=True)
    if fault != "no-node":
        (account / f"own-{version}").touch()
        (recorded / f"own-{version}").mkdir(parents=True)
        if fault != "left-over":
            (recorded / f"own-{version}" / "kept").touch()

if fault.startswith("SIG"):
    # As a terminal does. The lab keeps its node after a signal, and then exits.
    number = signal.Signals[fault]
    is_ignored = signal.signal(number, signal.SIG_IGN) == signal.SIG_IGN
    os.killpg(0, number)
    if not is_ignored:
        sys.exit(128 + number)
elif fault:
    sys.exit(5)

if command == "nodes":
    names = sorted(path.name for path in (account if has_token else recorded).glob("*"))
    left_over = [path.name for path in recorded.glob("own-*") if not (path / "kept").exists()]
    print(json.dumps([{"id": name, "is_left_over": name in left_over} for name in names]))
elif command == "down":
    assert has_token
    for name in args:
        (account / name).unlink()
        shutil.rmtree(recorded / name, ignore_errors=True)
"""
VERSIONS = ("v1.34.12", "v1.37.1")
FIRST, SECOND = (f"own-{version}" for version in VERSIONS)


class Confirmation:
    """One run of the script. ``faults`` says, by subcommand, how the stub fails or which signal it sends."""

    def __init__(self, home: Path, **faults: str) -> None:
        for name in ("account", "tmp"):
            (home / name).mkdir()
        (home / "lab").write_text(f"#!{sys.executable} -S\n{LAB}")
        (home / "lab").chmod(0o755)
        env = {
            "PATH": f"{Path(sys.executable).parent}:{os.defpath}",
            "HOME": str(home),
            "TMPDIR": str(home / "tmp"),
            "LAB": str(home / "lab"),
            "LAB_CACHE": str(home / "cache"),
            "RESULTS": str(home / "results"),
            "VERSIONS": ",".join(VERSIONS),
            "FAULTS": json.dumps(faults),
            **dict.fromkeys(TOKENS, "token"),
        }
        argv = ["sh", ROOT / "tests/e2e/confirm_k3s.sh"]
        result = subprocess.run(
            argv, env=env, capture_output=True, text=True, start_new_session=True, preexec_fn=restore_signals
        )
        print(result.stderr)
        self.status = result.returncode
        self.errors = result.stderr
        self.calls = [json.loads(line) for line in (home / "calls").read_text().splitlines()]
        self.checked = [call[1] for call in self.calls if call[0] == "ssh"]
        self.deleted = {name for call in self.calls if call[0] == "down" for name in call[1:]}
        self.own_left = [path.name for path in (home / "account").glob("own-*")]
        self.caches_left = list((home / "tmp").iterdir())


def restore_signals():
    """A shell cannot trap a signal that it inherits as ignored, as under nohup."""
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_DFL)


def test_each_node_is_checked_and_deleted_before_the_next_and_those_of_others_are_untouched(tmp_path):
    run = Confirmation(tmp_path)

    assert run.status == 0
    assert [call[0] for call in run.calls if call[0] != "nodes"] == ["run", "ssh", "down"] * 2
    assert run.checked == [FIRST, SECOND]
    assert [call[2].split()[-1] for call in run.calls if call[0] == "ssh"] == list(VERSIONS)
    assert run.deleted == {FIRST, SECOND}
    assert run.own_left == run.caches_left == []


@pytest.mark.parametrize(
    ("faults", "checked", "deleted"),
    [
        ({"run": "no-node"}, [], set()),
        ({"run": "left-over"}, [], {FIRST, SECOND}),
        ({"run": "failed"}, [FIRST, SECOND], {FIRST, SECOND}),
        ({"ssh": "failed"}, [FIRST, SECOND], {FIRST, SECOND}),
    ],
)
def test_a_failure_is_reported_and_only_own_nodes_are_deleted(tmp_path, faults, checked, deleted):
    run = Confirmation(tmp_path, **faults)

    assert (run.status, run.checked, run.deleted) == (1, checked, deleted)
    assert run.own_left == run.caches_left == []


@pytest.mark.parametrize("name", ["SIGHUP", "SIGINT", "SIGTERM"])
@pytest.mark.parametrize("command", ["run", "ssh", "down"])
def test_a_signal_ends_the_script_and_a_second_one_cannot_stop_the_deletion(tmp_path, command, name):
    run = Confirmation(tmp_path, **{command: name, "down": name})

    assert run.status == 128 + signal.Signals[name]
    assert run.checked == ([] if command == "run" else [FIRST])
    assert run.deleted == {FIRST}
    assert run.own_left == run.caches_left == []


@pytest.mark.parametrize("command", ["nodes", "down"])
def test_a_node_that_cannot_be_deleted_stays_recorded_and_no_other_is_rented(tmp_path, command):
    run = Confirmation(tmp_path, **{command: "failed"})

    assert (run.status, run.own_left) == (1, [FIRST])
    cache = re.search(r"LAB_CACHE=(\S+) \S+ down NODE", run.errors)[1]
    assert (Path(cache) / "droplets" / FIRST).is_dir()


def test_without_a_token_the_real_lab_lists_the_droplets_of_its_cache_as_the_stub_does(tmp_path):
    for name in ("kept", "left-over"):
        (tmp_path / "droplets" / name).mkdir(parents=True)
    folders.keep(tmp_path / "droplets/kept", until_s=2**32)
    env = {**os.environ, "LAB_CACHE": str(tmp_path), **dict.fromkeys(TOKENS, "")}

    listing = subprocess.check_output([sys.executable, "-m", "lab", "nodes", "--json"], cwd=ROOT, env=env)

    assert {node["id"]: node["is_left_over"] for node in json.loads(listing)} == {"kept": False, "left-over": True}
