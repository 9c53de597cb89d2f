"""The manifest reader and its input formats."""

import json

import pytest
import yaml

from lab.manifest.read import Item, Problem, read

POD = """\
apiVersion: v1
kind: Pod
metadata: {name: emp, labels: {version: 1.10}}
spec:
  priority: 3
  resources: {}
  containers:
  - name: app
    resources: {requests: {cpu: 0.5, memory: 256Mi}}
"""

# As `kubectl get -o kyaml` prints it.
KYAML = """\
---
{
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: {
    name: "x",
    labels: {
      "no": "yes",
    },
  },
  data: {
    config.toml: "\\
       concurrent = 4\\n\\
       [[runners]]\\n\\
      \\  name = \\"a\\"\\n\\
      ",
  },
}
---
{
  # a comment
  apiVersion: "v1",
  kind: "Pod",
  spec: {
    resources: {},
    containers: [{
      name: "app",
    }],
  },
}
"""


def items(text):
    return [entry for entry in read(text, "f") if isinstance(entry, Item)]


def problems(text):
    return [entry for entry in read(text, "f") if isinstance(entry, Problem)]


def test_kyaml():
    config, pod = items(KYAML)

    assert config.value["data"]["config.toml"] == 'concurrent = 4\n[[runners]]\n  name = "a"\n'
    assert config.value["metadata"]["labels"] == {"no": "yes"}
    assert pod.value["spec"] == {"resources": {}, "containers": [{"name": "app"}]}
    assert KYAML.splitlines()[pod.line(("spec", "resources")) - 1].strip() == "resources: {},"


def test_yaml_keeps_line_numbers_and_scalar_spelling():
    [pod] = items(f"# a comment\n---\n{POD}")

    assert pod.line(("spec", "resources")) == 8
    assert pod.value["metadata"]["labels"]["version"] == "1.10"
    assert pod.value["spec"]["priority"] == 3
    assert pod.value["spec"]["containers"][0]["resources"]["requests"]["cpu"] == "0.5"


@pytest.mark.parametrize("kind", ["List", "PodList"])
@pytest.mark.parametrize("dump", [yaml.safe_dump, lambda value: json.dumps(value, indent=4)], ids=["yaml", "json"])
def test_a_list_is_expanded_to_its_items(kind, dump):
    pods = [yaml.safe_load(POD) for _ in range(2)]
    if kind == "PodList":
        pods = [{key: pod[key] for key in ("metadata", "spec")} for pod in pods]
    text = dump({"apiVersion": "v1", "items": pods, "kind": kind, "metadata": {}})
    parsed = items(text)

    implied = "Pod" if kind == "PodList" else None
    assert [item.kind for item in parsed] == [implied, implied]
    lines = [text.splitlines()[item.line(("spec", "resources")) - 1] for item in parsed]
    assert all("resources" in line and "{}" in line for line in lines)


def test_concatenated_json_documents():
    parsed = items('{"a": 1}\n{"b": 2}\n\n{"c": 3}')

    assert [(item.value, item.line()) for item in parsed] == [({"a": 1}, 1), ({"b": 2}, 2), ({"c": 3}, 4)]


def test_an_unreadable_document_does_not_affect_the_others():
    text = f"{POD}---\na: [\n---\n{POD}"

    assert len(items(text)) == 2
    assert [(problem.file, problem.line) for problem in problems(text)] == [("f", 12)]


def test_json_documents_before_a_syntax_error_are_kept():
    text = '{"a": 1}\n{"b": }\n'

    assert [item.value for item in items(text)][:1] == [{"a": 1}]


def test_merge_keys_and_anchors():
    [item] = items("base: &b {resources: {}, a: 1}\nspec:\n  <<: *b\n  a: 2\nagain: *b\n")

    assert item.value["spec"] == {"resources": {}, "a": 2}
    assert item.value["again"] == {"resources": {}, "a": 1}


def test_an_invalid_merge_key_is_reported_at_its_line():
    [problem] = problems("base: &b\nspec:\n  <<: *b\n")

    assert problem.line == 3


def test_json_that_is_invalid_yaml_has_no_line_numbers():
    for text in ("\N{PARTY POPPER}", "k" * 1100):
        [item] = items(json.dumps({text: 1}))
        assert (item.value, item.line()) == ({text: 1}, None)


def test_long_kyaml():
    assert items("{\n" + 'a: "b", # c\n' * 100_000 + "}")


def test_an_unrendered_template_is_recognised():
    [problem] = problems("a: 1\n---\nspec: {{ toYaml .Values.x }}\n")

    assert "--helm" in problem.text
    assert problem.is_template
    assert problem.source.first == 2


def test_helm_names_the_template():
    [item, _] = items("---\n# Source: chart/templates/web.yaml\na: 1\n---\nb: 1\n")

    assert item.source == "chart/templates/web.yaml"


@pytest.mark.parametrize("text", ["", "---\n", "# nothing\n", "myhost\n", "- a\n", "[" * 5000, "\0"])
def test_input_without_objects(text):
    assert items(text) == []


@pytest.mark.parametrize("ending", ["", "\n"])
@pytest.mark.parametrize(("style", "value"), [("|", "a\nb\n"), ("|+", "a\nb\n"), ("|-", "a\nb"), (">", "a b\n")])
def test_the_last_line_ends_as_it_does_for_kubectl(style, value, ending):
    [item] = read(f"kind: ConfigMap\ndata:\n  queues: {style}\n    a\n    b{ending}", "queues.yaml")
    assert item.value["data"] == {"queues": value}
