"""Real-world input files: their findings, and the problems reported for unreadable ones."""

import json
import os
import re

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from labtools.reader.sources import Source
from labtools.scan.inputs import Scan
from labtools.unjudged.gaps import Gap
from tests.helpers.selection import scale_examples
from tests.labtools.manifests import open_input

POD = """\
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  resources: {}
  containers:
  - {name: a, image: nginx, resources: {requests: {cpu: 100m}}}
"""
PATCH = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\nspec: {template: {spec: {resources: {}}}}\n"
RUNNER = """\
concurrent = 4

[[runners]]
  executor = "kubernetes"
  [runners.kubernetes]
    helper_image = "gitlab/gitlab-runner-helper:x86_64-v18.11.0"
    cpu_request = "500m"
"""


def scan(text, file="f.yaml", **options):
    scanner = Scan(open_input())
    scanner.add_source(Source.from_file(text, file, **options))
    return scanner.finish()


def answers(text, file="f.yaml"):
    """Return each finding's status (None for possibly affected) and line. All input must be readable."""
    report = scan(text, file)
    assert report.account.problems == []
    return [(diagnosis.affected, diagnosis.line) for diagnosis in report.diagnoses]


def indented(text, by=4):
    return "".join(f"{' ' * by}{line}\n" for line in text.splitlines())


def config_map(text):
    return f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: x}}\ndata:\n  file: |\n{indented(text)}"


