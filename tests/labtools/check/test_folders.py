"""Small folders and their exit codes, on the real API servers of two versions. All cases share these servers."""

import json
import shutil
import subprocess
from typing import NamedTuple

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from labtools.check.discovery import Discovery
from labtools.check.servers import _discover
from tests.conftest import NEWEST
from tests.helpers.captures import ROOT
from tests.helpers.selection import scale_examples
from tests.labtools.check.real_servers import OLD, ONE, check, servers  # noqa: F401
from tests.labtools.check.samples import (
    SETTINGS,
    join,
    write_chart,
    write_definition,
    write_deployment,
    write_object,
    write_policy,
)

BOTH = f"--versions={OLD},{NEWEST}"
POLICY = write_policy()
VALID = write_policy("192.0.2.0/24")
NEWLY_REJECTED = "Failed: 1 object newly rejected"
SMALL = "requests: {cpu: 200m, memory: 128Mi}"
LIMITS = write_object(
    "LimitRange",
    "defaults, namespace: shop",
    rest="spec: {limits: [{type: Container, default: {cpu: 200m, memory: 128Mi}}]}",
)
QUOTA = write_object("ResourceQuota", "few, namespace: shop", rest="spec: {hard: {pods: '0'}}")
EMPTY_BLOCK = write_deployment("web, namespace: shop", "resources: {}", f"resources: {{{SMALL}}}")
RESTRICTED = write_object("Namespace", "shop, labels: {pod-security.kubernetes.io/enforce: restricted}")
BUDGET = write_object(
    "PodDisruptionBudget",
    "web",
    '{{ .Capabilities.APIVersions.Has "policy/v1/PodDisruptionBudget" | ternary "policy/v1" "policy/v1beta1" }}',
)
LEGACY = (
    '{{ if .Capabilities.APIVersions.Has "policy/v1beta1" }}\n'
    + write_object("PodSecurityPolicy", "web", "policy/v1beta1")
    + "{{ end }}"
)
OFFICE = write_chart(policy=write_policy('{{ required "office is required" .Values.office }}'))
SWITCH = SETTINGS + "immutable: {{ .Values.fixed }}"
SWITCHES = write_chart("a", a=SWITCH) | write_chart("b", a=SWITCH)
UNLIKELY = {"app/values.yaml": "office: 192.0.2.0/24", "values-a.yaml": "office: 192.0.2.1/24\nzone: a\nrack: b"}
OVERLAY = {
    "base/a.yaml": VALID,
    "base/kustomization.yaml": "resources: [a.yaml]",
    "dev/kustomization.yaml": "resources: [../base]\npatches: [{path: open.yaml}]",
}
INT32 = "{type: integer, format: int32, maximum: 4294967295}"
SOPS = "sops: {mac: 'ENC[AES256_GCM]'}"


class Case(NamedTuple):
    files: dict
    code: int
    words: str
    arguments: str = f". {BOTH}"


def gauge(group, version="v1", size=1):
    return write_object("Gauge", "small", f"{group}/{version}", f"size: {size}")


