"""Stored text of which the lab has masked or cut a part."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from lab.core.blame import Blame
from lab.core.masks import split_at_masks
from lab.core.model import Missing
from lab.core.old_rules import OldRule

MAX_MESSAGE_CHARS = 1000
"""The length at which log lines and the messages of pods and events are cut."""
UNKNOWN_KEYS = "***"
"""The key of an unknown part among the values of a log that may have more names than are visible."""
ELLIPSIS = "…"
ASK_IN_CONTAINER = "compare it in the container, with test or grep -q, and read exit_code"
_BARE_MASK = re.compile(r"\*{3,}")


class UnknownValue(Missing):
    """A claim needs a value that is unknown for a known reason, such as a starved node or a masked Secret."""

    def __init__(self, reason: str, blame: Blame) -> None:
        super().__init__(reason)
        self.blame = blame


@dataclass(frozen=True, slots=True)
class UnknownPart:
    """Unknown text of at least ``min_length`` characters. In a view, it stands for a value that is unknown as a whole.

    ``cause`` continues a sentence that starts with the name of the value.
    """

    cause: str
    remedy: str = ASK_IN_CONTAINER
    min_length: int = 0
    blame: Blame = Blame.PODS

    def explain(self, name: str) -> str:
        """Return why a claim about the value is UNKNOWN, and what to do."""
        return f"{name} {self.cause}; {self.remedy}"


Part = str | UnknownPart
CUT = UnknownPart("was cut at its size limit")
_CUT_QUOTE = UnknownPart("quotes only a part of an error", "ask for the part that it shows")
_UNNAMED = UnknownPart(
    "has ***, which may be a masked Secret", "measure again to find out", min_length=1, blame=Blame.LAB
)


class PartialText(str):
    """Text that reports show as it is stored. Claims read its ``parts``, of which at least one is an unknown part."""

    parts: tuple[Part, ...]


class CompleteRecord(dict[str, Any]):
    """The values in a text that was read whole, such as a cgroup file. Measuring again would not add a missing key."""


class PartialList(list[str]):
    """Names of which the lab may have missed some, at any position, because of ``unknown``.

    With ``doubts``, it may have missed only those names, each for its own reason.
    """

    def __init__(
        self, names: Iterable[str], unknown: UnknownPart, doubts: Mapping[str, UnknownPart] | None = None
    ) -> None:
        super().__init__(names)
        self.unknown = unknown
        self.doubts = doubts

    @classmethod
    def from_doubts(cls, names: Iterable[str], doubts: Mapping[str, UnknownPart]) -> PartialList:
        """Return a list that may lack only these names."""
        return cls(names, next(iter(doubts.values())), doubts)


def build_text(stored: str, parts: Iterable[Part]) -> str:
    """Return the stored text, as a :class:`PartialText` if a part is unknown. Adjacent visible parts are joined."""
    joined: list[Part] = []
    for part in parts:
        if joined and isinstance(part, str) and isinstance(joined[-1], str):
            joined[-1] += part
        elif part:
            joined.append(part)
    if not any(isinstance(part, UnknownPart) for part in joined):
        return stored
    text = PartialText(stored)
    text.parts = tuple(joined)
    return text


def get_parts(text: str) -> tuple[Part, ...]:
    """Return the visible parts and the unknown parts of any text."""
    return text.parts if isinstance(text, PartialText) else (text,)


def find_unknown_part(text: object) -> UnknownPart | None:
    if isinstance(text, PartialText):
        return next(part for part in text.parts if isinstance(part, UnknownPart))
    return text if isinstance(text, UnknownPart) else None


def get_visible_start(text: str) -> str:
    """Return the text up to its first unknown part."""
    first = get_parts(text)[0]
    return first if isinstance(first, str) else ""


def _describe_mask(sources: tuple[str, ...]) -> UnknownPart:
    keys = []
    for source in sources:
        secret, _, key = source.partition("/")
        keys.append(f"key {key} of Secret {secret}")
    return UnknownPart(f"hides {' and '.join(keys)}", min_length=1)


@dataclass(frozen=True, slots=True)
class TextReader:
    """Finds the unknown parts in the texts of one attempt."""

    has_bare_masks: bool = False
    has_whole_tails: bool = False

    @classmethod
    def from_raw(cls, raw: Mapping[str, str]) -> TextReader:
        return cls(has_bare_masks=OldRule.BARE_MASKS in raw, has_whole_tails=OldRule.WHOLE_TAILS in raw)

    def read(self, text: str) -> str:
        """Read a text that was masked."""
        return build_text(text, self._split(text))

    def read_message(self, text: str) -> str:
        """Read a log line or a message, which may also have been cut. A short text ends with its own ellipsis."""
        # A mask can be much shorter than what it replaces.
        may_be_long = len(text) > MAX_MESSAGE_CHARS or find_unknown_part(self.read(text))
        if text.endswith(ELLIPSIS) and may_be_long:
            return self.read_start(text)
        return self.read(text)

    def read_start(self, text: str) -> str:
        """Read a text that is known to be cut."""
        visible = text.removesuffix(ELLIPSIS).rstrip()
        return build_text(text, [*self._split(visible), CUT])

    def read_error(self, text: str) -> str:
        """Read one of the lab's own errors, which marks every cut in what it quotes."""
        first, *others = text.split(ELLIPSIS)
        parts = self._split(first)
        for other in others:
            parts += [_CUT_QUOTE, *self._split(other)]
        return build_text(text, parts)

    def _split(self, text: str) -> list[Part]:
        parts: list[Part] = []
        for part in split_at_masks(text):
            if not isinstance(part, str):
                parts.append(_describe_mask(part))
            elif self.has_bare_masks:
                first, *others = _BARE_MASK.split(part)
                parts.append(first)
                for other in others:
                    parts += [_UNNAMED, other]
            else:
                parts.append(part)
        return parts
