"""`lab check --download` with the real helm, Kustomize and Git. Only the API servers are fakes."""

import json
import os
import shutil
from dataclasses import dataclass
from pathlib import Path

import pytest

from lab.cli.main import main
from labtools.check.servers import Servers
from labtools.external import programs
from tests.helpers.servers import AUTHORITY
from tests.labtools.check import remotes
from tests.labtools.check.fakes import accept_objects
from tests.labtools.check.remotes import PASSWORD, USER, add_password, run_helm
from tests.labtools.check.samples import SETTINGS, write_chart, write_files, write_object

MISSING = [name for name in ("helm", "kubectl", "git") if not shutil.which(name)]
pytestmark = pytest.mark.skipif(bool(MISSING), reason=f"--download is not tested without {' and '.join(MISSING)}")


@dataclass(frozen=True)
class Report:
    """`names` has the judged ConfigMaps, apart from the plain one that every repository has."""

    code: int
    names: set[str]
    unjudged: list[dict]
    text: str


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """Work in a new repository, as a user who has no settings."""
    for name in list(os.environ):
        if name.startswith(("HELM_", "XDG_", "GIT_", "DOCKER_")) or name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    home = tmp_path / "home"
    write_files({home / "ca.pem": AUTHORITY.cert_pem.bytes(), tmp_path / "repository/settings.yaml": SETTINGS})
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("SSL_CERT_FILE", str(home / "ca.pem"))
    monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.chdir(tmp_path / "repository")
    return home


@pytest.fixture
def check(monkeypatch, capfd):
    """Return a function that runs the check. No run may change the repository or show the password."""
    monkeypatch.setattr(Servers, "find_kubectl", lambda self, cells: "kubectl")
    monkeypatch.setattr(Servers, "_ask_together", accept_objects)

    def run(*flags):
        before = read_repository()
        code = main(["check", ".", "--versions=v1.36.0,v1.37.0", "--json", *flags])
        output, text = capfd.readouterr()
        assert read_repository() == before
        assert PASSWORD not in output + text
        assert output, text
        document = json.loads(output)
        names = {entry["name"].split()[1] for entry in document["objects"]}
        assert "settings" in names
        return Report(code, names - {"settings"}, document["not_judged"], " ".join(text.split()))

    return run


@pytest.fixture
def charts():
    with remotes.serve_charts() as server:
        yield server


@pytest.fixture
def git(tmp_path):
    with remotes.serve_git(tmp_path / "git") as server:
        yield server


@pytest.fixture(params=["dependency", "base", "helmCharts"])
def remote(request):
    """Return a server, and a function that writes the folder `app` for its URL."""
    writers = {"dependency": write_umbrella, "base": write_overlay, "helmCharts": write_helm_charts}
    server = request.getfixturevalue("git" if request.param == "base" else "charts")
    return server, writers[request.param]


def read_repository():
    """The times also reveal a file that was created and removed again."""
    state = {}
    for path in [Path(), *Path().rglob("*")]:
        content = path.read_bytes() if path.is_file() else None
        state[path] = (content, path.stat().st_mtime_ns)
    return state


def write_umbrella(url, version="1.0.0", others=()):
    dependencies = [{"name": "db", "version": version, "repository": url}, *others]
    write_files(write_chart(rest=f"dependencies: {json.dumps(dependencies)}"))


def write_lock():
    run_helm("dependency", "update", "app")
    shutil.rmtree("app/charts")


def write_kustomization(folder="app", **fields):
    write_files({f"{folder}/kustomization.yaml": json.dumps(fields)})


def write_overlay(url, **fields):
    write_kustomization(resources=[f"{url}/team/bases.git//base?ref=v1"], **fields)


def write_helm_charts(url, **fields):
    write_kustomization(helmCharts=[{"name": "db", "version": "1.0.0", "repo": url, "releaseName": "db", **fields}])


def write_plugin(path):
    """Write a program, and return the file that it creates when it runs."""
    trace = Path.home() / "plugin-has-run"
    write_files({path: f"#!/bin/sh\ntouch '{trace}'\n"})
    path.chmod(0o755)
    return trace


