"""Manifests for the tests of the check."""

from pathlib import Path

DEFINITION = """\
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gauges.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: gauges, kind: Gauge}
  versions:
    - name: v1
      served: true
      storage: true
      schema: &schema
        openAPIV3Schema:
          type: object
          properties:
            spec: {type: object, properties: {size: {type: integer, maximum: 9}}}
    - {name: v2, served: true, storage: false, schema: *schema}
"""
GAUGES = f"""\
{{apiVersion: example.com/v2, kind: Gauge, metadata: {{name: small, namespace: plant}}, spec: {{size: 1}}}}
---
{{apiVersion: example.com/v1, kind: Gauge, metadata: {{name: large, namespace: plant}}, spec: {{size: 10}}}}
---
{DEFINITION}"""
"""The custom resources come before their definition, and their Namespace is missing. One of them is invalid."""


def write_object(kind, name, api_version="v1", rest=""):
    return f"apiVersion: {api_version}\nkind: {kind}\nmetadata: {{name: {name}}}\n{rest}\n"


def write_files(files):
    """Write files below the working directory."""
    for name, text in files.items():
        path = Path(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text if isinstance(text, bytes) else text.encode())


def write_policy(cidr="192.0.2.1/24", rest="", name="office"):
    """With the default range, 1.35 accepts this NetworkPolicy, and 1.36 rejects it."""
    spec = f"spec:\n  podSelector: {{}}\n  ingress:\n    - from:\n        - ipBlock:\n            cidr: {cidr}\n{rest}"
    return write_object("NetworkPolicy", name, "networking.k8s.io/v1", spec)


def write_deployment(name="web", pod="", container=""):
    template = (
        f"{{metadata: {{labels: {{app: web}}}}, spec: {{containers: [{{name: app, image: app, {container}}}], {pod}}}}}"
    )
    return write_object(
        "Deployment", name, "apps/v1", f"spec: {{selector: {{matchLabels: {{app: web}}}}, template: {template}}}"
    )


def write_definition(group, version="v1", size="{type: integer}"):
    schema = f"{{openAPIV3Schema: {{type: object, properties: {{size: {size}}}}}}}"
    versions = f"[{{name: {version}, served: true, storage: true, schema: {schema}}}]"
    spec = f"spec: {{group: {group}, scope: Namespaced, names: {{plural: gauges, kind: Gauge}}, versions: {versions}}}"
    return write_object("CustomResourceDefinition", f"gauges.{group}", "apiextensions.k8s.io/v1", spec)


def write_chart(folder="app", rest="", **templates):
    files = {f"{folder}/templates/{name}.yaml": text for name, text in templates.items()}
    return {f"{folder}/Chart.yaml": f"apiVersion: v2\nname: app\nversion: 1.0.0\n{rest}\n", **files}


def join(*documents):
    return "---\n".join(documents)


SETTINGS = write_object("ConfigMap", "settings")
