"""`lab scan`: results, exit codes, output formats, GitLab runners and live clusters."""

import io
import json
import os
import re
import sys
from pathlib import Path

import pytest
import yaml

from lab.cli.main import kubectl_plugin, main

ROOT = Path(__file__).resolve().parents[3]
POD = """\
apiVersion: v1
kind: Pod
metadata: {name: emp, namespace: team}
spec:
  resources: {}
  containers:
  - name: app
    image: registry.example/app:1
    resources: {requests: {cpu: 500m, memory: 256Mi}}
"""
HARMLESS = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: harmless}
spec:
  template:
    spec:
      containers:
      - name: app
        resources: {}
"""


@pytest.fixture
def run(capsys, tmp_path, monkeypatch):
    """Run a scan in a temporary folder. Return the exit code, stdout and stderr."""
    monkeypatch.chdir(tmp_path)

    def scan(*argv):
        code = main(["scan", *argv])
        return code, *capsys.readouterr()

    return scan


def write(folder, **files):
    for name, text in files.items():
        path = folder / name.replace("__", "/").replace("_", ".")
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)


# --- results ----------------------------------------------------------------------------------------------------------


def test_the_result_comes_first_with_file_line_and_fix(run, tmp_path):
    write(tmp_path, a_yaml=HARMLESS, sub__b_yaml=POD)
    code, out, _ = run(".")

    assert code == 1
    assert out.startswith("AFFECTED: ")
    assert "1 of 2 pod specs" in " ".join(out.split())
    assert "sub/b.yaml:5  Pod emp, namespace team  should be Burstable" in out
    assert "fix: remove" in out


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (HARMLESS, 0),
        (POD, 1),
        (f"a: [\n---\n{POD}", 2),
        (POD.replace("500m", "much"), 2),
        ("", 0),
        ("# x\n", 0),
        ("[1, 2]\n", 0),
    ],
    ids=["fine", "affected", "partly-unreadable", "no-quantity", "empty", "comment", "no-object"],
)
def test_exit_codes(run, tmp_path, text, code):
    write(tmp_path, x_yaml=text)

    assert run("x.yaml")[0] == code
    assert run(".")[0] == code


def test_input_without_readable_objects_is_reported_in_one_line(run, tmp_path):
    (tmp_path / "empty").mkdir()
    write(tmp_path, x_yaml=POD)

    for argv in (["empty"], ["gone.yaml"], [], ["-n", "other", "x.yaml"]):
        code, out, err = run(*argv)
        assert (code, len((out + err).splitlines())) == (2, 1), argv
    assert "namespace other" in out


def test_an_unreadable_document_hides_no_finding(run, tmp_path):
    write(tmp_path, x_yaml=f"a: [\n---\n{POD}")
    _, out, err = run("x.yaml")

    assert "x.yaml:7  Pod emp" in out
    assert "x.yaml:2: not YAML" in err


def test_piped_output_has_at_most_100_columns_and_whole_paths(run, tmp_path):
    name = (
        "a-folder-with-a-name/that-is-so-long/that-no-line-of-a-terminal-would-have-room-for-it-and-more-than-that.yaml"
    )
    (tmp_path / name).parent.mkdir(parents=True)
    (tmp_path / name).write_text(POD)
    _, out, _ = run(".", "--details")

    assert f"  {name}:5\n" in out
    assert all(len(line) <= 100 for line in out.splitlines() if name not in line)


def test_standard_input_in_utf_16_as_powershell_writes_it(run, monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(POD.encode("utf-16"))))

    assert run("-")[0] == 1


def test_a_version_that_has_the_fix_is_not_affected(run, tmp_path):
    write(tmp_path, x_yaml=POD)

    assert [run("x.yaml", "--cluster-version", version)[0] for version in ("1.36", "v1.37.2")] == [1, 0]


def test_versions_before_1_34_get_a_warning_about_the_upgrade(run, tmp_path):
    write(tmp_path, a_yaml=HARMLESS, b_yaml=POD)
    code, out, _ = run(".", "--cluster-version", "1.33")

    assert code == 0
    assert "1 of 2 pod specs" in " ".join(out.split())
    assert "b.yaml:5  Pod emp" in out
    assert "a.yaml" not in out


@pytest.mark.parametrize(
    "text",
    [
        "[[runners]]\n[runners.kubernetes]\ncpu_request = '1'\n",
        "apiVersion: apps/v1\nkind: Deployment\nspec: {template: {spec: {resources: {}}}}\n",
        "spec:\n  containers: []\n  resources: {{ toYaml .Values.x }}\n",
    ],
    ids=["runner-without-version", "patch", "template"],
)
def test_a_possible_finding_stays_possible_after_an_upgrade(run, tmp_path, text):
    write(tmp_path, x_yaml=text)
    note = json.loads(run("x.yaml", "--templates", "--json")[1])["findings"][0]["note"]
    code, out, _ = run("x.yaml", "--templates", "--cluster-version", "1.33")

    assert (code, "may run" in out, note in " ".join(out.split())) == (0, True, True)
    assert run("x.yaml", "--templates", "--cluster-version", "1.37")[0] == 0


# --- output formats ---------------------------------------------------------------------------------------------------


def test_output_formats(run, tmp_path):
    write(tmp_path, x_yaml=POD, y_yaml="containers: [\n")
    out = {form: run(".", "-o", form)[1] for form in ("json", "yaml", "markdown", "sarif", "codequality")}

    data = json.loads(out["json"])
    [cause] = data["causes"]
    [finding] = cause["findings"]
    assert (finding["file"], finding["line"], finding["classes"]["1.34-1.36"]) == ("x.yaml", 5, "BestEffort")
    assert cause["fixes"]
    assert cause["effects"]
    assert data["problems"][0]["file"] == "y.yaml"
    assert yaml.safe_load(out["yaml"]) == data
    assert "| x.yaml:5 | Pod emp, namespace team | BestEffort | Burstable |" in out["markdown"]

    [log] = json.loads(out["sarif"])["runs"]
    [result] = log["results"]
    assert result["locations"][0]["physicalLocation"] == {
        "artifactLocation": {"uri": "x.yaml"},
        "region": {"startLine": 5},
    }
    assert {rule["id"] for rule in log["tool"]["driver"]["rules"]} == {result["ruleId"]}
    assert not log["invocations"][0]["executionSuccessful"]
    [issue] = json.loads(out["codequality"])
    assert issue["location"] == {"path": "x.yaml", "lines": {"begin": 5}}
    assert issue["severity"] == "major"
    assert issue.keys() >= {"description", "check_name", "fingerprint"}


def test_json_keeps_the_fields_of_earlier_releases(run, tmp_path):
    write(
        tmp_path,
        x_yaml=POD,
        y_yaml="apiVersion: apps/v1\nkind: Deployment\nspec: {template: {spec: {resources: {}}}}\n",
    )
    data = json.loads(run(".", "--json")[1])
    first, second = data["findings"]

    assert (data["affected"], data["possible"], data["possibly_affected"]) == (1, 1, 1)
    assert (first["affected"], second["affected"]) == ("yes", "possible")
    assert (first["file"], first["kind"], first["name"], first["apiVersion"]) == ("x.yaml", "Pod", "emp", "v1")
    assert all(first[key] for key in ("loses", "fixes", "does_not_help", "classes"))
    assert data["causes"][0]["findings"][0]["affected"] == "yes"


NASTY = "a|b <c> *d*\x1b[2J\n\ud83d"


@pytest.mark.parametrize("form", [None, "json", "yaml", "markdown", "sarif", "codequality"])
def test_names_are_escaped_in_every_format(run, tmp_path, form):
    value = {**yaml.safe_load(POD), "metadata": {"name": NASTY, "namespace": NASTY, "labels": {"helm.sh/chart": NASTY}}}
    folder = tmp_path / os.fsdecode(b"d\xfc\x1b[2J")
    folder.mkdir()
    (folder / "x.json").write_text(json.dumps(value))
    (folder / "y.json").write_text("{")
    flags = ["-o", form] if form else []
    _, out, err = run(".", *flags)

    assert not [character for character in out + err if character != "\n" and not character.isprintable()]
    (out + err).encode()
    if form == "markdown":
        [row] = [line for line in out.splitlines() if "Pod a" in line]
        assert len(re.findall(r"(?<!\\)\|", row)) == 6
        assert not re.search(r"(?<!\\)[<*]", row)


def test_fingerprints_are_unique_and_survive_moved_lines(run, tmp_path):
    def fingerprints(text):
        write(tmp_path, config_toml=text)
        return [issue["fingerprint"] for issue in json.loads(run("config.toml", "-o", "codequality")[1])]

    text = "[[runners]]\n[runners.kubernetes]\ncpu_request = '1'\n" * 2
    assert len(set(fingerprints(text))) == 2
    assert fingerprints(text) == fingerprints(f"\n\n{text}")


def test_promql_scans_nothing(run):
    # The kubectl plugin adds --live.
    for argv in (["--promql"], ["--live", "--promql"]):
        code, out, _ = run(*argv)
        assert code == 0
        assert "kube_pod_status_qos_class" in out


@pytest.mark.parametrize(
    "argv",
    [
        ["x.yaml", "-f", "values.yaml"],
        ["--promql", "x.yaml"],
        ["--promql", "-n", "team"],
    ],
)
def test_no_flag_is_ignored(run, tmp_path, monkeypatch, argv):
    monkeypatch.setenv("PATH", str(tmp_path))
    write(tmp_path, x_yaml=HARMLESS, values_yaml=POD)
    code, out, err = run(*argv)

    assert (code, out, len(err.splitlines())) == (2, "", 1)


# --- Helm -------------------------------------------------------------------------------------------------------------


def test_helm_renders_and_its_output_is_scanned(run, tmp_path, monkeypatch):
    write(tmp_path, pod_yaml=f"---\n# Source: c/templates/p.yaml\n{POD}")
    (tmp_path / "helm").write_text(
        f'#!/bin/sh\n[ $1 = template ] || exit 1\necho "$@" >{tmp_path}/argv\ncat {tmp_path}/pod.yaml\n'
    )
    (tmp_path / "helm").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    code, out, _ = run("--helm", "./chart", "-f", "values.yaml", "--cluster-version=1.35", "-o", "json")

    assert code == 1
    assert json.loads(out)["causes"][0]["producer"] == "Helm c/templates/p.yaml"
    assert (tmp_path / "argv").read_text() == "template --values=values.yaml --kube-version=1.35.0 -- release ./chart\n"


def test_a_named_template_is_read_only_on_request(run, tmp_path):
    text = "spec:\n  containers:\n  - name: a\n  resources: {{ toYaml .Values.x }}\n"
    write(tmp_path, t_yaml=text, helper_tpl=text)

    code, _, err = run("t.yaml")
    assert (code, "--templates" in err) == (2, True)
    code, out, _ = run(".", "--templates")
    assert code == 1
    assert "t.yaml:4" in out
    assert "helper.tpl:4" in out


# --- GitLab runners ---------------------------------------------------------------------------------------------------

CONFIG = """\
concurrent = 4
[[runners]]
  name = "one"
  executor = "kubernetes"
  [runners.kubernetes]
    cpu_request = "1"
