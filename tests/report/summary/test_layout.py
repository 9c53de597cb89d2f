"""The summary is laid out once, opens with the news of every kind of node, and explains its numbers."""

import html
import re
from dataclasses import replace

import pytest
from markdown_it import MarkdownIt

from lab.core.model import Environment, Verdict
from lab.report.ending.effects import build_effects_tables
from lab.report.ending.news import News
from lab.report.explanations import explain_stage
from lab.report.page import html as page
from lab.report.summary import markdown, pictures
from lab.report.tables.pivot import build_grids
from lab.results.reading import read_all
from lab.stages import by_name
from tests.helpers import bundled_results
from tests.report.bundled_analysis import CLAIMS, analyse

VERSIONS = ("v1.34.12", "v1.37.1")
ELEMENT = re.compile(r"<(h\d|p|li|summary|pre|table)\b[^>]*>(.*?)</\1>", re.DOTALL)


@pytest.fixture(scope="module")
def reference():
    return read_all(bundled_results.list_attempts(), CLAIMS)


@pytest.fixture(scope="module")
def measured(reference):
    return [replace(reading, is_reference=False) for reading in reference if reading.cell.label in VERSIONS]


def pick(readings, stage, version=VERSIONS[0]):
    return next(reading for reading in readings if (reading.stage, reading.cell.label) == (stage, version))


def move_to_droplet(reading, verdict=None):
    facts = {**reading.environment.must_agree, "provider": "digitalocean"}
    judgements = tuple(replace(entry, verdict=verdict or entry.verdict) for entry in reading.judgements)
    return replace(reading, environment=Environment(must_agree=facts), judgements=judgements)


def list_elements(document):
    """Return the tags with their words. Tables differ in their signs, so they have the title of their first column."""
    elements = []
    for tag, content in ELEMENT.findall(document):
        shown = content.partition("</th>")[0] if tag == "table" else content
        if words := re.findall(r"\w+", html.unescape(re.sub(r"<[^>]+>", "", shown))):
            elements.append((tag, words))
    return elements


def test_the_markdown_and_the_page_have_the_same_blocks(measured, reference, monkeypatch):
    monkeypatch.setattr(pictures, "render_svg", lambda *arguments: "")
    others = [reading for reading in reference if reading.cell.label == "v1.36.5"]
    analyses, grid = analyse([*measured, move_to_droplet(pick(measured, "cpu"), Verdict.FALSIFIED), *others])
    notes = "## What to do\n\nUpgrade.\n\n## Mine\n\nMore."

    from_markdown = MarkdownIt().enable("table").render(markdown.render(analyses, grid, notes))
    document = page.render(analyses, grid, notes).partition("</style>")[2]
    without_raw_output = re.sub(r'<details class="raw">.*?</details>', "", document, flags=re.DOTALL)

    assert len(analyses) == 3
    assert list_elements(without_raw_output) == list_elements(from_markdown)


def test_the_opening_names_its_kind_and_the_falsified_claim_of_another(measured):
    text = markdown.render(*analyse([*measured, move_to_droplet(pick(measured, "cpu"), Verdict.FALSIFIED)]))
    opening, _, rest = text.partition("<details>")

    assert "**On local nodes, all five findings" in opening
    assert "- On digitalocean nodes: 1 falsified. Falsified (`cpu-starved`): `cpu` on 1.34." in opening
    assert rest.startswith("<summary>18 claims on local nodes:")


def test_a_stage_that_only_another_kind_has_is_not_called_unmeasured(measured):
    moved = pick(measured, "eviction")
    text = markdown.render(
        *analyse([*(reading for reading in measured if reading is not moved), move_to_droplet(moved)])
    )
    opening = text.partition("<details>")[0]

    assert "It adds: `eviction` on 1.34." in opening
    assert "not measured" not in opening.lower()


@pytest.mark.matrix
@pytest.mark.parametrize(("stage", "version"), [("cpu", "v1.34.12"), ("class", "v1.36.5"), ("", "")])
def test_the_five_rows_keep_their_labels(reference, stage, version):
    readings = [
        replace(reading, run_id="new") if (reading.stage, reading.cell.label) == (stage, version) else reading
        for reading in reference
    ]
    (analysis,), _ = analyse(readings)

    ((header, rows),) = build_effects_tables(analysis, News(run_id="new"))

    assert header[:2] == ["Stage", "A pod with resources: {}"]
    assert [row[0] for row in rows] == ["class", "kernel", "quota", "cpu", "eviction"]


