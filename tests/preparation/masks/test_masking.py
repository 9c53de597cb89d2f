"""Which texts count as the value of a Secret, and what replaces them."""

import base64
import json
import random

import pytest

from lab.core.formatting import keep_end
from lab.core.model import CommandError, ParseError
from lab.experiment.schema import Patch
from lab.kubernetes.client.kubectl import require_response
from lab.nodes.host import Completed
from lab.preparation.masks.masking import Masker
from lab.preparation.masks.secrets import list_written_secrets, strip_step
from tests.helpers.passwords import find_leaks, generate_password, marshal_as_go, quote_for_shell, spell

MASK = "***[db/key]***"


def build_masker(value, name="db"):
    data = value if isinstance(value, bytes) else value.encode()
    return Masker([{"kind": "Secret", "metadata": {"name": name}, "data": {"key": base64.b64encode(data).decode()}}])


@pytest.mark.parametrize(
    ("value", "spelling"),
    [
        ('a"b/c', 'a"b/c'),
        ('a"b/c', "a%22b%2Fc"),
        ('a"b/c', "YSJiL2M="),
        ("a b&c", "a+b%26c"),
        ('a&<"\\é', r"a\u0026\u003c\"\\é"),
        ('a&<"\\é', r"a\\u0026\\u003c\\\"\\\\é"),
        ("abc😀", r"abc\ud83d\ude00"),
        ("abcé", r"abc\303\251"),
        (b"ab\xe2\x82cd", r"ab\xe2\x82cd"),
        (b"ab\xe2\x82cd", r"ab\ufffd\ufffdcd"),
        ("ab\n\tcd  ef", "ab cd ef"),
        ("first\nsecond\n", "second"),
        ("postgres://shop:s3cr%40t@db:5432/shop", "s3cr@t"),
        ("redis://:s3cr@t@db", "s3cr@t"),
        ("shop:s3cr@t@tcp(db)/shop", "s3cr@t"),
        ("Host=db;Password=s3cr@t;", "s3cr@t"),
    ],
)
def test_exactly_the_spelling_is_replaced(value, spelling):
    text = r'user=shop \"\u0026  password="{}" host=db\n'
    assert build_masker(value).mask(text.format(spelling)) == text.format(MASK)


@pytest.mark.parametrize("ending", [b"", b"\n"])
@pytest.mark.parametrize("length", [11, 57, 58, 98, 300])
def test_the_output_of_base64_is_masked_on_every_line(length, ending):
    value = random.Random(length).randbytes(length).hex()[:length]
    output = base64.encodebytes(value.encode() + ending).decode()
    assert build_masker(value).mask(output).replace(MASK, "").strip() == ""


def test_a_short_value_is_not_masked():
    assert build_masker("123").mask("count=123") == "count=123"


def test_generated_passwords_leave_nothing_in_any_spelling():
    rng = random.Random(1)
    for _ in range(400):
        password = generate_password(rng)
        masker = build_masker(password)
        for line in (spell(rng, password), quote_for_shell(password)):
            masked = masker.mask(f"before {line} after")
            assert find_leaks(password, masked) == [], (password, line)
            assert masked.startswith("before ")
            assert masked.endswith(" after")
            assert masker.mask(masked) == masked


def test_generated_passwords_leave_nothing_at_a_cut():
    rng = random.Random(2)
    for _ in range(400):
        password = generate_password(rng)
        masker = build_masker(password)
        line = marshal_as_go(password).decode()
        length = rng.randrange(1, len(line))
        texts = [
            masker.mask(line, length),
            masker.mask(f"error: {keep_end(line, length)}"),
            masker.mask(str(ParseError("bad output", line.rjust(200 + length, ".")))),
            masker.mask(line[length:], may_be_cut=True),
            masker.mask(line[:length], may_be_cut=True),
        ]
        assert find_leaks(password, str(texts)) == [], (password, texts)


def test_a_value_across_the_limit_is_masked_whole():
    assert build_masker("token" * 900).mask("." * 998 + "token" * 200, 1000) == "." * 998 + MASK + "…"


def test_the_start_of_a_value_is_masked_only_at_a_cut():
    masker = build_masker("postgres://db")
    assert masker.mask("postgres is slow… postgres") == "postgres is slow… postgres"
    assert masker.mask("to postgres:/…") == f"to {MASK}…"


def test_the_end_of_an_error_of_kubectl_may_begin_within_a_value():
    failure = Completed(exit_status=1, stdout="", stderr="hunter2-and-more" + "." * 388, seconds=0)
    with pytest.raises(CommandError) as error:
        require_response(failure)
    assert build_masker("hunter2-and-more").mask(str(error.value)).endswith(f": …{MASK}" + "." * 388)


def test_a_termination_message_may_begin_within_a_value():
    document = json.dumps({"message": "ter2-and-more" + "." * 2000})
    message = json.loads(build_masker("hunter2-and-more").mask_json(document, "message", 1000))["message"]
    assert message == MASK + "." * 987 + "…"


def test_a_mask_names_all_values_that_it_covers():
    masker = Masker([{"kind": "Secret", "metadata": {"name": "db"}, "stringData": {"a": "abcde", "b": "cdefg"}}])
    assert masker.mask("abcdefg abcde") == "***[db/a,db/b]*** ***[db/a]***"


def test_a_name_in_a_mask_is_not_masked_again():
    masker = build_masker("postgres", name="postgres")
    assert masker.mask(masker.mask("as postgres")) == "as ***[postgres/key]***"


def test_masking_keeps_a_document_intact():
    text = build_masker("true").mask_json('{"ready": true, "status": "true", "message": "true"}', "message")
    assert json.loads(text) == {"ready": True, "status": "true", "message": MASK}


@pytest.mark.parametrize("target", ["secret/db", "Secrets/db", "secrets.v1./db"])
@pytest.mark.parametrize(
    "fields",
    [
        {"body": {"stringData": {"key": "hunter2"}}},
        {"body": {"data": {"key": "aHVudGVyMg==", "$patch": "replace"}}},
        {"body": {"data": {"key": "hunter2"}}},
        {"body": "stringData: {key: hunter2, old: null}", "type": "merge"},
        {"body": [{"op": "add", "path": "/data/key", "value": "aHVudGVyMg=="}], "type": "json"},
        {"body": [{"op": "add", "path": "/stringData", "value": {"key": "hunter2"}}], "type": "json"},
        {"body": [{"op": "replace", "path": "", "value": {"stringData": {"key": "hunter2"}}}], "type": "json"},
    ],
)
def test_the_value_of_a_patch_is_masked_and_not_in_its_step(target, fields):
    table = {"object": target, **fields}
    assert Masker(list_written_secrets(Patch(**table))).mask("hunter2 replace") == f"{MASK} replace"
    step = strip_step({"name": "rotate", "patch": table})
    assert MASK in str(step)
    assert "hunter2" not in str(step)
    assert "aHVudGVyMg" not in str(step)
    assert strip_step(step) == step


@pytest.mark.parametrize(
    "table",
    [
        {"object": "configmap/db", "body": {"data": {"key": "value"}}},
        {"object": "secretstore/db", "body": {"data": {"key": "value"}}},
        {"object": "secret/db", "body": "{metadata: {labels: {data: value}}, data: {old: null}}"},
        {"object": "secret/db", "body": [{"op": "remove", "path": "/data/key"}], "type": "json"},
    ],
)
def test_other_patches_stay_as_written(table):
    assert strip_step({"name": "edit", "patch": table}) == {"name": "edit", "patch": table}
