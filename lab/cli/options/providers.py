"""`--provider`, and a flag for each annotated field of a provider's :class:`lab.nodes.contract.NodeOptions`.

A subcommand that starts nodes gets all of them from :func:`add_node_flags`.
"""

import functools
import inspect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields
from typing import Annotated, Any, Literal, NamedTuple, get_args, get_origin, get_type_hints

import typer

from lab.core.model import UsageError
from lab.nodes import PROVIDERS, load_provider
from lab.nodes.contract import NodeOptions, Provider

NODES = "Nodes"
"""The heading in --help of the flags that do not belong to one provider."""
Subcommand = Callable[..., int]


class _Declaration(NamedTuple):
    """A flag, as one provider declares it."""

    provider: type[Provider]
    type: Any
    help: str


def format_flag(name: str) -> str:
    return "--" + name.replace("_", "-")


def add_node_flags(*, prefers_local: bool = False) -> Callable[[Subcommand], Subcommand]:
    """Give a subcommand the flags in place of its keyword parameter ``nodes``, which receives their values.

    For example, ``def doctor(*, nodes: NodeFlags)`` gets ``--provider``, ``--host``, ``--size`` and so on.
    ``prefers_local`` makes the help say that the environment does not select a provider.
    """

    def decorate(function: Subcommand) -> Subcommand:
        added = [_build_provider_parameter(prefers_local)]
        added += [_build_parameter(name, declarations) for name, declarations in _collect_flags().items()]

        @functools.wraps(function)
        def subcommand(**arguments: Any) -> int:
            values = {parameter.name: arguments.pop(parameter.name) for parameter in added}
            given = {name: value for name, value in values.items() if value is not None}
            provider = given.pop("provider", None)
            return function(**arguments, nodes=NodeFlags(provider=provider, given=given))

        signature = inspect.signature(function)
        parameters = []
        for parameter in signature.parameters.values():
            parameters += added if parameter.name == "nodes" else [parameter]
        # Typer reads both the signature and the annotations.
        subcommand.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
        subcommand.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
        return subcommand

    return decorate


@functools.cache
def _collect_flags() -> dict[str, list[_Declaration]]:
    """Return the flags of all providers, by the name of their field."""
    flags: dict[str, list[_Declaration]] = {}
    for provider in map(load_provider, PROVIDERS):
        hints = get_type_hints(provider.options, include_extras=True)
        for field in fields(provider.options):
            if get_origin(hints[field.name]) is not Annotated:
                continue
            value_type, text = get_args(hints[field.name])
            if field.default is not None and field.default is not False:
                text = f"{text.removesuffix('.')} (default: {field.default})."
            flags.setdefault(field.name, []).append(_Declaration(provider, value_type, text))
    return flags


def _build_parameter(name: str, declarations: Sequence[_Declaration]) -> inspect.Parameter:
    """A flag that providers share has the help of each."""
    first, *others = declarations
    if others:
        panel = NODES
        text = " ".join(f"{entry.provider.name}: {entry.help}" for entry in declarations)
    else:
        panel = f"{first.provider.title} (--provider {first.provider.name})"
        text = first.help
    return _declare(name, first.type, typer.Option(format_flag(name), help=text, rich_help_panel=panel))


def _build_provider_parameter(prefers_local: bool) -> inspect.Parameter:
    *names, last = reversed(PROVIDERS)
    automatic = [cls for cls in map(load_provider, PROVIDERS) if cls.default_condition]
    if prefers_local:
        default = f"local, even if {' or '.join(cls.default_condition for cls in automatic)}"
    else:
        default = ", ".join([*(f"{cls.name} if {cls.default_condition}" for cls in automatic), "otherwise local"])
    text = f"Where nodes run: {', '.join(names)} or {last}. Default: {default}."
    option = typer.Option("--provider", metavar="NAME", help=text, rich_help_panel=NODES)
    return _declare("provider", Literal[tuple(PROVIDERS)], option)


def _declare(name: str, value_type: Any, option: Any) -> inspect.Parameter:
    """The default is None, which tells that the flag was not given."""
    annotation = Annotated[value_type | None, option]
    return inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, default=None, annotation=annotation)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFlags:
    """The value of `--provider`, if any, and the provider options set on the command line."""

    provider: str | None
    given: Mapping[str, Any]

    def list_flags(self) -> list[str]:
        """Return the flags that were given, as the user would remove them."""
        flags = [format_flag(name) for name in self.given]
        if self.provider:
            flags.insert(0, f"--provider {self.provider}")
        return flags

    def choose(self, default: str = "") -> type[Provider]:
        """Select the provider: by `--provider`, a provider-specific flag, ``default`` or the environment."""
        providers = [load_provider(name) for name in PROVIDERS]
        implied = [cls for cls in providers if cls.needs in self.given]
        if self.provider is None:
            if implied:
                return implied[0]
            if default:
                return load_provider(default)
            return next(cls for cls in providers if cls.is_default())
        chosen = load_provider(self.provider)
        if chosen.needs and chosen not in implied:
            raise UsageError(f"--provider {chosen.name} needs --{chosen.needs}")
        if others := [cls for cls in implied if cls is not chosen]:
            raise UsageError(f"--{others[0].needs} requires --provider {others[0].name}")
        return chosen

    def options(self, chosen: type[Provider], **requirements: Any) -> NodeOptions:
        """Combine the experiment's requirements with the flags. Raise UsageError for a flag of another provider."""
        for name in self.given:
            owners = [entry.provider.name for entry in _collect_flags()[name]]
            if chosen.name not in owners:
                remedy = f"remove it, or use --provider {' or '.join(owners)}"
                raise UsageError(f"{format_flag(name)} has no effect with provider {chosen.name}: {remedy}")
        return chosen.options(**requirements, **self.given)
