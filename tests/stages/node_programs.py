"""The node scripts as modules, and a fake cgroup mount in a temporary folder."""

import importlib
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.helpers.captures import ROOT

SCRIPTS = ROOT / "node-scripts"
NAMES = [path.stem for path in sorted(SCRIPTS.glob("*.py"))]
# Linux gives no process a number above 2^22 (PID_MAX_LIMIT in include/linux/threads.h).
NO_PROCESS = (1 << 22) + 1

UID = "0f02f4ae-23e2-49bd-a573-7a44a5a734f8"
ESCAPED = UID.replace("-", "_")
BURSTABLE = f"kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod{ESCAPED}.slice"


@contextmanager
def imported(monkeypatch: pytest.MonkeyPatch) -> Iterator[SimpleNamespace]:
    """Import all scripts afresh from their own folder, as ``python3 FILE`` does."""
    monkeypatch.syspath_prepend(str(SCRIPTS))
    for name in NAMES:
        monkeypatch.delitem(sys.modules, name, raising=False)
    yield SimpleNamespace(**{name: importlib.import_module(name) for name in NAMES})
    for name in NAMES:
        sys.modules.pop(name, None)


def cgroup_mount(scripts: SimpleNamespace, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., str]:
    """Make all scripts use ``folder`` as the cgroup mount. Return a function that creates a cgroup in it.

    ``make(path, cpu_max="max 100000")`` writes the file ``cpu.max`` and returns the folder.
    """
    for module in vars(scripts).values():
        if hasattr(module, "CGROUPS"):
            monkeypatch.setattr(module, "CGROUPS", str(folder))

    def make(path: str, **files: object) -> str:
        place = folder / path
        place.mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            (place / name.replace("_", ".")).write_text(f"{text}\n")
        return str(place)

    return make


class Clock:
    """A fake ``time`` module whose clock advances only on sleep."""

    def __init__(self) -> None:
        self.now = 50.0

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        assert seconds >= 0
        self.now += seconds

    def time(self) -> float:
        return 1_800_000_000.0 + self.now

    def process_time(self) -> float:
        return 0.0
