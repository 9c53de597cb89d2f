"""`lab cure`: its output fits the version, and `lab scan` recognises it."""

import tomllib

import pytest
import yaml

from lab.cli.main import main
from tests.conftest import ROOT

RUNNER = """\
[[runners]]
  executor = "kubernetes"
  [runners.kubernetes]
    helper_image = "gitlab/gitlab-runner-helper:x86_64-v18.11.0"
    cpu_request = "1"
"""


@pytest.mark.parametrize(
    ("argv", "kind", "version"),
    [
        (["1.34"], "ValidatingAdmissionPolicy", "v1"),
        (["v1.35.4-gke.1"], "ValidatingAdmissionPolicy", "v1"),
        (["1.35", "--beta"], "MutatingAdmissionPolicy", "v1beta1"),
        (["1.36"], "MutatingAdmissionPolicy", "v1"),
    ],
)
def test_the_policy_fits_the_version(capsys, argv, kind, version):
    assert main(["cure", "--cluster-version", *argv]) == 0
    policy, binding = yaml.safe_load_all(capsys.readouterr().out)

    assert (policy["kind"], binding["kind"]) == (kind, f"{kind}Binding")
    assert policy["apiVersion"] == binding["apiVersion"] == f"admissionregistration.k8s.io/{version}"
    assert policy["metadata"]["name"] == binding["spec"]["policyName"]


@pytest.mark.parametrize(
    ("argv", "name"), [(["1.34"], "warning"), (["1.35", "--beta"], "policy-beta"), (["1.36"], "policy")]
)
def test_the_printed_policy_is_the_measured_one(capsys, argv, name):
    """The experiment applies the same policies to real nodes."""
    assert main(["cure", "--cluster-version", *argv]) == 0
    policy, _ = yaml.safe_load_all(capsys.readouterr().out)

    measured, _ = yaml.safe_load_all((ROOT / "experiments/cure/manifests" / f"{name}.yaml").read_text())
    assert policy["spec"] == measured["spec"]


@pytest.mark.parametrize("version", ["1.33", "1.37"])
def test_unaffected_versions_need_no_policy(capsys, version):
    assert main(["cure", "--cluster-version", version]) == 0
    out, err = capsys.readouterr()
    assert (out, f"{version} needs no mitigation" in err) == ("", True)


def test_a_runner_with_the_patch_is_not_affected(capsys, tmp_path):
    main(["cure", "--for", "runner"])
    patch = capsys.readouterr().out
    file = tmp_path / "config.toml"
    file.write_text(RUNNER + patch)

    assert tomllib.loads(file.read_text())["runners"][0]["kubernetes"]["cpu_request"] == "1"
    assert main(["scan", str(file)]) == 0
    file.write_text(RUNNER + patch.replace(" = true", " = false"))
    assert main(["scan", str(file)]) == 1


@pytest.mark.parametrize(
    "argv", [["--for=runner", "--beta"], ["--for=runner", "--context=x"], ["--cluster-version=1.36", "--context=x"]]
)
def test_no_flag_is_ignored(capsys, argv):
    assert main(["cure", *argv]) == 2
    assert capsys.readouterr().out == ""


def test_without_kubectl_the_version_is_required(capsys, monkeypatch):
    monkeypatch.setenv("PATH", "/nowhere")

    assert main(["cure"]) == 2
    assert "--cluster-version" in capsys.readouterr().err


def test_the_version_comes_from_the_cluster_that_the_flags_select(capsys, tmp_path, monkeypatch):
    kubectl = tmp_path / "kubectl"
    kubectl.write_text('#!/bin/sh\necho "$@" >"$0.args"\necho \'{"gitVersion": "v1.36.5"}\'\n')
    kubectl.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    (tmp_path / "config").touch()

    assert main(["cure", "--context", "staging", "--kubeconfig", f"{tmp_path}/config"]) == 0
    assert {"--context=staging", f"--kubeconfig={tmp_path}/config"} <= {
        *(tmp_path / "kubectl.args").read_text().split()
    }
    assert "kind: MutatingAdmissionPolicy\n" in capsys.readouterr().out
