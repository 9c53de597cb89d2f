"""The result of a scan: its headline, exit code, and diagnoses grouped by cause."""

import shlex
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from lab.core.formatting import count
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, EXIT_UNKNOWN, EXIT_USAGE, JSON
from lab.core.texts import format_file_name, printable
from lab.rules.cgroups import BEST_EFFORT
from labtools.admission.versions import LAST_CHECKED, explain_unchecked, list_unchecked
from labtools.scan.advice import RECREATE, ROLLOUT_KINDS, RUNNER_FIXES, RUNNER_PATCH, needs_runner_upgrade
from labtools.scan.diagnosis import RUNNER_CONFIG, TEMPLATE, ScanDiagnosis, SourceLine
from labtools.scan.facts import EMPTY_BLOCK, select_column
from labtools.scan.producers import RUNNER
from labtools.unjudged.account import InputAccount
from labtools.unjudged.gaps import Gap, Unjudged
from labtools.unjudged.unevaluated import describe_unevaluated, format_count

Line = tuple[str, str]
"""A line of output and its style: affected, possible, fine, fix or plain."""


@dataclass
class Culprit:
    """Diagnoses that one change fixes: the pods of one owner in a cluster, or one location in a file."""

    name: str
    diagnoses: list[ScanDiagnosis] = field(default_factory=list)
    source: SourceLine | None = None
    """The line to fix, if the diagnoses are about rendered output."""

    @property
    def overlays(self) -> list[str]:
        """The kustomizations whose output has the line to fix."""
        names = [diagnosis.overlay for diagnosis in self.diagnoses if diagnosis.overlay]
        return list(dict.fromkeys(names)) if self.source else []

    @property
    def place(self) -> str:
        """File and line of a single diagnosis, else ``3 pods`` or ``template``."""
        if self.source:
            return str(self.source)
        pods = sum(diagnosis.stored is not None for diagnosis in self.diagnoses)
        if pods < 2 and self.diagnoses[0].file != "cluster":
            return self.diagnoses[0].where
        if pods:
            return count(pods, "pod")
        return "configuration" if self.diagnoses[0].reason == RUNNER_CONFIG else "template"

    @property
    def title(self) -> str:
        """The display name. For GitLab Runner in a cluster, it names the configuration to change."""
        if self.source:
            return _name_rendered(self.diagnoses)
        if self.diagnoses[0].file != "cluster":
            return self.name
        runners = [entry for entry in self.diagnoses if entry.reason == RUNNER_CONFIG]
        return _name_first(runners) if runners else self.name

    @property
    def should_be(self) -> str:
        """The correct class, if a pod spec determines it."""
        first = self.diagnoses[0]
        classes = sorted({diagnosis.right for diagnosis in self.diagnoses if diagnosis.right})
        if classes and (first.affected or first.after_upgrade):
            return f"should be {' or '.join(classes)}"
        return ""

    @property
    def fixes(self) -> tuple[str, ...]:
        """The shared fixes. A runner that must not be patched takes precedence, then a running pod."""
        runners = [diagnosis.fixes for diagnosis in self.diagnoses if diagnosis.reason == RUNNER_CONFIG]
        for fixes in runners:
            if fixes and RUNNER_PATCH not in fixes:
                return fixes
        fixes = max(self.diagnoses, key=lambda diagnosis: diagnosis.stored is not None).fixes
        if RUNNER_FIXES in runners and needs_runner_upgrade(fixes):
            # The configuration shows what its job pods cannot: that the patch is safe.
            return RUNNER_FIXES
        return fixes

    @property
    def restarts(self) -> tuple[str, str] | None:
        """Namespace and name for ``kubectl rollout restart``, where that is the fix."""
        first = self.diagnoses[0]
        if not first.owners:
            return None
        kind, _, name = first.owners[-1].partition("/")
        if kind not in ROLLOUT_KINDS or self.fixes != (RECREATE,):
            return None
        return first.namespace or "default", f"{kind.lower()}/{name}"

    def list_texts(self, name: str) -> list[str]:
        """Return the distinct values of ``effects``, ``no_help`` or ``note``, most frequent first."""
        counts: Counter[str] = Counter()
        for diagnosis in self.diagnoses:
            value = getattr(diagnosis, name)
            texts = [value] if isinstance(value, str) else value
            counts.update(filter(None, texts))
        return [text for text, _ in counts.most_common()]

    def as_json(self) -> JSON:
        return {
            "cause": self.name,
            "producer": str(self.diagnoses[0].producer or "") or None,
            "fixes": list(self.fixes),
            "effects": self.list_texts("effects"),
            "does_not_help": self.list_texts("no_help"),
            "findings": [diagnosis.as_json() for diagnosis in self.diagnoses],
        }


