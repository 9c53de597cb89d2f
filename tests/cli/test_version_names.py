"""Whatever `lab run` accepts as a version names the same results in the other commands."""

import json
import shutil
from dataclasses import replace

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_OK, EXIT_USAGE
from lab.kubernetes.binaries.releases import KUBERNETES_COMPONENTS
from lab.results.store import Store
from tests.cli.conftest import UNFIXED_TEXTS
from tests.helpers.bundled_results import ship

GATE = "MemoryQoS=true"
OTHER_GATE = "KubeletPSI=false"


@pytest.fixture
def lab(experiment, node, capfd):
    """A function that runs a command. The reference has upstream v1.37.0 and v1.37.1."""

    def run(*arguments, code=EXIT_OK):
        capfd.readouterr()
        assert main(list(arguments)) == code
        output = capfd.readouterr()
        return " ".join(output.err.split()) if code else output.out

    run(*name_run("v1.37.0,v1.37.1"), "--results", "measured")
    ship(experiment.folder / "measured", experiment.folder / "results")
    return run


@pytest.fixture
def droplets(node, monkeypatch):
    """Nodes that run k3s. They count as local ones, whose processes start faster."""
    node.name = "digitalocean"
    for module in ("run.planning", "bisect"):
        monkeypatch.setattr(f"lab.cli.{module}.choose_distro", lambda *_: "k3s")


def name_run(versions):
    return "run", "--stages", "class", "--parallel", "1", "--versions", versions


def name_sides(lab, *names):
    result = json.loads(lab("diff", *names, "--json"))["result"]
    return result.partition(":")[0]


def store_with_gates(folder, version, *gates):
    """Store a copy of an attempt of the reference as the user's, on a droplet and with feature gates."""
    store = Store(folder / "results")
    [shipped] = [attempt for attempt in store.attempts() if attempt.cell.label == version]
    cell = replace(shipped.cell, distro="k3s", version=f"{version}+k3s1")
    for gate in gates:
        cell = cell.with_change(gate)
    writer = store.begin(
        cell=cell,
        stage=shipped.stage,
        stamp=shipped.stamp,
        environment=replace(shipped.environment, must_agree={"provider": "digitalocean"}),
        run_id="mine",
        quick=False,
        extra=shipped.extra,
        claim_digests=shipped.claim_digests,
    )
    for name, text in shipped.raw().items():
        writer.save(name, text)
    writer.seal()


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("version", "names"),
    [
        ("v1.37.1+k3s1", ["1.37", "v1.37", "1.37.1", "v1.37.1", "1.37.1+k3s1"]),
        ("v1.37.1+k3s2", ["v1.37.1+k3s2"]),
        ("v1.37.2-rc1+k3s1", ["v1.37.2-rc1+k3s1", "1.37.2-rc1"]),
    ],
)
def test_every_name_of_a_k3s_release_finds_the_users_results(lab, droplets, node, version, names):
    lab(*name_run(f"1.37.0,{names[0]}"))
    measured = node.count_nodes()

    for name in names:
        assert name_sides(lab, "v1.37.0", name) == f"From v1.37.0+k3s1 to {version}"
        lab(*name_run(name), "--missing")
        assert json.loads(lab("bisect", ".", "1.37.0", name, "--artifacts", "manifests", "--json"))["change"] is None
    assert node.count_nodes() == measured
    verdicts = json.loads(lab("summary", "--json"))
    assert [row["outcome"] for row in verdicts if row["cell"] == version] == ["HELD"]
    assert lab("judge", "--dry-run").index("k3s-") < lab("judge", "--dry-run").index("upstream-")


@pytest.mark.exhaustive
def test_a_diff_prefers_the_release_that_a_run_measures_to_a_newer_one(lab, droplets):
    lab(*name_run("v1.37.0+k3s2,v1.37.1+k3s2,v1.37.2"))
    assert name_sides(lab, "1.37.0", "1.37") == "From v1.37.0+k3s2 to v1.37.2+k3s1"

    lab(*name_run("1.37"))
    assert name_sides(lab, "1.37.1", "1.37") == "From v1.37.1+k3s1 to v1.37.1+k3s1"


@pytest.mark.exhaustive
def test_the_folder_name_of_a_cell_still_selects_the_reference(lab, droplets):
    lab(*name_run("1.37"))
    assert name_sides(lab, "upstream-v1.37.1", "v1.37.1") == "From v1.37.1 (reference) to v1.37.1+k3s1"


@pytest.mark.matrix
@pytest.mark.parametrize(
    "name",
    [
        f"1.37:{GATE},{OTHER_GATE}",
        f"results:v1.37.1:{OTHER_GATE},{GATE}",
        f"v1.37.1 {GATE} {OTHER_GATE}",
        f"results:v1.37.1+k3s1 {OTHER_GATE} {GATE}",
        f"results:k3s-v1.37.1+k3s1+{OTHER_GATE}+{GATE}",
    ],
)
def test_gates_follow_a_version_as_in_a_gate_leg(lab, experiment, name):
    store_with_gates(experiment.folder, "v1.37.1", GATE, OTHER_GATE)
    assert name_sides(lab, "1.37.0", name) == f"From v1.37.0 (reference) to v1.37.1+k3s1 {OTHER_GATE} {GATE}"


