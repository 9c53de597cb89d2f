"""Files, folders, standard input, charts and clusters to one report."""

from __future__ import annotations

import os
import re
import shutil
import stat
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from lab.core.model import ParseError, UsageError
from lab.core.texts import UnreadableText, read_text, shown_name
from lab.manifest.podspecs import PodSpec, in_namespace, mapping_in, search
from lab.manifest.quantities import fill_placeholders, wrong_amount
from lab.manifest.read import PARTS, TERRAFORM, Item, KeyPath, Problem, Text, files_in, read
from lab.scan.advice import RUNNER_FIXES, RUNNER_FIXES_WITHOUT_PATCH, RUNNER_UPGRADE
from lab.scan.answer import Report
from lab.scan.diagnosis import RUNNER_CONFIG, Diagnosis, diagnose, dotted, on_version, title_of
from lab.scan.live import ClusterReader, Refused
from lab.scan.runner import Runner, diagnose_runner, is_toml, may_configure_runners, runners_in
from lab.scan.runner_version import version_next_to, versions_in_pod
from lab.scan.templates import diagnose_template
from lab.scan.terraform import heredocs, runner_version

_WANTED = re.compile(r"apiVersion|containers|(?i:podSpec|pod-spec|podResource|\[\[ *[\"']?runners)")
"""A text without any of these holds nothing that is looked for."""

_MAY_HOLD = re.compile(r"(?:containers|resources?)[\"']?\s*:|/spec\b|\[\[ *[\"']?runners", re.IGNORECASE)
"""What a text inside an object has if it makes pods or changes them; others are not even read."""


