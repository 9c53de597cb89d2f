"""The flags of `lab try` that `lab check` does not need."""

import pytest

from lab.cli.main import main
from lab.cli.mistakes.misplaced import reject_implied_flags
from lab.core.model import EXIT_USAGE


def test_the_check_says_that_it_always_renders(capfd: pytest.CaptureFixture[str]) -> None:
    assert main(["check", "my app", "--render", "--strict"]) == EXIT_USAGE
    message = "`lab check` always renders charts and kustomizations. Omit --render"
    assert capfd.readouterr() == ("", f"error: {message}:\n  lab check 'my app' --strict\n")


def test_a_path_may_have_the_name_of_a_flag() -> None:
    reject_implied_flags("check", ["--", "--render"])
