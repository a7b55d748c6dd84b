"""Find the work of a Job among the arrivals of barriers and wait groups, which outlast the Job. Pure."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from konductor_core.models import BarrierStatus, WaitGroupStatus
from konductor_core.values.durations import SECOND

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from koncli.rerun.jobs import PipelineJob
    from konductor_core.models import Arrival, Member, Status
    from konductor_core.values.identity import ObjectRef

_PREFIX_LENGTH: Final = 58
"""Kubernetes cuts the prefix of a generated name to this length."""


def arrivals_of(status: Status | None) -> Sequence[Arrival | Member]:
    """Return the arrivals of a barrier, or the members of a wait group that are done."""
    if isinstance(status, BarrierStatus):
        return status.arrivals
    return status.finished if isinstance(status, WaitGroupStatus) else ()


def is_of_job(arrival: Arrival | Member, job_name: str) -> bool:
    """Tell if a Job has made an arrival: by itself, with an index, or with a pod that has no index."""
    work, _, index = arrival.id.partition("/")
    name = f"{job_name}-{index}" if index else job_name
    return work == job_name or arrival.name == name or _is_pod_of(arrival, job_name)


def _is_pod_of(arrival: Arrival | Member, job_name: str) -> bool:
    prefix = re.escape(f"{job_name}-"[:_PREFIX_LENGTH])
    return arrival.id != arrival.name and re.fullmatch(prefix + "[bcdfghj-np-tv-xz24-9]{5}", arrival.name) is not None


class JobArrivals:
    """The arrivals of one Job's work. `statuses` has the existing objects among those at which the Job arrives."""

    def __init__(self, job: PipelineJob, statuses: Mapping[ObjectRef, Status]) -> None:
        self._job = job
        self._arrivals = {ref: arrivals_of(statuses.get(ref)) for ref in job.arrives}
        self._by_id_or_name = {
            ref: {key: arrival for arrival in arrivals for key in (arrival.name, arrival.id)}
            for ref, arrivals in self._arrivals.items()
        }

    def indexes_to_keep(self) -> set[int]:
        """Return the indexes that have succeeded, and whose arrivals still count. A gang needs all its workers."""
        job = self._job
        if job.waits & job.arrives:
            return set()
        arrivals_prove_success = not job.uid and job.arrive_on == "success"
        succeeded = job.indexes if arrivals_prove_success else job.complete_indexes
        return {index for index in succeeded if self._of_pod(index) is not None}

    def is_done(self) -> bool:
        """Tell if all the work has arrived.

        After a failure of the Job, that must be thanks to a later attempt, or to the success of its main containers.
        """
        job, arrivals = self._job, self._all()
        if not arrivals:
            return False
        if not job.uid and not job.failure:
            return True
        if job.arrive_on == "completion":  # a failure arrives too
            return False
        if job.deleted_ms is not None:
            return any(arrival.at_ms > job.deleted_ms for arrival in arrivals)
        latest_creation_ms = job.created_ms + SECOND  # Kubernetes rounds it down to whole seconds
        is_since_creation = all(arrival.at_ms > latest_creation_ms for arrival in arrivals)
        if job.exists and job.arrive_on == "success" and is_since_creation:
            return True
        if any(job.arrival_ids(None).values()):  # all attempts look the same
            return False
        own_names = {job.name, *(f"{job.name}-{index}" for index in job.indexes)}
        others = [arrival for arrival in arrivals if not (arrival.name in own_names or _is_pod_of(arrival, job.name))]
        return any(arrival.at_ms > job.ended_ms for arrival in others)

    def _all(self) -> list[Arrival | Member]:
        """Return the arrivals of all the work; none if one is missing."""
        arrivals: list[Arrival | Member] = []
        for index in self._job.indexes or [None]:
            of_pod = self._of_pod(index)
            if of_pod is None:
                return [] if self._job.indexes else self._of_pool()
            arrivals += of_pod
        return arrivals

    def _of_pod(self, index: int | None) -> list[Arrival | Member] | None:
        """Return the arrivals of one index, or of a Job with one pod; None if one is missing."""
        job, arrivals = self._job, []
        usual = (job.work, job.name) if index is None else (f"{job.work}/{index}", f"{job.name}-{index}")
        for ref, given in job.arrival_ids(index).items():
            known = self._by_id_or_name[ref]
            arrival = next((known[key] for key in (given, *usual) if key and key in known), None)
            if arrival is None:
                return None
            arrivals.append(arrival)
        return arrivals

    def _of_pool(self) -> list[Arrival | Member]:
        """Return the arrivals of pods without an index, which have only their names in common; none if too few."""
        pools = [
            [arrival for arrival in arrivals if _is_pod_of(arrival, self._job.name)]
            for arrivals in self._arrivals.values()
        ]
        is_complete = all(len(pool) >= self._job.size for pool in pools)
        return [arrival for pool in pools for arrival in pool] if is_complete else []
