"""What stands for the machine behind a droplet of the mock API."""

from lab.core.model import WaitTimeout
from lab.nodes.host import Completed

OUTPUT = {"systemd-detect-virt": "kvm\n"}


class Machine:
    """A fake SSH connection to the droplet. ``cloud_init`` is the exit status of its first boot."""

    cloud_init = 0
    answers = True

    def __init__(self, address, name, advice):
        self.address = address
        self.name = name
        self.advice = advice
        self.files = {}
        self.commands = []
        self.is_closed = False

    def wait_ready(self, deadline, interval_s):
        if not self.answers:
            raise WaitTimeout("timed out waiting for ssh")

    def run(self, command):
        self.commands.append(command.argv)
        status = self.cloud_init if command.argv[0] == "cloud-init" else 0
        return Completed(exit_status=status, stdout=OUTPUT.get(command.argv[0], ""), stderr="", seconds=0)

    def put(self, files, mode, timeout_s):
        self.files = files

    def close(self):
        self.is_closed = True
