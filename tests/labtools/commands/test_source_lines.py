"""A finding in rendered output is reported once, at the line to fix."""

import json
from pathlib import Path

import pytest

from tests.helpers.programs import needs_helm, needs_kubectl
from tests.labtools.commands.charts import AFFECTED, HEALTHY, calls, chart, folder, list_findings  # noqa: F401
from tests.labtools.commands.input_folder import EMPTY_BLOCK, K, pod, run, run_json, write

ADD = '[{"op": "add", "path": "/spec/resources", "value": {}}]'
OPERATIONS = """\
- {op: add, path: /metadata/annotations, value: {}}
- op: add
  path: /spec/resources
  value: {requests: {}}
"""
REMOVE = "patches: [{target: {kind: Pod, name: web}, patch: '- {op: remove, path: /spec/resources}'}]\n"
PATCH = "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec:\n  resources: {}\n"


def affected(name, metadata=""):
    return pod(name, metadata, EMPTY_BLOCK) + "    resources: {requests: {cpu: 1}}\n"


def list_results(line="scan . --render"):
    [log] = json.loads(run(f"{line} -o sarif")[1])["runs"]
    results = []
    for result in log["results"]:
        location = result["locations"][0]["physicalLocation"]
        line = location.get("region", {}).get("startLine")
        results.append((location["artifactLocation"]["uri"], line, result["level"]))
    return sorted(results)


@pytest.mark.exhaustive
@needs_kubectl
def test_a_line_of_a_base_is_one_finding_with_its_overlays():
    write({"base/web.yaml": AFFECTED, f"base/{K}": "resources: [web.yaml]"})
    write({f"{name}/{K}": f"{{namespace: {name}, namePrefix: {name}-, resources: [../base]}}" for name in "ab"})

    assert list_results() == [("base/web.yaml", 5, "error")]
    for output in ("", "-o sarif", "-o codequality", "-o markdown"):
        assert run(f"scan . --render {output}")[1].count("in the output of a, b") == 1
    assert "base/web.yaml:5  Pod a-web and 1 more" in run("scan . --render")[1]
    report = run_json("scan . --render")
    assert (report["affected"], len(report["causes"])) == (2, 1)
    assert list_findings("scan . --render") == [(f"a/{K}", None, "yes"), (f"b/{K}", None, "yes")]
    assert report["findings"][0]["sources"] == [{"file": "base/web.yaml", "line": 5, "member": None}]


@pytest.mark.matrix
@needs_kubectl
@pytest.mark.parametrize("rename", ["", "nameSuffix: -worker\n", "namePrefix: web-\n"])
def test_a_name_inside_another_is_another_object(rename):
    write({"base/web.yaml": affected("web"), "base/worker.yaml": affected("web-worker")})
    write({f"base/{K}": "resources: [web.yaml, worker.yaml]", f"prod/{K}": f"resources: [../base]\n{REMOVE}{rename}"})

    assert list_results() == [("base/web.yaml", 5, "warning"), ("base/worker.yaml", 5, "error")]


@needs_kubectl
def test_the_same_name_in_another_namespace_is_another_object():
    write({"base/a.yaml": affected("web", "namespace: a"), "base/b.yaml": affected("web", "namespace: b")})
    removal = REMOVE.replace("name: web", "namespace: a")
    write({f"base/{K}": "resources: [a.yaml, b.yaml]", f"prod/{K}": f"resources: [../base]\n{removal}"})

    assert list_results() == [("base/a.yaml", 5, "warning"), ("base/b.yaml", 5, "error")]


@pytest.mark.matrix
@needs_kubectl
@pytest.mark.parametrize(
    ("entry", "patch", "place"),
    [
        ("{path: p.yaml}", PATCH % "web", ("prod/p.yaml", 5)),
        ("{path: p.yaml}", PATCH % "base-web", ("prod/p.yaml", 5)),
        ("{path: p.yaml, target: {kind: Pod}}", PATCH % "any", ("prod/p.yaml", 5)),
        ("{path: p.yaml, target: {kind: Pod, name: web}}", ADD, ("prod/p.yaml", 1)),
        ("{path: p.yaml, target: {kind: Pod}}", OPERATIONS, ("prod/p.yaml", 4)),
        (f"{{patch: '{ADD}', target: {{kind: Pod, name: web}}}}", "", (f"prod/{K}", 3)),
    ],
)
def test_the_line_of_a_patch_is_the_one_to_fix(entry, patch, place):
    write({"base/web.yaml": HEALTHY, f"base/{K}": "{namePrefix: base-, resources: [web.yaml]}", "prod/p.yaml": patch})
    write({f"prod/{K}": f"nameSuffix: -prod\nresources: [../base]\npatches: [{entry}]"})

    assert list_results() == [(*place, "error")]