CASES = {
    "a valid object": Case({"a.yaml": VALID}, 0, "Passed: 1 of 1 object compared;"),
    "a new rejection": Case({"a.yaml": POLICY}, 1, "NetworkPolicy office (a.yaml:9)"),
    "three ranges": Case(
        {
            "a.yaml": write_policy(
                rest="        - ipBlock: {cidr: 198.51.100.7/24}\n        - ipBlock: {cidr: 203.0.113.9/24}"
            )
        },
        1,
        "3 such reasons in all",
    ),
    "behind an unknown field": Case({"a.yaml": write_policy(rest="  description: office")}, 1, NEWLY_REJECTED),
    "behind a placeholder in a label": Case({"a.yaml": write_policy(name="a, labels: {v: '${V}'}")}, 1, NEWLY_REJECTED),
    "behind a placeholder for its namespace": Case(
        {"a.yaml": write_policy(name="a, namespace: '${NS}'")}, 1, NEWLY_REJECTED
    ),
    "only an unknown field": Case(
        {"a.yaml": f"{SETTINGS}date: {{}}"}, 0, 'Rejected by both versions - unknown field "date"'
    ),
    "an unknown field on one version": Case(
        {"a.yaml": f"{SETTINGS}date: {{}}"}, 1, "Failed: 1 object rejected", f". {ONE}"
    ),
    "an undecodable object": Case(
        {"a.yaml": write_policy(rest="      ports: [{port: 80, endPort: '${LAST}'}]"), "b.yaml": SETTINGS},
        1,
        "1 object that was never validated",
    ),
    "a group without a dot": Case(
        {"a.yaml": VALID.replace(".k8s.io", ""), "b.yaml": SETTINGS}, 1, 'in version "networking/v1"'
    ),
    "a beta API that is off": Case(
        {"a.yaml": write_object("DeviceClass", "card", "resource.k8s.io/v1beta1"), "b.yaml": SETTINGS},
        1,
        "no matches for kind",
    ),
    "a group that is off": Case(
        {"a.yaml": write_object("StorageVersion", "a", "internal.apiserver.k8s.io/v1alpha1"), "b.yaml": SETTINGS},
        1,
        "no API that is on by default",
    ),
    "a number that is not finite": Case(
        {"a.yaml": f"{SETTINGS}data: {{last: .inf}}", "b.yaml": VALID},
        1,
        "ConfigMap settings (a.yaml:1): kubectl cannot send",
    ),
    "the settings of other tools": Case(
        {
            "a.yaml": VALID,
            "skaffold.yaml": write_object("Config", "a", "skaffold/v4beta1"),
            "kind.yaml": "apiVersion: kind.x-k8s.io/v1alpha4\nkind: Cluster",
        },
        0,
        "Passed",
    ),
    "many CPUs": Case(
        {"a.yaml": write_deployment(container="resources: {requests: {cpu: 64}}")}, 0, "Pods on v1.37.1: 1 Burstable."
    ),
    "a class under its LimitRange": Case(
        {"a.yaml": EMPTY_BLOCK, "limits.yaml": LIMITS}, 0, "BestEffort becomes Guaranteed"
    ),
    "the LimitRange of another overlay": Case(
        {
            "base/a.yaml": EMPTY_BLOCK,
            "base/kustomization.yaml": "resources: [a.yaml]",
            "dev/kustomization.yaml": "resources: [../base]",
            "prod/limits.yaml": LIMITS,
            "prod/kustomization.yaml": "resources: [../base, limits.yaml]",
        },
        0,
        "Pods on v1.37.1: 2 Burstable, 1 Guaranteed.",
    ),
    "a pod that Pod Security refuses": Case(
        {"a.yaml": join(RESTRICTED, EMPTY_BLOCK)}, 1, "Failed: 1 pod rejected", f". {ONE}"
    ),
    "the classes and the account of a pod": Case(
        {"a.yaml": write_deployment(pod="priorityClassName: high, runtimeClassName: kata, serviceAccountName: web")},
        0,
        "Passed",
        f". {ONE}",
    ),
    "a mistyped namespace": Case(
        {
            "a.yaml": join(
                write_object("Namespace", "shop"),
                write_object("ClusterRole", "a", "rbac.authorization.k8s.io/v1"),
                write_policy(name="a, namespace: shop"),
            )
        },
        2,
        "pass -n with one of shop",
        f". -n shpo {BOTH}",
    ),
    "a namespace without pods": Case(
        {"a.yaml": join(write_policy(name="a, namespace: edge"), EMPTY_BLOCK)},
        1,
        "1 object in another namespace",
        f". -n edge {BOTH}",
    ),
    "an empty version": Case({"a.yaml": POLICY}, 2, "has an empty item", f". --versions={OLD},"),
    "nothing to judge": Case({"README.md": POLICY}, 2, "no Kubernetes object is left"),
    "an unreadable file": Case(
        {"locked.yaml": b"\0GITCRYPT\0" + bytes(range(256)), "a.yaml": VALID}, 1, "locked.yaml: not a text file"
    ),
    "an unreadable file beside a rejection": Case(
        {"b.yaml": f"{SETTINGS}data: [", "a.yaml": POLICY}, 1, "1 object newly rejected, 1 file not judged"
    ),
    "no definition": Case(
        {"a.yaml": join(VALID, gauge("none.example", size=".inf"))},
        0,
        "1 object without its CRD. Passed: 1 of 2 objects",
    ),
    "a definition in each environment": Case(
        {
            "prod/a.yaml": join(write_definition("two.example"), gauge("two.example")),
            "dev/a.yaml": join(write_definition("two.example", "v2"), gauge("two.example", "v2")),
        },
        0,
        "Passed: 4 of 4 objects judged;",
        f". {ONE}",
    ),
    "a rejection by the second copy of a definition": Case(
        {
            "dev/crd.yaml": write_definition("peers.example"),
            "dev/a.yaml": gauge("peers.example"),
            "prod/crd.yaml": write_definition("peers.example", size=INT32),
            "prod/a.yaml": gauge("peers.example"),
        },
        1,
        "Gauge small (prod/a.yaml:1)",
    ),
    "conflicting definitions": Case(
        {
            "a.yaml": join(
                write_definition("both.example"),
                write_definition("both.example", size="{type: string}"),
                gauge("both.example"),
            )
        },
        0,
        "1 object with conflicting CRDs",
    ),
    "a rejection by one of two equally near definitions": Case(
        {
            "a.yaml": join(
                write_definition("tie.example"), write_definition("tie.example", size=INT32), gauge("tie.example")
            )
        },
        1,
        NEWLY_REJECTED,
    ),
    "a quoted and an unquoted number": Case(
        {"a.yaml": f"{SETTINGS}data: {{a: 1.10}}", "b.yaml": f"{SETTINGS}data: {{a: '1.10'}}"},
        1,
        "rejects 1 of 2",
        f". {ONE}",
    ),
    "an unrendered template": Case({"a.yaml": VALID, "b.yaml.j2": SETTINGS}, 1, "the file is a template"),
    "an impossible namespace": Case({"a.yaml": VALID}, 2, "cannot be a namespace", f". -n shop,web {BOTH}"),
    "a rejection in a patch": Case(
        OVERLAY | {"dev/open.yaml": POLICY}, 1, "office in dev/ (base/a.yaml:9, value in dev/open.yaml:9)"
    ),
    "a resource in a subdirectory": Case(
        {"kustomization.yaml": "resources: [a/a.yaml]", "a/a.yaml": POLICY}, 1, f"{NEWLY_REJECTED}; 1 of 1"
    ),
    "a patch that replaces the annotations": Case(
        {
            "a.yaml": POLICY,
            "kustomization.yaml": (
                "resources: [a.yaml]\n"
                "patches: [{target: {name: office}, patch: '- {op: add, path: /metadata/annotations, value: {a: b}}'}]"
            ),
        },
        1,
        "office (a.yaml:9)",
    ),
    "namesakes in one build": Case(
        {
            "kustomization.yaml": "resources: [a.yaml, b.yaml]",
            "a.yaml": POLICY,
            "b.yaml": write_object("NetworkPolicy", "office", "other.example/v3"),
        },
        1,
        NEWLY_REJECTED,
    ),
    "a subchart that its parent turns off": Case(
        write_chart(rest="dependencies: [{name: app, version: 1.0.0, condition: db}]", a=SETTINGS)
        | write_chart("app/charts/app", a=POLICY)
        | {"app/values.yaml": "db: false"},
        1,
        NEWLY_REJECTED,
        f"app/charts/app {BOTH}",
    ),
    "the kubeVersion of a subchart": Case(
        write_chart() | write_chart("app/charts/old", "kubeVersion: <1.37.0-0", a=VALID), 0, "Passed"
    ),
    "values that a template reads indirectly": Case(
        write_chart(a=write_policy('{{ index .Values "office" | default "192.0.2.0/24" }}'))
        | {"values-prod.yaml": "office: 192.0.2.1/24"},
        1,
        NEWLY_REJECTED,
    ),
    "a subchart that needs its parent": Case(
        write_chart()
        | write_chart("app/charts/app", a=write_policy("{{ .Values.global.office }}"))
        | {"app/values.yaml": "global: {office: 192.0.2.0/24}"},
        0,
        "Passed: 1 of 1",
        f". --strict {BOTH}",
    ),
    "the same value in the defaults and twice in other values": Case(
        OFFICE | {"app/values.yaml": "office: 192.0.2.1/24", "app/prod.yaml": "office: 192.0.2.1/24\nb: 192.0.2.1/24"},
        1,
        "value in app/values.yaml:1, app/prod.yaml)",
    ),
    "an excluded base": Case(OVERLAY | {"dev/open.yaml": POLICY}, 1, "1 of 1 object", f". --exclude /base {BOTH}"),
    "an excluded resource": Case(
        {"kustomization.yaml": "resources: [a.yaml, b.yaml]", "a.yaml": POLICY, "b.yaml": SETTINGS},
        0,
        "Passed: 1 of 1",
        f". --exclude a.yaml {BOTH}",
    ),
    "the resource of an unused component": Case(
        {"kustomization.yaml": "kind: Component\nresources: [a.yaml]", "a.yaml": POLICY}, 1, NEWLY_REJECTED
    ),
    "a generated name": Case(
        write_chart(a=write_object("ConfigMap", "a{{ randNumeric 9 }}", rest="date: {}")),
        0,
        "1 of 1 object compared; 1 rejected by both",
    ),
    "broken values with any name": Case(
        OFFICE | {"app/values.yaml": "office: 192.0.2.0/24", "app/prod.yaml": "office: a\n\tb: c"},
        1,
        "cannot be read. app/prod.yaml",
    ),
    "an empty kustomization": Case(
        {"a.yaml": VALID, "next/kustomization.yaml": "resources: []"}, 0, "it renders no object. next"
    ),
    "an unused patch": Case(
        {
            "kustomization.yaml": "resources: [a.yaml]",
            "a.yaml": VALID,
            "inject.yaml": write_object("Deployment", "web", "apps/v1"),
        },
        0,
        "1 object that is a patch",
        f". {ONE}",
    ),
    "SOPS in a kustomization": Case(
        {
            "kustomization.yaml": "resources: [a.yaml, b.yaml]",
            "a.yaml": VALID,
            "b.yaml": write_object("Secret", "a", rest=SOPS),
        },
        0,
        "1 object that is encrypted",
        f". {ONE}",
    ),
    "a base that its overlay corrects": Case(
        {
            "base/a.yaml": POLICY,
            "base/kustomization.yaml": "resources: [a.yaml]",
            "dev/open.yaml": VALID,
            "dev/kustomization.yaml": "resources: [../base]\npatches: [{path: open.yaml}]",
        },
        1,
        "NetworkPolicy office (base/a.yaml:9)",
    ),
    "a base that its overlay completes": Case(
        {
            "base/a.yaml": write_policy("CIDR"),
            "base/kustomization.yaml": "resources: [a.yaml]",
            "dev/open.yaml": VALID,
            "dev/kustomization.yaml": "resources: [../base]\npatches: [{path: open.yaml}]",
        },
        0,
        "1 object that is an incomplete base",
        f". {ONE}",
    ),
    "a remote base": Case(
        {"far/kustomization.yaml": "resources: [https://git.example/base]", "a.yaml": VALID},
        1,
        "far: the lab does not fetch",
    ),
    "the capabilities of the cluster": Case(
        write_chart(budget=BUDGET, legacy=LEGACY), 0, "Passed: 1 of 1 object compared;"
    ),
    "a kind of a definition among the capabilities": Case(
        write_chart(a='{{ if .Capabilities.APIVersions.Has "has.example/v1/Gauge" }}\n' + POLICY + "{{ end }}")
        | {"crds.yaml": write_definition("has.example")},
        1,
        NEWLY_REJECTED,
    ),
    "a lowest patch release": Case(write_chart(rest="kubeVersion: '>=1.35.2-0'", a=VALID), 0, "Passed: 1 of 1"),
    "a highest version": Case(
        write_chart(rest="kubeVersion: <1.37.0-0", a=VALID) | {"b.yaml": VALID},
        1,
        "for v1.37.1: chart requires kubeVersion",
    ),
    "production values": Case(
        OFFICE | {"app/values.yaml": "office: 192.0.2.0/24", "app/values-prod.yaml": "office: 192.0.2.1/24"},
        1,
        "NetworkPolicy office with app/values-prod.yaml",
    ),
    "defaults that do not render alone": Case(
        OFFICE | {"app/values-prod.yaml": "office: 192.0.2.0/24"}, 0, "Passed: 1 of 1 object", f". {BOTH} --strict"
    ),
    "the values of -f": Case(
        OFFICE | {"app/values.yaml": "office: 192.0.2.0/24", "env/prod.yaml": "office: 192.0.2.1/24"},
        1,
        NEWLY_REJECTED,
        f"app -f env/prod.yaml {BOTH}",
    ),
    "placeholders in the defaults": Case(
        write_chart(a=f"{SETTINGS}immutable: {{{{ .Values.on }}}}")
        | {"app/values.yaml": "'on': SET_ME", "app/prod.yaml": "'on': true"},
        0,
        "Passed: 1 of 1 object",
        f". {BOTH} --strict",
    ),
    "defaults that only test values complete": Case(
        OFFICE | {"app/ci/a.yaml": "office: 192.0.2.0/24"}, 1, "office is required", f". {BOTH} --strict"
    ),
    "values that no chart can decode": Case(
        SWITCHES | {"values-eu.yaml": "fixed: maybe"},
        0,
        "Not judged: 1 values file. Passed: 2 of 2 objects compared; 1 values file",
    ),
    "values that no chart can decode, on one version": Case(
        SWITCHES | {"values-eu.yaml": "fixed: maybe"}, 0, "Not judged: 1 values file.", f". {ONE}"
    ),
    "broken values beside two charts": Case(SWITCHES | {"values-eu.yaml": "fixed: ["}, 1, "Failed: 1 values file"),
    "a chart that is malformed with any values": Case(
        SWITCHES | {"a/values.yaml": "fixed: never", "values-eu.yaml": "fixed: maybe"}, 1, "never validated"
    ),
    "shared values that fail in the section of one chart": Case(
        SWITCHES | OFFICE | {"values-eu.yaml": "fixed: maybe\noffice: 192.0.2.0/24"}, 0, "values-eu.yaml: ConfigMap"
    ),
    "shared values that fail for the chart that knows fewer": Case(
        SWITCHES
        | write_chart("b", a=SETTINGS)
        | {"b/values.yaml": "fixed: a\nzone: a", "values-eu.yaml": "fixed: b\nzone: b"},
        0,
        "values-eu.yaml: ConfigMap",
    ),
    "two values files with one mistake": Case(
        SWITCHES | dict.fromkeys(["values-eu.yaml", "values-us.yaml"], "fixed: maybe"), 0, "2 values files not judged"
    ),
    "defaults that only unlikely values complete": Case(
        OFFICE | {"values-a.yaml": "office: 192.0.2.0/24\nzone: a"}, 0, "office is required"
    ),
    "a removed API that unlikely values turn on": Case(
        write_chart(
            a=SETTINGS, b="{{ if .Values.zone }}\n" + write_object("CronJob", "a", "batch/v1beta1") + "{{ end }}"
        )
        | UNLIKELY
        | {"app/values.yaml": ""},
        1,
        "CronJob a",
    ),
    "a new rejection with unlikely values": Case(OFFICE | UNLIKELY, 1, NEWLY_REJECTED),
    "unlikely values on one version": Case(OFFICE | UNLIKELY, 1, "-f FILE, as in: app -f values-a.yaml", f". {ONE}"),
    "a quota": Case(
        {"all.yaml": join(QUOTA, write_deployment("web, namespace: shop"))},
        0,
        "Not applied: ResourceQuota few. `lab try` applies quotas. Passed",
        f". {ONE}",
    ),
    "likely values on one version": Case(
        OFFICE | UNLIKELY | {"values-a.yaml": "office: 192.0.2.1/24"}, 1, "1 object rejected", f". {ONE}"
    ),
    "test values that repeat deployed ones": Case(
        OFFICE | {"app/ci/a.yaml": "office: 192.0.2.1/24", "app/values-prod.yaml": "office: 192.0.2.1/24"},
        1,
        "with app/values-prod.yaml",
    ),
    "only test values": Case(
        OFFICE | {"app/ci/a.yaml": "office: 192.0.2.1/24", "app/values.yaml": "office: 192.0.2.0/24"},
        1,
        "value in app/ci/a.yaml:1",
    ),
    "values next to the chart": Case(
        OFFICE | {"app/values.yaml": "office: 192.0.2.0/24", "prod.yaml": "office: 192.0.2.1/24"}, 1, "with prod.yaml"
    ),
    "a lookup of a custom kind": Case(
        write_chart(
            a=SETTINGS,
            b='{{ if or (lookup "far.example/v1" "Issuer" "" "a") (lookup "far.example/v1" "Issuer" "a" "").items }}\n'
            + POLICY
            + "{{ end }}",
        ),
        0,
        "Passed: 1 of 1",
    ),
    "a definition in another chart": Case(
        write_chart(a='{{ if .Capabilities.APIVersions.Has "other.example/v1" }}\n' + POLICY + "{{ end }}")
        | write_chart("operator", crd=write_definition("other.example")),
        1,
        NEWLY_REJECTED,
    ),
    "a mistyped namespace beside an object without one": Case(
        {"a.yaml": join(SETTINGS, write_policy(name="a, namespace: shop"))}, 2, "one of shop", f". -n shpo {BOTH}"
    ),
    "a namespace beside kube-system": Case(
        {"a.yaml": join(SETTINGS, write_object("ConfigMap", "a, namespace: kube-system"))},
        0,
        "Passed",
        f". -n shop {BOTH}",
    ),
    "a complete object with the name of a patch": Case(
        {"kustomization.yaml": "resources: []", "manual/patch-server.yaml": POLICY}, 1, NEWLY_REJECTED
    ),
    "a template that is off": Case(
        write_chart(a=SETTINGS, policy="{{ if .Values.on }}\n" + POLICY + "{{ end }}"),
        0,
        "values turn off were not seen",
    ),
    "one template as the argument": Case(write_chart(a=POLICY), 1, NEWLY_REJECTED, f"app/templates/a.yaml {BOTH}"),
    "a manifest among the files of a chart": Case(
        write_chart(a=SETTINGS) | {"app/files/a.yaml": POLICY}, 1, NEWLY_REJECTED, f"app app/files/a.yaml {BOTH}"
    ),
}
FOLDERS = ROOT / "tests/data/check"
QUOTING_HELM = ("secret-in-errors", "values-typo")
HARMED = [
    {"app/a.yaml": POLICY},
    {"app/patch-day.yaml": POLICY},
    {"app/a.yaml": POLICY, "app/kustomization.yaml": "resources: [a.yaml]"},
    {
        "app/a.yaml": VALID,
        "app/b.yaml": POLICY,
        "app/kustomization.yaml": "resources: [a.yaml]\npatches: [{path: b.yaml}]",
    },
    {"app/a.yaml": gauge("more.example"), "crds/a.yaml": write_definition("more.example", size=INT32)},
    OFFICE | {"app/values.yaml": "office: 192.0.2.1/24"},
    OFFICE | {"app/values-prod.yaml": "office: 192.0.2.1/24"},
    OFFICE | {"values-prod.yaml": "office: 192.0.2.1/24"},
]
EXPORT = write_definition("more.example").replace("example}", "example, uid: a}", 1)
SIBLING = write_chart("blog", a=SETTINGS) | {"blog/values.yaml": "theme: dark", "blog/ci/red.yaml": "theme: red"}
SIBLING_VALUES = "-f input/blog/ci/red.yaml"
ADDITIONS = [
    SIBLING,
    write_chart("."),
    {"dev/kustomization.yaml": "namespace: dev\nresources: [../app]"},
    {"fix/kustomization.yaml": "resources: [../app]\npatches: [{path: a.yaml}]", "fix/a.yaml": VALID},
    {"one/kustomization.yaml": "resources: [../app/a.yaml]\npatches: [{path: a.yaml}]", "one/a.yaml": VALID},
    {"kustomization.yaml": "resources: [app/a.yaml]\npatches: [{path: a.yaml}]", "a.yaml": VALID},
    {"far/kustomization.yaml": "resources: [../app, https://git.example/base]"},
    {"map/kustomization.yaml": "configMapGenerator: [{name: a, files: [../app/a.yaml]}]"},
    {"app/kustomization.yaml": "resources: []"},
    {"app/values-dev.yaml": "office: 192.0.2.0/24"},
    {"app/values-test.yaml": "office:\n\ta: b"},
    {"crds.yaml": EXPORT},
    {"app/export.yaml": EXPORT},
    {"app/broken.yaml": f" {SETTINGS}"},
    {"kustomization.yaml": "resources: ["},
]


