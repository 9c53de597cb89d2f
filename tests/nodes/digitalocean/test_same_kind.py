"""The options that give another droplet like that of a stored attempt."""

import pytest

from lab.nodes.digitalocean.provider import DropletProvider


@pytest.mark.parametrize(
    ("facts", "options"),
    [
        ({"vcpus": "2", "memory_class": "4096 MiB", "size": "s-2vcpu-4gb"}, {}),
        ({"vcpus": "2", "memory_class": "4096 MiB", "size": "c-2"}, {"size": "c-2"}),
        ({"vcpus": "2", "memory_class": "4096 MiB"}, {}),
        ({"vcpus": "4", "memory_class": "8192 MiB"}, {"size": "s-4vcpu-8gb"}),
        ({"vcpus": "2", "memory_class": "8192 MiB"}, {"size": "g-2vcpu-8gb"}),
        ({"vcpus": "8", "memory_class": "16384 MiB"}, {"size": "SIZE"}),
        ({}, {"size": "SIZE"}),
    ],
)
def test_the_size_is_recorded_or_derived_or_a_placeholder(facts, options):
    assert DropletProvider.select_same_kind(facts) == options