class Scan:
    """Collects what inputs hold."""

    def __init__(self, namespace: str | None, templates: bool, version: str | None) -> None:
        self.namespace = namespace
        self.report = Report(minor=None if version is None else minor_version(version), namespace=namespace)
        self._templates = templates
        self._runners: list[Runner] = []
        self._versions: dict[tuple[str, str | None], str] = {}
        """Versions of GitLab Runner by file and namespace, from the images of its pods."""
        self._limit_ranges: list[Mapping[str, Any]] = []
        self._fine: list[tuple[int, Item, PodSpec]] = []
        """Diagnoses that a LimitRange, which may come later, can change."""
        self._seen: set[Any] = set()
        """Files that were read, by device and number, and standard input."""

    def path(self, path: str) -> None:
        """A file, a folder or standard input."""
        if not os.path.isdir(path):
            self._file(path)
            return
        for file in files_in(path, self._unreadable):
            self._file(file, named=False)

    def text(self, text: str, file: str, *, named: bool = True) -> None:
        """Manifests, a runner's configuration, or a template of a chart.

        What cannot be read does no harm if nobody ``named`` the file and it has not one word of Kubernetes.
        """
        is_part = file.lower().endswith(PARTS) and not may_configure_runners(text, file)
        texts = [Text(text)]
        if file.lower().endswith(TERRAFORM):
            texts = [
                each for each in heredocs(text) if "apiVersion:" in each.text or may_configure_runners(each.text, file)
            ]
            if version := runner_version(text):
                self._versions[file, None] = version
        if not named and (not texts or (is_part and not self._templates and not _is_in_chart(file))):
            return
        self.report.files += 1
        if is_part:
            cause = "a part of a template: use --templates to read it as it is"
            objects: Iterable[Item | Problem] = [Problem(file, 1, cause, Text(text))]
        else:
            objects = (found for each in texts for found in self._objects(each, file))
        for each in objects:
            if isinstance(each, Item):
                self._item(each)
            elif each.source and (each.is_template or is_part) and (self._templates or _is_in_chart(file)):
                self.report.objects += 1
                self._templates_in(each.source, file)
            else:
                self.report.problems.append(replace(each, harmless=not named and not _WANTED.search(text)))

    def chart(self, chart: str, values: Sequence[Path]) -> None:
        """A Helm chart, rendered by helm."""
        if shutil.which("helm") is None:
            raise UsageError("--helm needs helm on PATH; or render elsewhere: helm template CHART | lab scan -")
        minor = self.report.minor
        flags = [f"--values={path}" for path in values] + ([] if minor is None else [f"--kube-version=1.{minor}.0"])
        command = ["helm", "template", *flags, "--", "release", chart]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise UsageError(f"helm cannot render {chart}: {done.stderr.strip()[-500:]}")
        self.text(done.stdout, f"helm:{chart}")

    def cluster(self, cluster: ClusterReader) -> None:
        """Everything in a cluster that has pods or makes them."""
        self.report.live, self.report.flags = True, tuple(cluster.flags)
        try:
            self.report.minor = minor_version(cluster.version())
            ranges = cluster.limit_ranges()
        except Refused as error:
            self.report.problems.append(Problem("cluster", None, str(error)))
            return
        self.report.cured = 34 <= self.report.minor <= 36 and cluster.has_policy(self.report.minor)
        for each in cluster.items():
            if isinstance(each, Problem):
                self.report.problems.append(each)
            else:
                namespace = str(mapping_in(each.value, "metadata").get("namespace"))
                self._item(each, limit_ranges=ranges.get(namespace, ()), live=True, owners=cluster.owners(each.value))

    def end(self) -> Report:
        """The report; only now are all LimitRanges known, and which version of GitLab Runner reads a configuration."""
        for index, item, found in self._fine if self._limit_ranges else ():
            namespace = mapping_in(found.holder, "metadata").get("namespace")
            ranges = list(in_namespace(self._limit_ranges, namespace))
            try:
                anew = diagnose(item, found, minor=self.report.minor, cured=self.report.cured, limit_ranges=ranges)
            except ParseError as error:
                self.report.problems.append(Problem(item.file, item.line(), f"LimitRange: {error}"))
            else:
                self.report.diagnoses[index] = anew or self.report.diagnoses[index]
        for runner in self._runners:
            known = runner.version or self._versions.get((runner.file, runner.namespace))
            version = known or (None if self.report.live else version_next_to(runner.file))
            self._add(diagnose_runner(runner, version))
        if any(RUNNER_UPGRADE in diagnosis.fixes for diagnosis in self.report.diagnoses):
            # The patch is unsafe for a runner, and any job pod may come from that one.
            for index, diagnosis in enumerate(self.report.diagnoses):
                if diagnosis.reason != RUNNER_CONFIG and diagnosis.fixes == RUNNER_FIXES:
                    self.report.diagnoses[index] = replace(diagnosis, fixes=RUNNER_FIXES_WITHOUT_PATCH)
        self.report.runners = len(self._runners)
        return self.report

    def _file(self, path: str, *, named: bool = True) -> None:
        """A file, or standard input; the second time that it comes it is left out."""
        with suppress(OSError):
            state = None if path == "-" else os.stat(path)
            if state is None or stat.S_ISREG(state.st_mode):
                key = state and (state.st_dev, state.st_ino)
                if key in self._seen:
                    return
                self._seen.add(key)
        name = "<stdin>" if path == "-" else shown_name(os.path.normpath(path))
        try:
            text = read_text(path)
            if path == "-" and not text.strip():
                raise UnreadableText(name, "nothing came in; did the command before it fail?")
            self.text(text, name, named=named)
        except UnreadableText as error:
            self.report.problems.append(Problem(name, None, error.cause))

    def _unreadable(self, error: OSError) -> None:
        self.report.problems.append(Problem(shown_name(error.filename), None, f"cannot be read: {error.strerror}"))

    def _objects(
        self, text: Text, file: str, namespace: str | None = None, around: Item | None = None, path: KeyPath = ()
    ) -> Iterable[Item | Problem]:
        """Objects of a text; if it is the configuration of a runner, that is added instead."""
        objects = read(text, file, around, path)
        if not may_configure_runners(text.text, file):
            # Other TOML has nothing to do with Kubernetes.
            return () if is_toml(file) else objects
        known = list(objects)
        if any(isinstance(each, Item) for each in known):
            return known
        found = list(runners_in(text, file, namespace, list(_outwards(around))))
        if not is_toml(file) and _got_further(known, found):
            return known
        self._add_runners(found, is_inner=around is not None)
        return ()

    def _item(self, item: Item, **options: Any) -> None:
        namespace = mapping_in(item.value, "metadata").get("namespace")
        if self.namespace is not None and namespace not in (None, self.namespace):
            self.report.other_namespaces += item.around is None
            return
        self.report.objects += item.around is None
        if item.value.get("kind") == "LimitRange":
            self._limit_ranges.append(item.value)
        try:
            for found in search(item):
                if isinstance(found, PodSpec):
                    self._pod_spec(item, found, namespace, **options)
                else:
                    self._inner(item, *found, namespace)
        except UsageError as error:
            self.report.problems.append(Problem(item.file, item.line(), str(error)))

    def _pod_spec(self, item: Item, found: PodSpec, namespace: str | None, **options: Any) -> None:
        for version in versions_in_pod(found.spec):
            self._versions[item.file, namespace] = version
        try:
            diagnosis = diagnose(item, found, minor=self.report.minor, cured=self.report.cured, **options)
        except ParseError as error:
            spec: Any = found.spec
            if fill_placeholders(spec):
                self._pod_spec(item, found, namespace, **options)
                return
            path, cause = found.path, f"a pod spec that makes no sense: {error}"
            if wrong := wrong_amount(spec):
                path = (*path, *wrong[0])
                cause = f"{dotted(path)} is no Kubernetes quantity: {wrong[1]!r}"
            self.report.problems.append(Problem(item.file, item.line(path), f"{_title(found)}: {cause}"))
            return
        is_pod = "live" in options and found.kind == "Pod"
        self.report.pods += is_pod
        self.report.specs += not is_pod
        if diagnosis is not None:
            if diagnosis.affected is False and found.spec.get("resources") is not None and not options:
                self._fine.append((len(self.report.diagnoses), item, found))
            self.report.diagnoses.append(diagnosis)

    def _inner(self, item: Item, path: KeyPath, text: str, namespace: str | None) -> None:
        """A text inside an object: a runner's configuration, or more objects, or a script or template with some."""
        if not _MAY_HOLD.search(text):
            return
        for each in self._objects(item.inner(path, text), item.file, namespace, item, path):
            if isinstance(each, Item):
                self._item(each)
            elif each.source is not None:
                self._templates_in(each.source, item.file, namespace, title_of(item.value))

    def _templates_in(self, text: Text, file: str, namespace: str | None = None, inside: str = "") -> None:
        for each in diagnose_template(text, file):
            note = each.note if inside else f"{each.note}; for a definite answer: lab scan --helm CHART -f values.yaml"
            self._add(replace(each, note=note, namespace=namespace, inside=inside))

    def _add(self, diagnosis: Diagnosis) -> None:
        """What no pod spec tells, for the version that runs."""
        cured = self.report.cured and diagnosis.file == "cluster"
        self.report.diagnoses.append(on_version(diagnosis, self.report.minor, cured=cured))

    def _add_runners(self, found: Sequence[Runner | Problem], *, is_inner: bool) -> None:
        self.report.objects += bool(found) and not is_inner
        for each in found:
            if isinstance(each, Problem):
                self.report.problems.append(each)
            else:
                self._runners.append(each)


