"""The steps stage against an outside oracle: the same workloads, policies and shortage under plain kubectl.

What happens to each pod there becomes a claim, which the lab judges on the same node. LAB_TEST_SEED selects other
folders.
"""

import json
import re
from collections import Counter

import pytest
import yaml

from lab.claims.stand_ins.workload_fields import FIELDS
from lab.core.model import UsageError, Verdict
from lab.experiment.loading import read_experiment
from lab.runner.validation import validate_settings
from tests.e2e import generated_controllers, generated_programs, generated_releases
from tests.e2e.generated_folders import KINDS, get_name, get_pod_spec
from tests.e2e.generated_releases import DESCRIBE_POD
from tests.e2e.generated_steps import ENDING, KUBELET, TARGET_MIB, VICTIM_MIB, generate
from tests.e2e.oracles import SEED, build_plan, format_claim, format_namespace, measure, start_cluster
from tests.e2e.plain_programs import collect_values
from tests.e2e.plain_releases import collect_answers
from tests.e2e.plain_steps import collect_fates

pytestmark = [pytest.mark.scenario, pytest.mark.ci]

FOLDERS = generate(SEED, 5)
RELEASES = generated_releases.generate(SEED, 6)
APPLICATIONS = generated_programs.generate(SEED, 4, generated_controllers.QUICK)
CONTROLLED = generated_controllers.generate(SEED)
IN_CI = [APPLICATIONS[0]]
PLAN = build_plan("steps")
CAUSE = re.compile(r'violates PodSecurity "\w+|ValidatingAdmissionPolicy|Insufficient \w+')


def list_claims(folder, fates):
    """Return the expressions by ID, each with the cause that the lab must give in place of a pass, if any."""
    claims = {}
    for step, workloads in (("start", folder.early), ("late", folder.late)):
        for name in map(get_name, workloads):
            fate = fates[name]
            # Only the whole list proves an absence. After the shortage, that list lacks the victim's replacement.
            pods = f"steps.{step}.pods" if fate.is_admitted else f"[pod for pod in steps.{step}.pods]"
            claims[f"{name}-admitted"] = f"('{name}' in {pods}) == {fate.is_admitted}", ""
            if fate.is_admitted:
                scheduled = f"(steps.{step}.pods['{name}'].phase != 'Pending') == {fate.is_scheduled}"
                claims[f"{name}-scheduled"] = scheduled, ""
            if step == "start":
                evicted = f"('{name}' in steps.shortage.evicted) == {fate.is_evicted}"
                claims[f"{name}-evicted"] = evicted, "" if fate.is_scheduled else CAUSE.search(fate.reason)[0]
    return claims


def write_folder(path, namespace, settings, objects, claims):
    (path / "manifests").mkdir(parents=True)
    (path / "manifests/cases.toml").write_text(format_namespace(namespace) + settings + format_kubelet())
    (path / "manifests/objects.yaml").write_text(yaml.safe_dump_all(objects))
    (path / "CLAIM.md").write_text("\n".join(claims))
    return path


def write_shortage(path, folder, claims):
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
    texts = [format_claim(name, "steps", text) for name, (text, _) in claims.items()]
    return write_folder(path, folder.namespace, settings, objects, texts)


def list_steps(release, answers):
    """Return each step as a table of TOML, and by ID the expressions that say what the plain cluster has answered."""
    steps = []
    claims = {}
    for name, reason in answers.rejections.items():
        steps.append(f'{{ name = "{name}", apply = ["{name}"] }}')
        claims[f"{name}-refused"] = f"steps['{name}'].answer == 'refused' and {reason!r} in steps['{name}'].message"
    steps.append(f'{{ name = "start", apply = {answers.admitted} }}')
    claims["start-accepted"] = "steps.start.answer == 'accepted'"
    claims["start-pods"] = f"sorted([pod for pod in steps.start.pods]) == {sorted(answers.admitted)}"
    for name, output in answers.outputs.items():
        steps.append(f'{{ name = "{name}", exec = {{ pod = "{name}", command = {json.dumps(DESCRIBE_POD)} }} }}')
        claims[f"{name}-inside"] = f"steps['{name}'].output == {output!r}"
    steps.append(f'{{ name = "end", delete = {[get_name(workload) for workload in release.deleted]} }}')
    claims["end-refused"] = f"steps.end.answer == 'refused' and {answers.deletion!r} in steps.end.message"
    claims["end-pods"] = f"sorted([pod for pod in steps.end.pods]) == {sorted(answers.remaining)}"
    return steps, claims


