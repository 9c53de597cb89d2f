"""A copy of a chart has the files that helm reads from the chart itself."""

import subprocess

import pytest

from labtools.helm import copies
from labtools.helm.chart import Chart
from tests.helpers.programs import needs_helm

FILES = ("a.txt", "b.txt", "ci/a.txt", "ci/deep/b.txt", "docs/ci", "docs/a.txt", "docs/.hidden", "templates/x/_a.tpl")
TEMPLATE = """\
kind: ConfigMap
apiVersion: v1
metadata: {name: files}
data: {files: "{{ range $name, $_ := .Files }}{{ $name }} {{ end }}"}
"""
PATTERNS = (
    "a.txt", "/a.txt", "*.txt", "ci", "ci/", "/ci", "ci/*", "ci/*/", "*/a.txt", "./ci", ".*", "docs/.*", "?.txt",
    "[ab].txt", "[^a].txt", "[!a].txt", "ci/[^a]*", "\\a.txt", "x/", "*.txt\n!a.txt", "ci # builds",
)  # fmt: skip


def render(folder):
    result = subprocess.run(["helm", "template", folder], capture_output=True, text=True, timeout=60)
    return result.returncode, result.stdout


@needs_helm
@pytest.mark.parametrize("pattern", PATTERNS)
def test_helm_sees_the_same_files_in_the_copy(tmp_path, pattern):
    files = dict.fromkeys(FILES, "") | {".helmignore": pattern, "templates/files.yaml": TEMPLATE}
    files["Chart.yaml"] = "apiVersion: v2\nname: shop\nversion: 1.0.0\n"
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    expected = render(tmp_path)
    (tmp_path / ".git").mkdir()

    with copies.complete(Chart.open(str(tmp_path))) as copy:
        assert render(copy) == expected
