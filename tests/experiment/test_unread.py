"""Every entry of manifests/ is used, irrelevant, or named in a warning."""

import os

import pytest

from lab.core.model import UsageError
from lab.experiment.loading import read_experiment
from tests.helpers.captures import ROOT
from tests.helpers.stored_files import find_files

POD = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: app, image: app}]}}"


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def list_unread(folder):
    warnings = read_experiment(folder).warnings
    return sorted(text.split(" is not read")[0].removeprefix(f"{folder}/manifests/") for text in warnings)


def test_every_skipped_entry_is_named_once(tmp_path):
    skipped = [".db.yaml", "db", "db.yaml.j2", "db.yaml.txt", "db.yamll", "sub/cases.toml", "sub/db.jsonnet"]
    manifests = tmp_path / "manifests"
    write(manifests, dict.fromkeys([*skipped, "web.yaml", ".hidden/db.yaml", "../deploy/sub/db.yaml"], POD))
    write(manifests, {"cases.toml": ""})
    links = {"deploy": "../deploy", "folder.yaml": "../deploy", "sub/up": "..", "gone": "absent", "gone.yaml": "absent"}
    for name, target in links.items():
        (manifests / name).symlink_to(target)
    os.mkfifo(manifests / "pipe")

    assert list_unread(tmp_path) == sorted([*skipped, *links, ".hidden", "pipe"])


def test_used_and_irrelevant_entries_are_not_named(tmp_path):
    manifests = tmp_path / "manifests"
    irrelevant = ["README.md", ".gitkeep", ".git/config", ".DS_Store", "._web.yaml", ".web.yaml.swp", "web.yaml~"]
    files = {
        "cases.toml": '[cases.low]\ntemplate = "shared/class.j2"\n[images]\n"app:1" = "manifests/app.tar"',
        "../shared/class.j2": '{% include "part.txt" %}',
        "part.txt": "{kind: PriorityClass, metadata: {name: low}}",
        "app.tar": "",
        "../web.yaml": POD,
    }
    write(manifests, files | dict.fromkeys(irrelevant, ""))
    (manifests / "shared").symlink_to("../shared")
    (manifests / "web.yaml").symlink_to("../web.yaml")

    assert list_unread(tmp_path) == []
    assert read_experiment(tmp_path).pods == ("web",)


def test_the_error_about_missing_pods_names_what_was_skipped(tmp_path):
    write(tmp_path, {"deploy/web.yaml": POD, "manifests/README.md": ""})
    (tmp_path / "manifests" / "deploy").symlink_to("../deploy")

    with pytest.raises(UsageError, match=r"has no pods.*deploy is not read: it is a link to a folder"):
        read_experiment(tmp_path)


def test_the_shipped_experiments_have_no_unread_entry():
    folders = [ROOT, *(path.parent for path in find_files(ROOT, "experiments/*/CLAIM.md"))]
    assert [text for folder in folders for text in read_experiment(folder).warnings if "is not read" in text] == []
