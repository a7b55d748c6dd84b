"""Lists the CronJobs of namespaces, and finds the Jobs that a selector must expect of them.

CronJobs are not watched. They are listed before a pod starts, and once a minute while it waits.

A *run* names one execution of a pipeline, such as tonight's date. A Job is *due* in a run if the schedule of its
CronJob has a time in that run.
"""

import asyncio
import logging
from collections import defaultdict
from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.missing_jobs import LATE_SECONDS, NAMED, ExpectedJobs
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.pods.waiting.wait_for.jobs import now
from konductor_core.kube_client import Forbidden, KubernetesClient, Scope
from konductor_core.pods.due_jobs import CronJobSchedule, DueJobs, due_jobs
from konductor_core.rules.wait_for.cron_jobs import WaitingCronJob
from konductor_core.values.durations import SECOND
from konductor_core.values.selectors import selected_owner

if TYPE_CHECKING:
    from konductor_core.values.identity import ObjectRef

__all__ = ["RELIST_SECONDS", "CronJobList", "CronJobLister"]

log = logging.getLogger(__name__)

RELIST_SECONDS: Final = 60.0
"""The longest time between two lists of a namespace's CronJobs, while they are needed."""
DELETED_CRON_JOB_KEPT_SECONDS: Final = 120.0
"""How long a deleted CronJob's Jobs stay due. An uninstallation may delete the awaited CronJob before the waiter.

This is kept only in memory, so a controller that starts during that time does not know of the deleted CronJob.
"""
_APPLY_ROLE: Final = "apply Konductor's ClusterRole"
_ADD_COUNT: Final = "to wait for a fixed number of Jobs instead, add that count to the selector, as in :3"


@dataclass(frozen=True, slots=True)
class CronJobList:
    """The CronJobs of one namespace at one moment."""

    made_at: float = -inf
    """The time of the event loop at which the list began."""
    schedules: dict[str, CronJobSchedule] = field(default_factory=dict)
    """By name, the CronJobs that exist or were just deleted."""
    missing_since: dict[str, float] = field(default_factory=dict)
    """For each deleted CronJob of `schedules`: when a list first lacked it."""
    waiting: tuple[WaitingCronJob, ...] = ()
    """The existing CronJobs that have `wait-for` and a run that never recurs."""
    is_refused: bool = False
    """True if the API server has refused the list. `schedules` are then those of the last list."""
    _due: dict[tuple[str, str, str], DueJobs] = field(default_factory=dict)
    """The cached results of `due_jobs`, by its arguments."""

    def expected(self, selector: ObjectRef, run: str, home: str, own_cron_job: str) -> ExpectedJobs:
        """Return the Jobs that are due for a selector, in a pod of the namespace `home` and of `own_cron_job`."""
        if self.is_refused:
            return ExpectedJobs(obstacle="needs the list of CronJobs, which the API server refuses", remedy=_APPLY_ROLE)
        if not run:
            remedy = "give the pod the konductor.io/run of the Jobs that it awaits"
            return ExpectedJobs(obstacle="has no due Job, because the pod has no run", remedy=remedy)
        is_home = selector.namespace == home
        own_cron_job = own_cron_job if is_home else ""
        arguments = selector.name, run, own_cron_job
        if arguments not in self._due:
            self._due[arguments] = due_jobs(selector.name, run, self.schedules.values(), own_cron_job=own_cron_job)
        due = self._due[arguments]
        latest_late_time = wall_clock_ms() / SECOND - LATE_SECONDS
        late = tuple(job for job in due.jobs if job.time.timestamp() <= latest_late_time)
        return ExpectedJobs(late, due.jobs[len(late) :], *_obstacle(selector.name, run, due, is_home=is_home))

    def seconds_until_change(self, expected: ExpectedJobs) -> float:
        """Return when the CronJobs must be listed again, or the next Job is late, whichever comes first."""
        seconds = self.made_at + RELIST_SECONDS - now()
        for job in expected.coming[:1]:
            seconds = min(seconds, job.time.timestamp() + LATE_SECONDS - wall_clock_ms() / SECOND)
        return max(seconds, 1.0)


