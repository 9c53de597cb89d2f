"""The files for which the rendering of a chart stands."""

import tarfile
from pathlib import Path

import pytest

from labtools.helm.chart import Chart
from labtools.helm.known_charts import Charts
from labtools.reader.chart_files import is_plain_workload, is_replaced_by_chart, list_unpacked_charts
from labtools.reader.listing import ListedFile
from tests.labtools.check.samples import SETTINGS, write_chart, write_deployment, write_files

POD = write_deployment()
TEMPLATE = POD + "# {{ .Values.note }}"
READER = '{{ .Files.Glob "data/*" }}{{ .Files.Glob "crds/*" }}'
CHARTS = write_chart(a=READER) | write_chart("app/charts/api") | write_chart("app/charts/api/charts/db")


@pytest.fixture(autouse=True)
def enter_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("name", "text", "if_found", "if_named"),
    [
        ("values.yaml", "size: 1", True, True),
        ("templates/b.yaml", POD, True, True),
        ("charts/cache-1.0.0.tgz", "", True, True),
        ("crds/a.yaml", SETTINGS, False, False),
        ("extras/a.yaml", TEMPLATE, False, False),
        ("files/a.yaml", TEMPLATE, False, True),
        ("files/a.yaml", POD, False, False),
        ("data/a.yaml", "size: 1", True, True),
        ("data/a.yaml", SETTINGS, True, False),
        ("data/a.yaml", POD, False, False),
        ("data/a.yaml", TEMPLATE, True, True),
        ("charts/api/data/a.yaml", SETTINGS, False, False),
        ("charts/api/charts/db/templates/a.yaml", POD, True, True),
        ("charts/no-chart/templates/a.yaml", POD, False, False),
    ],
)
def test_which_files_a_rendering_replaces(name, text, if_found, if_named):
    path = f"app/{name}"
    write_files(CHARTS | {path: text})
    assert is_replaced_by_chart(ListedFile(path, named=False), "app", Charts()) is if_found
    assert is_replaced_by_chart(ListedFile(path, named=True), "app", Charts()) is if_named


@pytest.mark.parametrize(
    ("name", "text", "expected"), [("a.YAML", POD, True), ("a.txt", POD, False), ("a.yaml", "containers: []", False)]
)
def test_a_plain_workload_has_the_name_and_the_header_of_a_manifest(name, text, expected):
    write_files({name: text})
    assert is_plain_workload(name) is expected


def test_archives_libraries_and_linked_charts_are_not_unpacked_subcharts():
    linked = "dependencies: [{name: shared, version: 1.0.0, repository: 'file://../shared'}]"
    write_files(CHARTS | write_chart(rest=linked))
    for folder, rest in {"shared": "", "packed": "", "app/charts/common": "type: library"}.items():
        write_files({f"{folder}/Chart.yaml": f"name: {Path(folder).name}\nversion: 1.0.0\n{rest}"})
    with tarfile.open("app/charts/packed-1.0.0.tgz", "w:gz") as archive:
        archive.add("packed")
    chart = Chart.open("app")

    assert len(chart.dependencies) == 4
    assert list(list_unpacked_charts("app", chart)) == ["app", "app/charts/api", "app/charts/api/charts/db"]
