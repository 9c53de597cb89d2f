"""What `lab try` says about CPU steal time."""

from unittest.mock import Mock

from lab.stages.cpu import stage as cpu
from labtools.tryout.output import cgroups
from tests.helpers.captures import cell_of
from tests.stages.cpu.stolen_time import VERSION, Node, in_turn


def test_lab_try_shows_the_steal_time_next_to_the_cores(capsys):
    shares = cpu.STAGE.parse(Node(steal=in_turn(0.15)).collect().raw)

    cgroups._show_cpu([], [Mock(observation=shares, problem="", cell=cell_of(VERSION))])

    assert "On v1.37.1, CPU steal time was 15.0%" in capsys.readouterr().out