def write_release(path, release, answers):
    """Return the folder and its expressions. An earlier stage leaves the policies in force when the steps begin."""
    steps, claims = list_steps(release, answers)
    settings = f"steps = [{', '.join(steps)}]\n"
    texts = [format_claim(name, "steps", text) for name, text in claims.items()]
    if "quota" in release.stages:
        name = get_name(release.deleted[0])
        settings += f'stages.quota = {{ pods = ["{name}"], default_quota = false }}\nstages.steps = {{}}\n'
        claims["earlier-stage"] = f"(pods['{name}'].answer == 'admitted') == {name in answers.admitted}"
        texts.append(format_claim("earlier-stage", "quota", claims["earlier-stage"]))
    objects = [*release.objects, *release.workloads, release.rogue]
    return write_folder(path, release.namespace, settings, objects, texts), claims


def list_value_claims(name, trait, replicas):
    """Return by ID the expressions that hold for all replicas. Where these differ, the ID ends with `-varies`."""
    claims = {f"{name}-answer": f"steps['{name}'].answer == '{'refused' if trait.state == 'refused' else 'accepted'}'"}
    if trait.is_controlled:
        # Which of two pods exists has no answer if one has replaced the other.
        identifier = f"{name}-exists-varies" if trait.pods > 1 else f"{name}-exists"
        claims[identifier] = f"('{name}' in steps.look.pods) == {bool(replicas)}"
    for number, key in enumerate(dict.fromkeys(key for values in replicas for key in values)):
        first, *others = dict.fromkeys(values[key] for values in replicas if key in values)
        identifier = f"{name}-{number}-varies" if others else f"{name}-{number}"
        claims[identifier] = f"(steps.look.pods['{name}'].{key}) == {first!r}"
    return claims


def list_trait_steps(name, trait):
    until = {"ready": f"pod {name} Running", "finished": f"pod {name} Succeeded"}.get(trait.first_state, "0 s")
    yield f'{{ name = "{name}", apply = ["{name}"], until = "{until}" }}'
    if trait.is_relabelled:
        patch = f'{{ pod = "{name}", body = {{ metadata.labels.app = "other" }} }}'
        yield f'{{ name = "{name}-label", patch = {patch}, until = "0 s" }}'


def write_application(path, application, values, *, real_images, has_loads=False):
    """Return the folder and its expressions. Each workload has a step of its own, which tells whether it is refused."""
    traits = {name: trait for name, trait in application.traits.items() if not (real_images and trait.needs_lab_image)}
    steps = [step for name, trait in traits.items() for step in list_trait_steps(name, trait)]
    for name, trait in traits.items():
        state = {"restarted": "restarted", "finished": "Succeeded", "failed": "Failed"}.get(
            trait.state, trait.removed_when
        )
        if state and real_images:
            steps.append(f'{{ name = "{name}-state", wait = "pod {name} {state}" }}')
    steps.append('{ name = "look", wait = "15 s" }')
    settings = f"node.real_images = {json.dumps(real_images)}\nsteps = [{', '.join(steps)}]\n"
    claims = {}
    for name, trait in traits.items():
        claims |= list_value_claims(name, trait, values[name])
        if has_loads:
            settings += f"cases.{name}.{'lives_s = 1' if trait.state == 'finished' else 'busy = 0'}\n"
    objects = application.list_objects(traits) + [application.workloads[name] for name in traits]
    texts = [format_claim(name, "steps", text) for name, text in claims.items()]
    return write_folder(path, None, settings, objects, texts), claims


def compare_verdict(identifier, judgement):
    if judgement.verdict is Verdict.UNKNOWN:
        return "undecided"
    return "equal" if judgement.verdict is Verdict.HELD and not identifier.endswith("-varies") else "different"


def count_results(cluster, load_lab, path, claims):
    """Return how many verdicts are equal to the plain cluster's, and how many are undecided. None may differ."""
    lab = load_lab(read_experiment(path))
    validate_settings(PLAN, lab)
    judgements = measure(PLAN, lab, cluster)
    results = Counter()
    faults = []
    for identifier, expression in claims.items():
        result = compare_verdict(identifier, judgements[identifier])
        results[result] += 1
        print(f"{path.name}: {result}: {expression}: {judgements[identifier].reason}")
        if result == "different":
            faults.append(f"{expression}: {judgements[identifier].reason}")
    assert not faults, "\n".join([f"LAB_TEST_SEED={SEED}: {path}", *faults])
    return results


def list_cases(folders):
    return [pytest.param(item, id=item.name, marks=() if item in IN_CI else pytest.mark.e2e) for item in folders]