def read_folder(name):
    folder = FOLDERS / name
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.mark.matrix(
    "a valid object",
    "a new rejection",
    "an unknown field on one version",
    "a class under its LimitRange",
    "a pod that Pod Security refuses",
    "an unreadable file",
    "nothing to judge",
    "a rejection in a patch",
    "the capabilities of the cluster",
    "production values",
    "unlikely values on one version",
    "a quota",
)
@pytest.mark.parametrize("name", CASES)
def test_the_exit_code_is_the_verdict(check, name):
    case = CASES[name]
    code, output, errors = check(case.files, case.arguments)

    assert case.words in " ".join((output + errors).split())
    assert code == case.code
    if "--allow-unjudged" in output:
        assert check({}, f"{case.arguments} --allow-unjudged")[0] == 0


UNPLACED = {"web.yaml": write_deployment("web")}
WOULD_APPLY = "would apply if deployed with the pods that have no namespace"


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("policies", "subject", "namespace"),
    [
        (join(LIMITS, QUOTA, RESTRICTED), "LimitRange defaults (policy.yaml:1) and 1 more", "shop"),
        (RESTRICTED, "Namespace shop (policy.yaml:1)", "shop"),
        (LIMITS.replace(", namespace: shop", ""), "LimitRange defaults (policy.yaml:1)", "NAMESPACE"),
        (join(RESTRICTED, LIMITS.replace("shop", "batch")), "Namespace shop (policy.yaml:1) and 1 more", "NAMESPACE"),
    ],
    ids=["all kinds", "labels", "no namespace", "two namespaces"],
)
def test_policies_that_may_be_meant_for_a_pod_get_one_warning(check, policies, subject, namespace):
    files = UNPLACED | {"api.yaml": write_deployment("api"), "policy.yaml": policies}
    code, output, _ = check(files, f". {BOTH} --strict")

    assert f"Warning: {subject} {WOULD_APPLY}; pass `-n {namespace}` for that answer." in output
    assert (code, output.count(WOULD_APPLY)) == (0, 1)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("files", "flags"),
    [
        (UNPLACED | {"api.yaml": write_deployment("api, namespace: shop")}, ""),
        (UNPLACED, "-n shop"),
        ({"web.yaml": write_deployment("web, namespace: batch"), "settings.yaml": SETTINGS}, ""),
        ({"other/web.yaml": write_deployment("web")}, ""),
        ({"policy.yaml": join(LIMITS, write_deployment("web"))}, ""),
        (UNPLACED | {"kustomization.yaml": "namespace: batch\nresources: [web.yaml]"}, ""),
    ],
    ids=["reaches a pod", "flag", "all pods placed", "other folder", "same file", "placed by a kustomization"],
)
def test_other_policies_get_no_warning(check, files, flags):
    code, output, _ = check({"policy.yaml": LIMITS} | files, f". {ONE} {flags}")

    assert WOULD_APPLY not in output
    assert code == 0