"""
VALUES = {"image": {"image": "gitlab-org/gitlab-runner", "tag": "alpine-v18.11.2"}, "runners": {"config": CONFIG}}


class _Literal(yaml.SafeDumper):
    """Write multi-line strings as block scalars."""


_Literal.add_representer(
    str,
    lambda dumper, text: dumper.represent_scalar("tag:yaml.org,2002:str", text, style="|" if "\n" in text else None),
)


def dump(*values):
    return yaml.dump_all(values, Dumper=_Literal, sort_keys=False)


PLACES = {
    "Helm values": dump(VALUES),
    "values of a chart around it": dump({"gitlab-runner": VALUES}),
    "HelmRelease": dump({"apiVersion": "helm.toolkit.fluxcd.io/v2", "kind": "HelmRelease", "spec": {"values": VALUES}}),
    "Argo CD Application": dump(
        {
            "apiVersion": "argoproj.io/v1alpha1",
            "kind": "Application",
            "spec": {"source": {"helm": {"values": dump(VALUES)}}},
        }
    ),
    "Argo CD Application, valuesObject": dump(
        {
            "kind": "Application",
            "apiVersion": "argoproj.io/v1alpha1",
            "spec": {"source": {"helm": {"valuesObject": VALUES}}},
        }
    ),
    "ConfigMap next to its Deployment": dump(
        {"apiVersion": "v1", "kind": "ConfigMap", "data": {"config.template.toml": CONFIG}},
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "spec": {"template": {"spec": {"containers": [{"name": "r", "image": "gitlab/gitlab-runner:v18.11.2"}]}}},
        },
    ),
}


@pytest.mark.parametrize("place", PLACES)
def test_a_runner_is_found_wherever_it_is_configured(run, tmp_path, place):
    write(tmp_path, x_yaml=PLACES[place])
    code, out, _ = run("x.yaml")
    line = 1 + next(number for number, text in enumerate(PLACES[place].splitlines()) if "[[runners]]" in text)

    assert code == 1
    assert f"x.yaml:{line}  GitLab Runner 18.11.2 one" in out
    assert "GitLab Runner to 19.5.0" in out


@pytest.mark.parametrize(
    ("version", "code"), [("18.9.3", 0), ("18.10.0", 1), ("19.4.9", 1), ("19.5.0", 0), (None, 1)], ids=str
)
def test_the_version_decides(run, tmp_path, version, code):
    write(tmp_path, x_yaml=dump({"image": f"gitlab/gitlab-runner:v{version}", "runners": {"config": CONFIG}}))
    result = run("x.yaml")

    assert result[0] == code
    assert ("POSSIBLY" in result[1]) == (version is None)


@pytest.mark.parametrize(
    ("keys", "code"),
    [
        ([], 1),
        (["pod_cpu_request", "cpu_request"], 0),
        (["pod_cpu_request", "cpu_limit"], 0),
        (["pod_cpu_limit", "pod_memory_limit", "cpu_limit"], 0),
        (["memory_limit_overwrite_max_allowed"], 1),
    ],
)
def test_a_runner_is_judged_by_its_keys(run, tmp_path, keys, code):
    settings = "".join(f"{key} = '1'\n" for key in keys)
    write(tmp_path, config_toml=f"[[runners]]\n[runners.kubernetes]\n{settings}")

    assert run("config.toml")[0] == code


def test_a_damaged_runner_configuration_is_reported_at_its_line(run, tmp_path):
    write(tmp_path, x_yaml=dump({"kind": "ConfigMap", "data": {"a": f"{CONFIG}oops\n"}}))
    code, _, err = run("x.yaml")

    assert (code, "x.yaml:10: not TOML" in err) == (2, True)


# --- a cluster --------------------------------------------------------------------------------------------------------

KUBECTL = """\
#!{python} -S
import json, re, sys
if "config" in sys.argv:
    sys.exit(print("https://cluster.example"))
