"""Show each option in the help as the user types it."""

from typing import Any

from typer.core import TyperCommand, TyperGroup, TyperOption


def _set_placeholders(parameters: list[Any]) -> list[Any]:
    """Replace Typer's ``<bool>`` after a flag, which takes no value, and ``<list[str]>`` after a repeatable option."""
    for option in parameters:
        if isinstance(option, TyperOption) and option.metavar is None:
            if option.is_flag:
                option.metavar = ""
            elif option.multiple:
                option.metavar = "<str>"
    return parameters


class Command(TyperCommand):
    """A subcommand of `lab`."""

    def get_params(self, ctx: Any) -> list[Any]:
        """Return the parameters, including ``--help``."""
        return _set_placeholders(super().get_params(ctx))


class Group(TyperGroup):
    """The command `lab` itself."""

    def get_params(self, ctx: Any) -> list[Any]:
        """Return the parameters, including ``--help``."""
        return _set_placeholders(super().get_params(ctx))
