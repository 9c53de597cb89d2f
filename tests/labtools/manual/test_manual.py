"""The manual's ``console`` examples that need no node print what the manual shows.

In an example, a line ``...`` stands for any number of lines. Line breaks and the width of columns do not count, because
they depend on the terminal. DigitalOcean is the mock of the tests.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
from typing import NamedTuple

import pytest

from lab.cli.main import main
from tests.helpers.captures import ROOT
from tests.helpers.stored_files import find_files
from tests.nodes import cloud

PAGES = find_files(ROOT, "docs/**/*.md")
COMMAND_PAGES = [page for page in PAGES if page.read_text().startswith("# `lab ")]
CONSOLE_BLOCK = re.compile(r"^```console\n\$ ([^\n]+)\n(.*?)^```", re.MULTILINE | re.DOTALL)
SUBCOMMANDS_WITH_NODES = {"check", "try", "run", "bisect", "nodes", "ssh", "fetch"}
# The estimates of time and cost depend on the machine and on its earlier runs.
ESTIMATE = re.compile(r"(roughly |about \$)[\d.]+")


class Example(NamedTuple):
    page: str
    command: str
    output: str

    @property
    def arguments(self):
        return shlex.split(self.command)[1:]

    @property
    def needs_node(self):
        return self.arguments[0] in SUBCOMMANDS_WITH_NODES or "--live" in self.arguments


def list_examples():
    examples = []
    for page in [*PAGES, ROOT / "README.md"]:
        name = os.path.relpath(page, ROOT / "docs")
        examples += [Example(name, *match) for match in CONSOLE_BLOCK.findall(page.read_text())]
    return [example for example in examples if not example.needs_node]


def normalize(text):
    return ESTIMATE.sub(r"\1N", " ".join(text.split()))


def matches(shown, actual):
    parts = re.split(r"^\.\.\.$", shown, flags=re.MULTILINE)
    pattern = ".*".join(re.escape(normalize(part)) for part in parts)
    return re.fullmatch(pattern, normalize(actual)) is not None


def prepare_directory(example, tmp_path):
    """Return the clone, or an empty folder if the command writes files."""
    return tmp_path if example.arguments[0] == "new" else ROOT


@pytest.fixture
def environment(example):
    variables = {name: value for name, value in os.environ.items() if not name.startswith("DIGITALOCEAN_")}
    variables |= {"PYTHONPATH": str(ROOT), "PYTHONUNBUFFERED": "1"}
    if "digitalocean" not in example.arguments:
        yield variables
        return
    with cloud.serving(cloud.Cloud()) as url:
        yield variables | {"DIGITALOCEAN_TOKEN": cloud.TOKEN, "LAB_DIGITALOCEAN_API": url}


@pytest.mark.matrix
@pytest.mark.parametrize("example", list_examples(), ids=lambda example: f"{example.page}: {example.command}")
def test_an_example_prints_what_the_manual_shows(example, environment, tmp_path):
    if "--render" in example.arguments and not shutil.which("helm"):
        pytest.skip("helm is not installed")
    result = subprocess.run(
        [sys.executable, "-m", "lab", *example.arguments],
        cwd=prepare_directory(example, tmp_path),
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        check=False,
    )
    assert matches(example.output, result.stdout), f"The manual shows:\n{example.output}\nFound:\n{result.stdout}"


@pytest.mark.parametrize("claims", find_files(ROOT, "examples/*/CLAIM.md"), ids=lambda claims: claims.parent.name)
def test_an_example_experiment_can_be_planned(claims, capfd):
    assert main(["plan", str(claims.parent), "--quick", "--versions", "1.37", "--provider", "local"]) == 0
    assert "1 node (local)" in capfd.readouterr().out


@pytest.mark.parametrize("page", COMMAND_PAGES, ids=lambda page: page.name)
def test_the_page_of_a_command_shows_its_output_before_any_other_code(page):
    text = page.read_text()
    assert CONSOLE_BLOCK.match(text, text.index("```"))


@pytest.mark.parametrize(
    ("shown", "is_match"),
    [
        ("a\nb  c\nd\n", True),
        ("...\nb c\n...\n", True),
        ("a\n...\nd\n", True),
        ("a\nd\n", False),
        ("a\nb c\n", False),
        ("...\nd\n...\na\n", False),
    ],
)
def test_only_an_ellipsis_skips_lines(shown, is_match):
    assert matches(shown, "a\nb c\nd\n") is is_match
