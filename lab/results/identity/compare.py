"""Decide whether an attempt (one stored measurement of a stage) is up to date, and whether two attempts are comparable.

All code that reads results uses :func:`compare` for this. Attempts can differ in four ways:

* ``inputs``: what the user controls, such as a manifest
* ``environment``: the type of node, such as its number of CPUs
* ``setup``: the lab's kernel build, the eviction threshold, and whether Services ran (see :mod:`.node_setup`)
* ``release``: how the lab itself works, such as its node scripts or how it renders a pod

For example, this attempt of the ``class`` stage ran on a local node with two CPUs:

>>> inputs = {"manifest/web": "63cb", "script/pod_cgroups.py": "f339", "stages/class.pods": ["web"]}
>>> attempt = identify_plan(Stamp(inputs=inputs), {"vcpus": "2"})
>>> def compare_with(changes, vcpus="2"):
...     return compare(attempt, identify_plan(Stamp(inputs=inputs | changes), {"vcpus": vcpus}))

The user edits the pod. That changes an input, and the summary refuses to mix the two results:

>>> compare_with({"manifest/web": "a8e2"})
IdentityDifference(inputs=('manifest/web',), environment=(), setup=(), release=())

The user takes a larger node, or a release of the lab changes a node script. The new result gets a separate table:

>>> compare_with({}, vcpus="4")
IdentityDifference(inputs=(), environment=('vcpus',), setup=(), release=())
>>> compare_with({"script/pod_cgroups.py": "1c13"})
IdentityDifference(inputs=(), environment=(), setup=(), release=('script/pod_cgroups.py',))

If it was the user who edited that script, the change is listed under ``inputs`` instead:

>>> edited = identify_plan(Stamp(inputs=inputs | {"script/pod_cgroups.py": "1c13"}), {}, ["pod_cgroups.py"])
>>> compare(attempt, edited).inputs
('script/pod_cgroups.py',)

A *setting*, such as the list of a stage's pods, is also an input of the user:

>>> compare_with({"stages/class.pods": ["web", "db"]}).inputs
('stages/class.pods',)

Releases before 0.3.0 did not record settings. To keep such old attempts valid, a setting is compared only if both
attempts have it:

>>> old = identify_plan(Stamp(inputs={"manifest/web": "63cb", "script/pod_cgroups.py": "f339"}), {"vcpus": "2"})
>>> compare(old, attempt)
IdentityDifference(inputs=(), environment=(), setup=(), release=())

A manifest's digest also changes if a release renders the same file differently. :func:`.stored.identify` recognises
that the file is unchanged, so :func:`compare` lists the manifest under ``release`` and not under ``inputs``.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from lab.core import node_scripts
from lab.core.model import Stamp
from lab.results.earlier.revisions import RevisionChange
from lab.results.identity import eviction_threshold, node_setup
from lab.results.identity.node_setup import NodeSetup

FLAG_BY_INPUT = {"param/order": "--order", "param/pairs": "--reps", "param/repetitions": "--reps"}
RUN_INPUTS = (*FLAG_BY_INPUT, "image/")
"""Name prefixes of the inputs that come from flags such as ``--reps`` or from image digests, not from files."""
SETTING_PREFIXES = ("stages/", "cases/")
"""A measurement stores its settings from cases.toml under keys with these prefixes, as in ``stages/class.pods``.

