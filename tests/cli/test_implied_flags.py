"""The flags of `lab try` that `lab check` does not need."""

import pytest

from lab.cli.main import main
from lab.cli.misplaced import reject_implied_flags
from lab.core.model import EXIT_USAGE

RENDERS = "always renders charts and kustomizations"
FAILS = "always fails if the upgrade does harm"


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--render", f"{RENDERS}. Omit --render"),
        ("--strict", f"{FAILS}. Omit --strict"),
        ("--strict --render", f"{RENDERS}, and {FAILS}. Omit --render and --strict"),
    ],
)
def test_the_check_says_that_it_always_does_that(capfd: pytest.CaptureFixture[str], flags: str, message: str) -> None:
    assert main(["check", "my app", *flags.split(), "--versions", "1.36,1.37"]) == EXIT_USAGE
    assert capfd.readouterr() == ("", f"error: `lab check` {message}:\n  lab check 'my app' --versions 1.36,1.37\n")


def test_a_path_may_have_the_name_of_a_flag() -> None:
    reject_implied_flags("check", ["--", "--strict"])
