"""Every file of the input is judged, used by a renderer or named, and no file outside of it is built."""

import contextlib
import json
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from lab.cli.main import main
from labtools.helm.values_files import ValuesFile
from labtools.pods.finder import PodFinder
from labtools.reader.build_parts import Builds
from labtools.reader.chart_parts import add_parts
from labtools.reader.listing import Listing
from labtools.reader.rendering import RenderingJob, render_all
from labtools.unjudged.gaps import Gap, Unjudged
from tests.helpers.programs import needs_helm, needs_kubectl
from tests.helpers.selection import scale_examples
from tests.labtools.check.samples import DEFINITION, SETTINGS, write_chart, write_deployment, write_files
from tests.labtools.manifests import keep_input, open_input

SHOP = write_chart("shop", a=SETTINGS) | {"shop/values.yaml": "size: 1"}
BLOG = write_chart("blog", a=SETTINGS) | {"blog/values.yaml": "theme: dark"}
UMBRELLA = SHOP | write_chart("shop/charts/api", a=write_deployment()) | {"shop/charts/api/values.yaml": "port: 1"}
RELEASES = "releases:\n- {name: shop, chart: ./shop}\n"


@pytest.fixture(autouse=True)
def enter_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def read(files, paths=(".",), values=()):
    write_files(files)
    passed = [ValuesFile(name, name) for name in values]
    return keep_input(*paths, renders=True, values=passed)


def list_variants(source):
    return {chart.folder: [variant.name for variant in chart.variants] for chart in source.charts}


def list_gaps(source):
    return [(part.file, part.gap) for part in source.parts]


def list_accounted_files(source):
    """Return the file of each part, also of those that the charts render."""
    parts = list(source.parts)
    for chart in source.charts:
        jobs = [RenderingJob(chart, variant, "1.37.0") for variant in chart.variants]
        for rendering in add_parts(render_all(jobs, source.selection), source.selection):
            parts += rendering.parts
    return [part.file if isinstance(part, Unjudged) else part.item.file for part in parts]


@pytest.mark.matrix
@needs_kubectl
@pytest.mark.parametrize(("paths", "is_built"), [(["repo"], False), (["repo", "repo.txt"], True), (["."], True)])
def test_a_kustomization_follows_a_link_only_into_the_input(paths, is_built):
    write_files({"repo.txt": "a", "repo/kustomization.yaml": "configMapGenerator: [{name: a, files: [note.txt]}]"})
    Path("repo/note.txt").symlink_to("../repo.txt")
    [build] = open_input(*paths, renders=True).build(with_bases=False)
    assert bool(build.documents) == is_built


def test_a_kustomization_that_links_to_the_outside_is_not_in_the_input():
    write_files({"outside.yaml": "", "repo/a.yaml": ""})
    link = Path("repo/kustomization.yaml").absolute()
    link.symlink_to("../outside.yaml")
    assert not Listing(["repo"]).contains(str(link))


@pytest.mark.parametrize(
    ("failure", "gaps"),
    [
        (Gap.BUILD_FAILED, [Gap.INCOMPLETE_BASE]),
        (Gap.EMPTY, []),
        (Gap.TOOL_FAILED, [Gap.TOOL_FAILED]),
        (Gap.REMOTE_BASE, [Gap.REMOTE_BASE]),
    ],
)
def test_a_base_is_excused_only_for_being_incomplete_or_empty(failure, gaps):
    write_files({"base/kustomization.yaml": "resources: []", "prod/kustomization.yaml": "resources: [../base]"})
    reader = open_input(".")
    builds = [replace(build, failure=Unjudged(failure, build.folder)) for build in reader.planned_builds]
    assert [part.gap for part in Builds(reader, builds).list_gaps()] == [*gaps, failure]


@pytest.mark.parametrize("others", [{}, BLOG, write_chart(".")], ids=["alone", "sibling", "parent"])
def test_the_values_beside_a_chart_do_not_depend_on_other_charts(others):
    source = read(SHOP | others | {"prod.yaml": "size: 2", "values/test.yaml": "size: 3"})
    assert list_variants(source)["shop"] == ["", "prod.yaml", "values/test.yaml"]


def test_a_file_without_a_key_of_a_chart_is_not_tried_on_it():
    values = {"values-a.yaml": "size: 2\nglobal: {}", "values-b.yaml": "theme: red", "values-c.yaml": "zone: a"}
    source = read(SHOP | BLOG | values)

    assert list_variants(source) == {"shop": ["", "values-a.yaml"], "blog": ["", "values-b.yaml"]}
    assert list_gaps(source) == [("values-c.yaml", Gap.VALUES_UNUSED)]


@pytest.mark.parametrize(
    ("file", "is_named"),
    [("helm-values/a.yaml", True), ("values/prod/a.yml", True), ("src/values.json", False), ("ci/jobs.yaml", False)],
)
@pytest.mark.parametrize("charts", [{}, SHOP])
def test_the_name_of_a_values_file_needs_no_chart(charts, file, is_named):
    assert bool(list_gaps(read(charts | {file: '{"zone": "a"}'}))) == is_named


@pytest.mark.parametrize(("text", "is_named"), [("limits: {a: 1, b: 1, c: 1}\nzone: a", True), ("limits: [a]", False)])
def test_the_settings_below_a_known_path_count_once(text, is_named):
    assert bool(list_gaps(read(SHOP | {"shop/values.yaml": "limits: {}", "values-a.yaml": text}))) == is_named


