"""`lab cure`: what keeps new pods in their right QoS class without an upgrade, ready to apply."""

from __future__ import annotations

from typing import Annotated, Literal

import typer

from lab.core.model import UsageError


def cure(
    target: Annotated[
        Literal["cluster", "runner"],
        typer.Option("--for", help="An admission policy for a cluster, or lines for GitLab Runner's config.toml."),
    ] = "cluster",
    live: Annotated[
        bool, typer.Option("--live", help="Ask the cluster for its version, through kubectl (default).")
    ] = False,
    cluster_version: Annotated[
        str | None, typer.Option("--cluster-version", help="The Kubernetes version you run, such as 1.36.")
    ] = None,
    context: Annotated[str | None, typer.Option("--context", help="kubeconfig context of the cluster.")] = None,
    kubeconfig: Annotated[str | None, typer.Option("--kubeconfig", help="kubeconfig file of the cluster.")] = None,
    beta: Annotated[
        bool, typer.Option("--beta", help="For 1.34 and 1.35 with MutatingAdmissionPolicy switched on.")
    ] = False,
) -> None:
    """Print what keeps new pods in their right QoS class on Kubernetes 1.34 to 1.36, without an upgrade.

    It changes nothing itself: lab cure | kubectl apply -f -
    """
    from lab.scan import cure as cures
    from lab.scan.inputs import minor_version
    from lab.scan.live import ClusterReader, Refused

    asks_cluster = live or context is not None or kubeconfig is not None
    if target == "runner":
        if asks_cluster or beta or cluster_version:
            raise UsageError("--for runner prints the same for every cluster: give it alone")
        typer.echo(cures.for_runner(), nl=False)
        return
    if cluster_version and asks_cluster:
        raise UsageError("--cluster-version or a cluster to ask for it: give one of them")
    if not cluster_version:
        flags = [f"--{name}={value}" for name, value in (("context", context), ("kubeconfig", kubeconfig)) if value]
        try:
            cluster_version = ClusterReader(flags, None).version()
        except (Refused, UsageError) as error:
            raise UsageError(f"which Kubernetes version? Give --cluster-version, such as 1.36 ({error})") from None
    minor = minor_version(cluster_version)
    if minor < 34:
        typer.echo(
            f"Kubernetes 1.{minor} needs no cure: 1.34 to 1.36 do. `lab scan FILES` shows what they hit.", err=True
        )
    elif minor > 36:
        typer.echo(
            f"Kubernetes 1.{minor} needs no cure: new pods get the right class. Pods from before keep theirs until "
            "they are recreated; `lab scan --live` names them.",
            err=True,
        )
    else:
        typer.echo(cures.for_cluster(minor, beta=beta), nl=False)
