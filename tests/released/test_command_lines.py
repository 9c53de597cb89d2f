"""Command lines that earlier releases documented are accepted, or rejected with their replacement."""

from __future__ import annotations

import functools
import json
import shlex
from importlib import import_module

import pytest

from lab.cli.main import COMMANDS, main
from lab.core.model import EXIT_OK, EXIT_USAGE
from tests.conftest import ROOT

RELEASE_0_1_0_A = """\
lab -v run --versions v1.36.3
lab diff 20261130T075350Z-7487 results
lab diff old/results results
lab diff results article
lab diff v1.36.3 v1.37.2 --changed
lab diff v1.36.3 v1.37.2 --json
lab doctor
lab down ID
lab fetch --distro k3s v1.34.12
lab fetch v1.36.3
lab gc --dry-run
lab judge
lab judge --dry-run
lab nodes
lab plan --preset article --distro upstream --versions v1.36.5
lab plan --provider qemu --versions v1.36.3 --quick
lab run --distro k3s --gate-leg v1.37.1:PodLevelResourcesFixKubeletQOSClass=false
lab run --preset article
lab run --provider qemu --versions v1.36.3,v1.37.2
lab run --provider=ssh --host me@203.0.113.7 --versions v1.34.12
lab run --project . --versions v1.36.3
lab run --versions v1.34.12 --host me@203.0.113.7
lab run --versions v1.34.12,v1.37.1 --max-cost 0.50
lab run --versions v1.36.3 --dry-run
lab run --versions v1.36.3 --gate-leg v1.37.2:PodLevelResourcesFixKubeletQOSClass=false
lab run --versions v1.36.3 --keep always
lab run --versions v1.36.3 --quick --junit claims.xml -q
lab run --versions v1.36.3 --stages class --results /tmp/capture
lab run --versions v1.37.2 --gate PodLevelResourcesFixKubeletQOSClass=false --stages class,kernel,quota
lab scan --helm ./chart -f values.yaml
lab scan --live --context prod -n team-a
lab scan --promql
lab scan --sarif rendered.yaml deploy/
lab scan --templates ./chart
lab scan -
lab scan manifests/ deploy.yaml
lab ssh ID
lab summary --check
lab summary --html
lab summary --html --plots pictures
lab summary --html-file page.html
lab summary --junit claims.xml
lab verify
"""
RELEASE_0_1_0_B = """\
lab diff 1.36 1.37 -o markdown
lab diff results/published.toml results
lab export results.csv
lab new my-question
lab plan --preset article
lab run --host me@203.0.113.7 --versions 1.36
lab run --preset article --dask tcp://scheduler:8786
lab run --preset article --github
lab run --preset article --max-cost 0.50
lab run --preset article --missing --parallel 2
lab run --versions v1.37.1,./_output/bin --provider digitalocean
lab run experiments/upgrade --path v1.36.5,v1.37.1,v1.36.5,v1.37.1
lab run my-question --versions 1.36,1.37 --quick
lab scan --live
lab scan -o codequality deploy/
lab scan deploy/ values.yaml config.toml
lab summary --add cells/1 --html page.html
lab try web.yaml --live
lab try web.yaml --versions 1.36,1.37
"""
RELEASE_0_2_0_D = """\
lab bisect my-question v1.34.4 v1.37.2
lab cure
lab cure --beta
lab cure --for runner
lab diff 1.36 1.37
lab doctor --host HOST
lab down NODE
lab fetch 1.36,1.37
lab fetch 1.36,1.37 --to lab-artifacts
lab gc
lab plan my-question --versions 1.37
lab run --host me@203.0.113.7
lab run --keep always
lab run --preset article --missing
lab run --versions v1.34.12,v1.37.1
lab run --versions v1.34.12,v1.37.1 --quick
lab run --versions v1.34.12,v1.37.1 --stage cpu
lab run --versions v1.37.1 --stages NAME --quick --results /tmp/capture
lab run my-experiment --versions 1.36,1.37 --github
lab run my-question --path 1.36,1.37,1.36
lab run my-question --versions 1.36,1.37
lab run my-question --versions 1.37 --path PodLevelResources=on,off,on
lab run my-question --versions 1.37 --quick
lab scan --strict
lab scan config.toml
lab scan deploy/ config.toml
lab ssh NODE
lab summary
lab summary --add FOLDER
lab summary --html page.html
lab summary --plots pictures
lab try app.yaml --real-images
lab try app.yaml --real-images --duration 120 --image-archive example.com/app:1=app.tar \
--kernel-parameter cgroup_v1_proc=true
lab try app.yaml --real-images --image-archive app:dev=app.tar
lab try web.yaml --host lima-lab
lab try web.yaml --keep
lab try web.yaml --keep --node-cpus 2
lab try web.yaml --keep --node-cpus 2 --node-memory 2Gi
lab try web.yaml --real-images
lab why --live
lab why --live -n shop -l app=web
lab why --live -n shop web-5d8f7-x2x9z
lab why --live web-5d8f7c9b6-x2k4q -n shop
lab why apps/ --name deployment/web
lab why apps/ jobs.yaml
lab why web.yaml
lab why web.yaml --details
"""
RELEASE_0_4_0 = """\
lab plan my-question --versions 1.37
lab run my-question --versions 1.37 --github
lab scan . --render
lab scan examples --render
lab ssh NODE -- journalctl -u lab-kube-proxy -u lab-coredns
lab try app.yaml --real-images --duration 120 --image-archive app:1=app.tar
lab try examples/cache.yaml --real-images --find-limit
lab try web.yaml --keep --node-memory 2Gi --image-archive web:1=web.tar
"""
RELEASE_0_7_1 = """\
lab fetch 1.37 --to lab-artifacts
lab plan --versions 1.36,1.37 --provider digitalocean
lab plan --versions 1.37 --distro k3s --provider local
lab plan examples/restarts --versions 1.37 --quick
lab run --versions v1.37.1 --stage cpu
lab run examples/resize --quick --versions 1.37
lab scan examples/web.yaml --json
lab try app.yaml --real-images --image-archive app:1=app.tar --versions 1.37
lab try examples/web.yaml --keep --node-memory 2Gi
lab try examples --versions v1.35.12,v1.37.1 --strict
lab try deploy --render --versions 1.36,1.37 --strict --json
lab why --live cache
lab why apps -n shop
"""
RELEASE_0_8_0 = """\
lab run --versions v1.34.12,v1.37.1 --max-cost 0.50
lab scan --helm shop -f -
lab scan . --render --strict --exclude vendor/ --exclude '*.go'
lab why . --render --exclude vendor/
"""
RELEASE_0_9_0 = """\
lab bisect my-question v1.34.4 v1.37.2 --provider local
lab fetch 1.37
lab run --versions v1.37.1 --stage class --provider local
lab run experiments/startup-probe --versions v1.37.1,v1.38.0-rc.0 --provider local
lab run my-question --path 1.36,1.37,1.36 --provider local
lab run my-question --versions 1.36,1.37 --provider local
lab run my-question --versions 1.37 --path PodLevelResources=on,off,on --provider local
lab run my-question --versions 1.37 --quick --provider local
lab scan --helm CHART -f FILE
"""
RELEASE_0_10_0 = """\
lab diff v1.36.5 v1.37.1 --experiment experiments/survey
lab run --versions v1.34.12,v1.37.1 --stages class,kernel --missing --provider local
lab scan --helm shop -f production.yaml
"""
RELEASE_0_11_0 = """\
lab diff v1.37.1 v1.38.0-rc.0 --experiment experiments/survey --verbose
"""
RELEASE_0_12_0 = """\
lab try - --versions 1.36,1.37 --strict
"""
RELEASE_0_13_0 = """\
lab check examples --versions v1.35.12,v1.37.1
lab check . --versions 1.36,1.37 --exclude vendor/ --json
lab check shop --versions 1.36,1.37 -n shop -f production.yaml
lab check deploy --versions 1.36,1.37 --json
lab check - --versions 1.36,1.37
lab try deploy --render --exclude vendor/
"""
RELEASE_0_14_0 = """\
lab check . --versions 1.36,1.37 --allow-unjudged --download
lab try . --allow-unjudged --download
lab scan . --download
lab why . --download
"""
RELEASE_0_15_0 = """\
lab check examples --versions 1.35,1.37
lab plan --missing
lab run --versions v1.34.12,v1.37.1 --missing --provider local
"""
DOCUMENTED = (
    RELEASE_0_1_0_A
    + RELEASE_0_1_0_B
    + RELEASE_0_2_0_D
    + RELEASE_0_4_0
    + RELEASE_0_7_1
    + RELEASE_0_8_0
    + RELEASE_0_9_0
    + RELEASE_0_10_0
    + RELEASE_0_11_0
    + RELEASE_0_12_0
    + RELEASE_0_13_0
    + RELEASE_0_14_0
    + RELEASE_0_15_0
)
GONE = """\
lab demo
lab diff results article --html diff.html
lab diff results:v1.36.3 article:v1.36.5
lab down --all
lab fetch known
lab fetch v1.36.3 --pin
lab logs ID
lab run --distro k3s --versions v1.36.3,v1.37.2 --reuse-node
lab run --resume RUN
lab run --versions v1.36.3 --max-minutes=30
lab run --versions v1.36.3 --no-download
lab run --versions v1.36.3 --stages cpu --node ID
"""


