"""`lab scan`, `lab why` and `lab try` account for all their input, and objects reach only the pods in their scope."""

import contextlib
import os
import tempfile
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labtools.check.servers import Servers
from tests.helpers.selection import scale_examples
from tests.labtools.check.fakes import accept_objects
from tests.labtools.commands.input_folder import (
    APPLICATION,
    EMPTY_BLOCK,
    RELEASE,
    K,
    folder,  # noqa: F401
    limits,
    pod,
    run,
    run_json,
    write,
)
from tests.labtools.manifests import load_workloads


def classes(flags=""):
    pods = run_json(f"why . --versions 1.37 {flags}")["pods"]
    rows = []
    for entry in pods:
        qos = entry["answers"][0]["class"]
        rows.append((entry["namespace"] or "", qos, bool(entry["warnings"])))
    return sorted(rows)


BASE = {"base/web.yaml": pod(), f"base/{K}": "resources: [web.yaml]"}
PATCH = "[{op: add, path: /spec/containers/0/resources, value: {}}]"
SCOPES = {
    "same file": ({"a.yaml": f"{pod()}---\n{limits()}"}, [("", "Guaranteed", False)]),
    "another file": ({"a.yaml": pod(), "b.yaml": limits()}, [("", "BestEffort", True)]),
    "a namespace in another file": ({"a.yaml": pod(), "b.yaml": limits("namespace: x")}, [("", "BestEffort", True)]),
    "the file's only namespace": ({"a.yaml": f"{pod()}---\n{limits('namespace: x')}"}, [("", "Guaranteed", True)]),
    "one of the file's namespaces": (
        {"a.yaml": "---\n".join([pod(), pod("b", "namespace: z"), limits("namespace: x")])},
        [("", "BestEffort", True), ("z", "BestEffort", False)],
    ),
    "same namespace": (
        {"a.yaml": pod("a", "namespace: x"), "b.yaml": limits("namespace: x")}, [("x", "Guaranteed", False)]
    ),
    "the outermost namespace": (
        {**BASE, f"base/{K}": "{namespace: b, resources: [web.yaml]}", "o/l.yaml": limits("namespace: z"),
         f"o/{K}": "{namespace: x, resources: [../base, l.yaml]}"},
        [("x", "Guaranteed", False)],
    ),
    "rival overlays": (
        {**BASE, "dev/l.yaml": limits(), f"dev/{K}": "{namespace: x, resources: [../base, l.yaml]}",
         f"prod/{K}": "{namespace: x, bases: [../base]}"},
        [("x", "BestEffort", False), ("x", "Guaranteed", False)],
    ),
    "a component": (
        {**BASE, "c/l.yaml": limits(), f"c/{K}": "{kind: Component, resources: [l.yaml]}",
         f"o/{K}": "{resources: [../base], components: [../c]}"},
        [("", "Guaranteed", False)],
    ),
    "another kustomization of the namespace": (
        {**BASE, f"o/{K}": "{namespace: x, resources: [../base]}", "l.yaml": limits("namespace: x")},
        [("x", "Guaranteed", True)],
    ),
    "a patch": (
        {**BASE, f"o/{K}": f"{{resources: [../base], patches: [{{target: {{kind: Pod}}, patch: '{PATCH}'}}]}}"},
        [("", "BestEffort", True)],
    ),
    "a patch of another workload": (
        {**BASE, f"o/{K}": f"{{resources: [../base], patches: [{{target: {{name: db}}, patch: '{PATCH}'}}]}}"},
        [("", "BestEffort", False)],
    ),
    "a cycle": ({**BASE, f"base/{K}": "{namespace: x, resources: [web.yaml, .]}"}, [("x", "BestEffort", False)]),
}  # fmt: skip


@pytest.mark.matrix
@pytest.mark.parametrize(("files", "expected"), SCOPES.values(), ids=SCOPES)
def test_all_commands_apply_a_limit_range_to_the_same_pods(files, expected):
    write(files)
    assert classes() == expected
    reached = sum(qos == "Guaranteed" for _, qos, _ in expected)
    assert sum(bool(workload.context) for workload in load_workloads(".")) == reached
    write({name: text.replace("spec:\n", f"spec:\n{EMPTY_BLOCK}") for name, text in files.items()})
    assert run_json("scan .")["affected"] == reached


def test_the_namespace_flag_selects_by_the_namespace_of_the_kustomization():
    write({"a.yaml": pod("a", "namespace: z", EMPTY_BLOCK), K: "{namespace: x, resources: [a.yaml]}", "b.yaml": pod()})

    assert classes("-n x") == [("x", "BestEffort", False)] * 2
    assert [workload.name for workload in load_workloads(".", namespace="z")] == ["web"]
    assert "namespace of -n" in run("try a.yaml -n other")[1]
    assert [run_json(f"scan . -n {name}")["pod_specs"] for name in "xz"] == [2, 1]


