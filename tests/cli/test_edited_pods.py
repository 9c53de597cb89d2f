"""Every report stays true when the owner edits the bundled pods, before and after the next measurement.

``tests/data/captures/edited/`` has whole attempts from local nodes, with one repetition each. In
``300-mib`` and ``400-mib``, ``evict-emp`` has that size. ``threshold-1gi`` has another ``evictionHard``, on 1.37 alone.
In ``cpu-control``, ``cpu-ctl`` requests 100m and runs two busy processes.
"""

import json
import re
import shlex
import shutil
from dataclasses import dataclass
from pathlib import Path

import pytest

from lab.core.model import EXIT_OK, EXIT_RESULTS, EXIT_USAGE
from lab.results import archive
from lab.stages import by_name
from tests.cli.edited_clone import CASES, LAST_LINE, THRESHOLD, apply, draw_pictures, flatten, lab, read_reports
from tests.cli.replayed_clone import VERSIONS, Clone
from tests.helpers.captures import CAPTURES
from tests.helpers.reference_clone import measure

EFFECTS = {
    "class": "QoS class (should be Guaranteed)",
    "kernel": "oom_score_adj (should be -997)",
    "quota": "A quota against BestEffort pods",
    "cpu": "CPU, relative to a pod without it",
    "eviction": "Its place in the eviction order",
}
STAGES = (*EFFECTS, "eviction-priority")
EVICTION_STAGES = ("eviction", "eviction-priority")
NOTE = "Outdated: measured before an edit"
ARTICLE_ORDER = "['be', 'ctl', 'gua-ctl', 'emp', 'gua-emp']"
LAST_EVICTION_POD = ', "evict-gua-emp"] }'


def resize(size_mib):
    return ("memory_mib = 100\n", f"memory_mib = {size_mib}\n"), ("uses 100 MiB", f"uses {size_mib} MiB")


@dataclass(frozen=True)
class Edit:
    """Replacements in a file, the stages that they outdate, and what the plan of the advised command must say."""

    replacements: tuple[tuple[str, str], ...]
    outdated: tuple[str, ...]
    plan_says: tuple[str, ...] = ()
    plan_code: int = EXIT_OK
    file: str = CASES


EDITS = {
    "size": Edit(
        resize(300),
        EVICTION_STAGES,
        (
            "claim eviction-not-by-class will be UNKNOWN on v1.37.1, where",
            f"requests in {CASES}",
            "predict ['be', 'emp', 'ctl', 'gua-ctl', 'gua-emp']",
            "claim priority-between lists the article's order",
            "predict ['be', 'emp', 'low', 'ctl', 'gua-ctl', 'gua-emp']",
        ),
    ),
    "size that ties": Edit(
        resize(150),
        EVICTION_STAGES,
        (f"{CASES}: chance would decide the order in the eviction stage", "pods evict-gua-ctl and evict-emp"),
        EXIT_USAGE,
    ),
    "added pod": Edit(
        (
            (LAST_EVICTION_POD, ', "evict-gua-emp", "evict-big"] }'),
            (LAST_LINE, f"{LAST_LINE}\n[cases.evict-big]\nmemory_mib = 80\n"),
        ),
        ("eviction",),
        ("claim eviction-order lists the article's order", "predict ['big', 'be', 'ctl',"),
    ),
    "removed pod": Edit(
        ((LAST_EVICTION_POD, "] }"),),
        ("eviction",),
        ("claim eviction-order: the eviction stage has no pod 'gua-emp'",),
        EXIT_USAGE,
    ),
    "removed pod whose short name is that of another pod": Edit(
        (('eviction = { pods = ["evict-be", ', "eviction = { pods = ["),),
        ("eviction",),
        ("claim eviction-order: the eviction stage has no pod 'be'",),
        EXIT_USAGE,
    ),
    "renamed pod": Edit(
        (("evict-be", "besteffort"),),
        EVICTION_STAGES,
        ("claim eviction-order: the eviction stage does not run pod be: correct the claim",),
        EXIT_USAGE,
    ),
    "request of a pod with a chart": Edit(
        (('{ cpu = "1" }\n\n[cases.cpu-ctl]', '{ cpu = "900m" }\n[cases.cpu-ctl]'),), ("cpu",)
    ),
    "label": Edit((("uses 100 MiB", "the small one"),), ()),
    "claim": Edit((("predict: oom_kills == 0", "predict: oom_kills < 1"),), (), file="CLAIM.md"),
    "kubelet setting": Edit((THRESHOLD,), STAGES),
}


