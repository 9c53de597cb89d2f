"""The class, kernel and quota stages against an outside oracle: the same objects under plain kubectl.

Each value of the plain cluster becomes a claim, which the lab judges on the same node. LAB_TEST_SEED selects other
folders.
"""

import re
from collections import Counter
from dataclasses import dataclass, replace

import pytest
import yaml

from lab.core.model import Judgement, Verdict
from lab.experiment.loading import read_experiment
from lab.runner.validation import validate_settings
from tests.e2e.generated_folders import KINDS, Folder, count_replicas, generate, get_name, get_pod_spec
from tests.e2e.oracles import SEED, build_plan, delete_policies, format_claim, format_namespace, measure, start_cluster
from tests.e2e.plain_cluster import collect_outcomes

pytestmark = [pytest.mark.scenario, pytest.mark.ci]

FOLDERS = generate(SEED, 30)
IN_CI = [FOLDERS[number] for number in (11, 12, 24, 3, 15, 5, 17, 29, 19, 20, 10, 23)]
"""One folder for each theme, in the order of the themes, and one with a sidecar. They also have every layout."""
STAGES = ("class", "kernel", "quota")
PLAN = build_plan(*STAGES)
REQUIRED_CASES = {
    *KINDS,
    *("Guaranteed", "Burstable", "BestEffort", "admitted", "refused"),
    *("init", "sidecar", "priority"),
    *("1 namespaces", "2 namespaces", "3 namespaces"),
    *("LimitRange here", "LimitRange elsewhere", "ResourceQuota here", "ResourceQuota elsewhere"),
    *("without the default quota", "beside a policy on Namespaces", "a quota on workloads"),
    *("all namespaces named", "no namespace named", "workload placed", "policy placed", "placed beside a policy"),
}


@dataclass(frozen=True)
class Comparison:
    """A value of the plain cluster, or None if it has none, and the lab's verdict on the claim that it is equal."""

    folder: Folder
    workload: dict
    stage: str
    expression: str
    expected: object
    rejection: str
    judgement: Judgement | None = None

    @property
    def result(self):
        if self.judgement.stand_in:
            return "declared" if self.meets_stand_in else "different"
        if self.judgement.verdict is Verdict.UNKNOWN:
            # The amounts that follow depend on the other pods.
            reason = re.split(r"[,;]", self.rejection)[0].strip("[")
            return "rejected" if reason and reason in self.judgement.reason else "different"
        return "equal" if self.judgement.verdict is Verdict.HELD and self.expected is not None else "different"

    @property
    def meets_stand_in(self):
        """Whether the lab charges a quota for fewer replicas than the plain cluster."""
        namespace = self.folder.get_namespace(self.workload)
        if namespace not in self.folder.list_namespaces("ResourceQuota"):
            return False
        neighbours = [other for other in self.folder.workloads if self.folder.get_namespace(other) == namespace]
        return any(count_replicas(other) > 1 for other in neighbours)

    def format_claim(self, name):
        expected = self.expression if self.expected is None else repr(self.expected)
        return format_claim(name, self.stage, f"{self.expression} == {expected}")

    def describe(self):
        plain = f"{self.stage}: {self.expression} is {self.expected!r} ({self.rejection or 'it runs'})"
        return f"{plain}, but {self.judgement.verdict.name}: {self.judgement.reason}"

    def list_cases(self):
        """Name what this comparison covers."""
        cases = {self.workload["kind"], self.expected, f"{len(self.folder.list_namespaces())} namespaces"}
        cases.update(name for name in ("init", "sidecar") if f"['{name}']" in self.expression)
        if "priorityClassName" in get_pod_spec(self.workload):
            cases.add("priority")
        if self.stage == "quota" and not self.folder.has_default_quota:
            cases.add("without the default quota")
        for kind in ("LimitRange", "ResourceQuota"):
            for namespace in self.folder.list_namespaces(kind):
                place = "here" if namespace == self.folder.get_namespace(self.workload) else "elsewhere"
                cases.add(f"{kind} {place}")
        if self.stage == "quota" and any(get_name(obj).endswith("-owner") for obj in self.folder.objects):
            cases.add("beside a policy on Namespaces")
        if "count/deployments.apps" in self.rejection:
            cases.add("a quota on workloads")
        return cases | self.list_placements(cases)

    def list_placements(self, cases):
        """Name how the workload and its policies have come to their namespaces."""
        is_named = "namespace" in self.workload["metadata"]
        if not self.folder.namespace:
            return {"all namespaces named" if is_named else "no namespace named"}
        is_here = not cases.isdisjoint(["LimitRange here", "ResourceQuota here"])
        if not is_named:
            return {"workload placed" if is_here else "placed beside a policy"}
        is_beside_placed = is_here and self.folder.get_namespace(self.workload) == self.folder.namespace
        return {"policy placed"} if is_beside_placed else set()


