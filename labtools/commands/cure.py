"""`lab cure`: print a mitigation for the wrong QoS class."""

from typing import Annotated, Literal

import typer

from lab.core.model import UsageError
from lab.core.version import parse_minor
from labtools.commands.scan import ContextOption, KubeconfigOption, VersionOption
lazy from labtools.cluster.client import ClusterReader, KubectlError
lazy from labtools.scan import cure as cures


def cure(
    target: Annotated[
        Literal["cluster", "runner"],
        typer.Option("--for", help="An admission policy for a cluster, or lines for GitLab Runner's config.toml."),
    ] = "cluster",
    live: Annotated[bool, typer.Option("--live", help="Get the version with kubectl (default).")] = False,
    cluster_version: VersionOption = None,
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
    beta: Annotated[
        bool, typer.Option("--beta", help="For 1.34 and 1.35 with MutatingAdmissionPolicy enabled.")
    ] = False,
) -> None:
    """Print a mitigation that gives new pods the right QoS class on Kubernetes 1.34 to 1.36.

    This command changes nothing. To apply its output:
      lab cure | kubectl apply -f -
    """
    asks_cluster = live or context is not None or kubeconfig is not None
    if target == "runner":
        if asks_cluster or beta or cluster_version:
            raise UsageError("--for runner does not depend on the cluster: use it alone")
        typer.echo(cures.render_runner_patch(), nl=False)
        return
    if cluster_version and asks_cluster:
        raise UsageError("--cluster-version cannot be combined with --live, --context or --kubeconfig")
    if not cluster_version:
        try:
            cluster_version = ClusterReader(context, kubeconfig).get_version()
        except (KubectlError, UsageError) as error:
            raise UsageError(f"unknown cluster version: pass --cluster-version, such as 1.36 ({error})") from None
    minor = parse_minor(cluster_version)
    if 34 <= minor <= 36:
        typer.echo(cures.render_policy(minor, beta=beta), nl=False)
        return
    hint = "only 1.34 to 1.36 are affected. Run `lab scan FILES` before you upgrade"
    if minor > 36:
        hint = "new pods get the right class. Older pods keep theirs until recreated; `lab scan --live` lists them"
    typer.echo(f"Kubernetes 1.{minor} needs no mitigation: {hint}.", err=True)
