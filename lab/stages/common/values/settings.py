"""Format the user's settings for a report, as cases.toml has them, but without what can hold a credential."""

import json
import re
from collections.abc import Mapping

OMITTED = "(omitted)"
_SENSITIVE_KEY = re.compile(r"header|url|endpoint", re.IGNORECASE)
_BARE_KEY = re.compile(r"[\w-]+", re.ASCII)


def format_settings(settings: Mapping[str, object]) -> list[str]:
    """Return a line of TOML for each setting. Headers and URLs are omitted.

    >>> format_settings({"evictionHard": {"memory.available": "0%"}, "staticPodURLHeader": {"Token": ["a"]}})
    ['evictionHard = { "memory.available" = "0%" }', 'staticPodURLHeader = "(omitted)"']
    """
    lines = []
    for key, value in settings.items():
        name = key if _BARE_KEY.fullmatch(key) else json.dumps(key)
        lines.append(f"{name} = {_format_value(OMITTED if _SENSITIVE_KEY.search(key) else value)}")
    return lines


def _format_value(value: object) -> str:
    if isinstance(value, Mapping):
        return f"{{ {', '.join(format_settings(value))} }}" if value else "{}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(_format_value, value))}]"
    is_url = isinstance(value, str) and "://" in value
    return json.dumps(OMITTED if is_url else value, ensure_ascii=False)
