"""Read a folder of raw output, change single fields of it, and judge expressions against it."""

import json

from lab.claims.judge import judge
from lab.claims.language import parse_claims
from tests.helpers.captures import ROOT, cell_of, edit_json

ABSENT = object()


def read_raw(folder):
    """Return the text of every file in a folder of the repository."""
    return {path.name: path.read_text() for path in (ROOT / folder).iterdir()}


def read_capture(stage):
    return read_raw(f"tests/data/captures/v1.37.1/{stage}")


def set_fields(obj, fields):
    """Set the values at paths such as ``spec.containers.0.name``. ABSENT removes a field."""
    for path, value in fields.items():
        *parents, last = (int(key) if key.isdigit() else key for key in path.split("."))
        owner = obj
        for key in parents:
            owner = owner[key]
        if value is ABSENT:
            del owner[last]
        else:
            owner[last] = value


def edit_pod(raw, file, name, fields):
    """Set fields of one pod in a pod list."""

    def change(listing):
        [pod] = (pod for pod in listing["items"] if pod["metadata"]["name"] == name)
        set_fields(pod, fields)

    edit_json(raw, file, change)


def decide(stage, raw, *expressions):
    """Return the verdicts of claims that predict the expressions for v1.37.1."""
    fields = f'stage: {stage.name}\ntitle: T\nwhen: "True"'
    blocks = [
        f"```yaml\nid: c{index}\n{fields}\npredict: {json.dumps(text)}\nfalsify: {json.dumps(f'not ({text})')}\n```\n"
        for index, text in enumerate(expressions)
    ]
    return judge(stage, cell_of("v1.37.1"), raw, parse_claims("".join(blocks))).judgements
