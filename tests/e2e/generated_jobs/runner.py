"""Plays scenarios side by side, and asks the oracle after every step.

A step ends when Kubernetes has reacted to it, never after a time. A slow controller of Konductor can therefore hide a
fault that it would mend later, but it cannot fail a test.
"""

import asyncio
import base64
import json
import socket
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

import yaml

from konductor_core import AsyncKonductor, KonductorError
from konductor_core.settings.config import Settings
from tests.e2e.api import connect, serving
from tests.e2e.cluster import PATIENCE, SYSTEM
from tests.e2e.generated_jobs import jobs
from tests.e2e.generated_jobs.cache import JobCache
from tests.e2e.generated_jobs.kubelet import Kubelet, node
from tests.e2e.generated_jobs.oracle import Observation, Oracle
from tests.e2e.generated_jobs.scenarios import JOB_ACTIONS, TERMINATED, Action, Arrival, Shutdown
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from tests.e2e.cluster import Document, Namespace
    from tests.e2e.generated_jobs.scenarios import Event, Scenario

CONCURRENCY: Final = 30
"""Jobs that run at once. The Job controller makes 20 requests a second, so more would only wait in its queue."""
_REFUSALS: Final = {4: "Open", 6: "Failed"}
"""Exit codes of koncli → the phase that explains them: no member is left, or the barrier has failed."""


