"""Run a node script in the background, as a transient systemd service outside the pods' cgroups."""

from collections.abc import Sequence

from lab.kubernetes.contract import PROJECT_FOLDER
from lab.nodes.host import Command
from lab.stages.common.collecting.context import StageContext


def start_service(ctx: StageContext, unit: str, properties: Sequence[str], script: str, *args: str) -> None:
    """Start a script of ``node-scripts/``, and wait until it has told systemd that it is ready."""
    options = ("--quiet", "--collect", f"--unit={unit}", "--slice=lab.slice", "--service-type=notify")
    settings = [f"--property={setting}" for setting in properties]
    argv = ("systemd-run", *options, *settings, "python3", f"{PROJECT_FOLDER}/node-scripts/{script}", *args)
    ctx.host.run(Command(argv=argv, timeout_s=120))


def list_output_properties(path: str) -> list[str]:
    """Return the properties of a service that prints to a file on the node."""
    return [f"StandardOutput=truncate:{path}", "StandardError=journal"]
