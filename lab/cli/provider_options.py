"""`--provider` and the flags of each provider's :class:`lab.nodes.contract.NodeOptions`.

Every subcommand that starts nodes lists all of these options, and passes its arguments to :class:`NodeFlags`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, get_args, get_origin, get_type_hints

import typer

from lab.core.model import UsageError
from lab.nodes import PROVIDERS, load_provider
from lab.nodes.contract import NodeOptions, Provider

NODES = "Nodes"
PANELS = {"host": "Your own machine (--provider host)", "digitalocean": "Droplets (--provider digitalocean)"}
"""The headings in --help, by provider."""
PROVIDER_HELP = "Where nodes run: local, digitalocean or host."


def format_flag(name: str) -> str:
    """Return the flag of a parameter."""
    return "--" + name.replace("_", "-")


def _read_help(options: type[NodeOptions]) -> dict[str, str]:
    """Return the help texts of the fields that are flags, by name."""
    texts = {}
    hints = get_type_hints(options, include_extras=True)
    for field in fields(options):
        if get_origin(hints[field.name]) is Annotated:
            _, text = get_args(hints[field.name])
            if field.default is not None:
                text = f"{text.removesuffix('.')} (default: {field.default})."
            texts[field.name] = text
    return texts


def _collect_help() -> dict[str, str]:
    texts = {"provider": f"{PROVIDER_HELP} Default: digitalocean if a DigitalOcean token is set, otherwise local."}
    for name in PROVIDERS:
        texts.update(_read_help(load_provider(name).options))
    return texts


_HELP = _collect_help()


def _find_owner(name: str) -> str:
    """Return the provider that has this option."""
    return next(provider for provider in PROVIDERS if name in _read_help(load_provider(provider).options))


def _build_option(name: str) -> Any:
    panel = PANELS.get(_find_owner(name), NODES)
    return typer.Option(format_flag(name), help=_HELP[name], rich_help_panel=panel)


def _build_provider_option(text: str) -> Any:
    return typer.Option("--provider", metavar="NAME", help=text, rich_help_panel=NODES)


if TYPE_CHECKING:
    ProviderName = str
else:
    ProviderName = Literal[tuple(PROVIDERS)]

ProviderOption = Annotated[ProviderName | None, _build_provider_option(_HELP["provider"])]
LocalProviderOption = Annotated[
    ProviderName | None, _build_provider_option(f"{PROVIDER_HELP} Default: local, even if a DigitalOcean token is set.")
]
HostOption = Annotated[str | None, _build_option("host")]
IdentityOption = Annotated[Path | None, _build_option("identity")]
AllowNodeCommandsOption = Annotated[bool | None, _build_option("allow_node_commands")]
SizeOption = Annotated[str | None, _build_option("size")]
RegionOption = Annotated[str | None, _build_option("region")]
ImageOption = Annotated[str | None, _build_option("image")]
AllowFromOption = Annotated[str | None, _build_option("allow_from")]


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFlags:
    """The value of `--provider`, if any, and the provider options set on the command line."""

    provider: str | None
    given: Mapping[str, Any]

    @classmethod
    def from_arguments(cls, arguments: Mapping[str, Any]) -> NodeFlags:
        """Select the provider options among the arguments of a subcommand."""
        given = {name: arguments[name] for name in _HELP if arguments[name] is not None}
        provider = given.pop("provider", None)
        return cls(provider=provider, given=given)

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
            if name not in _read_help(chosen.options):
                owner = _find_owner(name)
                flag = format_flag(name)
                raise UsageError(
                    f"{flag} has no effect with provider {chosen.name}: remove it, or use --provider {owner}"
                )
        return chosen.options(**requirements, **self.given)
