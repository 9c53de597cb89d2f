"""A pod that an `exec` step enters keeps its own network and its token, also with the lab's image."""

import pytest

from tests.helpers.namespaced_objects import build_pod, load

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