def test_a_side_from_the_reference_names_the_users_results_with_gates(lab, experiment):
    store_with_gates(experiment.folder, "v1.37.1", GATE)
    origins = json.loads(lab("diff", "1.37.0", "1.37", "--json"))["origins"]
    assert origins[-1].endswith(f"specify v1.37.1+k3s1:{GATE}.")


@pytest.mark.exhaustive
def test_a_custom_build_is_named_by_its_folder_and_not_by_its_minor_version(lab, tmp_path):
    build = tmp_path / "bin"
    build.mkdir()
    for component in KUBERNETES_COMPONENTS:
        (build / component).write_text("#!/bin/sh\necho Kubernetes v1.37.3-dirty\n")
        (build / component).chmod(0o755)
    lab(*name_run(str(build)))

    assert name_sides(lab, "1.37", str(build)).startswith("From v1.37.1 (reference) to v1.37.3+")


@pytest.mark.exhaustive
def test_bisect_searches_the_releases_of_k3s_once_each(lab, droplets, node, tmp_path):
    for name in ("v1.37.8", "v1.37.9+k3s1", "k3s-v1.37.10-rc1+k3s1-linux-amd64.xz", "v1.37.10", "v1.37.10+k3s1"):
        (tmp_path / "artifacts" / name).mkdir(parents=True)
    node.texts_by_version = dict.fromkeys(["v1.37.8+k3s1", "v1.37.9+k3s1"], UNFIXED_TEXTS)
    bisect = "bisect", ".", "v1.37.8+k3s1", "1.37.10+k3s1", "--artifacts", str(tmp_path / "artifacts")

    answer = json.loads(lab(*bisect, "--json"))

    assert answer["releases"] == ["v1.37.8", "v1.37.9", "v1.37.10-rc1", "v1.37.10"]
    assert answer["change"]["after"] == "v1.37.10-rc1"
    assert "compare/v1.37.9...v1.37.10\n" in lab(*bisect)


@pytest.mark.matrix
@pytest.mark.parametrize("version", ["v1.37.1+k3s1", "v1.38.0-rc1", "v1.38.0-rc1+k3s1"])
def test_a_release_of_k3s_is_refused_before_an_upstream_node_starts(lab, node, version):
    measured = node.count_nodes()
    assert "names a release of k3s" in lab(*name_run(version), code=EXIT_USAGE)
    assert node.count_nodes() == measured


@pytest.mark.matrix
@pytest.mark.parametrize("upstream", ["v1.37.1", "1.37.1", "1.37"])
def test_a_release_of_k3s_is_not_compared_with_itself(lab, experiment, upstream):
    store_with_gates(experiment.folder, "v1.37.1")

    assert name_sides(lab, upstream, "v1.37.1+k3s1") == "From v1.37.1 (reference) to v1.37.1+k3s1"
    assert name_sides(lab, "v1.37.1+k3s1", upstream) == "From v1.37.1+k3s1 to v1.37.1 (reference)"


@pytest.mark.exhaustive
def test_the_users_upstream_result_is_not_compared_with_itself(lab, experiment):
    store_with_gates(experiment.folder, "v1.37.1")
    lab(*name_run("v1.37.1"))

    assert name_sides(lab, "v1.37.1", "v1.37.1+k3s1") == "From v1.37.1 to v1.37.1+k3s1"
    assert name_sides(lab, "upstream-v1.37.1", "v1.37.1") == "From v1.37.1 to v1.37.1+k3s1"


def test_one_result_under_two_names_is_no_good_news(lab):
    result = json.loads(lab("diff", "1.37", "v1.37.1", "--json"))["result"]
    assert result.endswith("the same attempts are on both sides, so nothing is compared")


@pytest.mark.exhaustive
def test_two_folders_do_not_compare_the_attempts_that_they_share(lab, experiment):
    shutil.copytree(experiment.folder / "results", experiment.folder / "copy")
    lab(*name_run("v1.37.1"))

    answer = json.loads(lab("diff", "copy", "results", "--json"))

    assert answer["values"]
    assert not [row for row in answer["values"] if "v1.37.0" in row["cells"]]
    assert "1 attempt of v1.37.0" in answer["origins"][-1]


def test_a_folder_does_not_compare_an_attempt_with_its_copy_in_a_part_of_it(lab, experiment):
    shutil.copytree(experiment.folder / "results", experiment.folder / "part")
    shutil.rmtree(experiment.folder / "part/_reference/upstream-v1.37.0")

    answer = json.loads(lab("diff", "part", "results", "--json"))

    assert {cell for row in answer["values"] for cell in row["cells"]} == {"v1.37.1 / v1.37.0"}


@pytest.mark.exhaustive
@pytest.mark.parametrize("folder", ["", "other:"])
def test_every_name_that_an_error_offers_selects_its_own_cell(lab, experiment, folder):
    store_with_gates(experiment.folder, "v1.37.1")
    store_with_gates(experiment.folder, "v1.37.0", GATE, OTHER_GATE)
    if folder:
        (experiment.folder / "results").rename(experiment.folder / "other")

    error = lab("diff", f"{folder}1.20", "1.37", code=EXIT_USAGE)

    offered = error.partition("available: ")[2].partition(". Specify")[0].split(", ")
    selected = [json.loads(lab("diff", name, name, "--json"))["a"] for name in offered]
    assert sorted(selected) == ["v1.37.0", f"v1.37.0+k3s1 {OTHER_GATE} {GATE}", "v1.37.1", "v1.37.1+k3s1"]
