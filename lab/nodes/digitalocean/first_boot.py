"""The first boot of a droplet: its user data, and the wait for cloud-init."""

lazy import yaml

from lab.core.model import JSON, NodeError
from lab.nodes.contract import CLOUD_INIT_LOG
from lab.nodes.host import Command, Host
from lab.nodes.ssh import KeyPair

FIRST_BOOT_S = 600.0
FINISHED_EXIT_CODES = (0, 2)
"""The exit statuses of `cloud-init status` for a usable machine. 2 means recoverable errors."""
BACKGROUND_UNITS = ("*.timer", "cron.service", "snapd.socket", "snapd.service")
"""Stopped after the first boot. User data cannot mask snapd safely: cloud-init may wait for it."""
MODULE_FAILURE = "Failed to run module"
"""cloud-init logs this after the output of the script that failed."""
OUTPUT_LINES = 6


def user_data(host_key: KeyPair) -> str:
    """Return cloud-init user data that sets the host key, so that it is known before the first connection.

    User data stays readable on the droplet, but the key is used for this droplet only.
    """
    # Automatic upgrades would use CPU and restart services during a measurement.
    upgrades = ("apt-daily.timer", "apt-daily-upgrade.timer", "unattended-upgrades.service")
    config: JSON = {
        "ssh_keys": {"ed25519_private": host_key.private, "ed25519_public": host_key.public},
        "disable_root": False,
        "ssh_pwauth": False,
        "package_update": False,
        "package_upgrade": False,
        "bootcmd": [["systemctl", "mask", "--now", *upgrades]],
    }
    return "#cloud-config\n" + yaml.safe_dump(config)


def finish_boot(host: Host) -> None:
    """Wait for cloud-init and stop the image's background work. Raise NodeError if cloud-init failed."""
    argv = ("cloud-init", "status", "--wait", "--long")
    status = host.run(Command(argv=argv, timeout_s=FIRST_BOOT_S, repeatable=True, check=False))
    if status.exit_status not in FINISHED_EXIT_CODES:
        output = host.run(Command(argv=("cat", CLOUD_INIT_LOG), repeatable=True, check=False))
        raise NodeError(explain_failure(status.stdout + status.stderr, output.stdout))
    # Another image may lack some of the units. systemctl then fails, but stops the others.
    host.run(Command(argv=("systemctl", "stop", *BACKGROUND_UNITS), repeatable=True, check=False))


def explain_failure(status: str, output: str) -> str:
    """Return the errors in the output of `cloud-init status --long`, and what the failed script printed."""
    lines = [f"cloud-init failed: {_select_errors(status)}"]
    before_failure, _, _ = output.partition(MODULE_FAILURE)
    output_lines = before_failure.strip().splitlines()
    if output_lines:
        lines.append("Its output up to the failure:")
        lines += output_lines[-OUTPUT_LINES:]
    lines.append("The lab had installed nothing yet. Repeat the run, or choose another --image.")
    return "\n".join(lines)


def _select_errors(status: str) -> str:
    """Return the list under ``errors:``, or everything if there is no such list."""
    _, _, after_heading = status.partition("\nerrors:\n")
    listed, _, _ = after_heading.partition("\nrecoverable_errors:")
    errors = listed or status
    return errors.strip().removeprefix("- ")
