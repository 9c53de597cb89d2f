"""`lab check`, `lab try`, `lab why` and `lab scan` give one account of a folder."""

import io
import subprocess
from pathlib import Path

import pytest

from labtools.helm.chart import Chart
from labtools.helm.known_charts import Charts
from labtools.pods.finder import PodFinder
from labtools.reader.values import ValuesFinder
from tests.helpers.programs import needs_helm, needs_kubectl
from tests.labtools.check.samples import write_chart, write_deployment, write_files, write_object
from tests.labtools.commands.all_tools import ask  # noqa: F401
from tests.labtools.manifests import open_input

pytestmark = [needs_helm, needs_kubectl]


@pytest.mark.exhaustive
def test_all_commands_name_the_same_parts_with_the_same_errors(ask):
    write_files(write_chart("broken", a='{{ fail "no host" }}'))
    write_files(
        {
            "far/kustomization.yaml": "resources: [https://git.example/a]",
            "lost/kustomization.yaml": "resources: [a.yaml]",
        }
    )
    lines = {
        "check .": "not_judged",
        "try . --render": "not_judged",
        "why . --render": "unexplained",
        "scan . --render": "not_evaluated",
    }
    Path("chart/values-prod.yaml").unlink()
    first, *others = ({part["file"]: part["error"] for part in ask(line)[0][key]} for line, key in lines.items())

    assert first.keys() == {"broken", "far", "lost"}
    assert others == [first] * 3


def test_each_pod_has_the_answer_about_its_own_object(ask):
    document, _ = ask("try . --render")
    assert {pod["file"]: pod["classes"]["v1.37.1"] for pod in document["not_measured"]} == {
        "chart/templates/api.yaml": "Burstable",
        "dev/kustomization.yaml": "Guaranteed",
        "prod/kustomization.yaml": "Burstable",
        "worker/kustomization.yaml": "Burstable",
    }


def test_a_pod_with_a_generated_name_has_the_answer_of_each_version(ask):
    write_files(write_chart(a=write_deployment("web{{ randNumeric 9 }}")))
    [pod] = ask("try app --render")[0]["not_measured"]
    assert len(pod["classes"]) == 2


def test_the_pods_of_a_chart_are_numbered_in_the_order_of_helm(ask):
    spec = "spec: {containers: [{name: a, image: a}]}"
    hook = write_object("Pod", "hook, annotations: {helm.sh/hook: test}", rest=spec)
    write_files(write_chart(a=hook, b=write_deployment(), c=write_object("Pod", "plain", rest=spec)))
    assert ask("try app --render")[1] == ["plain-1", "web-2", "hook-3"]


@pytest.mark.exhaustive
def test_a_scan_evaluates_the_values_files_that_the_check_renders(ask):
    write_files(write_chart("shop/app", a=write_deployment("{{ .Values.name }}")))
    values = {
        "shop/app/eu.yaml": "name: eu\nzone: 1",
        "shop/app/values-us.json": '{"name": "us"}',
        "shop/prod.yaml": "name: prod",
    }
    write_files({**values, "shop/app/values.yaml": "name: web", "shop/app/notes.yaml": "owner: nobody"})

    rendered = {part["values"] for part in ask("check shop")[0]["objects"] if part["values"]}
    finder = PodFinder(open_input("shop", renders=True), "scan", versions=["1.36.0"])
    list(finder.open())
    scanned = {rendering.job.variant.name for rendering in finder.rendering.other_renderings}

    assert rendered == scanned == values.keys()
    assert ask("scan shop --render")[0]["unused_values"] == []


def test_a_piped_pod_gets_no_defaults_from_a_base_that_its_overlay_changes(ask, monkeypatch):
    limits = write_object(
        "LimitRange", "small, namespace: shop", rest="spec: {limits: [{type: Container, default: {cpu: 1}}]}"
    )
    patch = "{target: {kind: LimitRange}, patch: '- {op: remove, path: /spec/limits/0/default}'}"
    write_files(
        {"shop/limits.yaml": limits, "shop/kustomization.yaml": f"resources: [limits.yaml]\npatches: [{patch}]"}
    )
    pod = write_object("Pod", "web", rest="spec: {resources: {}, containers: [{name: a, image: a}]}")
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(pod.encode())))

    document, _ = ask("scan shop - --render -n shop")

    assert [finding["affected"] for finding in document["findings"]] == ["no"]