def test_no_namespace_is_advised_for_a_quota_because_the_check_applies_none(check):
    code, output, _ = check(UNPLACED | {"policy.yaml": QUOTA}, f". {ONE}")

    assert "`-n" not in output
    assert code == 0


def test_a_quota_that_reaches_no_pod_is_not_named(check):
    _, output, _ = check({"all.yaml": join(QUOTA, write_deployment("web, namespace: batch"))}, f". {ONE}")

    assert "ResourceQuota" not in output


@pytest.mark.parametrize("transcript", sorted(FOLDERS.glob("*.txt")), ids=lambda path: path.stem)
@pytest.mark.matrix("one-folder")
def test_the_whole_output_for_a_folder(check, transcript):
    """The first line of a transcript is the command, which runs in the folder of the same name."""
    command, _, expected = transcript.read_text().partition("\n")
    files = read_folder(transcript.stem)
    code, output, _ = check(files, command.removeprefix("$ lab check "))
    if transcript.stem in QUOTING_HELM and not subprocess.getoutput("helm version --short").startswith("v4"):
        pytest.skip("the transcript has the words of helm 4")
    assert f"{output}exit code {code}\n" == expected


@pytest.mark.exhaustive
@settings(max_examples=scale_examples(30), suppress_health_check=list(HealthCheck), deadline=None)
@given(
    harmed=st.sampled_from(HARMED),
    additions=st.lists(st.sampled_from(ADDITIONS), min_size=1, max_size=4),
    has_parent=st.booleans(),
    flags=st.sets(st.sampled_from(["--allow-unjudged", SIBLING_VALUES])),
)
@example(harmed=HARMED[-1], additions=[SIBLING], has_parent=False, flags=set())
@example(harmed=HARMED[-2], additions=[], has_parent=True, flags=set())
@example(harmed=HARMED[-2], additions=[], has_parent=False, flags={SIBLING_VALUES})
def test_more_input_never_hides_a_new_rejection(check, harmed, additions, has_parent, flags):
    shutil.rmtree("input", ignore_errors=True)
    folder = "input/all/charts" if has_parent else "input"
    files = {f"{folder}/{name}": text for group in (*additions, harmed) for name, text in group.items()}
    if has_parent:
        files |= write_chart("input/all") | {"input/all/values.yaml": "app: {office: 192.0.2.0/24}"}
    if SIBLING_VALUES in flags:
        files |= {f"input/{name}": text for name, text in SIBLING.items()}
    code, output, _ = check(files | {"input/other.yaml": SETTINGS}, " ".join(["input", BOTH, *sorted(flags)]))
    assert (code, "newly rejected" in output.splitlines()[-1]) == (1, True)


