"""Where nodes come from, as flags of a command: `--provider`, and the options that each provider declares.

See :class:`lab.nodes.contract.NodeOptions` for how one declares them.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields
from functools import wraps
from typing import Annotated, Any, Literal, TypeVar, get_args, get_origin, get_type_hints

import typer

from lab.core.model import UsageError
from lab.nodes import PROVIDERS, provider_named
from lab.nodes.contract import NodeOptions, Provider

Returned = TypeVar("Returned")


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeWords:
    """What the command line says about nodes: a provider's name, or None, and the options that were given."""

    provider: str | None
    given: Mapping[str, Any]

    def choose(self) -> type[Provider]:
        """The provider that is named, else the one that an option asks for, else the environment's."""
        providers = [provider_named(name) for name in PROVIDERS]
        asked = [each for each in providers if each.needs in self.given]
        if self.provider is None:
            return next(iter(asked), None) or next(each for each in providers if each.is_default())
        chosen = provider_named(self.provider)
        if chosen.needs and chosen not in asked:
            raise UsageError(f"--provider {chosen.name} needs --{chosen.needs}")
        if others := [each for each in asked if each is not chosen]:
            raise UsageError(f"--{others[0].needs} takes --provider {others[0].name}, and no other")
        return chosen

    def options(self, chosen: type[Provider], **wanted: Any) -> NodeOptions:
        """Combine what the experiment wants with the given flags; UsageError for a flag of another provider."""
        for name in self.given:
            if name not in _flags(chosen.options):
                owner = next(other for other in PROVIDERS if name in _flags(provider_named(other).options))
                raise UsageError(
                    f"--{name.replace('_', '-')} has no effect with provider {chosen.name}: "
                    f"remove it, or use --provider {owner}"
                )
        return chosen.options(**wanted, **self.given)


def with_provider_options(command: Callable[..., Returned]) -> Callable[..., Returned]:
    """Add `--provider` and the flags of all providers to a command, which gets them as ``nodes`` (NodeWords)."""
    flags = {name: flag for each in PROVIDERS for name, flag in _flags(provider_named(each).options).items()}
    text = "Where nodes come from (default: droplets with a token, else local)."
    names = Literal[tuple(PROVIDERS)]  # type: ignore[valid-type]
    flags = {"provider": _flag("provider", names, text), **flags}

    @wraps(command)
    def extended(*args: Any, **words: Any) -> Returned:
        said = {name: words.pop(name, None) for name in flags}
        provider = said.pop("provider")
        given = {name: value for name, value in said.items() if value is not None}
        return command(*args, **words, nodes=NodeWords(provider=provider, given=given))

    # typer reads both, and texts of options only from annotations that are resolved.
    signature, hints = inspect.signature(command), get_type_hints(command, include_extras=True)
    own = [
        each.replace(annotation=hints.get(name, each.annotation))
        for name, each in signature.parameters.items()
        if name != "nodes"
    ]
    extended.__signature__ = signature.replace(parameters=[*own, *flags.values()])  # type: ignore[attr-defined]
    extended.__annotations__ = {**hints, **{name: flag.annotation for name, flag in flags.items()}}
    return extended


def _flags(options: type[NodeOptions]) -> dict[str, inspect.Parameter]:
    """The annotated fields of a provider's options."""
    found = {}
    hints = get_type_hints(options, include_extras=True)
    for field in fields(options):
        if get_origin(hints[field.name]) is Annotated:
            kind, text = get_args(hints[field.name])
            if field.default is not None:
                text = f"{text.removesuffix('.')} (default: {field.default})."
            found[field.name] = _flag(field.name, kind, text)
    return found


def _flag(name: str, kind: Any, text: str) -> inspect.Parameter:
    """As typer takes it. None: not given."""
    option = typer.Option(f"--{name.replace('_', '-')}", help=text)
    return inspect.Parameter(
        name, inspect.Parameter.KEYWORD_ONLY, default=None, annotation=Annotated[kind | None, option]
    )
