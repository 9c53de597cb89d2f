"""The quota stage: submit pods to the ResourceQuotas of a namespace, with and without a server-side dry run.

Unless another quota reaches the pods, the lab adds the article's, which forbids BestEffort pods.

The submitted pods name a nonexistent scheduler, so they never start.
An admitted pod exists until the stage ends, so it counts against the quotas when later pods are submitted.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from fractions import Fraction
from functools import partial
from itertools import dropwhile
from typing import Any

from lab.core.formatting import group_pairs
from lab.core.model import JSON, ParseError, Raw
from lab.core.partial_text import UnknownPart
from lab.experiment.cases import HELPERS
from lab.experiment.model import Experiment
from lab.experiment.namespaces import set_namespace
from lab.experiment.render import render_placed_objects
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import Decision
from lab.kubernetes.client.kubectl import EXEMPT, parse_object
from lab.kubernetes.client.responses import is_rejection, list_error_statuses, list_reasons
from lab.manifest.documents import load_documents
from lab.nodes.host import Deadline
from lab.rules.cgroups import BEST_EFFORT
from lab.rules.messages import QUOTA_NOT_READY, QUOTA_REFUSAL
from lab.rules.qos import Behaviour, classify
from lab.rules.quantities import parse_quantity
from lab.stages.common.admissions import residents
from lab.stages.common.admissions.quota_records import Quota
from lab.stages.common.cluster_state import read_state
from lab.stages.common.collecting import namespace_setup
from lab.stages.common.collecting.context import StageContext, poll
from lab.stages.common.contract import Stage
from lab.stages.common.pod_use import Addition, PodUse
from lab.stages.common.values.declarations import RESPONSE, Collection, Field, Record, locate_pod
from lab.stages.common.values.tables import Entry, Labels, Shown, Table, TableSubject, Tone, format_known, label_pods

QUOTA_NAMESPACE = "lab-quota"
POD_OVERRIDES: dict[str, Any] = {"namespace": QUOTA_NAMESPACE, "scheduled": False}
DEFAULT_QUOTA = "no-besteffort"
DEFAULT_SPEC = {"hard": {"pods": "0"}, "scopes": ["BestEffort"]}
PLAN = "plan.json"
"""The output file with the order in which the pods were submitted. The order matters if a quota can fill up.

The file is not written if the only quota is the lab's own, which simply refuses every BestEffort pod.
"""
USAGE_CAPTION = (
    "The usage counts one pod of each admitted workload, and no further replicas. "
    "An admitted pod counts against the quotas for all later pods"
)
MODES = ("dry_run", "create")
DECISION = Decision(
    values=values.QUOTA,
    action="adds the article's quota against BestEffort pods",
    remedy="set stages.quota.default_quota = false in cases.toml",
)

pods = partial(Experiment.select_pods, stage="quota")


def manifests(experiment: Experiment) -> dict[str, str]:
    """Render the pods, the quota and their namespace."""
    return experiment.render_stage(
        "quota", *pods(experiment), *_select_default(experiment), "quota-namespace", **POD_OVERRIDES
    )


def has_default_quota(experiment: Experiment) -> bool:
    """Return whether the stage applies the article's quota: if the user asks for it, or no other one reaches a pod."""
    written = experiment.get_settings("quota").default_quota
    if written is not None or experiment.asks_for_article_quota:
        return written is not False
    counting = {obj.namespace for obj in residents.list_objects(STAGE, experiment) if obj.counted}
    return not counting or counting.isdisjoint(pod.namespace for pod in residents.list_pods(STAGE, experiment))


def _select_default(experiment: Experiment) -> tuple[str, ...]:
    return ("quota",) if has_default_quota(experiment) else ()


