"""Make an error of helm or Kustomize fit to print. Both quote their input, which can have the value of a Secret.

No wording is recognized. A word is left out if the input has it as a value, if it is part of a quoted list or mapping,
or if it does not look like language, as an encoded value does not. The names of files stay. With ``password: s3cret``
in the input::

    at '/password': 's3cret' does not match pattern    ->    at '/password': … does not match pattern (values hidden)
"""

import base64
import posixpath
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import pairwise

HIDDEN = "…"
_MAX_LENGTH = 400
_CREDENTIALS = re.compile(r"(?<=://)\S*@")
_PARAMETER = re.compile(r"([?&](?!ref=|version=|timeout=)[\w-]+=)[^\s&\"']+")
_PASSWORD = re.compile(r"://[^\s:/]*:(\S+)@")
_STRUCTURE = re.compile(r"(?:\{(?!\})|(?<![.\w])\[(?!\])|map\[).*[\]}]")
_WORD = re.compile(r"[^\W_]+(?:\.[^\W_]+)*")
_LANGUAGE = re.compile(r"[A-Z]{0,5}[a-z]*(?:[A-Z][a-z]{2,})*|\d{1,5}s?|v\d+(?:(?:alpha|beta)\d)?")
_KEYS = re.compile(r"""^(?:[\s-]*(?:[\w./-]+:(?=\s|$)|"[^"]*":|[&!]\S+(?=\s+\S)))+""")
_TERMS = frozenset({"b64dec", "b64enc", "float64", "int32", "int64", "k8s", "MiB", "noNs", "utf8", "x509"})
_FIELD = re.compile(r"<\$?\w*\.[\w.]+>:?")
"""How an error of a Go template names a field, such as ``<.Values.s3.key>``."""
_COMMENT = re.compile(r"(?:^|\s)#+(?:\s.*)?$", re.MULTILINE)
_NO_DEFINITION = re.compile(r"^[ \t]*# .*|pullsecrets|secret(?:key)?ref|secretname|existingsecret", re.MULTILINE)
"""A comment, or a field that only refers to a Secret."""
_FIRST_MARK = 0xF0000
"""Characters for private use, which are no part of a word."""
_PLACE = re.compile(r"""[("'`]*(?P<path>[^"'`=]*[/.][^"'`=]*?)/?(?::\d+)*[)"'`:,;]*""")


def hide_credentials(text: str) -> str:
    """Return a text whose URLs have no user, no password and no token."""
    return _PARAMETER.sub(rf"\1{HIDDEN}", _CREDENTIALS.sub("", text))


def mentions_secret(text: str) -> bool:
    return "secret" in _NO_DEFINITION.sub("", text.lower())


def redact(
    error: str,
    texts: Iterable[str] | None = None,
    names: Collection[str] = (),
    *,
    phrases: Collection[str] = (),
    identifiers: Collection[str] = (),
    command: str = "",
) -> str:
    """Return an error of a readable length without the values of ``texts``, which is None if no Secret is involved.

    A word stays if it is a path that ends with one of the ``names``. ``command`` prints the whole error.

    ``phrases`` and ``identifiers`` come from places from which nothing reaches the data of a Secret. The phrases stay
    as they are. The words of the identifiers count as language, so they stay unless they are values too.
    """
    error = hide_credentials(error)
    if texts is None:
        return _shorten(error)
    shown = _hide_values(error, _Values(texts, identifiers), names, phrases)
    if shown.split() == error.split():
        return _shorten(shown)
    advice = f"; `{command}` shows them" if command else ""
    return f"{_shorten(shown)} (values hidden{advice})"


def _hide_values(error: str, values: _Values, names: Collection[str], phrases: Collection[str]) -> str:
    quoted = [phrase for phrase in phrases if phrase in error]
    marks = dict(enumerate(sorted(quoted, key=len, reverse=True), _FIRST_MARK))
    for mark, phrase in marks.items():
        error = re.sub(rf"(?<!\w){re.escape(phrase)}(?!\w)", chr(mark), error)
    tokens = _STRUCTURE.sub(f" {HIDDEN} ", error).split()
    for index in values.find(tokens):
        if not _is_place(tokens[index], names):
            tokens[index] = HIDDEN
    return re.sub(f"{HIDDEN}(?: {HIDDEN})+", HIDDEN, " ".join(tokens)).translate(marks)


def _shorten(error: str) -> str:
    if len(error) <= _MAX_LENGTH:
        return error
    # Both tools put the place first and the cause last.
    half = _MAX_LENGTH // 2
    return f"{error[:half]} {HIDDEN} {error[-half:]}"


def hide_passwords(error: str, addresses: Iterable[str]) -> str:
    """Return an error without the passwords of some URLs. Of a malformed one, a parser quotes a piece."""
    error = hide_credentials(error)
    for password in _PASSWORD.findall(" ".join(addresses)):
        for piece in filter(None, re.split("[/?#@]", password)):
            error = re.sub(rf"(?<!\w){re.escape(piece)}(?!\w)", HIDDEN, error)
    return error


def _is_place(token: str, names: Collection[str]) -> bool:
    match = _PLACE.fullmatch(token.partition("?")[0] if "://" in token else token)
    if match is None:
        return False
    is_template = "/templates/" in token or _FIELD.fullmatch(token) is not None
    return is_template or posixpath.basename(match["path"]) in names


class _Values:
    """The values of some texts in YAML, JSON or ``KEY=VALUE``. They are not parsed, because they may be malformed.

    A value of several words is known by its pairs of words, so that a description does not hide every "is".
    """

    def __init__(self, texts: Iterable[str], identifiers: Iterable[str]) -> None:
        self._terms = _TERMS.union(re.split(r"[\W_]+", " ".join(identifiers)))
        self._words: set[str] = set()
        self._whole: set[str] = set()
        self._pairs: set[tuple[str, str]] = set()
        for value in (value for text in texts for value in _split_values(text)):
            words = _WORD.findall(value.casefold())
            self._words.update(words)
            self._pairs.update(pairwise(words))
            # Around a character of another encoding, the pairs of the error are not those of the text.
            if len(words) == 1 or "\ufffd" in value:
                self._whole.update(word for word in words if len(word) > 2)

    def find(self, tokens: Sequence[str]) -> set[int]:
        """Return the indices of the tokens that may have a value."""
        words = [(index, word) for index, token in enumerate(tokens) for word in _WORD.findall(token)]
        found = set()
        for (before, previous), (index, word) in pairwise([(0, ""), *words]):
            is_line_number = previous == "line" and word.isdigit()
            if (previous.casefold(), word.casefold()) in self._pairs:
                found |= {before, index}
            elif not is_line_number and self._is_private(word, tokens[index]):
                found.add(index)
        return found

    def _is_private(self, word: str, token: str) -> bool:
        """Return whether a word may be a value, or the start of one that a parser quotes."""
        if word.casefold() in self._whole or not all(map(_LANGUAGE.fullmatch, set(word.split(".")) - self._terms)):
            return True
        is_quoted = re.search(rf"""(?<!\w)["'`]{re.escape(word)}""", token) is not None
        return is_quoted and any(known.startswith(word.casefold()) for known in self._words)


def _split_values(text: str) -> Iterator[str]:
    for segment in re.split(r"[][{},\n]|\\n", _COMMENT.sub("", text)):
        value = _KEYS.sub("", segment)
        yield value
        yield value.partition("=")[2]
        with suppress(ValueError):
            yield base64.b64decode(value.strip(" \"'"), validate=True).decode()
