"""`lab export` and `lab diff` have the values that the stored experiments are about."""

import csv
import json

from lab.cli.main import main
from tests.cli.conftest import UNFIXED_TEXTS
from tests.conftest import ROOT


def export(name, tmp_path):
    target = tmp_path / "values.csv"
    assert main(["export", str(target), "--experiment", str(ROOT / "experiments" / name)]) == 0
    with target.open() as file:
        return list(csv.DictReader(file))


def compare(capfd, *arguments):
    capfd.readouterr()
    assert main(["diff", *arguments, "--json"]) == 0
    return json.loads(capfd.readouterr().out)["values"]


def test_the_export_follows_a_limit_through_a_resize(tmp_path):
    limits = {}
    for row in export("resize", tmp_path):
        if row["quantity"].endswith(": pod memory.max") and row["unit"] == "MiB":
            limits.setdefault((row["cell"], row["pod"]), set()).add(float(row["value"]))
    assert max(map(len, limits.values())) > 1


def test_the_export_has_the_cpusets_of_containers(tmp_path):
    rows = export("exclusive-cpus", tmp_path)
    cpusets = {row["value"] for row in rows if row["quantity"] == "container cpuset_cpus_effective"}
    assert len(cpusets) > 1


def test_a_diff_shows_a_limit_and_the_oom_kills_that_it_causes(capfd):
    values = compare(capfd, "--experiment", str(ROOT / "experiments/more-memory"), "v1.34.12", "v1.35.12")
    changed = [
        (row["quantity"].rpartition(": ")[2], row["a"], row["b"]) for row in values if row["change"] == "changed"
    ]

    assert ("pod memory.max", [64], [256]) in changed
    assert ["none"] in [b for quantity, _, b in changed if quantity == "OOM-killed pods"]
    assert not {"uid", "cgroup_path", "message", "programs", "duration_s"} & {quantity for quantity, _, _ in changed}


def test_a_value_that_two_stages_read_is_listed_once(capfd):
    values = compare(capfd, "--experiment", str(ROOT), "v1.36.5", "v1.37.1")
    stages = {}
    for row in values:
        if row["pod"] == "emp-burstable":
            stages.setdefault(row["quantity"], []).append(row["stage"])
    assert stages["class"] == ["class"]
    assert stages["pod cpu.weight"] == ["kernel"]


def test_two_patches_of_a_minor_version_are_each_compared_with_themselves(experiment, node, capfd):
    node.texts_by_version["v1.37.2"] = UNFIXED_TEXTS
    main(["run", "--stages", "class", "--versions", "v1.37.1,v1.37.2", "--parallel", "1", "--quiet"])

    assert "changed" in {row["change"] for row in compare(capfd, "v1.37.1", "v1.37.2")}
    values = compare(capfd, "results", "results")
    assert {row["change"] for row in values} == {"same"}
    assert {cell for row in values for cell in row["cells"]} == {"v1.37.1", "v1.37.2"}
