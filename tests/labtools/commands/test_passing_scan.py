"""A valid repository passes with a short report, which fits a narrow terminal."""

import json
import sys
from functools import partial

import pytest
from rich.console import Console

from lab.cli.main import main
from lab.terminal import console
from tests.labtools.commands.input_folder import RELEASE, folder, limits, pod, run, run_json, write  # noqa: F401

SERVICE = "apiVersion: v1\nkind: Service\nmetadata: {name: dns}\nspec:\n  clusterIP: a: b\n"
LONG = "clusters/production/europe/applications/payments/gateway"


@pytest.fixture
def narrow(monkeypatch, capsys):
    """Return a function that runs a command in a terminal of 80 columns, and returns the lines."""

    def run_in_terminal(line):
        monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
        main(line.split())
        return capsys.readouterr().out.splitlines()

    terminal = partial(Console, width=80, height=24, force_terminal=True, color_system=None)
    monkeypatch.setattr(console, "output", terminal)
    return run_in_terminal


def test_a_scan_without_findings_has_one_line_for_each_kind_of_input():
    write({"web.yaml": pod(), "shop/Chart.yaml": "name: shop", "a_test.go": "Containers: x", "dns.yaml": SERVICE})
    write({f"release-{number}.yaml": RELEASE for number in range(30)})

    code, output = run("scan .")

    assert code == 3
    assert output.splitlines() == [
        "Not affected in what was evaluated: 1 pod spec in 32 objects.",
        "Not evaluated (--details lists them):",
        "  30 Helm releases (release-0.yaml and 29 more): the lab does not render a controller's release.",
        "    Use: lab scan --live",
        "Skipped: 1 test file, 1 unparsable file.",
        "Not scanned, which fails the scan:",
        "  Helm chart shop: it is not rendered.",
        "    Add --render.",
        "    If you never deploy it, add --exclude /shop/Chart.yaml",
        "--exclude is for what is never deployed, or is scanned by another command.",
    ]
    for flag in ("--details", "--strict"):
        assert all(text in run(f"scan . {flag}")[1] for text in ("lab scan shop --render", "dns.yaml:5"))


@pytest.mark.matrix
@pytest.mark.parametrize("subcommand", ["scan", "why"])
@pytest.mark.parametrize(
    ("text", "code"),
    [
        (SERVICE, 0),
        (f"{SERVICE}---\n{pod('db')}", 0),
        (SERVICE + pod("db"), 2),
        (SERVICE.replace("v1", "serving.knative.dev/v1"), 2),
        (SERVICE.replace("Service", "Database"), 2),
        (SERVICE.replace("kind: Service\n", ""), 2),
        (SERVICE.replace("Service", "ConfigMap") + "  pod: {containers: []}\n", 2),
        (f"{SERVICE}  a: '{{{{'\n---\n{pod('db')}  b: '{{{{'\n  c: [\n", 2),
    ],
)
def test_a_syntax_error_counts_only_where_a_pod_may_be(subcommand, text, code):
    write({"web.yaml": pod(), "other.yaml": text})

    exit_code, output = run(f"{subcommand} .")

    assert exit_code == code
    assert code or "Skipped: 1 unparsable file." in output
    assert run(f"{subcommand} web.yaml other.yaml")[0] == 2


def test_a_skipped_file_is_in_the_reports_and_fails_none():
    write({"web.yaml": pod(), "dns.yaml": SERVICE})

    [invocation] = json.JSONDecoder().raw_decode(run("scan . -o sarif")[1])[0]["runs"][0]["invocations"]

    assert invocation["executionSuccessful"]
    assert [entry["level"] for entry in invocation["toolExecutionNotifications"]] == ["note"]
    assert [problem["file"] for problem in run_json("scan .")["problems"]] == ["dns.yaml"]
    assert run("scan . --strict")[0] == 0


@pytest.mark.parametrize("size", ["{SIZE}Gi", "a: b"])
def test_an_unparsable_limit_range_fails_a_strict_scan(size):
    write({"web.yaml": pod(), "limits.yaml": limits().replace("1Gi", size)})

    assert [run(line)[0] for line in ("scan .", "scan . --strict")] == [0, 1]


@pytest.mark.parametrize("subcommand", ["scan", "why"])
def test_an_invalid_range_in_a_pattern_is_a_usage_error(subcommand):
    write({"web.yaml": pod()})

    code, output = run(f"{subcommand} . --exclude [z-a].yaml")

    assert (code, "is not a valid pattern" in output) == (2, True)


@pytest.mark.parametrize(
    ("tag", "code"),
    [("18.3.0", 0), ("18.3.0-debian-12-r0", 0), ("alpine3.21-v18.3.0", 0), ("19.3.0-v19.0.0", 1), ("ubuntu22.04.5", 1)],
)
def test_the_tag_of_a_runner_needs_no_v(tag, code):
    config = '[[runners]]\nexecutor = "kubernetes"\n[runners.kubernetes]\ncpu_request = "1"\n'
    write({"values.json": json.dumps({"image": f"mirror/gitlab-runner:{tag}", "runners": {"config": config}})})

    assert run("scan values.json")[0] == code


@pytest.mark.parametrize("line", ["scan .", "scan . --strict", "why .", "why . --name web-0"])
def test_the_output_fits_80_columns(narrow, line):
    resources = "    resources: {requests: {cpu: 500m, memory: 256Mi}}\n"
    write({f"{LONG}/{number}.yaml": pod(f"web-{number}", "namespace: payments") + resources for number in range(4)})
    write({f"{LONG}/release.yaml": RELEASE, "a.go": "Containers: x", "a.tgz": "", "a_test.go": "Containers: x"})

    assert max(map(len, narrow(line))) <= 80


def test_a_row_of_the_table_takes_at_most_two_lines(narrow):
    write({f"{LONG}/{number}.yaml": pod(f"web-{number}", "namespace: payments") for number in range(4)})

    lines = narrow("why .")

    rows = lines[lines.index(next(line for line in lines if "web-0" in line)) : lines.index("")]
    assert len(rows) == 8
    assert rows[1].endswith("/gateway/0.yaml:1")


def test_a_pod_that_the_version_rejects_is_no_good_news():
    spec = "resources: {limits: {memory: 256Mi}}, containers: [{name: a, image: a}]"
    init = "initContainers: [{name: i, image: a, resources: {requests: {memory: 1Mi}, limits: {memory: 512Mi}}}]"
    write({"pod.yaml": f"apiVersion: v1\nkind: Pod\nmetadata: {{name: a}}\nspec: {{{spec}, {init}}}\n"})

    assert run("scan . --cluster-version 1.37")[1].startswith("Not affected")
    code, output = run("scan . --cluster-version 1.38")
    assert code == 0
    assert output.startswith("WARNING: pods are rejected (1 of 1 pod spec).")
    assert "an API server 1.38 rejects it" in " ".join(output.split())


def test_a_placeholder_is_no_reason_for_a_rejection():
    spec = "resources: {limits: {memory: '${LIMIT}'}}, containers: [{name: a, resources: {limits: {memory: 9Gi}}}]"
    write({"pod.yaml": f"apiVersion: v1\nkind: Pod\nmetadata: {{name: a}}\nspec: {{{spec}}}\n"})

    assert run("scan . --cluster-version 1.37")[1].startswith("Not affected")
