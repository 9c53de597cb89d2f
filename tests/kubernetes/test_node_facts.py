"""Parsing the facts of real nodes, including truncated, empty and failed output."""

import re

import pytest

from lab.core.model import ParseError
from lab.kubernetes.node_facts import parse_feature_gates, parse_node_facts, split_sections
from tests.helpers.captures import load, versions

REAL = load("v1.37.1", "class")["node-facts.txt"]
NEEDED = ["kernel", "cpus", "memory-kib", "cgroup-type", "containerd", "runc", "kubelet", "kubelet-sha256"]


def with_section(name, body):
    """The real text with one section's body changed."""
    changed = re.sub(rf"^== {name}\n.*?(?=^== )", lambda _: f"== {name}\n{body}\n", REAL, count=1, flags=re.M | re.S)
    assert changed != REAL
    return changed


@pytest.mark.parametrize("version", versions("class"))
def test_facts_and_gates_of_a_real_node(version):
    raw = load(version, "class")
    facts = parse_node_facts(raw["node-facts.txt"])

    assert (facts.kubelet, facts.cgroup_mode, facts.cpus) == (version, "v2", 2)
    assert facts.memory_kib > 1 << 20
    for component in ("apiserver", "kubelet"):
        text = raw[f"gates-{component}.txt"]
        gates = parse_feature_gates(text)
        assert len(gates) == len(text.splitlines())
        assert gates["PodLevelResources"] is True


def test_arm64_has_no_cpu_model():
    assert parse_node_facts(with_section("cpu-model", "")).cpu_model == ""
    with pytest.raises(ParseError, match="cpu-model"):
        parse_node_facts(with_section("cpu-model", "(exit 1)"))


def test_every_truncation_is_detected():
    for length in range(len(REAL) - 1):
        with pytest.raises(ParseError):
            split_sections(REAL[:length])


@pytest.mark.parametrize("name", NEEDED)
def test_an_empty_or_failed_section_is_reported(name):
    for body in ("", "sh: 1: not found\n(exit 127)", f"{split_sections(REAL)[name]}\n(exit 1)"):
        with pytest.raises(ParseError, match=f"section {name}:"):
            parse_node_facts(with_section(name, body))


@pytest.mark.parametrize(
    ("name", "body", "value"),
    [
        ("runc", "runc version 1.4.2\ncommit: v1.4.2-0-gabc\nspec: 1.3.0", "1.4.2"),
        ("runc", "runc version 1.5.0-rc.1", "1.5.0-rc.1"),
        ("runc", "runc version 1.3.6+ds1", "1.3.6"),
        ("containerd", "containerd github.com/containerd/containerd/v2 v2.2.3 fcd43222d6b07379a4be", "2.2.3"),
        ("kubelet", "Kubernetes v1.36.5+k3s1", "v1.36.5+k3s1"),
    ],
)
def test_version_formats_of_other_nodes(name, body, value):
    assert getattr(parse_node_facts(with_section(name, body)), name) == value
