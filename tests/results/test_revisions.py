"""Attempts of earlier releases: which of them a later change sets apart, and which of their settings are known."""

import json
import shutil

import pytest

from lab.core.model import Stamp, sha256_text
from lab.experiment.loading import read_experiment
from lab.experiment.loads import build_command
from lab.experiment.schema import Load
from lab.report.analysis import build_analyses
from lab.results.earlier.revisions import REVISION, SOURCES, list_missed_changes
from lab.results.identity.compare import identify_plan
from lab.results.identity.stored import identify, list_changes
from lab.results.store import Store
from lab.stages import by_name
from lab.stages.common.contract import Options
from tests.conftest import ROOT
from tests.helpers.hog_output import build_hog_output
from tests.results.test_identity import NEW, OLD, WEB, list_places, make_lab, measure, select_stored  # noqa: F401
from tests.stages.common.admissions.test_placement import build

# ruff: noqa: F811
STEPS = by_name["steps"]
START = '[[steps]]\nname = "start"\napply = "web"\n'
DELETE = START + '[[steps]]\nname = "stop"\ndelete = "web"\n'
AFTER = START + '[[steps]]\nname = "calm"\nafter = "5 s"\nrelease = true\n'
STATIC_PATH = '[kubelet]\nstaticPodPath = "/etc/static"\n'


def write_pod(folder, **spec):
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}}
    pod["spec"] = {"containers": [{"name": "app", "image": "any"}], **spec}
    (folder / "manifests/web.json").write_text(json.dumps(pod))
    return pod


def measure_steps(lab, cell, release, pods=(), day=1):
    """Store an attempt with the stamp and the records of a release."""
    raw = {"plan.json": json.dumps({"steps": lab.experiment.step_tables}), "1-pods.json": json.dumps({"items": pods})}
    if release == "this one":
        return measure(lab, cell, stage=STEPS, raw=raw, day=day)
    return measure_without_settings(lab, cell, STEPS, release, raw=raw, day=day)


def measure_without_settings(lab, cell, stage, release, **changes):
    stamp = Stamp(inputs=identify_plan(lab.compute_stamp(stage, cell, Options()), {}).stamp.inputs)
    extra = {SOURCES: lab.experiment.source_digest} if release == "0.2.0-d" else {}
    return measure(lab, cell, stage=stage, stamp=stamp, extra=extra, **changes)


@pytest.mark.parametrize("release", ["0.2.0-c", "0.2.0-d", "this one"])
@pytest.mark.parametrize(
    ("steps", "grace_s", "change"),
    [(DELETE, 45, "delete"), (DELETE, 1, ""), (DELETE, None, ""), (START, 45, ""), (AFTER, None, "after")],
)
def test_only_an_attempt_that_a_change_affects_gets_its_own_table(make_lab, tmp_path, release, steps, grace_s, change):
    write_pod(tmp_path, **({"terminationGracePeriodSeconds": grace_s} if grace_s else {}))
    lab = make_lab(steps)
    new = measure_steps(lab, NEW, "this one", day=1)
    old = measure_steps(lab, OLD, release, day=2)
    groups = select_stored(lab).groups

    assert list_changes(old, lab.experiment) == ()
    if change and release == "0.2.0-c":
        assert [list_places(group.attempts) for group in groups] == [[new.place], [old.place]]
        assert f"`{change}`" in build_analyses(groups, (), lab.experiment)[1].describe_release()
        assert len({group.tables["steps"].format_inputs(group.attempts[0]) for group in groups}) == 2
    else:
        assert [list_places(group.attempts) for group in groups] == [[old.place, new.place]]


def test_the_measured_grace_period_counts_after_the_manifest_was_edited(make_lab, tmp_path):
    pod = write_pod(tmp_path, terminationGracePeriodSeconds=45)
    old = measure_steps(make_lab(DELETE), OLD, "0.2.0-c", [pod])
    write_pod(tmp_path)
    assert [change.name for change in identify(old, make_lab(DELETE).experiment).missed_changes] == ["delete"]