@pytest.fixture
def received_args(monkeypatch):
    """Replace every command with a stub. Return the dictionary that receives the parsed arguments."""
    arguments = {}
    entries = []
    for commands in COMMANDS.values():
        entries += commands.values()
    for place, _ in entries:
        module, _, name = place.partition(":")
        command = getattr(import_module(f"lab.cli.{module}"), name)
        monkeypatch.setattr(
            f"lab.cli.{module}.{name}", functools.wraps(command)(lambda **kwargs: arguments.update(kwargs))
        )
    return arguments


@pytest.mark.parametrize("line", DOCUMENTED.splitlines())
def test_documented_command_lines_are_accepted(received_args, capfd, line):
    assert main(shlex.split(line)[1:]) == EXIT_OK, capfd.readouterr().err
    assert received_args or line.endswith(("nodes", "doctor"))


@pytest.mark.matrix
@pytest.mark.parametrize("line", GONE.splitlines())
def test_removed_options_are_rejected_with_their_replacement(capfd, monkeypatch, line):
    monkeypatch.chdir(ROOT)
    assert main(shlex.split(line)[1:]) == EXIT_USAGE
    out, err = capfd.readouterr()
    assert (out, err.count("\n")) == ("", 1)
    assert "No such" not in err


def test_arguments_after_the_node_belong_to_the_remote_command(received_args):
    main(["ssh", "ID", "df", "-h"])
    assert received_args["command"] == ["df", "-h"]


def test_earlier_options_keep_their_meaning(received_args):
    for line, name, value in [
        ("run --provider qemu --versions v1.36.3", "provider", "local"),
        ("run --provider=ssh --host me@203.0.113.7", "provider", "host"),
        ("plan --provider qemu --versions v1.36.3", "provider", "local"),
        ("scan --sarif deploy", "output", "sarif"),
        ("verify", "dry_run", True),
    ]:
        main(line.split())
        assert received_args[name] == value
    main(["summary", "--html", "--check", "--results", "old"])
    assert str(received_args["html"]) == "old/summary.html"
    assert received_args["check"] is True


def test_analyses_as_sarif_are_written_as_in_the_documented_ci_job(capfd):
    assert main(["scan", "--sarif", str(ROOT / "tests" / "data" / "charts.yaml")]) in (0, 1)
    assert json.loads(capfd.readouterr().out)["version"] == "2.1.0"
