"""Plant an empty block in pod templates of a repository, one at a time: `planted_blocks.py FOLDER`.

It takes three templates that the default values render, and two that they do not. The exit code is 1 if
`lab scan --render` misses one of them, or has a finding in the unchanged copy.
"""

import json
import random
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

CONTAINERS = re.compile(r"^( +)containers:\s*$", re.MULTILINE)


def run_lab(folder: Path, subcommand: str) -> dict:
    argv = [sys.executable, "-m", "lab", subcommand, ".", "--render", "--json"]
    return json.loads(subprocess.run(argv, cwd=folder, capture_output=True, check=False).stdout)


def list_findings(folder: Path) -> dict[str, str]:
    findings = run_lab(folder, "scan")["findings"]
    return {finding["file"]: finding["affected"] for finding in findings if finding["affected"] != "no"}


def choose_templates(folder: Path) -> list[tuple[str, bool]]:
    """Return five templates of charts that render, and whether each has output by default."""
    rendered = {pod["location"]["file"] for pod in run_lab(folder, "why")["pods"]}
    failed = {entry["file"] for entry in run_lab(folder, "scan")["not_evaluated"]}
    paths = sorted(folder.glob("**/templates/**/*.yaml"))
    names = [str(path.relative_to(folder)) for path in paths if CONTAINERS.search(path.read_text())]
    names = [name for name in names if name.partition("/templates/")[0] not in failed]
    random.Random(0).shuffle(names)
    off = [name for name in names if name not in rendered][:2]
    on = [name for name in names if name in rendered][:3]
    return [(name, name in rendered) for name in on + off]


def main(source: Path) -> int:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(shutil.copytree(source, Path(name, "copy"), symlinks=True))
        false_alarms = list_findings(folder)
        print(f"findings in the unchanged copy: {false_alarms}")
        missed = 0
        for template, is_on in choose_templates(folder):
            text = (folder / template).read_text()
            (folder / template).write_text(CONTAINERS.sub(r"\1resources: {}\n\g<0>", text, count=1))
            answer = list_findings(folder).get(template, "missed")
            (folder / template).write_text(text)
            print(f"{template}, {'on' if is_on else 'off'} by default: {answer}")
            missed += answer == "missed"
    return 1 if missed or false_alarms else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
