"""The mask that replaces a Secret's value in stored text, such as ``***[database/password]***``."""

import re
from collections.abc import Iterable

_SOURCE_CHARACTERS = r"A-Za-z0-9._/\-"
MASK_PATTERN = re.compile(rf"\*\*\*\[([{_SOURCE_CHARACTERS},]+)\]\*\*\*")


def format_mask(sources: Iterable[str]) -> str:
    """Return the mask for text that one or more values cover. Each source is ``SECRET/KEY``.

    Characters that Kubernetes does not allow in a name or key become ``_``, so that the mask can be read back.
    """
    names = {re.sub(f"[^{_SOURCE_CHARACTERS}]", "_", source) for source in sources}
    return f"***[{','.join(sorted(names))}]***"


def split_at_masks(text: str) -> list[str | tuple[str, ...]]:
    """Split a text into its visible parts and the sources of each mask.

    ``'user ***[db/user]***'`` becomes ``['user ', ('db/user',)]``.
    """
    parts: list[str | tuple[str, ...]] = []
    for index, part in enumerate(MASK_PATTERN.split(text)):
        is_mask = index % 2 == 1
        if is_mask:
            parts.append(tuple(part.split(",")))
        elif part:
            parts.append(part)
    return parts
