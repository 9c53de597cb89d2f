"""Which attempts are current and comparable, as `lab run` and the reports show it."""

import csv
import json
import re
import shutil
import tempfile
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import lab.experiment.model
from lab.cli.main import main
from lab.core.model import NodeError
from tests.cli.conftest import CLAIM, UNFIXED_TEXTS, FakeBackend
from tests.conftest import ROOT
from tests.helpers.selection import scale_examples
from tests.helpers.text_files import edit

RUN = ["run", "--stages", "class", "--versions"]


def use_engine(monkeypatch, engine):
    describe = FakeBackend.describe_node
    monkeypatch.setattr(FakeBackend, "describe_node", lambda self: describe(self) | {"engine": engine})


def upgrade_lab(monkeypatch):
    """Act as a release that renders pods differently."""
    render = lab.experiment.model.render_pod
    monkeypatch.setattr(lab.experiment.model, "render_pod", lambda *args: f"# next release\n{render(*args)}")


def read_summary():
    return Path("results/summary.md").read_text()


def read_junit(file="claims.xml"):
    return {(case.get("classname"), case.get("name")): case[0].tag for case in ElementTree.parse(file).iter("testcase")}


EDITS = {
    # file, old text, new text, whether the attempts are still current
    "a comment": ("manifests/cases.toml", "[node]", "# Notes.\n[node]", True),
    "a preset": ("manifests/cases.toml", "[node]", "[presets.a]\nreps = {n}\n[node]", True),
    "a label": ("manifests/cases.toml", "[cases.web]", '[cases.web]\nlabel = "web {n}"', True),
    "a claim's title": ("CLAIM.md", "With the fix", "With fix {n}", True),
    "an image, which is substituted": ("manifests/pods.yaml", "image: any", "image: other:{n}", True),
    "a request": ("manifests/pods.yaml", "100m", "10{n}0m", False),
    "a variable": ("manifests/pods.yaml", "image: any", "image: any, env: [{{name: A, value: a{n}}}]", False),
    "a pod's label": (
        "manifests/pods.yaml",
        "{name: emp-burstable}",
        "{{name: emp-burstable, labels: {{a: b{n}}}}}",
        False,
    ),
    "a load": ("manifests/cases.toml", "[cases.web]", "[cases.web]\nmemory_mib = {n}", False),
    "a new pod": ("manifests/cases.toml", "[cases.web]", "[cases.new{n}]\n[cases.web]", False),
    "a removed pod": ("manifests/cases.toml", "[cases.web]", "", False),
    "a kubelet setting": ("manifests/cases.toml", "maxPods = 50", "maxPods = 50{n}", False),
    "a removed kubelet setting": ("manifests/cases.toml", "maxPods = 50", "", False),
    "the CPUs": ("manifests/cases.toml", "cpus = 2", "cpus = 2{n}", False),
    "the memory": ("manifests/cases.toml", "[node]", "[node]\nmemory_mib = 500{n}", False),
    "the swap": ("manifests/cases.toml", "swap_mib = 64", "", False),
    "a kernel parameter": ("manifests/cases.toml", "[node]", '[node]\nkernel_parameters = ["psi={n}"]', False),
}


@pytest.fixture
def measured(experiment, node):
    cases = "[node]\ncpus = 2\nswap_mib = 64\n[kubelet]\nmaxPods = 50\n[cases.web]\n"
    (experiment.folder / "manifests/cases.toml").write_text(cases)
    assert main([*RUN, "v1.37.1"]) == 0
    return experiment.folder


@settings(
    max_examples=scale_examples(50), suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow]
)
@given(name=st.sampled_from(sorted(EDITS)), number=st.integers(1, 9), is_upgraded=st.booleans())
def test_missing_and_the_summary_agree_after_any_edit(measured, capfd, name, number, is_upgraded):
    file, old, new, is_current = EDITS[name]
    with tempfile.TemporaryDirectory() as scratch, pytest.MonkeyPatch.context() as patch:
        folder = shutil.copytree(measured, Path(scratch, "copy"))
        edit(folder / file, old, new.format(n=number))
        if is_upgraded:
            upgrade_lab(patch)
        capfd.readouterr()
        assert main(["plan", str(folder), *RUN[1:], "v1.37.1", "--missing"]) == 0
        is_reused = "Nothing is missing" in capfd.readouterr().out
        assert main(["summary", str(folder)]) == 0
        summary = (folder / "results/summary.md").read_text()
    assert is_reused == ("changed since" not in summary and "another release" not in summary)
    assert is_reused == (is_current and not is_upgraded)
    # After an upgrade of the lab, only files that were not touched at all are known to be the measured ones.
    assert ("changed since" not in summary) == (is_current and (not is_upgraded or file == "CLAIM.md"))


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "old", "new", "change"),
    [
        ("one-process-too-many", "singleProcessOOMKill = true", "singleProcessOOMKill = false", "`steps`"),
        ("swap", "swap_mib = 2048", "cpus = 6", "`node.vcpus`, `node.swap`"),
    ],
)
def test_changed_steps_and_node_settings_are_named_everywhere(tmp_path, capfd, name, old, new, change):
    folder = shutil.copytree(ROOT / "experiments" / name, tmp_path / name)
    edit(folder / "manifests/cases.toml", old, new)
    assert main(["summary", str(folder), "--junit", str(tmp_path / "claims.xml")]) == 0
    assert f"was measured: {change}" in (folder / "results/summary.md").read_text()
    # These results are the reference, which fails no report.
    assert {kind for (_, case), kind in read_junit(tmp_path / "claims.xml").items() if "current" in case} == {"skipped"}
    for command in (["export", str(tmp_path / "values.csv")], ["diff", "1.37", "1.37"]):
        capfd.readouterr()
        assert main([*command, "--experiment", str(folder)]) == 0
        assert "changed since" in capfd.readouterr().err


