"""Render charts with other values than their defaults, to find the empty blocks that those values switch on.

The search renders for the newest of the chart's versions. For a chart with two disabled workloads::

    worker.enabled=true,db.enabled=true  ->  helm refuses: "db.enabled requires a password"    (every false value)
    worker.enabled=true                  ->  the worker has an empty block: possibly affected  (without the named one)

It also tries what the text of the templates suggests, such as ``kind=DaemonSet`` or an empty value below ``resources``.
After a finding, further renderings leave out the values that make no difference. The search never sets a value in a
list and never invents one, so it proves nothing about the values that it did not try.
"""

import re
import shlex
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from lab.core.model import ParseError
from lab.core.texts import printable
from lab.manifest.podspecs import list_workloads
from lab.manifest.read import Item, quote_argument, read
from lab.manifest.workloads import Workload, get_namespace
from labtools.external import programs
from labtools.fragments import mentions_pods
from labtools.helm import versions as helm
from labtools.helm.chart import Location
from labtools.helm.chart_output import ChartOutput, Outputs, Template, is_excluded
from labtools.helm.switches import Settings, Switches
from labtools.helm.template import TemplateCall, run_templates
from labtools.scan.diagnosis import ScanDiagnosis, diagnose
from labtools.scan.facts import EMPTY_BLOCK
from labtools.scan.templates import diagnose_chart, find_block_includes, find_blocks, locate_in_chart
from labtools.scan.unapplied import lacks_only_requests, mark_possible
from labtools.unjudged.exclusions import Exclusions
from labtools.unjudged.gaps import Gap, Unjudged

MAX_SEARCHES = 6
"""The most renderings of a chart that look for a finding."""
MAX_REDUCTIONS = 24
"""The most renderings of a chart that look for fewer values with the same finding."""
_KEY_GENERATOR = re.compile(r"\bgen(?:CA|PrivateKey|SignedCert|SelfSignedCert)")
"""Each call takes helm longer than the rest of a usual chart, and a checksum in a pod repeats it."""


class _Identity(NamedTuple):
    """A pod spec, as it is recognized in another rendering."""

    source: str
    kind: str | None
    name: str | None


class _Reading(NamedTuple):
    """The findings in the output of a template. It is incomplete if something else in it may lead to pods."""

    findings: dict[_Identity, ScanDiagnosis]
    is_complete: bool
    has_block: bool
    """Whether a pod in it has pod-level ``resources``, empty or not."""


