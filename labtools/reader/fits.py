"""Tell how well a values file fits each of the charts beside it.

A *setting* is the path to a value, such as ``service.port``. Top-level keys tell too little, because most charts have
``service`` and ``image``.
"""

import re
from collections.abc import Iterable, Iterator, Mapping

from lab.core.texts import read_if_possible
from labtools.helm.chart import Chart, parse_mapping
from labtools.reader.parts import Fit
from labtools.reader.values import list_passed_keys

Setting = tuple[str, ...]
_MENTION = re.compile(r"\.Values\.(\w+(?:\.\w+)*)")


def rate_fits(path: str, charts: Mapping[str, Chart]) -> dict[str, Fit]:
    """Return the fit of a file for each chart, by its directory.

    Unless the charts together know most of its settings, it is unlikely for all. Those below one known path, such as
    ``resources``, count once. It is also unlikely for a chart whose defaults contradict it, if it suits another one.
    """
    values = parse_mapping(read_if_possible(path))
    settings = {setting: value for setting, value in _list_settings(values) if value != {}}
    matches = {folder: _match_settings(settings, chart) for folder, chart in charts.items()}
    known_paths = {known for match in matches.values() for known in match.values()}
    unknown = set(settings).difference(*matches.values())
    if unknown and len(unknown) >= len(known_paths):
        return dict.fromkeys(charts, Fit.UNLIKELY)
    suited = {}
    for folder, match in matches.items():
        if match and not any(_has_other_shape(*entry, charts[folder].values) for entry in settings.items()):
            suited[folder] = set(match)
    fits = {}
    for folder, match in matches.items():
        rivals = [other for other in suited.values() if other.issuperset(match)]
        if rivals and folder not in suited:
            fits[folder] = Fit.UNLIKELY
        elif any(len(other) > len(match) for other in rivals):
            fits[folder] = Fit.POSSIBLE
        else:
            fits[folder] = Fit.LIKELY
    return fits


def _list_settings(values: Mapping[str, object], parent: Setting = ()) -> Iterator[tuple[Setting, object]]:
    for key, value in values.items():
        setting = (*parent, str(key))
        if isinstance(value, dict) and value:
            yield from _list_settings(value, setting)
        else:
            yield setting, value


def _match_settings(settings: Iterable[Setting], chart: Chart) -> dict[Setting, Setting]:
    """Return the settings that a chart knows, each with the nearest path that its defaults or its templates have."""
    defaults = dict(_list_settings(chart.values))
    paths = {*defaults, *((key,) for key in list_passed_keys(chart))}
    for text in chart.templates.values():
        paths.update(tuple(mention.split(".")) for mention in _MENTION.findall(text))
    known = {}
    for setting in settings:
        prefixes = {setting[: index + 1] for index in range(len(setting))}
        if shared := prefixes & paths:
            known[setting] = max(shared, key=len)
    return known


def _has_other_shape(setting: Setting, value: object, default: object) -> bool:
    """Return whether a setting and the defaults disagree about what is a mapping, a list or a scalar."""
    for key in setting:
        if not isinstance(default, dict):
            return default is not None
        default = default.get(key)
    if value is None or default is None:
        return False
    return any(isinstance(value, shape) != isinstance(default, shape) for shape in (dict, list))
