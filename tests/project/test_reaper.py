"""An interrupted test run leaves no process."""

import signal
import subprocess
import sys

import psutil
import pytest

from lab.nodes.host import Deadline, wait_until
from tests.conftest import ROOT

RUN = """\
import subprocess, time
from tests.helpers import reaper
reaper.start()
node = subprocess.Popen(["sh", "-c", "env -i sleep 600 & echo $!; wait"], start_new_session=True)
time.sleep(600)
"""


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_node_and_its_helpers_end_with_the_run(number):
    with subprocess.Popen([sys.executable, "-c", RUN], cwd=ROOT, stdout=subprocess.PIPE) as run:
        helper = int(run.stdout.readline())
        run.send_signal(number)

    def has_ended():
        try:
            return psutil.Process(helper).status() == psutil.STATUS_ZOMBIE, ""
        except psutil.NoSuchProcess:
            return True, ""

    assert wait_until("the helper to exit", has_ended, Deadline.after(60), interval_s=0.1)
