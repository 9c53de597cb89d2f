"""Submit objects to one API server as dry runs, and keep its answers."""

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace
from http import HTTPStatus

from lab.core.model import JSON, UsageError
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.client.replies import RejectionCause, Reply
from lab.manifest.workloads import get_group
from labtools.check import preparing, secrets
from labtools.check.definitions import Definition
from labtools.check.discovery import Discovery, Resource
from labtools.check.installing import Installation, send
from labtools.check.planning import Submission
from labtools.check.server_answers import NOT_SERVED, RequestOutcome, ServerAnswer
from labtools.check.threads import map_in_threads
from labtools.reader.parts import digest_object, is_secret

DRY_RUN = "?dryRun=All&fieldValidation=Warn"
"""With ``Strict``, an unknown field would end the request before any value is validated."""
_CREATED_KINDS = ("CustomResourceDefinition", "PriorityClass", "RuntimeClass")
_VALIDATED = (HTTPStatus.FORBIDDEN, HTTPStatus.UNPROCESSABLE_ENTITY)


def submit(kubectl: Kubectl, discovery: Discovery, submissions: Sequence[Submission]) -> dict[str, ServerAnswer]:
    """Return the answer to each submission, by its key."""
    installation = Installation(kubectl, discovery)
    installation.add_scopes(submissions)
    # Overlays, and the renderings of a chart with other values, repeat most objects.
    identities = {entry.key: _identify(entry) for entry in submissions}
    distinct = {identities[entry.key]: entry for entry in submissions}
    by_key = _Server(kubectl, discovery, installation).judge_all(list(distinct.values()))
    return {key: by_key[distinct[identity].key] for key, identity in identities.items()}


def _identify(entry: Submission) -> Hashable:
    """Return what two submissions with the same answer have in common."""
    return digest_object(entry.obj), entry.namespace, entry.scope.namespace, entry.definitions


class _Server:
    def __init__(self, kubectl: Kubectl, discovery: Discovery, installation: Installation) -> None:
        self._kubectl = kubectl
        self._discovery = discovery
        self._installation = installation
        self._established: set[Definition] = set()
        self._namespace_causes: Mapping[str | None, tuple[RejectionCause, ...]] = {}

    def judge_all(self, submissions: Sequence[Submission]) -> dict[str, ServerAnswer]:
        """Return the answers by key. A prerequisite is judged before it is created, and a custom resource last."""
        names = list({entry.namespace for entry in submissions if entry.namespace})
        self._namespace_causes = dict(zip(names, map_in_threads(self._judge_namespace_name, names), strict=True))
        custom = [entry for entry in submissions if self._find_built_in(entry) is None]
        built_in = [entry for entry in submissions if self._find_built_in(entry)]
        answers = self._judge_each([entry for entry in built_in if entry.obj["kind"] in _CREATED_KINDS])
        needed = dict.fromkeys(definition for entry in custom for definition in entry.definitions)
        created = self._installation.add_definitions(list(needed))
        self._installation.add_references(built_in)
        answers |= self._judge_each([entry for entry in built_in if entry.key not in answers])
        self._established = set(filter(self._installation.is_established, created))
        return answers | self._judge_each(custom)

    def _judge_namespace_name(self, name: str) -> tuple[RejectionCause, ...]:
        """Return what is wrong with the name of a namespace. Its objects go to one of the lab."""
        reply = send(self._kubectl, f"/api/v1/namespaces{DRY_RUN}", preparing.build_object("v1", "Namespace", name))
        causes = [cause for cause in reply.causes if cause.field == "metadata.name"]
        field = "metadata.namespace"
        return tuple(replace(cause, field=field, text=cause.text.replace(cause.field, field, 1)) for cause in causes)

    def _find_built_in(self, entry: Submission) -> Resource | None:
        return self._discovery.find(entry.obj["apiVersion"], entry.obj["kind"])

    def _judge_each(self, submissions: Sequence[Submission]) -> dict[str, ServerAnswer]:
        answers = map_in_threads(self._judge, submissions)
        return {entry.key: answer for entry, answer in zip(submissions, answers, strict=True)}

    def _judge(self, entry: Submission) -> ServerAnswer:
        if resource := self._find_built_in(entry):
            return self._ask(entry, resource)
        if entry.definitions:
            return self._judge_custom(entry)
        group = get_group(entry.obj)
        if not self._discovery.is_built_in(group):
            return _refuse(entry, RequestOutcome.UNDEFINED)
        return _refuse(entry, RequestOutcome.NOT_VALIDATED, self._discovery.list_versions(group, entry.obj["kind"]))

    def _judge_custom(self, entry: Submission) -> ServerAnswer:
        established = [definition for definition in entry.definitions if definition in self._established]
        if not established:
            return _refuse(entry, RequestOutcome.DEFINITION_REFUSED)
        answers = []
        for crd in established:
            if crd.serves(entry.obj):
                api_version = f"{crd.prefix}{entry.obj['apiVersion']}"
                resource = Resource(api_version=api_version, plural=crd.plural, is_namespaced=crd.is_namespaced)
                answers.append(self._ask(entry, resource))
        served = [f"{crd.group}/{version}" for crd in established for version in crd.versions]
        return _combine(answers) if answers else _refuse(entry, RequestOutcome.NOT_VALIDATED, served)

    def _ask(self, entry: Submission, resource: Resource) -> ServerAnswer:
        try:
            obj = preparing.build_request(entry.obj) | {"apiVersion": resource.api_version}
        except UsageError as error:
            return ServerAnswer(
                outcome=RequestOutcome.NOT_VALIDATED, causes=(RejectionCause(type="Not sent", text=str(error)),)
            )
        namespace = entry.scope.namespace
        preparing.remove_namespace(obj)
        # Kubernetes keeps its own groups to itself, so a definition in one of them may never be served.
        is_new_kind = not self._discovery.is_built_in(get_group(obj))
        reply = send(self._kubectl, resource.locate(namespace) + DRY_RUN, obj, is_new_kind=is_new_kind)
        if reply.status == HTTPStatus.NOT_FOUND and not (is_new_kind or self._find_built_in(entry)):
            return ServerAnswer(outcome=RequestOutcome.DEFINITION_REFUSED, status=reply.status, causes=reply.causes)
        causes = reply.causes
        if resource.is_namespaced:
            causes += self._namespace_causes.get(entry.namespace, ())
        answer = ServerAnswer(
            outcome=_read_outcome(reply),
            status=reply.status,
            causes=causes,
            warnings=reply.warnings,
            stored=_restore(reply.stored, entry),
            is_namespaced=resource.is_namespaced,
        )
        return _hide_secret(answer, entry) if is_secret(entry.obj) else answer


