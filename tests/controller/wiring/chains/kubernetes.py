"""Plays the Job controller, the webhook, the kubelet and Konductor's init container, for Jobs of one pod per index."""

import asyncio
from collections import Counter
from contextlib import suppress
from datetime import datetime

from konductor_core.controller.watches.cluster_cache import Pod
from konductor_core.errors import Failed, KonductorError, WaitTimeout
from konductor_core.flows.maintenance import gated_waiters
from konductor_core.flows.opening import barriers, waitgroups
from konductor_core.flows.protocol.objects import keys_of, resolve
from konductor_core.pods.annotations import COORDINATED_LABEL
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.participants import Entry
from konductor_core.rules.schedules import SCHEDULED
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.kube_objects import JOB_INDEX, job_labels
from konductor_webhook.injection.environment import PodJob
from konductor_webhook.injection.inject import inject
from tests.controller.wiring.waiting.revisions import create, now, owned_by
from tests.controller.wiring.world import merged, pod_key
from tests.support.chains import FLAKY_EXIT_CODE, FLAKY_INDEX
from tests.webhook.pods import DEFAULTS

BACKOFF_SECONDS = 20
HEARTBEAT_SECONDS = 20
FLAKY_SECONDS = 5
"""After this time the first pod of a flaky index fails, and so before any other pod of its Job."""