def write_shop(files, extra=""):
    write_files(write_chart("shop/app", a=write_deployment("{{ .Values.name }}"), b=extra))
    write_files({"shop/app/values.yaml": "name: web\nresources: {}", **files})


@pytest.mark.exhaustive
def test_values_are_found_although_a_template_may_read_any_file(ask):
    files = {"shop/app/env/prod.yaml": "name: prod", "shop/app/config/app.yaml": "name: a\nport: 80"}
    write_shop(files, '{{ .Files.Get (printf "%s/%s" "config" .Values.name) }}')

    assert {part["values"] for part in ask("check shop")[0]["objects"]} == {None, "shop/app/env/prod.yaml"}
    assert [entry["file"] for entry in ask("scan --helm shop/app")[0]["unused_values"]] == ["shop/app/env/prod.yaml"]


@pytest.mark.exhaustive
def test_values_in_an_ignored_hidden_folder_are_named_and_rendered_on_request(ask):
    hidden = "shop/app/.env/prod.yaml"
    write_shop({hidden: "name: prod", "shop/app/.github/workflows/test.yml": "name: test\njobs: {}"})
    assert {part["values"] for part in ask("check shop")[0]["objects"]} == {None, hidden}
    write_files({".gitignore": ".env/"})
    subprocess.run(["git", "init", "--quiet"], check=True)

    assert [entry["file"] for entry in ask("scan shop --render")[0]["unused_values"]] == [hidden]
    assert [(part["file"], part["fails"]) for part in ask("check shop")[0]["not_judged"]] == [(hidden, False)]
    assert hidden in {part["values"] for part in ask(f"check shop {hidden}")[0]["objects"]}


def test_a_scan_names_no_values_outside_of_its_input(ask):
    write_shop({"shop/database-values.yaml": "size: 1"})
    assert ask("scan shop/app --render")[0]["unused_values"] == []


@pytest.mark.parametrize("file", ["shop/app/env/prod.yaml", "shop/values-prod.yaml"])
def test_values_with_requests_get_the_command_that_renders_them(ask, file):
    write_shop({file: "resources: {requests: {cpu: 1}}"})
    [entry] = ask("why shop --render")[0]["unexplained"]
    assert entry["command"] == f"lab why shop -f {file} --render"
    assert ask("scan shop --render")[0]["not_evaluated"] == []


def test_a_link_to_a_chart_has_the_values_beside_that_chart(ask):
    write_shop({"shop/values-prod.yaml": "name: prod"})
    Path("linked").symlink_to("shop/app")
    assert {part["name"] for part in ask("check linked")[0]["objects"]} == {"Deployment web", "Deployment prod"}


def test_a_file_that_a_template_names_is_data_even_with_the_keys_of_the_values(ask):
    write_shop({"shop/app/config/app.yaml": "name: {{ .Values.name }}-a"}, '{{ $_ := .Files.Glob "config/*" }}')
    assert ask("check shop")[0]["not_judged"] == []


@pytest.mark.parametrize(
    ("file", "text", "template"),
    [
        ("dev/app.yaml", "name: {{ .Values.name }}", '{{ $_ := .Files.Get (printf "%s/app.yaml" .Values.name) }}'),
        ("files/values.yaml", "host: {{ .Values.name }}", '{{ $_ := .Files.Get "files/values.yaml" }}'),
        ("app.yaml", "name: {{ .Values.name }}", '{{ $path := "app.yaml" }}{{ $_ := .Files.Get $path }}'),
        ("files/app.yaml", "name: {{ .Values.name }}", "{{ $_ := .Files.Get .Values.config.file }}"),
        ("files/app.yaml", "name: My Shop\nlog: info", "{{ $_ := .Files.Get .Values.config.file }}"),
        ("compose.yaml", "services: {}\nvolumes: {}", "{{ .Values.volumes }}"),
        ("files/allowed-values.json", '["a"]', '{{ .Files.Get "files/allowed-values.json" }}'),
        (".gitlab/ci/build.yml", "build: {script: [make]}", ""),
    ],
)
def test_the_settings_of_another_program_are_no_values(tmp_path, monkeypatch, file, text, template):
    monkeypatch.chdir(tmp_path)
    write_shop({f"shop/app/{file}": text, "shop/app/values.yaml": "name: a\nconfig: {file: files/app.yaml}"}, template)
    assert ValuesFinder(Charts()).list_files("shop/app", Chart.open("shop/app")) == []


