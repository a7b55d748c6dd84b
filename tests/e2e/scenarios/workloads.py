"""The two ways to run a step: as a Job, and as a task whose pods a tool such as Airflow retries and deletes."""

import asyncio
import time
from typing import TYPE_CHECKING, Literal

from tests.e2e.cluster import PATIENCE
from tests.e2e.generated_jobs import jobs
from tests.e2e.scenarios import pods
from tests.e2e.scenarios.timeline import Admitted, Deleted, Submission

if TYPE_CHECKING:
    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.stage import Stage
    from tests.e2e.scenarios.steps import Step

Outcome = Literal["active", "succeeded", "failed", "deleted"]


class Jobs:
    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self._applied: dict[str, bool] = {}
        """The Jobs that the user is creating, and whether that is part of a repair."""
        self._expired: set[Submission] = set()

    async def submit(self, step: Step, *, by_repair: bool = False, is_suspended: bool = False) -> None:
        self._applied[step.name] = by_repair
        job = self._stage.manifests.job(step)
        job["spec"]["suspend"] = is_suspended
        await self._stage.create(job)

    def note_job(self, job: Document) -> None:
        """Record a new Job. `koncli rerun` creates them too."""
        name, uid = job["metadata"]["name"], job["metadata"]["uid"]
        is_copy = name not in self._applied
        by_repair = is_copy or self._applied.pop(name)
        self._stage.record(Submission(self._stage.scenario.steps[name], uid, by_repair, is_copy))

    async def delete(self, submission: Submission) -> None:
        stage = self._stage
        stage.record(Deleted(submission))
        await stage.api.request("DELETE", "Job", submission.step.name, {"propagationPolicy": "Background"})
        assert await stage.until(lambda: self.outcome(submission) == "deleted")

    async def expire(self, submission: Submission) -> None:
        """Delete a successful Job, as its TTL would."""
        stage = self._stage
        stage.record(f"{submission.step.name} expires")
        self._expired.add(submission)
        await stage.api.request("DELETE", "Job", submission.step.name, {"propagationPolicy": "Background"})
        assert await stage.until(lambda: stage.api.is_gone(stage.resource(submission.id)))

    async def act(self) -> bool:
        return False  # Kubernetes retries them

    def outcome(self, submission: Submission) -> Outcome:
        job = self._stage.resource(submission.id)
        # Guarantee "A deleted Job counts for its run": "deleting the Job after its success changes nothing"
        if self._stage.api.is_gone(job) and submission not in self._expired:
            return "deleted"
        if not jobs.is_decided(job):
            return "active"
        return "failed" if jobs.conditions(job) & {"Failed", "FailureTarget"} else "succeeded"

    def is_over(self, submission: Submission) -> bool:
        return self.outcome(submission) != "active"

    def counted(self, submission: Submission) -> int:
        return jobs.succeeded(self._stage.resource(submission.id))

    def lacks_pod(self, submission: Submission) -> bool:
        job, own = self._stage.resource(submission.id), self._stage.pods_of(submission)
        if self.is_over(submission) or job["spec"]["suspend"]:
            return False
        present = sum(map(jobs.is_active, own))
        if job["spec"].get("podReplacementPolicy") == "Failed":
            present += sum(map(jobs.is_terminating, own))
        return present + jobs.succeeded(job) < submission.step.width

    def is_settled(self, submission: Submission) -> bool:
        """Tell whether the Job controller has reacted to all that has happened."""
        job, own = self._stage.resource(submission.id), self._stage.pods_of(submission)
        if self.outcome(submission) == "deleted":
            return not any(map(jobs.is_active, own))
        if self.lacks_pod(submission):
            is_counted = not any(jobs.has_ended(pod) and jobs.is_tracked(pod) for pod in own)
            return is_counted and self._stage.is_over_quota(submission.step)
        return jobs.is_settled(job, own)

    async def hurry(self, submission: Submission) -> None:
        """Have Kubernetes look at a Job now. After a refusal by the quota it would wait for up to a minute."""
        touched = {"example.org/touched": str(time.monotonic() // 5)}
        if not touched.items() <= self._stage.resource(submission.id)["metadata"].get("annotations", {}).items():
            await self._stage.api.request("PATCH", "Job", submission.step.name, {"metadata": {"annotations": touched}})


class Tool:
    """It takes a pod that is being deleted for failed, and retries whatever the exit code was."""

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self._outcomes: dict[Submission, Outcome] = {}
        self._refused: set[Submission] = set()

    async def submit(self, step: Step, *, by_repair: bool = False) -> None:
        submission = Submission(step, f"{step.name}-task{len(self._outcomes)}", by_repair)
        self._outcomes[submission] = "active"
        self._stage.record(submission)
        if not await self._advance(submission):
            self._refused.add(submission)

    async def delete(self, submission: Submission) -> None:
        self._stage.record(Deleted(submission))
        self._outcomes[submission] = "deleted"
        for pod in self._stage.pods_of(submission):
            await self._stage.api.request("DELETE", "Pod", pods.name(pod))

    async def act(self) -> bool:
        """Conclude or retry one task; return False if there is nothing to do."""
        for submission in self._outcomes:
            if self.lacks_pod(submission) and await self._advance(submission):
                return True
        return False

    def outcome(self, submission: Submission) -> Outcome:
        return self._outcomes[submission]

    def is_over(self, submission: Submission) -> bool:
        return not all(map(jobs.is_active, self._stage.pods_of(submission, gone_too=True)))

    def counted(self, _submission: Submission) -> int:
        return 0

    def lacks_pod(self, submission: Submission) -> bool:
        return self.outcome(submission) == "active" and not any(map(jobs.is_active, self._stage.pods_of(submission)))

    def is_settled(self, _submission: Submission) -> bool:
        return True

    async def _advance(self, submission: Submission) -> bool:
        stage, step = self._stage, submission.step
        tries = stage.pods_of(submission, gone_too=True)
        if tries and tries[-1]["status"]["phase"] == "Succeeded" and not jobs.is_deleted(tries[-1]):
            self._outcomes[submission] = "succeeded"
        elif len(tries) > stage.scenario.retries(step):
            self._outcomes[submission] = "failed"
        elif stage.is_over_quota(step):
            return False
        if tries:
            stage.record(f"tool deletes {pods.name(tries[-1])}; the task is {self._outcomes[submission]}")
            await stage.api.request("DELETE", "Pod", pods.name(tries[-1]))
        if self._outcomes[submission] == "active":
            if stage.scenario["room"] == "quota" and stage.scenario.is_large(step):
                await self._await_quota()
            if submission in self._refused and not tries:
                stage.record(Admitted(submission))
            await stage.create(stage.manifests.task(step, submission.id, len(tries) + 1))
        return True

    async def _await_quota(self) -> None:
        """Wait until the quota no longer counts a pod that has ended."""
        async with asyncio.timeout(PATIENCE):
            while True:
                quota = await self._stage.api.request("GET", "ResourceQuota", "room")
                if set(quota["status"].get("used", {}).values()) <= {"0"}:
                    return
                await asyncio.sleep(0.3)
