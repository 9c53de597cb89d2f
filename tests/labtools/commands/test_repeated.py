"""No flag drops an earlier value without a warning."""

import pytest
import typer

from lab.cli.main import build_app, main


def parse(subcommand, *args):
    command = typer.main.get_command(build_app(subcommand)).commands[subcommand]
    required = ["any" for parameter in command.params if parameter.param_type_name == "argument" and parameter.required]
    return command.make_context(subcommand, [*required, *args]).params


@pytest.mark.parametrize(
    ("subcommand", "flag"),
    [
        ("scan", "--context"),
        ("cure", "--kubeconfig"),
        ("why", "--name"),
        ("why", "--selector"),
        ("try", "--versions"),
        ("run", "--results"),
        ("run", "--host"),
        ("export", "--experiment"),
        ("fetch", "--to"),
    ],
)
def test_the_last_value_wins_with_a_warning(capsys, subcommand, flag):
    values = [str(value) for value in parse(subcommand, flag, "one", f"{flag}=two").values()]

    assert "two" in values
    assert capsys.readouterr().err == f"warning: {flag} takes one value: using two, ignoring one\n"


def test_short_and_long_forms_are_one_flag(capsys):
    parse("scan", "-na", "--namespace", "b", "-n", "c", "-A")

    assert capsys.readouterr().err.splitlines() == [
        "warning: --namespace takes one value: using c, ignoring a and b",
        "warning: --all-namespaces overrides --namespace: ignoring c",
    ]


def test_nothing_is_said_if_nothing_is_dropped(capsys):
    parse("run", "--versions", "1.36", "--versions", "1.37", "--results", "a", "--results", "a", "--quick", "--quick")
    main(["scan", "--help"])

    assert capsys.readouterr().err == ""
