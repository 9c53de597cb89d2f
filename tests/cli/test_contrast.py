"""Commands that put attempts side by side say what else than Kubernetes differs, and keep the current ones first."""

import json
import shutil
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from lab import stages
from lab.cli.main import main
from lab.core.model import EXIT_OK, EXIT_RESULTS
from lab.results.store import Store
from tests.cli.conftest import CLAIM, POD, UNFIXED_TEXTS
from tests.conftest import ROOT
from tests.helpers.bundled_results import ship

RUN = ["run", "--versions", "v1.37.1", "--stages", "class"]


def read_words(capfd):
    output = capfd.readouterr()
    return " ".join((output.err + output.out).split())


def steal(text, share):
    """Return the samples of a CPU window as a node that loses ``share`` of its time would report them."""
    records = [json.loads(line) for line in text.splitlines()]
    for record in records:
        if record["kind"] == "sample":
            ticks = [int(field) for field in record["stat"].split()[1:]]
            ticks[7] += round(sum(ticks) * share / (1 - share))
            record["stat"] = "cpu  " + " ".join(map(str, ticks))
    return "".join(json.dumps(record) + "\n" for record in records)


def store_cpu_attempt(results, share):
    attempt = Store(ROOT / "results").attempts(stage="cpu")[-1]
    kept = {
        name: getattr(attempt, name) for name in ("cell", "stage", "stamp", "environment", "claim_digests", "extra")
    }
    with Store(results).begin(**kept, run_id="own", quick=False) as writer:
        for name, text in attempt.raw().items():
            writer.save(name, steal(text, share) if name.startswith("window-") else text)
        writer.seal()
    return attempt.cell.label


@pytest.mark.parametrize("other", ["idle", "published"])
def test_a_diff_names_the_steal_time_of_one_side(tmp_path, capfd, other):
    store_cpu_attempt(tmp_path / "idle", 0)
    version = store_cpu_attempt(tmp_path / "busy", 0.08)
    (tmp_path / "published.toml").write_text(
        'name = "a blog"\ndistro = "upstream"\n[[values]]\ncells = ["v1.37.1"]\nstage = "cpu"\npods = {}\n'
    )
    first = tmp_path / {"idle": "idle", "published": "published.toml"}[other]

    assert main(["diff", str(first), str(tmp_path / "busy"), "--experiment", str(ROOT)]) == EXIT_OK
    assert f"Warning: cpu on {version}: CPU steal time was 8.0%" in read_words(capfd)


def test_a_diff_of_undisturbed_attempts_has_no_doubt(experiment, node, capfd):
    main(["run", "--versions", "v1.37.1,v1.37.2", "--stages", "class"])
    capfd.readouterr()

    main(["diff", "v1.37.1", "v1.37.2", "--json"])
    answer = json.loads(capfd.readouterr().out)
    assert answer["comparable"]
    assert answer["inputs_that_differ"] == answer["disturbances"] == answer["warnings"] == []


def test_newer_results_of_an_edited_pod_from_another_node_do_not_open_the_summary(experiment, node, tmp_path, capfd):
    node.texts_by_version["v1.37.1"] = UNFIXED_TEXTS
    main(RUN)
    node.texts_by_version.clear()
    describe = node.describe_node
    node.describe_node = lambda: describe() | {"engine": "kvm"}
    pods = experiment.folder / "manifests/pods.yaml"
    pods.write_text(POD.replace("100m", "200m"))
    main([*RUN, "--results", str(tmp_path / "colleague")])
    pods.write_text(POD)
    capfd.readouterr()

    assert main(["summary", "--add", str(tmp_path / "colleague")]) == EXIT_OK
    assert "differ in engine (none / kvm), class manifest/emp-burstable" in read_words(capfd)
    assert "1 falsified" in (experiment.folder / "results/summary.md").read_text().splitlines()[2]


def test_results_of_an_edited_pod_do_not_take_the_summary_from_the_reference(experiment, node, tmp_path):
    main(RUN)
    ship(experiment.folder / "results", experiment.folder / "results")
    pods = experiment.folder / "manifests/pods.yaml"
    pods.write_text(POD.replace("100m", "200m"))
    main([*RUN, "--results", str(tmp_path / "colleague")])
    pods.write_text(POD)

    assert main(["summary", "--add", str(tmp_path / "colleague")]) == EXIT_RESULTS


def test_a_stage_of_other_files_leaves_the_headline_to_a_current_one(experiment, node, monkeypatch):
    without_manifests = replace(stages.by_name["class"], name="kernel", manifests=lambda experiment: {})
    monkeypatch.setitem(stages.by_name.loaded, "kernel", without_manifests)
    second = CLAIM.replace("is-burstable", "other").replace("stage: class", "stage: kernel")
    experiment.write(
        CLAIM.replace("when:", "headline: Outdated\nwhen:") + second.replace("when:", "headline: Current\nwhen:")
    )
    assert main(["run", "--versions", "v1.37.1", "--stages", "kernel"]) == EXIT_OK
    describe = node.describe_node
    node.describe_node = lambda: describe() | {"engine": "kvm"}
    assert main(["run", "--versions", "v1.37.1", "--stages", "class,kernel"]) == EXIT_OK
    (experiment.folder / "manifests/pods.yaml").write_text(POD.replace("100m", "200m"))

    assert main(["summary", "--junit", "claims.xml"]) == EXIT_OK
    assert ElementTree.parse("claims.xml").find(".//testcase[@name='inputs are current']/error") is not None
    text = (experiment.folder / "results/summary.md").read_text()
    assert "Current" in text.splitlines()[0]
    assert text.index("(kvm") < text.index("(none")


@pytest.mark.matrix
@pytest.mark.parametrize("source", [".", "experiments/swap", "experiments/upgrade", "experiments/build-time"])
def test_results_of_another_experiment_are_refused(experiment, capfd, source):
    assert main(["summary", "--add", str(ROOT / source / "results")]) == EXIT_RESULTS
    assert "has results of another experiment" in read_words(capfd)
    assert not (experiment.folder / "results").exists()


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("name", "old", "new"), [("CLAIM.md", "== 'Burstable'", "> 'B'"), ("manifests/pods.yaml", "100m", "1")]
)
def test_an_edit_does_not_make_another_experiment(experiment, node, tmp_path, name, old, new):
    main(RUN)
    shutil.move("results", tmp_path / "earlier")
    path = experiment.folder / name
    path.write_text(path.read_text().replace(old, new))

    main(["summary", "--add", str(tmp_path / "earlier")])
    assert len(Store(experiment.folder / "results").attempts()) == 1
