"""The README's commands for droplets on the mock API, and then the commands that read their results.

The droplets replay stored output, so no node boots. test_k3s_machines.py has the runs that install the fake k3s.
"""

import csv
import html
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from lab.cli.main import main
from tests.conftest import ROOT
from tests.e2e.machines import publish_fake_k3s
from tests.helpers import bundled_results
from tests.helpers.git import Repository
from tests.helpers.platforms import simulate
from tests.nodes.cloud import TOKEN, Cloud, serving

VERSIONS = ("v1.34.12", "v1.37.1")
LABELS = [f"{version}+k3s1" for version in VERSIONS]
CELLS = [f"k3s-{label}" for label in LABELS]
RATIO = "CPU against the first pod"


def read_readme_commands():
    """Return the README's full run on droplets, and the two commands that follow the full run in its first screen."""
    blocks = re.findall(r"^```sh\n(.*?)^```", (ROOT / "README.md").read_text(), re.MULTILINE | re.DOTALL)
    on_droplets = next(block for block in blocks if "DIGITALOCEAN_TOKEN" in block)
    together = next(block for block in blocks if "lab summary" in block)
    one_stage, summary = re.findall(r"^lab [^#\n]*[^#\s]", together, re.MULTILINE)
    (full_run,) = re.findall(r"^\$ (lab run --versions .*)", (ROOT / "README.md").read_text(), re.MULTILINE)
    assert full_run in on_droplets
    return f"{on_droplets}{one_stage}\n{summary}\n"


@pytest.fixture
def clone(tmp_path, monkeypatch):
    """The bundled experiment with the reference of the two versions. It is also the working directory."""
    folder = tmp_path / "clone"
    bundled_results.copy_experiment(folder)
    shutil.copy(ROOT / "results/published.toml", folder / "results")
    for cell in folder.glob("results/_reference/*"):
        if cell.name.removeprefix("upstream-") not in VERSIONS:
            shutil.rmtree(cell)
    Repository(folder).squash(1_700_000_000)
    monkeypatch.chdir(folder)
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
    return folder


def run_in_shell(commands, api, home):
    """Run commands in one shell of a simulated Mac, which can have no local nodes. Return their standard output."""
    (home / "artifacts").mkdir()
    env = {name: value for name, value in os.environ.items() if not name.startswith("DIGITALOCEAN_")}
    env |= simulate("mac") | {"HOME": str(home), "LAB_DIGITALOCEAN_API": api}
    env["LAB_ARTIFACTS"] = str(publish_fake_k3s(home / "artifacts", *VERSIONS))
    lab = f'lab() {{ {shlex.quote(sys.executable)} -m tests.e2e.replayed_droplets "$@"; }}\n'
    script = lab + commands.replace("your-token", TOKEN)
    result = subprocess.run(["bash", "-ec", script], env=env, capture_output=True, encoding="utf-8", check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout


def find_ratios(diff):
    return {tuple(row["cells"]): (row["a"], row["b"]) for row in diff["values"] if row["quantity"] == RATIO}


def assert_article_is_beside_the_droplets(markdown, page):
    markdown = markdown.partition("## Other results")[0]
    rows = [[text.strip() for text in line.split("|")[1:-1]] for line in markdown.splitlines() if line.startswith("|")]
    assert rows[0][1:] == LABELS
    assert [row[1:] for row in rows if "in the article" in row[0]] == [
        ["BestEffort", "Guaranteed"],
        ["1000", "-"],
        ["refuses it", "admits it"],
        ["14.3%", "99.8%"],
        ["unchanged", "unchanged"],
    ]
    page = html.unescape(page.partition('<h2 id="other-results"')[0])
    for label, value in zip(LABELS, ("14.3%", "99.8%"), strict=True):
        assert re.search(f'<td data-version="{re.escape(label)}".*article.*{value}', page)
    for text in (markdown, page):
        assert f"All five findings of the article were reproduced on {LABELS[0]}." in text
        assert "article: 19.5 to 29.9" in text
        assert "from the article's in the busy neighbour between measurements (stopped instead of running)." in text
        assert "matched by minor version" not in text


@pytest.mark.exhaustive
def test_after_the_readmes_run_on_droplets_every_command_shows_their_numbers_first(clone, tmp_path, capfd):
    def lab(*arguments):
        capfd.readouterr()
        assert main(list(arguments)) == 0
        return capfd.readouterr().out

    cloud = Cloud()
    with serving(cloud) as api:
        printed = run_in_shell(read_readme_commands(), api, tmp_path)

    assert [call[:2] for call in cloud.calls].count(("POST", "droplets")) >= 3
    assert not any(cloud.resources.values())
    assert cloud.against_description == []

    lab("export", "values.csv")
    with (clone / "values.csv").open() as file:
        rows = [row for row in csv.DictReader(file) if row["quantity"] == RATIO]
    assert [row["cell"] for row in rows] == [*CELLS, *(f"upstream-{version}" for version in VERSIONS)]
    assert [row["reference"] for row in rows] == ["false", "false", "true", "true"]
    ratios = [float(row["value"]) for row in rows]
    affected, fixed, *_ = ratios
    percentages = [f"{ratio:.1%}" for ratio in ratios]
    assert len(set(percentages)) == 4, "the test cannot tell the droplets from the reference"

    verdicts = json.loads(lab("summary", "--html", "page.html", "--junit", "claims.xml", "--json"))
    user_verdicts = [verdict for verdict in verdicts if not verdict["reference"]]
    assert verdicts[: len(user_verdicts)] == user_verdicts
    runs = {(verdict["cell"], verdict["stage"]): verdict["run"] for verdict in user_verdicts}
    assert [place for place, run in runs.items() if run != user_verdicts[0]["run"]] == [(LABELS[1], "cpu")]

    pages = [(clone / name).read_text() for name in ("results/summary.md", "page.html")]
    for text in pages:
        assert re.findall(r"[❌✅✗✓]\s([\d.]+%)", text)[:2] == [f"{affected:.1%}", f"{fixed:.1%}"]
    assert_article_is_beside_the_droplets(*pages)
    for text in (printed, lab("diff", *VERSIONS, "-o", "markdown")):
        assert re.findall(r"[❌✅✗✓]\s([\d.]+%)", text)[:2] == percentages[:2]
    suites = ElementTree.parse(clone / "claims.xml").iter("testsuite")
    assert [suite.get("name") for suite in suites][:2] == CELLS

    between = json.loads(lab("diff", *VERSIONS, "--json"))
    assert between["result"].startswith(f"From {LABELS[0]} to {LABELS[1]}: 4 better")
    assert list(find_ratios(between).values()) == [([affected], [fixed])]
    with_article = json.loads(lab("diff", "results/published.toml", "results", "--json"))
    assert find_ratios(with_article)["1.34",][1] == [affected]
    assert not any(row["reference"][1] for row in with_article["values"])

    assert "the release of the lab" not in lab("diff", VERSIONS[1], LABELS[1])

    judged = lab("judge")
    assert judged.rindex("k3s-v1") < judged.index("upstream-v1")
    assert "18 claims" in " ".join(judged.partition("Reference results")[0].split())