def collect(ctx: StageContext) -> None:
    """Create the quotas, then submit every pod as a dry run and for real, and save the responses."""
    kubectl = ctx.kubectl
    names = pods(ctx.experiment)
    placed = ctx.experiment.placement.pods
    by_namespace = group_pairs((placed.get(name, QUOTA_NAMESPACE), name) for name in names) or {QUOTA_NAMESPACE: []}
    own_namespaces = [namespace for namespace in by_namespace if namespace != QUOTA_NAMESPACE]
    kubectl.apply(ctx.render("quota-namespace"), field_manager=EXEMPT)
    has_default = has_default_quota(ctx.experiment.unplaced or ctx.experiment)
    with _borrow_namespaces(ctx, own_namespaces):
        if has_default:
            for namespace in by_namespace:
                kubectl.apply(_place_quota(ctx.render("quota"), namespace), field_manager=EXEMPT)
        ctx.apply_objects(STAGE, **POD_OVERRIDES)
        selected = [DEFAULT_QUOTA] if has_default and has_only_default_quota(ctx.experiment) else []
        if not selected:
            ctx.save(PLAN, json.dumps({"cases": names, "default_quota": has_default}) + "\n")
        query = ("resourcequota", *selected)
        for namespace in by_namespace:
            _wait_for_quotas(ctx, query, namespace)
        ctx.save("quota.json", _get_text(ctx, query, by_namespace))
        for name in names:
            changes = POD_OVERRIDES | {"namespace": placed.get(name, QUOTA_NAMESPACE)}
            for mode in MODES:
                result = ctx.create_pod(name, dry_run=mode == "dry_run", **changes)
                response = {"exit": result.exit_status, "stdout": result.stdout, "stderr": result.stderr}
                ctx.save(f"answer-{name}-{mode}.json", json.dumps(response, sort_keys=True) + "\n")
        ctx.save("quota-after.json", _get_text(ctx, query, by_namespace))
        ctx.save("pods-after.json", _get_text(ctx, ("pods",), by_namespace))
        for namespace, submitted in by_namespace.items():
            if submitted:
                kubectl.request_deletion(namespace, submitted)
                ctx.wait_deleted(submitted, namespace)


@contextmanager
def _borrow_namespaces(ctx: StageContext, namespaces: Sequence[str]) -> Iterator[None]:
    """Empty the user's namespaces of pods and quotas for the ``with`` block, and leave no quota of this stage there.

    A quota that is created again has not counted the pods of another stage. Each stage applies its own quotas.
    """

    def delete_quotas() -> None:
        for namespace in namespaces:
            ctx.kubectl.call("delete", "resourcequotas", "--all", "-n", namespace, repeatable=True)

    manifests = [ctx.render(name, **POD_OVERRIDES) for name in ctx.experiment.select_objects("quota")]
    namespace_setup.create_namespaces(ctx.kubectl, manifests, namespaces)
    for namespace in namespaces:
        if earlier := [name for name in ctx.list_pods(namespace) if name in ctx.experiment.pods]:
            ctx.kill_pods(earlier, namespace)
            ctx.wait_deleted(earlier, namespace)
    delete_quotas()
    try:
        yield
    finally:
        delete_quotas()


def _get_text(ctx: StageContext, query: Sequence[str], namespaces: Iterable[str]) -> str:
    """Return the output of `kubectl get` for one namespace, or a List with the items of several."""
    texts = [ctx.kubectl.get_text(*query, "-n", namespace) for namespace in namespaces]
    if len(texts) == 1:
        return texts[0]
    items = [item for text in texts for item in _list_items(parse_object(text))]
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, indent=4) + "\n"


def _list_items(document: JSON) -> list[JSON]:
    """Return the objects of a List, or else the object itself."""
    return list(document.get("items", [document]))


def _load_objects(manifest: str) -> list[JSON]:
    return [obj for document in load_documents(manifest) for obj in _list_items(document)]


def _place_quota(manifest: str, namespace: str) -> str:
    """Put the rendered ``quota.yaml.j2`` in a namespace of the pods, even if the template names another one or none."""
    objects = _load_objects(manifest)
    if all(obj["metadata"].get("namespace") == namespace for obj in objects):
        return manifest
    return render_placed_objects(set_namespace(obj, namespace) for obj in objects)


def has_only_default_quota(experiment: Experiment) -> bool:
    """Return whether the lab's ``no-besteffort`` is the only ResourceQuota that the stage applies."""
    return [quota["metadata"].get("name") for quota in _list_objects(experiment, "ResourceQuota")] == [DEFAULT_QUOTA]


def _list_objects(experiment: Experiment, kind: str) -> list[JSON]:
    rendered = experiment.render_stage("quota", *_select_default(experiment), **POD_OVERRIDES)
    objects = [obj for manifest in rendered.values() for obj in _load_objects(manifest)]
    return [obj for obj in objects if obj["kind"] == kind]


