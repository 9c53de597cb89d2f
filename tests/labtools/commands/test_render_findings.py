"""`--render` only adds knowledge, runs its tools within limits, and gives advice that works."""

import os
import random
import signal
import subprocess
import sys
from concurrent.futures import Future
from pathlib import Path

import psutil
import pytest

from lab.core.model import Interrupted
from lab.nodes.host import Deadline, wait_until
from labtools.external import programs
from labtools.tryout import planning, workflow
from labtools.tryout.judged import Judged
from labtools.tryout.reading import find_pods
from labtools.why import table
from labtools.why.inventory import Explainer
from labtools.why.selection import select_from_files
from tests.helpers.programs import needs_kubectl
from tests.labtools.commands.charts import AFFECTED, HEALTHY, calls, chart, folder, list_findings, only_if  # noqa: F401
from tests.labtools.commands.input_folder import EMPTY_BLOCK, K, pod, run, run_json, write
from tests.labtools.manifests import open_input

REPAIR = "patches: [{target: {kind: Pod}, patch: '- {op: add, path: /spec/resources, value: {limits: {cpu: 1}}}'}]"


def since(minor, text):
    return only_if(f'semverCompare ">=1.{minor}-0" .Capabilities.KubeVersion.Version', text)


def list_commands(line):
    return [entry["command"] for entry in run_json(line)["not_evaluated"]]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("templates", "note"),
    [
        ({"web": pod(spec=EMPTY_BLOCK)}, "the default values request nothing"),
        ({"web": HEALTHY, "worker": only_if(".Values.worker", AFFECTED)}, "helm renders it with --set worker=true;"),
        ({"web": pod(spec=only_if(".Values.block", EMPTY_BLOCK))}, "--set block=true, and any request"),
    ],
    ids=["no requests", "disabled component", "disabled block"],
)
def test_what_other_values_can_make_affected_is_possibly_affected(calls, templates, note):
    write(chart("app", **templates))

    [finding] = run_json("scan . --render")["findings"]
    assert finding["affected"] == "possible"
    assert note in finding["note"]
    assert finding["note"].endswith("lab scan --helm app -f VALUES.yaml")
    assert run("scan . --render --cluster-version 1.37")[0] == 0
    assert "After an upgrade to 1.34, 1.35 or 1.36 new pods may run" in run("scan . --render --cluster-version 1.33")[1]


@pytest.mark.parametrize("path", [".", "app/files/debug.yaml"])
def test_a_manifest_among_the_files_of_a_chart_is_evaluated(calls, path):
    write({**chart("app", web=HEALTHY), "app/files/debug.yaml": AFFECTED})

    assert list_findings(f"scan {path} --render") == [("app/files/debug.yaml", 5, "yes")]
    assert len(run_json(f"why {path} --render")["pods"]) == 2


@needs_kubectl
def test_an_overlay_that_another_includes_is_built():
    write({"staging/web.yaml": AFFECTED, f"staging/{K}": "{namespace: s, resources: [web.yaml]}"})
    write({f"production/{K}": f"{{namespace: p, resources: [../staging], {REPAIR}}}"})

    assert list_findings("scan . --render") == [(f"production/{K}", None, "no"), (f"staging/{K}", None, "yes")]


@needs_kubectl
def test_a_finding_goes_only_if_every_kustomization_with_its_file_refutes_it():
    write({"web.yaml": AFFECTED, K: f"{{resources: [web.yaml], {REPAIR}}}"})

    assert run("scan . --render --strict")[0] == 0
    assert run("scan . web.yaml --render")[0] == 1


@needs_kubectl
def test_a_manifest_in_a_generated_secret_stays_a_finding():
    write({"job.yaml": AFFECTED, K: "secretGenerator: [{name: a, files: [job.yaml]}]"})

    assert list_findings("scan . --render") == [("job.yaml", 5, "possible")]


def test_a_named_template_without_output_is_not_cleared_by_the_others(calls):
    write(chart("app", web=HEALTHY, worker=only_if("false", HEALTHY)))

    assert run("scan app/templates/worker.yaml --render --strict")[0] == 1


def test_a_values_file_is_known_by_its_keys_and_its_command_keeps_the_namespace(calls):
    write({**chart("app", web=HEALTHY), "app/values.yaml": "a: 1", "app/prod.yaml": "a: 2", "app/other.yaml": "b: 1"})

    [entry] = run_json("scan --helm app -n shop")["unused_values"]
    assert entry["command"] == "lab scan --helm app -f app/prod.yaml -n shop"


