"""Parsing and ordering of Kubernetes versions."""

import random

import pytest

from lab.core.model import ParseError
from lab.core.version import Version

IN_ORDER = [
    "v1.9.3", "v1.34.12", "v1.37.0-alpha.3", "v1.37.0-alpha.3.57+0123456789abcd", "v1.37.0-beta.0", "v1.37.0-rc.1",
    "v1.37.0", "v1.37.0-rc2+k3s1", "v1.37.0-rc10+k3s1", "v1.37.0+k3s1", "v1.37.0-rc1+k3s2", "v1.37.0+k3s2", "v1.37.1",
]  # fmt: skip


def test_a_release_candidate_sorts_before_its_release():
    shuffled = random.Random(1).sample(IN_ORDER, len(IN_ORDER))
    assert [version.text for version in sorted(map(Version.parse, shuffled))] == IN_ORDER


def test_version_components():
    version = Version.parse("v1.36.5-dirty")
    assert (version.minor, version.plain) == (36, "v1.36.5-dirty")
    assert Version.parse("v1.36.5+k3s1").plain == "v1.36.5"
    with pytest.raises(ParseError, match="latest"):
        Version.parse("latest")


def test_a_parsed_version_cannot_be_changed():
    """Parsed versions are cached, so a change would reach every later caller."""
    with pytest.raises(AttributeError):
        Version.parse("v1.37.1").minor = 99
