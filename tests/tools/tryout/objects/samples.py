"""Manifests for the tests of the objects in `lab try`."""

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
