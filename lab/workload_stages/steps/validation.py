"""Find the steps that match the schema but cannot be executed, before a node boots."""

from lab.core.formatting import group_pairs
from lab.core.model import LabError, UsageError
from lab.experiment.model import Experiment
from lab.experiment.namespaces import get_written_namespace
from lab.experiment.schema import Step, to_tuple
from lab.preparation.real_images import validate_pods
from lab.rules.quantities import parse_memory_bytes
from lab.stages.common.contract import Setup
from lab.workload_stages.steps.components import list_restarts
from lab.workload_stages.steps.replaced import explain_replaced
from lab.workload_stages.steps.waits import validate_condition


def validate(setup: Setup) -> None:
    """Raise UsageError with every step that cannot be executed."""
    experiment = setup.experiment
    applied = set(experiment.select_objects("steps"))
    errors = []
    for step in experiment.steps:
        applied.update(to_tuple(step.apply))
        try:
            _validate_step(step, experiment, applied)
            if list_restarts(step) and setup.cells[0].distro == "k3s":
                raise UsageError("k3s cannot restart a single component; use --distro upstream on a local node")
        except LabError as error:
            file = experiment.folder / "manifests/cases.toml"
            errors.append(f"{file}: step {step.name!r}: {error}")
    if errors:
        raise UsageError("\n".join(errors))
    if experiment.node.real_images:
        validate_pods(experiment, [name for name in experiment.pods if name in applied])


def _validate_step(step: Step, experiment: Experiment, applied: set[str]) -> None:
    cases = {name: case for name, case in experiment.cases.items() if not experiment.is_built_in(name)}
    for name in step.list_cases():
        if name not in cases:
            raise UsageError(f"unknown pod or object {name!r}; available: {', '.join(cases)}")
        if name not in applied and cases[name].part_of not in applied:
            raise UsageError(f"no earlier step applies {name}")
        if cases[name].static and "staticPodPath" not in experiment.kubelet:
            raise UsageError(f"{name} is a static pod: set staticPodPath in [kubelet]")
        if (step.exec or step.patch) and name not in experiment.pods:
            raise UsageError(f"{name} is not a pod; pods: {', '.join(experiment.pods)}")
        action = step.resize or step.exec
        containers = cases[name].containers
        if action and action.container not in (None, *containers):
            raise UsageError(f"unknown container {action.container!r}; available: {', '.join(containers)}")
    if step.patch and (problem := explain_replaced(step.patch.object, experiment.pods, experiment.kinds)):
        raise UsageError(problem)
    _require_distinct_objects(step, experiment)
    if step.press:
        parse_memory_bytes(step.press.available)
    for condition in (step.after, step.wait, step.until):
        if condition is not None:
            validate_condition(condition, experiment)


def _require_distinct_objects(step: Step, experiment: Experiment) -> None:
    """Raise UsageError if a step names objects of several namespaces that have the same kind and name."""
    objects = [obj for name in step.list_cases() for obj in experiment.cases[name].objects]
    if step.patch and step.patch.object:
        resource, _, name = step.patch.object.partition("/")
        cases = [case for case in experiment.cases.values() if not case.part_of]
        named = [obj for case in cases for obj in case.objects if obj["metadata"]["name"] == name]
        # Only kubectl knows what a short name such as `cm` stands for.
        objects = [obj for obj in named if resource.lower().startswith(obj["kind"].lower())] or named
    namesakes = group_pairs(((obj["kind"], obj["metadata"]["name"]), get_written_namespace(obj)) for obj in objects)
    for (kind, name), namespaces in namesakes.items():
        if len(set(namespaces)) > 1:
            places = " and ".join(namespace or "no namespace" for namespace in dict.fromkeys(namespaces))
            raise UsageError(f"{kind} {name} is in {places}, so the step cannot tell which it means: rename one")