@pytest.fixture
def clone(tmp_path, node, monkeypatch, capfd):
    clone = Clone(tmp_path, monkeypatch, capfd)
    clone.use_local_nodes(node)
    clone.start_afresh()
    shutil.rmtree("results/_reference")
    return clone


def restore(capture):
    for name, content in archive.read_files(CAPTURES / "edited" / f"{capture}.tar.xz").items():
        path = Path("results", name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def list_advised(text):
    """Return the arguments of each `lab run` command in a report."""
    commands = re.findall(r"lab run (--versions .*?--provider local)", text)
    return [shlex.split(command) for command in dict.fromkeys(commands)]


@pytest.mark.matrix("size", "claim")
@pytest.mark.parametrize("name", EDITS)
def test_an_edit_marks_exactly_the_stages_whose_inputs_changed_and_the_advice_leads_on(clone, name):
    edit = EDITS[name]
    for version in VERSIONS:
        for stage in STAGES:
            measure(version, stage)
    lab(clone, "summary")
    effects_before = json.loads(clone.lab(["diff", *VERSIONS, "--json"])[1])["effects"]

    apply(edit.replacements, edit.file)
    clone.commit_claims()
    lab(clone, "summary")
    texts = read_reports(clone)
    pictures = draw_pictures(clone)

    terminal, summary, page = texts
    for stage, label in EFFECTS.items():
        is_outdated = stage in edit.outdated
        assert [f"{label} (outdated)" in text for text in (summary, page)] == [is_outdated] * 2
    marked_rows = len(EFFECTS.keys() & edit.outdated)
    assert terminal.count("(outdated)") == pictures["effects"].count("(outdated)") == marked_rows
    for stage in STAGES:
        is_outdated = stage in edit.outdated
        marked_section = re.compile(rf"{re.escape(flatten(by_name[stage].title))} \S+ {NOTE} of ")
        assert [bool(marked_section.search(text)) for text in (summary, page)] == [is_outdated] * 2
        assert (NOTE in pictures[stage]) == is_outdated
        assert f'<h2 id="{stage}">' in Path("page.html").read_text()
    assert (NOTE in Path("results/cpu.svg").read_text()) == ("cpu" in edit.outdated)

    assert ("changed since" in lab(clone, "diff", *VERSIONS)) == bool(edit.outdated)
    _, output = clone.lab(["diff", *VERSIONS, "--json"])
    difference, _ = json.JSONDecoder().raw_decode(output)
    assert difference["effects"] == effects_before

    advised = list_advised(" ".join(texts))
    assert any("--missing" in arguments for arguments in advised) == (name != "label")
    plans = ""
    for arguments in advised:
        code, output = clone.lab(["plan", *arguments])
        is_other_stage = "--missing" not in arguments
        assert code == edit.plan_code or (is_other_stage and code == EXIT_OK), output
        plans += flatten(output)
    assert [text for text in edit.plan_says if text not in plans] == []
    assert ("warning: claim" in plans) == (bool(edit.plan_says) and edit.plan_code == EXIT_OK)


@pytest.mark.parametrize(
    ("capture", "replacements", "row", "exceptions"),
    [
        ("400-mib", resize(400), "unchanged unchanged", {"eviction-order": "FALSIFIED"}),
        (
            "300-mib",
            resize(300),
            "unchanged cannot tell",
            {"eviction-order": "FALSIFIED", "eviction-not-by-class": "UNKNOWN"},
        ),
        ("threshold-1gi", [THRESHOLD], "unchanged", {}),
    ],
)
def test_a_measurement_after_an_edit_does_not_blame_the_empty_block(clone, capture, replacements, row, exceptions):
    apply(replacements)
    restore(capture)

    texts = read_reports(clone)
    pictures = draw_pictures(clone)

    for text in texts:
        assert f"{EFFECTS['eviction']} {row} " in text
        assert ("eviction ran other pods" in text) == bool(exceptions)
        assert "(outdated)" not in text
        assert NOTE not in text
        assert not re.search(r"--stages (\S*,)?eviction(,\S*)? --missing", text)
    assert "<!-- changed -->" not in pictures["effects"]
    assert "<!-- unchanged -->" in pictures["effects"]
    verdicts = json.loads(clone.lab(["summary", "--json"])[1])
    assert {entry["claim"]: entry["outcome"] for entry in verdicts if entry["outcome"] != "HELD"} == exceptions


def test_no_headline_takes_another_pod_for_the_same_pod_without_the_block(clone):
    control = 'label = "without spec.resources"\nrequests = { cpu = "%s" }\nlimits = { cpu = "1" }\nbusy = %d'
    apply([(control % ("500m", 1), control % ("100m", 2))])
    restore("cpu-control")

    texts = read_reports(clone)

    for text in texts:
        assert f"{EFFECTS['cpu']}: 31.8% on v1.34.12" in text
        assert "gets only" not in text
        assert "the effect is there" not in text
        assert "cpu ran other pods" in text


def test_the_diff_with_the_article_names_the_stages_that_had_other_pods(clone):
    measure("v1.34.12", "class")
    apply(resize(400))
    restore("400-mib")

    output = lab(clone, "diff", "results/published.toml", "results")

    assert re.findall(r"the pods of (\w+)", output) == ["eviction"]


def test_the_diff_of_edited_pods_has_the_same_row_as_the_reports(clone):
    apply(resize(300))
    restore("300-mib")

    output = lab(clone, "diff", *VERSIONS)

    assert re.search(rf"{EFFECTS['eviction']}\W+unchanged\W+cannot tell", output)


def test_a_run_of_one_version_after_an_edit_advises_a_command_that_is_accepted(clone):
    for version in VERSIONS:
        measure(version, "eviction", started="2026-12-31T00:00:00.000+00:00")
    apply(resize(300))
    restore("300-mib")
    for stamp in Path("results").glob("upstream-v1.37.1/eviction/*/stamp.json"):
        if json.loads(stamp.read_text())["run"] != "mine":
            shutil.rmtree(stamp.parent)

    refusal = lab(clone, "summary", code=EXIT_RESULTS)

    (arguments,) = list_advised(refusal)
    assert "will be UNKNOWN on v1.37.1" in lab(clone, "plan", *arguments)


@pytest.mark.parametrize(
    "replacements",
    [
        resize(110),
        [("memory_mib = 25\n", "memory_mib = 240\n")],
    ],
)
def test_sizes_that_keep_the_order_get_no_warning(clone, replacements):
    apply(replacements)

    assert "warning: claim" not in lab(clone, "plan", "--versions", ",".join(VERSIONS), "--provider", "local")


def test_the_plan_is_silent_about_the_order_once_the_claim_has_the_predicted_one(clone):
    apply(resize(400))
    arguments = ["plan", "--versions", ",".join(VERSIONS), "--stage", "eviction", "--provider", "local"]
    predicted = re.search(r"pods predict (\[.*?\])", lab(clone, *arguments))[1]

    apply([(ARTICLE_ORDER, predicted)], "CLAIM.md")

    assert predicted == "['emp', 'be', 'ctl', 'gua-ctl', 'gua-emp']"
    assert "warning: claim" not in lab(clone, *arguments)


def test_the_refusal_of_a_pod_that_uses_its_request_does_not_blame_chance(clone):
    apply(resize(256))

    refusal = lab(clone, "plan", "--versions", ",".join(VERSIONS), "--provider", "local", code=EXIT_USAGE)

    assert f"{CASES}: in the eviction stage, pod evict-emp uses 1 MiB more or less than its request" in refusal
    assert "chance" not in refusal
