"""What the tests that compare the lab with plain kubectl have in common: one node, on which both run."""

import os
import time
from contextlib import contextmanager

import pytest
import yaml

from lab.core.model import Cell
from lab.experiment.loading import assemble_experiment
from lab.kubernetes.upstream import distribution
from lab.kubernetes.upstream.upstream_config import format_controller_manager_flags
from lab.runner.attempt import store_attempt
from lab.runner.cell_run import CellRun
from lab.runner.confinement import TIMER_SLACK_FILES, Confinement
from lab.runner.plan import Plan, new_run_id
from lab.stages import by_name
from lab.stages.common.collecting.context import POLICY_S
from lab.stages.common.contract import Options
from tests.conftest import NEWEST
from tests.e2e.generated_folders import POLICY_KINDS
from tests.helpers.own_core import confine

SEED = int(os.environ.get("LAB_TEST_SEED", "1"))
CELL = Cell(distro="upstream", version=NEWEST)


def build_plan(*stages):
    selected = tuple(by_name[name] for name in stages)
    return Plan(run_id=new_run_id(), cells=(CELL,), stages=selected, options=Options(quick=True), seed=SEED)


def format_claim(name, stage, condition):
    claim = {"id": name, "stage": stage, "title": name, "when": "True"}
    claim |= {"predict": condition, "falsify": f"not ({condition})"}
    return f"```yaml\n{yaml.safe_dump(claim)}```\n"


def format_namespace(namespace):
    """Return the top of cases.toml."""
    return f'namespace = "{namespace}"\n' if namespace else ""


def format_stock_flags(*args, **keywords):
    """With kubeadm and k3s, each controller acts as a ServiceAccount of its own."""
    return [*format_controller_manager_flags(*args, **keywords), "--use-service-account-credentials"]


@contextmanager
def start_cluster(load_lab, folder, kubelet, *, user_access=False):
    """Yield a cluster with all default controllers. With ``user_access``, it has RBAC and serves `kubectl exec`."""
    lab = load_lab(assemble_experiment(folder, {}, {}))
    files = {**lab.kubernetes.prepare(CELL), **TIMER_SLACK_FILES}
    with (
        lab.provider.node(NEWEST, expires_s=time.time() + 3600, files=files, keep=lambda: False) as node,
        confine(node.machine_pid),
    ):
        node.set_up()
        installed = lab.kubernetes.install(node, CELL, kubelet, user_access=user_access)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(distribution, "format_controller_manager_flags", format_stock_flags)
            installed.extend(with_services=False, is_for_work=False)
        yield installed.read_again()


def delete_policies(cluster):
    kinds = ",".join(["LimitRange", "ResourceQuota", *POLICY_KINDS])
    deleted = cluster.kubectl.call("delete", kinds, "-A", "--all", "--wait=false").stdout
    if "admissionpolicy" in deleted:
        # No status says when the API server has dropped a policy.
        time.sleep(POLICY_S)


def measure(plan, lab, cluster):
    """Return the verdicts by claim, and clear the namespaces for the next folder."""
    run = CellRun(CELL, plan.stages, plan, lab)
    run.cluster = cluster
    # The node keeps the core that its fixture has reserved.
    run.confinement = Confinement(None, 2)
    readings = [store_attempt(stage, run) for stage in plan.stages]
    delete_policies(cluster)
    cluster.kubectl.call("delete", "pods", "-A", "--field-selector=metadata.name!=critical", "--force", "--wait=false")
    return {judgement.claim: judgement for reading in readings for judgement in reading.judgements}