@dataclass
class Report:
    """The diagnoses, errors and counts of a scan.

    ``other_namespaces`` counts objects excluded by ``--namespace``, ``pods`` live pods, and ``specs`` other pod specs.
    ``flags`` select the cluster for kubectl. ``cured`` means that it has the policy of ``lab cure``.
    """

    diagnoses: list[ScanDiagnosis] = field(default_factory=list)
    account: InputAccount = field(default_factory=InputAccount)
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
    default_charts: int = 0
    """The number of charts that were rendered with only their default values."""
    unseen: Sequence[Unjudged] = ()
    """The gaps that keep the scan from passing; see :mod:`labtools.scan.unseen`."""

    @property
    def minors(self) -> list[int]:
        """The evaluated version, if it is known."""
        return [] if self.minor is None else [self.minor]

    @property
    def hits(self) -> list[ScanDiagnosis]:
        """The diagnoses that are affected or possibly affected."""
        return [diagnosis for diagnosis in self.diagnoses if diagnosis.affected is not False]

    @property
    def later_hits(self) -> list[ScanDiagnosis]:
        """The diagnoses that an upgrade to 1.34 will affect."""
        return [diagnosis for diagnosis in self.diagnoses if diagnosis.after_upgrade]

    @property
    def warnings(self) -> list[ScanDiagnosis]:
        return [diagnosis for diagnosis in self.diagnoses if diagnosis.warning]

    @property
    def found_nothing(self) -> bool:
        """Whether there was nothing to read: no file, an empty cluster, or no object in the namespace."""
        is_empty = not (self.objects or self.diagnoses or self.account.select(Gap.LINK))
        return is_empty and (not self.files or bool(self.other_namespaces))

    @property
    def exit_code(self) -> int:
        """2 for unreadable or missing input, 1 if anything is or may be affected, 3 if that is unknown, or 0."""
        if self.account.has_errors or self.found_nothing:
            return EXIT_USAGE
        if self.hits:
            return EXIT_FALSIFIED
        return EXIT_UNKNOWN if self.unseen else EXIT_OK

    def group_by_cause(self, diagnoses: Sequence[ScanDiagnosis]) -> list[Culprit]:
        """Group diagnoses by cause, largest group first."""
        return sorted(list_causes(diagnoses), key=lambda cause: -len(cause.diagnoses))

    def format_headline(self) -> str:
        """Summarize the result. Without a finding, that includes what was not evaluated."""
        text, _ = self.summarize()
        if self.hits or not self.account.unevaluated:
            return text
        return f"{text} {format_count(self.account.unevaluated)}"

    def summarize(self) -> Line:
        """Return the answer, qualified if the version is newer than the rules, and its style."""
        text, style = self._summarize_findings()
        if caveat := explain_unchecked(self.minors):
            return f"{text} Note that {caveat}.", "possible" if style == "fine" else style
        return text, style

    def _summarize_findings(self) -> Line:
        affected = [diagnosis for diagnosis in self.hits if diagnosis.affected]
        running = [diagnosis for diagnosis in affected if diagnosis.stored_wrong]
        if running:
            verb = "runs" if len(running) == 1 else "run"
            share = f"{len(running)} of {count(self.pods, 'pod')}"
            return f"AFFECTED: {share} {verb} {_describe(running, len(running))}.", "affected"
        if affected:
            where = self._format_share(affected) or f"{count(len(affected), 'pod')} when replaced"
            return f"AFFECTED: on Kubernetes 1.34 to 1.36 pods run {_describe(affected)} ({where}).", "affected"
        if self.hits:
            return f"POSSIBLY AFFECTED: {count(len(self.hits), 'place')} to check.", "possible"
        if self.found_nothing:
            return f"NOTHING READ: {self._explain_empty()}.", "affected"
        return self._summarize_without_hits()

    def _summarize_without_hits(self) -> Line:
        totals = (
            (self.pods, "pod"),
            (self.specs, "pod spec"),
            (self.runners, "GitLab Runner configuration"),
        )
        counts = [count(total, noun) for total, noun in totals if total]
        evaluated = " and ".join(counts) or "no pod spec"
        place = count(self.objects, "object") if self.objects else count(self.files, "file")
        text = f"{evaluated} in {place}"
        if self.default_charts:
            text += f", with only the default values of {count(self.default_charts, 'chart')}"
        if self.account.has_errors:
            return f"INCOMPLETE: nothing is affected in the readable input ({text}).", "possible"
        if self.later_hits:
            return self._describe_upgrade(), "possible"
        if self.warnings:
            share = self._format_share(self.warnings)
            if all(diagnosis.reason == RUNNER_CONFIG for diagnosis in self.warnings):
                return f"WARNING: job pods are rejected or lose their pod-level resources ({share}).", "possible"
            return f"WARNING: pods are rejected ({share}).", "possible"
        good_news = "Not affected"
        if list_unchecked(self.minors):
            good_news += f" by the rules of 1.{LAST_CHECKED}"
        if self.account.unevaluated and counts:
            return f"{good_news} in what was evaluated: {text}.", "possible"
        if self.account.unevaluated:
            return f"Cannot tell: {text}.", "possible"
        if not (self.objects or counts):
            return f"Nothing to check: no Kubernetes object in {place}.", "plain"
        if not counts:
            return f"Nothing to check: {text}. For a chart: lab scan --helm CHART -f values.yaml", "plain"
        return f"{good_news}: {text}.", "possible" if self.account.select(Gap.VALUES_UNUSED) else "fine"

    def _describe_upgrade(self) -> str:
        later = self.later_hits
        verb = "may run" if all(diagnosis.depends for diagnosis in later) else "run"
        share = self._format_share(later) or count(len(later), "pod")
        return (
            f"Not affected on Kubernetes 1.{self.minor}. "
            f"After an upgrade to 1.34, 1.35 or 1.36 new pods {verb} {_describe(later)} ({share})."
        )

    def suggest_cure(self) -> tuple[str, str] | None:
        """Return a description and the command line of ``lab cure``, or None if it would not help."""
        # Templates and runners have no classes, unless the runner sets pod-level values.
        helps = any(hit.reason == EMPTY_BLOCK or not hit.classes for hit in self.hits)
        if self.cured or self.minor not in (None, 34, 35, 36) or not helps:
            return None
        args = ["lab", "cure", *self.flags]
        if not self.live and self.minor is not None:
            args.append(f"--cluster-version=1.{self.minor}")
        apply = self.format_kubectl("apply", "-f", "-")
        command = f"{shlex.join(args)} | {apply}"
        if self.minor in (34, 35):
            return f"Kubernetes 1.{self.minor} can warn about each new affected pod:", command
        if self.live:
            return "Or apply a policy that removes the empty `resources` from every new pod of this cluster:", command
        policy = "this policy removes the line from every new pod"
        if self.minor is None:
            policy = f"on 1.36 {policy} (on 1.34 and 1.35 it only warns)"
        return f"Or leave the files alone: {policy}:", command

    def format_kubectl(self, *args: str) -> str:
        """Return a kubectl command line for the scanned cluster."""
        return shlex.join(["kubectl", *self.flags, *args])

    def as_json(self) -> JSON:
        """Return the output of ``-o json``."""
        possible = sum(diagnosis.affected is None for diagnosis in self.diagnoses)
        return {
            "answer": self.format_headline(),
            "cluster_version": None if self.minor is None else f"1.{self.minor}",
            "unchecked_versions": list_unchecked(self.minors),
            "objects": self.objects,
            "pods": self.pods,
            "pod_specs": self.specs,
            "affected": sum(diagnosis.affected is True for diagnosis in self.diagnoses),
            "possibly_affected": possible,
            "possible": possible,
            "affected_after_upgrade": len(self.later_hits),
            "causes": [cause.as_json() for cause in self.group_by_cause(self.diagnoses)],
            "findings": [self._flatten(diagnosis) for diagnosis in self.diagnoses],
            "problems": [
                {"file": format_file_name(problem.file), "line": problem.line, "text": printable(problem.error)}
                for problem in self.account.problems
            ],
            "unused_values": [
                {"file": entry.file, "command": entry.command} for entry in self.account.select(Gap.VALUES_UNUSED)
            ],
            "not_evaluated": list(map(describe_unevaluated, self.account.unevaluated)),
            **self.account.describe_omissions(),
        }

    def _flatten(self, diagnosis: ScanDiagnosis) -> JSON:
        producer = diagnosis.producer
        today = None
        if self.minor is not None:
            behaviour = select_column(self.minor)
            today = diagnosis.classes.get(behaviour.label)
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

    def _format_share(self, diagnoses: Sequence[ScanDiagnosis]) -> str:
        """Format counts such as ``1 of 3 pod specs``; return an empty string if there are only live pods."""
        runners = sum(diagnosis.reason == RUNNER_CONFIG for diagnosis in diagnoses)
        templates = sum(diagnosis.reason == TEMPLATE for diagnosis in diagnoses)
        specs = sum(diagnosis.stored is None for diagnosis in diagnoses) - runners - templates
        kinds = (
            (specs, self.specs, "pod spec"),
            (runners, self.runners, "GitLab Runner configuration"),
            (templates, templates, "template"),
        )
        return ", ".join(f"{number} of {count(total, noun)}" for number, total, noun in kinds if number)

    def _explain_empty(self) -> str:
        if self.account.problems:
            return "see the errors"
        if self.account.excluded and not self.files:
            return "--exclude leaves no YAML, JSON or TOML file"
        if self.other_namespaces:
            return f"none of {count(self.other_namespaces, 'object')} is in namespace {self.namespace}"
        if self.live:
            place = f"namespace {self.namespace}" if self.namespace else "the cluster"
            return f"no pod and no workload in {place}"
        return "no YAML, JSON or TOML file was found"


