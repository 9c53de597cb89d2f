"""Save the time of drawing in the tests that read only the text of a report."""

from contextlib import contextmanager
from unittest.mock import patch


@contextmanager
def skip_drawing():
    """Give the summary and the page blank charts."""
    with (
        patch("lab.report.summary.chart_files.render_file", return_value=b"<svg/>"),
        patch("lab.report.summary.pictures.render_svg", return_value="<svg/>"),
    ):
        yield