def test_swapping_the_baseline_of_stored_cpu_results_is_a_change(tmp_path):
    shutil.copytree(ROOT / "manifests", tmp_path / "manifests")
    attempt = Store(ROOT / "tests/released/0.1.0-b/results").attempts(stage="cpu")[0]
    assert list_changes(attempt, read_experiment(tmp_path)) == ()
    file = tmp_path / "manifests/cases.toml"
    file.write_text(file.read_text().replace('["cpu-ctl", "cpu-emp"]', '["cpu-emp", "cpu-ctl"]'))
    assert list_changes(attempt, read_experiment(tmp_path)) == ("stages/cpu.compare",)


@pytest.mark.parametrize("was_static", [False, True])
@pytest.mark.parametrize("is_static", [False, True])
def test_the_snapshots_tell_whether_a_pod_was_static(make_lab, was_static, is_static):
    def make(static):
        return make_lab(f"{WEB}static = {str(static).lower()}\n{STATIC_PATH}{START}")

    mirror = {"name": "web-node", "annotations": {"kubernetes.io/config.mirror": "hash"}}
    pod = {"metadata": mirror if was_static else {"name": "web"}}
    old = measure_steps(make(was_static), OLD, "0.2.0-d", [pod])
    assert list_changes(old, make(is_static).experiment) == (() if was_static == is_static else ("cases/web.static",))


def test_an_unknown_setting_does_not_keep_an_attempt_from_sharing_a_table_after_an_edit(make_lab):
    lab = make_lab()
    measure_without_settings(lab, OLD, by_name["class"], "0.2.0-d")
    measure(lab, NEW)
    (group,) = select_stored(make_lab(WEB + "[cases.added]")).groups
    assert "manifest/added" in group.tables["class"].changes


def test_attempts_with_different_baselines_never_share_a_table(make_lab):
    def make(*compare):
        return make_lab(f"{WEB}[cases.db]\n[stages.cpu]\ncompare = {json.dumps(compare)}")

    raw = {"plan.json": json.dumps({"compare": ["web", "db"]})}
    measure_without_settings(make("web", "db"), OLD, by_name["cpu"], "0.2.0-d", raw=raw)
    measure(make("db", "web"), NEW, stage=by_name["cpu"])
    ((old, new),) = select_stored(make("db", "web")).mixed
    assert old.compare(new) == ("stages/cpu.compare",)


@pytest.mark.parametrize(
    ("gate", "upgrade", "is_affected"),
    [
        ("A=true", 'apiserver = "v1.37.1"', True),
        ("A=true@apiserver", 'apiserver = "v1.37.1"', False),
        ("A=true@kubelet", 'apiserver = "B=true"', True),
        ("A=true@kubelet", 'apiserver = "B=true@apiserver"', False),
        ("A=true@kubelet", 'kubelet = "B=true"', False),
    ],
)
def test_an_attempt_whose_scheduler_lacked_a_gate_is_set_apart(make_lab, tmp_path, gate, upgrade, is_affected):
    write_pod(tmp_path)
    lab = make_lab(START + f'[[steps]]\nname = "change"\nupgrade = {{ {upgrade} }}\n')
    raw = {"plan.json": json.dumps({"steps": lab.experiment.step_tables})}
    old = measure(lab, OLD.with_change(gate), stage=STEPS, raw=raw, extra={REVISION: 2})
    new = measure(lab, NEW.with_change(gate), stage=STEPS, raw=raw, extra={REVISION: 3})

    assert bool(list_missed_changes(old, lab.experiment)) is is_affected
    assert list_missed_changes(new, lab.experiment) == ()


@pytest.mark.parametrize(("cases", "expected"), [("", []), ("kubelet.featureGates.B = true\n", ["featureGates"])])
def test_an_attempt_whose_kubelet_lost_its_own_gates_is_set_apart(make_lab, cases, expected):
    lab = make_lab(cases)
    old = measure(lab, OLD.with_change("A=true@kubelet"), extra={REVISION: 2})
    assert [change.name for change in list_missed_changes(old, lab.experiment)] == expected


