"""Every kind of mistake in a plan is found before a node boots."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from lab.core.model import NodeError, UsageError
from lab.experiment.cases import Case
from lab.experiment.loading import assemble_experiment
from lab.runner.cells import make_cells
from lab.runner.validation import check_provider, validate
from lab.stages import by_name
from tests.runner.fakes import NEW, lab, notes, plan, raising  # noqa: F401

APP = {"name": "app"}
READ_ONLY = {"name": "app", "securityContext": {"readOnlyRootFilesystem": True}}


def build_lab(lab, folder, tables, **spec):
    cases = {"web": Case(name="web", spec={"containers": [APP], **spec})}
    experiment = assemble_experiment(folder, tables, cases)
    return replace(lab, experiment=experiment, claims=replace(lab.claims, claims=()))


@pytest.mark.parametrize(
    ("tables", "spec", "message"),
    [
        ({"node": {"real_images": True}}, {"hostNetwork": True}, "or run without real images"),
        ({"cases": {"web": {"write_mib": 8}}}, {"containers": [READ_ONLY]}, "cannot write to"),
        ({"node": {"hugepages": {"2Mi": 4096}}}, {}, "do not fit in 4096 MiB"),
        ({"steps": [{"name": "start", "apply": ["wbe"]}]}, {}, "wbe"),
    ],
    ids=["isolation", "writes", "hugepages", "steps"],
)
def test_invalid_settings_are_rejected(lab, tmp_path, tables, spec, message):
    lab = build_lab(lab, tmp_path, tables, **spec)
    with pytest.raises(UsageError, match=message):
        validate(plan(by_name["class"], cells=(NEW,)), lab)


def test_commands_on_the_node_need_the_permission_of_the_provider(lab, tmp_path):
    steps = [{"name": "start", "apply": ["web"]}, {"name": "ask", "exec": {"node": True, "command": "uptime"}}]
    lab = build_lab(lab, tmp_path, {"steps": steps})

    def refuse(commands):
        raise UsageError(f"not allowed: {commands[0]}")

    lab.provider.check_commands_allowed = refuse
    with pytest.raises(UsageError, match="not allowed: uptime"):
        validate(plan(by_name["steps"], cells=(NEW,)), lab)


def test_kernel_parameters_need_upstream_kubernetes(lab, tmp_path):
    lab = build_lab(lab, tmp_path, {"node": {"kernel_parameters": ["psi=1"]}})
    with pytest.raises(UsageError, match="kernel parameters need upstream Kubernetes"):
        validate(plan(by_name["class"], cells=(replace(NEW, distro="k3s"),)), lab)


def test_no_image_is_downloaded_for_a_node_that_cannot_start(lab, tmp_path):
    lab = build_lab(lab, tmp_path, {"node": {"real_images": True}}, containers=[{"name": "app", "image": "app:1"}])
    lab.provider.require_ready = raising(NodeError("no kernel"))
    lab.preparation.images = Mock(fetch=lambda sources: pytest.fail("downloaded"))
    with pytest.raises(NodeError, match="no kernel"):
        validate(plan(cells=(NEW,)), lab)


@pytest.mark.parametrize(
    ("distro", "program", "parallel", "swap_mib", "message"),
    [
        ("upstream", None, 1, 0, "--distro upstream needs a local node"),
        ("k3s", "main.go", 1, 0, "program needs upstream Kubernetes"),
        ("k3s", None, 2, 0, "there is only one machine"),
        ("k3s", None, 1, 64, "swap_mib needs local nodes"),
    ],
)
def test_a_single_remote_machine_refuses_what_it_cannot_run(distro, program, parallel, swap_mib, message):
    provider = Mock(is_local=False, several=False)
    experiment = Mock(program=program, node=Mock(swap_mib=swap_mib))
    with pytest.raises(UsageError, match=message):
        check_provider(provider, distro, experiment, parallel)


def test_k3s_refuses_a_gate_for_one_of_its_components():
    releases = Mock(version=lambda text, distro: text)
    with pytest.raises(UsageError, match="k3s"):
        make_cells(releases, "k3s", "v1.37.1", ["PodLevelResources=false@kubelet"], ())
