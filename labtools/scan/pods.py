"""Diagnose the pod specs and runners of a scan, with the LimitRanges that reach them."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import zip_longest
from typing import Any

from lab.core.model import ParseError
from lab.core.texts import printable
from lab.manifest.read import (
    format_path,
)
from lab.manifest.workloads import Object, Workload
from labtools.pods.finder import PodFinder
from labtools.pods.quantities import fill_placeholders, find_invalid_quantity
from labtools.scan.answer import Report
from labtools.scan.candidates import LimitRangeTrial, Trials, qualify
from labtools.scan.diagnosis import ScanDiagnosis, adjust_to_cluster, diagnose, format_title
from labtools.scan.facts import is_running
from labtools.scan.gitlab.context import RunnerContext
from labtools.unjudged.gaps import Gap, Unjudged

_CERTAINTY = {False: 0, None: 1, True: 2}


class PodDiagnoses:
    """Collects diagnoses in input order, and counts the pod specs in a report."""

    def __init__(self, finder: PodFinder, report: Report) -> None:
        self._finder = finder
        self._report = report
        self.gitlab = RunnerContext()
        self.cluster_ranges: dict[str, list[Object]] = {}
        self.places: set[tuple[str, str | None]] = set()
        """The file and namespace of all pod specs."""
        self.count = 0
        self._trials = Trials(finder.scopes)
        self._results: list[ScanDiagnosis | Workload] = []
        """A workload waits for the LimitRanges that may come later in the input."""

    def finish(self) -> list[ScanDiagnosis]:
        """Return all diagnoses, once the whole input was read."""
        for diagnosis in self._diagnose_runners():
            self.add(diagnosis)
        self.resolve()
        return [entry for entry in self._results if isinstance(entry, ScanDiagnosis)]

    def add_workload(self, workload: Workload, namespace: str | None, **options: Any) -> None:
        """Diagnose a pod spec, or keep it until all LimitRanges are known."""
        self.gitlab.observe(workload, namespace)
        self.count += 1
        self.places.add((workload.item.file, namespace))
        if workload.spec.get("resources") is not None and not options and not workload.is_stored:
            self._results.append(workload)
        elif diagnosis := self._diagnose(workload, **options):
            self._results.append(diagnosis)

    def resolve(self) -> None:
        """Diagnose the waiting workloads with the LimitRanges read so far."""
        # Taking the entries out one by one frees each workload as soon as it is diagnosed.
        entries = self._results[::-1]
        self._results = []
        while entries:
            entry = entries.pop()
            if not isinstance(entry, Workload):
                self._results.append(entry)
            elif diagnosis := self._diagnose_placed(entry):
                self._results.append(diagnosis)

    def _diagnose_placed(self, workload: Workload) -> ScanDiagnosis | None:
        """Diagnose a workload with the LimitRanges that reach it, and then with those that might."""
        placements = self._finder.place(workload.item.file, workload.namespace)
        variants = [replace(workload, context=entry.context, placed_in=entry.namespace) for entry in placements]
        chosen = _select_affected(variants or [workload])
        diagnosis = self._diagnose(chosen)
        if diagnosis is None:
            return None
        if diagnosis.affected and diagnosis.defaults:
            warnings = self._finder.scopes.describe_spread(chosen.item.file, chosen.namespace, chosen.context)
            return replace(diagnosis, warning=printable("; ".join(warning.text for warning in warnings)))
        if diagnosis.affected is not False or diagnosis.after_upgrade:
            return diagnosis
        for variant in variants:
            if possible := self._trials.diagnose(variant, self._report.minor):
                return possible
        return diagnosis

    def _diagnose_runners(self) -> list[ScanDiagnosis]:
        """Diagnose the runners with the LimitRanges that reach their jobs, and then with those that might."""
        places = [(runner.file, runner.job_namespace) for runner in self.gitlab.runners]
        ranges = {place: self._find_limit_ranges(*place) for place in places}
        diagnoses = list(self.gitlab.diagnose(ranges, self._report.namespace))
        trials = {place: self._list_runner_trials(*place) for place in places}
        decided: dict[int, ScanDiagnosis] = {}
        for row in zip_longest(*trials.values()):
            current = dict(zip(trials, row, strict=True))
            extended = {place: [*ranges[place], *trial.limit_ranges] for place, trial in current.items() if trial}
            results = self.gitlab.diagnose(ranges | extended, self._report.namespace)
            for index, result in enumerate(results):
                trial = current[places[index]]
                if trial and _CERTAINTY[result.affected] > _CERTAINTY[diagnoses[index].affected]:
                    decided.setdefault(index, qualify(result, trial))
        return [decided.get(index, diagnosis) for index, diagnosis in enumerate(diagnoses)]

    def _list_runner_trials(self, file: str, namespace: str | None) -> list[LimitRangeTrial]:
        placements = self._finder.place(file, namespace)
        return self._trials.select(file, placements[0].namespace) if placements else []

    def _find_limit_ranges(self, file: str, namespace: str | None) -> list[Object]:
        limit_ranges: list[Object] = []
        placements = self._finder.place(file, namespace)
        if placements:
            limit_ranges += [obj for obj in placements[0].context if obj["kind"] == "LimitRange"]
        limit_ranges += self.cluster_ranges.get(str(namespace), ())
        return limit_ranges

    def _diagnose(self, workload: Workload, **options: Any) -> ScanDiagnosis | None:
        item = workload.item
        try:
            diagnosis = diagnose(workload, minor=self._report.minor, cured=self._report.cured, **options)
        except ParseError as error:
            spec: Any = workload.spec
            if fill_placeholders(spec):
                # The filled-in quantities give the right class, but they cannot show that a pod is rejected.
                diagnosis = self._diagnose(workload, **options)
                return diagnosis and replace(diagnosis, warning="")
            if workload.context:
                # If the pod spec can be read alone, the error is in a LimitRange.
                if diagnosis := self._diagnose(replace(workload, context=()), **options):
                    self._report.account.add_error(item.file, item.line(), f"LimitRange: {error}")
                return diagnosis
            self._report.account.add(_describe_invalid_spec(workload, error))
            return None
        if "status" in workload.owner and is_running(workload, live="live" in options):
            self._report.pods += 1
        else:
            self._report.specs += 1
        return diagnosis

    def add(self, diagnosis: ScanDiagnosis) -> None:
        cured = self._report.cured and diagnosis.file == "cluster"
        self._results.append(adjust_to_cluster(diagnosis, self._report.minor, cured=cured))


def _describe_invalid_spec(workload: Workload, error: ParseError) -> Unjudged:
    spec: Any = workload.spec
    path = workload.path
    cause = f"invalid pod spec: {error}"
    if invalid := find_invalid_quantity(spec):
        quantity_path, quantity = invalid
        path = (*path, *quantity_path)
        cause = f"{format_path(path)} is not a Kubernetes quantity: {quantity!r}"
    title = format_title({**workload.owner, "kind": workload.kind}) or "a pod spec"
    return Unjudged(Gap.UNREADABLE, workload.item.file, error=f"{title}: {cause}", line=workload.item.line(path))


def _select_affected(variants: Sequence[Workload]) -> Workload:
    """Of the placements of a workload, return one in which it is affected, or else the last."""
    for variant in variants[:-1]:
        with suppress(ParseError):
            diagnosis = diagnose(variant)
            if diagnosis and diagnosis.affected:
                return variant
    return variants[-1]
