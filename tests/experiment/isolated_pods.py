"""An experiment with real images, and the warning without KVM."""

import json

from lab.experiment.loading import read_experiment

WARNING = "Run only images that you trust"


def build_container(key="containers", **fields):
    return {key: [{"name": key.lower(), "image": "app:1", **fields}]}


def write_experiment(folder, spec=None, cases="", files=None, real_images="true"):
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": build_container() | (spec or {})}
    texts = {"web.yaml": json.dumps(pod), "cases.toml": f"[node]\nreal_images = {real_images}\n{cases}"}
    (folder / "manifests").mkdir(exist_ok=True)
    for name, text in (texts | (files or {})).items():
        (folder / "manifests" / name).write_text(text)
    return read_experiment(folder)
