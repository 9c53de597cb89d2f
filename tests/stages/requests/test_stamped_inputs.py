"""Generated experiments and single edits: if the fake cluster receives anything else, the attempt is outdated."""

import json
import random
from dataclasses import replace

import pytest

from lab.core.model import Environment
from lab.experiment.loading import read_experiment
from lab.results.identity.stored import list_changes
from lab.results.store import FROZEN_REVISION, REVISION, SOURCES, Store
from lab.stages import by_name
from tests.helpers.preparation import build_context
from tests.stages.requests.cluster import FakeCluster
from tests.stages.requests.host import RecordingHost
from tests.stages.requests.installation import install, redirect_to
from tests.stages.requests.recording import OPTIONS
from tests.stages.requests.responses import STATIC_POD_PATH
from tests.stages.requests.scenarios import UPSTREAM

NAMESPACES = ["", "lab", "shop", "batch"]
INPUTS = {
    "default namespace": ["lab", "shop"],
    "web namespace": NAMESPACES,
    "range namespace": NAMESPACES,
    "dry-run namespace": NAMESPACES,
    "web memory": ["64Mi", "96Mi"],
    "web label": ["one", "two"],
    "range memory": ["256Mi", "512Mi"],
    "dry-run memory": ["64Mi", "96Mi"],
    "plain cpu": ["100m", "200m"],
    "plain load": [10, 20],
    "pod template": ["one", "two"],
    "included template": ["one", "two"],
    "object template": ["one", "two"],
    "object value": ["1Gi", "2Gi"],
    "deleted name": ["one", "two"],
    "static cpu": ["10m", "20m"],
    "resize": ["300m", "400m"],
    "order": [["web", "plain"], ["plain", "web"]],
    "program": ["one", "two"],
}
REMARKS = {"claim": ["one", "two"], "label": ["one", "two"], "comment": ["one", "two"]}
CHOICES = INPUTS | REMARKS
EDITS = [(key, value) for key, values in CHOICES.items() for value in values]
STAGES = ["class", "kernel", "quota", "dry-run", "cpu", "eviction", "eviction-priority", "steps", "watch"]


def describe_metadata(name, namespace, **more):
    return {"name": name, **({"namespace": namespace} if namespace else {}), **more}


def describe_pod(metadata, memory):
    container = {"name": "app", "image": "example.com/app:1", "resources": {"requests": {"memory": memory}}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}


def write_cases(choice, stage):
    head = f'# {choice["comment"]}\nnamespace = "{choice["default namespace"]}"\n'
    label = f'cases.web.label = "{choice["label"]}"\n'
    if stage == "watch":
        return f"{head}{label}node.real_images = true\nstages.watch.duration_s = 5\n"
    order = json.dumps(choice["order"])
    pods = (
        "" if stage in ("dry-run", "steps") else f"stages.{stage}.{'compare' if stage == 'cpu' else 'pods'} = {order}"
    )
    return f"""{head}{label}{pods}
node.program = "driver"
kubelet.staticPodPath = "{STATIC_POD_PATH}"
stages.dry-run.manifest = "dry-runs.yaml"
cases.plain = {{ requests = {{ cpu = "{choice["plain cpu"]}" }}, memory_mib = {choice["plain load"]} }}
cases.own = {{ template = "own.yaml.j2" }}
cases.agent = {{ static = true, requests = {{ cpu = "{choice["static cpu"]}" }} }}
cases.ceiling = {{ template = "ceiling.yaml.j2", value = "{choice["object value"]}" }}
cases.absent = {{ template = "absent.yaml.j2" }}
steps = [
  {{ name = "policy", apply = "ceiling" }},
  {{ name = "start", apply = {order} }},
  {{ name = "more", apply = ["agent", "own"] }},
  {{ name = "grow", resize = {{ pod = "plain", requests = {{ cpu = "{choice["resize"]}" }} }} }},
  {{ name = "clean", delete = "absent" }},
]
"""