HOOK = {"postStart": {"sleep": {"seconds": 30}}}
REAL_IMAGES = "[node]\nreal_images = true\n"


@pytest.mark.parametrize(
    ("node", "lifecycle", "expected"),
    [(REAL_IMAGES, HOOK, ["postStart"]), (REAL_IMAGES, {}, []), ("", HOOK, [])],
)
def test_an_earlier_attempt_that_waited_for_a_hook_gets_its_own_table(make_lab, tmp_path, node, lifecycle, expected):
    # With this field, release 0.5.0 rendered the same pod, so the stamp does not set its attempts apart.
    containers = [{"name": "app", "image": "any", "lifecycle": lifecycle}]
    write_pod(tmp_path, containers=containers, automountServiceAccountToken=False)
    lab = make_lab(node + START)
    new = measure_steps(lab, NEW, "this one")
    raw = {"plan.json": json.dumps({"steps": lab.experiment.step_tables})}
    old = measure(lab, OLD, stage=STEPS, raw=raw, extra={**new.extra, REVISION: 3})

    assert list_missed_changes(new, lab.experiment) == ()
    assert [change.name for change in list_missed_changes(old, lab.experiment)] == expected
    assert len(select_stored(lab).groups) == 1 + len(expected)


LOST = {"terminated": {"reason": "ContainerStatusUnknown", "exitCode": 137}}
EXITED = {"terminated": {"reason": "Error", "exitCode": 1}}


@pytest.mark.parametrize(
    ("state", "last_state", "expected"),
    [
        ("restarted", LOST, ["restarted"]),
        ("restarted", EXITED, []),
        ("Running", EXITED, ["Running"]),
        ("Running", {}, []),
    ],
)
@pytest.mark.parametrize("key", ["until", "after"])
def test_an_earlier_attempt_is_set_apart_if_its_wait_could_differ(make_lab, tmp_path, key, state, last_state, expected):
    pod = write_pod(tmp_path)
    container = {"name": "app", "restartCount": 1, "state": {"waiting": {}}, "lastState": last_state}
    lab = make_lab(f'{START}{key} = "pod web {state}"\n')
    pods = {"items": [pod | {"status": {"containerStatuses": [container]}}]}
    raw = {"plan.json": json.dumps({"steps": lab.experiment.step_tables}), "1-pods.json": json.dumps(pods)}
    old = measure(lab, OLD, stage=STEPS, raw=raw, extra={REVISION: 5})

    assert [change.name for change in list_missed_changes(old, lab.experiment)] == expected


def list_eviction_changes(lab, revision, raw):
    attempt = measure(lab, NEW, stage=by_name["eviction"], raw=raw, extra={REVISION: revision})
    return [change.name for change in list_missed_changes(attempt, lab.experiment)]


def build_pressure(threshold, **figures):
    config = {"kubeletconfig": {"evictionHard": {"memory.available": threshold}}}
    return {"configz.json": json.dumps(config), "2-hog.jsonl": build_hog_output(**figures)}


@pytest.mark.parametrize(
    ("threshold", "kernel_mib", "kubelet_mib", "ok", "changes"),
    [
        pytest.param("5%", 105, 224, False, ["target"], id="missed"),
        pytest.param("5%", 100, 198, True, ["target"], id="now-unsafe"),
        pytest.param("500Mi", 300, 480, True, ["target"], id="barely-crossed"),
        pytest.param("500Mi", 300, 421, True, [], id="clearly-crossed"),
        pytest.param("5%", 100, 40, False, [], id="another-failure"),
        pytest.param("2Gi", 1000, 1330, True, [], id="default-threshold"),
    ],
)
def test_a_hog_is_set_apart_if_its_target_is_now_lower(make_lab, threshold, kernel_mib, kubelet_mib, ok, changes):
    raw = build_pressure(threshold, kubelet_mib=kubelet_mib, kernel_mib=kernel_mib, ok=ok)
    assert list_eviction_changes(make_lab(WEB), 10, raw) == changes


