"""Turn the flags of `lab try` into its mode. No other file tests them."""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from lab.core.model import UsageError
from labtools.tryout.modes import Cgroups, Cpu, FindLimit, Mode, Watch
from labtools.tryout.request import TryFlags


def choose_mode(flags: TryFlags) -> Mode | None:
    """Return the mode, or None for ``--live``. Raise UsageError for flags that conflict or have no effect."""
    if flags.live:
        _reject("--live uses your cluster and starts no node: remove", _list_node_flags(flags))
        return None
    cluster = {"--context": flags.context, "--kubeconfig": flags.kubeconfig}
    _reject("only --live uses your cluster: add it, or remove", _list_given(cluster))
    if not flags.real_images:
        given = _list_given({"--duration": flags.duration_s, "--find-limit": flags.find_limit})
        _reject("only --real-images runs your images: add it, or remove", given)
    if flags.real_images and flags.cpu:
        raise UsageError("--cpu replaces the pods' commands with a busy loop: remove it, or --real-images")
    if flags.image_archives and not (flags.real_images or flags.keep):
        raise UsageError("only --real-images and --keep use your images: add one of them, or remove --image-archive")
    archives = _parse_archives(flags.image_archives)
    return _choose_class(flags)(keeps=flags.keep, archives=archives, duration_s=flags.duration_s)


def _choose_class(flags: TryFlags) -> type[Mode]:
    if not flags.real_images:
        return Cpu if flags.cpu else Cgroups
    if flags.find_limit:
        return FindLimit
    return Watch


def _list_node_flags(flags: TryFlags) -> list[str]:
    """List the given flags that concern the lab's own clusters."""
    values = {
        "--versions": flags.versions,
        "--gate": flags.gates,
        "--cpu": flags.cpu,
        "--results": flags.results,
        "--keep": flags.keep,
        "--node-cpus": flags.node_cpus,
        "--node-memory": flags.node_memory_mib,
        "--real-images": flags.real_images,
        "--kernel-parameter": flags.kernel_parameters,
        "--duration": flags.duration_s,
        "--image-archive": flags.image_archives,
        "--find-limit": flags.find_limit,
        "--strict": flags.strict,
        "--allow-unjudged": flags.allows_unjudged,
        "--json": flags.as_json,
    }
    given = [*_list_given(values), *flags.provider_flags]
    from_environment = Path(os.environ.get("LAB_ARTIFACTS", ""))
    if flags.artifacts is not None and flags.artifacts != from_environment:
        given.append("--artifacts")
    return given


def _list_given(values: Mapping[str, object]) -> list[str]:
    return [flag for flag, value in values.items() if value]


def _reject(message: str, flags: Sequence[str]) -> None:
    if flags:
        raise UsageError(f"{message} {', '.join(flags)}")


def _parse_archives(texts: Sequence[str]) -> dict[str, str]:
    archives = {}
    for text in texts:
        reference, _, path = text.partition("=")
        if not reference or not path:
            raise UsageError(f"--image-archive {text!r} is not REFERENCE=ARCHIVE, such as app:1=app.tar")
        if reference in archives:
            raise UsageError(f"--image-archive names {reference} twice: remove one")
        archives[reference] = str(Path(path).expanduser().absolute())
    return archives
