"""The quota stage: submit pods to a ResourceQuota that forbids BestEffort, with and without a server-side dry run.

The pods name a nonexistent scheduler, so they never start.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from lab.core.model import ParseError, Raw
from lab.experiment import Experiment
from lab.nodes.host import Deadline
from lab.stages.common.context import StageContext, poll
from lab.stages.common.contract import Stage
from lab.stages.common.declarations import RESPONSE, Collection, Field, Record, locate_pod
from lab.stages.common.tables import Entry, Labels, Table, TableSubject, Tone, format_known, label_pods

QUOTA_NAMESPACE = "lab-quota"
POD_OVERRIDES: dict[str, Any] = {"namespace": QUOTA_NAMESPACE, "scheduled": False}
REJECTION_PARTS = ("exceeded quota: no-besteffort, ", "requested: pods=1, ", "limited: pods=0")
MODES = ("dry_run", "create")

pods = partial(Experiment.select_pods, stage="quota")


def manifests(experiment: Experiment) -> dict[str, str]:
    """Render the pods, the quota and their namespace."""
    return experiment.render_stage("quota", *pods(experiment), "quota", "quota-namespace", **POD_OVERRIDES)


def collect(ctx: StageContext) -> None:
    """Create the quota, then submit every pod in both modes."""
    kubectl = ctx.kubectl
    names = pods(ctx.experiment)
    kubectl.apply(ctx.experiment.render("quota-namespace"))
    kubectl.apply(ctx.experiment.render("quota"))
    ctx.apply_objects("quota", **POD_OVERRIDES)
    _wait_for_quota(ctx)
    ctx.save("quota.json", kubectl.get_text("resourcequota", "no-besteffort", "-n", QUOTA_NAMESPACE))
    for name in names:
        for mode in MODES:
            result = ctx.create_pod(name, dry_run=mode == "dry_run", **POD_OVERRIDES)
            response = {"exit": result.exit_status, "stdout": result.stdout, "stderr": result.stderr}
            ctx.save(f"answer-{name}-{mode}.json", json.dumps(response, sort_keys=True) + "\n")
    ctx.save("quota-after.json", kubectl.get_text("resourcequota", "no-besteffort", "-n", QUOTA_NAMESPACE))
    ctx.save("pods-after.json", kubectl.get_text("pods", "-n", QUOTA_NAMESPACE))
    if names:
        kubectl.request_deletion(QUOTA_NAMESPACE, names)
        ctx.wait_deleted(names, QUOTA_NAMESPACE)


def _wait_for_quota(ctx: StageContext) -> None:
    """Wait for the quota's status and the default ServiceAccount, without which every pod is rejected."""

    def probe() -> tuple[bool, str]:
        quota = ctx.kubectl.get("resourcequota", "no-besteffort", "-n", QUOTA_NAMESPACE)
        account = ctx.kubectl.call(
            "get", "serviceaccount", "default", "-n", QUOTA_NAMESPACE, check=False, repeatable=True
        )
        if "pods" not in quota.get("status", {}).get("used", {}):
            return False, "the quota controller has not counted the pods"
        error = account.stderr.strip()[-100:]
        return account.exit_status == 0, f"the default ServiceAccount cannot be read: {error}"

    poll(ctx, "the quota's status", probe, Deadline.after(60))


@dataclass(frozen=True, slots=True, kw_only=True)
class Response:
    """A response of the API server. ``meaning`` is ``admitted``, ``refused`` (by this quota) or None."""

    meaning: str | None
    message: str


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaAdmission:
    """The responses for one pod, and whether the pod was stored."""

    dry_run: Response
    create: Response
    stored: bool
    source: str = ""

    @property
    def answer(self) -> str | None:
        """The result, or None if the dry run, the creation and the pod list disagree."""
        meaning = self.create.meaning
        is_admitted = meaning == "admitted"
        if self.dry_run.meaning != meaning or self.stored != is_admitted:
            return None
        return meaning


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaAnswers:
    """The admission results by pod name."""

    pods: Mapping[str, QuotaAdmission]


