"""Choose the charts with which a scan tries the values files that lie neither in a chart nor beside it.

Only a file that may add an empty ``resources`` is tried, such as ``envs/prod/values.yaml`` for ``charts/shop``.
"""

import os
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.core.texts import read_if_possible
from labtools.reader.charts import ChartInput, FoundCharts, Variant, make_variant
from labtools.reader.empty_blocks import list_blocks, may_add_block
from labtools.reader.fits import rate_fits
from labtools.reader.listing import Listing
from labtools.reader.values import is_encrypted, select_charts


def list_trials(files: Sequence[str], found: FoundCharts, listing: Listing) -> Iterator[tuple[ChartInput, Variant]]:
    """Yield a chart and its values for each rendering. ``files`` are the possible values outside any chart."""
    inputs = {entry.folder: entry for entry in found.inputs if entry.variants and not entry.is_subchart}
    charts = {folder: entry.chart for folder, entry in inputs.items()}
    placed = {os.path.realpath(path) for paths in found.other_values.values() for path in paths}
    for file in files if charts else ():
        if os.path.realpath(file) in placed or is_encrypted(read_if_possible(file)):
            continue
        chosen = select_charts(file, charts)
        if not any(list_blocks(file, charts[folder]) for folder in chosen):
            # A word of the path, as in billing-api/, may only happen to be the name of a chart.
            knowing = {folder: chart for folder, chart in charts.items() if list_blocks(file, chart)}
            chosen = select_charts(file, knowing) if knowing else []
        candidates = {folder: charts[folder] for folder in chosen}
        suspects = [folder for folder, chart in candidates.items() if may_add_block(file, chart)]
        fits = rate_fits(file, candidates) if suspects else {}
        for folder in suspects:
            entry = inputs[folder]
            if not (entry.is_parent or entry.is_overridden):
                yield entry, replace(make_variant(file, folder, entry.chart, listing), fit=fits[folder])