def test_a_limit_range_on_the_command_line_may_reach_any_directory():
    write({"apps/web/web.yaml": pod(spec=EMPTY_BLOCK), "policy/limits.yaml": limits()})

    assert [run(f"scan {paths}")[0] for paths in ("policy/limits.yaml apps", "policy apps", ".")] == [1, 1, 0]
    assert "would apply" in run("why policy/limits.yaml apps")[1]


def test_every_answer_names_the_limit_range_that_changed_it():
    items = (
        "kind: LimitRangeList\nitems: [{metadata: {name: small}, spec: {limits: [{type: Container, max: {cpu: 1}}]}}]\n"
    )
    write({"a.yaml": "---\n".join([items, *(pod(name, spec=EMPTY_BLOCK) for name in "abcd")])})

    for line in ("why .", "why . --name a", "why . --json", "scan .", "scan . -o markdown", "scan . -o sarif"):
        assert "LimitRange small (a.yaml:2)" in run(line)[1], line


PIPE = "COMMAND | LAB -"
UNEVALUATED = {
    "c": ({"c/Chart.yaml": "dependencies: [{name: a}]", "c/charts/a/Chart.yaml": ""}, "LAB c --render"),
    "k": ({f"k/{K}": "helmCharts: [{name: a}]"}, "LAB k --render"),
    "outer": ({f"k/{K}": "helmCharts: [{name: a}]", f"outer/{K}": "resources: [../k]"}, "LAB outer --render"),
    "remote": ({f"remote/{K}": "resources: ['https://example.test/a']"}, "LAB remote --render"),
    "release.yaml": ({"release.yaml": RELEASE}, "LAB --live"),
    "argo.yaml": ({"argo.yaml": APPLICATION % "elsewhere"}, "LAB --live"),
    "db.yaml": ({"db.yaml": "apiVersion: a.io/v1\nkind: Cluster\nspec: {instances: 3}"}, "LAB --live"),
    "main.tf": ({"main.tf": 'resource "a" "b" {\n  containers = []\n}'}, PIPE),
    "a b.jsonnet": ({"a b.jsonnet": "{containers: []}"}, PIPE),
    "web.yaml.j2": ({"web.yaml.j2": pod()}, "LAB web.yaml.j2"),
    "deploy": ({"deploy": f"kubectl apply -f - <<END\n{pod()}END"}, PIPE),
    ".terraform": ({".terraform/web.yaml": pod()}, "LAB .terraform"),
    "scalar.yaml": ({"scalar.yaml": "containers = [app]"}, PIPE),
    "lib/main.tf": ({"lib/Chart.yaml": "type: library", "lib/main.tf": "containers = []"}, PIPE),
    "chart.tgz": ({"chart.tgz": ""}, "LAB FOLDER"),
    "typo.yaml": ({"typo.yaml": pod().replace("containers", "containres")}, "lab check typo.yaml"),
}


@pytest.mark.matrix
@pytest.mark.parametrize("name", UNEVALUATED)
def test_objects_that_may_create_pods_are_reported_with_a_command(name):
    files, command = UNEVALUATED[name]
    write({"fine.yaml": pod(), **files})

    for subcommand, key in (("scan", "not_evaluated"), ("why", "unexplained")):
        entries = [(entry["file"], entry["command"]) for entry in run_json(f"{subcommand} .")[key]]
        assert entries == [(name, command.replace("LAB", f"lab {subcommand}"))]
        code, output = run(f"{subcommand} . --details")
        is_unseen_chart = subcommand == "scan" and f"{name}/Chart.yaml" in files
        assert (code, "\nNot evaluated: 1" in output) == (3 if is_unseen_chart else 0, True)
    assert "Not evaluated" in run_json("scan .")["answer"]
    assert all(name in run(f"scan . -o {output}")[1] for output in ("markdown", "sarif"))
    assert run("scan . --strict")[0] == 1


def test_unrelated_input_passes_a_strict_scan():
    write({"apps/web.yaml": pod(), "argo.yaml": APPLICATION % "apps", "README.md": "Our containers run here."})
    write({".git/config": '[remote "origin"]\n\turl = a\n'})
    write({".git/a": pod(), "lib/Chart.yaml": "type: library", "compose.yaml": "services: {a: {image: a}}"})
    Path("logo.png").write_bytes(b"\x89PNG\0containers:")
    os.mkfifo("pipe")
    os.symlink("apps", "link")

    assert run("scan . --strict") == (0, "Not affected: 1 pod spec in 4 objects.\n")


@pytest.mark.parametrize(
    ("text", "named"),
    [
        (pod() + "\u00a0\u00a0\u00a0\u00a0resources: {limits: {cpu: 1}}\n", "no-break space"),
        (pod() + "    resources: {limits: {cpu:\u00a01}}\n", "no-break space"),
        (pod() + "    \u200bresources: {}\n", "zero width space"),
        (pod() + "    resouces: {}\n", "resouces"),
        (pod() + "    resources:\n    limits: {cpu: 1}\n", "`limits`"),
        (pod() + "resources: {}\n", "`resources`"),
        (pod(metadata="namepsace: x"), "namepsace"),
        (pod().replace("spec:", "Spec:"), "`Spec`"),
        (f"{pod()}---\n{limits().replace('default', 'defaults')}", "`defaults`"),
        (f"{pod()}---\n{limits().replace('LimitRange', 'Limitrange')}", "`Limitrange`"),
    ],
)
def test_a_misspelt_or_misindented_field_is_named(text, named):
    write({"a.yaml": text})

    assert all(named in run(f"{subcommand} a.yaml --details")[1] for subcommand in ("scan", "why"))
    assert run("scan a.yaml --strict")[0]


