"""A summary has what a reader needs to repeat the experiment, and nothing that can be a credential."""

import json
import shutil

import pytest

from lab.claims.introduction import quote_introduction
from lab.cli.main import main
from lab.nodes.host import compute_sha256
from lab.stages.common.values.settings import format_settings
from lab.workload_stages.steps.descriptions import describe_action, describe_conditions
from tests.conftest import ROOT

CLAIM = "```yaml\nid: a\npredict: 'True'\n```\n"


def summarize(tmp_path, name, edit=lambda text: text):
    folder = shutil.copytree(ROOT / "experiments" / name, tmp_path / name)
    cases = folder / "manifests/cases.toml"
    cases.write_text(edit(cases.read_text()))
    (folder / "results/summary.md").unlink()
    assert main(["summary", str(folder)]) == 0
    return " ".join((folder / "results/summary.md").read_text().split())


def test_the_answer_precedes_the_prediction_and_the_method(tmp_path):
    summary = summarize(tmp_path, "pressure")

    assert summary.index("| What happens") < summary.index("## Prediction") < summary.index("## Method")
    assert 'evictionSoft = { "memory.available" = "2Gi" }' in summary
    assert '| press: available = "1000Mi" | node MemoryPressure |' in summary
    assert "stored 1 attempt on each version" in summary


def test_an_attempt_keeps_its_loads_after_an_edit(tmp_path):
    summary = summarize(tmp_path, "oom-victim", lambda text: text.replace("memory_mib = 1900", "memory_mib = 1777"))

    assert "memory_mib = 1900" in summary
    assert "1777" not in summary


def test_an_older_attempt_takes_its_loads_from_the_files_only_while_they_match(tmp_path):
    assert "memory_mib = " in summarize(tmp_path / "a", "page-cache")

    summary = summarize(tmp_path / "b", "page-cache", lambda text: text.replace("memory_mib = ", "memory_mib = 1"))

    assert "memory_mib = " not in summary
    assert "not recorded" in summary


@pytest.mark.parametrize(
    ("step", "text"),
    [
        ({"exec": {"pod": "db", "container": "app", "command": "login hunter2"}}, "exec in db/app"),
        ({"exec": {"node": True, "command": ["echo", "hunter2"]}}, "exec on the node"),
        ({"patch": {"object": "secret/db", "body": {"stringData": {"a": "hunter2"}}}}, "patch secret/db: stringData.a"),
        ({"patch": {"pod": "db", "body": "[{op: add, path: /spec/x, value: hunter2}]"}}, "patch pod/db: add /spec/x"),
    ],
)
def test_a_step_is_named_without_its_body_or_command(step, text):
    assert describe_action(step) == text


def test_a_step_says_what_it_waited_for():
    step = {"apply": "web", "after": "pod db Ready", "until": "5 s"}

    assert describe_conditions(step) == "before the action: pod db Ready; after it: 5 s"


def test_settings_lack_headers_and_urls():
    settings = {"staticPodURLHeader": {"Token": ["hunter2"]}, "tracing": {"to": ["https://me:hunter2@a"]}, "maxPods": 7}

    text = "\n".join(format_settings(settings))

    assert "hunter2" not in text
    assert "maxPods = 7" in text


@pytest.mark.parametrize(
    ("prose", "quoted"),
    [
        ("# Title\n\nOne. <!-- secret\n\nnote -->\n\n## Claims\n", "One."),
        ("[a](a.md) [b](#b) [c](https://c.example)\n", "[a](../a.md) [b](../CLAIM.md#b) [c](https://c.example)"),
        ("Write `<!-- [a](a.md) -->`.\n", "Write `<!-- [a](a.md) -->`."),
        ("See [KEP].\n\n[KEP]: kep.md\n", "See [KEP].\n\n[kep]: ../kep.md"),
    ],
)
def test_the_prediction_is_the_prose_before_the_first_claim(prose, quoted):
    assert quote_introduction(f"{prose}\n{CLAIM}\nLater prose.\n", "..") == quoted


def test_reps_warns_if_no_stage_repeats(capfd):
    arguments = ["plan", "--provider", "local", "--versions", "v1.37.1", "--reps", "5"]

    assert main([*arguments, str(ROOT / "experiments/neighbours")]) == 0
    assert "--reps" not in capfd.readouterr().err
    assert main([*arguments, str(ROOT / "experiments/gitlab-job")]) == 0
    assert "--reps" in capfd.readouterr().err


def test_the_refusal_of_a_patch_has_its_reason_and_a_link_in_place_of_the_body(tmp_path):
    folder = shutil.copytree(ROOT / "tests/released/0.19.0", tmp_path / "experiment")
    results = folder / "results"
    shutil.unpack_archive(results / "attempts.tar.xz", results)
    (results / "attempts.tar.xz").unlink()
    [answer] = results.glob("*/steps/*/raw/3-answer.json")
    sums = answer.parent.parent / "SHA256SUMS"
    old_digest = compute_sha256(answer)
    text = 'The request is invalid: patch: Invalid value: "map[a:5 token:hunter2]": cannot convert int64 to string'
    answer.write_text(json.dumps({"exit": 1, "text": text}))
    sums.write_text(sums.read_text().replace(old_digest, compute_sha256(answer)))
    main(["summary", str(folder), "--html", str(tmp_path / "page.html")])

    page = (tmp_path / "page.html").read_text()
    assert "cannot convert int64 to string" in page
    assert "<td>label: answer<td>refused" in page
    assert "hunter2" not in page
    summary = (results / "summary.md").read_text()
    assert "label: The request is invalid: patch: Invalid value: …: cannot convert int64 to string" in summary
    assert f"refusal of step label is in the [answer]({answer.relative_to(results)})" in summary
    assert "hunter2" not in summary