def _outwards(item: Item | None) -> Iterator[Any]:
    """The value of an object, then that of the one in whose text it stands, and so on."""
    while item is not None:
        yield item.value
        item = item.around


def _got_further(known: Sequence[Any], found: Sequence[Any]) -> bool:
    """Whether the first of two readers, which both refuse a text, did so at a later line: it is the one to believe."""
    lines = [each[0].line or 0 for each in (known, found) if each and isinstance(each[0], Problem)]
    return len(lines) == 2 and lines[0] > lines[1]


def minor_version(version: str) -> int:
    """36 for ``1.36``, ``v1.36.3`` and ``v1.36.3-gke.1100``."""
    match = re.match(r"v?1\.(\d+)(?![0-9a-z])", version)
    if match is None:
        raise UsageError(f"{version!r} is no Kubernetes version; give one such as 1.36 or v1.36.3")
    return int(match[1])


def _is_in_chart(file: str) -> bool:
    """Whether a file is one of the ``templates`` of a Helm chart."""
    return any(
        each.name == "templates" and (each.parent / "Chart.yaml").is_file() for each in Path(file).absolute().parents
    )


def _title(found: PodSpec) -> str:
    """``Pod web``, as far as it is known."""
    name = mapping_in(found.holder, "metadata").get("name")
    return " ".join(str(part) for part in (found.kind, name) if part) or "a pod spec"
