"""Which component gets which feature gate, and what it must report."""

import json

import pytest

from lab.core.model import GATED_COMPONENTS, Cell, Gate, NodeError, UsageError
from lab.kubernetes.features.gates import check_gates_exist, read_known_gates, resolve_gates, select_known_gates
from lab.kubernetes.kubelet.readback import verify_gates

KNOWN = {
    "apiserver": {"Common", "Serving", "PodLevelResources"},
    "kubelet": {"Common", "PodLevelResources", "PodLevelResourceManagers"},
    "scheduler": {"Common", "Scheduling"},
    "controller-manager": {"Common"},
}


def cell(*gates, version="v1.37.1"):
    return Cell(distro="upstream", version=version, gates=tuple(Gate.parse(gate) for gate in gates))


def report(name, value):
    return f'kubernetes_feature_enabled{{name="{name}",stage="ALPHA"}} {value}\n'


@pytest.mark.parametrize(
    ("gate", "components"),
    [
        ("Common=true", list(GATED_COMPONENTS)),
        ("Serving=true", ["apiserver"]),
        ("Scheduling=false", ["scheduler"]),
        ("Common=true@scheduler", ["scheduler"]),
        ("Common=true@controller-manager", ["controller-manager"]),
    ],
)
def test_a_gate_reaches_the_components_that_know_it(gate, components):
    check_gates_exist(cell(gate), KNOWN.get)
    assert [name for name in GATED_COMPONENTS if select_known_gates(cell(gate), name, KNOWN.get)] == components


@pytest.mark.parametrize(
    ("gate", "message"),
    [
        ("Schedulin=true", r"^v1.37.1 has no feature gate Schedulin; did you mean Scheduling\?"),
        ("Serving=true@scheduler", "^the scheduler of v1.37.1 has no feature gate Serving"),
    ],
)
def test_a_gate_that_reaches_no_component_is_an_error(gate, message):
    with pytest.raises(UsageError, match=message):
        check_gates_exist(cell(gate), KNOWN.get)


def test_disabling_a_feature_gate_disables_its_dependents():
    both = cell("PodLevelResources=false", "PodLevelResourceManagers=true@kubelet")
    assert resolve_gates(both, "scheduler") == {
        "PodLevelResources": False,
        "InPlacePodLevelResourcesVerticalScaling": False,
        "PodLevelResourceManagers": False,
        "PodLevelResourcesFixKubeletQOSClass": False,
        "PodLevelResourcesFixDefaulting": False,
    }
    assert resolve_gates(both, "kubelet")["PodLevelResourceManagers"] is True, "an explicit feature gate is kept"
    assert list(resolve_gates(cell("PodLevelResources=false", version="v1.34.12"), "kubelet")) == ["PodLevelResources"]
    assert resolve_gates(cell("PodLevelResources=false@kubelet"), "apiserver") == {}
    assert select_known_gates(both, "apiserver", KNOWN.get) == {"PodLevelResources": False}


def test_the_known_gates_are_those_in_the_help(tmp_path):
    binary = tmp_path / "kube-apiserver"
    binary.write_text(
        "#!/bin/sh\necho 'kube:MemoryQoS=true|false (BETA - default=true)'\necho 'api/all=true|false c'\n"
    )
    binary.chmod(0o755)
    assert read_known_gates(binary) == {"MemoryQoS"}


def test_a_step_that_changes_the_gate_of_one_component_leaves_the_others():
    changed = cell("Common=true").with_change("Common=false@scheduler")
    assert changed.select_gates("scheduler") == {"Common": False}
    assert changed.select_gates("apiserver") == {"Common": True}


@pytest.mark.parametrize(("metrics", "reported"), [(report("Common", 0), "False"), (report("Other", 1), "None")])
def test_a_feature_gate_that_was_not_applied_is_an_error(metrics, reported):
    with pytest.raises(NodeError, match=f"the scheduler was given Common=True, but its metrics report {reported}"):
        verify_gates({"scheduler": cell("Common=true")}, {"scheduler": {"Common": True}}, {"scheduler": metrics})


def test_raw_output_names_the_components_that_do_not_know_a_gate():
    cells = dict.fromkeys(("kubelet", "scheduler"), cell("Scheduling=true"))
    gates = {"kubelet": {}, "scheduler": {"Scheduling": True}}
    texts = verify_gates(cells, gates, {"kubelet": "", "scheduler": report("Scheduling", 1)})
    assert texts["gates-scheduler.txt"] == report("Scheduling", 1)
    assert json.loads(texts["gates-unknown.json"]) == {"kubelet": ["Scheduling"]}


def test_a_gate_that_was_locked_and_removed_gets_no_suggestion():
    with pytest.raises(UsageError, match=r"no longer has the feature gate NodeSwap, which was locked; remove it$"):
        check_gates_exist(cell("NodeSwap=true", version="v1.38.0"), lambda component: {"NodeSwaps"})


def test_a_gate_that_an_earlier_version_has_is_called_removed():
    with pytest.raises(UsageError, match=r"the feature gate Old of v1\.34\.12 was removed by v1\.37\.1; leave it out$"):
        check_gates_exist(cell("Old=true", version="v1.37.1"), lambda component: {"Older"}, lambda name: "v1.34.12")
