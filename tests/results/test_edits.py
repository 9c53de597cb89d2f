"""Edits that leave a pod's own text alone, and so could pass as a change of Kubernetes."""

import json
import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from lab.claims import history
from lab.cli.setup import compare_archives
from lab.core.model import Stamp, UsageError, Verdict
from lab.experiment import dry_runs
from lab.experiment.loading import read_experiment
from lab.experiment.upgrade_path import add_upgrade_steps
from lab.kubernetes.upstream.program import ensure_executable, start_program
from lab.preparation.hook import UserPods
from lab.results.edits import name_edits
from lab.results.identity.stored import compare_with_today, identify, list_changes
from lab.results.reading import read
from lab.results.store import ARCHIVES, FROZEN_REVISION, REVISION, SOURCES, Store
from lab.runner import dask_workers
from lab.stages import by_name
from lab.stages.common.admissions.placement import SAME_NAME_KEY
from lab.stages.common.contract import Options
from tests.helpers.captures import ROOT
from tests.helpers.images import build_image
from tests.results.stamped_attempts import NEW, WEB, make_lab, measure  # noqa: F401

STEPS = by_name["steps"]
DRY_RUNS = WEB + '[stages.dry-run]\nmanifest = "dry-runs.json"\n'
CEILING = "{apiVersion: v1, kind: LimitRange, metadata: {name: top}, spec: {limits: [{max: {memory: {{ value }} }}]}}"
LIMIT_RANGE = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "defaults"}, "spec": {"limits": []}}


def write_pod(path, image="app:dev", **metadata):
    spec = {"containers": [{"name": "app", "image": image}]}
    path.write_text(
        json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "app", **metadata}, "spec": spec})
    )


def measure_today(lab, stage, **extra):
    extra = {SOURCES: lab.experiment.source_digest, REVISION: FROZEN_REVISION, ARCHIVES: {}, **extra}
    return measure(lab, stage=stage, extra=extra)


def test_a_template_that_a_step_applies_is_an_input(make_lab, tmp_path):
    (tmp_path / "manifests/top.yaml.j2").write_text(CEILING)
    cases = 'steps = [{ name = "a", apply = "top" }]\ncases.top = { template = "top.yaml.j2", value = "512Mi" }\n' + WEB
    attempt = measure_today(make_lab(cases), STEPS)

    assert list_changes(attempt, make_lab(cases.replace("512", "128")).experiment) == ("manifest/top",)


def test_the_copies_of_an_upgrade_path_count_as_their_original(make_lab):
    experiment = add_upgrade_steps(make_lab().experiment, ["v1.36.5", "v1.37.1"])

    manifests = {name for name in STEPS.hash_inputs(experiment) if name.startswith("manifest/")}

    assert manifests == {"manifest/web", "manifest/namespace", "manifest/steps"}
    assert experiment.originals == {"web-1-apiserver": "web", "web-1-kubelet": "web"}


@pytest.mark.parametrize(("default", "moved"), [("shop", "batch"), ("shop", "lab"), ("lab", "batch")])
def test_moving_a_pod_away_from_a_policy_is_an_edit(make_lab, tmp_path, default, moved):
    cases = f'namespace = "{default}"'
    (tmp_path / "manifests/range.json").write_text(json.dumps(LIMIT_RANGE))
    write_pod(tmp_path / "manifests/app.json")
    attempt = measure_today(make_lab(cases), by_name["class"])
    write_pod(tmp_path / "manifests/app.json", namespace=moved)

    assert list_changes(attempt, make_lab(cases).experiment) == ("namespace of each manifest",)
    assert "app.json" in name_edits(["namespace of each manifest"], [attempt], make_lab(cases).experiment)


@pytest.mark.parametrize(("extra", "is_edit"), [({}, False), ({ARCHIVES: {}}, True)], ids=["0.21", "today"])
def test_only_an_earlier_release_may_lack_the_namespaces_of_its_dry_runs(make_lab, tmp_path, extra, is_edit):
    (tmp_path / "manifests/range.json").write_text(json.dumps(LIMIT_RANGE))
    write_pod(tmp_path / "dry-runs.json", namespace="batch")
    lab = make_lab(DRY_RUNS)
    inputs = dict(lab.compute_stamp(by_name["dry-run"], NEW, Options()).inputs)
    del inputs["namespace of each manifest"]
    extra = {SOURCES: lab.experiment.source_digest, REVISION: FROZEN_REVISION, **extra}
    attempt = measure(lab, stage=by_name["dry-run"], stamp=Stamp(inputs=inputs), extra=extra)

    difference = compare_with_today(attempt, identify(attempt, lab.experiment), lab.experiment)

    assert (difference.inputs if is_edit else difference.release) == ("namespace of each manifest",)


