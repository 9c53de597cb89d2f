"""Only helm's output decides whether other values than the defaults give a chart an empty block."""

import re
from pathlib import Path

import pytest

from labtools.scan.other_values import MAX_REDUCTIONS, MAX_SEARCHES
from tests.helpers.programs import needs_helm
from tests.labtools.commands.charts import (
    AFFECTED,
    HEALTHY,
    LINES,
    calls,  # noqa: F401
    chart,
    define,
    folder,  # noqa: F401
    list_disabled,
    list_findings,
    only_if,
)
from tests.labtools.commands.input_folder import run, run_json, write

VALUES = """\
extra: false
other: {first: false, second: false}
mode: web
empty: {}
hollow: {limits: {}}
spec: {resources: {}}
full: {limits: {cpu: 1}}
"""
HELPERS = define("block", "resources: {{ toJson . }}\n") + define("value", "{{ toJson .Values.empty }}\n")


def write_chart(**templates):
    write({**chart("app", **templates), "app/values.yaml": VALUES, "app/templates/_helpers.tpl": HELPERS})


def list_settings(line):
    findings = [entry for entry in run_json(line)["findings"] if entry["affected"] != "no"]
    assert {entry["affected"] for entry in findings} <= {"possible"}
    return [re.search(r"--set ([^; ]+)", entry["note"])[1] for entry in findings]


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize("line", LINES)
@pytest.mark.parametrize(
    ("condition", "block", "settings"),
    [
        (".Values.extra", "  resources: {{ toJson .Values.hollow }}\n", "extra=true"),
        (".Values.extra", '  resources: {{ include "value" . }}\n', "extra=true"),
        (".Values.extra", "  {{- toYaml .Values.spec | nindent 2 }}\n", "extra=true"),
        (".Values.extra", '  {{- include "block" .Values.empty | nindent 2 }}\n', "extra=true"),
        ("and .Values.extra .Values.other.second", "  resources: {}\n", "extra=true,other.second=true"),
        (
            "and .Values.extra (not .Values.other.first)",
            '  {{- include "block" .Values.empty | nindent 2 }}\n',
            "extra=true",
        ),
        ('eq .Values.mode "job"', "  resources: {}\n", "mode=job"),
        (".Values.undeclared", "  resources: {}\n", "undeclared=true"),
        ("true", "  resources: {{ toJson .Values.full }}\n", "full.limits=null"),
    ],
)
def test_a_finding_has_the_few_values_that_produce_it(line, condition, block, settings):
    write_chart(web=HEALTHY + only_if(condition, block))
    write({"own.yaml": "a: 1"})

    assert list_settings(line) == [settings]
    assert run("scan --helm app -f own.yaml --strict")[0] == 0


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize("line", LINES)
@pytest.mark.parametrize(
    "block",
    [
        only_if(".Values.empty", '  {{- include "block" .Values.empty | nindent 2 }}\n'),
        only_if(".Values.empty", '  resources: {{ include "value" . }}\n'),
        only_if(".Values.empty.limits", "  resources: {{ toJson .Values.empty }}\n"),
    ],
)
def test_a_block_that_helm_never_prints_empty_passes(line, block):
    write_chart(web=only_if(".Values.extra", HEALTHY + block), db=HEALTHY)

    assert run(f"{line} --strict")[0] == 0


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize("error", ["no", "other.second needs a password"])
def test_a_switch_that_helm_refuses_does_not_hide_the_others(error):
    refusal = only_if(".Values.other.second", f'{{{{ fail "{error}" }}}}\n')
    write_chart(web=HEALTHY + only_if(".Values.extra", "  {{- toYaml .Values.spec | nindent 2 }}\n"), check=refusal)

    assert list_settings("scan . --render") == ["extra=true"]


@needs_helm
def test_a_custom_resource_behind_a_switch_stays_listed_and_is_no_finding():
    spec = "spec:\n  replicas: 1\n  resources: {{ toJson .Values.empty }}\n  containers: []\n"
    write_chart(web=HEALTHY, db=only_if(".Values.extra", f"apiVersion: a.test/v1\nkind: Database\n{spec}"))

    assert list_disabled("scan . --render") == [("app/templates/db.yaml", "")]
    assert [run(line)[0] for line in ("scan . --templates", *LINES)] == [0, 0, 0]


def test_the_values_of_the_user_decide_the_exit_code(calls):
    write_chart(web=HEALTHY, worker=only_if(".Values.extra", AFFECTED))
    write({"own.yaml": "a: 1"})

    assert run("scan --helm app -f own.yaml")[0] == 0
    assert list_disabled("scan --helm app -f own.yaml") == [("app/templates/worker.yaml", "")]
    assert "--set" not in calls.read_text()


def test_only_scan_tries_other_values(calls):
    write_chart(web=HEALTHY, worker=only_if(".Values.extra", AFFECTED))

    assert len(run_json("why . --render")["pods"]) == 1
    assert "--set" not in calls.read_text()
    assert list_settings("scan . --render") == ["extra=true"]


