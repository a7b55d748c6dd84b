"""docs/recipes/kueue-jobset.md. The test plays JobSet, which creates labelled Jobs, and Kueue, which suspends them."""

import json
import uuid

from tests.recipes.apps import App, Apps, runnable, soon


class JobSet:
    """The two Jobs of the recipe, at first suspended."""

    def __init__(self, apps: Apps, name: str) -> None:
        self._apps = apps
        *objects, job_set = runnable("kueue-jobset", "kind: JobSet")
        (group,) = job_set["spec"]["replicatedJobs"]
        self._spec = {**group["template"]["spec"], "suspend": True}
        self._spec["template"]["metadata"]["labels"] = {"jobset.sigs.k8s.io/jobset-uid": str(uuid.uuid4())}
        del self._spec["template"]["spec"]["containers"][0]["resources"]  # two sets must fit on a small node
        self._jobs = [f"{name}-{group['name']}-{number}" for number in range(group["replicas"])]
        apps.namespace.apply(*objects)
        for job in self._jobs:
            apps.namespace.apply(
                {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": job}, "spec": self._spec}
            )

    def start(self, number: int) -> list[App]:
        """Start one of the Jobs, and return its workers."""
        self._patch(self._jobs[number], suspend=False)
        return [self._apps.new() for _ in range(self._spec["parallelism"])]

    def meet(self) -> list[App]:
        """Start one Job after the other, and check that the first waits for the second."""
        workers = self.start(0)
        for worker in workers:
            worker.is_held_back()
        workers += self.start(1)
        for worker in workers:
            worker.starts()
        return workers

    def preempt(self) -> None:
        for job in self._jobs:
            self._patch(job, suspend=True)
        soon(
            lambda: not self._apps.namespace("get", "pods", "--field-selector=status.phase=Running", "-o", "name"),
            "the workers have stopped",
        )

    def _patch(self, job: str, **spec: object) -> None:
        self._apps.namespace("patch", f"job/{job}", "--patch", json.dumps({"spec": spec}))


def test_the_workers_of_each_set_in_a_row_meet(apps: Apps) -> None:
    for name in ("first", "second"):
        for worker in JobSet(apps, name).meet():
            worker.exits()


def test_two_sets_at_once_do_not_count_each_others_workers(apps: Apps) -> None:
    early = JobSet(apps, "first").start(0)
    JobSet(apps, "second").meet()
    for worker in early:
        worker.is_held_back()


def test_a_failed_worker_rejoins_and_all_meet_again_after_a_preemption(apps: Apps) -> None:
    job_set = JobSet(apps, "train")
    job_set.meet()[0].exits(1)
    apps.new().starts()
    job_set.preempt()
    job_set.meet()


def test_a_gang_that_is_preempted_before_it_has_met_has_no_deadline_in_the_queue(apps):
    def has_no_deadline():
        status = json.loads(apps.namespace("get", "barrier/workers", "-o", "json")).get("status", {})
        return status.get("reopenedAt") and "deadline" not in status

    job_set = JobSet(apps, "train")
    for worker in job_set.start(0):
        worker.is_held_back()
    job_set.preempt()
    soon(has_no_deadline, "the timeout rests")
    job_set.meet()