def test_why_reports_objects_that_affect_admission():
    labels = "{pod-security.kubernetes.io/enforce: baseline}"
    objects = [
        "apiVersion: admissionregistration.k8s.io/v1\nkind: ValidatingAdmissionPolicy\n",
        f"apiVersion: v1\nkind: Namespace\nmetadata: {{name: x, labels: {labels}}}\n",
        *(f"apiVersion: v1\nkind: ResourceQuota\nmetadata: {{name: {name}, namespace: {name}}}\n" for name in "xz"),
    ]
    write({"a.yaml": "---\n".join([pod(metadata="namespace: x"), *objects])})

    unexplained = run_json("why .")["unexplained"]
    assert [(entry["title"], entry["command"]) for entry in unexplained] == [
        ("ValidatingAdmissionPolicy", "lab try . --live"),
        ("Namespace x", "lab try ."),
        ("ResourceQuota x", "lab try ."),
    ]


def test_long_lists_are_grouped():
    template = pod(spec="  {{ .x }}: 1\n")
    for number in range(40):
        write({f"{number}.yaml": pod(spec="  [: 1\n"), f"{number}.j2": template})

    for subcommand in ("scan", "why"):
        code, output = run(f"{subcommand} .")
        assert (code, "40 files" in output.rpartition("Not evaluated")[2]) == (2, True)
        assert len(output.splitlines()) < 35
        assert all(f"39{suffix}" in run(f"{subcommand} . --details")[1] for suffix in (".yaml", ".j2"))


def test_a_suggested_limit_is_marked_as_an_example_with_its_consequence():
    write({"a.yaml": pod() + "    resources: {requests: {cpu: 10m}, limits: {memory: 1Gi}}\n"})

    [change] = run_json("why .")["pods"][0]["answers"][0]["higher"]["write"]
    assert change["is_example"] is True
    assert "throttled" in change["consequence"]
    assert "OOM" not in change["consequence"]
    assert all(text in run("why .")[1] for text in ("# for example", "throttled"))


def test_try_lists_all_rejections_with_their_locations(monkeypatch):
    monkeypatch.setattr(Servers, "_ask_together", accept_objects)
    write({"a.yaml": "---\n".join(pod(name, spec="  hostPID: true\n") for name in "ab")})

    code, output = run("try a.yaml --real-images --versions 1.37")
    assert code == 2
    assert all(origin in output for origin in ("Pod a (a.yaml:1)", "Pod b (a.yaml:10)"))


NAMESPACES = st.sampled_from(["", "namespace: x", "namespace: z"])
PODS = st.builds(pod, st.just("web"), NAMESPACES, st.sampled_from(["", EMPTY_BLOCK]))
DOCUMENTS = PODS | st.builds(limits, NAMESPACES)
FOLDERS = st.sampled_from(["", "a/", "a/b/", "z/", ".hidden/"])
SUFFIXES = st.sampled_from([".yaml", ".YML", ".json", ".yaml.j2", ".tf", ".toml", ".tpl", ".txt", ".py", ""])
WRAPPERS = st.sampled_from(["%s", "{{ if .a }}\n%s", "x = '''\n%s'''\n", "a: 1\n---\n%s", "[%s"])


@settings(max_examples=scale_examples(60))
@given(
    st.lists(st.lists(DOCUMENTS, min_size=1, max_size=3), min_size=1, max_size=3),
    st.booleans(),
    FOLDERS,
    SUFFIXES,
    WRAPPERS,
    st.sampled_from([pod("new"), pod("new", "namespace: other"), limits(), limits("namespace: other")]),
)
def test_an_unrelated_file_changes_no_other_result_and_is_always_reported(
    files, kustomize, folder, suffix, wrapper, text
):
    new = f"{folder}new{suffix}"

    def answer():
        entries = [*run_json("why .")["pods"], *run_json("scan .")["findings"]]
        return [entry for entry in entries if entry.get("location", entry)["file"] != new]

    with tempfile.TemporaryDirectory() as root, contextlib.chdir(root):
        write({f"a/{number}.yaml": "---\n".join(documents) for number, documents in enumerate(files)})
        if kustomize:
            write({f"a/{K}": "resources: [0.yaml]"})
        before = answer()
        write({new: wrapper % text})
        assert answer() == before
        if "containers" in text:
            report = run_json("scan .")
            listed = ".hidden" if "hidden" in new else new
            assert listed in run("why . --details")[1]
            os.remove(new)
            assert report != run_json("scan .")
