"""Let helm download charts for ``--download``, outside of the input, and keep those with a pinned version."""

import json
import os
import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from pathlib import Path

from lab.core.files import write_atomically
from lab.core.model import sha256_text
from lab.core.signals import scratch_directory
from lab.core.texts import read_if_possible
from lab.manifest.workloads import Object, list_mappings
from labtools.external import programs, redaction
from labtools.external.programs import Access, Fault, ToolFailure, ToolResult
from labtools.helm.archives import EXACT_VERSION, LOCKS, drop_outdated
from labtools.helm.chart import Chart, is_remote, parse_mapping
from labtools.helm.charts import CHART_FILE

CACHE_FOLDER = "charts"
_METADATA = (CHART_FILE, "requirements.yaml", *LOCKS)


class ChartDownloader:
    """Runs ``helm dependency build`` on a copy of a chart's metadata. A failure raises ToolFailure with its cause."""

    def __init__(self, cache: Path) -> None:
        self._cache = cache / CACHE_FOLDER
        self._fetched: dict[str, list[bytes]] = {}
        self._indexes: dict[str, bytes] = {}
        """The index of each repository that has answered, by the name of the repository."""
        self._timeouts: dict[frozenset[str], ToolResult] = {}
        """By the repositories of which one has not answered. They are not asked again."""

    def complete(self, chart: Chart) -> None:
        """Give a chart and its local subcharts the dependencies that they lack, or have in an outdated archive."""
        for part, _ in chart.walk():
            drop_outdated(part)
            if part.list_missing():
                folder = os.path.abspath(part.location.file)
                part.add_downloads(self._fetch(folder, _read_metadata(part), part.declared))

    def fetch_chart(self, name: str, repository: str, version: str) -> bytes:
        declared = [{"name": name, "repository": repository.rstrip("/"), "version": version or "*"}]
        parent = {"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": declared}
        return b"".join(self._fetch("/parent", {CHART_FILE: json.dumps(parent)}, declared))

    def _fetch(self, folder: str, files: Mapping[str, str], declared: Sequence[Object]) -> list[bytes]:
        """Return the archives for a chart in ``folder``. ``files`` has its metadata, by the paths from there."""
        remote = list(filter(is_remote, declared))
        addresses = frozenset(str(entry["repository"]) for entry in remote)
        locks = [files[name] for name in LOCKS if name in files]
        is_pinned = locks or all(EXACT_VERSION.fullmatch(str(entry.get("version"))) for entry in remote)
        try:
            repositories = self._select_repositories(addresses)
            key = sha256_text(repr([declared, locks, [entry.get("url") for entry in repositories]]))
            if key not in self._fetched:
                archives = _read_archives(self._cache / key) or self._build(folder, files, addresses, repositories)
                self._fetched[key] = archives
            if is_pinned:
                _store(self._cache / key, self._fetched[key])
        except OSError as error:
            raise ToolFailure(ToolResult.from_os_error(error)) from error
        return self._fetched[key]

    def _build(
        self, folder: str, files: Mapping[str, str], addresses: frozenset[str], repositories: Sequence[Object]
    ) -> list[bytes]:
        if addresses in self._timeouts:
            raise _explain(self._timeouts[addresses], addresses)
        with scratch_directory("lab-chart-") as scratch:
            root = f"{scratch}/mirror"
            for name, text in files.items():
                write_atomically(Path(root + os.path.normpath(os.path.join(folder, name))), text)
            result = self._run_helm(root + folder, repositories, Path(scratch))
            if result.fault is Fault.TIMEOUT:
                self._timeouts[addresses] = result
            if result.error:
                # Helm logs why it has no index on an indented line, and fails later.
                causes = [line.strip() for line in result.log.splitlines() if line.startswith("\t")]
                error = "; ".join(causes) or result.error
                raise _explain(result._replace(error=error.replace(root, "")), addresses)
            return _read_archives(Path(root + folder, "charts"))

    def _run_helm(self, chart: str, repositories: Sequence[Object], scratch: Path) -> ToolResult:
        """Build the dependencies of a chart, and fetch only the indexes that no earlier chart has needed."""
        settings = scratch / "repositories.yaml"
        settings.write_text(json.dumps({"repositories": repositories}), encoding="utf-8")
        flags = [f"--repository-config={settings}", f"--repository-cache={scratch}/indexes"]
        names = [str(entry.get("name")) for entry in repositories]
        indexes = {name: scratch / "indexes" / f"{name}-index.yaml" for name in names}
        unknown = [name for name in names if name not in self._indexes]
        for name in indexes.keys() - unknown:
            write_atomically(indexes[name], self._indexes[name])
        if unknown and unknown != names:
            [result] = programs.run_all([["helm", "repo", "update", *flags, "--", *unknown]], access=Access.DOWNLOADS)
            if result.error:
                return result
        if all(path.exists() for path in indexes.values()):
            flags.append("--skip-refresh")
        [result] = programs.run_all([["helm", "dependency", "build", chart, *flags]], access=Access.DOWNLOADS)
        if not result.fault:
            self._indexes |= {name: indexes[name].read_bytes() for name in unknown if indexes[name].exists()}
        return result

    def _select_repositories(self, addresses: frozenset[str]) -> list[Object]:
        """Return the user's entry for each address, which has the credentials, or else a new one.

        With a lock file, helm uses only repositories that were added. It would contact all others too.
        """
        selected = {}
        for address in sorted({address.rstrip("/") for address in addresses}):
            known = [entry for entry in self._user_repositories if address in _list_names(entry)]
            if known or address.startswith(("http://", "https://")):
                entry = known[0] if known else {"name": f"lab-{sha256_text(address)[-12:]}", "url": address}
                selected[entry.get("name")] = entry
        return list(selected.values())

    @cached_property
    def _user_repositories(self) -> Sequence[Object]:
        [result] = programs.run_all([["helm", "env", "HELM_REPOSITORY_CONFIG"]], access=Access.DOWNLOADS)
        if result.error:
            raise ToolFailure(result)
        return list_mappings(parse_mapping(read_if_possible(result.output.strip())), "repositories")


