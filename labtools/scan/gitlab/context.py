"""Combine runner configurations with the pods, workloads and LimitRanges that were read next to them."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.manifest.workloads import Object, Workload, get_mapping
from labtools.scan.diagnosis import ScanDiagnosis
from labtools.scan.gitlab.config import Runner, find_variables
from labtools.scan.gitlab.diagnosis import diagnose_runner
from labtools.scan.producers import JOB_LABEL
from labtools.scan.runner_version import find_job_version, find_runner_containers, infer_versions, read_chart_versions
from labtools.unjudged.gaps import Gap, Unjudged

Place = tuple[str, str | None]
"""A file and a namespace."""


class _Job(NamedTuple):
    """A stored job pod: the name and version of its runner, and whether it has a block."""

    runner: str
    version: str
    has_block: bool


class RunnerContext:
    """Collects evidence about runners during a scan."""

    def __init__(self) -> None:
        self.runners: list[Runner] = []
        self.versions: dict[Place, set[str]] = defaultdict(set)
        self._containers: dict[Place, list[Object]] = defaultdict(list)
        self._jobs: dict[Place, set[_Job]] = defaultdict(set)

    def observe(self, workload: Workload, namespace: str | None) -> None:
        place = (workload.item.file, namespace)
        labels = get_mapping(workload.metadata, "labels")
        if JOB_LABEL not in labels:
            self._containers[place] += find_runner_containers(workload.spec)
        elif workload.is_stored:
            job = _Job(
                runner=str(labels.get("manager.runner.gitlab.com/name")),
                version=find_job_version(workload.spec),
                has_block=workload.spec.get("resources") is not None,
            )
            self._jobs[place].add(job)

    def has_evaluated(self, entry: Unjudged) -> bool:
        """Return whether an entry is a Helm release that installs only runners, which are diagnosed here."""
        if entry.gap is not Gap.RELEASE:
            return False
        releases = {(runner.file, runner.namespace, runner.inside) for runner in self.runners if runner.release}
        return (entry.file, entry.namespace, entry.title) in releases

    def diagnose(self, ranges: Mapping[Place, Sequence[Object]], selected: str | None) -> Iterator[ScanDiagnosis]:
        """Diagnose the runners with the LimitRanges of their jobs. The scan is restricted to namespace ``selected``."""
        sharing = Counter(runner.job_namespace for runner in self.runners)
        for runner in self.runners:
            namespace = runner.job_namespace
            jobs = self._find_jobs(runner, is_alone=sharing[namespace] == 1)
            is_live = runner.file == "cluster"
            yield diagnose_runner(
                self._complete(runner, jobs),
                tuple(ranges[runner.file, namespace]),
                all_ranges=is_live and not _may_move_jobs(runner) and selected in (None, namespace),
                clean_jobs=bool(jobs) and not any(job.has_block for job in jobs),
            )

    def _find_jobs(self, runner: Runner, *, is_alone: bool) -> list[_Job]:
        """Return a runner's job pods. ``is_alone`` means that no other runner uses their namespace."""
        jobs = self._jobs[runner.file, runner.job_namespace]
        name = runner.table.get("name")
        # The Helm chart names a runner only when it registers.
        if not name and is_alone:
            return list(jobs)
        return [job for job in jobs if job.runner == name]

    def _complete(self, runner: Runner, jobs: Sequence[_Job]) -> Runner:
        """Add what the runner's own containers and its job pods show."""
        place = (runner.file, runner.namespace)
        containers = self._containers[place]
        versions = runner.versions or infer_versions(containers) or self.versions[place]
        if not versions:
            versions = {job.version for job in jobs if job.version}
        if not versions and runner.file != "cluster":
            versions = read_chart_versions(runner.file)
        has_env_from = any(container.get("envFrom") for container in containers)
        return replace(
            runner,
            versions=tuple(sorted(versions)),
            variables=find_variables([runner.variables, containers]),
            environment_known=bool(containers) and not has_env_from,
        )


def _may_move_jobs(runner: Runner) -> bool:
    """Return whether job pods may run outside the configured namespace."""
    settings = runner.settings
    return bool(settings.get("namespace_overwrite_allowed") or settings.get("namespace_per_job"))