def list_causes(diagnoses: Sequence[ScanDiagnosis]) -> list[Culprit]:
    """Group diagnoses by cause, in their order. Those of one line to fix start with the most certain one."""
    groups: dict[object, Culprit] = {}
    for diagnosis in diagnoses:
        name = _name_cause(diagnosis)
        if not diagnosis.sources:
            place = diagnosis.file if _is_from_cluster(diagnosis) else f"{diagnosis.where} {diagnosis.path}"
            groups.setdefault((name, place, diagnosis.affected), Culprit(name)).diagnoses.append(diagnosis)
        for source in diagnosis.sources:
            key = (source, diagnosis.affected is False)
            groups.setdefault(key, Culprit(name, source=source)).diagnoses.append(diagnosis)
    for cause in groups.values():
        cause.diagnoses.sort(key=lambda diagnosis: not diagnosis.affected)
    return list(groups.values())


def _name_rendered(diagnoses: Sequence[ScanDiagnosis]) -> str:
    """Name the objects of one line. Overlays may give it different names and namespaces."""
    if len(set(map(format_subject, diagnoses))) == 1:
        return format_subject(diagnoses[0])
    return _name_first([replace(entry, namespace=None) for entry in diagnoses])


def _name_first(diagnoses: Sequence[ScanDiagnosis]) -> str:
    first, *others = dict.fromkeys(map(format_subject, diagnoses))
    return f"{first} and {len(others)} more" if others else first