WITH_VALUES = ["foreign-values", "required-in-environments", "scaffold", "sibling-values", "values-without-chart"]


@pytest.mark.exhaustive
@settings(max_examples=scale_examples(30), suppress_health_check=list(HealthCheck), deadline=None)
@given(
    name=st.sampled_from(WITH_VALUES),
    key=st.sampled_from(["env", "service", "office", "storage"]),
    value=st.sampled_from(["dark", "[dark]", "{shade: dark}"]),
    place=st.sampled_from(["values-wiki.yaml", "values/wiki.yaml", "wiki/values-prod.yaml"]),
    flag=st.sampled_from(["", "--strict"]),
)
@example(name="sibling-values", key="env", value="dark", place="values-wiki.yaml", flag="--strict")
@example(name="foreign-values", key="storage", value="{shade: dark}", place="values-wiki.yaml", flag="")
def test_an_unrelated_chart_neither_fails_the_check_nor_hides_a_file(check, name, key, value, place, flag):
    """The chart shares one key with the input, in any shape."""

    def judge(files):
        below = {f"input/{path}": text for path, text in files.items()}
        code, output, _ = check(below, f"input {BOTH} --json {flag}")
        return code, {part["file"] for part in json.loads(output)["not_judged"]}

    shutil.rmtree("input", ignore_errors=True)
    before = judge(read_folder(name))
    wiki = write_chart("wiki", a=f"{SETTINGS}data:\n  a: {{{{ toJson .Values.{key} | quote }}}}")
    values = {"wiki/values.yaml": f"title: a\n{key}: {value}", place: f"title: b\n{key}: {value}"}
    assert judge(wiki | values) == before


