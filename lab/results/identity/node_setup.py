"""The node setup: the build of the lab's kernel, the eviction threshold, and whether kube-proxy and CoreDNS ran.

The lab chooses these, and each can affect an attempt. Kubernetes versions that were measured with different
setups therefore get separate tables. If a version is measured again with the same files and flags, the newer result
replaces the older one, whatever its setup.
"""

from collections.abc import Mapping, Sequence

from lab.kubernetes.node_facts import KERNEL_LACKS
from lab.kubernetes.upstream.pod_network import DNS_ADDRESS
from lab.results import recorded
from lab.results.identity import eviction_threshold
from lab.results.store import Attempt

NodeSetup = Mapping[str, str]

KERNEL = "kernel"
SERVICES = "services"
"""The dictionary key under which an attempt records whether its node ran kube-proxy and CoreDNS."""
THRESHOLD = "eviction_threshold"
SUBJECTS = {KERNEL: "the kernel was", SERVICES: "Services were", THRESHOLD: "the eviction threshold was"}
ABSENT = {KERNEL: "not the lab's own", SERVICES: "not running", THRESHOLD: "not recorded"}


def describe(
    *, kernel_release: str, has_services: bool, threshold: str, kernel_lacks: Sequence[str] = ()
) -> dict[str, str]:
    """Return a node's setup, such as ``{"eviction_threshold": "100Mi", "kernel": "7.2.12-node-lab-0a1b2c3d"}``.

    Pass an empty ``kernel_release`` unless the node runs the lab's own kernel. Any features in ``kernel_lacks`` are
    added to the text, as in "7.2.12 without FEATURE", because old builds cannot be told apart by their release string.
    """
    setup = {THRESHOLD: threshold}
    if kernel_release and kernel_lacks:
        setup[KERNEL] = f"{kernel_release} without {', '.join(kernel_lacks)}"
    elif kernel_release:
        setup[KERNEL] = kernel_release
    if has_services:
        setup[SERVICES] = "running"
    return setup


def read(attempt: Attempt) -> dict[str, str]:
    """Return the setup of an attempt's node, such as ``{"eviction_threshold": "2Gi"}``."""
    environment = attempt.environment
    is_own_kernel = environment.must_agree.get("engine") == "user-mode"
    release = environment.shown.get("kernel", "unknown") if is_own_kernel else ""
    return describe(
        kernel_release=release,
        kernel_lacks=_read_kernel_lacks(attempt),
        has_services=_had_services(attempt),
        threshold=eviction_threshold.read(attempt),
    )


def _read_kernel_lacks(attempt: Attempt) -> list[str]:
    text = attempt.raw().get(KERNEL_LACKS)
    return [] if text is None else text.strip().split(", ")


def _had_services(attempt: Attempt) -> bool:
    if SERVICES in attempt.extra:
        return bool(attempt.extra[SERVICES])
    # Release 0.4.0 did not record it, but gave the kubelet the address of CoreDNS only if that ran.
    is_upstream = attempt.cell.distro == "upstream"
    return is_upstream and recorded.read_kubelet_config(attempt).get("clusterDNS") == [DNS_ADDRESS]


def list_differing(setup: NodeSetup, other: NodeSetup) -> tuple[str, ...]:
    """Return the keys in which two node setups differ, such as ``kernel`` or ``services``."""
    return tuple(name for name in ABSENT if setup.get(name) != other.get(name))


def get_text(setup: NodeSetup, name: str) -> str:
    """Describe one part of a node's setup for a message, such as its ``services`` (kube-proxy and CoreDNS).

    Examples are "not the lab's own" for the kernel, and "not running" for the services.
    """
    return setup.get(name, ABSENT[name])


def explain_differences(setup: NodeSetup, main: NodeSetup) -> list[str]:
    """Return a sentence for each difference between two node setups.

    For example: "For these, Services were running; for the others, Services were not running." Here "these" have
    ``setup``, and "the others" have ``main``.
    """
    sentences = []
    for name in list_differing(setup, main):
        description = f"{SUBJECTS[name]} {get_text(setup, name)}"
        other = f"{SUBJECTS[name]} {get_text(main, name)}"
        sentences.append(f"For these, {description}; for the others, {other}.")
    return sentences


def format_differences(setup: NodeSetup, other: NodeSetup) -> list[str]:
    """Return a text such as ``services (running / not running)`` for each difference between two node setups."""
    names = list_differing(setup, other)
    return [f"{name} ({get_text(setup, name)} / {get_text(other, name)})" for name in names]