class Run:
    """One scenario. It goes on after a fault, so that the report has the whole story and the Job ends."""

    def __init__(self, scenario: Scenario, api: JobCache, kubelet: Kubelet, konductor: AsyncKonductor) -> None:
        self.scenario = scenario
        self.faults: list[str] = []
        self._api = api
        self._kubelet = kubelet
        self._handle = (konductor.barrier if scenario.kind == "Barrier" else konductor.waitgroup)(scenario.name)
        self._oracle = Oracle(scenario)
        self._log: list[str] = []
        self._arrived_pods: set[str] = set()
        self._backs_off = scenario.backs_off

    async def play(self, slots: asyncio.Semaphore) -> None:
        try:
            async with slots:
                await self._create()
                await self._play_script()
                await self._finish()
        except (TimeoutError, AssertionError, KonductorError) as error:
            self._record([f"stuck: {error!r}"])
            self._log.append(yaml.safe_dump(self._api.states(self.scenario.name), default_flow_style=None, width=120))
            return
        with suppress(TimeoutError):
            await self._until(lambda: self.faults or not any(self._oracle.omissions(self._job, self._target)))
        self._log.append(f"  at the end, the resource has: {Observation.of(self._target['status'])}")
        if not self.faults:
            self._record(self._oracle.omissions(self._job, self._target))

    async def check(self) -> None:
        """Judge what Redis has, which the custom resource shows only later."""
        seen = await self._observe()
        await self._refresh_job()
        self._log.append(f"  Job: {_summary(self._job)} | {self.scenario.kind}: {seen}")
        self._record(self._oracle.violations(self._job, seen))

    def report(self) -> str:
        scenario = self.scenario
        return "\n".join(
            [
                f"===== {scenario.name}: KONDUCTOR_JOBS_SEED={scenario.seed}",
                yaml.safe_dump_all([scenario.target, scenario.job], default_flow_style=None, width=120),
                f"{scenario.shape}; {scenario.participants} of the {scenario.expected} arrivals are this Job's",
                f"on SIGTERM, a pod exits with {scenario.exit_code_on_term} {scenario.shutdown}",
                "script:",
                *(f"- {event}" for event in scenario.script),
                "seen:",
                *self._log,
            ]
        )

    # ---- the script

    async def _create(self) -> None:
        await self._api.create(self.scenario.target)
        await self._until(lambda: "phase" in self._target.get("status", {}))
        if self.scenario.kind == "WaitGroup":
            await self._handle.add(count=self.scenario.expected)
        await self._api.create(self._kubelet.bind(self.scenario.job))
        await self._settle()

    async def _play_script(self) -> None:
        is_settled = True
        for event in self.scenario.script:
            # Whether the Job would have counted a pod is unknown if it is deleted or suspended at the same time.
            if not is_settled and (event.action in JOB_ACTIONS or not self._running):
                await self._settle()
            while not self._running and not self._has_ended:
                await self._stop_terminating()
                await self._settle()
            if self._has_ended:
                break
            await self._apply(event)
            if is_settled := not event.with_next or event.action in JOB_ACTIONS:
                await self._settle()
        if not is_settled:
            await self._settle()

    async def _apply(self, event: Event) -> None:
        pod = self._running[event.pod % len(self._running)]
        if event.after_call and not await self._arrive(pod):
            return
        if event.action in JOB_ACTIONS:
            await self._interrupt_job(event.action)
        elif event.action is Action.FAIL:
            await self._exit(pod, event.exit_code)
        elif event.action is Action.SUCCEED:
            await self._succeed(pod)
        elif event.action is Action.SUCCEED_AND_VANISH:
            await self._succeed(pod)
            await self._remove_pod(pod, Action.DELETE_POD)
        else:
            await self._remove_pod(pod, event.action)

    async def _remove_pod(self, pod: Document, action: Action) -> None:
        self._log.append(f"{_name(pod)}: {action}")
        if action is Action.EVICT:
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": _name(pod)}}
            await self._api.request("POST", "Pod", f"{_name(pod)}/eviction", eviction)
        else:
            options = {"gracePeriodSeconds": 0} if action is Action.FORCE_DELETE_POD else None
            await self._api.request("DELETE", "Pod", _name(pod), options)
        await self._until(lambda: _uid(pod) not in map(_uid, self._running))

    async def _interrupt_job(self, action: Action) -> None:
        name = self.scenario.name
        self._log.append(f"{name}: {action}")
        if action is Action.SUSPEND:
            await self._api.request("PATCH", "Job", name, {"spec": {"suspend": True}})
            await self._settle()
            self._log.append(f"{name}: resume the Job")
            await self._api.request("PATCH", "Job", name, {"spec": {"suspend": False}})
        elif action is Action.EXCEED_DEADLINE:
            await self._api.request("PATCH", "Job", name, {"spec": {"activeDeadlineSeconds": 1}})
        else:
            self._oracle.before_deletion = self._job
            policy = "Background" if action is Action.DELETE_JOB else "Foreground"
            await self._api.request("DELETE", "Job", name, {"propagationPolicy": policy})
            await self._until(lambda: jobs.is_deleted(self._job))

    async def _finish(self) -> None:
        """Let all remaining pods succeed, until the Job has ended."""
        while not self._has_ended or self._terminating:
            if not self._running:
                await self._stop_terminating()
            for pod in self._running:
                await self._succeed(pod)
            await self._settle()

    async def _settle(self) -> None:
        """Wait until Kubernetes has reacted, judge that state, and do what the kubelet then has to do."""
        while True:
            await self._until(lambda: self._must_stop_promptly or jobs.is_settled(self._job, self._pods))
            if self._must_stop_promptly:
                await self._stop_terminating()
                continue
            await self._refresh_job()  # the watch of Jobs may be behind that of pods
            if not jobs.is_settled(self._job, self._pods):
                continue
            await self.check()
            for pod in self._pods:
                if pod["status"]["phase"] == "Pending" and jobs.is_active(pod):
                    await self._start(pod)
            if self.scenario.shutdown is Shutdown.LAST or not self._terminating:
                return
            await self._stop_terminating()

    # ---- the pods' programs

    async def _start(self, pod: Document) -> None:
        self._log.append(f"{_name(pod)}: start")
        if self.scenario.arrival is not Arrival.START or await self._arrive(pod):
            await self._kubelet.start(pod)

    async def _arrive(self, pod: Document) -> bool:
        """Make the pod's own arrival. If it is refused, the program ends with the exit code of the call."""
        code, messages = await self._kubelet.call(pod)
        self._log.append(f"{_name(pod)}: call, exit code {code}: {messages}")
        self._oracle.record_call(pod, acknowledged=code == 0)
        if code == 0:
            self._arrived_pods.add(_uid(pod))
            return True
        if _REFUSALS.get(code) != (await self._observe()).phase:
            self._record([f"call refused: exit code {code}: {messages}"])
        await self._exit(pod, code)
        return False

    async def _succeed(self, pod: Document) -> None:
        if not self._owes_call(pod) or await self._arrive(pod):
            await self._exit(pod, 0)

    async def _stop_terminating(self) -> None:
        for pod in self._terminating:
            # A program that is stopped before its koncli call does not claim success.
            is_unfinished = self._owes_call(pod) or pod["status"]["phase"] == "Pending"
            await self._exit(pod, TERMINATED if is_unfinished else self.scenario.exit_code_on_term)

    async def _exit(self, pod: Document, code: int) -> None:
        self._log.append(f"{_name(pod)}: exit with {code}{' on SIGTERM' * jobs.is_deleted(pod)}")
        ended = await self._kubelet.exit(pod, code, backs_off=self._backs_off)
        self._backs_off &= code == 0
        self._arrived_pods.discard(_uid(pod))  # a restarted container makes its call again
        if ended:
            self._oracle.record_exit(ended)
        else:
            await self._until(lambda: self._api.is_gone(pod))

    def _owes_call(self, pod: Document) -> bool:
        return self.scenario.arrival is Arrival.KONCLI and _uid(pod) not in self._arrived_pods

    # ---- the state

    @property
    def _job(self) -> Document:
        """The Job, or its last version. One that was deleted in the background has had no timestamp."""
        job = self._api.cached("Job", self.scenario.name)
        return job | {"metadata": {"deletionTimestamp": ""} | job["metadata"]} if self._api.is_gone(job) else job

    @property
    def _target(self) -> Document:
        return self._api.cached(self.scenario.kind, self.scenario.name)

    @property
    def _pods(self) -> list[Document]:
        return sorted(self._api.pods(self.scenario.name), key=lambda pod: jobs.index_of(pod) or 0)

    @property
    def _running(self) -> list[Document]:
        return [pod for pod in self._pods if jobs.is_active(pod) and pod["status"]["phase"] == "Running"]

    @property
    def _terminating(self) -> list[Document]:
        return [pod for pod in self._pods if jobs.is_terminating(pod)]

    @property
    def _must_stop_promptly(self) -> bool:
        return self.scenario.shutdown is Shutdown.PROMPT and bool(self._terminating)

    @property
    def _has_ended(self) -> bool:
        return jobs.is_decided(self._job) or jobs.is_deleted(self._job)

    async def _observe(self) -> Observation:
        return Observation.of((await self._handle.status()).to_dict())

    async def _refresh_job(self) -> None:
        if not await self._api.request("GET", "Job", self.scenario.name):
            await self._until(lambda: self._api.is_gone(self._job))

    async def _until(self, condition: Callable[[], object]) -> None:
        await self._api.until(self.scenario.name, condition, 2 * PATIENCE)

    def _record(self, faults: Iterable[str]) -> None:
        for fault in faults:
            if fault not in self.faults:
                self.faults.append(fault)
                self._log.append(f"  FAULT: {fault}")


