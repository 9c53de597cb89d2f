"""The answer to a scan: a sentence, an exit code, and what is affected by cause."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from lab.core.model import EXIT_FALSIFIED, EXIT_OK, EXIT_USAGE, JSON
from lab.core.texts import printable, shown_name
from lab.manifest.read import Problem
from lab.rules.cgroups import BEST_EFFORT
from lab.rules.qos import behaviour_of
from lab.scan.advice import RECREATE, ROLLED, RUNNER_UPGRADE
from lab.scan.diagnosis import EMPTY_BLOCK, RUNNER_CONFIG, TEMPLATE, Diagnosis
from lab.scan.producers import RUNNER

Line = tuple[str, str]
"""A line for people with its style: affected, possible, fine, fix or plain."""


@dataclass
class Cause:
    """Diagnoses that one change fixes: the pods of an owner in a cluster, one place in a file."""

    name: str
    diagnoses: list[Diagnosis] = field(default_factory=list)

    @property
    def place(self) -> str:
        """``3 pods`` or ``template`` in a cluster, else file and line."""
        if pods := sum(diagnosis.stored is not None for diagnosis in self.diagnoses):
            return count(pods, "pod")
        if self.diagnoses[0].file != "cluster":
            return self.diagnoses[0].where
        return "configuration" if self.diagnoses[0].reason == RUNNER_CONFIG else "template"

    @property
    def title(self) -> str:
        """Its name; for a GitLab Runner in a cluster that of its configuration, which is what can be changed."""
        found = self.diagnoses if self.diagnoses[0].file == "cluster" else ()
        titles = list(dict.fromkeys(title(each) for each in found if each.reason == RUNNER_CONFIG))
        return f"{titles[0]}{f' and {len(titles) - 1} more' * (len(titles) > 1)}" if titles else self.name

    @property
    def should_be(self) -> str:
        """The right class, where a pod spec tells it."""
        first = self.diagnoses[0]
        classes = sorted({diagnosis.right for diagnosis in self.diagnoses if diagnosis.right})
        return f"should be {' or '.join(classes)}" if classes and (first.affected or first.after_upgrade) else ""

    @property
    def fixes(self) -> tuple[str, ...]:
        """The fixes that suit all: of a runner that must not be patched, else of a running pod, if there is one."""
        for diagnosis in self.diagnoses:
            if diagnosis.reason == RUNNER_CONFIG and RUNNER_UPGRADE in diagnosis.fixes:
                return diagnosis.fixes
        return max(self.diagnoses, key=lambda diagnosis: diagnosis.stored is not None).fixes

    @property
    def restarts(self) -> tuple[str, str] | None:
        """Namespace and name for ``kubectl rollout restart``, where that is the fix."""
        first = self.diagnoses[0]
        kind, _, name = first.owners[-1].partition("/") if first.owners else ("", "", "")
        if kind not in ROLLED or self.fixes != (RECREATE,):
            return None
        return first.namespace or "default", f"{kind.lower()}/{name}"

    def texts(self, name: str) -> list[str]:
        """Different texts of the diagnoses under ``effects``, ``no_help`` or ``note``, the most frequent first."""
        values = (getattr(diagnosis, name) for diagnosis in self.diagnoses)
        texts = Counter(text for value in values for text in ([value] if isinstance(value, str) else value) if text)
        return [text for text, _ in texts.most_common()]

    def as_json(self) -> JSON:
        """Plain form: what the diagnoses have in common once, then the diagnoses."""
        return {
            "cause": self.name,
            "producer": str(self.diagnoses[0].producer or "") or None,
            "fixes": list(self.fixes),
            "effects": self.texts("effects"),
            "does_not_help": self.texts("no_help"),
            "findings": [diagnosis.as_json() for diagnosis in self.diagnoses],
        }


@dataclass
class Report:
    """What a scan came to.

    ``files`` counts texts that were read, ``objects`` what they and a cluster hold, ``other_namespaces`` objects that
    ``--namespace`` leaves out, ``pods`` live pods and ``specs`` other pod specs. ``minor`` is the version that runs, 36
    for 1.36. ``flags`` lead kubectl to the cluster that was scanned, ``cured`` says that it has the policy of ``lab
    cure``.
    """

    diagnoses: list[Diagnosis] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)
    files: int = 0
    objects: int = 0
    other_namespaces: int = 0
    pods: int = 0
    specs: int = 0
    runners: int = 0
    minor: int | None = None
    namespace: str | None = None
    live: bool = False
    cured: bool = False
    flags: tuple[str, ...] = ()

    @property
    def hits(self) -> list[Diagnosis]:
        """What is affected or possibly so."""
        return [diagnosis for diagnosis in self.diagnoses if diagnosis.affected is not False]

    @property
    def later_hits(self) -> list[Diagnosis]:
        """What an upgrade to 1.34 will affect."""
        return [diagnosis for diagnosis in self.diagnoses if diagnosis.after_upgrade]

    @property
    def warnings(self) -> list[Diagnosis]:
        """The diagnoses that have a warning."""
        return [diagnosis for diagnosis in self.diagnoses if diagnosis.warning]

    @property
    def is_incomplete(self) -> bool:
        """Whether something that could not be read may be affected."""
        return any(not problem.harmless for problem in self.problems)

    @property
    def found_nothing(self) -> bool:
        """Whether there was nothing to read: no file, an empty cluster, or no object in the namespace."""
        return not self.objects and (not self.files or bool(self.other_namespaces))

    @property
    def exit_code(self) -> int:
        """2 if something could not be read or nothing was, else 1 if something is affected or possibly so, else 0."""
        if self.is_incomplete or self.found_nothing:
            return EXIT_USAGE
        return EXIT_FALSIFIED if self.hits else EXIT_OK

    def causes(self, diagnoses: Sequence[Diagnosis]) -> list[Cause]:
        """Diagnoses by cause, the largest first."""
        found: dict[tuple[str, ...], Cause] = {}
        for diagnosis in diagnoses:
            name = _cause(diagnosis)
            place = "" if diagnosis.file == "cluster" else f"{diagnosis.where} {diagnosis.path}"
            found.setdefault((name, place, str(diagnosis.affected)), Cause(name)).diagnoses.append(diagnosis)
        return sorted(found.values(), key=lambda cause: -len(cause.diagnoses))

    def headline(self) -> Line:
        """The answer in a sentence."""
        affected = [diagnosis for diagnosis in self.hits if diagnosis.affected]
        running = [diagnosis for diagnosis in affected if diagnosis.stored_wrong]
        if running:
            verb = "runs" if len(running) == 1 else "run"
            part = f"{len(running)} of {count(self.pods, 'pod')} {verb} {_fate(running, len(running))}"
            return f"AFFECTED: {part}.", "affected"
        if affected:
            where = self._share_of(affected) or f"{count(len(affected), 'pod')} when replaced"
            return f"AFFECTED: on Kubernetes 1.34 to 1.36 pods run {_fate(affected)} ({where}).", "affected"
        if self.hits:
            return f"POSSIBLY AFFECTED: {count(len(self.hits), 'place')} to check.", "possible"
        if self.found_nothing:
            return f"NOTHING READ: {self._why_nothing()}.", "affected"
        totals = (self.pods, "pod"), (self.specs, "pod spec"), (self.runners, "GitLab Runner configuration")
        seen = [count(total, noun) for total, noun in totals if total]
        place = count(self.objects, "object") if self.objects else count(self.files, "file")
        text = f"{' and '.join(seen) or 'no pod spec'} in {place}"
        if self.is_incomplete:
            return f"INCOMPLETE: nothing affected in what could be read ({text}).", "possible"
        if later := self.later_hits:
            verb = "may run" if all(diagnosis.depends for diagnosis in later) else "run"
            return (
                f"Not affected on Kubernetes 1.{self.minor}. After an upgrade to 1.34, 1.35 or 1.36 new pods {verb} "
                f"{_fate(later)} ({self._share_of(later)}).", "possible",
            )  # fmt: skip
        if self.warnings:
            return (
                f"WARNING: a patch deletes the pod-level resources of jobs ({self._share_of(self.warnings)}).",
                "possible",
            )
        if not self.objects:
            return f"Nothing to judge: no Kubernetes object in {place}.", "plain"
        if not seen:
            return f"Nothing to judge: {text}. For a chart: lab scan --helm CHART -f values.yaml", "plain"
        return f"Not affected: {text}.", "fine"

    def cure(self) -> tuple[str, str] | None:
        """What ``lab cure`` does for these pods without a change to them, and its command; None if it does nothing."""
        blocks = (EMPTY_BLOCK, TEMPLATE, RUNNER_CONFIG)
        if self.cured or self.minor not in (None, 34, 35, 36) or not any(each.reason in blocks for each in self.hits):
            return None
        version = [] if self.live or self.minor is None else [f"--cluster-version=1.{self.minor}"]
        command = f"{shlex.join(['lab', 'cure', *self.flags, *version])} | {self.kubectl('apply', '-f', '-')}"
        if self.minor in (34, 35):
            return f"Kubernetes 1.{self.minor} can warn of every new one:", command
        if self.live:
            return "Or by a policy that removes the empty `resources` from every new pod of this cluster:", command
        if self.minor is None:
            return (
                "Or leave the files alone: on 1.36 this policy removes the line from every new pod (on 1.34 and 1.35 "
                "it only warns):", command,
            )  # fmt: skip
        return "Or leave the files alone: this policy removes the line from every new pod:", command

    def kubectl(self, *words: str) -> str:
        """A command for the cluster that was scanned, ready to paste."""
        return shlex.join(["kubectl", *self.flags, *words])

    def as_json(self) -> JSON:
        """Plain form for ``-o json``. ``findings`` and ``possible`` are what the first release had."""
        possible = sum(diagnosis.affected is None for diagnosis in self.diagnoses)
        return {
            "answer": self.headline()[0],
            "cluster_version": None if self.minor is None else f"1.{self.minor}",
            "objects": self.objects,
            "pods": self.pods,
            "pod_specs": self.specs,
            "affected": sum(diagnosis.affected is True for diagnosis in self.diagnoses),
            "possibly_affected": possible,
            "possible": possible,
            "affected_after_upgrade": len(self.later_hits),
            "causes": [cause.as_json() for cause in self.causes(self.diagnoses)],
            "findings": [self._flat(diagnosis) for diagnosis in self.diagnoses],
            "problems": [
                {"file": shown_name(each.file), "line": each.line, "text": printable(each.text)}
                for each in self.problems
            ],
        }

    def _flat(self, diagnosis: Diagnosis) -> JSON:
        """A finding with all that belongs to it."""
        producer = diagnosis.producer
        today = None if self.minor is None else diagnosis.classes.get(behaviour_of(self.minor, {}).label)
        return diagnosis.as_json() | {
            "affected": {True: "yes", False: "no", None: "possible"}[diagnosis.affected],
            "apiVersion": diagnosis.api_version,
            "today": today,
            "stored_wrong": None if diagnosis.stored is None else diagnosis.stored_wrong,
            "producer": producer and {"name": producer.name, "detail": producer.detail, "fix": producer.where},
            "loses": list(diagnosis.effects),
            "fixes": list(diagnosis.fixes),
            "does_not_help": list(diagnosis.no_help),
        }

    def _share_of(self, diagnoses: Sequence[Diagnosis]) -> str:
        """``1 of 3 pod specs, 1 of 1 GitLab Runner configuration``; empty for pods alone."""
        runners = sum(diagnosis.reason == RUNNER_CONFIG for diagnosis in diagnoses)
        templates = sum(diagnosis.reason == TEMPLATE for diagnosis in diagnoses)
        specs = sum(diagnosis.stored is None for diagnosis in diagnoses) - runners - templates
        kinds = (
            (specs, self.specs, "pod spec"),
            (runners, self.runners, "GitLab Runner configuration"),
            (templates, templates, "template"),
        )
        return ", ".join(f"{number} of {count(total, noun)}" for number, total, noun in kinds if number)

    def _why_nothing(self) -> str:
        if self.problems:
            return "see the errors"
        if self.other_namespaces:
            return f"none of {count(self.other_namespaces, 'object')} is in namespace {self.namespace}"
        if self.live:
            return f"no pod and no workload in {f'namespace {self.namespace}' if self.namespace else 'the cluster'}"
        return "no YAML, JSON or TOML file was found"


def count(number: int, noun: str) -> str:
    """``1 pod`` or ``2 pods``."""
    return f"{number} {noun}{'' if number == 1 else 's'}"


def title(diagnosis: Diagnosis) -> str:
    """``Deployment web, namespace team``, as far as it is known."""
    kind = str(diagnosis.producer) if diagnosis.reason == RUNNER_CONFIG else diagnosis.kind
    name = " ".join(part for part in (kind, diagnosis.name) if part) or diagnosis.reason
    if diagnosis.inside and diagnosis.file == "cluster":
        name += f" in {diagnosis.inside}"
    return ", ".join([name, *([f"namespace {diagnosis.namespace}"] if diagnosis.namespace else [])])


def _cause(diagnosis: Diagnosis) -> str:
    """What is to be changed: a runner, or the topmost owner of a live pod; else the object itself."""
    if diagnosis.file != "cluster":
        return title(diagnosis)
    if diagnosis.producer_name == RUNNER:
        return f"{diagnosis.producer}, namespace {diagnosis.namespace}"
    if diagnosis.owners:
        return f"{diagnosis.owners[-1].replace('/', ' ')}, namespace {diagnosis.namespace}"
    return title(diagnosis)


def _fate(diagnoses: Sequence[Diagnosis], pods: int = 2) -> str:
    """What becomes of these pods."""
    if {diagnosis.wrong for diagnosis in diagnoses} == {BEST_EFFORT}:
        return f"as BestEffort although {'it requests' if pods == 1 else 'they request'} CPU or memory"
    return "with the wrong QoS class"
