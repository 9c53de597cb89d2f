"""Decide which gaps keep a scan from passing, and say how to close each."""

import os
import shlex
from collections.abc import Iterator, Sequence

from lab.core.texts import printable
from lab.manifest.read import quote_argument
from labtools.helm.charts import CHART_FILE
from labtools.kustomize.kustomizations import find_file_name
from labtools.reader.walk import InputSelection
from labtools.unjudged.exclusions import Exclusions
from labtools.unjudged.gaps import CHART, KUSTOMIZATION, Gap, Unjudged
from labtools.unjudged.unevaluated import SHOWN
from labtools.unjudged.wording import INSTALL_HELM, INSTALL_KUBECTL, WORDS

_DOWNLOADS = (Gap.REMOTE_BASE, Gap.REMOTE_DEPENDENCY)
_FAILURES = (Gap.TOOL_FAILED, Gap.BUILD_FAILED, Gap.CHART_FAILED, Gap.NO_LONGER_RENDERS, *_DOWNLOADS)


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
    return not accepts_templates and (is_unrendered_chart or part.gap in _FAILURES or bool(part.chart))


def format_unseen(parts: Sequence[Unjudged], exclusions: Exclusions, *, details: bool) -> Iterator[str]:
    """Yield a heading, and a line for each part with its path and its remedies."""
    shown = parts if details else parts[:SHOWN]
    if parts:
        yield "Not scanned:" if len(shown) == len(parts) else f"Not scanned (--details lists all {len(parts)}):"
    for part in shown:
        cause = part.error.rstrip(".") or WORDS[part.gap].reason
        yield printable(f"  {part.noun} {part.file}: {cause}. {_advise(part, exclusions)}")


def _advise(part: Unjudged, exclusions: Exclusions) -> str:
    exclusion = exclusions.format_flag(_choose_excluded(part))
    if part.gap is Gap.LINK:
        return f"If you trust its target, name that as an argument too. Or add {exclusion}"
    if part.gap is Gap.TOOL_MISSING:
        return f"To render it, {INSTALL_KUBECTL if part.noun == KUSTOMIZATION else INSTALL_HELM}"
    *flags, last = filter(None, [_suggest_flags(part), exclusion, "--templates"])
    return f"Add {', '.join(flags)} or {last}"


def _suggest_flags(part: Unjudged) -> str:
    if part.chart:
        return f"--helm {quote_argument(part.chart)} -f {shlex.quote(part.file)} -f FILE"
    if part.gap in (Gap.NOT_RENDERED, *_DOWNLOADS):
        return WORDS[part.gap].flags or ""
    if part.noun != CHART:
        return ""
    return f"--helm {quote_argument(part.file)}" + ("" if part.gap is Gap.OTHER_FORMAT else " -f FILE")


def _choose_excluded(part: Unjudged) -> str:
    """Return the path that leaves out a part."""
    if part.noun == KUSTOMIZATION:
        return os.path.join(part.file, find_file_name(part.file) or "")
    return os.path.join(part.file, CHART_FILE) if part.noun == CHART and os.path.isdir(part.file) else part.file