def play(namespace: Namespace, scenarios: Sequence[Scenario]) -> list[Run]:
    with node(namespace.name), _connection(namespace) as connection, tempfile.TemporaryDirectory() as folder:
        return asyncio.run(_play(namespace.name, scenarios, connection, Path(folder)))


async def _play(namespace: str, scenarios: Sequence[Scenario], connection: dict[str, str], folder: Path) -> list[Run]:
    variables = {"KONDUCTOR_REDIS_URL": connection["redis-url"], "KONDUCTOR_REDIS_CA": connection.get("ca.crt", "")}
    settings = Settings.load({"namespace": namespace}, variables)
    async with (
        connect(folder) as session,
        (api := JobCache(session, namespace)).watching("Pod", "Job", "Barrier", "WaitGroup"),
        AsyncKonductor(settings=settings) as konductor,
    ):
        kubelet = Kubelet(api, namespace, connection, folder)
        runs = [Run(scenario, api, kubelet, konductor) for scenario in scenarios]
        slots = asyncio.Semaphore(CONCURRENCY)
        async with asyncio.TaskGroup() as tasks:
            for run in runs:
                tasks.create_task(run.play(slots))
        for run in runs:  # for what was counted or reported late
            if not run.faults:
                await run.check()
    return runs


@contextmanager
def _connection(namespace: Namespace) -> Iterator[dict[str, str]]:
    """Yield the namespace's connection Secret, with a forwarded port if this machine is outside the cluster."""
    until(lambda: namespace.there("secret/konductor-connection"), "it is connected", timeout=PATIENCE, interval=0.2)
    encoded = namespace.get("secret/konductor-connection")["data"]
    secret = {key: base64.b64decode(value).decode() for key, value in encoded.items()}
    url = urlsplit(secret["redis-url"])
    if _resolves(url.hostname):
        yield secret
        return
    with serving("--namespace", SYSTEM, "port-forward", "pod/konductor-redis-0", f":{url.port}") as address:
        forwarded = f"localhost:{address.rpartition(':')[2]}"
        yield secret | {"redis-url": secret["redis-url"].replace(f"{url.hostname}:{url.port}", forwarded)}


def _resolves(host: str) -> bool:
    try:
        socket.getaddrinfo(host, None)
    except socket.gaierror:
        return False
    return True


def _name(pod: Document) -> str:
    return pod["metadata"]["name"]


def _uid(pod: Document) -> str:
    return pod["metadata"]["uid"]


def _summary(job: Document) -> str:
    fields = ("active", "terminating", "succeeded", "failed", "completedIndexes", "failedIndexes")
    counts = {field: value for field in fields if (value := job.get("status", {}).get(field))}
    return " ".join([json.dumps(counts), *sorted(jobs.conditions(job)), *["deleted"] * jobs.is_deleted(job)])