def _list_names(repository: Object) -> tuple[str, ...]:
    name = repository.get("name")
    return str(repository.get("url")).rstrip("/"), f"@{name}", f"alias:{name}"


def _read_metadata(chart: Chart) -> dict[str, str]:
    """Return the files from which helm resolves the dependencies of a chart, also the local ones."""
    names = list(_METADATA)
    for entry in chart.declared:
        if not is_remote(entry):
            folder = str(entry.get("repository") or f"charts/{entry.get('name')}").removeprefix("file://")
            names.append(f"{folder}/{CHART_FILE}")
    return {name: text for name in names if (text := chart.read(name))}


def _explain(result: ToolResult, addresses: frozenset[str]) -> ToolFailure:
    """Return the failure of a download. The time that a server takes is no fault of this machine."""
    text = f"the download from {' and '.join(sorted(addresses))} failed: {result.error}"
    fault = None if result.fault is Fault.TIMEOUT else result.fault
    return ToolFailure(ToolResult(error=redaction.redact(redaction.hide_passwords(text, addresses)), fault=fault))


def _read_archives(folder: Path) -> list[bytes]:
    return [path.read_bytes() for path in sorted(folder.glob("*.tgz"))]


def _store(folder: Path, archives: Sequence[bytes]) -> None:
    """Create a folder of the cache in one step, if that is possible. Another check may be faster."""
    if folder.exists():
        return
    partial = folder.with_name(f".{folder.name}.{os.getpid()}")
    with suppress(OSError):
        for number, archive in enumerate(archives):
            write_atomically(partial / f"{number}.tgz", archive)
        partial.rename(folder)
    shutil.rmtree(partial, ignore_errors=True)
