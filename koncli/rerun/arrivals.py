"""Answers whether a Job's work has already arrived at its barriers and wait groups, and for which indexes.

To *arrive* is to be counted at such an object, and that count outlasts the Job.

The method looks each pod of the Job up among the arrivals: by the arrival ID that the manifest gives,
by the Job's *work* (the name that all its attempts share), or by the names of the Job and its pods. For example,
Job `extract` with three indexes has failed, and its barrier has the arrivals `extract/0` and `extract/2`. If these
indexes have succeeded, a rerun keeps them, and repeats only index 1. Does no I/O.
"""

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
    """Return whether a Job has made an arrival: by itself, with an index, or with a pod that has no index."""
    work, _, index = arrival.id.partition("/")
    name = f"{job_name}-{index}" if index else job_name
    return work == job_name or arrival.name == name or _is_pod_of(arrival, job_name)


def _is_pod_of(arrival: Arrival | Member, job_name: str) -> bool:
    """Return whether an arrival has the name of a Job's pod, such as `extract-x7k2p`, and a different ID."""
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
        """Return the indexes that have succeeded, and whose arrivals still count."""
        job = self._job
        if job.waits & job.arrives:  # its pods wait for each other, so all must run again
            return set()
        # A Job without a uid is made from its CronJob and has no status. Only arrivals on success show what succeeded.
        arrivals_prove_success = not job.uid and job.arrive_on == "success"
        succeeded = job.indexes if arrivals_prove_success else job.complete_indexes
        return {index for index in succeeded if self._of_pod(index) is not None}

    def is_done(self) -> bool:
        """Return whether all the work has arrived, so that the Job need not run again.

        After a failure of the Job, that must be thanks to a later attempt, or to the success of its main containers.
        """
        job = self._job
        arrivals = self._of_all_work()
        if not arrivals:
            return False
        # It is made from its CronJob, no failure of it is known, and no interrupted rerun was to repeat it.
        if not job.uid and not job.failure and job.deleted_ms is None:
            return True
        if job.arrive_on == "completion":  # failed pods arrive too, so an arrival does not show that the work is done
            return False
        if job.deleted_ms is not None:  # an interrupted rerun has deleted the Job, so only later arrivals count
            return any(arrival.at_ms > job.deleted_ms for arrival in arrivals)
        latest_creation_ms = job.created_ms + SECOND  # Kubernetes rounds it down to whole seconds
        is_since_creation = all(arrival.at_ms > latest_creation_ms for arrival in arrivals)
        # An arrival on success shows that the work was done, even if the Job has failed afterwards.
        if job.exists and job.arrive_on == "success" and is_since_creation:
            return True
        # If the manifest gives an arrival ID, all attempts arrive under it, and a later one cannot be told from this.
        if any(job.arrival_ids(None).values()):
            return False
        # Otherwise another attempt must have arrived after this Job had ended.
        own_names = {job.name, *(f"{job.name}-{index}" for index in job.indexes)}
        others = [arrival for arrival in arrivals if not (arrival.name in own_names or _is_pod_of(arrival, job.name))]
        return any(arrival.at_ms > job.ended_ms for arrival in others)

    def _of_all_work(self) -> list[Arrival | Member]:
        """Return the arrivals of all the work; none if one is missing."""
        arrivals: list[Arrival | Member] = []
        for index in self._job.indexes or [None]:
            of_pod = self._of_pod(index)
            if of_pod is None:
                return [] if self._job.indexes else self._of_pods_without_index()
            arrivals += of_pod
        return arrivals

    def _of_pod(self, index: int | None) -> list[Arrival | Member] | None:
        """Return the arrivals of one index, or of a Job with one pod; None if one is missing."""
        job = self._job
        arrivals = []
        default_ids = (job.work, job.name) if index is None else (f"{job.work}/{index}", f"{job.name}-{index}")
        for ref, given_id in job.arrival_ids(index).items():
            known = self._by_id_or_name[ref]
            arrival = next((known[key] for key in (given_id, *default_ids) if key and key in known), None)
            if arrival is None:
                return None
            arrivals.append(arrival)
        return arrivals

    def _of_pods_without_index(self) -> list[Arrival | Member]:
        """Return the arrivals of pods without an index, which have only their names in common; none if too few."""
        pools = [
            [arrival for arrival in arrivals if _is_pod_of(arrival, self._job.name)]
            for arrivals in self._arrivals.values()
        ]
        is_complete = all(len(pool) >= self._job.size for pool in pools)
        return [arrival for pool in pools for arrival in pool] if is_complete else []