@pytest.mark.parametrize(
    ("file", "text", "template"),
    [
        ("shop/app/env/prod.yaml", "name: a\nresources: {}\nstale: 1", '{{ .Files.Get (printf "%s/%s" "a" "b") }}'),
        ("shop/app/env/prod.yaml", "name: '{{ .Release.Name }}'", '{{ .Files.Glob "env/*" }}'),
        ("shop/app/env/prod.yaml", "name: a\n\tb: c", '{{ .Files.Glob "env/*" }}'),
        ("shop/app/.env/values.yaml", "$ANSIBLE_VAULT;1.1;AES256\n00", ""),
        ("shop/app/.values-prod.yaml", "zone: a", '{{ include "library.pod" . }}'),
        ("shop/app/.env/prod-values.yaml", "zone: a", '{{ index .Values "zone" }}'),
        ("shop/app/prod.yaml", "zone: a", "{{ $.Values.zone }}"),
        ("shop/prod.yaml", "name: a\nzone: a", "{{ with .Values.zone }}{{ end }}"),
    ],
)
def test_values_are_found_by_their_name_or_their_keys(tmp_path, monkeypatch, file, text, template):
    monkeypatch.chdir(tmp_path)
    write_shop({file: text}, template)
    assert ValuesFinder(Charts()).list_files("shop/app", Chart.open("shop/app")) == [file]


def test_a_file_that_may_be_values_or_data_is_named(ask):
    file = "shop/app/env/prod.yaml"
    write_shop({file: "name: prod"}, '{{ .Files.Get (print "env/" .Values.name "/app.conf") }}')

    assert [(part["file"], part["fails"]) for part in ask("check shop")[0]["not_judged"]] == [(file, False)]
    assert [entry["file"] for entry in ask("scan shop --render")[0]["unused_values"]] == [file]


def test_values_for_the_alias_of_a_missing_dependency_are_found(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    dependency = "{name: redis, alias: cache, repository: 'https://charts.test'}"
    write_files(write_chart(rest=f"dependencies: [{dependency}]") | {"app/prod.yaml": "cache: {replicas: 3}"})
    assert ValuesFinder(Charts()).list_files("app", Chart.open("app")) == ["app/prod.yaml"]


@pytest.mark.parametrize(
    "template",
    [
        '{{ .Files.Get (printf "config/%s" "prod-eu.yaml.tpl") }} {{ .Files.Get $path }}',
        '{{ $name := "prod-eu.yaml" }} {{ .Files.Get (printf "config/%s" $name) }}',
        '{{ .Files.Get (printf "%s-%s.yaml" .Values.name .Values.zone) }}',
    ],
)
def test_a_similar_string_does_not_make_values_data(tmp_path, monkeypatch, template):
    monkeypatch.chdir(tmp_path)
    write_shop({}, template)
    assert not Chart.open("shop/app").names_file("prod-eu.yaml")


@pytest.mark.parametrize("command", ["why", "try"])
def test_an_excluded_resource_of_a_build_gives_no_pod(ask, command):
    resources = {"app/web.yaml": write_deployment("web"), "app/old.yaml": write_deployment("old")}
    write_files({**resources, "app/kustomization.yaml": "resources: [web.yaml, old.yaml]"})

    document, _ = ask(f"{command} app --render --exclude old.yaml")

    assert len(document["pods" if command == "why" else "not_measured"]) == 1


def test_the_settings_of_a_tool_are_no_workload_for_any_command(ask):
    template = "{spec: {containers: [{name: a, image: a}]}}"
    settings = f"{{apiVersion: skaffold/v4, kind: Config, metadata: {{name: a}}, template: {template}}}"
    write_files({"app/web.yaml": write_deployment("web"), "app/skaffold.yaml": settings})

    assert {part["file"] for part in ask("check app")[0]["objects"]} == {"app/web.yaml"}
    assert len(ask("why app")[0]["pods"]) == 1