# --- inputs that produce pods -----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "expected"),
    {
        "one text in an object": (config_map(POD), (True, 10)),
        "several documents": (config_map(f"kind: Service\napiVersion: v1\n---\n{POD}---\n"), (True, 13)),
        "objects in objects": (config_map(config_map(POD)), (True, 15)),
        "JSON": (config_map(json.dumps(yaml.safe_load(POD), indent=1)), (True, 13)),
        "JSON in a line": (json.dumps({"a": {"b": json.dumps(yaml.safe_load(POD))}}), (True, 1)),
        "in a list": (f"patchesStrategicMerge:\n- |\n{indented(PATCH)}", (None, 6)),
        "a patch in a Kustomization": (f"patches:\n- patch: |\n{indented(PATCH)}", (None, 6)),
        "a JSON patch in a Kustomization": (
            "patches:\n- target: {kind: Deployment}\n  patch: |\n"
            "    - op: add\n      path: /spec/template/spec/resources\n      value: {}\n",
            (None, 6),
        ),
        "a JSON patch of a pod": (
            'patches:\n- target: {kind: Pod}\n  patch: \'[{"op": "add", "path": "/spec/resources", "value": {}}]\'\n',
            (None, 3),
        ),
        "a JSON patch alone": (
            "- op: replace\n  path: /spec/template/spec\n  value: {resources: {limits: {}}}\n",
            (None, 3),
        ),
        "podSpecPatch of Argo": (
            "kind: Workflow\napiVersion: argoproj.io/v1alpha1\nspec:\n  podSpecPatch: |\n    resources: {}\n",
            (None, 5),
        ),
        "podSpecPatch in a line": ("podSpecPatch: '{\"resources\": {}}'\n", (None, 1)),
        "pod-spec-patch of Buildkite": (
            "config:\n  pod-spec-patch:\n    resources: {}\n    containers: [{name: a}]\n",
            (None, 3),
        ),
        "podResource of Buildkite": (
            "config:\n  resource-classes:\n    small:\n      resource: {}\n      podResource: {}\n",
            (None, 5),
        ),
        "podSpec of a Buildkite pipeline": (
            "steps:\n- plugins:\n  - kubernetes:\n      podSpec:\n        resources: {}\n"
            "        containers: [{image: a, resources: {limits: {cpu: 1}}}]\n",
            (True, 5),
        ),
        "a script": (config_map(f"kubectl apply -f - <<END\n{POD}END"), (None, 11)),
        "an amount that is filled in later": (POD.replace("100m", '"${CPU}"'), (True, 5)),
        "all amounts that are filled in later": (POD.replace("{requests: {cpu: 100m}}", '"${RESOURCES}"'), (True, 5)),
        "an anchor used twice": (
            POD + "  - {name: b, resources: &r {limits: {cpu: 1}}}\n  - {name: c, resources: &r {limits: {cpu: 2}}}\n"
            "  - {name: d, resources: *r}\n",
            (True, 5),
        ),
        "a merge that writes over": (
            POD.replace("  resources: {}\n", "  resources: {limits: {cpu: 1}}\n  <<: {resources: {}}\n"),
            (True, 6),
        ),
        "comments in JSON": (
            '{ // a\n "apiVersion": "v1", "kind": "Pod", /* b\n */\n "spec": {"resources": {},\n'
            ' "containers": [{"name": "a", "resources": {"limits": {"cpu": 1}}}]}}',
            (True, 4),
        ),
        "a directive of Terraform": (
            POD.replace("  containers:", "%{ if a ~}\n  # b\n%{ endif }\n  containers:"),
            (True, 5),
        ),
        "a placeholder in braces": (POD.replace("100m", "${CPU:-1}"), (True, 5)),
        "operations of a JSON patch in an object": (
            "patchesJson6902:\n- target: {kind: Deployment}\n  patch:\n"
            "  - {op: add, path: /spec/template/spec/resources, value: {}}\n",
            (None, 4),
        ),
        "a workload with a container that has no name": (
            PATCH.replace("{}", "{}, containers: [{resources: {limits: {cpu: 1}}}]"),
            (True, 4),
        ),
        "a LimitRange that comes later": (
            POD.replace("{requests: {cpu: 100m}}", "{}") + "---\napiVersion: v1\nkind: LimitRange\n"
            "spec: {limits: [{type: Container, default: {cpu: 1}}]}\n",
            (True, 5),
        ),
        "an object in a template": (
            f"apiVersion: a/v1\nkind: AppWrapper\nspec:\n  components:\n  - template:\n{indented(POD, 6)}",
            (True, 10),
        ),
        "a runner in an ApplicationSet": (
            "apiVersion: argoproj.io/v1alpha1\nkind: ApplicationSet\nspec:\n  template:\n    spec:\n      source:\n"
            "        chart: gitlab-runner\n        helm:\n          values: |\n"
            f"            config: |\n{indented(RUNNER, 14)}",
            (None, 13),
        ),
        "quotes in a placeholder": (POD.replace("name: web", 'name: "${a["b"]}"'), (True, 5)),
        "a misspelt kind": (POD.replace("kind: Pod", "kind: POD"), (True, 5)),
        "half an emoji": (json.dumps({**yaml.safe_load(POD), "metadata": {"name": "x\ud83d"}}), (True, 1)),
    }.items(),
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_affected_inputs_are_found(text, expected):
    assert answers(expected[0]) == [expected[1]], text


@pytest.mark.parametrize(
    "text",
    [
        POD.replace("resources: {}\n", "resources: {limits: {memory: 128_000_000, cpu: 1}}\n"),
        POD.replace("  resources: {}\n", ""),
        POD.replace("resources: {}\n", "<<: {resources: {}}\n  resources: {limits: {cpu: 1, memory: 1Gi}}\n"),
        "# switched off\n# apiVersion: v1\n",
        "",
        "- a\n- b\n",
        "- {op: add, path: /spec/template/spec/containers/0/resources, value: {}}\n",
        "apiVersion: actions.summerwind.dev/v1\nkind: RunnerDeployment\n"
        "spec: {template: {spec: {resources: {}, containers: [{name: a, resources: {limits: {cpu: 1}}}]}}}\n",
    ],
    ids=[
        "underscores",
        "no block",
        "merged before",
        "comments",
        "empty",
        "a list",
        "a JSON patch of a container",
        "resources of a container",
    ],
)
def test_unaffected_inputs_give_no_finding(text):
    report = scan(text)

    assert (report.account.problems, report.hits, report.exit_code) == ([], [], 0)