def write_ranges(folder, *namespaces, names=("defaults", "defaults")):
    """Write two LimitRanges that differ in their default, and a pod beside the first of the sorted namespaces."""
    ranges = [
        LIMIT_RANGE
        | {"metadata": {"name": name, "namespace": namespace} if namespace else {"name": name}}
        | {"spec": {"limits": [{"type": "Container", "default": {"memory": memory}}]}}
        for name, namespace, memory in zip(names, namespaces, ("64Mi", "128Mi"), strict=True)
    ]
    (folder / "manifests/ranges.yaml").write_text("\n---\n".join(map(json.dumps, ranges)))
    write_pod(folder / "manifests/app.json", namespace="batch")
    write_pod(folder / "dry-runs.json", namespace="batch")


@pytest.mark.parametrize("stage", ["class", "dry-run"])
@pytest.mark.parametrize("other", ["shop", ""])
def test_it_is_an_edit_if_objects_of_one_name_exchange_their_namespaces(make_lab, tmp_path, stage, other):
    write_ranges(tmp_path, other, "batch")
    attempt = measure_today(make_lab(DRY_RUNS), by_name[stage])
    write_ranges(tmp_path, "batch", other)
    experiment = make_lab(DRY_RUNS).experiment

    assert SAME_NAME_KEY in list_changes(attempt, experiment)
    assert "ranges.yaml" in name_edits([SAME_NAME_KEY], [attempt], experiment)


@pytest.mark.parametrize("stage", ["class", "dry-run"])
def test_an_earlier_attempt_with_objects_of_one_name_is_of_another_release(make_lab, tmp_path, stage):
    write_ranges(tmp_path, "shop", "batch")
    lab = make_lab(DRY_RUNS)
    inputs = dict(lab.compute_stamp(by_name[stage], NEW, Options()).inputs)
    del inputs[SAME_NAME_KEY]
    extra = {SOURCES: lab.experiment.source_digest, REVISION: FROZEN_REVISION, ARCHIVES: {}}
    attempt = measure(lab, stage=by_name[stage], stamp=Stamp(inputs=inputs), extra=extra)

    difference = compare_with_today(attempt, identify(attempt, lab.experiment), lab.experiment)

    assert (difference.inputs, difference.release) == ((), (SAME_NAME_KEY,))


def test_objects_with_different_names_add_nothing_to_the_stamp(make_lab, tmp_path):
    write_ranges(tmp_path, "shop", "batch", names=("small", "large"))
    assert SAME_NAME_KEY not in by_name["class"].hash_inputs(make_lab(DRY_RUNS).experiment)


def test_a_run_submits_the_dry_runs_with_which_it_started(make_lab, tmp_path):
    write_pod(tmp_path / "dry-runs.json", "app:1")
    experiment = make_lab(DRY_RUNS).experiment
    write_pod(tmp_path / "dry-runs.json", "app:2")

    assert dry_runs.read_pods(experiment)["app"]["spec"]["containers"][0]["image"] == "app:1"


@pytest.mark.parametrize("edit", [lambda path: path.write_text("edited"), Path.unlink], ids=["saved", "removed"])
def test_a_program_that_changes_during_a_run_stops_it(make_lab, tmp_path, edit):
    (tmp_path / "driver").touch(mode=0o755)
    lab = make_lab(WEB + '[node]\nprogram = "driver"')
    stamp = make_lab(WEB + '[node]\nprogram = "driver"').compute_stamp(STEPS, NEW, Options())
    edit(tmp_path / "driver")

    assert lab.compute_stamp(STEPS, NEW, Options()) == stamp
    with pytest.raises(UsageError, match="has changed since this run started"):
        ensure_executable(lab.experiment.program, tmp_path, print)
    with pytest.raises(UsageError, match="has changed since this run started"):
        start_program(lab.experiment.program, None)


def test_a_worker_computes_the_stamps_of_the_sender(make_lab, tmp_path, tmp_path_factory):
    worker = tmp_path_factory.mktemp("worker")
    write_pod(tmp_path / "dry-runs.json")
    write_pod(tmp_path / "shared.json")
    (tmp_path / "manifests/linked.json").symlink_to(tmp_path / "shared.json")
    (tmp_path / "CLAIM.md").touch()
    (tmp_path / "driver").mkdir()
    (tmp_path / "driver/go.mod").write_text("module driver")
    sent = make_lab(DRY_RUNS + '[node]\nprogram = "driver"').experiment

    dask_workers._unpack(dask_workers._pack(tmp_path, *dask_workers._list_sent_files(sent)), worker)

    received = read_experiment(worker)
    assert received.source_digest == sent.source_digest
    assert by_name["dry-run"].hash_inputs(received) == by_name["dry-run"].hash_inputs(sent)


def test_a_file_that_a_worker_cannot_get_is_refused(make_lab, tmp_path):
    write_pod(tmp_path / "dry-runs.json")
    experiment = make_lab(DRY_RUNS.replace('"dry-runs.json"', f'"../{tmp_path.name}/dry-runs.json"')).experiment

    with pytest.raises(UsageError, match=r"--dask: .*dry-runs\.json"):
        dask_workers._list_sent_files(experiment)


