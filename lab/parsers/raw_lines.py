r"""Where a value stands in the raw output.

Counting the lines of a JSON document takes longer than all other parsing, and few reports show them. So a parser only
notes the path of a value, and ``str`` finds its line:

>>> pods = JsonFile("pods.json", '{\n "items": [\n  {"name": "web"}\n ]\n}')
>>> str(pods.locate("items", 0, "name"))
'pods.json:3'
>>> pods.locate("items", 1)
''
"""

import functools
import json
import re
from dataclasses import dataclass, field
from typing import Any

type JsonPath = tuple[str | int, ...]
_DECODER = json.JSONDecoder()
_SEPARATORS = re.compile(r"[\s,:]*")


@dataclass(frozen=True)
class JsonFile:
    name: str
    text: str = field(repr=False)
    _members: dict[int, dict[str | int, int]] = field(default_factory=dict, compare=False, repr=False)

    @functools.cached_property
    def document(self) -> Any:
        """The decoded content. Raises ValueError if the text is not JSON."""
        return json.loads(self.text)

    def locate(self, *path: str | int) -> RawLine:
        """Return where the value at a path of keys and indexes stands, or an empty string if there is none."""
        value = self.document
        for part in path:
            is_key = isinstance(value, dict) and part in value
            is_index = isinstance(value, list) and isinstance(part, int) and 0 <= part < len(value)
            if not (is_key or is_index):
                return ""
            value = value[part]
        return JsonField(self, path)

    def find_line(self, path: JsonPath) -> int:
        """Return the number of the line on which the value at an existing path starts."""
        offset = self._skip_separators(0)
        for part in path:
            if offset not in self._members:
                self._members[offset] = self._scan_members(offset)
            offset = self._members[offset][part]
        return self.text.count("\n", 0, offset) + 1

    def _scan_members(self, start: int) -> dict[str | int, int]:
        """Return the offset of each value in the object or array at an offset."""
        members: dict[str | int, int] = {}
        offset = self._skip_separators(start + 1)
        while self.text[offset] not in "]}":
            key: str | int = len(members)
            if self.text[start] == "{":
                key, offset = self._decode(offset)
            members[key] = offset
            _, offset = self._decode(offset)
        return members

    def _decode(self, offset: int) -> tuple[Any, int]:
        """Return the value at an offset, and the offset of what follows it."""
        value, end = _DECODER.raw_decode(self.text, offset)
        return value, self._skip_separators(end)

    def _skip_separators(self, offset: int) -> int:
        match = _SEPARATORS.match(self.text, offset)
        return match.end() if match else offset


@dataclass(frozen=True, slots=True)
class JsonField:
    file: JsonFile
    path: JsonPath

    def __str__(self) -> str:
        return f"{self.file.name}:{self.file.find_line(self.path)}"


type RawLine = str | JsonField
"""Its ``str`` is a file and a line, such as ``cgroups.jsonl:12``. It is empty if there is none."""
