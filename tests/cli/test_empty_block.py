"""A stage is headed by the article's words only if it ran the article's pods.

The nodes replay the reference, so the claims hold whatever the files say, and only the manifests can end a headline.
"""

import re
import shutil
from pathlib import Path

import pytest

from lab.claims import history
from lab.experiment.loading import read_experiment
from lab.report import article_claims as article
from lab.stages import by_name
from tests.cli.edited_clone import CASES, apply, draw_pictures, lab, read_reports
from tests.cli.replayed_clone import Clone
from tests.conftest import ROOT
from tests.helpers.reference_clone import measure

VERSION = "v1.34.12"
HEADING = "A pod with resources: {}"
HEADLINES = {
    "class": "an empty pod-level resources: {} makes a pod BestEffort",
    "kernel": "containers keep their own limits",
    "quota": "refuses a pod with an empty resources: {}",
    "cpu": "of the CPU that it gets without the block",
    "eviction": "With or without an empty resources: {}",
}
WORKAROUND = 'pod_resources = { requests = { cpu = "100m", memory = "256Mi" } }'


@pytest.fixture
def clone(tmp_path, node, monkeypatch, capfd):
    clone = Clone(tmp_path, monkeypatch, capfd)
    clone.use_local_nodes(node)
    clone.start_afresh()
    shutil.rmtree("results/_reference")
    return clone


def replace_block(pod, line):
    pattern = rf"(\[cases\.{pod}\]\n.*\n)pod_resources = {{}}"
    text, count = re.subn(pattern, rf"\g<1>{line}", Path(CASES).read_text())
    assert count == 1
    Path(CASES).write_text(text)


def measure_todays_files(*stages):
    experiment = read_experiment(Path.cwd())
    for stage in stages:
        inputs = by_name[stage].hash_inputs(experiment)
        measure(VERSION, stage, inputs={name: inputs[name] for name in inputs if name.startswith("manifest/")})


def list_headed_stages(text):
    return [stage for stage, headline in HEADLINES.items() if headline in text]


@pytest.mark.parametrize(
    ("pod", "line", "stages", "sentence"),
    [
        (
            "emp-burstable",
            WORKAROUND,
            ["class", "kernel", "quota"],
            "class, kernel and quota ran other pods, so they are",
        ),
        ("cpu-emp", "", ["cpu"], "cpu ran other pods, so it is"),
        ("evict-gua-emp", "", ["eviction"], "eviction ran other pods, so it is"),
    ],
)
def test_only_the_stages_of_an_edited_pod_lose_their_headlines(clone, pod, line, stages, sentence):
    replace_block(pod, line)
    measure_todays_files(*HEADLINES)

    texts = read_reports(clone)
    pictures = draw_pictures(clone)

    terminal, summary, page = texts
    kept = [stage for stage in HEADLINES if stage not in stages]
    assert list_headed_stages(summary) == list_headed_stages(page) == kept
    assert list_headed_stages(terminal) == kept[:1]
    for text in texts:
        assert text.count(f"{sentence} not compared with the article.") == 1
        assert "the pods have changed" not in text
        assert "none falsified, none unknown" in text
    for text in (*texts, pictures["effects"]):
        assert HEADING not in text
        assert "What happens" in text
    assert ("ComputePodQOS" in summary) == ("class" in kept)


def test_an_edit_that_keeps_the_block_ends_the_headline_too(clone):
    apply([('{ cpu = "200m", memory = "256Mi" }', '{ cpu = "300m", memory = "256Mi" }')])
    measure_todays_files("class")

    texts = read_reports(clone)

    assert [(HEADING in text, list_headed_stages(text)) for text in texts] == [(False, [])] * 3
    assert texts[1].startswith(f"# {clone.folder.name} **3 claims: 3 held")


def test_a_run_says_so_when_its_stage_ends(clone):
    replace_block("emp-burstable", WORKAROUND)

    output = lab(clone, "run", "--versions", VERSION, "--stage", "class", "--provider", "local")

    assert "the class stage ended with 3 claims held. class ran other pods, so it is not" in output
    assert list_headed_stages(output) == []
    assert HEADING not in output


def test_the_heading_follows_what_was_measured_and_not_a_later_edit(clone):
    original = Path(CASES).read_text()
    measure_todays_files("class")
    replace_block("emp-burstable", WORKAROUND)
    assert HEADING in lab(clone, "summary")

    shutil.rmtree(f"results/upstream-{VERSION}")
    measure_todays_files("class")
    Path(CASES).write_text(original)
    assert HEADING not in lab(clone, "summary")


def test_a_claim_of_the_user_keeps_its_headline(clone):
    replace_block("emp-burstable", WORKAROUND)
    claim = "id: mine\nstage: class\ntitle: Mine\nwhen: 'True'\npredict: 'True'\nfalsify: 'False'\nheadline: It works"
    with Path("CLAIM.md").open("a") as file:
        file.write(f"\n```yaml\n{claim}\n```\n")
    clone.commit_claims()

    lab(clone, "run", "--versions", VERSION, "--stage", "class", "--provider", "local")

    summary = Path("results/summary.md").read_text()
    assert summary.startswith("# It works\n\nMeasured on ")
    assert "ComputePodQOS" not in summary


def test_every_bundled_headline_about_the_block_is_recognized():
    claims = history.read(ROOT / "CLAIM.md").claims
    about_block = [claim for claim in claims if "resources: {}" in (claim.headline or "")]
    assert "class-block-dropped" in [claim.id for claim in about_block]
    assert [claim.id for claim in about_block if not article.is_released(claim)] == []