def parse(raw: Raw) -> QuotaAnswers:
    """Parse the responses; raise ParseError unless the quota existed before and after them."""
    try:
        responses = {name: json.loads(text) for name, text in raw.items() if name.startswith("answer-")}
        items = json.loads(raw["pods-after.json"])["items"]
        stored = {item["metadata"]["name"] for item in items}
        quotas = [json.loads(raw[name]) for name in ("quota.json", "quota-after.json")]
        limits = [(quota["spec"]["scopes"], quota["status"]["hard"]["pods"]) for quota in quotas]
    except (ValueError, KeyError, TypeError) as error:
        raise ParseError("quota answers", str(error)) from error
    if any(scopes != ["BestEffort"] or most_pods != "0" for scopes, most_pods in limits):
        raise ParseError("not a quota that forbids BestEffort pods, before and after", str(limits))
    submitted = [_parse_pod_name(file) for file in responses]
    admissions = {}
    for name in dict.fromkeys(submitted + sorted(stored)):
        admissions[name] = QuotaAdmission(
            dry_run=parse_answer(responses.get(f"answer-{name}-dry_run.json")),
            create=parse_answer(responses.get(f"answer-{name}-create.json")),
            stored=name in stored,
            source=f"answer-{name}-create.json:1",
        )
    return QuotaAnswers(pods=admissions)


def _parse_pod_name(file: str) -> str:
    """Return NAME from ``answer-NAME-MODE.json``."""
    name, _, _ = file.removeprefix("answer-").rpartition("-")
    return name


def parse_answer(response: Mapping[str, Any] | None) -> Response:
    """Classify a response. Errors other than a rejection by this quota are inconclusive."""
    if response is None:
        return Response(meaning=None, message="not submitted")
    message = " ".join(str(response["stderr"]).split())
    if response["exit"] == 0:
        return Response(meaning="admitted", message=str(response["stdout"]).strip())
    is_rejected = response["exit"] == 1 and all(part in message for part in REJECTION_PARTS)
    return Response(meaning="refused" if is_rejected else None, message=message)


POD = Record[QuotaAdmission](
    [Field("answer", lambda pod: pod.answer, lambda pod: pod.source, quantity="answer of the quota", rule=RESPONSE)],
    locate=locate_pod,
)
RECORD = Record[QuotaAnswers]([Collection("pods", POD, lambda answers: answers.pods, "pod")])


def tables(answers: QuotaAnswers, labels: Labels) -> list[Table]:
    """Return the result for every pod, and that of the dry run if any differs."""
    tones: dict[str | None, Tone] = {"refused": "bad-if-changed"}
    entries = []
    for name, label in label_pods(answers.pods, labels):
        dry = answers.pods[name].dry_run.meaning
        real = answers.pods[name].create.meaning
        entries += [
            Entry(
                (label,),
                format_known(real),
                "Creation",
                tones.get(real, ""),
                subject=TableSubject(name, "answer of the quota"),
            ),
            Entry((label,), format_known(dry), "Dry run", tones.get(dry, ""), is_default=dry == real),
        ]
    return [Table(("Pod",), entries)]


def notes(answers: QuotaAnswers, labels: Labels) -> list[str]:
    """List the messages with which the quota refused pods, once each, and the other errors by pod."""
    lines = []
    for name, label in label_pods(answers.pods, labels):
        response = answers.pods[name].create
        message = response.message.rpartition(" is forbidden: ")[2]
        if response.meaning == "refused":
            lines.append(f"The API server's reason: {message}")
        elif response.meaning is None:
            lines.append(f"{label}: {message}")
    return list(dict.fromkeys(lines))


STAGE = Stage(
    name="quota",
    measures_time=False,
    title="Admission with a quota that forbids BestEffort",
    version=1,
    scripts=("node_facts.sh",),
    pods=pods,
    manifests=manifests,
    seconds=lambda experiment, options: 5.0,
    collect=collect,
    parse=parse,
    record=RECORD,
    tables=tables,
    notes=notes,
)