def assert_judged(report, *names):
    assert (report.code, report.names, report.unjudged) == (0, set(names), []), report.text


def assert_one_unjudged_part(report, cause="", code=1):
    assert (report.code, len(report.unjudged)) == (code, 1), report.text
    (part,) = report.unjudged
    assert part["file"].startswith("app")
    assert cause in json.dumps(part)
    assert cause in report.text


@pytest.mark.exhaustive
def test_without_a_lock_each_check_takes_the_newest_version_of_the_range(check, charts):
    write_umbrella(charts.url, "^1.0.0")
    assert_judged(check("--download"), "db-1.1.0")

    charts.versions = ("1.1.0", "1.2.0", "2.0.0")
    assert_judged(check("--download"), "db-1.2.0")


def test_the_version_of_the_lock_wins_and_is_cached(check, charts):
    write_umbrella(charts.url, "^1.0.0")
    charts.versions = ("1.0.0",)
    write_lock()
    charts.versions = remotes.VERSIONS
    assert_judged(check("--download"), "db-1.0.0")

    remotes.stop(charts)
    assert_judged(check("--download"), "db-1.0.0")


@pytest.mark.exhaustive
@pytest.mark.parametrize("write", [write_umbrella, write_helm_charts])
def test_a_pinned_chart_is_cached(check, charts, home, write):
    write(charts.url)
    assert_judged(check("--download"), "db-1.0.0")

    remotes.stop(charts)
    shutil.rmtree(home / ".cache", ignore_errors=True)
    assert_judged(check("--download"), "db-1.0.0")


@pytest.mark.exhaustive
@pytest.mark.parametrize("has_lock", [False, True])
def test_a_remote_dependency_beside_a_local_one(check, charts, has_lock):
    write_umbrella(charts.url, others=[{"name": "common", "version": "1.0.0", "repository": "file://../common"}])
    files = {
        "app/values.yaml": "db: {prefix: shop}\ncommon: {name: from-app}\n",
        "common/Chart.yaml": "apiVersion: v2\nname: common\nversion: 1.0.0\n",
        "common/values.yaml": "name: alone\n",
        "common/templates/settings.yaml": write_object("ConfigMap", '"{{ .Values.name }}"'),
    }
    write_files(files)
    if has_lock:
        write_lock()

    report = check("--download")

    assert (report.code, report.unjudged) == (0, [])
    assert report.names >= {"shop-1.0.0", "from-app"}


@pytest.mark.exhaustive
def test_two_versions_of_one_chart(check, charts):
    write_umbrella(charts.url, others=[{"name": "db", "alias": "next", "version": "1.1.0", "repository": charts.url}])
    assert_judged(check("--download"), "db-1.0.0", "db-1.1.0")


@pytest.mark.exhaustive
def test_an_outdated_lock_is_not_ignored(check, charts):
    write_umbrella(charts.url)
    write_lock()
    write_umbrella(charts.url, "1.1.0")
    assert_one_unjudged_part(check("--download"), "out of sync")


@pytest.mark.exhaustive
def test_other_repositories_of_the_user_are_not_contacted(check, charts):
    run_helm("repo", "add", "team", charts.url)
    write_umbrella("@team")
    write_lock()
    with remotes.serve_charts() as other:
        run_helm("repo", "add", "other", other.url)
        other.connections = 0
        assert_judged(check("--download"), "db-1.0.0")
        assert other.connections == 0


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("write", "address"),
    [
        (write_umbrella, "{url}"),
        (write_umbrella, "@team"),
        (write_umbrella, "alias:team"),
        (write_helm_charts, "{url}"),
    ],
)
def test_credentials_come_from_helm_repo_add(check, charts, write, address):
    charts.is_private = True
    write(address.format(url=charts.url))
    assert_one_unjudged_part(check("--download"))

    run_helm("repo", "add", "team", charts.url, "--username", USER, "--password", PASSWORD)
    assert_judged(check("--download"), "db-1.0.0")


@pytest.mark.exhaustive
@pytest.mark.parametrize("write", [write_umbrella, write_helm_charts])
def test_an_oci_registry_gets_the_login_of_helm(check, tmp_path, write):
    with remotes.serve_registry(tmp_path / "registry") as url:
        write(url)
        assert_judged(check("--download"), "db-1.0.0")