def format_kubelet():
    return "".join(f"kubelet.{key} = {repr(value).replace(':', ' =')}\n" for key, value in KUBELET.items())


@pytest.fixture(scope="module")
def cluster(load_lab, tmp_path_factory):
    with start_cluster(load_lab, tmp_path_factory.mktemp("empty"), KUBELET, user_access=True) as started:
        yield started


@pytest.mark.parametrize("release", list_cases(RELEASES))
def test_each_answer_is_that_of_a_plain_cluster_after_helm_install(cluster, load_lab, release, tmp_path):
    answers = collect_answers(cluster, release)
    path, claims = write_release(tmp_path, release, answers)
    plan = build_plan(*release.stages)
    lab = load_lab(read_experiment(path))
    validate_settings(plan, lab)

    judgements = measure(plan, lab, cluster)

    faults = [f"{claims[name]}: {item.reason}" for name, item in judgements.items() if item.verdict is not Verdict.HELD]
    assert not faults, "\n".join([f"LAB_TEST_SEED={SEED}: {path}", *faults])
    assert judgements.keys() == claims.keys()
    # Each policy has decided what it is for.
    for name, reason in answers.rejections.items():
        assert f"'{release.name}-{release.denials[name]}'" in reason
        if release.denials[name] == "report":
            assert re.search(r"owner (apps|batch)/v1 \w+ true, user system:serviceaccount:kube-system:", reason)
    assert answers.rejections.keys() == release.denials.keys()
    assert answers.remaining == [f"{release.name}-tenant", f"{release.name}-protected"]
    for workload in release.entered:
        expected = f"namespace={release.get_namespace(workload)} token=yes network=eth0,lo,"
        assert answers.outputs[get_name(workload)].startswith(expected)
    if release.namespace:
        settings = path / "manifests/cases.toml"
        settings.write_text(settings.read_text().removeprefix(format_namespace(release.namespace)))
        with pytest.raises(UsageError, match='namespace = "') as refusal:
            validate_settings(plan, load_lab(read_experiment(path)))
        assert f"{release.name}-shop" in str(refusal.value)


def test_two_releases_reach_every_kind_with_and_without_the_key():
    releases = RELEASES[:2]
    reached = {
        (release.denials.get(get_name(workload)), workload["kind"])
        for release in releases
        for workload in release.workloads
    }
    assert {(policy, kind) for policy in ("team", "report") for kind in KINDS if kind != "Pod"} <= reached
    assert {bool(release.namespace) for release in releases} == {True, False}
    for release in releases:
        assert {"namespace" in workload["metadata"] for workload in release.entered} == {True, False}


@pytest.mark.parametrize("application", list_cases(APPLICATIONS))
def test_each_value_is_that_of_a_plain_cluster_or_decides_no_verdict(cluster, load_lab, application, tmp_path):
    values = collect_values(cluster, application)

    replaced, real = (
        count_results(cluster, load_lab, *write_application(tmp_path / name, application, values, real_images=is_real))
        for name, is_real in (("replaced", False), ("real", True))
    )

    # A lab that knew nothing would differ in nothing either.
    assert real["equal"] > 2 * real["undecided"], real
    assert real["equal"] + replaced["equal"] > (real + replaced).total() / 2, (real, replaced)


@pytest.mark.parametrize("application", list_cases(CONTROLLED))
def test_each_value_is_that_under_the_controllers_or_decides_no_verdict(cluster, load_lab, application, tmp_path):
    values = collect_values(cluster, application)
    is_scene = any(trait.first_state and not trait.is_relabelled for trait in application.traits.values())
    path, claims = write_application(tmp_path, application, values, real_images=not is_scene, has_loads=is_scene)

    results = count_results(cluster, load_lab, path, claims)

    assert results["equal"] > results["undecided"] > 0, results


def test_the_generator_sets_every_field_that_has_a_rule_and_needs_no_gate():
    with_rule = {field for fields in FIELDS.values() for field, entry in fields.items() if not isinstance(entry, str)}
    workloads = [workload for application in CONTROLLED for workload in application.workloads.values()]
    assert with_rule - {"scheduling"} <= {field for workload in workloads for field in workload["spec"]}


@pytest.mark.parametrize("folder", list_cases(FOLDERS))
def test_each_pod_is_admitted_scheduled_and_evicted_as_in_a_plain_cluster(cluster, load_lab, folder, tmp_path):
    fates = collect_fates(cluster, folder)
    claims = list_claims(folder, fates)
    lab = load_lab(read_experiment(write_shortage(tmp_path, folder, claims)))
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
