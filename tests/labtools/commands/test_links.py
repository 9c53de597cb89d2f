"""The tools read through no link that leaves their input."""

import json
from pathlib import Path

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, EXIT_UNKNOWN
from labtools.unjudged.gaps import Gap
from tests.helpers.programs import needs_helm
from tests.labtools.manifests import keep_input

POD = """\
apiVersion: v1
kind: Pod
metadata: {name: NAME}
spec:
  resources: {}
  containers: [{name: app, image: app, resources: {requests: {cpu: 1}}}]
"""
PRIVATE = POD.replace("NAME", "private-name")
CLEAN = POD.replace("NAME", "clean").replace("  resources: {}\n", "")
CHART = "apiVersion: v2\nname: shop\nversion: 1.0.0\n"
KUSTOMIZATION = "resources: [{}]\n"


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch):
    """The working directory is a work tree, beside a directory that is not a part of it."""
    monkeypatch.chdir(tmp_path)
    write({"outside/pod.yaml": PRIVATE, "repo/.git/pod.yaml": PRIVATE, "repo/deploy/clean.yaml": CLEAN})
    write({"outside/kustomization.yaml": KUSTOMIZATION.format("pod.yaml")})
    monkeypatch.chdir("repo")


def write(files):
    """A text that starts with an arrow is the target of a link."""
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        if text.startswith("-> "):
            Path(name).symlink_to(text.removeprefix("-> "))
        else:
            Path(name).write_text(text)


def in_chart(**files):
    return {"deploy/shop/Chart.yaml": CHART, **{f"deploy/shop/{name}": text for name, text in files.items()}}


LEAVING = {
    "file": {"deploy/link.yaml": "-> ../../outside/pod.yaml"},
    "into .git": {"deploy/link.yaml": "-> ../.git/pod.yaml"},
    "chain": {"deploy/link.yaml": "-> ../hop", "hop": "-> ../outside/pod.yaml"},
    "template": in_chart(**{"templates/link.yaml": "-> ../../../../outside/pod.yaml"}),
    "data": in_chart(**{"templates/a.yaml": '{{ .Files.Get "link/pod.yaml" }}', "link": "-> ../../../outside"}),
    ".git below a link": in_chart(**{"templates/a.yaml": '{{ .Files.Get "link/.git/pod.yaml" }}', "link": "-> ../.."}),
    "dependency": {
        "deploy/shop/Chart.yaml": f"{CHART}dependencies: [{{name: shop, version: 1.0.0, repository: file://../../lib}}]",
        "lib/Chart.yaml": CHART,
        "lib/templates/link.yaml": "-> ../../../outside/pod.yaml",
    },
    "base": {"deploy/app/kustomization.yaml": KUSTOMIZATION.format("link"), "deploy/app/link": "-> ../../../outside"},
    "resource of a base": {
        "deploy/app/kustomization.yaml": KUSTOMIZATION.format("../../base"),
        "base/kustomization.yaml": KUSTOMIZATION.format("link.yaml"),
        "base/link.yaml": "-> ../../outside/pod.yaml",
    },
}


@pytest.mark.parametrize("files", LEAVING.values(), ids=LEAVING)
@pytest.mark.parametrize("command", [["scan", "--details"], ["why", "--details"]], ids=["scan", "why"])
def test_the_link_is_named_and_its_target_is_not_quoted(capfd, files, command):
    write(files)

    main([*command, "deploy", "--render"])

    output = " ".join("".join(capfd.readouterr()).split())
    assert "private-name" not in output
    assert "link" in output.partition("the link ")[2].partition(" leads out of the input")[0]


@pytest.mark.parametrize("files", LEAVING.values(), ids=LEAVING)
def test_such_a_part_fails_a_check(files):
    write(files)

    source = keep_input("deploy", renders=True)

    assert not source.charts
    assert [part.title for part in source.parts if part.gap is None] == ["Pod clean"]
    assert Gap.LINK in {part.gap for part in source.parts}
    assert Gap.LINK.fails()


