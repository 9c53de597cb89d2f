"""End the processes that a test run has left, however it ends. SIGTERM gives pytest no time to delete its nodes.

Everything that the run starts inherits a variable. This program waits in a session of its own until the run has ended.
"""

import contextlib
import os
import secrets
import signal
import subprocess
import sys
import time

import psutil

MARK = "LAB_TEST_RUN"


def start():
    token = secrets.token_hex(8)
    unmarked = {name: value for name, value in os.environ.items() if name != MARK}
    # The shell exits at once, so that the tests see no child process.
    argv = ["sh", "-c", '"$@" &', "sh", sys.executable, __file__, str(os.getpid()), token]
    quiet = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
    subprocess.run(argv, env=unmarked, start_new_session=True, check=True, **quiet)
    os.environ[MARK] = token


def wait_for_exit(pid):
    with contextlib.suppress(psutil.NoSuchProcess):
        process = psutil.Process(pid)
        while process.is_running() and process.status() != psutil.STATUS_ZOMBIE:
            time.sleep(0.5)


def list_marked(token):
    processes = psutil.process_iter(["environ"])
    return [process.pid for process in processes if (process.info["environ"] or {}).get(MARK) == token]


def kill(pid):
    """The helper processes of User-Mode Linux lack the variable, but are in the group of their node."""
    with contextlib.suppress(ProcessLookupError):
        if os.getsid(pid) == pid:
            os.killpg(pid, signal.SIGKILL)
        else:
            os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    wait_for_exit(int(sys.argv[1]))
    while marked := list_marked(sys.argv[2]):
        for pid in marked:
            kill(pid)
        time.sleep(0.1)