:meth:`lab.stages.common.contract.Stage.list_settings` produces the keys.
"""
LAB_INPUTS = ("collect_version", "param/", node_scripts.PREFIX, "stage")


@dataclass(frozen=True, slots=True, kw_only=True)
class Identity:
    """Everything that decides whether two measurements of a stage are comparable: inputs, settings and node.

    * ``stamp``: the recorded hashes of all inputs, plus a marker for each of ``missed_changes``
    * ``inputs``: the hashes of the inputs that the user controls, such as manifests
    * ``settings``: values from cases.toml, such as a stage's list of pods; early measurements did not record them
    * ``missed_changes``: what the lab has since changed in how it makes such a measurement
    * ``is_legacy``: the measurement has storage format 1 or 2, from releases that rendered pods differently
    * ``is_edited``: the manifests have changed since the measurement
    * ``has_written_threshold``: cases.toml set ``evictionHard``; the threshold for memory is always in ``setup``

    A new release of the lab may render an unedited manifest differently. ``inputs`` then has the new hash and ``stamp``
    the old one, which shows that the lab has changed and the user has not edited the file.
    """

    inputs: Stamp
    environment: Mapping[str, str | None]
    stamp: Stamp
    settings: Mapping[str, Any]
    setup: NodeSetup = field(default_factory=dict)
    missed_changes: tuple[RevisionChange, ...] = ()
    is_legacy: bool = False
    is_edited: bool = False
    has_written_threshold: bool = False
    experiment_error: str = ""
    """The error that prevents comparing the measurement with the experiment's files; empty if there is no error.

    After such an error, the lab cannot tell whether the measurement is up to date.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class IdentityDifference:
    """What differs between two measurements. They may share a table only if nothing does.

    * ``inputs``: what the user controls, such as ``manifest/web``
    * ``environment``: facts about the node, such as ``vcpus``
    * ``setup``: the kernel build, the eviction threshold, or whether kube-proxy and CoreDNS ran
    * ``release``: what another release of the lab did differently, such as ``script/pod_cgroups.py``
    """

    inputs: tuple[str, ...]
    environment: tuple[str, ...]
    setup: tuple[str, ...] = ()
    release: tuple[str, ...]


def compare(attempt: Identity, other: Identity) -> IdentityDifference:
    """Return what differs between two measurements: the user's inputs, node type, node setup or release of the lab.

    ``other`` may be a planned measurement for which only some facts about the node, such as ``vcpus``, are known. Facts
    that ``other`` lacks are not compared.
    """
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
    setup = node_setup.list_differing(attempt.setup, other.setup)
    # Two thresholds that the lab chose are no edit.
    if node_setup.THRESHOLD in setup and (attempt.has_written_threshold or other.has_written_threshold):
        inputs.append(eviction_threshold.INPUT)
    return IdentityDifference(
        inputs=tuple(dict.fromkeys(inputs)),
        environment=tuple(facts),
        setup=setup,
        release=tuple(release),
    )


def identify_plan(
    stamp: Stamp, environment: Mapping[str, str | None], edited_scripts: Collection[str] = ()
) -> Identity:
    """Describe a planned measurement in a form that can be compared with stored measurements.

    ``stamp`` has the hashes of the manifests and node scripts, and the settings from cases.toml. ``environment`` has
    the facts about the node, such as ``{"vcpus": "2"}``.

    ``edited_scripts`` names the node scripts that the user has edited. Those count as the user's inputs, like
    manifests. The other scripts count as part of the lab.
    """
    settings = {name: value for name, value in stamp.inputs.items() if name.startswith(SETTING_PREFIXES)}
    others = {name: value for name, value in stamp.inputs.items() if name not in settings}
    others = eviction_threshold.remove_from(others)
    edited = {f"{node_scripts.PREFIX}{name}" for name in edited_scripts}
    inputs = {name: value for name, value in others.items() if name in edited or _is_user_input(name)}
    return Identity(
        inputs=Stamp(inputs=inputs),
        environment=environment,
        stamp=Stamp(inputs=others),
        settings=settings,
        has_written_threshold=eviction_threshold.INPUT in stamp.inputs,
    )


def _is_user_input(name: str) -> bool:
    return name.startswith(RUN_INPUTS) or not name.startswith(LAB_INPUTS)


def name_inputs(names: Iterable[str]) -> str:
    """Return the names of inputs as the user knows them, separated by commas.

    ``script/pod_cgroups.py`` becomes ``node-scripts/pod_cgroups.py``, and ``param/pairs`` becomes ``--reps``.
    """
    texts = []
    for name in names:
        if name.startswith(node_scripts.PREFIX):
            texts.append(f"node-scripts/{name.removeprefix(node_scripts.PREFIX)}")
        else:
            texts.append(FLAG_BY_INPUT.get(name, name))
    return ", ".join(dict.fromkeys(texts))
