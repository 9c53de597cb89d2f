"""Decide whether an attempt is current, and whether two attempts are comparable. Every reader uses :func:`compare`.

Attempts can differ in the user's inputs (another experiment), in the environment (the same experiment elsewhere), in
what the lab supplied to the node (:mod:`lab.results.supplies`), or only in the lab's release: its node scripts, its
constants, how it renders a pod, or what a step does.

For example, this attempt of the ``class`` stage ran on a local node with two CPUs:

>>> inputs = {"manifest/web": "63cb", "script/pod_cgroups.py": "f339", "stages/class.pods": ["web"]}
>>> attempt = identify_plan(Stamp(inputs=inputs), {"vcpus": "2"})
>>> def compare_with(changes, vcpus="2"):
...     return compare(attempt, identify_plan(Stamp(inputs=inputs | changes), {"vcpus": vcpus}))

The user edits the pod. That is another experiment, and the summary refuses to mix the two:

>>> compare_with({"manifest/web": "a8e2"})
Difference(inputs=('manifest/web',), environment=(), supplied=(), release=())

The user takes a larger node, or a release of the lab changes a node script. Each gets a table of its own:

>>> compare_with({}, vcpus="4")
Difference(inputs=(), environment=('vcpus',), supplied=(), release=())
>>> compare_with({"script/pod_cgroups.py": "1c13"})
Difference(inputs=(), environment=(), supplied=(), release=('script/pod_cgroups.py',))

A *setting*, such as the list of a stage's pods, is also an input of the user:

>>> compare_with({"stages/class.pods": ["web", "db"]}).inputs
('stages/class.pods',)

Releases before 0.3.0 did not stamp settings. So that their attempts stay valid, a setting counts only if both sides
know it:

>>> old = identify_plan(Stamp(inputs={"manifest/web": "63cb", "script/pod_cgroups.py": "f339"}), {"vcpus": "2"})
>>> compare(old, attempt)
Difference(inputs=(), environment=(), supplied=(), release=())

A manifest's digest also changes if a release renders the same file differently. :func:`identify` recognizes that the
file is unchanged, so :func:`compare` lists the manifest under ``release`` and not under ``inputs``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from yaml import YAMLError

from lab.claims.judge import MALFORMED
from lab.core.model import LabError, Stamp
from lab.experiment import HELPERS, Experiment
from lab.experiment.legacy import restore_templates
from lab.experiment.schema import NodeSettings
from lab.nodes.contract import NodeOptions
from lab.results import recorded, supplies
from lab.results.revisions import SOURCES, Change, find_revision, list_missed_changes
from lab.results.store import Attempt
from lab.results.supplies import Supplies
from lab.stages import by_name
from lab.stages.steps import upgrade

RUN_INPUTS = ("param/order", "param/pairs", "param/repetitions", "image/")
"""Prefixes of the user's inputs that come from flags and registries, and not from the experiment's files."""
SETTING_PREFIXES = ("stages/", "cases/")
"""Prefixes of the inputs from :meth:`lab.stages.common.contract.Stage.list_settings`."""
LAB_INPUTS = ("collect_version", "param/", "script/", "stage")
LAST_BARE_REVISION = 2
"""The last revision whose pods lacked the identity that their controllers give them."""
INPUT_ERRORS = (LabError, OSError, YAMLError, *MALFORMED)
"""What an experiment that `lab plan` rejects can raise when it is used anyway, as for a step's unknown pod."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Identity:
    """What a stored or planned attempt measures. ``inputs`` are the user's, as this release would stamp them.

    ``settings`` are kept apart from ``inputs`` and ``stamp``, because an old attempt may not know them; see the
    example at the top of this module. ``stamp`` includes the ``missed_changes``.

    ``is_legacy`` means that its pods were rendered for format 1 or 2; ``is_edited``, that their files changed since.
    """

    inputs: Stamp
    environment: Mapping[str, str | None]
    stamp: Stamp
    settings: Mapping[str, Any]
    supplied: Supplies = field(default_factory=dict)
    missed_changes: tuple[Change, ...] = ()
    is_legacy: bool = False
    is_edited: bool = False
    experiment_error: str = ""
    """Why the experiment's files cannot be compared with the attempt. It may or may not be current."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """The names of what differs between two attempts. They may share a table only if all are empty."""

    inputs: tuple[str, ...]
    environment: tuple[str, ...]
    supplied: tuple[str, ...] = ()
    release: tuple[str, ...]


def compare(attempt: Identity, other: Identity) -> Difference:
    """Compare an attempt with another one or with a plan, which may know only some facts of its environment."""
    names = attempt.stamp.difference(other.stamp)
    changed_inputs = attempt.inputs.difference(other.inputs)
    inputs = [name for name in changed_inputs if name in names]
    are_both_edited = attempt.is_edited and other.is_edited
    if attempt.is_legacy != other.is_legacy and are_both_edited:
        # The files that were measured are gone, so nothing tells whether two renderings had the same source.
        inputs = [name for name in inputs if not name.startswith("manifest/")]
    facts = [name for name, value in other.environment.items() if attempt.environment.get(name) != value]
    release = [name for name in names if name not in inputs]
    for name, value in attempt.settings.items():
        if name in other.settings and other.settings[name] != value:
            inputs.append(name)
    return Difference(
        inputs=tuple(inputs),
        environment=tuple(facts),
        supplied=supplies.list_differing(attempt.supplied, other.supplied),
        release=tuple(release),
    )


def identify_plan(stamp: Stamp, environment: Mapping[str, str | None]) -> Identity:
    """Return the identity of an attempt that this release would measure."""
    settings = {name: value for name, value in stamp.inputs.items() if name.startswith(SETTING_PREFIXES)}
    others = {name: value for name, value in stamp.inputs.items() if name not in settings}
    inputs = {name: value for name, value in others.items() if _is_user_input(name)}
    return Identity(
        inputs=Stamp(inputs=inputs),
        environment=environment,
        stamp=Stamp(inputs=others),
        settings=settings,
    )


def identify(attempt: Attempt, experiment: Experiment) -> Identity:
    """Return the identity of a stored attempt. Unchanged files get the digests of this release's rendering."""
    if experiment.load_error:
        return _identify_alone(attempt, experiment.folder, experiment.load_error)
    try:
        return _identify_with_files(attempt, experiment)
    except INPUT_ERRORS as error:
        return _identify_alone(attempt, experiment.folder, describe_input_error(error))


