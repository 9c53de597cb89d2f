"""Decoding text files saved by editors, Windows and spreadsheets."""

import gzip
import io
import zipfile
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.core.model import UsageError
from lab.core.texts import MAX_MIB, decode_text, printable, read_text

TEXT = 'label = "größer 中"\n\n[[runners]]\n'
FORMS = ("utf-8", "utf-8-sig", "utf-16", "utf-32", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be")


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", FORMS)
def test_every_encoding_and_line_ending_decodes_to_the_same_text(tmp_path, encoding, newline):
    file = tmp_path / "cases.toml"
    file.write_bytes(TEXT.replace("\n", newline).encode(encoding))

    assert read_text(file) == TEXT


@settings(derandomize=True, deadline=None)
@given(st.text(st.characters(exclude_characters="\0\r\ufeff", exclude_categories=["Cs"])), st.sampled_from(FORMS[:4]))
def test_any_text_round_trips(text, encoding):
    assert decode_text(text.encode(encoding), "f") == text


def test_byte_order_marks_in_concatenated_files_are_removed():
    part = "a: 1\n---\n".encode("utf-8-sig")

    assert decode_text(part * 2, "f") == "a: 1\n---\n" * 2


def test_a_legacy_code_page_affects_only_non_ascii_characters():
    assert decode_text("# Büro\na: 1\n".encode("cp1252"), "f") == "# B\ufffdro\na: 1\n"


def archive() -> bytes:
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w") as packed:
        packed.writestr("a.yaml", "a: 1\n")
    return file.getvalue()


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (gzip.compress(b"a: 1\n", mtime=0), "gzip"),
        (archive(), "zip"),
        (b"a: 1\nb: \0\n", "line 2"),
        (b"\x7fELF\0\0\0\0", "NUL"),
    ],
    # The workers must collect the same IDs, and a zip file contains the current time.
    ids=["gzip", "zip", "NUL in text", "program"],
)
def test_binary_input_is_rejected_with_the_reason(data, cause):
    with pytest.raises(UsageError, match=rf"^web\.yaml: .*{cause}"):
        decode_text(data, "web.yaml")


def test_files_that_cannot_be_read(tmp_path: Path):
    large = tmp_path / "large.yaml"
    with large.open("wb") as file:
        file.truncate((MAX_MIB << 20) + 1)
    for path in (large, tmp_path, tmp_path / "missing.yaml"):
        with pytest.raises(UsageError, match=str(path)):
            read_text(path)


def test_a_printable_text_is_one_line_without_terminal_codes():
    assert printable("web\x1b[2J\n\u202ex \ud83d") == r"web\x1b[2J\n\u202ex " + "\ufffd"
    assert printable("Überraschung 👩‍🚀 | <a>") == "Überraschung 👩‍🚀 | <a>"


@pytest.mark.parametrize("start", [b"\0GITCRYPT\0", b"A\0"])
def test_binary_data_that_starts_like_utf_16_is_no_text(start):
    with pytest.raises(UsageError, match="not a text file"):
        decode_text(start + bytes(range(1, 256)), "locked.yaml")
