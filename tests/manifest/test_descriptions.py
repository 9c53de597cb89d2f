"""The output of `kubectl describe` is recognized from any part that a report may quote."""

import pytest

from lab.manifest.read import Item, Problem, read

PARTS = [
    "Containers:\n  web:\n    Image:         web:2\n    State:         Running\n      Started:     Mon, 01 Jun 2026\n",
    "    Last State:     Terminated\n      Reason:       Error\n      Exit Code:    1\n    Ready:          False\n",
    "    Limits:\n      memory:  64Mi\n    Requests:\n      cpu:     10m\n",
    "QoS Class:       BestEffort\nNode-Selectors:  <none>\n",
    "Conditions:\n  Type    Status\n  Ready   False\n",
    "Events:\n  Type    Reason  Age  From     Message\n  ----    ------  ---  ----     -------\n",
    "  Warning  BackOff  2m (x9 over 4m)  kubelet  Back-off restarting failed container\n",
]


@pytest.mark.matrix
@pytest.mark.parametrize("part", PARTS)
@pytest.mark.parametrize("above", ["", "\n", "$ kubectl describe pod web\n...\n", "```console\n"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_a_part_gets_the_command_that_prints_a_manifest(part, above, newline):
    (problem,) = read((above + part).replace("\n", newline), "pod.txt")
    assert isinstance(problem, Problem)
    assert "`kubectl get pod NAME -o yaml`" in problem.text


@pytest.mark.parametrize("part", PARTS)
@pytest.mark.parametrize("head", ["kind: ConfigMap\nnotes: |\n", "runbook: |\n", "Title: a\nkind: Note\nText: |\n"])
def test_yaml_that_quotes_a_part_is_read(part, head):
    quoted = "".join(f"  {line}\n" for line in ["Seen:", *part.splitlines()])
    (item,) = read(head + quoted, "notes.yaml")
    assert isinstance(item, Item)


def test_other_yaml_with_capitalized_keys_is_read():
    (item,) = read("Resources:\n  Job:\n    Events:\n      Nightly:\n        State: Running\n", "stack.yaml")
    assert item.value["Resources"]["Job"]["Events"] == {"Nightly": {"State": "Running"}}