def generate_repository(rng):
    """Write charts and stacked overlays. Return the files with an empty block that some values or build can show."""
    bodies = [HEALTHY, HEALTHY, AFFECTED, pod(spec=EMPTY_BLOCK)]
    wrappers = [str, lambda text: only_if(".Values.on", text), lambda text: only_if(".Values.off", text)]
    wrappers.append(lambda text: since(rng.choice([35, 40]), text))
    planted = set()
    for name in ("a", "a/charts/b"):
        templates = {key: rng.choice(wrappers)(rng.choice(bodies)) for key in ("x", "y")}
        write({**chart(name, web=HEALTHY, **templates), f"{name}/values.yaml": "on: true"})
        planted |= {f"{name}/templates/{key}.yaml" for key, text in templates.items() if EMPTY_BLOCK in text}
    write({"a/files/pod.yaml": rng.choice(bodies[:3]), "k0/web.yaml": rng.choice(bodies[:3])})
    write({f"k0/{K}": rng.choice(["resources: [web.yaml]", "{namespace: n0, resources: [web.yaml]}"])})
    for level in range(1, rng.randint(1, 3)):
        write({f"k{level}/{K}": f"{{resources: [../k{level - 1}], {rng.choice([REPAIR, 'namespace: n'])}}}"})
    return planted


@pytest.mark.matrix
@needs_kubectl
@pytest.mark.parametrize("seed", range(12))
def test_rendering_loses_no_finding_and_invents_none(calls, seed):
    planted = generate_repository(random.Random(seed))

    def list_places(line):
        files = [file for file, _, affected in list_findings(line) if affected != "no"]
        return {"kustomizations" if file.startswith("k") else file for file in files}

    plain = list_places("scan .")
    assert plain <= list_places("scan . --render") <= plain | planted
    assert planted <= list_places("scan . --render")


def test_not_affected_names_the_default_values_and_the_unused_ones(calls):
    write({**chart("app", web=HEALTHY), "app/values.yaml": "", "app/values-prod.yaml": "a: 1", "app/ci/a.yaml": "a: 1"})

    line = "scan --helm app --details"
    code, output = run(line)

    assert code == 0
    assert output.startswith("Not affected: 1 pod spec in 1 object, with only the default values of 1 chart.")
    assert [entry["file"] for entry in run_json(line)["unused_values"]] == ["app/ci/a.yaml", "app/values-prod.yaml"]
    assert "lab scan --helm app -f app/ci/a.yaml" in output
    assert run("scan app/templates --render --strict") == (0, "Not affected: 1 pod spec in 1 object.\n")
    assert run("scan --helm app -f app/values-prod.yaml") == (0, "Not affected: 1 pod spec in 1 object.\n")


def test_a_chart_is_rendered_for_the_versions_in_question(calls, monkeypatch):
    write(chart("app", web=HEALTHY.replace("spec:\n", "spec:\n" + since(35, EMPTY_BLOCK))))

    assert list_findings("scan . --render") == [("app/templates/web.yaml", None, "yes")]
    assert sorted(calls.read_text().split()[1::2]) == [f"--kube-version=1.{minor}.0" for minor in (34, 35, 36)]
    assert run("scan --helm app")[0] == 1
    old, new = run_json("why . --render --versions 1.31,1.36")["pods"]
    assert [answer["class"] for answer in old["answers"] + new["answers"]] == ["Burstable", "BestEffort"]
    assert new["warnings"] == ["the chart renders it like this only for Kubernetes 1.36"]
    calls.unlink()
    monkeypatch.setattr(workflow, "_check_first", lambda trial, kept, *_: (find_pods(trial, kept, {}), 0))
    run("try . --render --versions v1.35.4,1.37")
    assert sorted(word for word in calls.read_text().split() if "kube" in word) == [
        "--kube-version=1.35.4",
        "--kube-version=1.37.1",
    ]


@pytest.fixture
def script(tmp_path, monkeypatch):
    """Return a function that puts a shell script on PATH as helm."""

    def install(text):
        (tmp_path / "helm").write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / "helm").chmod(0o755)
        monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
        write(chart("app", web=HEALTHY))

    return install


