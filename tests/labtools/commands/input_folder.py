"""Write manifests to a temporary working directory, and run a tool there."""

import contextlib
import io
import json
from pathlib import Path

import pytest

from lab.cli.main import main


def pod(name="web", metadata="", spec=""):
    return (
        "apiVersion: v1\n"
        "kind: Pod\n"
        f"metadata: {{name: {name}, {metadata}}}\n"
        "spec:\n"
        f"{spec}  containers:\n"
        "  - name: a\n"
        "    image: a\n"
    )


def limits(metadata=""):
    items = "[{type: Container, default: {cpu: 1, memory: 1Gi}}]"
    return f"apiVersion: v1\nkind: LimitRange\nmetadata: {{name: small, {metadata}}}\nspec: {{limits: {items}}}\n"


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def run(line):
    with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(out):
        return main(line.split()), out.getvalue()


def run_json(line):
    with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(io.StringIO()):
        main([*line.split(), "--json"])
    return json.loads(out.getvalue())


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


EMPTY_BLOCK = "  resources: {}\n"
K = "kustomization.yaml"
RELEASE = "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: db, namespace: x}\n"
APPLICATION = "apiVersion: argoproj.io/v1alpha1\nkind: Application\nspec: {source: {repoURL: a, path: %s}}\n"
ORIGIN = {".git/config": '[core]\n\tbare = false\n[remote "origin"]\n\tfetch = x\n\turl = git@git.test:Team/shop.git\n'}