def write_experiment(folder, choice, stage):
    web = describe_metadata("web", choice["web namespace"], labels={"tier": choice["web label"]})
    limits = {"limits": [{"type": "Container", "default": {"memory": choice["range memory"]}}]}
    limit_range = {"apiVersion": "v1", "kind": "LimitRange", "spec": limits}
    limit_range["metadata"] = describe_metadata("range", choice["range namespace"])
    dry_run = describe_pod(describe_metadata("tried", choice["dry-run namespace"]), choice["dry-run memory"])
    templated = {"name": "{{ name }}", "namespace": "{{ namespace }}"}
    own = describe_pod(templated | {"labels": {"a": choice["pod template"], "b": "{% include 'part.j2' %}"}}, "8Mi")
    ceiling = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": templated}
    ceiling["data"] = {choice["object template"]: "{{ value }}"}
    absent = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": templated | {"name": choice["deleted name"]}}
    comment = f"# {choice['comment']}\n"
    files = {
        "CLAIM.md": f"# Claim {choice['claim']}\n",
        "driver": f"#!/bin/sh\necho {choice['program']}\n",
        "dry-runs.yaml": comment + json.dumps(dry_run),
        "manifests/cases.toml": write_cases(choice, stage),
        "manifests/web.yaml": comment + json.dumps(describe_pod(web, choice["web memory"])),
        "manifests/range.yaml": json.dumps(limit_range),
        "manifests/own.yaml.j2": json.dumps(own),
        "manifests/part.j2": choice["included template"],
        "manifests/ceiling.yaml.j2": json.dumps(ceiling),
        "manifests/absent.yaml.j2": json.dumps(absent),
    }
    (folder / "manifests").mkdir(parents=True)
    for name, text in files.items():
        (folder / name).write_text(text)
    (folder / "driver").chmod(0o755)
    return read_experiment(folder)


def list_received(experiment, stage):
    """Return every request of the stage, with a digest of its input, and the program that the node gets."""
    host = RecordingHost(FakeCluster())
    with redirect_to(host):
        cluster = install(host, UPSTREAM, replace(experiment, program=None), experiment.folder, user_access=False)
        host.lines.clear()
        fields = {"params": stage.params(OPTIONS), "progress": lambda _: None}
        stage.collect(build_context(cluster, experiment, lambda name, text: None, stage.name, **fields))
    lines = [line.replace(str(experiment.folder), "") for line in host.lines]
    return [*lines, experiment.program.path.read_text() if experiment.program else ""]


def has_sole_namespace(choice, stage):
    written = [choice["range namespace"], choice["dry-run namespace" if stage == "dry-run" else "web namespace"]]
    if stage not in ("dry-run", "watch"):
        written.append("")
    return len({name or choice["default namespace"] for name in written}) == 1


def compute_stamp(experiment, stage):
    return stage.stamp(experiment, experiment.scripts, OPTIONS)


def store_attempt(experiment, stage):
    extra = {SOURCES: experiment.source_digest, REVISION: FROZEN_REVISION, "archives": {}}
    arguments = {"cell": UPSTREAM, "environment": Environment(), "run_id": "run", "quick": False, "extra": extra}
    return Store(experiment.results).begin(stage=stage.name, stamp=compute_stamp(experiment, stage), **arguments).seal()


@pytest.mark.matrix(*(f"{stage}-0" for stage in ("class", "dry-run", "steps")))
@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("name", STAGES)
def test_an_edit_that_the_cluster_notices_outdates_the_attempt(tmp_path, name, seed):
    stage = by_name[name]
    generator = random.Random(f"{name} {seed}")
    before = {key: generator.choice(values) for key, values in CHOICES.items()}
    experiment = write_experiment(tmp_path / "before", before, name)
    received = list_received(experiment, stage)
    attempt = store_attempt(experiment, stage)
    assert list_changes(attempt, experiment) == ()

    noticed = set()
    for number, (key, value) in enumerate(EDITS):
        if value == before[key]:
            continue
        after = before | {key: value}
        edited = write_experiment(tmp_path / str(number), after, name)
        if key in REMARKS:
            assert compute_stamp(edited, stage) == attempt.stamp, key
        elif key.endswith("namespace") and has_sole_namespace(before, name) and has_sole_namespace(after, name):
            continue
        elif list_received(edited, stage) != received:
            noticed.add(key)
            assert list_changes(attempt, edited), f"{key}: {before[key]} became {value} in {before}"

    expected = {"dry-run memory", "dry-run namespace"} if name == "dry-run" else {"web memory", "web namespace"}
    if name == "steps":
        expected |= INPUTS.keys() - {"dry-run memory", "dry-run namespace", "default namespace"}
    assert noticed >= expected | {"range memory", "range namespace"}


def test_a_stage_cannot_send_a_case_that_its_stamp_lacks(tmp_path):
    experiment = write_experiment(tmp_path, {key: values[0] for key, values in CHOICES.items()}, "class")
    context = build_context(None, experiment, print, "class")

    assert "name: web" in context.render("web")
    with pytest.raises(AssertionError, match="'ceiling'"):
        context.render("ceiling")
