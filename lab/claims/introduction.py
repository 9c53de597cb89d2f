"""Quote the prose before the first claim of CLAIM.md in a document of another folder."""

import posixpath
import re
from urllib.parse import urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token

from lab.claims.code_blocks import find_code_blocks

_MARKDOWN = MarkdownIt("commonmark", {"html": False})
_CODE_SPAN = r"(?P<code>(?P<ticks>`+)(?!`)(?:[^\n]|\n(?!\n))+?(?<!`)(?P=ticks)(?!`))"
_FENCE = r"(?P<block>^ {0,3}(?P<fence>`{3,}|~{3,})[^`\n]*\n.*?^ {0,3}(?P=fence)[`~]*[ \t]*$)"
_COMMENT = re.compile(rf"{_FENCE}|{_CODE_SPAN}|<!--.*?(?:-->|\Z)", re.DOTALL | re.MULTILINE)
_LINK = re.compile(rf"{_CODE_SPAN}|(?<=\]\()(?P<start>\s*<?)(?P<target>[^\s<>)]+)")
MIN_HEADING_LEVEL = 3


def quote_introduction(text: str, folder: str) -> str:
    """Return that prose without the title and HTML comments. ``folder`` is the link to the folder of CLAIM.md.

    >>> quote_introduction("# Title\\n\\nSee [the pod](manifests/web.yaml). <!-- Draft -->", "..")
    'See [the pod](../manifests/web.yaml).'
    """
    first = next((block.line for block in find_code_blocks(text) if block.kind != "foreign"), None)
    lines = re.split(r"\r\n?|\n", text)
    blocks = _list_blocks(text)
    end = next((start for _, start, stop in blocks if first is not None and first <= stop), len(lines))
    prose = _COMMENT.sub(lambda match: match["block"] or match["code"] or "", "\n".join(lines[:end]))
    parts = _rewrite_blocks(prose, folder)
    return "\n\n".join([*parts, *_define_references(text, "\n".join(parts), folder)])


def _list_blocks(text: str) -> list[tuple[Token, int, int]]:
    """Return the blocks of the top level, each with the range of its lines. A heading has its text as its content."""
    tokens = _MARKDOWN.parse(text)
    blocks = []
    for position, token in enumerate(tokens):
        if token.level == 0 and token.map:
            content = tokens[position + 1].content if token.type == "heading_open" else token.content
            blocks.append((token.copy(content=content), token.map[0], token.map[1]))
    return blocks


def _rewrite_blocks(prose: str, folder: str) -> list[str]:
    """Return the blocks with moved links and lower headings. A heading at the end belongs to the first claim."""
    lines = prose.split("\n")
    blocks = [block for block in _list_blocks(prose) if block[0].tag != "h1"]
    while blocks and blocks[-1][0].type in ("heading_open", "hr"):
        blocks.pop()
    parts = []
    for token, start, stop in blocks:
        part = "\n".join(lines[start:stop]).rstrip()
        if token.type == "heading_open":
            part = f"{'#' * max(MIN_HEADING_LEVEL, int(token.tag[1]))} {token.content}"
        parts.append(part if token.tag == "code" else _move_links(part, folder))
    return parts


def _move_links(text: str, folder: str) -> str:
    return _LINK.sub(lambda match: match["code"] or match["start"] + _move_target(match["target"], folder), text)


def _move_target(target: str, folder: str) -> str:
    if target.startswith("/") or urlsplit(target.partition("/")[0]).scheme:
        return target
    return posixpath.normpath(f"{folder}/CLAIM.md{target}" if target.startswith("#") else f"{folder}/{target}")


def _define_references(text: str, prose: str, folder: str) -> list[str]:
    """Return the definitions that the prose uses, as in ``[KEP]: https://…``. They can stand anywhere in the file."""
    found: dict[str, dict[str, dict[str, str]]] = {}
    _MARKDOWN.parse(text, found)
    used = {label: link for label, link in found.get("references", {}).items() if f"[{label}]" in prose.upper()}
    return [f"[{label.lower()}]: {_move_target(link['href'], folder)}" for label, link in used.items()]
