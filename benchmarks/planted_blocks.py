"""Plant an empty block in a repository, one at a time and in several ways: `planted_blocks.py FOLDER`.

It takes two templates that the default values render, two that they do not, and two kustomizations with a Deployment.
`--exclude` leaves out whatever else was not evaluated, so that the unchanged copy passes `lab scan --render --strict`.
The exit code is 1 if that command passes a planted block, names another file for it, or fails the unchanged copy.
"""

import json
import random
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections import Counter
from pathlib import Path

import yaml

from labtools.helm.charts import find_chart

CONTAINERS = re.compile(r"^( +)containers:\s*$", re.MULTILINE)
SUBCHART = {
    "planted/Chart.yaml": "apiVersion: v2\nname: planted\nversion: 1.0.0\n",
    "planted/templates/_pod.tpl": '{{- define "planted.pod" -}}\ncontainers:\n'
    "- {name: a, image: a, resources: {requests: {cpu: 1}}}\n{{- end }}\n",
    "planted/templates/pod.yaml": "{{- if CONDITION }}\napiVersion: v1\nkind: Pod\nmetadata: {name: planted}\nspec:\n"
    '  resources: {}\n  {{- include "planted.pod" . | nindent 2 }}\n{{- end }}\n',
}


def run_lab(folder: Path, subcommand: str, *flags: str) -> tuple[int, dict]:
    argv = [sys.executable, "-m", "lab", subcommand, ".", "--render", "--json", *flags]
    result = subprocess.run(argv, cwd=folder, capture_output=True, check=False)
    return result.returncode, json.loads(result.stdout)


def scan(folder: Path, excluded: set[str], planted: str = "") -> str:
    code, report = run_lab(folder, "scan", "--strict", *(f"--exclude=/{path}" for path in excluded))
    sources = [source for finding in report["findings"] for source in finding["sources"]]
    if (report["affected"] or report["possibly_affected"]) and planted not in json.dumps(sources):
        return "another file"
    if report["affected"]:
        return "affected"
    if report["possibly_affected"]:
        return "possibly affected"
    if any(entry["error"] for entry in report["not_evaluated"]):
        return "does not render"
    return {0: "passed", 1: "not evaluated", 2: "error"}[code]


def insert(template: Path, text: str) -> None:
    """Put a line before the containers. INDENT in it stands for their indentation."""
    source = template.read_text()
    match = CONTAINERS.search(source)
    line = match[1] + text.replace("INDENT", str(len(match[1])))
    template.write_text(f"{source[: match.start()]}{line}\n{source[match.start() :]}")


def plant_in_template(template: Path, chart: Path) -> None:
    insert(template, "resources: {}")


def plant_in_named_template(template: Path, chart: Path) -> None:
    (chart / "templates/_planted.tpl").write_text('{{- define "planted" -}}\nresources: {}\n{{- end }}\n')
    insert(template, '{{- include "planted" . | nindent INDENT }}')


def plant_in_values(template: Path, chart: Path) -> None:
    with (chart / "values.yaml").open("a") as file:
        file.write("\nplanted: {resources: {}}\n")
    (chart / "values.schema.json").unlink(missing_ok=True)
    insert(template, "{{- toYaml $.Values.planted | nindent INDENT }}")


def plant_subchart(chart: Path, condition: str, *, is_packed: bool) -> None:
    (chart / "values.schema.json").unlink(missing_ok=True)
    for name, text in SUBCHART.items():
        path = chart / "charts" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text.replace("CONDITION", condition))
    if is_packed:
        with tarfile.open(chart / "charts/planted-1.0.0.tgz", "w:gz") as archive:
            archive.add(chart / "charts/planted", "planted")
        shutil.rmtree(chart / "charts/planted")


def plant_patch(kustomization: Path) -> None:
    """Also add a request: without one, the pod is BestEffort on every version, and the block changes nothing."""
    operations = [
        {"op": "add", "path": "/spec/template/spec/resources", "value": {}},
        {"op": "add", "path": "/spec/template/spec/containers/0/resources", "value": {"requests": {"cpu": "1"}}},
    ]
    kustomization.with_name("planted.yaml").write_text(yaml.safe_dump(operations))
    settings = yaml.safe_load(kustomization.read_text())
    settings.setdefault("patches", []).append({"path": "planted.yaml", "target": {"kind": "Deployment"}})
    kustomization.write_text(yaml.safe_dump(settings))


def list_plants(folder: Path):
    """Yield the kind and the file of each plant, and a function that puts it into a copy of the folder."""
    report = run_lab(folder, "why")[1]
    pods = report["pods"]
    unevaluated = {entry["file"] for entry in report["unexplained"]}
    rendered = sorted({pod["location"]["file"] for pod in pods})
    templates = []
    for names in (rendered, sorted(unevaluated)):
        suitable = [name for name in names if "templates/" in name and CONTAINERS.search((folder / name).read_text())]
        templates += random.Random(0).sample(suitable, min(2, len(suitable)))
    for name in templates:
        chart = Path(find_chart(str((folder / name).parent))).relative_to(folder)
        for plant in (plant_in_template, plant_in_named_template, plant_in_values):
            kind = plant.__name__.removeprefix("plant_in_").replace("_", " ")
            yield kind, name, lambda copy, plant=plant, name=name, chart=chart: plant(copy / name, copy / chart)
    if templates:
        yield "subchart", str(chart), lambda copy: plant_subchart(copy / chart, "true", is_packed=False)
        yield "subchart", str(chart), lambda copy: plant_subchart(copy / chart, ".Values.on", is_packed=True)
    built = {pod["location"]["file"] for pod in pods if pod["pod"].startswith("Deployment")}
    for name in [name for name in sorted(built) if "kustomization" in name][:2]:
        yield "patch", name, lambda copy, name=name: plant_patch(copy / name)


def main(source: Path) -> int:
    folder = source.resolve()
    unevaluated = {entry["file"] for entry in run_lab(folder, "scan")[1]["not_evaluated"]}
    unchanged = scan(folder, unevaluated)
    print(f"the unchanged repository: {unchanged}")
    answers = Counter()
    for kind, name, plant in list_plants(folder):
        with tempfile.TemporaryDirectory() as parent:
            copy = Path(shutil.copytree(folder, Path(parent, "copy"), symlinks=True))
            plant(copy)
            # A block in the values has no line, so the finding names the template that prints it.
            answer = scan(copy, unevaluated - {name}, name if kind in ("template", "values") else "planted")
        answers[answer] += 1
        print(f"{kind}, {name}: {answer}")
    print(dict(answers))
    return 0 if unchanged == "passed" and not answers["passed"] and not answers["another file"] else 1


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