def test_the_document_has_the_causes_and_nothing_of_a_secret(check):
    password = "correct-horse-battery"
    secrets = [
        write_object("Secret", "plain", rest=f"stringData: {{password: {password}}}"),
        write_object("Secret", "unencoded", rest=f"data: {{password: {password}}}"),
        write_object("Secret", "key", rest=f"stringData: {{'password:{password}': a}}"),
        write_object("Secret", f"indented, stringData: {{password: {password}}}"),
        write_object("Secret", f"label, labels: {{password: {password}!}}"),
        write_object("Secret", f"{{password: {password}}}"),
        write_object("secret", "small", rest=f"stringData: {{password: {password}}}"),
        write_object("Secret", "alias", rest=f"stringData: {{password: *{password}}}"),
    ]
    files = {
        "a.yaml": join(POLICY, *secrets),
        **write_chart(a=write_object("Secret", "a", rest=f"stringData: {{password: *{password}}}")),
        "literal/kustomization.yaml": f"secretGenerator: [{{name: a, literals: [password={password}, user]}}]",
        "file/kustomization.yaml": f"secretGenerator: [{{name: a, files: [password={password}]}}]",
        "nameless/kustomization.yaml": "resources: [a.yaml]",
        "nameless/a.yaml": f"apiVersion: v1\nkind: Secret\nstringData: {{password: {password}}}",
    }
    code, output, errors = check(files, f". {BOTH} --json --verbose")

    document = json.loads(output)
    assert (code, document["passed"]) == (1, False)
    assert [entry["changes"][0]["field_line"] for entry in document["entries"]] == [9]
    assert document["objects"][0]["answers"][NEWEST]["causes"] == [
        {"field": "spec.ingress[0].from[0].ipBlock.cidr", "type": "Invalid value"}
    ]
    assert password not in output + errors


