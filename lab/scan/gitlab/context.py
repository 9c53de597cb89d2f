"""Combine runner configurations with the pods, workloads and LimitRanges that were read next to them."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from lab.manifest.unevaluated import Reason, Unevaluated
from lab.manifest.workloads import Object, Workload, get_mapping
from lab.scan.diagnosis import Diagnosis
from lab.scan.gitlab.config import Runner, find_variables
from lab.scan.gitlab.diagnosis import diagnose_runner
from lab.scan.gitlab.version import find_job_version, find_runner_containers, infer_versions, read_chart_versions
from lab.scan.producers import JOB_LABEL

Place = tuple[str, str | None]
"""A file and a namespace."""


class RunnerContext:
    """Collects evidence about runners during a scan."""

    def __init__(self) -> None:
        self.runners: list[Runner] = []
        self.versions: dict[Place, set[str]] = defaultdict(set)
        self._containers: dict[Place, list[Object]] = defaultdict(list)
        self._jobs: dict[Place, set[tuple[str, str, bool]]] = defaultdict(set)
        """The runner's name and version for stored job pods, and whether they have a block."""

    def observe(self, workload: Workload, namespace: str | None) -> None:
        """Record a workload if it is a runner or a job pod."""
        place, labels = (workload.item.file, namespace), get_mapping(workload.metadata, "labels")
        if JOB_LABEL not in labels:
            for container in find_runner_containers(workload.spec):
                self._containers[place].append(container)
        elif workload.is_stored:
            name, has_block = labels.get("manager.runner.gitlab.com/name"), workload.spec.get("resources") is not None
            self._jobs[place].add((str(name), find_job_version(workload.spec), has_block))

    def has_evaluated(self, entry: Unevaluated) -> bool:
        """Return whether an entry is a Helm release that installs only runners, which are diagnosed here."""
        if entry.reason is not Reason.RELEASE:
            return False
        releases = {(runner.file, runner.namespace, runner.inside) for runner in self.runners if runner.release}
        return (entry.file, entry.namespace, entry.title) in releases

    def diagnose(
        self, find_ranges: Callable[[str, str | None], Sequence[Object]], scope: str | None
    ) -> Iterator[Diagnosis]:
        """Diagnose the runners. ``scope`` is the namespace to which the scan is restricted."""
        sharing = Counter(runner.job_namespace for runner in self.runners)
        for runner in self.runners:
            place, namespace, live = (runner.file, runner.namespace), runner.job_namespace, runner.file == "cluster"
            containers = self._containers[place]
            # The Helm chart names a runner only when it registers.
            name = runner.table.get("name")
            owns_all = not name and sharing[namespace] == 1
            jobs = {job[1:] for job in self._jobs[runner.file, namespace] if owns_all or job[0] == name}
            versions = runner.versions or infer_versions(containers) or self.versions[place]
            versions = versions or {version for version, _ in jobs if version}
            completed = replace(
                runner,
                versions=tuple(sorted(versions if versions or live else read_chart_versions(runner.file))),
                variables=find_variables([runner.variables, containers]),
                environment_known=bool(containers) and not any(entry.get("envFrom") for entry in containers),
            )
            moves = runner.settings.get("namespace_overwrite_allowed") or runner.settings.get("namespace_per_job")
            yield diagnose_runner(
                completed,
                tuple(find_ranges(runner.file, namespace)),
                all_ranges=live and not moves and scope in (None, namespace),
                clean_jobs={has_block for _, has_block in jobs} == {False},
            )
