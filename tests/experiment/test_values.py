"""Generated values take every path to a real API server, which must store what it stores for plain kubectl.

Set LAB_TEST_SEED to generate other values.
"""

import json

import pytest

from lab.experiment.loading import read_experiment
from lab.stages import by_name, dry_run, quota
from lab.workload_stages.steps.actions import execute
from tests.experiment.generated_values import (
    NAMES,
    RANDOM,
    STRINGS,
    ask_kubectl,
    build_cluster,
    kubectl,  # noqa: F401
    name,  # noqa: F401
    plain,  # noqa: F401
    read_stored,
    select_values,
    write_config_map,
    write_entries,
    write_pod,
)
from tests.helpers.preparation import build_context
from tests.helpers.scalars import generate_plain, quote, quote_for_toml

PLAIN = generate_plain(RANDOM, 150)
SCALARS = [*PLAIN, *map(quote, STRINGS)]
IDLE = "[cases.idle]\n"


@pytest.fixture
def open_stage(tmp_path):
    """Return a function that writes an experiment, and returns the context of a stage and the files that it saves."""

    def open_with(kubectl, stage, files):
        (tmp_path / "manifests").mkdir(exist_ok=True)
        for file, text in files.items():
            (tmp_path / "manifests" / file).write_text(text)
        saved = {}
        return build_context(build_cluster(kubectl), read_experiment(tmp_path), saved.__setitem__, stage), saved

    return open_with


def write_content():
    """Return every scalar as a value and as a key."""
    keys = "".join(f"  - ? {scalar}\n    : 1\n" for scalar in SCALARS)
    return f"content:\n  values:\n{write_entries(SCALARS, 4)}  keys:\n{keys}"


def write_bag(name, content=""):
    return f"apiVersion: example.com/v1\nkind: Bag\nmetadata: {{name: {name}}}\n{content}"


def run_steps(ctx):
    for step in ctx.experiment.steps:
        answer, _ = execute(ctx, step)
        assert not answer.exit, answer.text


def write_step(action):
    return f'[[steps]]\nname = "{next(NAMES)}"\n{action}\n'


def test_the_values_include_every_type(plain):
    (bag,) = ask_kubectl(plain, write_bag("types", write_content()))
    assert {type(value) for value in bag["content"]["values"].values()} == {str, bool, int, float}
    assert {"true": 1} in bag["content"]["keys"]


@pytest.mark.parametrize("file", ["pod.yaml", "pod.json", "json.yaml"])
def test_a_pod_of_the_class_and_kernel_stages(plain, kubectl, open_stage, name, file):
    manifest = write_pod(name)
    if "json" in file:
        converted = plain.kubectl.call("label", "--local", "-f", "-", "a=b", "-o", "json", stdin=manifest)
        manifest = json.dumps(json.loads(converted.stdout))
    (expected,) = ask_kubectl(plain, manifest)
    ctx, _ = open_stage(kubectl, "class", {file: manifest})
    assert ctx.create_pods([name]) == {}
    assert select_values(read_stored(plain, "pods", name)) == select_values(expected)


def test_a_pod_of_the_quota_stage(plain, kubectl, open_stage, name):
    (expected,) = ask_kubectl(plain, write_pod(name))
    ctx, _ = open_stage(kubectl, "quota", {"pod.yaml": write_pod(name)})
    response = ctx.create_pod(name, **quota.POD_OVERRIDES | {"namespace": "lab"})
    assert not response.exit_status, response.stderr
    assert select_values(read_stored(plain, "pods", name)) == select_values(expected)


@pytest.mark.parametrize("stage", ["class", "steps"])
def test_objects(plain, open_stage, name, stage):
    manifest = f"{write_config_map(name)}---\n{write_bag(name, write_content())}"
    config_map, bag = ask_kubectl(plain, manifest)
    cases = IDLE + (write_step(f'apply = "{name}"') if stage == "steps" else "")
    ctx, _ = open_stage(plain.local, stage, {"objects.yaml": manifest, "cases.toml": cases})
    ctx.apply_objects(by_name[stage])
    run_steps(ctx)
    assert read_stored(plain, "configmaps", name)["data"] == config_map["data"]
    assert read_stored(plain, "bags", name)["content"] == bag["content"]


def test_a_pod_that_a_step_applies(plain, open_stage, name):
    (expected,) = ask_kubectl(plain, write_pod(name))
    ctx, _ = open_stage(
        plain.local, "steps", {"pod.yaml": write_pod(name), "cases.toml": write_step(f'apply = "{name}"')}
    )
    run_steps(ctx)
    assert select_values(read_stored(plain, "pods", name)) == select_values(expected)


def test_the_file_of_a_static_pod(plain, open_stage, name):
    """The kubelet reads it with the same library as kubectl."""
    cases = f'[kubelet]\nstaticPodPath = "/etc/static"\n[cases.{name}]\nstatic = true\n'
    ctx, _ = open_stage(plain.local, "steps", {"pod.yaml": write_pod(name), "cases.toml": cases})
    (rendered,) = ask_kubectl(plain, ctx.experiment.render(name))
    (expected,) = ask_kubectl(plain, write_pod(name))
    assert select_values(rendered) == select_values(expected)