@needs_kubectl
def test_a_json_patch_in_a_file_is_matched_by_its_target():
    template = "{spec: {containers: [{name: a, image: a, resources: {requests: {cpu: 1}}}]}}"
    job = f"{{apiVersion: batch/v1, kind: Job, metadata: {{name: web}}, spec: {{template: {template}}}}}"
    write({"job.yaml": job, "p.yaml": ADD.replace("/spec", "/spec/template/spec")})
    write({K: "{namePrefix: a-, resources: [job.yaml], patches: [{path: p.yaml, target: {kind: Job, name: web}}]}"})

    assert list_results() == [("p.yaml", 1, "error")]


@needs_kubectl
def test_a_json_patch_for_another_pod_is_not_blamed():
    write({"web.yaml": HEALTHY, "db.yaml": HEALTHY.replace("web", "db"), "a.yaml": ADD, "b.yaml": ADD})
    patches = "[{path: a.yaml, target: {kind: Pod, name: web}}, {path: b.yaml, target: {kind: Pod, name: db}}]"
    write({K: f"{{resources: [web.yaml, db.yaml], patches: {patches}}}"})

    findings = run_json("scan . --render")["findings"]
    assert {entry["name"]: [source["file"] for source in entry["sources"]] for entry in findings} == {
        "web": ["a.yaml"],
        "db": ["b.yaml"],
    }


@needs_kubectl
def test_a_block_is_located_even_if_only_an_overlay_adds_the_requests():
    write({"base/web.yaml": pod(spec=EMPTY_BLOCK), f"base/{K}": "resources: [web.yaml]", "more/p.yaml": HEALTHY})
    write({f"more/{K}": "{kind: Component, nameSuffix: -x, patches: [{path: p.yaml}]}"})
    write({f"prod/{K}": "{nameSuffix: -y, resources: [../base], components: [../more]}"})

    assert list_results() == [("base/web.yaml", 5, "error")]


@pytest.mark.parametrize("line", ["scan . --render", "scan --helm app"])
def test_a_finding_in_a_chart_has_the_line_of_its_template(calls, line):
    write(chart("app", web=HEALTHY + "---\n" + affected("db")))

    assert list_results(line) == [("app/templates/web.yaml", 14, "error")]


def templated(name, key):
    head = f"apiVersion: v1\nkind: Pod\nmetadata:\n  name: {name}\nspec:\n"
    return head + (
        f"  resources: {{{{ toJson .Values.{key} }}}}\n"
        "  containers: [{name: a, resources: {requests: {cpu: 1}}}]\n"
    )


@needs_helm
def test_the_line_of_another_object_in_the_template_is_not_blamed():
    write(chart("app", web=templated("{{ .Release.Name }}-a", "a") + "---\n" + templated("b", "b")))
    write({"app/values.yaml": "{a: {}, b: {limits: {cpu: 1}}}"})

    assert list_results("scan --helm app -f app/values.yaml") == [("app/templates/web.yaml", 6, "error")]


@needs_helm
def test_a_block_in_an_included_file_is_one_finding_at_its_line():
    loop = '{{- range $path, $_ := .Files.Glob "pods/*" }}\n---\n{{ tpl ($.Files.Get $path) $ }}\n{{- end }}\n'
    write({**chart("app", web=loop), "app/pods/a.yaml": templated("a", "a"), "app/values.yaml": "a: {}"})

    assert list_results() == [("app/pods/a.yaml", 6, "error")]


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize(
    "template",
    [
        'apiVersion: v1\nkind: Pod\nmetadata: {name: web}\n{{ include "outer" . }}\n',
        '{{ include "whole" . }}\n',
        '{{- if .Values.on }}\n{{ include "whole" . }}\n{{- end }}\n---\n' + HEALTHY,
    ],
)
def test_a_block_in_a_named_template_is_found_at_its_line(template):
    spec = "spec:\n  resources: {}\n  containers: [{name: a, image: a, resources: {requests: {cpu: 1}}}]\n"
    helpers = {
        "inner": spec,
        "outer": '{{ include "inner" . }}\n',
        "whole": 'apiVersion: v1\nkind: Pod\nmetadata: {name: b}\n{{ include "outer" . }}\n',
    }
    text = "".join(f'{{{{ define "{name}" }}}}\n{body}{{{{ end }}}}\n' for name, body in helpers.items())
    write({**chart("app", web=template), "app/templates/_pod.tpl": text, "app/values.yaml": "'on': false"})

    assert [result[:2] for result in list_results()] == [("app/templates/_pod.tpl", 3)]


