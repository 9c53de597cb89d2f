"""Run `lab diff`."""

from lab.cli.main import main


def run_diff(capfd, *arguments):
    assert main(["diff", *map(str, arguments)]) == 0
    return capfd.readouterr().out


def read_diff(capfd, *arguments):
    return " ".join(run_diff(capfd, *arguments).split())
