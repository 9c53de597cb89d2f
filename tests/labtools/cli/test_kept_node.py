"""`lab try --keep` announces its node as `lab run` does."""

import pytest

from tests.cli.run import test_command as harness


@pytest.mark.parametrize("args", ["try manifests/pods.yaml --keep"])
def test_a_kept_node_is_announced_even_if_reading_the_results_is_interrupted(
    experiment, node, capfd, monkeypatch, args
):
    harness.test_a_kept_node_is_announced_even_if_reading_the_results_is_interrupted(
        experiment, node, capfd, monkeypatch, args
    )