def test_a_remote_base_at_a_tag(check, git):
    write_overlay(git.url, namePrefix="shop-")
    assert_judged(check("--download"), "shop-base-v1")


@pytest.mark.exhaustive
def test_git_uses_the_credential_helper_of_the_user(check, git, home):
    git.is_private = True
    write_overlay(git.url)
    assert_one_unjudged_part(check("--download"))

    write_files({home / ".gitconfig": "[credential]\nhelper = store\n"})
    write_files({home / ".git-credentials": add_password(git.url) + "\n"})
    assert_judged(check("--download"), "base-v1")


def test_helm_charts_get_their_values(check, charts):
    write_helm_charts(charts.url, valuesFile="db.yaml")
    write_files({"app/db.yaml": "prefix: shop\n"})
    assert_judged(check("--download"), "shop-1.0.0")


@pytest.mark.exhaustive
def test_two_overlays_share_a_base_with_helm_charts(check, charts):
    write_helm_charts(charts.url)
    for name in ("test", "live"):
        write_kustomization(name, resources=["../app"], namePrefix=f"{name}-")

    report = check("--download")

    assert (report.code, report.unjudged) == (0, [])
    assert report.names >= {"test-db-1.0.0", "live-db-1.0.0"}


@pytest.mark.matrix
def test_nothing_is_requested_without_the_flag(check, remote):
    server, write = remote
    write(add_password(server.url))

    report = check()

    assert server.connections == 0
    assert_one_unjudged_part(report)
    assert "--download" in report.text


@pytest.mark.exhaustive
def test_a_server_that_is_down_is_one_unjudged_part(check, remote):
    server, write = remote
    write(add_password(server.url))
    remotes.stop(server)

    assert_one_unjudged_part(check("--download"), "connect")
    assert_one_unjudged_part(check("--download", "--allow-unjudged"), code=0)


@pytest.mark.exhaustive
def test_a_server_that_never_answers_is_one_unjudged_part(check, remote, monkeypatch):
    monkeypatch.setattr(programs, "TIMEOUT_S", 4)
    server, write = remote
    write(add_password(server.url))
    remotes.hang(server)

    assert_one_unjudged_part(check("--download"), "did not finish in 4 s")
    assert_one_unjudged_part(check("--download", "--allow-unjudged"), code=0)


@pytest.mark.exhaustive
def test_the_password_of_a_url_is_used_and_never_shown(check, remote):
    server, write = remote
    server.is_private = True
    write(add_password(server.url, f"{PASSWORD}-expired"))
    assert_one_unjudged_part(check("--download"))

    write(add_password(server.url))
    report = check("--download")
    assert (report.code, len(report.names)) == (0, 1), report.text


@pytest.mark.matrix
@pytest.mark.parametrize("write", [write_umbrella, write_helm_charts])
def test_no_plugin_of_helm_runs(check, charts, home, monkeypatch, write):
    monkeypatch.setenv("HELM_PLUGINS", str(home / "plugins"))
    trace = write_plugin(home / "plugins/bucket/get")
    plugin = {"name": "bucket", "version": "1.0.0", "downloaders": [{"command": "get", "protocols": ["bucket"]}]}
    write_files({home / "plugins/bucket/plugin.yaml": json.dumps(plugin)})
    url = charts.url.replace("http", "bucket")
    write(url)

    assert_one_unjudged_part(check("--download"))
    assert not trace.exists()

    # helm alone does run this plugin.
    with pytest.raises(AssertionError):
        run_helm("pull", "db", "--repo", url)
    assert trace.exists()


def test_no_plugin_of_kustomize_runs(check, git):
    trace = write_plugin(Path("app/generate"))
    metadata = {"name": "generate", "annotations": {"config.kubernetes.io/function": "exec: {path: ./generate}"}}
    generator = {"apiVersion": "example.com/v1", "kind": "Generator", "metadata": metadata}
    write_overlay(git.url, generators=[json.dumps(generator)])

    assert_one_unjudged_part(check("--download"), "plugin")
    assert not trace.exists()


