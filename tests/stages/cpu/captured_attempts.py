"""Real attempts of the cpu stage."""

from tests.helpers.captures import ROOT, Raw
from tests.helpers.stored_files import read_stored_raw

STAGE = "cpu"
CTL = "cpu-ctl"
EMP = "cpu-emp"


def load(version: str) -> Raw:
    """Return an attempt with valid windows. Those in tests/data/captures were measured on a busy machine."""
    return read_stored_raw(ROOT / "tests/released/0.1.0-b", version, STAGE)