def test_after_an_upgrade_of_the_lab_a_version_is_added_in_a_separate_table(experiment, node, monkeypatch, capfd):
    assert main([*RUN, "v1.37.1"]) == 0
    upgrade_lab(monkeypatch)
    assert main([*RUN, "v1.37.2"]) == 0
    assert main(["summary", "--junit", "claims.xml"]) == 0
    assert list(read_junit().values()) == ["system-out"] * 2
    visible = re.sub("<details>.*?</details>", "", read_summary(), flags=re.DOTALL)
    assert "changed since" not in read_summary()
    assert "`lab run --versions v1.37.1 --stages class --provider local`" in visible
    assert not any("v1.37.1" in line and "v1.37.2" in line for line in read_summary().splitlines() if "|" in line)
    capfd.readouterr()
    assert main(["diff", "v1.37.1", "v1.37.2", "--json"]) == 0
    assert json.loads(capfd.readouterr().out)["inputs_that_differ"] == ["class: the release of the lab"]

    assert main([*RUN, "v1.37.1,v1.37.2", "--missing"]) == 0
    assert node.count_nodes() == 3
    assert "separate tables" not in read_summary()


def test_a_run_with_incomparable_inputs_warns_before_booting(experiment, node, capfd):
    assert main([*RUN, "v1.37.1"]) == 0
    edit(experiment.folder / "manifests/pods.yaml", "100m", "200m")
    capfd.readouterr()
    assert main(["plan", *RUN[1:], "v1.37.1,v1.37.2"]) == 0
    assert "refuse" not in capfd.readouterr().err
    assert main([*RUN, "v1.37.2", "--junit", "claims.xml"]) == 4
    output = capfd.readouterr().err
    before_boot = output[: output.index("Kubernetes is ready")]
    assert re.search(r"v1\.37\.1 .*other inputs.*manifests/pods.yaml", " ".join(before_boot.split()))
    assert read_junit() == {("upstream-v1.37.2.class", "is-burstable"): "system-out"}


@pytest.mark.exhaustive
def test_junit_and_export_keep_environments_apart(experiment, node, monkeypatch):
    assert main([*RUN, "v1.37.1,v1.37.2"]) == 0
    use_engine(monkeypatch, "kvm")
    node.texts_by_version["v1.37.1"] = UNFIXED_TEXTS
    assert main([*RUN, "v1.37.1", "--junit", "claims.xml"]) == 1
    assert read_junit() == {("upstream-v1.37.1.class", "is-burstable"): "failure"}
    assert main(["summary", "--junit", "claims.xml"]) == 0
    assert sorted(read_junit().values()) == ["failure", "system-out", "system-out"]
    assert main(["export", "values.csv"]) == 0
    with open("values.csv") as file:
        rows = [row for row in csv.DictReader(file) if (row["pod"], row["quantity"]) == ("emp-burstable", "class")]
    assert [row["value"] for row in rows if "engine=kvm" in row["environment"]] == ["BestEffort"]


@pytest.mark.exhaustive
def test_missing_finds_the_attempt_of_its_environment_behind_a_newer_one(experiment, node, monkeypatch):
    assert main([*RUN, "v1.37.1"]) == 0
    with monkeypatch.context() as patch:
        use_engine(patch, "kvm")
        assert main([*RUN, "v1.37.1", "--missing"]) == 0
    assert main([*RUN, "v1.37.1", "--missing"]) == 0
    assert node.count_nodes() == 2


@pytest.mark.matrix
@pytest.mark.parametrize("flags", [[], ["--quick"]])
def test_the_junit_report_of_a_failed_run_does_not_pass(experiment, node, flags):
    assert main([*RUN, "v1.37.1", "--junit", "claims.xml"]) == 0
    node.fails = NodeError("no boot")
    assert main([*RUN, "v1.37.1", "--junit", "claims.xml", *flags]) == 5
    assert list(read_junit().values()) == ["error"]


