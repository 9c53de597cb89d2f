"""A run of the class stage on the fake node, and ways to make it fail."""

from lab.core.model import NodeError
from tests.cli.conftest import CLAIM

RUN = ["run", "--versions", "v1.37.1", "--stages", "class"]
DISPROVED = CLAIM.replace("==", "~").replace("!=", "==").replace("~", "!=")


def fail_to_install(node, version):
    install = node.install

    def install_or_fail(machine, cell, *args, **kwargs):
        if cell.version == version:
            raise NodeError("kubelet exited: its own error")
        return install(machine, cell, *args, **kwargs)

    node.install = install_or_fail
