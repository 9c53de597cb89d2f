"""`lab plan` against the mock API: the preflight requests, and the warning about the droplet size."""

import pytest

from lab.cli.main import main
from lab.nodes.contract import NodeOptions
from lab.nodes.digitalocean.sizes import Catalog
from tests.conftest import ROOT
from tests.nodes import cloud
from tests.nodes.cloud import SIZES, TOKEN, Cloud, serving


@pytest.fixture
def account(monkeypatch):
    mock = Cloud()
    with serving(mock) as url:
        monkeypatch.setenv("LAB_DIGITALOCEAN_API", url)
        monkeypatch.setenv("DIGITALOCEAN_TOKEN", TOKEN)
        yield mock


@pytest.fixture
def plan(account, tmp_path, monkeypatch):
    """A function that runs `lab plan` with more flags and returns its exit code."""
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
    common = ["--versions", "v1.37.1", "--allow-from", "127.0.0.1", "--results", str(tmp_path / "results")]
    return lambda *flags: main(["plan", str(ROOT), *common, *flags])


def read_errors(capsys):
    return " ".join(capsys.readouterr().err.split())


@pytest.mark.parametrize(("statuses", "code"), [([503], 0), ([503, 503], 5)])
def test_a_preflight_request_is_retried_once(account, plan, statuses, code):
    account.errors = {("GET", "sizes"): list(statuses)}

    assert plan() == code


def test_the_size_of_the_article_needs_no_warning(plan, capsys):
    assert plan() == 0
    assert "the article's" not in read_errors(capsys)


def test_a_replacement_for_the_size_of_the_article_is_named(plan, monkeypatch, capsys):
    monkeypatch.setattr(cloud, "SIZES", [size for size in SIZES if size["slug"] != "s-2vcpu-4gb"])

    assert plan() == 0

    errors = read_errors(capsys)
    assert "s-4vcpu-8gb (4 CPUs, 8192 MiB), not the article's s-2vcpu-4gb" in errors
    assert "another --region" in errors


def test_a_requested_size_is_named_without_advice_about_the_region(plan, capsys):
    assert plan("--size", "g-2vcpu-8gb") == 0

    errors = read_errors(capsys)
    assert "g-2vcpu-8gb (2 CPUs, 8192 MiB), not the article's" in errors
    assert "--region" not in errors


@pytest.mark.parametrize("required", [NodeOptions(vcpus=4), NodeOptions(memory_mib=8192)])
def test_an_experiment_that_needs_a_larger_size_gets_no_warning(required):
    assert Catalog(SIZES, "fra1", required).list_warnings(None) == []


@pytest.mark.parametrize("variable", ["DIGITALOCEAN_TOKEN", "DIGITALOCEAN_ACCESS_TOKEN"])
def test_a_refused_token_names_its_variable(plan, monkeypatch, capsys, variable):
    monkeypatch.delenv("DIGITALOCEAN_TOKEN")
    monkeypatch.setenv(variable, "your-token")

    assert plan() == 5
    assert f"set {variable} to a valid API token" in read_errors(capsys)


def test_a_token_without_a_scope_names_its_variable(account, plan, capsys):
    account.missing_scopes = {"droplet:read"}

    assert plan("--versions", "1.36") == 5
    assert "the token in DIGITALOCEAN_TOKEN" in read_errors(capsys)