def list_comparisons(folder, workloads, outcomes):
    """Return them by the ID of their claim."""
    comparisons = []
    for workload in workloads:
        name = get_name(workload)
        outcome = outcomes[name]
        for stage in STAGES:
            for key, value in outcome.values[stage].items():
                expression = f"pods['{name}'].{key}"
                comparisons.append(Comparison(folder, workload, stage, expression, value, outcome.rejection))
    return {f"value-{number}": comparison for number, comparison in enumerate(comparisons)}


def write_folder(path, folder, comparisons):
    settings = []
    for stage in STAGES:
        settings.append(f"[stages.{stage}]")
        if stage == "quota" and not folder.has_default_quota:
            settings.append("default_quota = false")
        elif stage == "quota" and not folder.meets_quota:
            settings.append("default_quota = true")
    claims = [comparison.format_claim(name) for name, comparison in comparisons.items()]
    (path / "manifests").mkdir(parents=True, exist_ok=True)
    (path / "manifests/cases.toml").write_text(format_namespace(folder.namespace) + "\n".join(settings))
    (path / "manifests/objects.yaml").write_text(yaml.safe_dump_all(folder.objects + folder.workloads))
    (path / "CLAIM.md").write_text("\n".join(claims))


@pytest.fixture(scope="module")
def cluster(load_lab, tmp_path_factory):
    with start_cluster(load_lab, tmp_path_factory.mktemp("empty"), {}) as started:
        yield started


@pytest.fixture(scope="module")
def outcomes(cluster, request, tests_by_file):
    """Those of the folders that the selected tests need, which plain kubectl runs in batches."""
    needed = []
    for item in tests_by_file[request.path]:
        needed += item.callspec.params.get("folders") or [item.callspec.params["folder"]]
    collected = collect_outcomes(cluster, [folder for folder in FOLDERS if folder in needed])
    # The lab uses the same namespaces, and must create these itself.
    delete_policies(cluster)
    return collected


@pytest.fixture(scope="module")
def compare(cluster, outcomes, load_lab, tmp_path_factory):
    """A function that returns the judged comparisons of a folder. It measures each folder once."""
    root = tmp_path_factory.mktemp("folders")
    compared = {}

    def plan(folder):
        comparisons = list_comparisons(folder, folder.workloads, outcomes)
        write_folder(root / folder.name, folder, comparisons)
        lab = load_lab(read_experiment(root / folder.name))
        validate_settings(PLAN, lab)
        return lab, comparisons

    def compare_folder(folder):
        if folder.name in compared:
            return compared[folder.name]
        print(f"LAB_TEST_SEED={SEED}: {root / folder.name}")
        lab, comparisons = plan(folder)
        judgements = measure(PLAN, lab, cluster)
        compared[folder.name] = [replace(entry, judgement=judgements[name]) for name, entry in comparisons.items()]
        return compared[folder.name]

    return compare_folder


@pytest.mark.parametrize(
    "folder",
    [pytest.param(folder, id=folder.name, marks=() if folder in IN_CI else pytest.mark.e2e) for folder in FOLDERS],
)
def test_each_value_is_that_of_a_plain_cluster_or_its_difference_is_declared(compare, folder):
    assert [comparison.describe() for comparison in compare(folder) if comparison.result == "different"] == []


@pytest.mark.parametrize("folders", [IN_CI, pytest.param(FOLDERS, marks=pytest.mark.e2e)], ids=["ci", "all"])
def test_the_folders_reach_every_case(compare, folders):
    compared = [comparison for folder in folders for comparison in compare(folder)]
    results = Counter(comparison.result for comparison in compared)
    print(results)
    reached = set().union(*(comparison.list_cases() for comparison in compared if comparison.result == "equal"))
    assert REQUIRED_CASES - reached == set()
    rejected = [comparison for comparison in compared if comparison.result == "rejected"]
    for cause in ("ValidatingAdmissionPolicy", "maximum memory"):
        assert {comparison.stage for comparison in rejected if cause in comparison.rejection} == set(STAGES)
    assert results["declared"] > 0
    assert sum(comparison.meets_stand_in for comparison in compared) < 0.2 * len(compared)