flags, verb, raw, path = sys.argv[1:-3], *sys.argv[-3:]
assert (verb, raw) == ("get", "--raw")
with open("{folder}/calls", "a") as calls:
    calls.write(" ".join([*flags, path]) + "\\n")
answers = json.load(open("{folder}/answers.json"))
path, _, query = path.partition("?")
answer = answers.get(path, {{"items": []}})
if isinstance(answer, str):
    sys.exit("Warning: something\\nError from server (Forbidden): " + answer)
if "items" in answer:
    start = int((re.findall("continue=(.*)", query) or ["0"])[0])
    more = {{"continue": str(start + 2)}} if start + 2 < len(answer["items"]) else {{}}
    answer = {{"metadata": more, "items": answer["items"][start : start + 2]}}
print(json.dumps(answer))
"""
CURED = {
    "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicybindings/remove-empty-pod-resources": {
        "metadata": {"name": "x"}
    }
}
"""The binding of the policy that `lab cure` prints."""
SPEC = {"resources": {}, "containers": [{"name": "app", "resources": {"requests": {"cpu": "1"}}}]}


@pytest.fixture
def cluster(run, tmp_path, monkeypatch):
    """Serve API responses by path from a fake kubectl, in pages of two, and scan with JSON output."""
    (tmp_path / "kubectl").write_text(KUBECTL.format(python=sys.executable, folder=tmp_path))
    (tmp_path / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")

    def scan(answers, *argv, version="v1.36.3"):
        lists = {
            path: {"items": response} if isinstance(response, list) else response for path, response in answers.items()
        }
        (tmp_path / "answers.json").write_text(json.dumps({"/version": {"gitVersion": version}, **lists}))
        code, out, err = run("--live", "-o", "json", *argv)
        return code, json.loads(out), err

    return scan


def live(name, spec=SPEC, *, owner=None, stored=None, namespace="n", labels=None):
    metadata = {"name": name, "namespace": namespace, "uid": name, "labels": labels or {}}
    if owner:
        kind, _, owner_name = owner.partition("/")
        metadata["ownerReferences"] = [{"kind": kind, "name": owner_name, "uid": owner_name, "controller": True}]
    if stored:
        return {"metadata": metadata, "spec": spec, "status": {"qosClass": stored}}
    return {"metadata": metadata, "spec": {"template": {"spec": spec}}}


def test_pods_are_grouped_by_their_topmost_owner(cluster):
    code, data, _ = cluster(
        {
            "/apis/apps/v1/deployments": [live("web")],
            "/apis/apps/v1/replicasets": [live("web-1", owner="Deployment/web")],
            "/api/v1/pods": [live(f"web-1-{n}", owner="ReplicaSet/web-1", stored="BestEffort") for n in range(5)],
        }
    )
    [cause] = data["causes"]

    assert (code, data["cluster_version"], cause["cause"]) == (1, "1.36", "Deployment web, namespace n")
    assert [finding["name"] for finding in cause["findings"]] == ["web", *(f"web-1-{n}" for n in range(5))]
    assert data["answer"] == "AFFECTED: 5 of 5 pods run as BestEffort although they request CPU or memory."


def test_job_pods_and_configuration_of_a_runner_are_one_cause(cluster):
    build = {"containers": [{**SPEC["containers"][0], "env": [{"name": "CI_RUNNER_VERSION", "value": "18.11.2"}]}]}
    code, data, _ = cluster(
        {
            "/apis/apps/v1/deployments": [
                live("runner", {"containers": [{"name": "r", "image": "gitlab/gitlab-runner:alpine-v18.11.2"}]})
            ],
            "/api/v1/configmaps": [{"metadata": {"namespace": "n"}, "data": {"config.toml": CONFIG}}],
            "/api/v1/pods": [
                live(f"job-{n}", {**SPEC, **build}, stored="BestEffort", labels={"job.runner.gitlab.com/pod": "x"})
                for n in range(3)
            ],
        }
    )

    assert code == 1
    [cause] = data["causes"]
    assert cause["cause"] == "GitLab Runner 18.11.2, namespace n"
    assert cause["fixes"][0].startswith("upgrade GitLab Runner")
    assert "add what `lab cure --for runner` prints" in cause["fixes"][1]


def test_after_an_upgrade_only_existing_pods_are_affected(cluster):
    pods = [live("old", stored="BestEffort"), live("new", stored="Burstable")]
    code, data, _ = cluster({"/api/v1/pods": pods, "/apis/apps/v1/deployments": [live("web")]}, version="v1.37.2+k3s1")

    assert code == 1
    assert [cause["cause"] for cause in data["causes"] if cause["fixes"]] == ["Pod old, namespace n"]


@pytest.mark.exhaustive
def test_pods_that_only_need_a_restart_come_with_its_command(cluster, capsys):
    pods = [live(f"web-{n}", owner="StatefulSet/web", stored="BestEffort", namespace="shop") for n in range(2)]
    cluster({"/api/v1/pods": pods}, version="v1.37.2")
    main(["scan", "--context", "prod"])

    assert "      kubectl --context=prod rollout restart -n shop statefulset/web\n" in capsys.readouterr().out


@pytest.mark.exhaustive
def test_after_the_cure_templates_are_unaffected_and_existing_pods_must_be_recreated(cluster):
    answers = {"/apis/apps/v1/deployments": [live("web")], "/api/v1/pods": [live("old", stored="BestEffort")]}
    before = cluster(answers)[1]
    after = cluster({**answers, **CURED})[1]

    assert (before["affected"], after["affected"]) == (2, 1)


@pytest.mark.exhaustive
def test_after_the_cure_a_runner_is_unaffected(cluster, capsys):
    """The policy also mutates its job pods, and pods created from templates in a ConfigMap."""
    data = {"config.toml": CONFIG, "t.yaml": "spec:\n  containers: []\n  resources: {{ toYaml .Values.x }}\n"}
    runner = live("runner", {"containers": [{"name": "r", "image": "gitlab/gitlab-runner:alpine-v18.11.2"}]})
    answers = {
        "/apis/apps/v1/deployments": [runner],
        "/api/v1/configmaps": [{"metadata": {"name": "settings", "namespace": "n"}, "data": data}],
    }
    assert cluster(answers)[0] == 1
    main(["scan", "--live"])
    out = capsys.readouterr().out
    assert "18.11.2 one in ConfigMap settings" in out
    assert "lab cure |" in out

    assert cluster({**answers, **CURED})[0] == 0
    main(["scan", "--live"])
    assert "lab cure" not in capsys.readouterr().out


@pytest.mark.matrix
@pytest.mark.parametrize("version", ["1.33", "1.36", "1.37"])
def test_exported_pods_get_the_same_result_as_live_pods(cluster, run, tmp_path, version):
    pods = [
        live(f"web-1-{n}", owner="ReplicaSet/web-1", stored=stored, labels={"pod-template-hash": "1"})
        for n, stored in enumerate(["BestEffort", "BestEffort", "Burstable"])
    ]
    fixed = {"containers": SPEC["containers"]}
    code, expected, _ = cluster(
        {
            "/apis/apps/v1/deployments": [live("web", fixed)],
            "/apis/apps/v1/replicasets": [live("web-1", owner="Deployment/web")],
            "/api/v1/pods": pods,
        },
        version=f"v{version}.1",
    )
    write(tmp_path, pods_json=json.dumps({"apiVersion": "v1", "kind": "PodList", "items": pods}))
    result = run("pods.json", "--json", "--cluster-version", version)

    def summarize(data):
        return data["answer"], [(cause["cause"], cause["fixes"], len(cause["findings"])) for cause in data["causes"]]

    assert result[0] == code == 1
    assert summarize(json.loads(result[1])) == summarize(expected)


@pytest.mark.parametrize(
    ("labels", "phase", "argv", "text"),
    [
        ({}, "Running", ["--cluster-version=1.37"], "runs as BestEffort; a recreated pod gets Burstable"),
        ({}, "Running", [], "then recreate the pod (without `status`"),
        ({}, "Succeeded", ["--cluster-version=1.37"], "Not affected"),
        ({}, "Succeeded", [], "1 of 1 pod spec"),
        ({"job.runner.gitlab.com/pod": "x"}, "Running", ["--cluster-version=1.37"], "let these jobs finish"),
    ],
)
def test_advice_for_an_exported_pod(run, tmp_path, labels, phase, argv, text):
    pod = {"apiVersion": "v1", "kind": "Pod", **live("p", stored="BestEffort", labels=labels)}
    pod["status"]["phase"] = phase
    write(tmp_path, x_json=json.dumps(pod))

    assert text in " ".join(run("x.json", *argv)[1].split())


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("container", "namespace", "affected"),
    [
        ({}, "n", "no"),
        ({}, "jobs", "yes"),
        ({"envFrom": [{"secretRef": {"name": "s"}}]}, "n", "possible"),
        ({"env": [{"name": "KUBERNETES_MEMORY_LIMIT", "value": "1Gi"}]}, "n", "possible"),
    ],
)
def test_the_cluster_decides_about_a_runner_without_requests(cluster, container, namespace, affected):
    config = CONFIG.replace('cpu_request = "1"', 'namespace = "jobs"')
    limits = {"limits": [{"type": "Container", "default": {"cpu": "1"}}]}
    spec = {"containers": [{"name": "r", "image": "gitlab/gitlab-runner:v19.0.0", **container}]}
    _, data, _ = cluster(
        {
            "/apis/apps/v1/deployments": [live("runner", spec)],
            "/api/v1/configmaps": [{"metadata": {"namespace": "n"}, "data": {"config.toml": config}}],
            "/api/v1/limitranges": [{"metadata": {"namespace": namespace}, "spec": limits}],
        }
    )

    assert [finding["affected"] for finding in data["findings"]] == [affected]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("name", "code"), [("one", 0), ("another", 1)])
def test_only_its_own_job_pod_clears_a_runner(cluster, name, code):
    labels = {"job.runner.gitlab.com/pod": "x", "manager.runner.gitlab.com/name": name}
    answers = {
        "/api/v1/configmaps": [{"metadata": {"namespace": "n"}, "data": {"config.toml": CONFIG}}],
        "/api/v1/pods": [live("job", {"containers": SPEC["containers"]}, stored="Burstable", labels=labels)],
    }

    assert cluster(answers)[0] == code


def test_running_out_of_memory_is_an_input_error(run, monkeypatch):
    monkeypatch.setattr("labtools.reader.listing.read_text", lambda path: bytearray(2**60))
    code, _, err = run("x.yaml")

    assert (code, "out of memory" in err) == (2, True)


def test_finished_pods_are_skipped(cluster):
    pods = [live(phase, stored="BestEffort") for phase in ("Succeeded", "Failed", "Running")]
    for pod in pods:
        pod["status"]["phase"] = pod["metadata"]["name"]
    _, data, _ = cluster({"/api/v1/pods": pods}, version="v1.37.2")

    assert (data["pods"], data["affected"]) == (1, 1)


@pytest.mark.exhaustive
def test_limit_ranges_apply_to_templates(cluster):
    bare = {"resources": {}, "containers": [{"name": "a"}]}
    ranges = [{"metadata": {"namespace": "n"}, "spec": {"limits": [{"type": "Container", "default": {"cpu": "1"}}]}}]
    jobs = {"/apis/batch/v1/jobs": [live("job", bare)]}

    assert cluster(jobs)[0] == 0
    assert cluster({**jobs, "/api/v1/limitranges": ranges})[0] == 1


def test_forbidden_resources_are_reported_and_the_rest_is_scanned(cluster):
    code, data, err = cluster({"/apis/batch/v1/jobs": "no jobs", "/api/v1/pods": [live("p", stored="BestEffort")]})

    assert (code, data["affected"]) == (2, 1)
    assert "Error from server (Forbidden): no jobs" in err


def test_kubectl_flags_select_the_cluster(cluster, tmp_path):
    cluster({}, "--context", "prod", "-n", "ci")

    calls = (tmp_path / "calls").read_text().splitlines()
    assert all(call.startswith("--context=prod ") for call in calls)
    assert all("/namespaces/ci/" in call for call in calls if "limit=" in call)


def test_the_kubectl_plugin_scans_the_cluster(cluster, monkeypatch, capsys):
    cluster({"/api/v1/namespaces/n/pods": [live("p", stored="BestEffort")]})
    monkeypatch.setattr(sys, "argv", ["kubectl-check_pod_qos", "-n", "n"])
    with pytest.raises(SystemExit) as caught:
        kubectl_plugin()

    assert caught.value.code == 1
    assert "1 of 1 pod " in capsys.readouterr().out


def test_empty_standard_input_is_an_error(run, monkeypatch):
    """This happens in `helm template … | lab scan -` when helm fails."""
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"\n")))

    assert run("-")[0] == 2


def test_an_output_format_that_json_overrides_gets_a_warning(tmp_path, capfd):
    (tmp_path / "pod.yaml").write_text("{apiVersion: v1, kind: Pod, spec: {containers: [{name: a, image: b}]}}")
    main(["scan", str(tmp_path), "--json", "-o", "sarif"])
    out, err = capfd.readouterr()

    assert "runs" not in json.loads(out)
    assert "-o sarif" in err
