"""Objects in several namespaces, the experiment that holds them, and the warnings of its plan."""

import yaml

from lab.experiment.schema import ENFORCE
from lab.stages import by_name, ignored_settings
from lab.stages.common.admissions import exemptions
from tests.stages.requests.scenarios import Scenario


def build(kind, name, namespace, spec=None):
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec}


def build_pod(name, namespace, container=(), **spec):
    return build("Pod", name, namespace, {"containers": [{"name": "app", "image": "any", **dict(container)}], **spec})


def build_reader(name, namespace, *config_maps):
    sources = [{"configMapRef": {"name": config_map}} for config_map in config_maps or ["settings"]]
    return build_pod(name, namespace, {"envFrom": sources})


def build_range(namespace):
    return build("LimitRange", "caps", namespace, {"limits": [{"type": "Pod"}]})


def build_quota(namespace, resource="pods"):
    return build("ResourceQuota", "few", namespace, {"hard": {resource: 1}})


def build_settings(namespace, name="settings"):
    return build("ConfigMap", name, namespace)


def build_namespace(name, level="privileged"):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {ENFORCE: level}}}


def load(folder, *objects, cases=""):
    folder.mkdir(exist_ok=True)
    return Scenario(cases=cases, manifests={"all.yaml": yaml.safe_dump_all(objects)}).load(folder)


def list_warnings(experiment, *stages):
    lines = [
        line
        for stage in stages or ["class"]
        for line in ignored_settings.list_substitutions(by_name[stage], experiment)
    ]
    return list(dict.fromkeys(lines))


def build_policy(selector=None, expression="true", resource="pods", parameter=None):
    spec = {
        "matchConstraints": {"resourceRules": [{"resources": [resource]}]},
        "validations": [{"expression": expression}],
    }
    binding = {"policyName": "rule", "matchResources": {"namespaceSelector": selector}}
    if parameter is not None:
        spec["paramKind"] = {"apiVersion": "v1", "kind": "ConfigMap"}
        binding["paramRef"] = {"name": "limits", **parameter}
    objects = (
        build("ValidatingAdmissionPolicy", "rule", "", spec),
        build("ValidatingAdmissionPolicyBinding", "bound", "", binding),
    )
    return [obj | {"apiVersion": f"{exemptions.POLICY_GROUP}/v1"} for obj in objects]
