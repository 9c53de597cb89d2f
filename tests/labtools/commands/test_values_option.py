"""Which values the pods of a chart get: those of ``-f``, and those that have the name of the chart."""

import io
from pathlib import Path

import pytest

from labtools.helm import template
from tests.helpers.programs import needs_helm
from tests.labtools.commands.all_tools import ask  # noqa: F401
from tests.labtools.commands.charts import chart
from tests.labtools.commands.input_folder import folder, pod, run, run_json, write  # noqa: F401
from tests.labtools.manifests import keep_input

pytestmark = needs_helm
TEMPLATE = pod("'{{ .Values.name }}'") + (
    "    resources: {requests: {cpu: 1}}\n{{ with .Values.pod }}{{ toYaml . | nindent 2 }}{{ end }}\n"
)
BLOCK = "name: prod\npod: {resources: {}}"


def write_charts(*folders):
    for name in folders:
        write(chart(name, web=TEMPLATE) | {f"{name}/values.yaml": "name: web"})


def list_variants(*paths):
    charts = keep_input(*paths, renders=True).charts
    return {entry.folder: [variant.name for variant in entry.variants[1:]] for entry in charts}


def test_values_imply_rendering_and_replace_the_other_files():
    write_charts("in/shop")
    write({"in/shop/values-prod.yaml": BLOCK, "envs/eu.yaml": "name: eu"})

    assert run("scan in -f in/shop/values-prod.yaml")[0] == 1
    assert [entry["file"] for entry in run_json("scan in -f envs/eu.yaml")["unused_values"]] == [
        "in/shop/values-prod.yaml"
    ]
    assert [entry["pod"] for entry in run_json("why in -f envs/eu.yaml")["pods"]] == ["Pod eu"]


def test_values_can_come_from_standard_input(monkeypatch):
    write_charts("shop")
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b"name: piped")))
    assert [entry["pod"] for entry in run_json("why shop -f -")["pods"]] == ["Pod piped"]


@pytest.mark.parametrize("line", ["why web.yaml -f web.yaml", "scan web.yaml -f web.yaml", "scan --live -f web.yaml"])
def test_values_need_a_chart(line):
    write({"web.yaml": pod()})
    code, output = run(line)
    assert (code, "-f has the values of a chart" in output) == (2, True)


def test_try_runs_the_pods_with_the_values_and_with_their_answers(ask):
    write_charts("shop")
    write({"shop/values-prod.yaml": "name: prod"})

    document, pods = ask("try shop -f shop/values-prod.yaml")

    assert pods == ["prod-1"]
    assert [len(entry["classes"]) for entry in document["not_measured"]] == [2]


def test_try_names_the_values_that_its_pods_did_not_get(ask):
    write_charts("shop")
    write({"shop/values-prod.yaml": "name: prod"})

    _, output = run("try shop --render")

    assert "the pods do not get these values" in output
    assert "Use: lab try shop -f shop/values-prod.yaml --render" in output


def test_a_file_with_the_name_of_a_chart_is_only_for_the_longest_name():
    write_charts("web", "web-api", "worker")
    write({"common/Chart.yaml": "apiVersion: v2\nname: common\nversion: 1.0.0\ntype: library"})
    names = ("values-common.yaml", "values-web.yaml", "values-website.yaml", "values/web-api-prod.yaml")
    write({**dict.fromkeys(names, "name: a"), "common/values.yaml": "name: a"})
    shared = ["values-common.yaml", "values-website.yaml"]

    assert list_variants(".") == {
        "web": ["values-common.yaml", "values-web.yaml", "values-website.yaml"],
        "web-api": ["values/web-api-prod.yaml", *shared],
        "worker": shared,
    }
    assert list_variants("worker") == {"worker": shared}


def test_a_file_with_the_name_of_a_chart_is_no_gap_although_most_keys_are_unknown():
    write_charts("web", "worker")
    write({"values-web.yaml": "name: a\nzone: a\nrack: b"})
    assert keep_input(".", renders=True).parts == []


def test_a_file_without_a_key_of_its_namesake_is_for_the_others():
    write_charts("worker")
    write(chart("web", web=pod()) | {"values-web.yaml": "name: a"})
    assert list_variants(".") == {"web": [], "worker": ["values-web.yaml"]}


def test_the_renderings_grow_with_the_number_of_charts(monkeypatch):
    names = [f"service-{number}" for number in (1, 10, 2, 3)]
    write_charts(*names)
    write({f"values/{name}.yaml": "name: a" for name in names})
    commands = []
    format_command = template.format_command
    monkeypatch.setattr(
        template, "format_command", lambda call, *rest: commands.append(call) or format_command(call, *rest)
    )

    code, output = run("scan . --render --strict")

    assert (code, "is used only for that chart: values/service-1.yaml" in " ".join(output.split())) == (0, True)
    pairs = [(call.chart.name, Path(call.values[0]).stem) for call in commands if call.values]
    assert pairs == [(name, name) for name in names]
