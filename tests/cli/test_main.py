"""The command line: invalid arguments give a one-line error and exit code 2, before anything starts."""

import pytest

from lab.cli.main import COMMANDS, main
from lab.core.model import EXIT_OK, EXIT_USAGE
from tests.cli.shared_checks import (
    VERSIONS,
    check_invalid_arguments_are_reported_in_one_line,
    check_stdout_is_valid_json_with_the_expected_keys,
    repository,  # noqa: F401
    results,  # noqa: F401
    run_fresh,
)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["rnu"], "rnu"),
        (["run", "--version", "v1.37.1"], "--version"),
        (["run"], "--versions"),
        (["run", "--versions", "37"], "37"),
        (["run", *VERSIONS, "--stages", "clas"], "clas"),
        (["run", *VERSIONS, "--gate", "Nonsense"], "Nonsense"),
        (["run", *VERSIONS, "--gate-leg", "v1.37.1"], "--gate-leg"),
        (["run", *VERSIONS, "--keep", "sometimes"], "sometimes"),
        (["run", *VERSIONS, "--provider", "aws"], "aws"),
        (["run", *VERSIONS, "--provider", "host"], "--host"),
        (["run", *VERSIONS, "--provider", "digitalocean"], "DIGITALOCEAN_TOKEN"),
        (["run", "--preset", "none"], "none"),
        (["run", "nowhere", *VERSIONS], "nowhere"),
        (["new", "README.md"], "README.md"),
        (["down", "none"], "none"),
        (["ssh", "none"], "none"),
        (["diff", "1.36", "1.99", "--results", "none"], "1.36"),
    ],
)
def test_invalid_arguments_are_reported_in_one_line(capfd, args, message):
    check_invalid_arguments_are_reported_in_one_line(capfd, args, message)


def test_a_plan_starts_nothing(capfd, tmp_path):
    results = tmp_path / "results"
    assert main(["plan", *VERSIONS, "--gate-leg", "v1.37.1:MemoryQoS=false", "--results", str(results)]) == EXIT_OK
    assert "v1.37.1 MemoryQoS=false" in capfd.readouterr().out
    assert not results.exists()


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("args", "keys"),
    [
        (["plan", *VERSIONS], {"cells", "stages", "dollars"}),
        (["summary"], {"cell", "stage", "claim", "outcome", "reason"}),
        (["diff", "1.36", "1.37"], {"values"}),
        (["doctor"], {"what", "state", "fix"}),
    ],
)
def test_stdout_is_valid_json_with_the_expected_keys(capfd, monkeypatch, results, args, keys):
    check_stdout_is_valid_json_with_the_expected_keys(capfd, monkeypatch, results, args, keys)


@pytest.mark.parametrize(("name", "code"), [(".gitattributes", 0), ("CLAIM.md", 2), ("manifests/web.yaml", 2)])
def test_new_overwrites_nothing(tmp_path, name, code):
    (tmp_path / name).parent.mkdir(exist_ok=True)
    (tmp_path / name).write_text("mine")
    before = set(tmp_path.rglob("*"))
    assert main(["new", str(tmp_path)]) == code
    assert (tmp_path / name).read_text() == "mine"
    assert (set(tmp_path.rglob("*")) == before) == (code == EXIT_USAGE)


def test_help_lists_all_subcommands_and_imports_none():
    out, modules = run_fresh("--help")
    assert "Binary-search" in out
    for commands in COMMANDS.values():
        for name, (place, _) in commands.items():
            assert f" {name} " in out
            assert f"lab.cli.{place.partition(':')[0]}" not in modules