PROBES = "startupProbe: {tcpSocket: {port: 80}}, livenessProbe: {tcpSocket: {port: 80}}"
SIDECAR = "initContainers: [{name: logs, image: logs, restartPolicy: Always}]"
STORAGE = LIMITS.replace("cpu: 200m, memory: 128Mi", "ephemeral-storage: 1Gi")


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("versions", "changes"),
    [
        (
            f"v1.34.12,{OLD},{NEWEST}",
            [(OLD, "startup-probe", "web"), (OLD, "kubelet-restart", "web"), (NEWEST, "ephemeral-storage", "db")],
        ),
        (
            "v1.34.12,v1.38.0-rc.0",
            [("v1.38.0-rc.0", "kubelet-restart", "web"), ("v1.38.0-rc.0", "ephemeral-storage", "db")],
        ),
        (f"{OLD},v1.36.5", []),
        (NEWEST, []),
    ],
)
def test_a_change_on_nodes_is_listed_where_it_is_new_for_the_stored_pod(check, versions, changes):
    """Only the LimitRange gives the sidecar its limit. The base of the overlay is the same workload."""
    files = {
        "db.yaml": join(STORAGE, write_deployment("db, namespace: shop", SIDECAR), write_deployment("plain")),
        "base/web.yaml": write_deployment(container=PROBES),
        "base/kustomization.yaml": "resources: [web.yaml]",
        "prod/kustomization.yaml": "resources: [../base]\nreplicas: [{name: web, count: 3}]",
    }
    code, output, errors = check(files, f". --versions={versions} --json")

    listed = json.loads(output)["node_changes"]
    found = [(entry["to"], entry["experiment"], pod["name"]) for entry in listed for pod in entry["workloads"]]
    assert found == [(version, experiment, f"Deployment {name}") for version, experiment, name in changes]
    assert all(entry["pull_request"] in errors for entry in listed)
    assert ("on nodes can harm your pods" in errors.splitlines()[-1]) == bool(changes)
    assert "has measured no changes" not in " ".join(errors.split())
    assert code == 0