def wait_for_child():
    def read():
        return Path("child").exists() and Path("child").read_text().strip(), ""

    return int(wait_until("the child", read, Deadline.after(60), interval_s=0.02))


def wait_for_exit(pid):
    def is_gone():
        try:
            return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE, ""
        except psutil.NoSuchProcess:
            return True, ""

    return wait_until("the child to exit", is_gone, Deadline.after(10), interval_s=0.02)


@pytest.mark.parametrize("line", ["scan . --render --strict", "scan --helm app"])
def test_a_tool_is_stopped_with_its_children_at_a_limit(script, monkeypatch, line):
    monkeypatch.setattr(programs, "MAX_OUTPUT_MIB", 1)
    script("sleep 600 & echo $! >child; yes")
    code, output = run(line)
    assert code != 0
    assert "helm printed more than 1 MiB" in output
    assert wait_for_exit(wait_for_child())

    monkeypatch.setattr(programs, "TIMEOUT_S", 0.2)
    script("sleep 600 & wait")
    assert "helm did not finish in 0.2 s" in run(line)[1]


@pytest.mark.matrix
@pytest.mark.parametrize("flags", [[".", "--render"], ["--helm", "app"]])
def test_a_signal_leaves_no_child_and_no_folder(script, tmp_path, flags):
    script("sleep 600 & echo $! >child; wait")
    (tmp_path / "tmp").mkdir()
    environment = {**os.environ, "TMPDIR": str(tmp_path / "tmp")}
    with subprocess.Popen([sys.executable, "-m", "lab", "scan", *flags], env=environment) as process:
        child = wait_for_child()
        process.send_signal(signal.SIGTERM)
        assert process.wait(60) == 130
    assert wait_for_exit(child)
    assert list((tmp_path / "tmp").iterdir()) == []


def test_helm_skips_and_names_a_version_that_the_chart_excludes(script):
    script('case "$*" in *1.34.0*) echo "Error: chart requires kubeVersion" >&2; exit 1;; esac; cat app/templates/*')
    write({"app/Chart.yaml": "kubeVersion: '>=1.35'"})

    code, output = run("scan --helm app")
    assert code == 0
    assert "skipped: app: for Kubernetes 1.34: chart requires kubeVersion" in output
    assert run("scan --helm app --cluster-version 1.34")[0] == 2


def test_only_helm_keeps_the_plugins_of_the_user(script, monkeypatch):
    monkeypatch.setenv("HELM_PLUGINS", "mine")
    script('echo "$HELM_PLUGINS" >../plugins')
    run("scan --helm app")
    assert Path("../plugins").read_text() == "mine\n"
    run("scan . --render")
    assert Path("../plugins").read_text().endswith("no-plugins\n")


@pytest.mark.parametrize(("version", "is_named"), [("v3.15.1+g1", True), ("v3.16.0+g1", False)])
def test_an_old_helm_is_named(calls, monkeypatch, version, is_named):
    monkeypatch.setenv("FAKE_VERSION", version)
    write({**chart("app", web=HEALTHY), "app/fails": ""})

    for line in ("scan . --render --details", "scan --helm app"):
        assert ("needs helm 3.16 or later, and yours is v3.15.1" in " ".join(run(line)[1].split())) == is_named


@needs_kubectl
def test_a_url_in_an_argument_is_not_a_file():
    patch = pod(spec=EMPTY_BLOCK) + "    args:\n    - --upstream=http://backend:8080\n"
    write({"a.yaml": HEALTHY, K: f"resources: [a.yaml]\npatchesStrategicMerge: [{patch!r}]".replace("'", '"')})

    assert list_findings("scan . --render") == [(K, None, "yes")]


@needs_kubectl
def test_a_command_that_has_just_failed_is_not_suggested(calls):
    write({**chart("app", web=HEALTHY), "app/fails": "", f"k/{K}": "resources: [missing.yaml]"})

    assert list_commands("scan . --render") == ["lab scan app -f FILE", "lab scan --live"]


@needs_kubectl
def test_a_kustomization_that_needs_flags_gets_its_own_build():
    write({f"k/{K}": "generators: [a.yaml]", "k/a.yaml": "{apiVersion: a/v1, kind: A, metadata: {name: a}}"})

    assert list_commands("scan . --render") == ["kubectl kustomize --enable-alpha-plugins k | lab scan -"]


