"""An error keeps its place and its cause, and loses the values of the input."""

import base64
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labtools.external.redaction import hide_passwords, redact

WORDS = st.text("qxzQZ07", min_size=4, max_size=9)
PASSWORDS = st.builds(str.join, st.sampled_from(" -_/+=:,!@#."), st.lists(WORDS, min_size=1, max_size=3))


@given(
    PASSWORDS,
    st.sampled_from(
        ["password: %s", "password: &pw %s", "a: {password: '%s'}", "PASSWORD=%s", '{"a":"%s"}', "\ta: |\n  %s\n<<<<"]
    ),
    st.sampled_from(["bad value %s here", "bad value '%s'", "bad value `%.7s...`", "bad value map[a:%s]"]),
)
def test_no_wording_shows_a_value(password, text, wording):
    shown = redact(wording % password, [text % password])
    assert shown.startswith("bad value")
    assert password[:4] not in shown


@pytest.mark.parametrize("quoted", [base64.b64encode(b"open sesame").decode(), json.dumps({"data": {"a": "other"}})])
def test_what_the_input_does_not_have_in_that_form_is_left_out(quoted):
    assert redact(f"cannot use {quoted}", []) == "cannot use … (values hidden)"


def test_the_place_and_the_cause_stay():
    error = "execution error at (app/templates/a.yaml:3:4): line 3: db.password is required"
    assert redact(error, ["name: app\nreplicas: 3\nabout: it is fast"], {"a.yaml"}) == error


def test_a_url_loses_its_password_and_its_token():
    address = "https://ci:open/sesame@git.example/a?token=abc&ref=v1"
    error = f'parse "{address}": invalid port ":open"'
    assert hide_passwords(error, [address]) == 'parse "https://git.example/a?token=…&ref=v1": invalid port ":…"'


def test_a_value_that_a_template_has_decoded_is_left_out():
    assert "sesame" not in redact("sesame is too short", [f"password: {base64.b64encode(b'sesame').decode()}"])
