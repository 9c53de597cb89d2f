"""`lab try --keep` announces its node as `lab run` does."""

import pytest

from tests.cli.shared_checks import check_a_kept_node_is_announced_even_if_reading_the_results_is_interrupted


@pytest.mark.parametrize("args", ["try manifests/pods.yaml --keep"])
def test_a_kept_node_is_announced_even_if_reading_the_results_is_interrupted(
    experiment, node, capfd, monkeypatch, args
):
    check_a_kept_node_is_announced_even_if_reading_the_results_is_interrupted(
        experiment, node, capfd, monkeypatch, args
    )
