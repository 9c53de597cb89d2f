"""Copy what a kustomization reads, because Kustomize writes the charts that it downloads beside it."""

import os
import shutil
from pathlib import Path

from labtools.external.programs import Fault, ToolFailure, ToolResult
from labtools.helm.chart import read_archive
from labtools.helm.dependencies import ChartDownloader
from labtools.kustomize.references import InflatedChart, References

_HELM = """\
#!/bin/sh
[ "$1" = version ] && echo v3.0.0 || exec helm "$@"
"""
"""The Kustomize of an older kubectl refuses helm 4, although that takes the same arguments."""


def locate(path: str, root: Path) -> Path:
    """Return the place of an absolute path in a mirror."""
    return Path(root, *Path(path).parts[1:])


def fill(root: Path, references: References, downloader: ChartDownloader) -> None:
    """Copy the files of a build below ``root``, and add its charts. Raise ToolFailure if one cannot be had."""
    for file in references.files:
        _copy_file(file, root)
    for chart in references.charts:
        _add_chart(chart, root, downloader)
    for path, target in sorted(references.links.items()):
        link = locate(path, root)
        if os.path.exists(target) and not os.path.lexists(link):
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(locate(target, root))


def enable_helm(folder: Path) -> list[str]:
    """Return the flags with which Kustomize renders charts. They name a script in ``folder``."""
    script = folder / "helm"
    script.write_text(_HELM, encoding="utf-8")
    script.chmod(0o700)
    return ["--enable-helm", f"--helm-command={script}"]


def _copy_file(file: str, root: Path) -> None:
    copy = locate(file, root)
    copy.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(file, copy)


def _add_chart(chart: InflatedChart, root: Path, downloader: ChartDownloader) -> None:
    """Put a chart where Kustomize looks first. Its own download has neither a cache nor the user's credentials."""
    if not shutil.which("helm"):
        raise ToolFailure(ToolResult(error="helm is not on PATH", fault=Fault.MISSING))
    keys = ("name", "repo", "version", "chartHome", "configHome")
    name, repository, version, home, settings = (str(chart.settings.get(key) or "") for key in keys)
    if repository and (os.path.isabs(home) or settings):
        raise ToolFailure(ToolResult(error="with configHome or an absolute chartHome, helm would write to that folder"))
    versioned = f"{name}-{version}" if version and repository else ""
    folder = os.path.normpath(os.path.join(chart.folder, home or "charts", versioned, name))
    if os.path.isdir(folder):
        for directory, folders, names in os.walk(folder, followlinks=True):
            folders[:] = [subfolder for subfolder in folders if subfolder != ".git"]
            for file in names:
                _copy_file(os.path.join(directory, file), root)
    elif repository:
        _, members = read_archive(downloader.fetch_chart(name, repository, version))
        for member, content in members.items():
            path = locate(os.path.normpath(f"/{member}"), locate(folder, root))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