def test_the_dry_run_stage_admits_the_same_pods(plain, kubectl, open_stage, name):
    scalars = PLAIN if kubectl.api else ["y", "12:30", "08", "="]
    header = "apiVersion: v1\nkind: Pod\nmetadata: {name: plain-%d}\n"
    spec = "spec:\n  containers:\n  - name: app\n    image: app\n    args:\n    - %s\n"
    pods = [header % number + spec % scalar for number, scalar in enumerate(scalars)]
    manifest = "---\n".join([write_pod(name), *pods])
    expected = {pod["metadata"]["name"]: pod for pod in ask_kubectl(plain, manifest, check=False)}
    assert 1 < len(expected) <= len(pods)

    files = {"../pods.yaml": manifest, "cases.toml": '[stages.dry-run]\nmanifest = "pods.yaml"\n'}
    ctx, saved = open_stage(kubectl, "dry-run", files)
    dry_run.collect(ctx)
    records = map(json.loads, saved[dry_run.FILE].splitlines())
    admitted = {record["pod"]: json.loads(record["stdout"]) for record in records if not record["exit_status"]}
    assert select_values(admitted.pop(name)) == select_values(expected.pop(name))
    assert list_arguments(admitted) == list_arguments(expected)


def list_arguments(pods):
    return {name: pod["spec"]["containers"][0]["args"] for name, pod in pods.items()}


TOML_VALUES = f"[{', '.join(map(quote_for_toml, STRINGS))}, 0o644, 1e3, 0.5, 1_000, true]"
STORED_VALUES = [*STRINGS, 420, 1000, 0.5, 1000, True]


@pytest.mark.parametrize("form", ["yaml", "json", "table", "operations"])
def test_a_patch(plain, open_stage, name, form):
    (bag,) = ask_kubectl(plain, write_bag(name, write_content()))
    body, expected = {
        "yaml": (quote_for_toml(write_content()), bag["content"]),
        "json": (quote_for_toml(json.dumps({"content": bag["content"]})), bag["content"]),
        "table": (f"{{ content = {TOML_VALUES} }}", STORED_VALUES),
        "operations": (f'[{{ op = "add", path = "/content", value = {TOML_VALUES} }}]', STORED_VALUES),
    }[form]
    plain.kubectl.call("create", "-n", "lab", "-f", "-", stdin=write_bag(name))
    patch_type = "json" if form == "operations" else "merge"
    step = write_step(f'patch = {{ object = "bag/{name}", type = "{patch_type}", body = {body} }}')
    ctx, _ = open_stage(plain.local, "steps", {"cases.toml": IDLE + step})
    run_steps(ctx)
    assert read_stored(plain, "bags", name)["content"] == expected


def test_a_template_of_a_pod(plain, kubectl, open_stage, name):
    template = write_pod(name).replace("metadata:\n", "metadata:\n  namespace: lab\n", 1)
    (expected,) = ask_kubectl(plain, template)
    cases = f'cases.{name}.template = "own.j2"\nstages.class.pods = ["{name}"]\n'
    files = {"own.j2": f"{{% raw %}}{template}{{% endraw %}}", "cases.toml": cases}
    ctx, _ = open_stage(kubectl, "class", files)
    assert ctx.create_pods([name]) == {}
    assert select_values(read_stored(plain, "pods", name)) == select_values(expected)


@pytest.mark.parametrize("jinja_filter", ["tojson", "flow"])
def test_values_that_a_template_gets_from_toml(plain, open_stage, name, jinja_filter):
    template = write_bag(f"{name}, namespace: lab", f"content: {{{{ value | {jinja_filter} }}}}\n")
    cases = f'{IDLE}[cases.{name}]\ntemplate = "own.j2"\nvalue = {TOML_VALUES}\n' + write_step(f'apply = "{name}"')
    ctx, _ = open_stage(plain.local, "steps", {"own.j2": template, "cases.toml": cases})
    run_steps(ctx)
    assert read_stored(plain, "bags", name)["content"] == STORED_VALUES


def test_names_in_the_bundled_templates(plain, kubectl, open_stage):
    pod, priority = ("y", "1e3") if kubectl.api else ("08", "no")
    cases = f'[cases.{pod}]\npriority_class = "{priority}"\n[stages.class]\nobjects = ["{priority}"]\n'
    cases += f'[cases.{priority}]\ntemplate = "priorityclass.yaml.j2"\nvalue = 5\n'
    ctx, _ = open_stage(kubectl, "class", {"cases.toml": cases})
    kubectl.apply(ctx.experiment.render(priority))
    assert ctx.create_pods([pod]) == {}
    assert read_stored(plain, "pods", pod)["spec"]["priorityClassName"] == priority