class Kubernetes:
    """Runs Jobs. It also stands for the user's kubectl, which `koncli` takes as a `Cluster`."""

    has_redis = True

    def __init__(self, world, api_changed):
        self._world = world
        self._api_changed = api_changed
        self.tasks = []
        self.working = Counter()
        """The number of each Job's programs that run."""
        self.outcomes = {}
        self.failed_pods = 0
        self.pods = {}
        """The names of the pods of each Job, the oldest first."""
        self.starts = []
        """For each start of a program, its Job's name and the `_successes` at that time."""
        self._successes = Counter()
        """The number of each existing Job's programs that have succeeded."""
        self._job_tasks = {}
        self._job_count = 0

    def get(self, namespace, plural, *_options):
        objects = self._world.api.objects.items()
        return {
            "items": [body for key, body in objects if (f"{key.kind.lower()}s", key.namespace) == (plural, namespace)]
        }

    def add_job(self, manifest, *, seconds, exit_code):
        """Create a Job whose program ends after some seconds."""
        key = ObjectRef("Job", "etl", manifest["metadata"]["name"])
        self._job_count += 1
        create(self._world, key, merged(manifest, {"metadata": {"uid": f"{self._job_count:08}-uid"}}))
        self.pods[key.name] = []
        self._job_tasks[key.name] = asyncio.create_task(self._run_job(key, self._job_count, seconds, exit_code))
        self.tasks.append(self._job_tasks[key.name])

    def delete_job(self, name, stop_seconds=0):
        """Delete a Job, and then its pods, as the garbage collector does.

        A program that runs ignores SIGTERM, and finishes its work after `stop_seconds`.
        """
        self._job_tasks.pop(name).cancel()
        for records in (self.outcomes, self.working, self._successes):
            records.pop(name, None)
        self._world.api.put(ObjectRef("Job", "etl", name), None)
        for pod in self.pods.pop(name):
            if body := self._world.api.objects.get(pod_key(pod)):
                self._change_pod(pod, {"metadata": {"deletionTimestamp": now(self._world)}})
                if body["status"]["phase"] == "Running":
                    self.tasks.append(asyncio.create_task(self._stop_slowly(pod, stop_seconds)))
                else:
                    self._remove_pod(pod)

    async def _stop_slowly(self, name, seconds):
        await asyncio.sleep(seconds)
        exit_code = self._call_koncli(name)
        end = {"exitCode": exit_code, "finishedAt": now(self._world)}
        self._set_app(name, "Failed" if exit_code else "Succeeded", {"terminated": end})
        self._remove_pod(name)

    def _remove_pod(self, name):
        self._world.remove_pod(name, watched=COORDINATED_LABEL in self._world.pod(name)["metadata"]["labels"])

    def _call_koncli(self, name):
        """Make the arrival with which a pod's command ends, if it has one. Return the exit code."""
        pod = Attempt.of(self._world.pod(name))
        run = self._world.k.driver.run
        for target in pod.targets if pod else ():
            if target.on != "command":
                continue
            keys = keys_of(run(resolve(pod.object_of(target), pod.run)))
            participant = Entry.of(pod, target, None).participant
            try:
                if keys.kind is Kind.BARRIER:
                    run(barriers.arrive(keys, participant, 0, caller=pod.uid))
                else:
                    run(waitgroups.done(keys, participant, 1, 0, caller=pod.uid))
            except KonductorError as error:
                return error.exit_code
        return 0

    async def until(self, condition):
        while not condition():
            await self._api_changed.wait()

    async def _run_job(self, key, number, seconds, exit_code):
        spec = self._world.api.objects[key]["spec"]
        indexes = range(spec["completions"]) if "completions" in spec else [None]
        try:
            async with asyncio.timeout(spec.get("activeDeadlineSeconds")):
                runs = [self._run_index(key, number, index, seconds, exit_code) for index in indexes]
                successes = await asyncio.gather(*runs)
        except TimeoutError:
            # The pods have no node, so they vanish as soon as the Job controller has counted them.
            for pod in self.pods[key.name]:
                if self._world.pod(pod)["status"]["phase"] == "Pending":
                    self._change_pod(pod, {"metadata": {"deletionTimestamp": now(self._world)}})
                    self._world.remove_pod(pod)
                    self.failed_pods += 1
            self._end_job(key, "Failed", "DeadlineExceeded")
        else:
            failure_reason = "FailedIndexes" if "completions" in spec else "BackoffLimitExceeded"
            self._end_job(key, *(("Complete", "CompletionsReached") if all(successes) else ("Failed", failure_reason)))

    async def _run_index(self, key, number, index, seconds, exit_code):
        """Run the pods of an index, or of a Job without indexes if `index` is None. Return whether one succeeded."""
        spec = self._world.api.objects[key]["spec"]
        base = key.name if index is None else f"{key.name}-{index}"
        has_succeeded = False
        for attempt in range(spec.get("backoffLimit", spec.get("backoffLimitPerIndex")) + 1):
            await asyncio.sleep(BACKOFF_SECONDS * attempt)
            pod = f"{base}-j{number:02}t{attempt}"
            self.pods[key.name].append(pod)
            self._create_pod(key, pod, index)
            program = seconds, exit_code
            if index == FLAKY_INDEX:
                program = (seconds, 0) if attempt else (FLAKY_SECONDS, FLAKY_EXIT_CODE)
            has_succeeded = await self._run_pod(key, pod, *program)
            self._count(key, active=-1, succeeded=int(has_succeeded), failed=int(not has_succeeded))
            if has_succeeded:
                break
            self.failed_pods += 1
        if index is not None:
            field = "completedIndexes" if has_succeeded else "failedIndexes"
            listed = self._world.api.objects[key]["status"].get(field, "").split(",")
            self._set_status(key, **{field: ",".join(sorted({*listed, str(index)} - {""}))})
        return has_succeeded

    def _count(self, key, **changes):
        """Add to the counters in a Job's status."""
        status = self._world.api.objects[key].get("status", {})
        counts = {name: status.get(name, 0) + change for name, change in changes.items()}
        self._set_status(key, ready=self.working[key.name], **counts)

    def _end_job(self, key, outcome, reason):
        end = {"type": outcome, "status": "True", "reason": reason, "lastTransitionTime": now(self._world)}
        self.outcomes[key.name] = outcome
        self._set_status(key, active=0, ready=0, conditions=[end])

    def _set_status(self, key, **status):
        self._world.api.put(key, merged(self._world.api.objects[key], {"status": status}))

    def _create_pod(self, job_key, name, index):
        job = self._world.api.objects[job_key]
        metadata = {"name": name, "namespace": "etl", "uid": f"uid-{name}", "creationTimestamp": now(self._world)}
        labels = job_labels(job_key.name, job["metadata"]["uid"])
        owner = owned_by("Job", job_key.name, **labels)
        owner["metadata"]["ownerReferences"][0]["uid"] = job["metadata"]["uid"]
        body = merged(job["spec"]["template"], merged(owner, {"metadata": metadata}))
        is_reviewed = bool(body["metadata"]["annotations"])  # else the API server does not call the webhook
        if index is not None:
            body = merged(
                body, {"metadata": {"labels": {JOB_INDEX: str(index)}, "annotations": {JOB_INDEX: str(index)}}}
            )
        if is_reviewed:
            scheduled = job["metadata"].get("annotations", {}).get(SCHEDULED)
            times = {"scheduled": datetime.fromisoformat(scheduled)} if scheduled else {}
            body = inject(
                body, DEFAULTS, PodJob(completions=job["spec"].get("completions", 1), work=job_key.name, **times)
            ).pod
        self._put_pod(name, merged(body, {"status": {"phase": "Pending"}}))
        self._count(job_key, active=1)

    def _put_pod(self, name, body):
        if COORDINATED_LABEL in body["metadata"]["labels"]:
            self._world.api.put(pod_key(name), body)
        else:  # the controller does not watch it
            self._world.api.objects[pod_key(name)] = body

    def _change_pod(self, name, patch):
        self._put_pod(name, merged(self._world.pod(name), patch))

    async def _run_pod(self, job_key, name, seconds, exit_code):
        """Return whether the pod has succeeded."""

        def has_failed():
            return self._world.pod(name)["status"]["phase"] == "Failed"

        await self.until(lambda: has_failed() or not self._world.pod(name)["spec"].get("schedulingGates"))
        if has_failed():
            return False
        self._change_pod(name, {"spec": {"nodeName": "node-1"}})
        if not await self._run_init_container(name):
            return False

        self.working[job_key.name] += 1
        self.starts.append((job_key.name, self._successes.copy()))
        times = {"startedAt": now(self._world)}
        self._set_app(name, "Running", {"running": times})
        self._count(job_key)
        await asyncio.sleep(seconds)
        self.working[job_key.name] -= 1
        if not exit_code:
            self._successes[job_key.name] += 1
            exit_code = self._call_koncli(name)
        end = {"exitCode": exit_code, "reason": "Error" if exit_code else "Completed", "finishedAt": now(self._world)}
        self._set_app(name, "Failed" if exit_code else "Succeeded", {"terminated": times | end})
        return not exit_code

    def _set_app(self, name, phase, state):
        is_ready = phase == "Running"
        status = {
            "phase": phase,
            "conditions": [{"type": "Ready", "status": str(is_ready)}],
            "containerStatuses": [{"name": "main", "state": state, "ready": is_ready}],
        }
        self._change_pod(name, {"status": status})

    async def _run_init_container(self, name):
        """Wait as the init container of `wait-mode: init` does. Return whether the latch has opened."""
        pod = Pod.of(self._world.pod(name))
        if not pod.requested.waits or pod.plan.scheduling_gate.waits:
            return True
        (wait,) = pod.requested.waits
        (container,) = self._world.pod(name)["spec"]["initContainers"]

        def set_state(phase, state):
            statuses = [{"name": container["name"], "state": state}]
            self._change_pod(name, {"status": {"phase": phase, "initContainerStatuses": statuses}})

        set_state("Pending", {"running": {}})
        keys = keys_of(self._world.k.driver.run(resolve(wait.ref("etl"), pod.requested.run)))
        code, error = WaitTimeout.exit_code, f"timed out waiting for {keys.id}"
        with suppress(TimeoutError):
            async with asyncio.timeout(wait.timeout_ms / 1000):
                latch = await self._wait_for_latch(keys, pod)
            code, error = Failed.exit_code * (latch.phase == "Failed"), f"{keys.id} has failed: {latch.reason}"
        self._world.k.driver.run(gated_waiters.drop_waiter(keys, pod.uid))
        end = {"exitCode": code, "message": f"error: {error}" if code else "", "finishedAt": now(self._world)}
        set_state("Failed" if code else "Pending", {"terminated": end})
        return not code

    async def _wait_for_latch(self, keys, pod):
        run = self._world.k.driver.run
        heartbeat_at = 0
        while True:
            if self._world.now >= heartbeat_at:
                run(gated_waiters.count_waiter(keys, pod.key.name, pod.uid))
                heartbeat_at = self._world.now + HEARTBEAT_SECONDS
            latch = run(gated_waiters.latch(keys))
            if latch.phase in {"Open", "Failed"}:
                return latch
            # The controller writes a latch's new phase to the status of its resource.
            with suppress(TimeoutError):
                await asyncio.wait_for(self._api_changed.wait(), HEARTBEAT_SECONDS)