@pytest.mark.parametrize("file", ["runner.conf", "config.toml.bak", "config.TOML", "<stdin>", "runner.yaml"])
def test_a_runner_is_recognised_by_its_content(file):
    assert answers(RUNNER, file) == [(None, 3)]


def test_runner_configuration_keys_are_case_insensitive():
    """GitLab Runner also ignores their case."""
    text = RUNNER.replace("[runners", "[Runners").replace("cpu_request", "CPU_Request")

    assert answers(text, "config.toml") == answers(RUNNER, "config.toml")


@pytest.mark.parametrize("heading", ["[runners]", "[[runner]]", "[[Runners]]", "[[runners]].", "［［runners］］"])
def test_a_misspelt_runner_configuration_is_reported(heading):
    assert scan(RUNNER.replace("[[runners]]", heading), "config.toml").account.has_errors


def test_unrelated_toml_may_mention_runners_and_kubernetes():
    text = '[core]\nexecutor = "KubernetesExecutor"\n[runners]\ntest = "pytest"\n'

    assert scan(text, "airflow.toml").exit_code == 0


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("  [runners.k", "{{- if .Values.privileged }}\n  [runners.k"),
        ("  [runners.k", '  environment = [{{ include "a" . }}]{{/* all */}}\n  [runners.k'),
        ('"kubernetes"', '"{{ .Values.executor | default "kubernetes" }}"'),
        ('"500m"', '"{{ .Values.cpu }}"'),
        ('"500m"', '{{ if .Values.small }}"100m"{{ end }}'),
        ('"500m"', "${cpu}"),
        ("  [runners.k", "{% if privileged %}\n  [runners.k"),
    ],
)
def test_a_runner_in_values_with_template_actions(old, new):
    text = RUNNER.replace(old, new)

    assert text != RUNNER
    assert answers(f"runners:\n  config: |\n{indented(text)}image: {{tag: v19.0.0}}") == [(True, 5)]


@pytest.mark.parametrize(
    ("chart", "affected"),
    [
        ("0.86.0", False),
        ("0.87.0", True),
        ("~0.93.1", True),
        ("0.93.x", True),
        ("0.94.2", False),
        (">=0.80.0", None),
        ("4.1.0", None),
    ],
)
def test_the_chart_version_determines_the_runner_version(folder, chart, affected):
    config = RUNNER.replace("helper_image", "image").replace("gitlab-runner-helper", "alpine")
    flux = "kind: HelmRelease\napiVersion: helm.toolkit.fluxcd.io/v2\nspec:\n  chart:\n    spec:\n"
    flux += f"      chart: gitlab-runner\n      version: '{chart}'\n  values:\n    runners:\n      config: |\n"
    (folder / "main.tf").write_text(
        f'resource "helm_release" "a" {{\n  chart = "gitlab/gitlab-runner"\n  version = "{chart}"\n'
        f"  values = [<<-EOT\n{indented(config)}  EOT\n  ]\n}}\n"
    )
    (folder / "release.yaml").write_text(flux + indented(config, 8))
    (folder / "web.yaml").unlink()

    assert [diagnosis.affected for diagnosis in scan_paths(".").diagnoses] == [affected] * 2


def test_the_chart_next_to_a_values_file_determines_the_version(folder):
    config = RUNNER.replace("helper_image", "image").replace("gitlab-runner-helper", "alpine")
    (folder / "Chart.yaml").write_text(
        "name: gitlab-runner\nversion: 0.1.0\ndependencies:\n- {name: gitlab-runner, version: 0.94.2}\n"
    )
    (folder / "values.yaml").write_text(f"gitlab-runner:\n  runners:\n    config: |\n{indented(config, 6)}")

    assert [diagnosis.producer.detail for diagnosis in scan_paths("values.yaml").diagnoses] == ["19.5.2"]