def _refuse(entry: Submission, outcome: RequestOutcome, served: Sequence[str] = ()) -> ServerAnswer:
    """Return kubectl's answer for a kind that is not served, with the API versions that are."""
    text = f'no matches for kind "{entry.obj["kind"]}" in version "{entry.obj["apiVersion"]}"'
    if served:
        text += f": this API version is not served; use {' or '.join(dict.fromkeys(served))}"
    elif outcome is RequestOutcome.NOT_VALIDATED and not entry.definitions:
        text += ": no API that is on by default has this kind"
    return ServerAnswer(outcome=outcome, causes=(RejectionCause(field="apiVersion", type=NOT_SERVED, text=text),))


def _combine(answers: Sequence[ServerAnswer]) -> ServerAnswer:
    if failed := [answer for answer in answers if answer.outcome is RequestOutcome.FAILED]:
        return failed[0]
    if len({answer.causes for answer in answers}) == 1:
        return answers[0]
    causes = dict.fromkeys(cause for answer in answers for cause in answer.causes)
    return replace(answers[0], outcome=RequestOutcome.AMBIGUOUS, causes=tuple(causes))


def _read_outcome(reply: Reply) -> RequestOutcome:
    if reply.is_accepted or reply.status in _VALIDATED:
        return RequestOutcome.JUDGED
    is_refused = reply.is_rejection or reply.status == HTTPStatus.INTERNAL_SERVER_ERROR
    return RequestOutcome.NOT_VALIDATED if is_refused else RequestOutcome.FAILED


def _restore(stored: JSON, entry: Submission) -> JSON:
    """Return a stored object without what the lab or its server has chosen."""
    if not stored:
        return {}
    preparing.remove_namespace(stored)
    # It lists every field of the object once more.
    stored.get("metadata", {}).pop("managedFields", None)
    return preparing.remove_assigned(stored) | {"apiVersion": entry.obj["apiVersion"]}


def _hide_secret(answer: ServerAnswer, entry: Submission) -> ServerAnswer:
    return replace(
        answer,
        causes=tuple(secrets.hide_cause(cause, entry.obj) for cause in answer.causes),
        warnings=tuple(secrets.mask_one(warning, entry.obj) for warning in answer.warnings),
        stored={},
    )
