"""Find the objects of an installed Helm release whose API version an upgrade of Kubernetes removes.

A chart can render ``autoscaling/v2beta2`` for 1.25 and ``autoscaling/v2`` for 1.26, so each server accepts its own
rendering. But the release that was installed on 1.25 stores the first, and ``helm upgrade`` must read that on 1.26.
"""

from lab.manifest.workloads import get_mapping
from lab.workload_stages.watch.helm_hooks import ANNOTATION
from labtools.check.results import Exchange
from labtools.reader.parts import Fit, ObjectPart, Role


def list_stranded(earlier: Exchange, later: Exchange) -> list[ObjectPart]:
    """Return such objects of the earlier renderings, each once. If a later one has them too, they are just rejected."""
    removed = earlier.served - later.served
    rendered_again = {(part.item.file, _get_type(part)) for part in later.questions.parts}
    stranded: dict[tuple[str, str], ObjectPart] = {}
    for part in earlier.questions.parts:
        is_stranded = _get_type(part) in removed and (part.item.file, _get_type(part)) not in rendered_again
        if is_stranded and _is_in_release(part):
            stranded.setdefault((part.item.file, part.title), part)
    return list(stranded.values())


def _get_type(part: ObjectPart) -> tuple[str, str]:
    return str(part.value.get("apiVersion")), str(part.value.get("kind"))


def _is_in_release(part: ObjectPart) -> bool:
    """A release does not store its hooks among its objects."""
    is_deployed = part.role is Role.DEPLOYED and part.unit.fit is not Fit.UNLIKELY and part.gap is None
    annotations = get_mapping(get_mapping(part.value, "metadata"), "annotations")
    return part.unit.is_chart and is_deployed and ANNOTATION not in annotations