@pytest.mark.parametrize("versions", [VERSIONS, None], ids=["a column of its own", "a merged column"])
def test_a_rerun_with_another_value_keeps_the_labels_and_has_both_values_in_the_footnote(reference, versions):
    earlier = pick(reference, "cpu", "v1.37.1")
    new = {"run_id": "new", "started": "2027-01-01T00:00:00+00:00", "path": earlier.path / "raw/.."}
    readings = [*reference, replace(earlier, view={**earlier.view, "ratio": 0.953}, **new)]
    (analysis,), _ = analyse([reading for reading in readings if not versions or reading.cell.label in versions])
    news = News(run_id="new")

    ((_, rows),) = build_effects_tables(analysis, news)

    assert rows[3][1] == "CPU, relative to a pod without it"
    assert rows[3][-1] == "✅ 95.3 to 102.7% *"
    assert news.list_footnotes(analysis)[1] == "CPU, relative to a pod without it: 95.3% on v1.37.1, was 102.7%."


@pytest.mark.parametrize(
    ("stage", "words"),
    [
        ("class", "The kubelet read that class from the pod's status"),
        ("kernel", "which gives 937"),
        ("quota", 'refused the pods "no requests", "Burstable, with resources: {}" and "Guaranteed, with'),
        ("cpu", "the besteffort slice's weight of 1 competed with the burstable slice's weight of 43"),
        ("eviction", "the class changed, and the order did not"),
    ],
)
def test_each_stage_explains_its_result(measured, stage, words):
    (analysis,), _ = analyse(measured)

    sentences = explain_stage(analysis.group.tables[stage], analysis.labels)

    assert 2 <= len(sentences) <= 3
    assert words in " ".join(sentences)


@pytest.mark.parametrize("stage", ["class", "kernel", "quota", "cpu", "eviction"])
def test_a_pod_that_a_sentence_names_is_in_the_open_table_below_it(measured, stage):
    (analysis,), _ = analyse(measured)
    text = " ".join(explain_stage(analysis.group.tables[stage], analysis.labels))
    shown = str([grid.to_text() for grid in build_grids(analysis, stage)["main"]])

    labels = re.findall(r'"(.+?)"', text)

    assert labels
    assert [label for label in labels if label not in shown] == []
    assert [name for name in analysis.labels if f"`{name}`" in text] == []


def test_a_share_that_the_processes_cap_is_not_attributed_to_the_weights(measured):
    reading = pick(measured, "cpu")
    (analysis,), _ = analyse([replace(reading, observation=replace(reading.observation, cpus=4))])

    control, _ = explain_stage(analysis.group.tables["cpu"], {})

    assert "1.356 of 4 cores, and the neighbour leaves it 2, but its one busy process can use only 1" in control


def test_a_share_that_a_limit_caps_is_not_attributed_to_the_weights(measured):
    reading = pick(measured, "cpu")
    raw = {name: text.replace('"cpu": "1"', '"cpu": "550m"') for name, text in reading.raw().items()}
    (analysis,), _ = analyse([replace(reading, observation=by_name["cpu"].parse(raw))])

    control, _ = explain_stage(analysis.group.tables["cpu"], {})

    assert "the weights would allow it 0.678 of 2 cores, but its CPU limit is 0.55" in control


def test_versions_for_which_the_article_has_different_classes_do_not_share_a_column(measured):
    fixed = pick(measured, "class", VERSIONS[1])
    (analysis,), _ = analyse([replace(pick(measured, "class"), observation=fixed.observation), fixed])

    grid = build_grids(analysis, "class")["main"][0]

    remarks = {entry.format_difference() for _, entries in grid.iter_rows() for entry in entries}
    assert remarks == {"", "BestEffort"}


def test_a_score_that_the_formula_does_not_give_is_not_explained_by_it(measured):
    reading = pick(measured, "kernel")
    pod = reading.observation.pods["ctl-burstable"]
    edited = replace(pod, containers=(replace(pod.containers[0], oom_score_adjs=(500,)),))
    observation = replace(reading.observation, pods={**reading.observation.pods, "ctl-burstable": edited})
    (analysis,), _ = analyse([replace(reading, observation=observation)])

    assert "Burstable" not in " ".join(explain_stage(analysis.group.tables["kernel"], {}))


def test_a_control_pod_does_not_explain_an_unexpected_class(measured):
    reading = pick(measured, "class")
    pods = pick(measured, "class", VERSIONS[1]).observation.pods
    (analysis,), _ = analyse([replace(reading, observation=replace(reading.observation, pods=pods))])

    assert explain_stage(analysis.group.tables["class"], {}) == []