def test_strings_in_terraform_are_scanned(folder):
    values = f"runners:\n  config: |\n{indented(RUNNER)}"
    (folder / "main.tf").write_text(
        f'resource "helm_release" "a" {{\n  values = [<<-EOT\n{indented(values)}  EOT\n  ]\n'
        f"  yaml = <<YAML\n{POD}YAML\n  setting = <<EOF\n[a: b\nEOF\n}}\n"
    )
    (folder / "values.yaml.tftpl").write_text(values)
    (folder / "other.tf").write_text("a = <<EOF\n[containers]\nEOF\n")
    (folder / "web.yaml").unlink()
    report = scan_paths(".")

    assert [(diagnosis.file, diagnosis.line, diagnosis.affected) for diagnosis in report.diagnoses] == [
        ("main.tf", 19, True),
        ("main.tf", 7, None),
        ("values.yaml.tftpl", 5, None),
    ]
    assert (report.account.problems, report.files) == ([], 2)


def test_the_namespace_filter_keeps_objects_without_a_namespace():
    scanner = Scan(open_input(namespace="team"))
    text = "\n---\n".join([POD, POD.replace("web", "a, namespace: team"), POD.replace("web", "b, namespace: x")])
    scanner.add_source(Source.from_file(text, "f"))

    assert [diagnosis.name for diagnosis in scanner.finish().hits] == ["web", "a"]


# --- unreadable input -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "line", "cause"),
    [
        (POD.replace("resources: {}", "resources: {limits: {cpu: 1, memory: 1 Gi}}"), 5, "Pod web: .*limits.memory"),
        ("a:\n\tb: 1\n", 2, "tab"),
        ("a0: &a0 [x, x]\n" + "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n}, ' * 9}]\n" for n in range(9)), None, "alias"),
        ("a: " + "[" * 300 + "]" * 300, 1, "deep"),
        (json.dumps({"kind": "x", "a": json.loads("[" * 300 + "]" * 300)}), 1, "deep"),
        ("NAME   READY   STATUS\nweb    1/1     Running\n", 1, "-o yaml"),
        ("a: 1\nb: \x01\n", 2, "control"),
        (f"```yaml\n{POD}```\n", 1, "Markdown"),
        (POD.replace("kind: ", "kind:\u00a0"), 3, "no-break space"),
        (PATCH.replace("resources: {}", "resources: {}, containers: {name: a}"), 4, "containers is not a list"),
    ],
    ids=[
        "quantity",
        "tab",
        "aliases",
        "deep YAML",
        "deep JSON",
        "table",
        "control character",
        "fence",
        "no-break space",
        "containers without a dash",
    ],
)
def test_a_problem_has_its_location_and_cause(text, line, cause):
    [problem] = scan(text).account.problems

    assert line in (None, problem.line)
    assert re.search(cause, problem.error)


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "web.yaml").write_text(POD)
    return tmp_path


def scan_paths(*paths):
    return Scan(open_input(*paths)).finish()


def test_unrelated_files_do_not_fail_a_folder_scan(folder):
    (folder / "tsconfig.json").write_text('{\n  // strict\n  "compilerOptions": {"strict": true},\n}\n')
    (folder / "broken.json").write_text('{"a": ')
    (folder / ".#web.yaml").symlink_to("somebody@somewhere.1234")
    (folder / "._web.yaml").write_bytes(b"\0\x05\x16\x07\0")
    report = scan_paths(".")

    assert [(problem.file, problem.gap) for problem in report.account.problems] == [("broken.json", Gap.NO_OBJECT)]
    assert report.exit_code == 1


def test_unreadable_files_that_may_contain_a_pod_are_reported(folder):
    (folder / "b.yaml").write_text("kind: [\ncontainers: x\n")

    assert scan_paths(".").exit_code == 2
    assert scan_paths("gone.yaml").exit_code == 2


def test_a_file_given_twice_counts_once(folder):
    (folder / "link.yaml").symlink_to("web.yaml")

    assert scan_paths(".", "web.yaml", "./web.yaml").specs == 1


