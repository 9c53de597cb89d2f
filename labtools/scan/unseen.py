"""Decide which unscanned input keeps a scan from passing, and give remedies that hide no finding.

helm merges all ``-f`` files of a scan, so the values of one environment can fill the empty ``resources`` of another.
Whatever needs values therefore gets a command of its own, and never flags for the present scan.
"""

import os
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.core.texts import printable
from labtools.helm.charts import CHART_FILE
from labtools.kustomize.kustomizations import find_file_name
from labtools.reader.walk import InputReader, InputSelection
from labtools.unjudged.account import InputAccount
from labtools.unjudged.gaps import CHART, KUSTOMIZATION, VALUES_FILE, Gap, Unjudged
from labtools.unjudged.unevaluated import SHOWN
from labtools.unjudged.wording import INSTALL_HELM, INSTALL_KUBECTL, get_words

_FAILURES = (
    Gap.TOOL_FAILED, Gap.BUILD_FAILED, Gap.CHART_FAILED, Gap.NO_LONGER_RENDERS, Gap.REMOTE_BASE, Gap.REMOTE_DEPENDENCY
)  # fmt: skip
_PASS_VALUES = "Correct that. If values are missing, scan each environment, with all of its deployed values in FILE:"
_REMEDIES = {
    Gap.BUILD_FAILED: "Correct that, or supply what is missing.",
    Gap.LINK: "If you trust the target of the link, name that target as an argument too.",
    Gap.TOOL_FAILED: "Repeat the scan with free memory and disk.",
    Gap.NO_LONGER_RENDERS: "Name your version of Kubernetes with --cluster-version.",
    Gap.NOT_RENDERED: "Add --render.",
    Gap.REMOTE_BASE: "Add --download.",
    Gap.REMOTE_DEPENDENCY: "Add --download.",
}
_SEPARATE_SCANS = {
    Gap.BUILD_FAILED: "Correct that, or supply what is missing. If it only needs flags, scan it separately:",
    Gap.OTHER_FORMAT: "Scan it separately, with -f for your values:",
    Gap.CHART_FAILED: _PASS_VALUES,
    Gap.VALUES_FAILED: _PASS_VALUES,
}


def is_unseen(part: Unjudged, selection: InputSelection, *, accepts_templates: bool) -> bool:
    """Return whether a part may deploy pods that the scan could have seen, and has not.

    A hook passes single files and renders nothing, which does not ask about their whole chart or kustomization.
    """
    is_whole = part.noun in (CHART, KUSTOMIZATION) and os.path.isdir(part.file)
    if is_whole and not (selection.renders or selection.listing.has_folder(part.file)):
        return False
    if part.gap in (Gap.LINK, Gap.TOOL_MISSING):
        return True
    is_unrendered_chart = part.noun == CHART and part.gap in (Gap.NOT_RENDERED, Gap.OTHER_FORMAT)
    return not accepts_templates and (is_unrendered_chart or part.gap in _FAILURES or part.is_deployed)


def format_unseen(
    parts: Sequence[Unjudged], account: InputAccount, reader: InputReader, *, details: bool
) -> Iterator[str]:
    """Yield a heading, and each part with its cause and its remedies."""
    if not parts:
        return
    failed_charts = {part.file for part in parts if part.gap is Gap.CHART_FAILED}
    entries = [part for part in parts if not (part.gap is Gap.VALUES_FAILED and part.chart in failed_charts)]
    shown = entries if details else entries[:SHOWN]
    rest = f" (--details lists all {len(entries)})" if len(shown) < len(entries) else ""
    yield f"Not scanned, which fails the scan{rest}:"
    are_plain = all(part.gap is Gap.BUILD_FAILED and not reader.kustomizations.needs_build(part.file) for part in parts)
    advisor = _Advisor(account, reader, offers_templates=are_plain)
    for part in shown:
        cause = part.error.rstrip(".") or get_words(part).reason
        yield printable(f"  {part.noun} {part.file}: {cause}.")
        yield from (printable(f"    {line}") for line in advisor.advise(part))
    if any(part.gap is not Gap.TOOL_MISSING for part in shown):
        yield "--exclude is for what is never deployed, or is scanned by another command."


@dataclass(frozen=True)
class _Advisor:
    account: InputAccount
    reader: InputReader
    offers_templates: bool
    """That flag excuses every failed rendering, so the files of all of them must show their pods as they are."""

    def advise(self, part: Unjudged) -> Iterator[str]:
        """Yield the remedies of a part, the one that scans most of it first."""
        if part.gap is Gap.TOOL_MISSING:
            # With --download, the helmCharts of a kustomization need helm too.
            lacks_only_helm = shutil.which("kubectl") and not shutil.which("helm")
            lacks_kubectl = part.noun == KUSTOMIZATION and not lacks_only_helm
            yield f"To render it, {INSTALL_KUBECTL if lacks_kubectl else INSTALL_HELM}"
            return
        commands = self._list_commands(part)
        yield _SEPARATE_SCANS[part.gap] if commands else _REMEDIES.get(part.gap, "Correct that.")
        yield from (f"  {command}" for command in commands)
        if self.offers_templates:
            yield "Or add --templates, which scans its files unrendered, and excuses every failed rendering."
        path = _choose_excluded(part)
        exclusions = self.reader.listing.exclusions
        if exclusions.is_ambiguous(path):
            yield "To exclude only this, run the scan from a directory above all of its arguments."
        else:
            condition = "scan it separately" if commands else "never deploy it"
            yield f"If you {condition}, add {exclusions.format_flag(path)}"

    def _list_commands(self, part: Unjudged) -> list[str]:
        """Return the commands that scan all that the exclusion of a part leaves out, such as a chart's values files."""
        if any(chart.failure and chart.folder == part.file for chart in self.reader.charts.inputs):
            # No values help if the download of a dependency has failed.
            return []
        if part.gap is Gap.CHART_FAILED:
            failed = self.account.select(Gap.VALUES_FAILED, Gap.VALUES_UNUSED)
            others = [entry for entry in failed if entry.noun == VALUES_FILE and entry.chart == part.file]
            files = [part.values_files, *(entry.values_files or [entry.file] for entry in others)]
            return [self.account.format_chart_command(part.file, [*names, "FILE"]) for names in files]
        needs_flags = part.gap is Gap.BUILD_FAILED and self.reader.kustomizations.needs_flags(part.file)
        return [part.command] if needs_flags or part.gap in (Gap.VALUES_FAILED, Gap.OTHER_FORMAT) else []


def _choose_excluded(part: Unjudged) -> str:
    """Return the path that leaves out a part."""
    if part.noun == KUSTOMIZATION:
        return os.path.join(part.file, find_file_name(part.file) or "")
    return os.path.join(part.file, CHART_FILE) if part.noun == CHART and os.path.isdir(part.file) else part.file