def test_an_upgrade_beyond_the_measurements_says_so_once(check, monkeypatch):
    monkeypatch.setattr("labtools.check.output.MEASURED_MINORS", range(37, 39))
    _, output, _ = check({"a.yaml": VALID}, f". --versions=v1.34.12,{OLD},{NEWEST}")
    assert " ".join(output.split()).count("has measured no changes on nodes") == 1


SCALER = "spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}"
IS_OLD = '(semverCompare "<1.37-0" .Capabilities.KubeVersion.Version)'
OLD_SCALER = write_object("HorizontalPodAutoscaler", "web", "autoscaling/v1", SCALER)
SWITCHED = OLD_SCALER.replace("autoscaling/v1", f'autoscaling/{{{{ ternary "v1" "v2" {IS_OLD} }}}}')
OPTIONAL = write_chart(a=SETTINGS, b=f"{{{{ if .Values.scales }}}}\n{SWITCHED}{{{{ end }}}}")


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("files", "code", "is_stranded"),
    [
        (write_chart(a=SWITCHED), 1, True),
        (write_chart(a=SETTINGS, b=f"{{{{ if {IS_OLD} }}}}\n{OLD_SCALER}{{{{ end }}}}"), 1, True),
        (OPTIONAL | dict.fromkeys(["app/values-dev.yaml", "app/values-prod.yaml"], "scales: true"), 1, True),
        (OPTIONAL | {"app/ci/a.yaml": "scales: true"}, 0, False),
        (write_chart(a=SWITCHED.replace("web}", "web, annotations: {helm.sh/hook: test}}", 1)), 0, False),
        (write_chart(a=SETTINGS, b=write_object("ServiceMonitor", "a", "monitoring.coreos.com/v1")), 0, False),
        (write_chart(a=OLD_SCALER), 1, False),
    ],
    ids=["switched", "dropped", "deployed values", "test values", "hook", "never served", "rejected anyway"],
)
def test_a_chart_fails_if_its_installed_release_has_a_removed_api(check, monkeypatch, files, code, is_stranded):
    """No API that is on by default has ended since 1.32, so the later server hides one."""

    def discover(server):
        documents = dict(_discover(server).documents)
        if documents["/version"]["gitVersion"].startswith(NEWEST):
            documents["/apis/autoscaling/v1"] = documents["/apis/autoscaling/v1"] | {"resources": []}
        return Discovery(documents)

    monkeypatch.setattr("labtools.check.servers._discover", discover)
    actual, output, _ = check(files, f". {BOTH}")

    assert (actual, "`helm upgrade` will fail" in output) == (code, is_stranded)
    assert (NEWLY_REJECTED in output) == bool(code)
    assert ("An API version that is gone" in output) == bool(code and not is_stranded)


def test_a_definition_that_is_never_served_leaves_its_resources_unjudged(check):
    approved = "io, annotations: {api-approved.kubernetes.io: unapproved}}"
    definition = write_definition("storage.k8s.io", "v9").replace("io}", approved, 1)
    code, output, _ = check({"a.yaml": join(definition, gauge("storage.k8s.io", "v9"))}, f". {ONE}")
    assert (code, "1 object whose CRD is not served" in output) == (0, True)
