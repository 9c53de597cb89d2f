"""The tools follow the conventions of the command line."""

import shutil

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_USAGE
from tests.cli.shared_checks import (
    VERSIONS,
    check_invalid_arguments_are_reported_in_one_line,
    check_stdout_is_valid_json_with_the_expected_keys,
    repository,  # noqa: F401
    results,  # noqa: F401
    run_fresh,
)
from tests.conftest import ROOT


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["try", "nowhere.yaml", *VERSIONS], "nowhere.yaml"),
        (["try", "nowhere.yaml", "--context", "prod"], "--context"),
        (["try", "nowhere.yaml", "--live", *VERSIONS, "--cpu"], "--versions, --cpu"),
        (["try", "nowhere.yaml", "--live", "--artifacts", "binaries"], "--artifacts"),
    ],
)
def test_invalid_arguments_are_reported_in_one_line(capfd, args, message):
    check_invalid_arguments_are_reported_in_one_line(capfd, args, message)


@pytest.mark.matrix
@pytest.mark.parametrize(("args", "keys"), [(["scan", "manifests"], {"causes"})])
def test_stdout_is_valid_json_with_the_expected_keys(capfd, monkeypatch, results, args, keys):
    check_stdout_is_valid_json_with_the_expected_keys(capfd, monkeypatch, results, args, keys)


def test_why_reports_unreadable_files_and_explains_the_others(tmp_path, capfd):
    shutil.copy(ROOT / "tests/data/charts.yaml", tmp_path)
    (tmp_path / "a-link.yaml").symlink_to("nowhere")
    (tmp_path / "binary.yaml").write_bytes(b"\x1f\x8b")
    (tmp_path / "deep.json").write_text('{"containers":' * 300 + "1" + "}" * 300)
    (tmp_path / "limits.yaml").write_text("apiVersion: v1\nkind: LimitRange\nmetadata: null\nspec: {limits: []}")
    assert main(["why", str(tmp_path)]) == EXIT_USAGE
    out, err = capfd.readouterr()
    assert "CronJob backup" in out
    assert all(name in err for name in ("a-link.yaml", "binary.yaml", "deep.json")), err


@pytest.mark.matrix
@pytest.mark.parametrize("command", ["scan", "why"])
def test_scan_and_why_load_no_table_library(command):
    out, modules = run_fresh(command, "tests/data/charts.yaml")
    assert out
    assert not modules & {"pandas", "tabulate"}