def format_subject(diagnosis: ScanDiagnosis) -> str:
    """Return a title such as ``Deployment web, namespace team``."""
    kind = str(diagnosis.producer) if diagnosis.reason == RUNNER_CONFIG else diagnosis.kind
    name = " ".join(part for part in (kind, diagnosis.name) if part) or diagnosis.reason
    if diagnosis.inside and diagnosis.file == "cluster":
        name += f" in {diagnosis.inside}"
    if diagnosis.namespace:
        name += f", namespace {diagnosis.namespace}"
    return name


def _is_from_cluster(diagnosis: ScanDiagnosis) -> bool:
    return diagnosis.file == "cluster" or diagnosis.stored is not None


def _name_cause(diagnosis: ScanDiagnosis) -> str:
    """Name the object to change: a runner, the top-level owner of a live pod, or the object itself."""
    if not _is_from_cluster(diagnosis):
        return format_subject(diagnosis)
    namespace = diagnosis.namespace or "default"
    if diagnosis.producer and diagnosis.producer.name == RUNNER:
        return f"{diagnosis.producer}, namespace {namespace}"
    if diagnosis.owners:
        owner = diagnosis.owners[-1].replace("/", " ")
        return f"{owner}, namespace {namespace}"
    return format_subject(diagnosis)


def _describe(diagnoses: Sequence[ScanDiagnosis], pods: int = 2) -> str:
    if {diagnosis.wrong for diagnosis in diagnoses} == {BEST_EFFORT}:
        subject = "it requests" if pods == 1 else "they request"
        return f"as BestEffort although {subject} CPU or memory"
    return "with the wrong QoS class"
