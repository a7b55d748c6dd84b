"""A scenario's namespaces as its user sees them: Kubernetes' objects, koncli, and the apps."""

import asyncio
import json
import os
import shlex
import subprocess
import time
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from tests.e2e.api import Api
from tests.e2e.cluster import PATIENCE
from tests.e2e.generated_jobs import jobs
from tests.e2e.scenarios import pods, tunnel
from tests.e2e.scenarios.apps import Apps
from tests.e2e.scenarios.manifests import Manifests
from tests.e2e.scenarios.timeline import StartTimedOut, Submission, Timeline
from tests.e2e.scenarios.workloads import Jobs, Tool
from tests.support import forks, needs

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

    import aiohttp

    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.recorder import Recorder
    from tests.e2e.scenarios.scenario import Scenario
    from tests.e2e.scenarios.steps import Step


class Cluster(NamedTuple):
    """What all scenarios share. koncli keeps its files in `folder`."""

    session: aiohttp.ClientSession
    recorder: Recorder
    redis_port: int
    folder: Path


class Stage:
    def __init__(self, scenario: Scenario, namespace: str, cluster: Cluster) -> None:
        session, recorder, self._redis_port, self._folder = cluster
        self.scenario, self.namespace = scenario, namespace
        self.host = f"{namespace}-host" if scenario["shared"] == "yes" else namespace
        self.manifests = Manifests(scenario, namespace, self.host, recorder.address, recorder.node, recorder.name)
        self.api, self.host_api = Api(session, namespace, self._store), Api(session, self.host, self._store)
        self.timeline = Timeline()
        self.apps = Apps(self, recorder)
        self.work = Tool(self) if scenario["work"] == "tool" else Jobs(self)
        self.applied: list[Document] = []
        self.submissions: dict[str, Submission] = {}
        self.current: dict[Step, Submission] = {}
        self.set_aside: dict[Step, str] = {}
        """The waiters that the user has removed, each until a hold has ended."""
        self.is_given_up = self.has_moving_pods = False
        self.changed_at = time.monotonic()
        self._recorder = recorder
        self._resources: dict[str, Document] = {}
        self._connections: dict[str, dict[str, str]] = {}

    @asynccontextmanager
    async def set_up(self) -> AsyncIterator[None]:
        self._recorder.listeners[self.namespace] = self.apps.hear
        try:
            for manifest in self.manifests.namespaces():
                await self.create(manifest)
            async with self.api.watching("Pod", "Job", "Barrier", "Gate", "Event"):
                objects = self.manifests.objects()
                for manifest in objects:
                    await self.create(manifest)
                for manifest in objects:
                    await self.await_status(manifest)
                await _read_when(self.api, "ServiceAccount", "default", "metadata", "uid")
                for namespace, api in {self.host: self.host_api, self.namespace: self.api}.items():
                    secret = await _read_when(api, "Secret", "konductor-connection", "data", "redis-url")
                    self._connections[namespace] = tunnel.variables(secret, self._redis_port)
                yield
        finally:
            del self._recorder.listeners[self.namespace]
            for namespace in {self.namespace, self.host}:
                await self.api.request("DELETE", "Namespace", namespace)

    # ---- acting

    def record(self, fact: object) -> None:
        """Add something to the timeline to which the cluster may have to react."""
        self.timeline.add(fact)
        self.changed_at = time.monotonic()
        if isinstance(fact, Submission):
            self.submissions[fact.id] = self.current[fact.step] = fact

    async def create(self, manifest: Document) -> None:
        if manifest not in self.applied:
            self.applied.append(manifest)
        await self._api_of(manifest).create(manifest)

    async def await_status(self, manifest: Document) -> None:
        """Wait until an object is in force. The API server gives it a status before any controller does."""
        field = "used" if manifest["kind"] == "ResourceQuota" else "epoch"
        await _read_when(self._api_of(manifest), manifest["kind"], manifest["metadata"]["name"], "status", field)

    async def execute(self, command: str) -> subprocess.CompletedProcess:
        """Run a line of koncli or kubectl as the user, and record it with its output."""
        self.record(f"$ {command}")
        done = await self._run(shlex.split(command))
        self.record(f"{done.stdout}{done.stderr}exit code {done.returncode}")
        return done

    async def note_logs(self, pod: str) -> None:
        """Add a pod's logs to the timeline. Nothing has to react to that."""
        options = ["--all-containers", "--prefix", "--timestamps", "--ignore-errors"]
        done = await self._run(["kubectl", "-n", self.namespace, "logs", pod, *options])
        self.timeline.add(f"logs of {pod}:\n{done.stdout}")

    async def koncli(self, verb: str, target: str, *words: str) -> int:
        """Change an object such as `mutex/staging/eu`, and return the exit code."""
        kind, name = target.split("/", 1)
        namespace = self.host if target == self.scenario.lock else self.namespace
        return (await self.execute(shlex.join(["koncli", kind, verb, name, *words, "-n", namespace]))).returncode

    async def ask(self, namespace: str, *words: str):
        """Return koncli's answer in JSON; None if the object does not exist."""
        done = await self._run(["koncli", *words, "-n", namespace, "-o", "json"])
        assert done.returncode in {0, 2}, f"koncli {' '.join(words)}: {done.stderr}"
        return json.loads(done.stdout) if done.returncode == 0 else None

    async def await_redis(self) -> None:
        """Wait until koncli finds the scenario's objects again, after an outage."""
        async with asyncio.timeout(PATIENCE):
            for namespace, name in (
                (self.host, f"{self.scenario.traits.lock_kind}/staging"),
                (self.namespace, "barrier/tested"),
            ):
                while (await self._run(["koncli", "get", name.lower(), "-n", namespace])).returncode:  # noqa: ASYNC110
                    await asyncio.sleep(1)

    async def until(self, condition: Callable[[], object]) -> bool:
        """Wait for a condition on what watches and apps report; return False if it does not come."""
        deadline = time.monotonic() + PATIENCE
        while not condition() and time.monotonic() < deadline:  # noqa: ASYNC110 - it has several sources
            await asyncio.sleep(0.1)
        return bool(condition())

    # ---- reading

    def resources(self, kind: str, *, gone_too: bool = False) -> list[Document]:
        listed = [resource for resource in self._resources.values() if resource["kind"] == kind]
        return [resource for resource in listed if gone_too or not self.api.is_gone(resource)]

    def resource(self, uid: str) -> Document:
        return self._resources[uid]

    def pods_of(self, submission: Submission, *, gone_too: bool = False) -> list[Document]:
        return [pod for pod in self.resources("Pod", gone_too=gone_too) if pods.submission_id(pod) == submission.id]

    def living_pods(self) -> list[Document]:
        return [pod for pod in self.resources("Pod") if not jobs.has_ended(pod)]

    def is_waiting(self, pod: Document) -> bool:
        """Tell whether Konductor holds a pod back, or its app waits for a lock that it takes by itself."""
        works = any(attempt.pod == pods.name(pod) for attempt in self.apps.working)
        return pods.is_waiting(pod) or (pods.locks_itself(pod) and "running" in pods.app_state(pod) and not works)

    def step_of(self, pod: Document) -> Step:
        return self.scenario.steps[pod["metadata"]["labels"]["step"]]

    def latest(self, step: Step) -> Submission | None:
        return self.current.get(step)

    def phases(self) -> dict[str, str]:
        """Return the phases of the gate and of the barriers' keys."""
        phases = {f"gate/{gate['metadata']['name']}": gate["status"]["phase"] for gate in self.resources("Gate")}
        for barrier in self.resources("Barrier"):
            for key in barrier["status"].get("keys", []):
                phases[f"barrier/{barrier['metadata']['name']}/{key['key']}"] = key["phase"]
        return phases

    async def locks(self) -> list[Document]:
        """Return the statuses of the lock and of mutex/schema. That of an unused key is empty."""
        names = [self.scenario.lock, "mutex/schema"] if self.scenario["several"] == "yes" else [self.scenario.lock]
        statuses = []
        for kind, name in (name.split("/", 1) for name in names):
            statuses.append({"holders": [], "waiters": []} | (await self.ask(self.host, kind, "status", name) or {}))
        return statuses

    async def replacements(self, lock: Document) -> set[str]:
        """Return the pods that wait for the end of an earlier pod of their hold. They stand in no queue."""
        if self.scenario["hold"] != "none" and self.scenario["keyed"] == "yes":  # the parent lists the holds
            lock = await self.ask(self.host, self.scenario.traits.lock_kind.lower(), "status", "staging") or {}
        listed = [pod for hold in lock.get("holds", ()) for pod in hold.get("pods", ())]
        return {pod["name"] for pod in listed if pod["state"] == "replacing"}

    def is_over_quota(self, step: Step) -> bool:
        """Tell whether the quota refuses a further pod of a step."""
        has_quota = any(quota["spec"].get("hard") for quota in self.resources("ResourceQuota"))
        is_used = any(self.scenario.is_large(self.step_of(pod)) for pod in self.living_pods())
        return has_quota and is_used and self.scenario.is_large(step)

    def _api_of(self, manifest: Document) -> Api:
        return self.api if manifest["metadata"].get("namespace") == self.namespace else self.host_api

    async def _run(self, words: list[str]) -> subprocess.CompletedProcess:
        path = os.pathsep.join([str(Path(needs.program("kubectl")).parent), os.environ["PATH"]])
        environment = os.environ | {"PATH": path, "XDG_STATE_HOME": str(self._folder)}
        if words[0] == "kubectl":
            # A deletion would wait for an app that lingers until the scenario goes on.
            words = [*words, "--wait=false"] if "delete" in words else words
            return await asyncio.to_thread(subprocess.run, words, env=environment, capture_output=True, text=True)
        environment |= self._connections[self.host if self.host in words else self.namespace]
        result = await asyncio.to_thread(forks.run, words, environment, self._folder, 3 * PATIENCE)
        return subprocess.CompletedProcess(words, *result)

    def _store(self, resource: Document) -> None:
        metadata = resource["metadata"]
        known = self._resources.get(metadata["uid"])
        if known and int(metadata["resourceVersion"]) <= int(known["metadata"]["resourceVersion"]):
            return
        self._resources[metadata["uid"]] = resource
        if resource["kind"] == "Event":
            if not known and resource["type"] == "Warning":
                self._note_warning(resource)
            return
        if not known or known.get("status") != resource.get("status") or resource["kind"] == "Pod":
            self.changed_at = time.monotonic()
        if resource["kind"] == "Job" and not known:
            self.work.note_job(resource)
        if resource["kind"] == "Pod" and (refusal := pods.refusal(resource)) and not (known and pods.refusal(known)):
            self.timeline.add(f"pod {metadata['name']} is refused with exit code {refusal['exitCode']}")

    def _note_warning(self, event: Document) -> None:
        about = event["involvedObject"]
        self.timeline.add(f"Event {event['reason']} of {about['kind']} {about['name']}: {event['message']}")
        if event["reason"] == "StartTimedOut":
            self.record(StartTimedOut(self.submissions[pods.submission_id(self._resources[about["uid"]])]))


async def _read_when(api: Api, kind: str, name: str, section: str, field: str) -> Document:
    """Return a section of an object as soon as it has a field."""
    deadline = time.monotonic() + 2 * PATIENCE
    while field not in (value := (await api.request("GET", kind, name) or {}).get(section, {})):
        assert time.monotonic() < deadline, f"{kind} {name} gets no {section}.{field}"
        await asyncio.sleep(0.3)
    return value
