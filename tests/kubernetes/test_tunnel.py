"""The API server may connect only to the cluster, and not through the node to this machine."""

import pytest

from lab.kubernetes.tunnel import find_target


@pytest.mark.parametrize("address", ["10.0.2.15", "10.244.0.7", "10.96.3.1"])
def test_the_node_pods_and_services_are_reachable(address):
    assert find_target(f"CONNECT {address}:443 HTTP/1.1\r\n") == (address, 443)


@pytest.mark.parametrize("target", ["10.0.2.2:80", "127.0.0.1:22", "example.com:443", "10.244.0.999:1", "10.244.0.1"])
def test_other_targets_are_refused(target):
    assert find_target(f"CONNECT {target} HTTP/1.1\r\n") is None