@pytest.mark.parametrize(("cache_mib", "target_mib", "changes"), [(0, 222, ["target"]), (40, 182, [])])
def test_the_recorded_figures_decide_whether_the_target_is_now_lower(make_lab, cache_mib, target_mib, changes):
    raw = build_pressure("550Mi", kubelet_mib=target_mib + 314, kernel_mib=target_mib, ok=True)
    raw["2-available.json"] = json.dumps({"kubelet_mib": 3710, "kernel_mib": 3414, "active_cache_mib": cache_mib})
    assert list_eviction_changes(make_lab(WEB), 11, raw) == changes


@pytest.mark.parametrize(
    ("revision", "load", "changes"),
    [(9, "file_mib", ["files"]), (9, "write_mib", ["files"]), (9, "memory_mib", []), (10, "file_mib", [])],
)
def test_eviction_pods_with_files_are_set_apart_unless_the_stage_waited(make_lab, revision, load, changes):
    pod = {"spec": {"containers": [{"command": build_command(Load(**{load: 50}))}]}}
    raw = {"1-pods-before.json": json.dumps({"items": [pod]})}

    assert list_eviction_changes(make_lab(WEB), revision, raw) == changes


@pytest.mark.parametrize(("pod", "changes"), [("probe", ["helpers"]), ("web", [])])
def test_an_attempt_whose_helper_pod_was_rejected_is_set_apart(make_lab, pod, changes):
    assert list_eviction_changes(make_lab(WEB), 10, {"unstartable.txt": f"{pod}\n"}) == changes


@pytest.mark.parametrize(("namespace", "changes"), [("batch", ["namespaces", "placement"]), ("shop", [])])
def test_only_an_attempt_under_a_foreign_policy_is_set_apart(make_lab, tmp_path, namespace, changes):
    limits = build("LimitRange", "defaults", "shop", {"limits": [{"type": "Container"}]})
    pod = build("Pod", "web", namespace, {"containers": [{"name": "app", "image": "any"}]})
    for obj in (limits, pod):
        (tmp_path / f"manifests/{obj['kind']}.json").write_text(json.dumps(obj))
    lab = make_lab("")
    as_then = {"manifest/defaults": sha256_text(lab.experiment.render("defaults"))}
    old = measure(lab, inputs=as_then, extra={SOURCES: lab.experiment.source_digest, REVISION: 10})

    assert [change.name for change in list_missed_changes(old, lab.experiment)] == changes
    assert list_changes(old, lab.experiment) == ()


@pytest.mark.parametrize(
    ("reason", "changes"),
    [("exceeded quota: team, requested: pods=1", ["shelter"]), ("failed quota: team: must specify cpu", [])],
)
def test_an_attempt_is_set_apart_if_the_probe_may_have_used_up_a_quota(make_lab, reason, changes):
    raw = {"unstartable.txt": "web\n", "problem.txt": f'pod web: pods "web" is forbidden: {reason}'}
    assert list_eviction_changes(make_lab(WEB), 10, raw) == changes


@pytest.mark.parametrize(
    ("stage", "name", "limit", "changes"),
    [
        ("eviction", "probe", "cpu", ["shelter"]),
        ("eviction", "probe", None, []),
        ("cpu", "neighbour", "memory", ["shelter"]),
        ("cpu", "neighbour", "cpu", ["helpers", "shelter"]),
        ("cpu", "web", "cpu", []),
    ],
)
def test_an_attempt_is_set_apart_if_a_limit_range_changed_a_helper_pod(make_lab, stage, name, limit, changes):
    pod = build("Pod", name, "lab", {"containers": [{}]})
    if limit:
        pod["metadata"]["annotations"] = {"kubernetes.io/limit-ranger": f"{limit} limit"}
        pod["spec"]["containers"][0]["resources"] = {"limits": {limit: "1"}}
    raw = {"1-probe.json": json.dumps(pod)} if name == "probe" else {"pods-1-web.json": json.dumps({"items": [pod]})}
    lab = make_lab(WEB)
    old = measure(lab, stage=by_name[stage], raw=raw, extra={REVISION: 10})

    assert [change.name for change in list_missed_changes(old, lab.experiment)] == changes