def test_the_command_that_repeats_a_stage_does_not_replace_the_junit_report(experiment, node, capfd):
    node.texts = {name: text for name, text in node.texts.items() if name != "cgroups.jsonl"}
    assert main(["run", "--stages", "class", "--versions", "v1.37.1", "--junit", "claims.xml", "--quick"]) == 3
    _, _, command = capfd.readouterr().out.partition("measure what is missing.")
    assert "--stages class" in command
    assert "--junit" not in command


def test_a_failed_stage_without_claims_is_unknown_and_measured_again(experiment, node):
    experiment.write(CLAIM.replace('"True"', "minor < 37"))
    texts = node.texts
    node.texts = {name: text for name, text in node.texts.items() if name != "cgroups.jsonl"}
    assert main([*RUN, "v1.37.1", "--junit", "claims.xml"]) == 3
    assert "error" in read_junit().values()
    assert "class failed on v1.37.1" in read_summary()
    node.texts = texts
    assert main([*RUN, "v1.37.1", "--missing"]) == 0
    assert node.count_nodes() == 2


def test_a_diff_names_the_values_of_one_side(experiment, node, capfd):
    pods = json.loads(node.texts["pods.json"])
    pods["items"] = [pod for pod in pods["items"] if pod["metadata"]["name"] != "ctl-guaranteed"]
    lines = [line for line in node.texts["cgroups.jsonl"].splitlines(True) if '"pod": "ctl-guaranteed"' not in line]
    node.texts_by_version["v1.37.2"] = {"pods.json": json.dumps(pods), "cgroups.jsonl": "".join(lines)}
    assert main([*RUN, "v1.37.1,v1.37.2"]) == 0
    capfd.readouterr()
    assert main(["diff", "v1.37.1", "v1.37.2", "-o", "markdown"]) == 0
    assert "oom\\_score of ctl-guaranteed." in capfd.readouterr().out


@pytest.mark.matrix
@pytest.mark.parametrize("elsewhere", [False, True])
def test_a_headline_names_no_version_that_falsified_it(experiment, node, monkeypatch, elsewhere):
    experiment.write(CLAIM.replace("when:", "headline: The pod is Burstable on {versions}\nwhen:"))
    node.texts_by_version["v1.37.2"] = UNFIXED_TEXTS
    with monkeypatch.context() as patch:
        if elsewhere:
            use_engine(patch, "kvm")
        assert main([*RUN, "v1.37.2"]) == 1
    assert main([*RUN, "v1.37.1"]) == 0
    assert read_summary().startswith("# The pod is Burstable on v1.37.1. The claim was falsified on v1.37.2")


def test_an_import_can_be_repeated_after_committing_the_claims(experiment, node, tmp_path):
    add = ["summary", "--add", str(tmp_path / "other")]
    assert main([*RUN, "v1.37.1", "--results", str(tmp_path / "other")]) == 0
    experiment.write(CLAIM + "\nA new sentence.\n", commit=False)
    assert [main(add), main(add)] == [2, 2]
    experiment.write(CLAIM + "\nA new sentence.\n")
    assert [main(add), main(add)] == [0, 0]
    assert len(list(Path("results").glob("*/class/0*"))) == 2


@pytest.mark.matrix
@pytest.mark.parametrize("path", ["v1.36.5,v1.37.1,v1.36.5", "PodLevelResourcesFixKubeletQOSClass=on,off,on"])
def test_the_steps_of_an_upgrade_path_are_not_reported_as_a_change(experiment, node, monkeypatch, path):
    def collect(ctx):
        ctx.save("plan.json", json.dumps({"steps": ctx.experiment.step_tables}))

    monkeypatch.setitem(lab.stages.by_name.loaded, "steps", replace(lab.stages.by_name["steps"], collect=collect))
    main(["run", "--path", path, *(["--versions", "v1.37.1"] if "=" in path else [])])
    assert "Steps" in read_summary()
    assert "changed since" not in read_summary()
    edit(experiment.folder / "manifests/pods.yaml", "100m", "200m")
    assert main(["summary"]) == 0
    assert re.search(r"changed since steps .*: `emp-burstable`\.", read_summary())


def test_a_gate_given_twice_selects_the_claims_of_its_last_value(node, tmp_path, capfd):
    gates = [f"--gate=PodLevelResourcesFixKubeletQOSClass={value}" for value in ("false", "true")]
    flags = ["--quick", "--json", "--results", str(tmp_path), "--stages", "class", "--versions", "v1.37.1"]
    assert main(["run", str(ROOT), *flags, *gates]) == 0
    assert "class-fixed" in {row["claim"] for row in json.loads(capfd.readouterr().out)}
