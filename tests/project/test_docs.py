"""The manual's links, and the README's commands that need no node."""

import re
import shutil

import pytest

from lab.cli.main import COMMANDS, main
from lab.terminal import console
from tests.helpers.captures import ROOT
from tests.helpers.stored_files import find_files
from tests.project.readme import CODE_BLOCK, README, list_readme_commands

MANUAL = find_files(ROOT, "docs/**/*.md")
PAGES = [
    *MANUAL,
    *find_files(ROOT, "*.md"),
    *find_files(ROOT, "benchmarks/*.md"),
    *find_files(ROOT, "contributing/*.md"),
    ROOT / "experiments/README.md",
    *find_files(ROOT, "experiments/*/CLAIM.md"),
    ROOT / "tests/README.md",
]
GITHUB_COLUMNS = 80


def list_anchors(page):
    headings = re.findall(r"^#+ (.+)", page.read_text(), re.MULTILINE)
    return [re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings]


@pytest.mark.parametrize("page", sorted(PAGES), ids=lambda page: str(page.relative_to(ROOT)))
def test_every_link_has_a_target(page):
    broken = []
    for link in re.findall(r"\]\((?!https?:)([^)]+)\)", CODE_BLOCK.sub("", page.read_text())):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in list_anchors(target)):
            broken.append(link)
    assert broken == []


def test_every_page_that_the_code_names_exists():
    sources = [*find_files(ROOT, "lab*/**/*.py"), ROOT / "CLAIM.md"]
    named = {name for source in sources for name in re.findall(r"(?<![\w/])docs/[\w/-]+\.md", source.read_text())}
    assert "docs/how-to/digitalocean.md" in named
    assert [name for name in named if not (ROOT / name).exists()] == []


def test_the_index_links_to_every_page():
    index = ROOT / "docs/README.md"
    linked = {index.parent / link for link in re.findall(r"\]\(([^)#]+)", index.read_text())}
    assert set(MANUAL) - linked == {index}


def test_the_tutorial_cannot_rent_a_droplet():
    runs = re.findall(r"^(?:\$ )?lab (?:run|bisect) .*", (ROOT / "docs/tutorial.md").read_text(), re.MULTILINE)
    assert runs
    assert all("--provider local" in run for run in runs)


def test_no_code_in_the_readme_is_cut_off():
    lines = [line for _, block in CODE_BLOCK.findall(README) for line in block.splitlines()]
    assert max(map(len, lines)) <= GITHUB_COLUMNS


def test_the_readme_tries_files_that_exist():
    files = [command[1] for command in list_readme_commands() if command[0] == "try"]
    assert files
    assert all((ROOT / file).exists() for file in files)


def test_the_readmes_table_is_what_the_lab_prints_for_the_reference(tmp_path, monkeypatch, capfd):
    versions, shown = re.search(r"\$ lab run --versions (\S+)\n\.\.\.\n(.*?)\.\.\.\n```", README, re.DOTALL).groups()
    for version in versions.split(","):
        cell = f"_reference/upstream-{version}"
        shutil.copytree(ROOT / "results" / cell, tmp_path / cell)
    monkeypatch.setattr(console, "PIPED_COLUMNS", GITHUB_COLUMNS)

    assert main(["summary", str(ROOT), "--results", str(tmp_path)]) == 0

    printed = "".join(f"{line.rstrip()}\n" for line in capfd.readouterr().out.splitlines())
    assert "A pod with resources: {}" in shown
    assert shown in printed


def test_the_index_has_the_order_of_the_help():
    topics = re.findall(r"^\| ([^|]+) \| \[", (ROOT / "docs/README.md").read_text(), re.MULTILINE)
    assert topics[: len(COMMANDS)] == list(COMMANDS)
    assert next(iter(COMMANDS[topics[0]])) == "run"