class OtherValues:
    """The trials of one chart, which has the ``defaults`` with its default values."""

    def __init__(self, defaults: ChartOutput, is_in_input: Callable[[str], bool] = lambda file: True) -> None:
        self.defaults = defaults
        listed = [entry for entry in defaults.templates.values() if is_in_input(entry.location.file)]
        self._sources = {entry.source: entry for entry in listed if entry.source not in defaults.excluded}
        self._switches = Switches(defaults.chart)
        self._printed: dict[str, list[str]] = {source: list(texts) for source, texts in defaults.by_source.items()}
        self._evaluated = {source: list(texts) for source, texts in self._printed.items()}
        self._readings: dict[tuple[str, str], _Reading] = {}
        self._found: dict[_Identity, tuple[Settings, ScanDiagnosis]] = {}
        self._tried: set[Settings] = set()
        self._retries: list[Settings] = []
        self._reductions = 0
        generators = [entry for entry in defaults.templates.values() if _KEY_GENERATOR.search(entry.text)]
        generators = [entry for entry in generators if "define" not in entry.text and not entry.chart.is_packed]
        self._emptied = frozenset(entry.location for entry in generators if not entry.pod_documents)

    def plan(self) -> list[Settings]:
        """Return what to try next: first all switches, then what the text suggests, and parts of refused sets."""
        candidates = [] if self._tried else [self._switches.list_all()]
        if not any(candidates):
            candidates = [*self._suggest(), *self._retries]
        untried = [settings for settings in dict.fromkeys(candidates) if settings and settings not in self._tried]
        planned = untried[: MAX_SEARCHES - len(self._tried)]
        self._tried.update(planned)
        return planned

    def _suggest(self) -> Iterator[Settings]:
        for template in self._sources.values():
            for block in find_blocks(template.text):
                yield self._switches.suggest(template.path, block.controls, block.value)
            for controls in find_block_includes(self.defaults.chart, template.text):
                yield self._switches.suggest(template.path, controls)
        for template in sorted(self._list_disabled(self._printed), key=lambda entry: "containers" not in entry.text):
            for document in template.pod_documents:
                yield self._switches.suggest(template.path, document.controls or ())

    def build_call(self, settings: Settings, *, is_search: bool = False) -> TemplateCall:
        """Return the call that renders the chart with some settings. A search generates no keys."""
        return replace(self.defaults.call, settings=settings, emptied=self._emptied if is_search else frozenset())

    def record(self, settings: Settings, result: programs.ToolResult) -> None:
        """Take note of what helm has printed. Only the unchanged chart can give a finding or an error."""
        has_finding = any(self._read(*output).findings for output in self._list_pod_outputs(result))
        if self._emptied and (has_finding or result.error):
            [result] = run_templates([self.build_call(settings)], may_blame_helm=False)
        if result.error:
            self._retries += _list_retries(settings, result.error)
        for source, text in self._list_pod_outputs(result):
            reading = self._read(source, text)
            self._printed.setdefault(source, []).append(text)
            if reading.is_complete:
                self._evaluated.setdefault(source, []).append(text)
            for identity, finding in reading.findings.items():
                if identity not in self._found or len(settings) < len(self._found[identity][0]):
                    self._found[identity] = (settings, finding)

    def _list_pod_outputs(self, result: programs.ToolResult) -> Iterator[tuple[str, str]]:
        for source, text in helm.merge_versions({(): result.output}):
            is_new = source in self._sources and text not in self.defaults.by_source.get(source, ())
            if is_new and self._sources[source].pod_documents:
                yield source, text

    def _read(self, source: str, text: str) -> _Reading:
        if (source, text) in self._readings:
            return self._readings[source, text]
        namespace = self.defaults.call.namespace
        findings = {}
        is_complete = True
        has_block = False
        for item in read(text, ""):
            workloads = list_workloads(item)
            if not workloads and (not isinstance(item, Item) or mentions_pods(item.value)):
                is_complete = False
            for workload in workloads:
                has_block = has_block or "resources" in workload.spec
                if namespace and get_namespace(workload.item.value) not in (None, namespace):
                    continue
                if finding := diagnose_if_suspect(workload):
                    findings[_Identity(source, finding.kind, finding.name)] = finding
        self._readings[source, text] = _Reading(findings, is_complete, has_block)
        return self._readings[source, text]

    def _list_disabled(self, outputs: Outputs) -> list[Template]:
        return [entry for entry in self.defaults.list_disabled(outputs) if entry.source in self._sources]

    def list_unreached(self) -> set[Location]:
        """Return the templates that may contain a pod that no rendering has shown."""
        return {entry.location for entry in self._list_disabled(self._evaluated)}

    def _has_shown_block(self, source: str) -> bool:
        return any(self._read(source, text).has_block for text in self._printed.get(source, ()))

    def conclude(self, known: Sequence[ScanDiagnosis], exclusions: Exclusions) -> list[ScanDiagnosis | Unjudged]:
        """Return the possible findings that the diagnoses of the default output lack, and what remains open."""
        reported = [entry for entry in known if entry.affected is not False or entry.after_upgrade]
        seen = {_Identity(entry.template, entry.kind, entry.name) for entry in known if entry.reason == EMPTY_BLOCK}
        settled = {_Identity(entry.template, entry.kind, entry.name) for entry in reported}
        findings = []
        reduced: list[Settings] = []
        for identity, (settings, finding) in self._found.items():
            if identity in settled or (identity in seen and not finding.affected):
                continue
            reduced.append(self._reduce(identity, settings, reduced[-1:]))
            findings.append(self._describe(identity, finding, reduced[-1]))
        return [*findings, *self._check_lines([*reported, *findings], exclusions)]

    def _reduce(self, identity: _Identity, settings: Settings, earlier: Sequence[Settings]) -> Settings:
        """Leave out ever smaller groups of settings, for as long as helm prints the same finding."""
        for candidate in earlier:
            if len(candidate) < len(settings) and self._reproduces(identity, candidate):
                settings = candidate
        text = self._sources[identity.source].text
        named = tuple(setting for setting in settings if setting.partition("=")[0] in text)
        groups = deque([tuple(setting for setting in settings if setting not in named), named])
        while groups:
            group = groups.popleft()
            rest = tuple(setting for setting in settings if setting not in group)
            if group and rest and self._reproduces(identity, rest):
                settings = rest
            elif len(group) > 1:
                middle = len(group) // 2
                groups += [group[:middle], group[middle:]]
        return settings

    def _reproduces(self, identity: _Identity, settings: Settings) -> bool:
        if self._reductions == MAX_REDUCTIONS:
            return False
        self._reductions += 1
        [result] = run_templates([self.build_call(settings)], may_blame_helm=False)
        texts = dict(helm.merge_versions({(): result.output}))
        finding = self._read(identity.source, texts.get(identity.source, "")).findings.get(identity)
        return finding is not None and finding.affected == self._found[identity][1].affected

    def _describe(self, identity: _Identity, finding: ScanDiagnosis, settings: Settings) -> ScanDiagnosis:
        note = f"helm renders it with --set {shlex.quote(','.join(settings))}"
        if not finding.affected:
            note += ", and any request then makes it affected"
            finding = mark_possible(finding, note, None)
        finding = place_finding(finding, self._sources[identity.source], self.defaults)
        return replace(finding, affected=None, note=self._add_advice(note))

    def _check_lines(
        self, findings: Sequence[ScanDiagnosis], exclusions: Exclusions
    ) -> Iterator[ScanDiagnosis | Unjudged]:
        """Yield the suspicious blocks that no rendering has shown, as possible findings or as not evaluated."""
        unreached = self.list_unreached()
        located = {line for finding in findings for line in (finding.location, *finding.sources)}
        untraced = {finding.template for finding in findings if not finding.sources}
        manifests = {entry.location: name for name, entry in self.defaults.templates.items()}
        for location, block, diagnosis in diagnose_chart(self.defaults.chart):
            # Any template may include a file that has no output of its own.
            sources = {manifests[location]} if location in manifests else set(self._sources)
            if (
                diagnosis.location in located
                or not self._sources.keys() >= sources
                or is_excluded(location, exclusions)
            ):
                continue
            if (location in unreached or block.is_literal) and untraced.isdisjoint(sources):
                note = f"{diagnosis.note}, but none of the values that the lab tried render it"
                yield replace(diagnosis, note=self._add_advice(note))
            elif location not in unreached and not any(map(self._has_shown_block, sources)):
                yield Unjudged(Gap.BLOCK, location.name, title=location.member, command=self._format_scan())

    def _add_advice(self, note: str) -> str:
        return printable(f"{note}; for a definite answer: {self._format_scan()}")

    def _format_scan(self) -> str:
        return f"lab scan --helm {quote_argument(self.defaults.chart.location.file)} -f VALUES.yaml"


