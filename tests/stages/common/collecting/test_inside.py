"""Loads that write, and the values that containers see."""

import json
import subprocess
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from lab.core.model import UsageError, WaitTimeout
from lab.experiment.cases import Case
from lab.experiment.loading import assemble_experiment
from lab.experiment.loads import build_init_command
from lab.experiment.schema import Load
from lab.results.store import Store
from lab.stages import by_name
from lab.stages.common.collecting import inside
from lab.stages.common.contract import Options
from tests.helpers.captures import ROOT
from tests.stages.node_programs import SCRIPTS

STEPS = by_name["steps"]
MOUNT = {"name": "data", "mountPath": "/data/"}
LOCKED = {"readOnlyRootFilesystem": True}


def make(load, volume=None, **container):
    spec = {"containers": [{"name": "app", **container}], "volumes": [{"name": "data", **(volume or {"emptyDir": {}})}]}
    data = {"cases": {"web": load}, "steps": [{"name": "start", "apply": "web"}]}
    return assemble_experiment(ROOT, data, {"web": Case(name="web", spec=spec)})


def read_raw(name):
    attempts = Store(ROOT / "experiments" / name / "results").attempts(stage="steps")
    on_1_36 = [attempt for attempt in attempts if attempt.cell.minor == 36]
    return dict(on_1_36[-1].raw())


@pytest.mark.parametrize(
    ("path", "volume", "container", "error"),
    [
        ("/database", None, {"securityContext": LOCKED}, "root filesystem is read-only"),
        ("/data/..", None, {"securityContext": {"runAsNonRoot": True}}, "only root"),
        ("/data/a", {"persistentVolumeClaim": {"claimName": "a"}}, {}, "removes volume data"),
        ("/data", {"downwardAPI": {}}, {}, "volume data is read-only"),
        ("/data", None, {"volumeMounts": [MOUNT | {"readOnly": True}]}, "volume data is read-only"),
        ("/proc", None, {}, "system directory"),
    ],
)
def test_an_unwritable_path_is_an_error(path, volume, container, error):
    experiment = make({"write_mib": 1, "write_path": path}, volume, **({"volumeMounts": [MOUNT]} | container))
    with pytest.raises(UsageError, match=error):
        inside.validate_writes(experiment)


def test_a_read_only_root_allows_an_empty_dir_and_is_made_writable_for_file_mib():
    container = {"volumeMounts": [MOUNT], "securityContext": LOCKED}
    inside.validate_writes(make({"write_mib": 1, "write_path": "/data/a"}, **container))
    pod = make({"file_mib": 1}, **container).substitute("web")
    context = pod.pod["spec"]["containers"][0]["securityContext"]
    assert (context["runAsUser"], context["readOnlyRootFilesystem"]) == (0, False)
    assert any(line.startswith("page cache") for line in pod.describe())


@pytest.mark.parametrize("load", [{"write_path": "/a"}, {"write_mib": 1, "write_path": "/a b"}])
def test_an_invalid_write_path_is_an_error(load):
    with pytest.raises(UsageError, match="write_path"):
        make(load)


def test_file_mib_is_sparse_only_without_a_storage_limit():
    assert make({"file_mib": 5}).cases["web"].write_mib == 0
    assert make({"file_mib": 5}, resources={"limits": {"ephemeral-storage": "1Mi"}}).cases["web"].write_mib == 5


@pytest.mark.parametrize("full", [False, True])
def test_the_command_reports_its_write(tmp_path, full):
    if full:
        (tmp_path / "written").symlink_to("/dev/full")
    spec = make({"write_mib": 2, "write_path": str(tmp_path)}).render_spec("web")
    script = spec["containers"][0]["command"][2]
    script = script.replace("/dev/termination-log", "log").replace("busybox ", "").rpartition("sleep")[0]
    assert subprocess.run(["sh", "-c", script], cwd=tmp_path, timeout=30, check=False).returncode == int(full)
    assert (tmp_path / "log").read_text().startswith("lab-write dd: " if full else "lab-write done")
    assert (tmp_path / "written").stat().st_size == (0 if full else 2 << 20)


def test_only_a_privileged_init_container_looks_up_its_cgroup():
    assert build_init_command(Load())[2].startswith("cd /sys/fs/cgroup\nfor")
    assert "/proc/self/cgroup" in build_init_command(Load(), privileged=True)[2]


@pytest.mark.parametrize("stage", ["kernel", "steps"])
def test_the_script_is_stamped_only_if_it_is_needed(stage):
    scripts = {path.name: "" for path in SCRIPTS.iterdir()}
    env = [{"name": "A", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}}]
    experiments = [
        make({}),
        make({"write_mib": 1}),
        make({}, {"emptyDir": {"medium": "Memory"}}),
        make({}, env=env),
    ]
    stamps = [by_name[stage].stamp(experiment, scripts, Options()) for experiment in experiments]
    assert ["script/pod_inside.py" in stamp.inputs for stamp in stamps] == [False, True, True, True]


def test_a_value_has_its_source_line_and_is_none_if_it_was_not_read():
    raw = read_raw("memory-volumes")
    del raw["2-inside.jsonl"]
    values = {value.quantity: value for value in STEPS.values(STEPS.parse(raw)) if value.pod == "limited"}
    size = values["start: volume cache size_mib"]
    file, line = size.source.split(":")
    assert size.value == 256
    text = raw[file].splitlines()[int(line) - 1]
    assert json.loads(text)["size"] == 256 << 20
    assert values["fill: volume cache size_mib"].value is None


def wait_for_writes(raw):
    output = SimpleNamespace(stdout=raw["1-inside.jsonl"])
    kubectl = SimpleNamespace(get_text=lambda *args: raw["1-pods.json"])
    ctx = SimpleNamespace(experiment=make({"write_mib": 1}), kubectl=kubectl, script=lambda *args, **kwargs: output)
    ctx.cluster = Mock()
    inside.wait_for_writes(ctx, 0)


def test_an_unfinished_write_is_not_settled():
    raw = read_raw("ephemeral-storage")
    wait_for_writes(raw)
    raw["1-inside.jsonl"] = raw["1-inside.jsonl"].replace("lab-write done", "", 1)
    with pytest.raises(WaitTimeout, match="below-limit/app"):
        wait_for_writes(raw)


def test_a_failed_write_is_settled_once_the_pod_has_failed():
    raw = read_raw("memory-volumes")
    wait_for_writes(raw)
    raw["1-pods.json"] = raw["1-pods.json"].replace('"Failed"', '"Running"')
    with pytest.raises(WaitTimeout, match="size-limit"):
        wait_for_writes(raw)