@pytest.mark.matrix
@pytest.mark.parametrize(("worker", "budget"), [("REFUSED\n", MAX_SEARCHES), (AFFECTED, MAX_SEARCHES + MAX_REDUCTIONS)])
def test_the_renderings_of_a_chart_are_limited(calls, worker, budget):
    names = [f"switch{number}x" for number in range(16)]
    workers = {name: only_if(f".Values.{name}", worker) for name in names}
    write(chart("app", web=HEALTHY, **workers) | {"app/values.yaml": "".join(f"{name}: false\n" for name in names)})

    assert run("scan . --render --strict")[0] == 1
    assert MAX_SEARCHES <= calls.read_text().count("\n") - 1 <= budget


def depend(name, *others):
    entries = ", ".join(f"{{name: {other}, version: 1.0.0, repository: 'file://../{other}'}}" for other in others)
    return {f"{name}/Chart.yaml": f"apiVersion: v2\nname: {name}\nversion: 1.0.0\ndependencies: [{entries}]\n"}


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize("line", ["scan app --render", "scan --helm app"])
def test_local_dependencies_are_resolved_outside_of_the_chart(line):
    write(chart("app", web='{{ include "pod" . }}') | depend("app", "db"))
    write(chart("db", db=only_if(".Values.extra", AFFECTED)) | depend("db", "common") | {"db/values.yaml": VALUES})
    write(chart("common", _pod=define("pod", AFFECTED)))
    before = sorted(Path().rglob("*"))

    rendered, switched = run_json(line)["findings"]
    assert rendered["affected"] == "yes"
    assert (switched["file"], switched["line"]) == ("db/templates/db.yaml", 6)
    assert "--set db.extra=true;" in switched["note"]
    assert sorted(Path().rglob("*")) == before


@needs_helm
def test_charts_that_depend_on_each_other_are_read_once():
    write(chart("a", web=AFFECTED) | chart("b", web=HEALTHY) | depend("a", "b") | depend("b", "a"))

    assert list_findings("scan a --render") == [("a/templates/web.yaml", None, "yes")]


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize("line", LINES)
def test_a_block_that_no_tried_value_renders_is_not_evaluated(line):
    write_chart(web=HEALTHY + only_if("gt (len .Values.mode) 9", "  resources: {{ toJson .Values.empty }}\n"))

    assert run(line)[0] == 0
    code, output = run(f"{line} --strict")
    assert code == 1
    assert "none of the tried values render" in " ".join(output.split())


def test_the_check_of_lines_sees_a_value_that_an_include_prints():
    write_chart(web=HEALTHY + '  resources: {{ include "render" (dict "value" .Values.empty) }}\n')
    assert run("scan .")[0] == 1


KEYS = '# {{ genPrivateKey "ecdsa" | len }}\napiVersion: v1\nkind: Secret\nmetadata: {name: keys}\n'


def test_a_search_generates_no_keys(calls):
    write_chart(web=HEALTHY, keys=only_if(".Values.extra", KEYS + "REFUSED\n"))

    assert run("scan . --render --strict")[0] == 0
    assert calls.read_text().count("--set=extra=true") == 1
    assert "genPrivateKey" in Path("app/templates/keys.yaml").read_text()


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize("line", LINES)
@pytest.mark.parametrize(("refused", "settings"), [("other.first", ["extra=true"]), ("extra", [])])
def test_only_the_unchanged_chart_gives_a_finding(line, refused, settings):
    keys = KEYS + only_if(f".Values.{refused}", '{{ fail "no" }}\n')
    write_chart(web=HEALTHY + only_if(".Values.extra", "  {{- toYaml .Values.spec | nindent 2 }}\n"), keys=keys)

    assert list_settings(line) == settings


@needs_helm
def test_a_pod_that_reads_a_generated_key_is_searched_in_the_unchanged_chart():
    reader = '# {{ index (include (print $.Template.BasePath "/keys.yaml") . | fromYaml).metadata "name" }}\n'
    block = only_if(".Values.extra", "  {{- toYaml .Values.spec | nindent 2 }}\n")
    write_chart(web=reader + HEALTHY + block, keys=KEYS)

    assert list_settings("scan . --render") == ["extra=true"]


@needs_helm
def test_two_kinds_of_one_document_do_not_stand_for_another_document():
    kind = '{{ ternary "Deployment" "StatefulSet" .Values.extra }}'
    spec = "{template: {spec: {containers: [{name: a, image: a}]} } }"
    switched = f"apiVersion: apps/v1\nkind: {kind}\nmetadata: {{name: a}}\nspec: {spec}\n"
    job = only_if("gt (len .Values.mode) 9", "apiVersion: batch/v1\nkind: Job\nmetadata: {name: a}\n")
    write_chart(web=switched + "---\n" + job)

    assert list_disabled("scan . --render") == [("app/templates/web.yaml", "")]


@needs_helm
def test_a_loop_beside_a_pod_of_the_same_kind_is_evaluated():
    write_chart(web=HEALTHY + "{{- range .Values.other }}\n---\n" + HEALTHY + "{{- end }}\n")

    assert run("scan . --render --strict")[0] == 0