def try_all(charts: Sequence[OtherValues]) -> None:
    """Render charts in rounds, until none has values left to try."""
    while trials := [(chart, settings) for chart in charts for settings in chart.plan()]:
        calls = [chart.build_call(settings, is_search=True) for chart, settings in trials]
        results = run_templates(calls, may_blame_helm=False)
        for (chart, settings), result in zip(trials, results, strict=True):
            chart.record(settings, result)
        charts = list(dict.fromkeys(chart for chart, _ in trials))


def _list_retries(settings: Settings, error: str) -> list[Settings]:
    """Return refused settings without those that the error names by their last two keys, or else their halves."""
    names = [".".join(setting.partition("=")[0].split(".")[-2:]) for setting in settings]
    rest = tuple(setting for setting, name in zip(settings, names, strict=True) if name not in error)
    if 0 < len(rest) < len(settings):
        return [rest]
    middle = len(settings) // 2
    return [settings[:middle], settings[middle:]]


def place_finding(finding: ScanDiagnosis, template: Template, output: ChartOutput) -> ScanDiagnosis:
    """Return a finding in helm's output with the line of the template that has caused it, if that is known."""
    location = template.location
    finding = replace(finding, file=location.name, line=None, member=location.member, template=template.source)
    finding = locate_in_chart(finding, output)
    return replace(finding, **finding.sources[0]._asdict()) if finding.sources else finding


def diagnose_if_suspect(workload: Workload) -> ScanDiagnosis | None:
    """Return a diagnosis if the pod is affected, or would be with a request. The API server rejects an invalid one."""
    with suppress(ParseError):
        diagnosis = diagnose(workload)
        if diagnosis and (diagnosis.affected or lacks_only_requests(diagnosis)):
            return diagnosis
    return None
