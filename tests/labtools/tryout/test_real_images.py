"""`lab try --real-images`."""

import json
from pathlib import Path

import pytest
import yaml

from lab.cli.main import main
from lab.results.store import Store
from lab.workload_stages.watch.stage import STAGE
from labtools.tryout.output.conditions import describe_network
from tests.conftest import NEWEST
from tests.helpers.images import build_shell_image

MANIFEST = str(Path(__file__).with_name("real_images.yaml"))
STOCK_PODS = str(Path(__file__).with_name("stock_pods.yaml"))


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--duration 5", "remove --duration"),
        ("--find-limit", "remove --find-limit"),
        ("--image-archive a=b", "remove --image-archive"),
        ("--real-images --cpu", "busy loop"),
        ("--real-images --live", "remove --real-images"),
        ("--real-images --image-archive a.tar", "REFERENCE=ARCHIVE"),
        ("--real-images --image-archive a=b --image-archive a=c", "twice"),
    ],
)
def test_invalid_flags(flags, message, capsys):
    assert main(["try", "absent.yaml", *flags.split()]) == 2
    assert message in capsys.readouterr().err


@pytest.mark.parametrize("has_services", [{"v1.36.5": True, "v1.37.1": False}, {"v1.37.1": False, "v1.36.5": True}])
def test_a_version_that_alone_had_no_services_is_named(has_services):
    assert "without Services or DNS on v1.37.1 only" in describe_network(has_services)


@pytest.mark.e2e
@pytest.mark.alone
def test_a_real_node_runs_the_images(cache, artifacts, tmp_path, monkeypatch, capsys, caplog):
    # This restores the level that --verbose sets.
    caplog.set_level("ERROR", "lab")
    monkeypatch.setenv("LAB_CACHE", str(cache))
    image = build_shell_image(tmp_path / "shell.tar")
    results = tmp_path / "results"
    flags = [f"--image-archive=lab.local/shell:1={image}", f"--results={results}", f"--artifacts={artifacts}"]

    code = main(["try", MANIFEST, STOCK_PODS, "--real-images", "--duration=20", "--versions", NEWEST, "-v", *flags])

    output = " ".join(capsys.readouterr().out.split())
    assert code == 1
    for text in ("hog: container app was OOM-killed", "allocating", "password=***", "(ConfigMap absent)", "(postgres)"):
        assert text in output
    assert "\x1b" not in output
    assert [path for path in results.rglob("*") if path.is_file() and b"hunter2" in path.read_bytes()] == []
    pods = STAGE.view(STAGE.parse(Store(results).attempts(quick=True)[0].raw()))["pods"]
    web = pods["web-1"]["containers"]
    hog = pods["hog-2"]["containers"]["app"]
    assert (web["app"]["ready"], web["app"]["log"]["workers"]) == (True, 7)
    assert web["app"]["log"]["password"].cause == "hides key PASSWORD of Secret login"
    assert (web["setup"]["exit_code"], hog["exit_code"]) == (0, 137)
    assert pods["files-3"]["containers"]["app"]["log"] == {"namespace": "lab", "volume": "sh"}
    assert "the OOM kill of the JVM in container app can depend on the node's kernel" in output
    assert output.count("compare with --kernel-parameter cgroup_v1_proc=true") == 1
    assert 30 < hog["peak_mib"] < 33
    assert hog["run_s"] is not None


@pytest.mark.e2e
@pytest.mark.alone
def test_a_real_node_finds_a_limit(cache, artifacts, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    container = {
        "name": "app",
        "image": "lab.local/busybox:1",
        "command": ["sh", "-c", "dd if=/dev/zero bs=70M count=1 | sleep 9999"],
        "resources": {"requests": {"memory": "16Mi"}, "limits": {"memory": "48Mi"}},
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"containers": [container]}}
    manifest = tmp_path / "web.json"
    manifest.write_text(json.dumps(pod))

    code = main(["try", str(manifest), "--real-images", "--find-limit", "--duration=6", f"--artifacts={artifacts}"])

    output = capsys.readouterr().out
    assert code == 0
    assert yaml.safe_load(output.partition("write:")[2])["containers"] == [
        {"name": "app", "resources": {"requests": {"memory": "16Mi"}, "limits": {"memory": "96Mi"}}}
    ]