@pytest.mark.parametrize(
    ("target", "arguments"),
    [("../shared/pod.yaml", ["deploy"]), ("../../outside/pod.yaml", ["deploy/link.yaml"])],
    ids=["the same work tree", "the link is named"],
)
def test_other_links_are_followed(capfd, target, arguments):
    write({"shared/pod.yaml": PRIVATE, "deploy/link.yaml": f"-> {target}"})

    assert main(["scan", "--json", *arguments]) == EXIT_FALSIFIED

    assert [finding["file"] for finding in json.loads(capfd.readouterr().out)["findings"]] == ["deploy/link.yaml"]


def test_a_chart_with_a_link_is_not_passed_until_the_target_is_named():
    write(in_chart(**{"notes.txt": "-> ../../../notes/a.txt"}) | {"../notes/a.txt": "Hello"})

    assert main(["scan", "deploy", "--templates"]) == EXIT_UNKNOWN
    assert main(["scan", "deploy", "../notes", "--templates"]) == EXIT_OK


@needs_helm
@pytest.mark.parametrize("arguments", [[".", "--render"], ["--helm", "."]], ids=["--render", "--helm"])
@pytest.mark.parametrize("folder", [".git", "vendor/.git"])
def test_a_chart_is_rendered_without_its_git_directory(capfd, arguments, folder):
    template = POD.replace("NAME", f'web{{{{ .Files.Get "{folder}/token" }}}}')
    write({"Chart.yaml": CHART, "templates/pod.yaml": template, f"{folder}/token": "-private"})

    assert main(["scan", "--json", *arguments]) == EXIT_FALSIFIED

    assert [finding["name"] for finding in json.loads(capfd.readouterr().out)["findings"]] == ["web"]


@pytest.mark.parametrize(
    "kustomization", [KUSTOMIZATION.format(".git/pod.yaml"), "configMapGenerator: [{name: a, envs: [.git/pod.yaml]}]"]
)
def test_a_kustomization_that_names_a_file_in_git_is_not_built(capfd, kustomization):
    write({"kustomization.yaml": kustomization})

    main(["why", ".", "--render", "--details"])

    output = " ".join("".join(capfd.readouterr()).split())
    assert "private-name" not in output
    assert ".git/pod.yaml is in .git, which is never read" in output


def scan_names(capfd, *arguments):
    main(["scan", "--json", *arguments])
    document = json.loads(capfd.readouterr().out)
    return [finding["name"] for finding in document["findings"]], str(document["not_evaluated"])


@needs_helm
@pytest.mark.parametrize("has_git", [False, True])
@pytest.mark.parametrize(
    ("pattern", "target"),
    [("venv/", "../../../../outside/pod.yaml"), ("python", "../../../../outside/pod.yaml"), ("/venv", "missing")],
)
def test_what_helm_ignores_neither_stops_a_chart_nor_reaches_it(capfd, has_git, pattern, target):
    template = POD.replace("NAME", 'web{{ .Files.Get "venv/python" | len }}')
    write(in_chart(**{"templates/pod.yaml": template, ".helmignore": pattern, "venv/python": f"-> {target}"}))
    if has_git:
        Path("deploy/shop/.git").mkdir()

    names, _ = scan_names(capfd, "deploy", "--render")

    assert names == ["web0"]


@needs_helm
def test_a_chart_that_cannot_be_copied_names_the_file_and_leaves_the_others(capfd):
    write(in_chart(**{"templates/pod.yaml": CLEAN, ".git/HEAD": "", "notes": "-> missing"}))
    write({"deploy/web/Chart.yaml": CHART, "deploy/web/templates/pod.yaml": POD.replace("NAME", "{{ print 1 }}a")})

    names, not_evaluated = scan_names(capfd, "deploy", "--render")

    assert names == ["1a"]
    assert "deploy/shop/notes" in not_evaluated
    assert "deploy/web" not in not_evaluated
