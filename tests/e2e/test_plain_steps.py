"""The steps stage against an outside oracle: the same workloads and the same shortage under plain kubectl.

What happens to each pod there becomes a claim, which the lab judges on the same node. LAB_TEST_SEED selects other
folders.
"""

import re

import pytest
import yaml

from lab.core.model import Verdict
from lab.experiment.loading import read_experiment
from lab.runner.validation import validate_settings
from tests.e2e.generated_folders import get_name, get_pod_spec
from tests.e2e.generated_steps import ENDING, KUBELET, TARGET_MIB, VICTIM_MIB, generate
from tests.e2e.oracles import SEED, build_plan, format_claim, measure, start_cluster
from tests.e2e.plain_steps import collect_fates

pytestmark = [pytest.mark.scenario, pytest.mark.ci]

FOLDERS = generate(SEED, 5)
IN_CI = FOLDERS[:2]
PLAN = build_plan("steps")
CAUSE = re.compile(r'violates PodSecurity "\w+|ValidatingAdmissionPolicy|Insufficient \w+')


def list_claims(folder, fates):
    """Return the expressions by ID, each with the cause that the lab must give in place of a pass, if any."""
    claims = {}
    for step, workloads in (("start", folder.early), ("late", folder.late)):
        for name in map(get_name, workloads):
            fate = fates[name]
            claims[f"{name}-admitted"] = f"('{name}' in [pod for pod in steps.{step}.pods]) == {fate.is_admitted}", ""
            if fate.is_admitted:
                scheduled = f"(steps.{step}.pods['{name}'].phase != 'Pending') == {fate.is_scheduled}"
                claims[f"{name}-scheduled"] = scheduled, ""
            if step == "start":
                evicted = f"('{name}' in steps.shortage.evicted) == {fate.is_evicted}"
                claims[f"{name}-evicted"] = evicted, "" if fate.is_scheduled else CAUSE.search(fate.reason)[0]
    return claims


def write_folder(path, folder, claims):
    steps = [
        f'{{ name = "start", apply = {[get_name(workload) for workload in folder.early]} }}',
        f'{{ name = "shortage", press = {{ available = "{TARGET_MIB}Mi", once = true }}, until = "20 s" }}',
        '{ name = "tainted", wait = "node MemoryPressure" }',
        f'{{ name = "late", apply = {[get_name(workload) for workload in folder.late]} }}',
        '{ name = "relief", release = true, until = "0 s" }',
    ]
    settings = f"cases.{folder.victim}.memory_mib = {VICTIM_MIB}\nsteps = [{', '.join(steps)}]\n"
    for workload in folder.early:
        if len(get_pod_spec(workload)["containers"]) > 1:
            settings += f"cases.{get_name(workload)}.load.{ENDING}.lives_s = 1\n"
    objects = folder.namespaces + folder.objects + folder.early + folder.late
    (path / "manifests").mkdir()
    (path / "manifests/cases.toml").write_text(settings + format_kubelet())
    (path / "manifests/objects.yaml").write_text(yaml.safe_dump_all(objects))
    (path / "CLAIM.md").write_text("\n".join(format_claim(name, "steps", text) for name, (text, _) in claims.items()))


def format_kubelet():
    return "".join(f"kubelet.{key} = {repr(value).replace(':', ' =')}\n" for key, value in KUBELET.items())


@pytest.fixture(scope="module")
def cluster(load_lab, tmp_path_factory):
    with start_cluster(load_lab, tmp_path_factory.mktemp("empty"), KUBELET) as started:
        yield started


@pytest.mark.parametrize(
    "folder",
    [pytest.param(folder, id=folder.name, marks=() if folder in IN_CI else pytest.mark.e2e) for folder in FOLDERS],
)
def test_each_pod_is_admitted_scheduled_and_evicted_as_in_a_plain_cluster(cluster, load_lab, folder, tmp_path):
    fates = collect_fates(cluster, folder)
    claims = list_claims(folder, fates)
    write_folder(tmp_path, folder, claims)
    lab = load_lab(read_experiment(tmp_path))
    validate_settings(PLAN, lab)

    judgements = measure(PLAN, lab, cluster)

    faults = []
    for name, (expression, cause) in claims.items():
        judgement = judgements[name]
        is_equal = judgement.verdict is Verdict.HELD and not cause
        is_declared = judgement.verdict is Verdict.UNKNOWN and cause and cause in judgement.reason
        if not (is_equal or is_declared):
            faults.append(f"{expression} ({cause or 'as in the plain cluster'}): {judgement.reason}")
    assert not faults, "\n".join([f"LAB_TEST_SEED={SEED}", *faults])
    reached = {(fate.is_admitted, fate.is_scheduled, fate.is_evicted) for fate in fates.values()}
    assert len(reached) == 4
    selected = [fates[f"{folder.name}-{role}"] for role in ("unlimited", "limited", "grown")]
    assert [(fate.is_admitted, fate.is_scheduled) for fate in selected] == [(False, False), (True, True), (True, False)]
    assert [fates[get_name(workload)].is_scheduled for workload in folder.late] == [True, False]
