"""Adds `--provider` and each provider's :class:`lab.nodes.contract.NodeOptions` to a subcommand as flags."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from functools import wraps
from typing import Annotated, Any, Literal, TypeVar, get_args, get_origin, get_type_hints

import typer

from lab.core.model import UsageError
from lab.nodes import PROVIDERS, load_provider
from lab.nodes.contract import NodeOptions, Provider

T = TypeVar("T")


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFlags:
    """The value of `--provider`, if any, and the provider options set on the command line."""

    provider: str | None
    given: Mapping[str, Any]

    def list_flags(self) -> dict[str, bool]:
        """Return the flags that were given, as the user would remove them."""
        provider = [f"--provider {self.provider}"] if self.provider else []
        return dict.fromkeys([*provider, *(f"--{name.replace('_', '-')}" for name in self.given)], True)

    def choose(self, default: str = "") -> type[Provider]:
        """Select the provider: by `--provider`, a provider-specific flag, ``default`` or the environment."""
        providers = [load_provider(name) for name in PROVIDERS]
        implied = [cls for cls in providers if cls.needs in self.given]
        if self.provider is None:
            return next(iter(implied), None) or next(
                cls for cls in providers if (cls.name == default if default else cls.is_default())
            )
        chosen = load_provider(self.provider)
        if chosen.needs and chosen not in implied:
            raise UsageError(f"--provider {chosen.name} needs --{chosen.needs}")
        if others := [cls for cls in implied if cls is not chosen]:
            raise UsageError(f"--{others[0].needs} requires --provider {others[0].name}")
        return chosen

    def options(self, chosen: type[Provider], **requirements: Any) -> NodeOptions:
        """Combine the experiment's requirements with the flags. Raise UsageError for a flag of another provider."""
        for name in self.given:
            if name not in _build_flags(chosen.options):
                owner = next(other for other in PROVIDERS if name in _build_flags(load_provider(other).options))
                raise UsageError(
                    f"--{name.replace('_', '-')} has no effect with provider {chosen.name}: "
                    f"remove it, or use --provider {owner}"
                )
        return chosen.options(**requirements, **self.given)


def with_provider_options(command: Callable[..., T]) -> Callable[..., T]:
    """Add `--provider` and the flags of all providers to a command, which receives them as ``nodes``."""
    classes = map(load_provider, PROVIDERS)
    flags = {name: flag for cls in classes for name, flag in _build_flags(cls.options).items()}
    help_text = "Node provider (default: local; except for `lab try`, digitalocean if a token is set)."
    names = Literal[tuple(PROVIDERS)]  # type: ignore[valid-type]
    flags = {"provider": _build_flag("provider", names, help_text), **flags}

    @wraps(command)
    def wrapper(*args: Any, **kwargs: Any) -> T:
        values = {name: kwargs.pop(name, None) for name in flags}
        provider = values.pop("provider")
        given = {name: value for name, value in values.items() if value is not None}
        return command(*args, **kwargs, nodes=NodeFlags(provider=provider, given=given))

    # typer reads both the signature and the annotations, and needs the annotations resolved.
    signature, hints = inspect.signature(command), get_type_hints(command, include_extras=True)
    parameters = [
        parameter.replace(annotation=hints.get(name, parameter.annotation))
        for name, parameter in signature.parameters.items()
        if name != "nodes"
    ]
    wrapper.__signature__ = signature.replace(parameters=[*parameters, *flags.values()])  # type: ignore[attr-defined]
    wrapper.__annotations__ = {**hints, **{name: flag.annotation for name, flag in flags.items()}}
    return wrapper


def _build_flags(options: type[NodeOptions]) -> dict[str, inspect.Parameter]:
    flags = {}
    hints = get_type_hints(options, include_extras=True)
    for field in fields(options):
        if get_origin(hints[field.name]) is Annotated:
            kind, help_text = get_args(hints[field.name])
            if field.default is not None:
                help_text = f"{help_text.removesuffix('.')} (default: {field.default})."
            flags[field.name] = _build_flag(field.name, kind, help_text)
    return flags


def _build_flag(name: str, kind: Any, help_text: str) -> inspect.Parameter:
    option = typer.Option(f"--{name.replace('_', '-')}", help=help_text, rich_help_panel="Nodes")
    return inspect.Parameter(
        name, inspect.Parameter.KEYWORD_ONLY, default=None, annotation=Annotated[kind | None, option]
    )
