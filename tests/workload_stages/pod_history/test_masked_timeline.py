"""Whatever value a Secret has, masking it changes only the messages of a timeline."""

import json
import re
from dataclasses import replace

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from lab.preparation.masks.masking import Masker
from lab.workload_stages.pod_history.timeline import PeriodOutput, Timeline
from tests.helpers.raw import read_raw
from tests.helpers.selection import scale_examples

CAPTURES = {name: read_raw(f"tests/data/captures/{name}/raw") for name in ("watch", "life")}
MESSAGES = sorted({item["message"] for raw in CAPTURES.values() for item in json.loads(raw["events-1.json"])["items"]})
WORDS = sorted({word for message in MESSAGES for word in re.findall(r"\w{4,}", message)})


@st.composite
def values(draw):
    """Return a word of a real message, or a part of one."""
    word = draw(st.sampled_from(WORDS))
    start = draw(st.integers(0, len(word) - 4))
    return word[start : draw(st.integers(start + 4, len(word)))]


def build_masker(secrets):
    data = {f"key{number}": value for number, value in enumerate(secrets)}
    return Masker([{"kind": "Secret", "metadata": {"name": "login"}, "stringData": data}])


def list_events(raw):
    return [replace(event, message="", source="") for event in Timeline().add(PeriodOutput.from_window(raw, 1))]


@pytest.mark.parametrize("name", CAPTURES)
@settings(max_examples=scale_examples(8))
@given(st.lists(values(), min_size=1, max_size=12))
@example(["Liveness", "liveness", "probe", "failed", "error", "container", "Stopping", "PreStop", "rejected"])
def test_a_secret_hides_no_event(name, secrets):
    raw = CAPTURES[name]
    masker = build_masker(secrets)
    files = [file for file in ("events-1.json", "pods-1.json", "history-1.json") if file in raw]
    masked = raw | {file: masker.mask_json(raw[file], "message") for file in files}
    assert list_events(masked) == list_events(raw)


def test_a_value_is_still_masked_outside_the_kubelets_words():
    message = json.dumps({"message": "Liveness probe failed: login failed"})
    masked = json.loads(build_masker(["failed"]).mask_json(message, "message"))["message"]
    assert masked == "Liveness probe failed: login ***[login/key0]***"
