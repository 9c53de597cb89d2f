"""The command line on simulated Windows (no POSIX calls, code page 1252, CRLF) and macOS."""

import json
import ntpath
import os
from functools import partial
from types import SimpleNamespace

import pytest

from labtools.scan import formats
from tests.cli.conftest import POD
from tests.conftest import ROOT
from tests.helpers.platforms import run_lab
from tests.helpers.stored_files import copy_unpacked


@pytest.fixture
def windows(tmp_path):
    (tmp_path / "部署.yaml").write_text(POD, encoding="utf-16", newline="\r\n")
    return partial(run_lab, "windows", cwd=tmp_path)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("args", "expected"),
    [
        ("--help", "scan"),
        ("--version", "node lab"),
        ("run --help", "--host"),
        ("why 部署.yaml", "└─"),
        ("cure --cluster-version 1.36", "MutatingAdmissionPolicy"),
    ],
)
def test_commands_without_nodes_work_on_windows(windows, args, expected):
    assert expected in windows(*args.split())


def test_redirected_json_is_utf_8(windows):
    assert "部署.yaml" in str(json.loads(windows("scan", ".", "--json", code=1)))


def test_helm_output_is_read_as_utf_8(windows, tmp_path, monkeypatch):
    (tmp_path / "helm").write_text(f"#!/bin/sh\necho '# あ\n{POD}'\n", encoding="utf-8")
    (tmp_path / "helm").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    assert "emp-burstable" in windows("scan", "--helm", "chart", code=1)


def test_a_new_experiment_has_the_same_bytes_everywhere(windows, tmp_path):
    windows("new", "question")
    assert b"\r" not in (tmp_path / "question/manifests/web.yaml").read_bytes()


@pytest.mark.exhaustive
def test_results_are_read_with_crlf_in_the_experiment(windows, tmp_path):
    copy_unpacked(ROOT / "tests/released/0.1.0-b", tmp_path)
    (tmp_path / "results/notes.md").write_text("あ ≥ 1\n", encoding="utf-8")
    run_lab("linux", "summary", cwd=tmp_path)
    expected = (tmp_path / "results/summary.md").read_bytes()
    for path in (tmp_path / "CLAIM.md", *(tmp_path / "manifests").iterdir()):
        path.write_bytes(path.read_bytes().replace(b"\n", b"\r\n"))
    windows("summary", "--check")
    windows("summary", "--html", "report.html", "--add", "results")
    assert (tmp_path / "results/summary.md").read_bytes() == expected
    assert "intact" in windows("judge", "--dry-run")
    assert "Wrote" in windows("export", "values.csv")
    assert json.loads(windows("diff", "results", "results", "--json"))


@pytest.mark.parametrize(("file", "uri"), [(r"C:\repo\deploy\a.yaml", "deploy/a.yaml"), (r"D:\a.yaml", "D:/a.yaml")])
def test_reports_use_forward_slashes(monkeypatch, file, uri):
    path = SimpleNamespace(relpath=partial(ntpath.relpath, start=r"C:\repo"))
    monkeypatch.setattr(formats, "os", SimpleNamespace(path=path, sep="\\"))
    assert formats._relativize(file) == uri


@pytest.mark.matrix
@pytest.mark.parametrize(("system", "advice"), [("windows", "WSL"), ("mac", "--host")])
def test_try_creates_no_droplet_just_because_a_token_is_set(tmp_path, monkeypatch, system, advice):
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", "token")
    monkeypatch.setenv("LAB_DIGITALOCEAN_API", "not a URL")
    (tmp_path / "pod.yaml").write_text(POD)
    assert advice in run_lab(system, "try", tmp_path / "pod.yaml", code=2)
