"""Tell how well a values file fits each of the charts beside it.

A *setting* is the path to a value, such as ``service.port``. Top-level keys tell too little, because most charts have
``service`` and ``image``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from lab.core.texts import read_if_possible
from lab.tools.helm.chart import Chart, parse_mapping
from lab.tools.reader.parts import Fit
from lab.tools.reader.values import list_passed_keys

Setting = tuple[str, ...]
_MENTION = re.compile(r"\.Values\.(\w+(?:\.\w+)*)")


def rate_fits(path: str, charts: Mapping[str, Chart]) -> dict[str, Fit]:
    """Return the fit of a file for each chart, by its directory.

    Unless the charts together know most of its settings, it is likely for none of them. It is also unlikely for a chart
    that knows only a part of what another one knows.
    """
    settings = dict(_list_settings(parse_mapping(read_if_possible(path))))
    known = {folder: _select_known(settings, chart) for folder, chart in charts.items()}
    unknown = set(settings).difference(*known.values())
    if unknown and 2 * len(unknown) >= len(settings):
        return dict.fromkeys(charts, Fit.UNLIKELY)
    fits = {}
    for folder, own in known.items():
        has_rival = any(own < other for other in known.values())
        fits[folder] = Fit.UNLIKELY if has_rival else Fit.LIKELY
    return fits


def _list_settings(values: Mapping[str, object], parent: Setting = ()) -> Iterator[tuple[Setting, object]]:
    for key, value in values.items():
        setting = (*parent, str(key))
        if isinstance(value, dict) and value:
            yield from _list_settings(value, setting)
        else:
            yield setting, value


def _select_known(settings: Mapping[Setting, object], chart: Chart) -> set[Setting]:
    """Return the settings that are at or below a default, or a path that a template mentions."""
    defaults = dict(_list_settings(chart.values))
    paths = {*defaults, *((key,) for key in list_passed_keys(chart))}
    for text in chart.templates.values():
        paths.update(tuple(mention.split(".")) for mention in _MENTION.findall(text))
    known = set()
    for setting, value in settings.items():
        prefixes = [setting[: index + 1] for index in range(len(setting))]
        if not (paths.isdisjoint(prefixes) or _has_other_shape(setting, value, chart.values)):
            known.add(setting)
    return known


def _has_other_shape(setting: Setting, value: object, default: object) -> bool:
    """Return whether a setting has a list in place of a mapping of the defaults, or the reverse."""
    for key in setting:
        if not isinstance(default, dict):
            return isinstance(default, list)
        default = default.get(key)
    return isinstance(value, list) and isinstance(default, dict)
