"""No subcommand starts a local node on another system than Linux."""

import json
import re

import pytest

from lab.cli.main import main
from lab.nodes.digitalocean.provider import TOKENS
from tests.cli.new_account import ALLOW, RUN, cloud, read_output, simulate  # noqa: F401
from tests.conftest import ROOT


@pytest.mark.matrix
@pytest.mark.parametrize(("system", "machine"), [("darwin", "x86_64"), ("linux", "aarch64")])
def test_other_systems_can_use_droplets_but_no_local_nodes(tmp_path, monkeypatch, capfd, system, machine):
    simulate(monkeypatch, system, machine)
    assert main(["doctor", *ALLOW]) == 0
    output = read_output(capfd)
    assert "--quick --allow-from 198.51.100.4" in output
    assert "$0.036 an hour" in output
    assert main(["plan", *RUN[1:]]) == 0
    assert "`--host USER@ADDRESS` is free" in read_output(capfd)
    for name in TOKENS:
        monkeypatch.delenv(name, raising=False)
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": {"containers": [{"name": "a"}]}}
    (tmp_path / "pod.json").write_text(json.dumps(pod))
    for version in ("v1.36.5", "v1.37.1"):
        (tmp_path / f"hyperkube-{version}-linux-amd64.xz").touch()
    bisect = ["bisect", str(ROOT), "1.36", "1.37", "--quick", "--claim", "class-empty-block"]
    for argv in (["doctor"], RUN, ["plan", *RUN[1:]], ["try", "pod.json"], ["fetch", "1.37"], bisect):
        assert main(argv) == (5 if argv == ["doctor"] else 2)
        assert re.search(r"Linux on x86-64.*`--host", read_output(capfd))
    assert not (tmp_path / "cache").exists()
