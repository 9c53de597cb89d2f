"""Find what was rendered or admitted differently from a deployment, although it has a verdict."""

from collections.abc import Sequence

from labtools.check.planning import Questions
from labtools.check.scopes import UnmatchedPolicy
from labtools.helm.archives import list_outdated_files
from labtools.kustomize.references import References


def list_outdated_archives(asked: Sequence[Questions]) -> list[str]:
    """Return the archives that ``--download`` would have replaced."""
    offline = [questions.source for questions in asked if not questions.source.selection.downloader]
    return list_outdated_files(entry.chart for source in offline for entry in source.charts)


def list_overlays_with_charts(asked: Sequence[Questions]) -> list[str]:
    """Return the built kustomizations that have ``helmCharts``. Only ``--download`` builds those."""
    online = [questions for questions in asked if questions.source.selection.downloader]
    overlays = {
        part.unit.overlay: questions.source.selection.listing.link_rule
        for questions in online
        for part in questions.parts
    }
    return sorted(folder for folder, link_rule in overlays.items() if folder and References(folder, link_rule).charts)


def list_unmatched_policies(asked: Sequence[Questions]) -> list[UnmatchedPolicy]:
    """Return each policy once that ``-n`` could apply to a pod without a namespace."""
    by_key = {policy.part.key: policy for questions in asked for policy in questions.unmatched_policies}
    return list(by_key.values())


def list_quotas(asked: Sequence[Questions]) -> list[str]:
    pods = [entry for questions in asked for entry in questions.submissions if entry.obj.get("kind") == "Pod"]
    return sorted({name for pod in pods for name in pod.scope.quotas})
