"""The tables and pictures of an application with many pods, which is made from the pods of the reference."""

import io
import json
from dataclasses import replace
from types import SimpleNamespace

import pytest
from matplotlib.image import imread

from lab.claims import history
from lab.claims.stand_ins.written import Written, WrittenPod
from lab.experiment.loading import read_experiment
from lab.report.analysis import build_analyses
from lab.report.summary import markdown, pictures, remarks
from lab.report.tables.grids import split
from lab.report.tables.pivot import build_grids
from lab.results.grid import build_grid
from lab.results.pool import pool_run
from lab.results.reading import read_all
from lab.results.tables import group_attempts
from lab.stages import quota
from tests.conftest import ROOT
from tests.helpers import bundled_results

EXPERIMENT = read_experiment(ROOT)
CLAIMS = history.read(ROOT / "CLAIM.md")
NAMES = [f"catalogservice{number}" for number in range(14)]


@pytest.fixture(scope="module")
def readings():
    attempts = [attempt for attempt in bundled_results.list_article_attempts() if attempt.cell.label == "v1.37.1"]
    return {reading.stage: reading for reading in read_all(attempts, CLAIMS)}


def analyse(*readings):
    return build_analyses(group_attempts(pool_run(readings), EXPERIMENT), CLAIMS.claims, EXPERIMENT)[0]


def multiply_pods(reading, names):
    """Return the kernel stage with these pods, each with a container of its own name and a proxy."""
    pod = reading.observation.pods["ctl-guaranteed"]
    proxy = replace(pod.containers[0], name="proxy", oom_score_adjs=(969,))
    pods = {name: replace(pod, containers=(replace(pod.containers[0], name=name), proxy)) for name in names}
    return replace(reading, observation=replace(reading.observation, pods=pods))


def test_evictions_stand_in_their_order(readings):
    evictions = readings["eviction"].observation
    by_name = replace(evictions, pods=dict(sorted(evictions.pods.items(), reverse=True)))
    grids = build_grids(analyse(replace(readings["eviction"], observation=by_name)), "eviction")

    header, rows = grids["main"][0].to_text()
    assert [header[1], *(row[1] for row in rows)] == ["Evicted as number", *"12345"]
    assert [row[0] for row in grids["explanation"][0].to_text()[1]] == [row[0] for row in rows]


def test_the_kernel_stage_has_a_row_for_each_pod_and_each_container(readings):
    of_pods, of_containers = build_grids(analyse(multiply_pods(readings["kernel"], NAMES)), "kernel")["main"]
    header, rows = of_containers.to_text()

    assert [row[0] for row in of_pods.to_text()[1]] == NAMES
    assert header == ["Pod", "Container", "cpu.weight", "cpu.max", "memory.max", "oom_score_adj"]
    assert rows[::2] == [[name, name, "29", "0.2 CPU", "256 MiB", "-997"] for name in NAMES]
    assert rows[1::2] == [["", "proxy", "29", "0.2 CPU", "256 MiB", "969"]] * len(NAMES)
    assert list(split(of_containers)) == [of_containers]


@pytest.mark.parametrize("names", [NAMES, ["a" * 63]], ids=["fourteen pods", "the longest name"])
def test_a_picture_names_its_version_and_fits_1600_pixels(readings, names):
    analysis = analyse(multiply_pods(readings["kernel"], names))
    table = analysis.group.tables["kernel"]
    (axes,) = pictures.draw(analysis, table).axes
    texts = [text.get_text() for text in axes.texts]

    assert "Measured on Kubernetes v1.37.1." in texts
    assert texts.count("969") == len(names)
    assert imread(io.BytesIO(pictures.render_file(analysis, table, "png"))).shape[1] <= 1600


@pytest.mark.parametrize(("namespaces", "names"), [(["shop"], ["budget"]), (["a", "b"], ["a/budget", "b/budget"])])
def test_the_quota_stage_shows_limits_and_usage(readings, namespaces, names):
    hard = {"requests.cpu": "2", "services": "5"}
    quota_object = {
        "spec": {"hard": hard},
        "status": {"hard": hard, "used": {"requests.cpu": "1570m", "services": "0"}},
    }
    items = [quota_object | {"metadata": {"name": "budget", "namespace": namespace}} for namespace in namespaces]
    raw = dict(readings["quota"].raw()) | dict.fromkeys(
        ("quota.json", "quota-after.json"), json.dumps({"items": items})
    )
    _, usage = build_grids(analyse(replace(readings["quota"], observation=quota.parse(raw))), "quota")["main"]

    assert usage.to_text()[1] == [
        row
        for name in names
        for row in ([name, "requests.cpu", "1570m of 2 (78 %)"], ["", "services", "not counted (hard: 5)"])
    ]
    assert "no further replicas" in usage.caption


def test_a_substitution_is_listed_once(readings, monkeypatch):
    chosen = [readings[stage] for stage in ("class", "kernel", "eviction")]

    def read_admissions(raw):
        is_eviction = "1-kubelet.log" in raw
        web = SimpleNamespace(remarks=[], substitutions=["image: replaced", *["restart policy: Never"] * is_eviction])
        database = SimpleNamespace(remarks=[], substitutions=["image: replaced", "probes: removed"])
        return {"web": web} if is_eviction else {"web": web, "db": database}

    monkeypatch.setattr(remarks, "read_admissions", read_admissions)
    text = markdown.render([analyse(*chosen)], build_grid(chosen, EXPERIMENT))

    assert [line for line in text.splitlines() if "Substituted" in line] == [
        "- Substituted in all pods: image: replaced",
        "- Substituted in web: restart policy: Never (only in eviction)",
        "- Substituted in db: probes: removed",
    ]


def test_a_single_replica_is_a_substitution(readings, monkeypatch):
    pods = {"web": WrittenPod(namespace="lab", replicas=3), "db": WrittenPod(namespace="lab")}
    admissions = dict.fromkeys(pods, SimpleNamespace(substitutions=[]))
    monkeypatch.setattr(remarks, "read_admissions", lambda raw: admissions)
    monkeypatch.setattr(remarks, "find_written", lambda attempt, experiment: Written(pods=pods))

    lines = remarks.list_substitutions(analyse(readings["class"]))

    assert lines == ["Substituted in web: replicas: only one of 3 runs"]


def test_the_findings_of_further_experiments_stand_near_the_top(readings):
    notes = "## Mine\n\nMore.\n\n## What further experiments found\n\nA tie."
    text = markdown.render([analyse(readings["class"])], build_grid([readings["class"]], EXPERIMENT), notes)

    assert text.index("A tie.") < text.index("## Method") < text.index("More.")