@pytest.mark.parametrize("name", ["WEB.YAML", "web.Yml", os.fsdecode(b"B\xfcro.yaml")])
def test_file_names(folder, name):
    (folder / "web.yaml").rename(folder / name)
    [diagnosis] = scan_paths(".").diagnoses

    assert diagnosis.file.encode()


def test_chart_templates_are_scanned_unrendered(folder):
    text = "name: {{ .Release.Name }}\nspec:\n  resources: {} # none yet\n  containers:\n  - name: a\n"
    for chart in ("chart", "other"):
        (folder / chart / "templates").mkdir(parents=True)
        (folder / chart / "templates" / "web.yaml").write_text(text)
        (folder / chart / "templates" / "_help.tpl").write_text(text)
    (folder / "chart" / "Chart.yaml").write_text("name: x\n")
    report = scan_paths("chart")

    assert [(diagnosis.affected, diagnosis.line) for diagnosis in report.hits] == [(None, 3)] * 2
    assert report.account.problems == []
    assert [entry.file for entry in scan_paths("other").account.unevaluated] == [
        "other/templates/_help.tpl",
        "other/templates/web.yaml",
    ]
    assert [problem.file for problem in scan_paths("other/templates/web.yaml").account.problems] == [
        "other/templates/web.yaml"
    ]


# --- the same result in every serialization ---------------------------------------------------------------------------

AMOUNTS = st.dictionaries(st.sampled_from(["cpu", "memory"]), st.sampled_from(["1", "100m", "0", 2, "64Mi"]))
RESOURCES = st.fixed_dictionaries({}, optional={"requests": AMOUNTS, "limits": AMOUNTS})
CONTAINERS = st.lists(
    st.fixed_dictionaries({"name": st.sampled_from(["a", "no", "1.0"])}, optional={"resources": RESOURCES}),
    min_size=1,
    max_size=3,
)
TEMPLATES = st.fixed_dictionaries({"containers": CONTAINERS}, optional={"resources": RESOURCES})


def kyaml(value):
    """As `kubectl -o kyaml` writes it: braces, bare keys, commas at the end."""
    if isinstance(value, dict):
        return "{" + "".join(f"\n{key}: {kyaml(item)}," for key, item in value.items()) + "}"
    return "[" + "".join(f"{kyaml(item)}," for item in value) + "]" if isinstance(value, list) else json.dumps(value)


def dump(value):
    return yaml.dump(value, Dumper=yaml.CSafeDumper)


def listed(value, kind):
    return {"apiVersion": "v1", "items": [value], "kind": kind}


FORMS = {
    "JSON": json.dumps,
    "KYAML": kyaml,
    "second document": lambda value: f"a: 1\n---\n{dump(value)}",
    "List": lambda value: dump(listed(value, "List")),
    "List in JSON": lambda value: json.dumps(listed(value, "List"), indent=2),
    "DeploymentList": lambda value: dump(listed(value, "DeploymentList")),
    "ConfigMap": lambda value: dump({"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": dump(value)}}),
    "ConfigMap with JSON": lambda value: config_map(json.dumps(value)),
}


@settings(derandomize=True, deadline=None, max_examples=scale_examples(40))
@given(TEMPLATES)
def test_every_serialization_of_an_object_gives_the_same_result(template):
    value = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "x"},
        "spec": {"template": {"spec": template}},
    }

    def summarize(text):
        report = scan(text)
        assert report.account.problems == []
        return report.specs, [
            (diagnosis.affected, diagnosis.reason, dict(diagnosis.classes)) for diagnosis in report.diagnoses
        ]

    expected = summarize(dump(value))
    assert expected[0] == 1
    for name, form in FORMS.items():
        assert summarize(form(value)) == expected, name
    patch = {**value, "spec": {"template": {"spec": {key: template[key] for key in ("resources",) if key in template}}}}
    assert summarize(dump({"patches": [{"patch": dump(patch)}]}))[1] == summarize(dump(patch))[1]
