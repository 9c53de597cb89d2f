"""Options that two subcommands declare separately."""

import inspect

from lab.cli.run import plan, run


def test_plan_has_the_options_and_defaults_of_run():
    assert inspect.signature(plan) == inspect.signature(run)
