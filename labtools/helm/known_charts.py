"""Read each chart of an input at most once."""

import functools
import os
import re

from labtools.helm.chart import Chart
from labtools.helm.charts import DEFAULT_FILES, find_chart, name_in_chart
from labtools.links import LinkRule

_PART = re.compile(r"^(?:templates|charts|files)/|\.md(?:\.gotmpl)?$")


class Charts:
    """The charts of an input. Each is read at most once."""

    def __init__(self, link_rule: LinkRule | None = None) -> None:
        self.link_rule = link_rule or LinkRule()
        self.find = functools.cache(find_chart)
        self.is_template = functools.cache(self._is_template)
        self.find_link = functools.cache(lambda folder: find_link(self.open(folder)))
        self._open = functools.cache(functools.partial(Chart.open, link_rule=self.link_rule))

    def __reduce__(self) -> tuple[type[Charts], tuple[LinkRule]]:
        """The process of a droplet gets a copy of the input, and a cache cannot be copied."""
        return Charts, (self.link_rule,)

    def open(self, chart: str) -> Chart:
        return self._open(os.path.normpath(chart))

    def is_part(self, file: str, chart: str) -> bool:
        """Return whether a file is a template, also for ``tpl``, or a subchart, the defaults or the documentation."""
        name = name_in_chart(file, chart)
        if name.startswith("../"):
            return False
        if name in DEFAULT_FILES or _PART.search(name):
            return True
        files = self.open(chart)
        return files.may_read(name) and "{{" in (files.read(name) or "")

    def _is_template(self, file: str) -> bool:
        chart = self.find(os.path.dirname(file))
        if chart is None:
            return False
        if "templates" in name_in_chart(file, chart).split("/"):
            return True
        return os.path.basename(file) not in DEFAULT_FILES and self.is_part(file, chart)


def find_link(root: Chart) -> str | None:
    """Return a link through which helm would leave the input, from a chart or from one of its local dependencies."""
    if link := root.link_rule.search_folder(root.location.file, root.ignores):
        return link
    for chart, _ in root.walk():
        repositories = [] if chart.is_packed else [str(entry.get("repository")) for entry in chart.declared]
        for path in (name.removeprefix("file://") for name in repositories if name.startswith("file://")):
            if link := root.link_rule.search_folder(os.path.join(chart.location.file, path)):
                return link
    return None
