"""The parser for the eviction manager's lines in the kubelet log."""

import pytest

from lab.core.model import ParseError
from lab.parsers.kubelet_log import parse_events
from tests.helpers.captures import load, versions

HEAD = "1796024550.5 node kubelet[454]: I1130 07:42:30.5     454 eviction_manager.go:418] ".replace(".5", ".500000")
RANKED = HEAD + '"Eviction manager: pods ranked for eviction" pods=["lab/a","lab/b"]'


def test_a_ranking_has_its_time_and_line():
    [event] = parse_events(f"some other line\n{RANKED}\n")

    assert (event.kind, event.pods, event.time_s, event.line) == ("ranked", ("lab/a", "lab/b"), 1796024550.5, 2)


def test_an_escaped_quotation_mark_does_not_end_a_value():
    text = HEAD + r'"Eviction manager: pod failed to evict" err="a \"b\" pod=x" pod="lab/a"'

    assert parse_events(text)[0].pods == ("lab/a",)


@pytest.mark.parametrize("version", versions("eviction"))
def test_a_truncated_ranking_is_rejected(version):
    """A partial ranking would give a wrong eviction order."""
    log = load(version, "eviction")["1-kubelet.log"]
    start = log.index('"Eviction manager: pods ranked')
    for end in range(start + 2, log.index("\n", start) - 1):
        with pytest.raises(ParseError):
            parse_events(log[:end])


def test_the_logrus_format_of_k3s_gives_the_same_events():
    prefix = '1798224761.288784 node k3s[215]: time="2026-12-25T18:52:41Z" level=info msg="Eviction manager: '
    text = (
        f'{prefix}pods ranked for eviction" logger=k3s pods="[lab/evict-be kube-system/critical]"\n'
        f'{prefix}pod is evicted successfully" logger=k3s pod=lab/evict-be\n'
    )
    assert [(event.kind, event.pods) for event in parse_events(text)] == [
        ("ranked", ("lab/evict-be", "kube-system/critical")),
        ("evicted", ("lab/evict-be",)),
    ]