@pytest.mark.matrix
@needs_kubectl
@pytest.mark.parametrize(("target", "sources"), [("kind: Pod", ["web.yaml", "p.yaml"]), ("name: ap.*", ["web.yaml"])])
def test_a_patch_is_a_source_only_for_the_objects_that_it_selects(target, sources):
    write({"web.yaml": AFFECTED, "p.yaml": PATCH % "any"})
    write({K: f"{{resources: [web.yaml], patches: [{{path: p.yaml, target: {{{target}}}}}]}}"})

    [finding] = run_json("scan . --render")["findings"]
    assert [source["file"] for source in finding["sources"]] == sources


def write_patched_pods(first, second, *targets):
    patches = "".join(f"- target: {{kind: Pod, {target}}}\n  patch: |\n    {ADD}\n" for target in targets)
    write({"a.yaml": HEALTHY.replace("name: web", first), "b.yaml": HEALTHY.replace("name: web", second)})
    write({K: f"resources: [a.yaml, b.yaml]\npatches:\n{patches}"})


def list_source_lines():
    findings = run_json("scan . --render")["findings"]
    return [[source["line"] for source in finding["sources"]] for finding in findings]


@pytest.mark.matrix
@needs_kubectl
@pytest.mark.parametrize(
    ("first", "second", "targets"),
    [
        ("name: web, namespace: a", "name: web, namespace: b", ["namespace: a", "namespace: b"]),
        ("name: a, labels: {tier: a}", "name: b", ["labelSelector: tier=a", "labelSelector: tier!=a"]),
        ("name: a, annotations: {x: a}", "name: b", ["annotationSelector: x==a", "name: b"]),
    ],
)
def test_each_object_gets_the_line_of_the_patch_that_selects_it(first, second, targets):
    write_patched_pods(first, second, *targets)

    assert list_source_lines() == [[5], [8]]


@needs_kubectl
def test_a_selector_that_is_not_evaluated_may_select_any_object():
    write_patched_pods("name: a, labels: {tier: a}", "name: b", "labelSelector: tier in (a)")

    assert list_source_lines() == [[5]]


@needs_kubectl
def test_a_label_that_the_build_changes_rules_out_no_patch():
    write_patched_pods("name: a, labels: {tier: a}", "name: b", "labelSelector: tier=a")
    Path(K).write_text(Path(K).read_text() + "labels: [{pairs: {tier: b}}]\n")

    assert list_source_lines() == [[5]]


@pytest.mark.exhaustive
@needs_kubectl
def test_a_patch_keeps_its_line_if_the_build_changes_the_namespace():
    write({"a.yaml": affected("web", "namespace: a"), "p.yaml": PATCH % "web, namespace: a"})
    write({K: "{namespace: b, resources: [a.yaml], patches: [{path: p.yaml}]}"})

    assert list_results() == [("a.yaml", 5, "error"), ("p.yaml", 5, "error")]


@pytest.mark.exhaustive
@needs_kubectl
def test_a_patch_for_another_namespace_is_not_blamed():
    write(
        {"a.yaml": affected("web", "namespace: a"), "b.yaml": HEALTHY.replace("name: web", "name: web, namespace: b")}
    )
    write({"p.yaml": PATCH % "web, namespace: b", K: "{resources: [a.yaml, b.yaml], patches: [{path: p.yaml}]}"})

    findings = run_json("scan . --render")["findings"]
    assert [[source["file"] for source in finding["sources"]] for finding in findings] == [["a.yaml"], ["p.yaml"]]