class TestArchive:
    IMAGE = "image/docker.io/library/app:dev"

    @pytest.fixture
    def attempt(self, make_lab, tmp_path):
        write_pod(tmp_path / "manifests/app.json")
        build_image(tmp_path / "app.tar", {"program": b"1"})
        lab = make_lab('node.real_images = true\nimages."app:dev" = "app.tar"')
        images = UserPods(tmp_path / "cache", print).fetch_images(lab.experiment, {})
        extra = {SOURCES: lab.experiment.source_digest, REVISION: FROZEN_REVISION, ARCHIVES: images.archives}
        return measure(lab, stage=by_name["watch"], inputs={self.IMAGE: images.images[0].digest}, extra=extra)

    @pytest.fixture
    def list_edits(self, attempt, tmp_path):
        return lambda attempt=attempt: list_changes(attempt, compare_archives(read_experiment(tmp_path)))

    def test_another_image_is_an_edit_until_the_first_is_saved_again(self, list_edits, tmp_path):
        build_image(tmp_path / "app.tar", {"program": b"2"})
        assert list_edits() == (self.IMAGE,)

        build_image(tmp_path / "app.tar", {"program": b"1"})
        assert list_edits() == ()

    def test_naming_another_archive_is_an_edit(self, list_edits, tmp_path):
        build_image(tmp_path / "next.tar", {"program": b"2"})
        cases = tmp_path / "manifests/cases.toml"
        cases.write_text(cases.read_text().replace("app.tar", "next.tar"))

        assert list_edits() == (self.IMAGE,)

    def test_it_is_unpacked_only_if_its_size_or_time_differs(self, list_edits, tmp_path, monkeypatch, capfd):
        monkeypatch.setattr(shutil, "which", lambda name: None)
        assert (list_edits(), capfd.readouterr().err) == ((), "")

        os.utime(tmp_path / "app.tar", (1, 1))
        assert list_edits() == ()
        assert "skopeo is not installed" in capfd.readouterr().err

    def test_a_missing_one_is_no_edit_and_an_unreadable_one_gives_a_warning(self, list_edits, tmp_path, capfd):
        (tmp_path / "app.tar").unlink()
        assert (list_edits(), capfd.readouterr().err) == ((), "")

        (tmp_path / "app.tar").write_text("no archive")
        assert list_edits() == ()
        assert "cannot tell whether the image app:dev has changed" in capfd.readouterr().err

    def test_the_reference_is_not_compared(self, attempt, list_edits, tmp_path):
        build_image(tmp_path / "app.tar", {"program": b"2"})

        assert list_edits(replace(attempt, is_reference=True)) == ()


@pytest.mark.parametrize(
    ("old", "new", "is_doubted"),
    [
        ("image: example.com/app:1", "image: nginx:1.29", True),
        ("{name: app, ", "{name: app, command: [sh, -c, 'exit 1'], ", True),
        ("kind: Pod\n", "kind: Pod # A comment.\n", False),
    ],
)
def test_a_placeholder_that_gets_a_program_loses_the_verdicts_that_rest_on_it(tmp_path, old, new, is_doubted):
    folder = shutil.copytree(ROOT / "experiments/grace-period", tmp_path / "experiment")
    (pods,) = folder.glob("manifests/*.yaml")
    pods.write_text(pods.read_text().replace(old, new))
    experiment = read_experiment(folder)
    attempt = Store(folder / "results").attempts()[0]

    judgements = read(attempt, history.read(folder / "CLAIM.md"), experiment).judgements

    assert list_changes(attempt, experiment) == ()
    unknown = [judgement for judgement in judgements if judgement.verdict is Verdict.UNKNOWN]
    assert bool(unknown) == is_doubted
    assert all(judgement.stand_in for judgement in unknown)


@pytest.mark.parametrize(("sources", "is_edit"), [("today's", False), ("other", True), (None, False)])
def test_a_template_that_an_earlier_stamp_lacks_is_an_edit_only_if_the_files_differ(
    make_lab, tmp_path, sources, is_edit
):
    (tmp_path / "manifests/top.yaml.j2").write_text(CEILING)
    lab = make_lab('steps = [{ name = "a", apply = "top" }]\ncases.top = { template = "top.yaml.j2", value = "1Gi" }')
    inputs = dict(lab.compute_stamp(STEPS, NEW, Options()).inputs)
    del inputs["manifest/top"]
    extra = {SOURCES: lab.experiment.source_digest if sources == "today's" else sources} if sources else {}
    attempt = measure(lab, stage=STEPS, stamp=Stamp(inputs=inputs), extra=extra)

    difference = compare_with_today(attempt, identify(attempt, lab.experiment), lab.experiment)

    assert "manifest/top" in (difference.inputs if is_edit else difference.release)