def _is_counted(quota: JSON) -> bool:
    """Return whether a ResourceQuota's limits have reached its status, from which admission reads them."""
    status = quota.get("status")
    return status is not None and status.get("hard") == quota.get("spec", {}).get("hard")


def _wait_for_quotas(ctx: StageContext, query: Sequence[str], namespace: str) -> None:
    """Wait for the status of the quotas, and for the default ServiceAccount, without which every pod is rejected."""

    def probe() -> tuple[bool, str]:
        quotas = _list_items(ctx.kubectl.get(*query, "-n", namespace))
        account = ctx.kubectl.call("get", "serviceaccount", "default", "-n", namespace, check=False, repeatable=True)
        if not all(map(_is_counted, quotas)):
            return False, "the quota controller has not counted the pods"
        error = account.stderr.strip()[-100:] or f"exit status {account.exit_status}"
        return account.exit_status == 0, f"the default ServiceAccount cannot be read: {error}"

    poll(ctx, "the quota's status", probe, Deadline.after(60))


@dataclass(frozen=True, slots=True, kw_only=True)
class Response:
    """The API server's response to the creation of a pod.

    ``meaning`` is ``admitted``, ``refused`` (by the ResourceQuota that ``quota`` names), or None for any other outcome.
    """

    meaning: str | None
    message: str
    quota: str = ""
    is_other_rejection: bool = False
    """Whether validation, a LimitRange or a policy rejected the pod before any ResourceQuota was checked."""


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaAdmission:
    """The API server's responses to a pod's dry run and real creation. ``stored`` is whether the pod then existed."""

    dry_run: Response
    create: Response
    stored: bool
    source: str = ""

    @property
    def answer(self) -> str | None:
        """The quotas' decision on the pod: ``admitted`` or ``refused``.

        It is None if no quota decided, or if the dry run, the real creation and the final list of pods disagree.
        """
        meaning = self.create.meaning
        is_admitted = meaning == "admitted"
        if self.dry_run.meaning != meaning or self.stored != is_admitted:
            return None
        return meaning


@dataclass(frozen=True, slots=True, kw_only=True)
class QuotaAnswers:
    """The results of the quota stage: the API server's responses by pod name, and each ResourceQuota's ``spec``."""

    pods: Mapping[str, QuotaAdmission]
    quotas: Mapping[str, JSON]
    usage: Mapping[str, Quota]
    """Each ResourceQuota after the last pod was submitted. If there are several namespaces, a key is ``shop/pods``."""


def parse(raw: Raw) -> QuotaAnswers:
    """Parse the output of the quota stage. Raise ParseError if the quotas changed while the pods were submitted."""
    try:
        responses = {name: json.loads(text) for name, text in raw.items() if name.startswith("answer-")}
        items = json.loads(raw["pods-after.json"])["items"]
        stored = {item["metadata"]["name"] for item in items}
        before = _parse_quotas(raw["quota.json"])
        after = _parse_quotas(raw["quota-after.json"])
        usage = _parse_usage(raw["quota-after.json"])
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise ParseError("quota answers", str(error)) from error
    if before != after:
        raise ParseError("the quotas changed while the pods were submitted", f"{before}, then {after}")
    if not before and _read_plan(raw).get("default_quota", True):
        raise ParseError("no ResourceQuota applied in the namespace", QUOTA_NAMESPACE)
    submitted = [_parse_pod_name(file) for file in responses]
    admissions = {}
    for name in dict.fromkeys(submitted + sorted(stored - HELPERS.keys())):
        admissions[name] = QuotaAdmission(
            dry_run=parse_answer(responses.get(f"answer-{name}-dry_run.json")),
            create=parse_answer(responses.get(f"answer-{name}-create.json")),
            stored=name in stored,
            source=f"answer-{name}-create.json:1",
        )
    return QuotaAnswers(pods=admissions, quotas=before, usage=usage)


def _read_plan(raw: Raw) -> JSON:
    return dict(json.loads(raw.get(PLAN, "{}")))


