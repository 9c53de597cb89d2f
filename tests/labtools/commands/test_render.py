"""`--render` replaces charts and kustomizations with the output of helm and kubectl, and fetches nothing."""

import json
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from labtools.external import programs
from tests.helpers.programs import needs_helm, needs_kubectl
from tests.labtools.commands.charts import AFFECTED, BASE, calls, chart, folder, list_classes, list_findings  # noqa: F401
from tests.labtools.commands.input_folder import K, limits, pod, run, run_json, write


def list_skipped(line):
    return [(entry["file"], entry["error"]) for entry in run_json(line)["not_evaluated"]]


@pytest.fixture
def server(tmp_path, monkeypatch):
    """A web server that records its requests. It is also the cluster of the user's kubeconfig."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            httpd.requests.append(self.path)
            self.send_error(404)

        def log_message(self, *args):
            pass

    httpd = HTTPServer(("127.0.0.1", 0), Handler)
    httpd.requests = []
    httpd.url = f"http://127.0.0.1:{httpd.server_port}"
    config = {
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": httpd.url}}],
    }
    (tmp_path / "kubeconfig").write_text(json.dumps(config))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    threading.Thread(target=httpd.serve_forever, args=(0.01,), daemon=True).start()
    yield httpd
    httpd.shutdown()
    httpd.server_close()


def test_output_replaces_a_chart_and_names_its_template(calls):
    write({**chart("app", web=AFFECTED), **chart("app/charts/sub", db=AFFECTED), "lib/Chart.yaml": "type: library"})
    write({"app/values.yaml": "resources: {limits: {cpu: 1}}", "app/examples/pod.yaml": AFFECTED})

    assert list_findings("scan . --render") == [
        ("app/charts/sub/templates/db.yaml", None, "yes"),
        ("app/templates/web.yaml", None, "yes"),
        ("app/examples/pod.yaml", 5, "yes"),
    ]
    assert calls.read_text() == "app --kube-version=1.36.0\n"
    assert list_skipped("scan . --render") == []
    assert len(list_classes("why . --render")) == 3
    [run_log] = json.loads(run("scan app/templates --render -o sarif")[1])["runs"]
    locations = [result["locations"][0]["physicalLocation"] for result in run_log["results"]]
    assert {"artifactLocation": {"uri": "app/templates/web.yaml"}, "region": {"startLine": 5}} in locations


def test_a_subchart_that_is_named_is_rendered_alone(calls):
    write({**chart("app", web=pod()), **chart("app/charts/sub", db=pod())})

    assert list_skipped("scan app/charts/sub --render -n shop --cluster-version 1.35") == []
    assert calls.read_text() == "sub --namespace=shop --kube-version=1.35.0\n"


def test_other_values_are_evaluated(calls):
    write({**chart("app", web=pod()), "app/values-prod.yaml": "resources: {limits: {cpu: 1}}"})

    assert run_json("scan . --render")["not_evaluated"] == []
    assert "values-prod.yaml" in calls.read_text()


@pytest.mark.exhaustive
def test_a_failure_has_the_reason_of_the_tool_and_its_files_are_read(calls):
    write({**chart("bad", web=AFFECTED), "bad/fails": "", **chart("empty"), **chart("good", web=pod())})

    assert list_skipped("scan . --render") == [("bad", "a value is required"), ("empty", None)]
    assert list_findings("scan . --render") == [("bad/templates/web.yaml", 5, "yes")]
    for line in ("scan .", "why .", "scan . -o sarif", "scan . -o markdown"):
        output = run(f"{line} --render --details")[1]
        assert "bad: a value is required" in output
        assert "Add --render" not in output


def test_a_tool_that_hangs_is_stopped(calls, monkeypatch):
    write({**chart("app", web=pod()), "app/hangs": ""})
    monkeypatch.setattr(programs, "TIMEOUT_S", 0.1)

    assert list_skipped("scan . --render") == [("app", "helm did not finish in 0.1 s")]


def test_missing_tools_are_named(monkeypatch):
    write({**chart("app", web=pod()), **BASE})
    monkeypatch.setenv("PATH", "/nonexistent")

    assert list_skipped("scan . --render") == [("app", "helm is not on PATH"), ("base", "kubectl is not on PATH")]
    assert run("scan . --render --strict")[0] == 1
    assert len(list_classes("why . --render")) == 2


@pytest.mark.parametrize("subcommand", ["scan", "why", "try"])
def test_the_flag_is_suggested(subcommand):
    write(chart("app"))

    assert run(f"{subcommand} .")[1].count(" --render") == 1


@pytest.mark.parametrize("metadata", ["", "namespace: '{{ .Release.Namespace }}'"])
def test_a_limit_range_reaches_only_the_pods_of_its_chart(calls, metadata):
    write({**chart("a", web=pod(metadata=metadata), limits=limits(metadata)), **chart("b", web=pod(metadata=metadata))})

    assert list_classes("why . --render") == [
        ("a/templates/web.yaml", "Guaranteed"),
        ("b/templates/web.yaml", "BestEffort"),
    ]


def test_helm_can_be_repeated(calls):
    write({**chart("affected", web=AFFECTED), **chart("clean", web=pod()), "a.yaml": "a: 1"})

    assert run("scan --helm affected --helm clean --helm affected -f a.yaml")[0] == 1
    flags = "--values=a.yaml --kube-version=1.36.0 --"
    assert calls.read_text().splitlines() == [f"affected {flags}", f"clean {flags}"]


@needs_kubectl
def test_overlays_are_built_and_are_alternatives(server):
    write({**BASE, "dev/l.yaml": limits(), f"dev/{K}": "{namespace: x, resources: [../base, l.yaml]}"})
    write({f"prod/{K}": "{namespace: x, resources: [../base]}"})

    assert list_classes("why . --render --versions 1.37") == [(f"dev/{K}", "Guaranteed"), (f"prod/{K}", "BestEffort")]
    assert [entry["warnings"] for entry in run_json("why . --render")["pods"]] == [[], []]
    assert list_findings("scan . --render") == [(f"dev/{K}", None, "yes"), (f"prod/{K}", None, "no")]
    assert server.requests == []


@needs_kubectl
def test_a_limit_range_of_another_kustomization_reaches_its_namespace():
    write({**BASE, f"app/{K}": "{namespace: x, resources: [../base]}"})
    write({"platform/l.yaml": limits(), f"platform/{K}": "{namespace: x, resources: [l.yaml]}"})

    assert list_classes("why . --render --versions 1.37") == [(f"app/{K}", "Guaranteed")]


@needs_kubectl
def test_a_patch_is_applied_to_a_base_outside_the_input():
    write({"base/web.yaml": AFFECTED, f"base/{K}": "resources: [web.yaml]"})
    write({"prod/p.yaml": "- {op: remove, path: /spec/resources}"})
    write({f"prod/{K}": "{resources: [../base], patches: [{path: p.yaml, target: {kind: Pod}}]}"})

    assert list_findings("scan . --render") == [("base/web.yaml", 5, "possible")]
    for path in ("prod", "prod/p.yaml"):
        assert run(f"scan {path} --render --strict") == (0, "Not affected: 1 pod spec in 1 object.\n")


@needs_kubectl
def test_a_base_is_still_read_for_an_overlay_that_fails():
    write({**BASE, f"good/{K}": "{namespace: x, resources: [../base]}"})
    write({f"bad/{K}": "{namespace: z, resources: [../base], helmCharts: [{name: a}]}"})

    pods = run_json("why . --render")["pods"]
    assert [(entry["location"]["file"], entry["namespace"]) for entry in pods] == [
        (f"good/{K}", "x"),
        ("base/web.yaml", "z"),
    ]
    [(name, error)] = list_skipped("scan . --render")
    assert name == "bad"
    assert error.startswith("trouble configuring")
    assert "must specify --enable-helm" in error


PLUGIN = "{apiVersion: builtin, kind: PatchTransformer, metadata: {name: a}, path: 'URL/a'}"
REMOTE = {
    "resource": {K: "resources: ['URL/a']"},
    "base": {K: "bases: ['URL/a']"},
    "component": {K: "components: ['URL/a/b.git']"},
    "capital letters": {K: "RESOURCES: ['URL/a']"},
    "merge key": {K: "<<: {resources: ['URL/a']}"},
    "nested": {K: "resources: [../outside]", f"../outside/{K}": "resources: ['URL/a']"},
    "in a component": {K: "components: [../c]", f"../c/{K}": "{kind: Component, resources: ['URL/a']}"},
    "patch": {K: "patches: [{path: 'URL/a'}]"},
    "strategic merge patch": {K: "patchesStrategicMerge: ['URL/a']"},
    "JSON patch": {K: "patchesJson6902: [{path: 'URL/a', target: {kind: Pod, name: a}}]"},
    "replacement": {K: "replacements: [{path: 'URL/a'}]"},
    "generator file": {K: "configMapGenerator: [{name: a, files: ['key=URL/a']}]"},
    "generator environment": {K: "secretGenerator: [{name: a, envs: ['URL/a']}]"},
    "schema": {K: "{resources: [a.yaml], openapi: {path: 'URL/a'}}", "a.yaml": pod()},
    "CRD": {K: "crds: ['URL/a']"},
    "configuration": {K: "configurations: ['URL/a']"},
    "transformer": {K: "transformers: ['URL/a']"},
    "inline transformer": {K: f'transformers: ["{PLUGIN}"]'},
    "transformer file": {K: "transformers: [t.yaml]", "t.yaml": f"# A patch\n{PLUGIN}"},
    "transformer directory": {K: "transformers: [../t]", f"../t/{K}": "resources: [t.yaml]", "../t/t.yaml": PLUGIN},
    "patched transformer": {
        K: "transformers: [../t]",
        f"../t/{K}": "resources: [t.yaml]\npatches:\n- target: {name: a}\n"
        "  patch: \"- {op: add, path: /path, value: 'URL/a'}\"",
        "../t/t.yaml": PLUGIN.replace("URL/", ""),
    },
}


@pytest.mark.matrix
@needs_kubectl
@pytest.mark.parametrize("files", REMOTE.values(), ids=REMOTE)
def test_nothing_is_fetched_that_kubectl_would_fetch(server, files):
    Path("app").mkdir()
    write({f"app/{name}": text.replace("URL", server.url) for name, text in files.items()})

    [(name, error)] = list_skipped("scan app --render")
    assert (name, server.requests) == ("app", [])
    assert "fetch" in error
    subprocess.run(["kubectl", "kustomize", "app"], capture_output=True, timeout=60, check=False)
    assert any(path.startswith("/a") for path in server.requests)


@pytest.mark.parametrize("base", ["github.com/a/b?ref=1", "git@example.test:a/b", "ssh://example.test/a", "git::a"])
def test_a_git_repository_is_not_cloned(monkeypatch, base):
    write({K: f"resources: ['{base}']"})
    monkeypatch.setenv("PATH", "/nonexistent")

    assert list_skipped("scan . --render") == [(".", f"the lab does not fetch {base}")]


@needs_kubectl
def test_a_url_that_is_only_data_is_no_obstacle():
    generator = "configMapGenerator: [{name: a, literals: ['a=https://example.test']}]"
    write(
        {"a.yaml": pod(), K: f"resources: [a.yaml]\n{generator}\ncommonAnnotations: {{path: 'https://example.test'}}"}
    )

    assert list_classes("why . --render") == [(K, "BestEffort")]


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize("key", ["$ref", "$schema"])
@pytest.mark.parametrize("place", ["app", "app/charts/sub"])
def test_helm_fetches_no_schema(server, place, key):
    write({**chart("app", web=AFFECTED), **chart("app/charts/sub")})
    write({f"{place}/values.schema.json": json.dumps({key: f"{server.url}/a"})})

    assert list_findings("scan . --render") == [("app/templates/web.yaml", None, "yes")]
    assert server.requests == []


def test_only_a_schema_that_may_be_fetched_is_skipped(calls):
    write({**chart("local"), "local/values.schema.json": '{"$ref": "#/$defs/a"}'})
    write({**chart("remote"), "remote/values.schema.json": '{"items": [{"$ref": "https://example.test"}]}'})
    write({**chart("vendored"), "vendored/charts/a.tgz": ""})

    schema = {"$id": "https://example.test/a.json", "items": {"$ref": "#/definitions/a"}}
    write({**chart("id"), "id/values.schema.json": json.dumps(schema)})
    write({**chart("fragment"), "fragment/values.schema.json": json.dumps(schema).replace(".json", ".json#/root")})

    run("scan . --render --cluster-version 1.36")
    assert sorted(calls.read_text().replace(" --kube-version=1.36.0", "").splitlines()) == [
        "fragment --skip-schema-validation",
        "id",
        "local",
        "remote --skip-schema-validation",
        "vendored --skip-schema-validation",
    ]


@pytest.mark.parametrize("flags", ["", "--render"])
def test_an_unused_component_has_no_command(flags):
    patch = "[{op: add, path: /spec/resources, value: {}}]"
    write({"c/a.yaml": pod(), f"c/{K}": f"{{kind: Component, resources: [a.yaml], patches: [{{patch: '{patch}'}}]}}"})

    for subcommand in ("scan", "why"):
        output = run(f"{subcommand} . {flags} --details")[1]
        assert output.endswith("Not evaluated: 1 component.\n")
        assert "kubectl kustomize" not in output
        assert "Use:" not in output


def test_no_path_in_a_command_reads_as_a_flag():
    write({f"-k/{K}": "resources: [missing]", "-c/Chart.yaml": "", "-b.txt": pod()})
    write({"-d.yaml": pod().replace("containers", "containres"), "-e/.terraform/a.yaml": pod()})

    commands = [entry["command"] for entry in run_json("scan .")["not_evaluated"]]
    assert len(commands) == 5
    assert all(" ./-" in command for command in commands)