def test_encrypted_values_beside_two_charts_are_named_once():
    source = read(SHOP | BLOG | {"values-a.yaml": "size: ENC\ntheme: ENC\nsops: {}"})
    assert list_gaps(source) == [("values-a.yaml", Gap.ENCRYPTED)]


def test_passed_values_leave_the_others_rendered_or_named():
    unused = {"env/values.yaml": "size: 4", "shop/dev.yaml": "size: 3\nzone: a", "shop/charts/api/a.yaml": "port: 2"}
    files = UMBRELLA | BLOG | unused | {"shop/prod.yaml": "size: 2", "blog/prod.yaml": "theme: red"}
    source = read(files, values=["shop/prod.yaml"])

    assert list_variants(source) == {"shop": ["shop/prod.yaml"], "blog": ["shop/prod.yaml", "blog/prod.yaml"]}
    assert list_gaps(source) == [(file, Gap.VALUES_UNUSED) for file in unused]


@pytest.mark.parametrize("rest", [{}, {"extraObjects": [{"apiVersion": "v1", "kind": "ConfigMap"}]}])
def test_json_values_are_rendered_or_named(rest):
    text = json.dumps({"size": 2, **rest}, indent=2)
    source = read(SHOP | {"shop/prod.json": text, "env/values.json": text})

    assert list_variants(source) == {"shop": ["", "shop/prod.json"]}
    assert list_gaps(source) == [("env/values.json", Gap.VALUES_UNUSED)]


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("helmfile.yaml", "helmfiles: [git::https://git.example/a]"),
        ("helmfile.yaml.gotmpl", RELEASES),
        ("helmfile.d/a.yaml", "{{ range .Values.apps }}\n" + RELEASES + "{{ end }}"),
        ("shop/helmfile.yaml", f"{RELEASES}size: 1"),
        ("deploy/slim.yaml", RELEASES),
    ],
)
def test_a_helmfile_is_an_unrendered_release(file, text):
    assert list_gaps(read(SHOP | {file: text})) == [(file, Gap.RELEASE)]


@pytest.mark.parametrize(("folder", "is_built"), [("charts/api/deploy", True), ("charts/api/templates", False)])
def test_a_kustomization_in_a_subchart_is_built_unless_it_is_a_template(folder, is_built):
    write_files(UMBRELLA | {f"shop/{folder}/kustomization.yaml": "resources: []"})
    assert bool(open_input(".").planned_builds) == is_built


@needs_helm
def test_a_definition_of_a_subchart_is_judged_once():
    file = "shop/charts/api/crds/a.yaml"
    assert list_accounted_files(read(UMBRELLA | {file: DEFINITION})).count(file) == 1


@needs_helm
def test_the_pod_of_a_subchart_runs_only_as_its_parent_deploys_it():
    write_files(UMBRELLA)
    finder = PodFinder(open_input(".", renders=True), "try", versions=["1.37.0"])
    assert len(list(finder.stream())) == 1


@needs_helm
def test_a_scan_names_the_values_of_a_subchart(capsys):
    write_files(UMBRELLA | {"shop/charts/api/prod.yaml": "port: 2"})
    main(["scan", "--helm", "shop", "--json"])
    unused = json.loads(capsys.readouterr().out)["unused_values"]
    assert [entry["file"] for entry in unused] == ["shop/charts/api/prod.yaml"]


FOLDERS = ["", "shop/", "shop/charts/api/", "shop/charts/api/charts/db/", "base/"]
NAMES = ["job.yaml", "values-job.yaml", "ci/job.yaml", "extras/job.yaml", "files/job.yaml", "templates/job.yaml"]
PLACES = [folder + name for folder in FOLDERS for name in NAMES]
READING_TEMPLATE = '{{ $_ := .Files.Glob "files/*" }}'
SURROUNDINGS = [
    {"shop/templates/files.yaml": READING_TEMPLATE, "shop/charts/api/templates/files.yaml": READING_TEMPLATE},
    {"base/kustomization.yaml": "resources: [job.yaml]"},
    {"map/kustomization.yaml": "configMapGenerator: [{name: a, files: [../job.yaml]}]"},
    write_chart("shop", rest="dependencies: [{name: app, version: 1.0.0, condition: api}]")
    | {"shop/values.yaml": "api: false"},
    BLOG,
]


@needs_helm
@needs_kubectl
@settings(max_examples=scale_examples(12), suppress_health_check=list(HealthCheck), deadline=None)
@given(
    places=st.lists(st.sampled_from(PLACES), min_size=1, unique=True),
    surroundings=st.lists(st.sampled_from(SURROUNDINGS), max_size=3),
    are_named=st.booleans(),
    renders=st.booleans(),
)
@example(places=PLACES, surroundings=SURROUNDINGS, are_named=False, renders=False)
@example(places=PLACES, surroundings=SURROUNDINGS, are_named=True, renders=True)
def test_every_file_in_which_why_finds_a_pod_is_judged_or_named(places, surroundings, are_named, renders):
    files = UMBRELLA | write_chart("shop/charts/api/charts/db") | dict.fromkeys(places, write_deployment("job"))
    for addition in surroundings:
        files |= addition
    paths = [".", *places] if are_named else ["."]
    with contextlib.chdir(tempfile.mkdtemp(dir=".")):
        accounted = set(list_accounted_files(read(files, paths)))
        finder = PodFinder(open_input(*paths, renders=renders), versions=["1.37.0"])
        # `lab why` cites a build by its kustomization, and the check by its resource.
        found = {workload.item.file.replace("kustomization", "job") for workload in finder.stream()}
    assert found <= accounted