def _parse_quotas(text: str) -> dict[str, JSON]:
    """Return the ``spec`` of each ResourceQuota, by name. Like admission, skip a quota that has no status yet."""
    quotas = _list_items(json.loads(text))
    specs: dict[str, JSON] = {}
    for quota in filter(_is_counted, quotas):
        metadata = quota["metadata"]
        if specs.setdefault(metadata["name"], quota["spec"]) != quota["spec"]:
            specs[f"{metadata['namespace']}/{metadata['name']}"] = quota["spec"]
    return specs


def _parse_usage(text: str) -> dict[str, Quota]:
    objects = filter(_is_counted, _list_items(json.loads(text)))
    by_namespace = group_pairs((obj["metadata"].get("namespace"), Quota.from_object(obj)) for obj in objects)
    usage: dict[str, Quota] = {}
    for namespace, quotas in by_namespace.items():
        prefix = f"{namespace}/" if len(by_namespace) > 1 else ""
        usage |= {prefix + quota.name: quota for quota in quotas}
    return usage


def _parse_pod_name(file: str) -> str:
    name, _, _ = file.removeprefix("answer-").rpartition("-")
    return name


def parse_answer(response: Mapping[str, Any] | None) -> Response:
    """Classify kubectl's response to a pod's creation as admitted, refused by a quota, or inconclusive."""
    if response is None:
        return Response(meaning=None, message="not submitted")
    if response["exit"] == 0:
        return Response(meaning="admitted", message=str(response["stdout"]).strip())
    stderr = str(response["stderr"])
    message = "; ".join(list_reasons(stderr)) or f"kubectl exited with status {response['exit']}"
    if response["exit"] != 1 or message.startswith(QUOTA_NOT_READY):
        return Response(meaning=None, message=message)
    if refusal := QUOTA_REFUSAL.match(message):
        return Response(meaning="refused", message=message, quota=refusal["quota"])
    is_rejected = any(map(is_rejection, list_error_statuses(stderr)))
    return Response(meaning=None, message=message, is_other_rejection=is_rejected)


def _explain_unknown(pod: QuotaAdmission) -> UnknownPart | None:
    """Explain why a pod got no decision from the quotas, for example because a LimitRange rejected it first.

    Return None if the quotas admitted or refused the pod.
    """
    for response in (pod.create, pod.dry_run):
        if response.is_other_rejection:
            cause = f"is unknown, because the pod was rejected before any quota judged it ({response.message})"
            return UnknownPart(cause, "to judge that rejection, use the dry-run stage")
        if response.meaning is None:
            return UnknownPart(f"is unknown, because no quota answered ({response.message})", "remove that cause")
    return None


POD = Record[QuotaAdmission](
    [
        Field(
            "answer",
            lambda pod: pod.answer,
            lambda pod: pod.source,
            quantity="answer of the quota",
            rule=RESPONSE,
            why_unknown=_explain_unknown,
        )
    ],
    locate=locate_pod,
)
RECORD = Record[QuotaAnswers]([Collection("pods", POD, lambda answers: answers.pods, "pod")])


def tables(answers: QuotaAnswers, labels: Labels) -> list[Table]:
    """Return a table of whether each pod was admitted, and one of the limits and the usage of the user's quotas.

    Dry runs are shown if any differs from the real creation.
    """
    tones: dict[str, Tone] = {"refused": "bad-if-changed"}
    entries = []
    for name, label in label_pods(answers.pods, labels):
        dry = _format_response(answers.pods[name].dry_run)
        real = _format_response(answers.pods[name].create)
        entries += [
            Entry(
                (label,),
                real,
                "Creation",
                tones.get(real, ""),
                subject=TableSubject(name, "answer of the quota"),
                shows=Shown(name, ("answer",)),
            ),
            Entry((label,), dry, "Dry run", tones.get(dry, ""), is_default=dry == real),
        ]
    usage = []
    if answers.quotas != {DEFAULT_QUOTA: DEFAULT_SPEC}:
        for name, quota in answers.usage.items():
            usage += [Entry((name, resource), quota.format_usage(resource), "Used of hard") for resource in quota.hard]
    return [Table(("Pod",), entries), Table(("ResourceQuota", "Resource"), usage, caption=USAGE_CAPTION)]


def _format_response(response: Response) -> str:
    return "rejected before the quota" if response.is_other_rejection else format_known(response.meaning)


