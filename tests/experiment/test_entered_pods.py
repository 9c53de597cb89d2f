"""A pod that an `exec` step enters keeps its own network and its token, also with the lab's image."""

from unittest.mock import Mock

import pytest

from lab.results.earlier import revisions
from lab.results.earlier import stamps as earlier
from lab.stages import by_name
from tests.stages.common.admissions.test_placement import build_pod, load

PORTS = [{"containerPort": 80}, {"containerPort": 2222, "hostPort": 22}]
SHARED = {"hostNetwork": True, "automountServiceAccountToken": False, "enableServiceLinks": False}


def load_with_exec(folder, target):
    steps = f'[{{ name = "a", apply = ["web", "plain"] }}, {{ name = "b", exec = {{ {target}, command = "true" }} }}]'
    return load(folder, build_pod("web", "", {"ports": PORTS}), cases=f"cases.plain = {{}}\nsteps = {steps}")


@pytest.mark.parametrize("name", ["web", "plain"])
@pytest.mark.parametrize("target", ['pod = "web"', 'pod = "plain"', "node = true"])
def test_only_the_entered_pod_is_separate_from_the_node(tmp_path, target, name):
    spec = load_with_exec(tmp_path, target).render_spec(name)
    assert {key: spec[key] for key in SHARED if key in spec} == ({} if name in target else SHARED)
    assert spec["terminationGracePeriodSeconds"] == 0


def test_it_keeps_its_ports_except_those_through_which_the_lab_reaches_the_node(tmp_path):
    (container,) = load_with_exec(tmp_path, 'pod = "web"').render_spec("web")["containers"]
    assert container["ports"] == PORTS[:1]


@pytest.mark.parametrize("name", ["web", "plain"])
@pytest.mark.parametrize("has_same_files", [True, False])
def test_an_earlier_attempt_is_not_called_edited(tmp_path, name, has_same_files):
    key = f"manifest/{name}"
    experiment = load_with_exec(tmp_path / "now", f'pod = "{name}"')
    now = by_name["steps"].hash_inputs(experiment)[key]
    then = by_name["steps"].hash_inputs(load_with_exec(tmp_path / "then", "node = true"))[key]
    extra = {revisions.REVISION: 15, revisions.SOURCES: experiment.source_digest if has_same_files else "other"}

    updated = earlier.update_digests({key: then}, {key: now}, Mock(stage="steps", extra=extra), experiment)

    assert then != now == updated[key]
