"""Shared fixtures: the artifacts folder, and deterministic Hypothesis examples."""

import fcntl
import gc
import math
import os
from collections.abc import Iterator
from pathlib import Path

import hypothesis
import platformdirs
import psutil
import pytest

from lab.cli.main import GC_THRESHOLD
from lab.core import model
from lab.core.formatting import group_pairs
from lab.kubernetes.binaries import download
from lab.kubernetes.binaries.releases import KNOWN
from lab.parsers import starvation
from lab.runner import confinement
from tests.helpers import reaper, selection
from tests.helpers.engines import Engine, select_qemu
from tests.helpers.waiting import Waiting

ROOT = Path(__file__).resolve().parent.parent
USER_CACHE = Path(os.environ.get("LAB_CACHE") or platformdirs.user_cache_dir("node-lab"))
NEWEST = "v1.37.1"
NO_BINARIES = "no Kubernetes binaries"
CORES = os.process_cpu_count() or 1
MOST_WORKERS = 4
NODE_SLOTS = max(1, CORES // 2)
"""How many files may use real components at a time. A file boots at most two nodes at once."""
WORKER_BYTES = 2 << 30
"""The memory of a worker with its node and control plane."""

# The shared checks of the command line report a failed assertion as a test does.
pytest.register_assert_rewrite("tests.cli")

# Tests never contact Debian's snapshot server.
os.environ["LAB_DEBIAN_SNAPSHOT"] = "off"

# A third of each start of helm or kubectl would go into collecting garbage.
os.environ["GOGC"] = "800"

# As in the `lab` command.
gc.set_threshold(GC_THRESHOLD)

# A failed download is retried twice, without a pause.
download.RETRY_DELAYS_S = (0, 0)

# Results must not depend on machine load. `--hypothesis-profile=ci` tries five times as many examples, and
# `--hypothesis-profile=default` as many fresh ones.
hypothesis.settings.register_profile(
    "ci", derandomize=True, deadline=None, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis.settings.register_profile("quick", hypothesis.settings.get_profile("ci"), max_examples=20)
hypothesis.settings.load_profile("quick")


ARTIFACTS = Path(os.environ["LAB_ARTIFACTS"]).resolve() if os.environ.get("LAB_ARTIFACTS") else None


def has_version(version: str) -> bool:
    """Whether a version can run without a download or a build."""
    is_cached = (USER_CACHE / "programs" / f"kubernetes-{version}" / "origin.json").exists()
    return is_cached or bool(ARTIFACTS and any(ARTIFACTS.glob(f"*{version}*")))


def require_version(version: str) -> None:
    if not has_version(version):
        pytest.skip(f"{NO_BINARIES} of {version}")


def pytest_configure(config):
    """Workers inherit the mark of the first process."""
    if not hasattr(config, "workerinput"):
        reaper.start()


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session):
    """With workers, the first process is free to say what they are doing."""
    plugins = session.config.pluginmanager
    if plugins.has_plugin("dsession") and (reporter := plugins.get_plugin("terminalreporter")):
        waiting = Waiting(lambda line: reporter.write(f"\n{line}\n", flush=True))
        plugins.register(waiting)
        waiting.start()


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers():
    """Return two workers for each core, because many tests wait, as far as they fit in the available memory."""
    fitting = psutil.virtual_memory().available // WORKER_BYTES
    return max(1, min(fitting, 2 * CORES, MOST_WORKERS))


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    """Let one worker at a time import a file. Only the first then compiles it, and the others read its bytecode."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Mark the tests that start real components, which `make test-fast` omits, and the further cases of a matrix."""
    for item in items:
        if "artifacts" in item.fixturenames:
            item.add_marker(pytest.mark.node)
    for item in selection.list_further_cases(items):
        item.add_marker(pytest.mark.exhaustive)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_finish(session):
    """Order the tests that are left after the selection, and group them for the workers."""
    groups = selection.group_files(session.items, NODE_SLOTS)
    for number, group in enumerate(groups):
        for item in group:
            item.add_marker(pytest.mark.xdist_group(str(number)))
    session.items[:] = [item for group in groups for item in group]
    # The collected tests stay alive, so no search for garbage needs to visit them.
    gc.freeze()


@pytest.fixture(scope="session")
def tests_by_file(request):
    return group_pairs((item.path, item) for item in request.session.items)


@pytest.fixture(scope="module", autouse=True)
def turn(request, tests_by_file, tmp_path_factory):
    """Let a file wait until the machine has room for it. Its nodes can live from its first test to its last."""
    # The temporary folders of all workers have the same parent.
    with selection.take_turn(tests_by_file[request.path], tmp_path_factory.getbasetemp().parent / "machine.lock"):
        yield


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter):
    """End the report with what was not tested, and how to enable it."""
    result = yield
    skipped = [report for report in terminalreporter.stats.get("skipped", ()) if NO_BINARIES in str(report.longrepr)]
    if skipped:
        versions = ",".join(KNOWN["upstream"])
        terminalreporter.line(
            f"Tests on real nodes were SKIPPED ({len(skipped)}, listed above). Enable them with:", yellow=True
        )
        terminalreporter.line(f"  .venv/bin/lab fetch {versions}")
    if not os.environ.get("LAB_TEST_OPENAPI"):
        terminalreporter.line("The DigitalOcean mock was not validated: set LAB_TEST_OPENAPI (see CONTRIBUTING.md).")
    return result