def notes(answers: QuotaAnswers, labels: Labels) -> list[str]:
    """Return the API server's reason for each pod that was not admitted, or a note that no quota applied."""
    lines = []
    has_default = answers.quotas.get(DEFAULT_QUOTA) == DEFAULT_SPEC
    is_default_alone = has_default and len(answers.quotas) == 1
    if not answers.quotas:
        lines.append("No ResourceQuota applies to these pods")
    for name, label in label_pods(answers.pods, labels):
        response = answers.pods[name].create
        if response.quota == DEFAULT_QUOTA and is_default_alone:
            lines.append(f"The API server's reason: {response.message}")
        elif response.quota == DEFAULT_QUOTA and has_default:
            lines.append(f"{label}: {response.message} (the lab's quota; default_quota = false removes it)")
        elif response.meaning != "admitted":
            lines.append(f"{label}: {response.message}")
    return list(dict.fromkeys(lines))


def _plan_additions(experiment: Experiment) -> list[Addition]:
    """Predict which pods will be refused by the lab's own quota, which forbids BestEffort pods.

    `lab plan` warns if a claim in CLAIM.md refers to such a pod. The result is empty if the user has no quota. It is
    also empty if the experiment has a LimitRange, which could change the pods' QoS classes.
    """
    specs = [quota.get("spec") for quota in _list_objects(experiment, "ResourceQuota")]
    is_added = _select_default(experiment) and specs[-1:] == [DEFAULT_SPEC] and len(specs) > 1
    if not is_added or _list_objects(experiment, "LimitRange"):
        return []
    classes = {name: classify(experiment.render_spec(name), Behaviour.FIXED) for name in pods(experiment)}
    refused = [name for name, qos in classes.items() if qos == BEST_EFFORT]
    return [Addition(decision=DECISION, pods=refused, is_article_quota=True)]


def _read_additions(raw: Raw, answers: QuotaAnswers) -> list[Addition]:
    """Return an Addition that names the pods whose admission the lab's own quota may have changed, or an empty list.

    It names the pods that the lab's quota refused for being BestEffort. A refused pod leaves a slot free in the user's
    quota on the number of pods, which another pod can take. So if that quota had too few slots left, the Addition also
    names all pods that were submitted after the first refusal.
    """
    plan = _read_plan(raw)
    is_added = plan.get("default_quota", True) and answers.quotas.get(DEFAULT_QUOTA) == DEFAULT_SPEC
    if not is_added or not (plan or len(answers.quotas) > 1):
        return []
    decided = [name for name, pod in answers.pods.items() if pod.create.quota == DEFAULT_QUOTA]
    if decided and any(free < len(decided) for free in _count_free_places(raw)):
        order = plan.get("cases") or [*decided, *answers.pods]
        decided += dropwhile(lambda name: name not in decided, order)
    return [Addition(decision=DECISION, pods=decided, is_article_quota=True)]


def _count_free_places(raw: Raw) -> Iterator[Fraction]:
    """Yield how many more pods each of the user's quotas would admit: 2 for ``pods: 5`` with three pods admitted."""
    for quota in filter(_is_counted, _list_items(json.loads(raw["quota-after.json"]))):
        if quota["metadata"]["name"] == DEFAULT_QUOTA:
            continue
        used = quota["status"].get("used", {})
        for resource in used.keys() & {"pods", "count/pods"}:
            yield parse_quantity(quota["status"]["hard"][resource]) - parse_quantity(used[resource])


STAGE = Stage(
    name="quota",
    fits_one_core=True,
    measures_time=False,
    title="Admission by ResourceQuotas",
    version=1,
    scripts=("node_facts.sh",),
    pods=pods,
    use=PodUse(
        settings=("pods", "objects", "default_quota"),
        namespace=QUOTA_NAMESPACE,
        override=lambda experiment, name: {"scheduled": False},
        plan_additions=_plan_additions,
        read_additions=_read_additions,
        read_states=lambda raw, answers: {"": read_state(raw["pods-after.json"], is_own=lambda pod: True)},
    ),
    manifests=manifests,
    seconds=lambda experiment, options: 5.0,
    collect=collect,
    parse=parse,
    record=RECORD,
    tables=tables,
    notes=notes,
    is_final=lambda answers: all(pod.answer or pod.create.is_other_rejection for pod in answers.pods.values()),
)
