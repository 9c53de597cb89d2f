"""Deployments with several replicas, a quota, and the experiment that holds them."""

import yaml

from lab.experiment.loading import read_experiment


def build_deployment(name, replicas=1, *, spec=(), container=(), **requests):
    labels = {"app": name}
    containers = [{"name": "app", "image": "any", "resources": {"requests": requests}, **dict(container)}]
    template = {"metadata": {"labels": labels}, "spec": {"containers": containers, **dict(spec)}}
    fields = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": fields}


def build_quota(hard, namespace=None):
    metadata = {"name": "team", **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": {"hard": hard}}


def load(folder, objects, cases):
    (folder / "manifests").mkdir(exist_ok=True)
    (folder / "manifests/objects.yaml").write_text(yaml.safe_dump_all(objects))
    (folder / "manifests/cases.toml").write_text(cases)
    return read_experiment(folder)