@pytest.fixture(scope="session")
def artifacts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder for ``--artifacts``; empty if the binaries are in the cache. Skips the test if there are none."""
    assert ARTIFACTS is None or ARTIFACTS.is_dir(), f"LAB_ARTIFACTS={ARTIFACTS}: no such folder"
    require_version(NEWEST)
    return ARTIFACTS or tmp_path_factory.mktemp("no-artifacts")


@pytest.fixture(scope="session")
def cache(artifacts: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A cache with the user's image, kernel and binaries, but with a separate folder for nodes."""
    test_cache = tmp_path_factory.mktemp("cache")
    for name in ("images", "kernels", "programs"):
        (USER_CACHE / name).mkdir(parents=True, exist_ok=True)
        (test_cache / name).symlink_to((USER_CACHE / name).resolve())
    return test_cache


@pytest.fixture(autouse=True)
def ignore_starvation(request, monkeypatch):
    """Do for a test on a real node what tests/helpers/patient_lab.py does for a subprocess."""
    if request.node.get_closest_marker("node") and not request.node.get_closest_marker("e2e"):
        monkeypatch.setattr(starvation, "LEAST_WAIT_S", math.inf)
        monkeypatch.setattr(confinement, "MOST_OTHER_WORK", math.inf)


@pytest.fixture(autouse=True)
def forget_release_servers():
    """A test's server may get the port of one that an earlier test could not reach."""
    download.FIRST_CONTACTS.clear()


@pytest.fixture(autouse=True)
def forget_secrets(monkeypatch):
    """A test's token can be an ordinary word, which would be masked in the output of later tests."""
    monkeypatch.setattr(model, "_secrets", set(model._secrets))


@pytest.fixture(scope="module")
def qemu(cache: Path, artifacts: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engine]:
    """QEMU as the engine of all nodes of a file."""
    with select_qemu(cache, artifacts, tmp_path_factory.mktemp("qemu")) as selected:
        yield selected


@pytest.fixture(scope="module", params=["default", pytest.param("qemu", marks=pytest.mark.e2e)])
def engine(request, cache: Path, artifacts: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engine]:
    """The engine that this machine gets in `make test`, and QEMU in `make e2e`."""
    if request.param == "default":
        yield Engine()
        return
    with select_qemu(cache, artifacts, tmp_path_factory.mktemp("qemu")) as selected:
        yield selected
