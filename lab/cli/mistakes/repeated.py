"""Warn when a later flag overrides an earlier value. Scripts and the Makefile rely on that, so it is no error."""

import copy
import shlex
from itertools import pairwise
from typing import Any

from typer.core import TyperOption

from lab.cli.help import Command
from lab.cli.installed import format_program
from lab.cli.mistakes.commas import join_lists, split_versions
from lab.cli.mistakes.misplaced import CommandLine, check_operands, reject_implied_flags
from lab.core.model import UsageError
from lab.terminal import console


class WarningCommand(Command):
    """A subcommand that names the values that it ignores, and corrects a list without commas or a misplaced operand."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the arguments as usual, then warn."""
        if not ctx.resilient_parsing:
            reject_implied_flags(str(self.name), args)
            self._require_commas(args)
            self._check_operands(args)
            if self.name == "diff" and (split := split_versions(args)) != args:
                command = f"{format_program()} diff {shlex.join(split)}"
                raise UsageError(
                    f"`lab diff` takes two versions as separate arguments, with only a space between them:\n  {command}"
                )
        rest = super().parse_args(ctx, list(args))
        if ctx.resilient_parsing:
            return rest
        for flag, values in self._collect_values(ctx, args).items():
            used = values[-1]
            distinct = dict.fromkeys(values)
            ignored = [value for value in distinct if value != used]
            if ignored:
                console.warn(f"{flag} takes one value: using {used}, ignoring {' and '.join(ignored)}")
        if ctx.params.get("all_namespaces") and ctx.params.get("namespace"):
            console.warn(f"--all-namespaces overrides --namespace: ignoring {ctx.params['namespace']}")
        return rest

    def _require_commas(self, args: list[str]) -> None:
        options = []
        for parameter in self.params:
            options += parameter.opts
        joined = join_lists(args, options)
        if joined != args:
            command = f"{format_program()} {shlex.join([str(self.name), *joined])}"
            raise UsageError(f"a list needs commas between its items, and no spaces:\n  {command}")

    def _check_operands(self, args: list[str]) -> None:
        """After an unknown option, nobody can tell its value from an operand. The parser then names the option."""
        known = {name for option in self.params for name in (*option.opts, *option.secondary_opts)}
        if any(arg.startswith("--") and arg.partition("=")[0] not in known for arg in args):
            return
        value_options = []
        for option in self.params:
            if isinstance(option, TyperOption) and not (option.is_flag or option.count):
                value_options += option.opts
        for flag, value in pairwise(args):
            if flag in value_options and value.startswith("-") and value in known:
                raise UsageError(f"{flag} needs a value, but {value} follows it")
        check_operands(CommandLine(name=str(self.name), arguments=args, value_options=value_options))

    def _collect_values(self, ctx: Any, args: list[str]) -> dict[str, list[str]]:
        """Return all values of the options that keep only their last, by parsing as if they kept all."""
        command = copy.copy(self)
        command.params = [copy.copy(parameter) for parameter in self.params]
        flags = {}
        for option in command.params:
            if isinstance(option, TyperOption) and not (option.multiple or option.is_flag or option.count):
                option.multiple = True
                flags[option.name] = option.opts[0]
        values, _, _ = command.make_parser(ctx).parse_args(list(args))
        return {flag: values[name] for name, flag in flags.items() if name in values}
