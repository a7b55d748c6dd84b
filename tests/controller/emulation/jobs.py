"""Jobs on the emulated API, with the statuses that the Job controller and a kubelet would write."""

import itertools
from datetime import UTC, datetime

from konductor_core.pods.annotations import COORDINATED_LABEL, POOL, WORK
from konductor_core.values.index_ranges import ranges_text
from konductor_core.values.kube_objects import JOB_INDEX, job_labels
from tests.controller.emulation import pods, workloads

LATER = "2100-01-01T00:00:00Z"
_NUMBERS = itertools.count()


def _now():
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")  # noqa: TID251 - as an API server does


class Job:
    """One attempt. `running` has the pod of each slot, which is an index if the Job is `indexed`."""

    def __init__(self, stage, name, size=1, *, indexed=False, **annotations):
        self.stage, self.name, self.size, self.indexed = stage, name, size, indexed
        self.annotations = {f"konductor.io/{key.replace('_', '-')}": value for key, value in annotations.items()}
        self.running, self.done, self.pods, self.ended = {}, set(), set(), False

    async def create(self):
        self.owner = await pods.job(
            self.stage,
            self.name,
            self.size,
            {"creationTimestamp": _now()},
            completionMode="Indexed" if self.indexed else "NonIndexed",
            template={"metadata": {"annotations": self.annotations}},
        )
        await self.fill()
        return self

    async def fill(self):
        for slot in sorted(set(range(self.size)) - self.done - self.running.keys()):
            more = {JOB_INDEX: str(slot)} if self.indexed else {POOL: "true"} if self.size > 1 else {}
            metadata = {"annotations": {**self.annotations, WORK: self.name, **more}, "ownerReferences": [self.owner]}
            metadata["labels"] = {COORDINATED_LABEL: "true", **job_labels(self.name, self.owner["uid"])}
            self.running[slot] = name = f"{self.name}-{next(_NUMBERS)}"
            self.pods.add(name)
            await pods.new(self.stage, name, metadata=metadata)

    async def succeed(self, slot):
        name = self.running.pop(slot)
        await pods.end(self.stage, name)
        await self._count(slot, name)

    async def crash(self, slot):
        state = {"terminated": {"exitCode": 7, "reason": "Error"}}
        await self._pod(
            self.running.pop(slot), {"phase": "Failed", "containerStatuses": [{"name": "main", "state": state}]}
        )

    async def evict(self, slot, *, counted=False):
        """Stop a pod, whose program exits with 0. A Job with a podFailurePolicy has `counted` that."""
        name = self.running.pop(slot)
        await self._pod(name, {"conditions": [{"type": "DisruptionTarget", "status": "True"}]})
        await pods.end(self.stage, name)
        if counted:
            await self._count(slot, name)
        await pods.delete(self.stage, name)
        self.pods.remove(name)

    async def suspend(self):
        for slot in tuple(self.running):
            await self.evict(slot)

    async def fail(self, at=LATER):
        await self.suspend()
        await self._end("Failed", reason="BackoffLimitExceeded", lastTransitionTime=at)

    async def delete(self):
        await workloads.remove_job(self.stage, self.name)
        await self.suspend()
        for name in self.pods:
            await pods.delete(self.stage, name)

    async def _count(self, slot, name):
        self.done.add(slot)
        if not self.indexed:
            await self._job(uncountedTerminatedPods={"succeeded": [pods.uid_of(self.stage, name)]})
        indexes = ranges_text(self.done) if self.indexed else ""
        await self._job(succeeded=len(self.done), completedIndexes=indexes, uncountedTerminatedPods={"succeeded": []})
        if len(self.done) == self.size:
            await self._end("Complete", lastTransitionTime=_now())

    async def _end(self, outcome, **more):
        self.ended = True
        await self._job(conditions=[{"type": outcome, "status": "True", **more}])

    async def _job(self, **status):
        await self.stage.api._send("PATCH", f"/apis/batch/v1/namespaces/etl/jobs/{self.name}", {"status": status})

    async def _pod(self, name, status):
        await self.stage.api._send("PATCH", f"/api/v1/namespaces/etl/pods/{name}", {"status": status})