def describe_input_error(error: Exception) -> str:
    """Return the message of one of INPUT_ERRORS."""
    if isinstance(error, LabError | OSError):
        return str(error)
    return f"the experiment's files cannot be used: {type(error).__name__}: {error}"


def _identify_alone(attempt: Attempt, folder: Path, error: str) -> Identity:
    """Return what an attempt itself says about its identity."""
    identity = identify_plan(attempt.stamp, attempt.environment.must_agree)
    empty = Experiment.from_error(folder, error)
    missed_changes = list_missed_changes(attempt, empty)
    # Releases differ in the built-in cases that a stage uses.
    built_in = {f"manifest/{name}" for name in HELPERS}
    inputs = {name: value for name, value in identity.inputs.inputs.items() if name not in built_in}
    return Identity(
        inputs=Stamp(inputs=inputs),
        environment=identity.environment,
        stamp=mark_changes(identity.stamp, missed_changes),
        settings=identity.settings or recorded.recover_settings(attempt, empty),
        supplied=supplies.read(attempt),
        missed_changes=missed_changes,
        is_legacy=attempt.claim_digests is None,
        is_edited=True,
        experiment_error=error,
    )


def _identify_with_files(attempt: Attempt, experiment: Experiment) -> Identity:
    experiment = _restore_path(attempt, experiment)
    stage = by_name[attempt.stage]
    identity = identify_plan(attempt.stamp, attempt.environment.must_agree)
    current = stage.hash_inputs(experiment)
    manifests = {}
    for name, digest in current.items():
        if name.removeprefix("manifest/") in experiment.cases:
            manifests[name] = digest
    stored = _update_digests(identity.inputs.inputs, manifests, attempt, experiment)
    missed_changes = list_missed_changes(attempt, experiment)
    return Identity(
        inputs=Stamp(inputs=stored),
        environment=identity.environment,
        stamp=mark_changes(identity.stamp, missed_changes),
        settings=identity.settings or recorded.recover_settings(attempt, experiment),
        supplied=supplies.read(attempt),
        missed_changes=missed_changes,
        is_legacy=attempt.claim_digests is None,
        is_edited=not _has_digests(stored, manifests),
    )