def test_documentation_and_api_descriptions_are_no_templates():
    write({"README.md": f"Apply:\n{HEALTHY}", "docs/a.rst": "containers: []", "run.sh": "kubectl run a"})
    write({"swagger.json": '{"swagger": "2.0", "definitions": {"containers": {"type": "array"}}}'})

    assert [entry["file"] for entry in run_json("scan .")["not_evaluated"]] == ["run.sh"]


def test_documentation_that_is_named_is_listed():
    write({"README.md": "Apply this\n\n    kubectl run a\n", "web.yaml": HEALTHY})

    assert [entry["file"] for entry in run_json("scan README.md web.yaml")["not_evaluated"]] == ["README.md"]
    assert run("scan . --strict")[0] == 0


def test_an_unnamed_template_has_the_name_of_the_object_around_it():
    job = "{apiVersion: batch/v1, kind: Job, spec: {template: {spec: {containers: [{name: a, image: a}]}}}}"
    write({"a.yaml": f"{{apiVersion: a.test/v1, kind: Trial, metadata: {{name: tuning}}, spec: {{job: {job}}}}}"})

    assert [entry["pod"] for entry in run_json("why .")["pods"]] == ["Job tuning"]


def test_a_narrow_table_names_the_chart_below_its_row(calls):
    for name in ("first", "second"):
        write(chart(f"charts-with-a-long-path/{name}", web=pod(f"release-name-{name}")))
    rows = table.summarize_all(
        select_from_files(open_input(".", renders=True).selection, None, (37,)).records, Explainer((37,), None)
    )

    header, _, row, location, *_ = table.format_table(rows, 80, has_files=True)
    assert header.split() == ["WORKLOAD", "REPLICAS", "CLASS", "REASON"]
    assert row.split()[:4] == ["Pod", "first", "1", "BestEffort"]
    assert location.strip().startswith("charts-with-a-long-path/first")
    assert len(run_json("why . --render --name first")["pods"]) == 1


def test_a_signal_that_reaches_a_worker_thread_stops_the_tool(script, monkeypatch):
    script("sleep 600 & echo $! >child; wait")
    monkeypatch.setattr(programs, "TIMEOUT_S", 30)
    finish = programs._Runner._finish
    # The signal can arrive while the pool still starts this thread, and the pool then does not wait for it.
    finished = Future()

    def signal_and_finish(*arguments):
        wait_for_child()
        signal.raise_signal(signal.SIGTERM)
        finished.set_result(finish(*arguments))
        return finished.result()

    monkeypatch.setattr(programs._Runner, "_finish", signal_and_finish)
    with pytest.raises(Interrupted):
        programs.run_all([["helm"]])
    assert finished.result(timeout=60).error == f"helm was killed by signal {signal.SIGKILL:d}"


def test_each_version_gets_the_pod_spec_that_is_rendered_for_it(calls, monkeypatch):
    sidecar = "  initContainers:\n  - name: b\n    image: b\n" + since(35, "    restartPolicy: Always\n")
    write(chart("app", web=pod(spec=sidecar), db=pod("db")))
    runs = []

    def record(workloads, versions):
        [web] = [workload for workload in workloads if workload.name == "web"]
        runs.append((versions, len(workloads), web.spec["initContainers"][0].get("restartPolicy")))
        return 0

    def plan_group(trial, cells, workloads, counted, machine, folder):
        return record(workloads, [cell.minor for cell in cells])

    def plan_pods(trial, kept, folders, on_kept):
        source = find_pods(trial, kept, {})
        return {}, sum(planning.plan_pods(trial, source.workloads, Judged((), {}), folders).groups)

    monkeypatch.setattr(workflow, "_check_first", plan_pods)
    monkeypatch.setattr(planning, "_plan_group", plan_group)
    assert len(run_json("why . --render --versions 1.34,1.35,1.36 --name web")["pods"]) == 2
    assert run("try . --render --versions 1.34,v1.35.4,1.36")[0] == 0
    assert runs == [([34], 2, None), ([35, 36], 2, "Always")]

    monkeypatch.setattr("labtools.tryout.dry_run.read_minor", lambda context, kubeconfig: 34)
    monkeypatch.setattr("labtools.tryout.dry_run.dry_run", lambda workloads, *_: record(workloads, ""))
    run("try . --render --live")
    assert runs[-1] == ("", 2, None)