class CronJobLister:
    """Keeps the last list of each namespace. Its coroutines raise `ApiError`, except for a refusal."""

    def __init__(self, api: KubernetesClient) -> None:
        self._api = api
        self._lists: dict[str, CronJobList] = {}
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """Held during a namespace's list, so that an older list never replaces a newer one."""

    async def fresh(self, namespace: str) -> CronJobList:
        """Return a list that begins after this call."""
        async with self._locks[namespace]:
            return await self._list(namespace)

    async def recent(self, namespace: str) -> CronJobList:
        """Return a list of the last minute. It may hold a pod back, but not let it start."""
        async with self._locks[namespace]:
            last = self._lists.get(namespace)
            return last if last and now() < last.made_at + RELIST_SECONDS else await self._list(namespace)

    def sweep(self) -> None:
        """Forget the lists that nobody has needed for a while. A CronJob of theirs may have been deleted long ago."""
        for namespace, lock in tuple(self._locks.items()):
            made_at = self._lists.get(namespace, CronJobList()).made_at
            if now() > made_at + RELIST_SECONDS + DELETED_CRON_JOB_KEPT_SECONDS and not lock.locked():
                self._lists.pop(namespace, None)
                del self._locks[namespace]

    async def _list(self, namespace: str) -> CronJobList:
        last = self._lists.get(namespace, CronJobList())
        began = now()
        try:
            parsed, _ = await self._api.snapshot(
                Scope("CronJob", namespace), lambda body: (CronJobSchedule.of(body), WaitingCronJob.of(body))
            )
        except Forbidden as error:
            if not last.is_refused:
                log.warning("%s, so pods of %s cannot wait for CronJobs: %s", error, namespace, _APPLY_ROLE)
            self._lists[namespace] = CronJobList(began, last.schedules, last.missing_since, is_refused=True)
            return self._lists[namespace]

        schedules = {schedule.name: schedule for schedule, _ in parsed}
        missing_since = {}
        for name in last.schedules.keys() - schedules.keys():
            since = last.missing_since.get(name, now())
            if began < since + DELETED_CRON_JOB_KEPT_SECONDS:
                schedules[name] = last.schedules[name]
                missing_since[name] = since
        waiting = tuple(cron_job for _, cron_job in parsed if cron_job)
        self._lists[namespace] = CronJobList(began, schedules, missing_since, waiting)
        return self._lists[namespace]


def _obstacle(selector: str, run: str, due: DueJobs, *, is_home: bool) -> tuple[str, str]:
    """Return why the schedules cannot end a wait, and the remedy; both empty if they can.

    Unless the CronJobs are in the pod's namespace (`is_home`), their names and schedules are not revealed.
    """
    if due.unknown:
        reason = due.unknown[0] if is_home else "a CronJob has no fixed times, or another form of run"
        remedy = f"correct the konductor.io/run or the schedule of that CronJob; {_ADD_COUNT}"
        return f"has unknown Jobs in run {run}, because {reason}", remedy
    if due.jobs:
        return "", ""
    text = f"has no due Job in run {run}"
    if due.cron_jobs:
        names = ", ".join(f"cronjob/{name}" for name in due.cron_jobs[:NAMED]) if is_home else "its CronJobs"
        remedy = f"correct the schedules or the runs, or delete the waiting Job if it has no work; {_ADD_COUNT}"
        return f"{text}, because no time of {names} gives that run", remedy
    if selected_owner(selector):
        return f"{text}, because no other CronJob has that name", "apply that CronJob, or correct the name"
    remedy = f"apply the CronJobs, or correct the labels; {_ADD_COUNT}"
    return f"{text}, because no other CronJob gives its Jobs these labels", remedy