def _update_digests(
    stored: Mapping[str, Any], manifests: Mapping[str, Any], attempt: Attempt, experiment: Experiment
) -> dict[str, Any]:
    """Return the stored inputs, with the current digests from ``manifests`` where a pod's files are unchanged."""
    stage = by_name[attempt.stage]
    if experiment.source_digest and attempt.extra.get(SOURCES) == experiment.source_digest:
        return {**stored, **manifests}
    built_in = {}
    if attempt.claim_digests is None:
        as_rendered_then = stage.hash_inputs(experiment.legacy_twin)
        # Stages of earlier releases used fewer built-in cases.
        for name, digest in manifests.items():
            if name.removeprefix("manifest/") in HELPERS:
                built_in[name] = digest
    elif _has_digests(stored, manifests):
        return dict(stored)
    else:
        earlier = replace(experiment, renders_retired_rows=True)
        if find_revision(attempt) <= LAST_BARE_REVISION:
            earlier = replace(earlier, cases=restore_templates(experiment.folder, experiment.cases))
        as_rendered_then = stage.hash_inputs(earlier)
    updated = {**built_in, **stored}
    for name, digest in manifests.items():
        if stored.get(name) == as_rendered_then[name]:
            updated[name] = digest
    return updated


def _has_digests(inputs: Mapping[str, Any], digests: Mapping[str, Any]) -> bool:
    return all(inputs.get(name) == digest for name, digest in digests.items())


def mark_changes(stamp: Stamp, missed_changes: Sequence[Change]) -> Stamp:
    """Return a stamp that differs from those of the releases that have these changes."""
    marks = {f"behaviour/{change.name}": change.before for change in missed_changes}
    return Stamp(inputs={**stamp.inputs, **marks})


def list_changes(attempt: Attempt, experiment: Experiment) -> tuple[str, ...]:
    """Return the inputs that were edited since an attempt was measured.

    It is current if there are none, unless its identity has an ``experiment_error``.
    """
    identity = identify(attempt, experiment)
    if identity.experiment_error:
        return ()
    stored = identity.inputs.inputs
    inputs = {name: value for name, value in stored.items() if name.startswith(RUN_INPUTS)}
    stage = by_name[attempt.stage]
    inputs |= stage.hash_inputs(_restore_path(attempt, experiment))
    # The node settings are the size of a local node, but only the minimum for any other.
    is_local = identity.environment.get("provider") == "local"
    size = _describe_node(experiment.node) if is_local else {}
    difference = compare(identity, identify_plan(Stamp(inputs=inputs), size))
    node_settings = [f"node/{name}" for name in difference.environment]
    return (*difference.inputs, *node_settings)


def _describe_node(node: NodeSettings) -> dict[str, str | None]:
    options = NodeOptions(vcpus=node.cpus, memory_mib=node.memory_mib, swap_mib=node.swap_mib)
    return options.describe_size()


def _is_user_input(name: str) -> bool:
    return name.startswith(RUN_INPUTS) or not name.startswith(LAB_INPUTS)


def _restore_path(attempt: Attempt, experiment: Experiment) -> Experiment:
    """Return the experiment with the steps of ``--path``, if they replaced its own in this attempt."""
    tables = recorded.read_steps(attempt)
    if tables == experiment.step_tables:
        return experiment
    path = upgrade.recover_path(tables, attempt.cell)
    if not path:
        return experiment
    return upgrade.add_upgrade_steps(experiment, path)
