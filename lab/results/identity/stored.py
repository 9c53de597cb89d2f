"""Work out with which inputs and on which node a stored measurement was made, and what has changed since."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from yaml import YAMLError

from lab.claims.judge import MALFORMED
from lab.core.model import JSON, LabError, Stamp
from lab.experiment import upgrade_path
from lab.experiment.cases import HELPERS, Case
from lab.experiment.loading import make_empty_experiment, read_experiment
from lab.experiment.model import Experiment
from lab.experiment.schema import NodeSettings
from lab.nodes.contract import NodeOptions
from lab.results import recorded
from lab.results.earlier import stamps
from lab.results.earlier.article_quota import QUOTA_INPUT, has_omitted_quota
from lab.results.earlier.revisions import list_missed_changes, mark_changes
from lab.results.identity import eviction_threshold, node_setup
from lab.results.identity.compare import RUN_INPUTS, Identity, IdentityDifference, compare, identify_plan
from lab.results.store import Attempt
from lab.stages import by_name
from lab.stages.common.contract import Options
from lab.stages.eviction.threshold import build_kubelet_settings

EDITED_SCRIPTS = "edited_scripts"
"""The key in ``Attempt.extra`` that lists the node scripts which the user had edited; absent before lab 0.15."""
INPUT_ERRORS = (LabError, OSError, YAMLError, *MALFORMED)
"""The exceptions that using an invalid experiment can raise, for example if a step names an unknown pod."""


def identify(attempt: Attempt, experiment: Experiment) -> Identity:
    """Describe a stored measurement for comparison with others: return its input hashes, settings and node.

    A new release of the lab can render an unedited manifest differently, which must not look like an edit. For such a
    manifest, ``Identity.inputs`` has the current hash instead of the stored one.
    """
    if experiment.load_error:
        return _identify_alone(attempt, experiment.folder, experiment.load_error)
    try:
        return _identify_with_files(attempt, experiment)
    except INPUT_ERRORS as error:
        return _identify_alone(attempt, experiment.folder, describe_input_error(error))


def describe_input_error(error: Exception) -> str:
    """Return the message to show if invalid files in the experiment have caused the exception ``error``."""
    if isinstance(error, LabError | OSError):
        return str(error)
    return f"the experiment's files cannot be used: {type(error).__name__}: {error}"


def _identify_stamp(attempt: Attempt, stamp: Stamp, experiment: Experiment) -> Identity:
    """Build the Identity of a stored measurement: its settings, its node, and the input hashes from ``stamp``."""
    identity = identify_plan(stamp, attempt.environment.must_agree, attempt.extra.get(EDITED_SCRIPTS, ()))
    missed_changes = list_missed_changes(attempt, experiment)
    return replace(
        identity,
        stamp=mark_changes(identity.stamp, missed_changes),
        settings=identity.settings or stamps.recover_settings(attempt, experiment),
        setup=node_setup.read(attempt),
        missed_changes=missed_changes,
        is_legacy=attempt.claim_digests is None,
    )


def _hash_today(attempt: Attempt, experiment: Experiment) -> JSON:
    """Return the current hash of each input of the measurement's stage, as in ``{"manifest/web": "63cb..."}``.

    Inputs that come from flags, such as ``--reps``, or from container images are left out.
    """
    stage = by_name[attempt.stage]
    key = stage, attempt.cell.distro
    if key not in experiment.stage_inputs:
        inputs = stage.stamp(experiment, experiment.scripts, Options(), attempt.cell.distro).inputs
        experiment.stage_inputs[key] = {name: inputs[name] for name in inputs if not name.startswith(RUN_INPUTS)}
    # The digest of a program is not cached.
    return experiment.stage_inputs[key] | stage.hash_inputs(experiment)


def _identify_alone(attempt: Attempt, folder: Path, error: str) -> Identity:
    """Describe a stored measurement for comparison with others, using only the data that was stored with it.

    This is the fallback if the experiment's files cannot be read. ``error`` is the message that says why.
    """
    identity = _identify_stamp(attempt, attempt.stamp, make_empty_experiment(folder, error))
    # Releases differ in the built-in cases that a stage uses.
    built_in = {f"manifest/{name}" for name in HELPERS}
    inputs = {name: value for name, value in identity.inputs.inputs.items() if name not in built_in}
    return replace(identity, inputs=Stamp(inputs=inputs), is_edited=True, experiment_error=error)


def _identify_with_files(attempt: Attempt, experiment: Experiment) -> Identity:
    experiment = _restore_path(attempt, experiment)
    current = _hash_today(attempt, experiment)
    identity = _identify_stamp(attempt, stamps.complete_stamp(attempt, current, experiment), experiment)
    manifests = {}
    for name, digest in current.items():
        if name.removeprefix("manifest/") in experiment.cases:
            manifests[name] = digest
    stored = stamps.update_digests(identity.inputs.inputs, manifests, attempt, experiment)
    if has_omitted_quota(attempt, experiment):
        del stored[QUOTA_INPUT]
    return replace(identity, inputs=Stamp(inputs=stored), is_edited=not stamps.has_digests(stored, manifests))


def list_changes(attempt: Attempt, experiment: Experiment) -> tuple[str, ...]:
    """Return the names of the inputs, such as ``manifest/web``, that were edited after a stored measurement.

    If the experiment's files cannot be read, return an empty tuple; see ``Identity.experiment_error``.
    """
    return compare_with_today(attempt, identify(attempt, experiment), experiment).inputs


def compare_with_today(
    attempt: Attempt, identity: Identity, experiment: Experiment, claimed: Sequence[str] = ()
) -> IdentityDifference:
    """Return what has changed since a stored measurement: the user's files, or the way in which the lab measures.

    ``claimed`` names the stages that CLAIM.md has claims for, which can decide the eviction threshold.
    """
    if identity.experiment_error:
        return IdentityDifference(inputs=(), environment=(), release=())
    stored = identity.inputs.inputs
    inputs = {name: value for name, value in stored.items() if name.startswith(RUN_INPUTS)}
    experiment = _restore_path(attempt, experiment)
    inputs |= _hash_today(attempt, experiment)
    # The node settings are the size of a local node, but only the minimum for any other.
    is_local = identity.environment.get("provider") == "local"
    size = _describe_node(experiment.node) if is_local else {}
    planned = identify_plan(Stamp(inputs=inputs), size, experiment.edited_scripts)
    # The files decide the threshold. The rest of the setup depends on the machine that would measure.
    threshold = eviction_threshold.describe(build_kubelet_settings(experiment, [*claimed, attempt.stage]))
    difference = compare(identity, replace(planned, setup={**identity.setup, node_setup.THRESHOLD: threshold}))
    node_settings = [f"node/{name}" for name in difference.environment]
    # As after any other change of the lab, reports do not ask for a new measurement.
    release = (*difference.release, *difference.setup)
    return IdentityDifference(inputs=(*difference.inputs, *node_settings), environment=(), release=release)


def _describe_node(node: NodeSettings) -> dict[str, str | None]:
    options = NodeOptions(vcpus=node.cpus, memory_mib=node.memory_mib, swap_mib=node.swap_mib)
    return options.describe_size()


def has_upgrade_path(attempt: Attempt) -> bool:
    """Return whether a stored measurement upgraded its cluster because the user passed ``--path``.

    The answer is False for upgrades that are written in the experiment's files.
    """
    return attempt.stage == "steps" and bool(upgrade_path.recover_path(recorded.read_steps(attempt), attempt.cell))


def _restore_path(attempt: Attempt, experiment: Experiment) -> Experiment:
    """Return a copy of the experiment with the upgrade path of a stored measurement, such as v1.36.5 to v1.37.1.

    The upgrade path came from the flag ``--path``, so it is not in the experiment's files. If the measurement did not
    use that flag, return the experiment unchanged.
    """
    tables = recorded.read_steps(attempt)
    if tables == experiment.step_tables:
        return experiment
    path = upgrade_path.recover_path(tables, attempt.cell)
    if not path:
        return experiment
    return upgrade_path.add_upgrade_steps(experiment, path)


def read_unedited(attempt: Attempt, folder: Path) -> dict[str, Case]:
    """Return the cases of the experiment in a folder that are known not to have changed since an attempt."""
    try:
        experiment = read_experiment(folder)
    except INPUT_ERRORS:
        return {}
    if identify(attempt, experiment).experiment_error:
        return {}
    changes = list_changes(attempt, experiment)
    return {name: case for name, case in experiment.cases.items() if f"manifest/{name}" not in changes}