def write_archive(version):
    write_files({f"app/charts/db-{version}.tgz": remotes.pack_chart(version)})


@pytest.mark.exhaustive
def test_a_changed_lock_is_not_answered_from_the_cache(check, charts):
    write_umbrella(charts.url, "^1.0.0")
    for version in remotes.VERSIONS:
        charts.versions = (version,)
        write_lock()
        assert_judged(check("--download"), f"db-{version}")


@pytest.mark.exhaustive
@pytest.mark.parametrize(("version", "has_lock"), [("1.1.0", False), ("~1.1", False), ("^1.0.0", True)])
def test_an_outdated_archive_is_replaced(check, charts, version, has_lock):
    write_umbrella(charts.url, version)
    if has_lock:
        write_lock()
    write_archive("1.0.0")

    report = check()
    assert_judged(report, "db-1.0.0")
    assert "1 outdated archive (app/charts/db-1.0.0.tgz)" in report.text

    report = check("--download")
    assert_judged(report, "db-1.1.0")
    assert "outdated" not in report.text


@pytest.mark.exhaustive
def test_an_outdated_archive_is_not_judged_if_the_download_fails(check, charts):
    write_umbrella(charts.url, "1.1.0")
    write_archive("1.0.0")
    remotes.stop(charts)

    report = check("--download")

    assert_one_unjudged_part(report, "connect")
    assert not report.names


@pytest.mark.exhaustive
def test_an_archive_that_helm_accepts_needs_no_server(check, charts):
    write_umbrella(charts.url, "^1.0.0")
    write_archive("1.0.0")
    assert_judged(check("--download"), "db-1.0.0")
    assert "outdated" not in check().text
    assert charts.connections == 0


@pytest.mark.exhaustive
def test_a_local_dependency_wins_over_its_archive(check):
    write_umbrella("file://../db")
    write_archive("1.0.0")
    files = {
        "app/values.yaml": "db: {name: edited}",
        "db/Chart.yaml": json.dumps(remotes.describe_chart("1.0.0")),
        "db/values.yaml": "name: alone",
        "db/templates/settings.yaml": write_object("ConfigMap", '"{{ .Values.name }}"'),
    }
    write_files(files)
    assert_judged(check("--download"), "edited", "alone")
    assert "1 outdated archive" in check().text

    run_helm("dependency", "update", "app")
    assert "outdated" not in check().text


@pytest.mark.exhaustive
def test_each_index_is_fetched_once(check, charts, monkeypatch):
    paths = []
    monkeypatch.setattr(remotes.ChartHandler, "log_request", lambda self, *arguments: paths.append(self.path))
    write_umbrella(charts.url)
    with remotes.serve_charts() as other:
        first = {"name": "db", "version": "^1.0.0", "repository": charts.url}
        second = {"name": "db", "alias": "old", "version": "1.0.0", "repository": other.url}
        write_files(write_chart("both", rest=f"dependencies: {json.dumps([first, second])}"))
        write_files(write_chart("last", rest=f"dependencies: {json.dumps([first])}"))
        assert_judged(check("--download"), "db-1.0.0", "db-1.1.0")
    assert paths.count("/index.yaml") == 2


@pytest.mark.exhaustive
def test_a_repository_with_and_without_a_trailing_slash(check, charts):
    other = {"name": "db", "alias": "next", "version": "1.1.0", "repository": f"{charts.url}/"}
    write_umbrella(charts.url, others=[other])
    assert_judged(check("--download"), "db-1.0.0", "db-1.1.0")


@pytest.mark.exhaustive
def test_a_registry_of_helm_charts_with_a_trailing_slash(check, tmp_path):
    with remotes.serve_registry(tmp_path / "registry") as url:
        write_helm_charts(f"{url}/")
        assert_judged(check("--download"), "db-1.0.0")


@pytest.mark.exhaustive
def test_a_remark_says_that_helm_charts_have_not_seen_the_versions(check, charts):
    write_helm_charts(charts.url)
    assert "The helmCharts in 1 kustomization (app) were rendered once" in check("--download").text
