"""Adapt Typer: show each option in the help as the user types it, and ignore no value without saying so."""

import copy
from typing import Any

from typer.core import TyperCommand, TyperGroup, TyperOption

from lab.core.model import UsageError
from lab.terminal import console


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
    def get_params(self, ctx: Any) -> list[Any]:
        """Return the parameters, including ``--help``."""
        return _set_placeholders(super().get_params(ctx))

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Refuse an option in the place of a value, and warn about a value that a later one overrides.

        Overriding is no error, because the Makefile appends the user's flags to its own.
        """
        if not ctx.resilient_parsing:
            self._check_values(ctx, args)
        rest = super().parse_args(ctx, args)
        if ctx.params.get("all_namespaces") and ctx.params.get("namespace"):
            console.warn(f"--all-namespaces overrides --namespace: ignoring {ctx.params['namespace']}")
        return rest

    def _check_values(self, ctx: Any, args: list[str]) -> None:
        """Typer's parser keeps all values of an option only if that is repeatable, so ask it about such a copy."""
        command = copy.copy(self)
        command.params = [copy.copy(parameter) for parameter in self.params]
        options = [parameter for parameter in command.params if isinstance(parameter, TyperOption)]
        flags = {flag for option in options for flag in option.opts}
        single = [option for option in options if not (option.multiple or option.is_flag or option.count)]
        for option in single:
            option.multiple = True
        parsed, _, _ = command.make_parser(ctx).parse_args(list(args))
        for option in options:
            values: list[str] = parsed.get(option.name, []) if option.multiple else []
            if following := flags.intersection(values):
                raise UsageError(f"{option.opts[0]} needs a value, but {min(following)} follows it")
            ignored = [value for value in dict.fromkeys(values) if value != values[-1]]
            if ignored and option in single:
                console.warn(f"{option.opts[0]} takes one value: using {values[-1]}, ignoring {' and '.join(ignored)}")


class Group(TyperGroup):
    """The command `lab` itself."""

    def get_params(self, ctx: Any) -> list[Any]:
        """Return the parameters, including ``--help``."""
        return _set_placeholders(super().get_params(ctx))
