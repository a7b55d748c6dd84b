"""Runs the controller's parts for pods in a local run, on an API in memory.

Other runs and a cluster may share an external Redis. So a local run restores, claims and mirrors nothing, and acts only
on what is its own:

- It is an *installation* with an ID of its own, so it releases only the *leases* (locks and permits) of its own pods.
- It renews and ends only the *holds* (locks of `hold-until`) that its pods name.
- It evaluates no Gate that a custom resource owns, or that the run must not change.

A *snapshot* (`status`) is the state of an object, such as a Mutex, as read from Redis.
"""

import asyncio
import logging
import uuid
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final, override

from koncli.local.control.follower import ObjectFollower
from koncli.local.control.kubelet import Kubelet
from koncli.local.control.memory_api import MemoryApi
from koncli.local.control.output import Output, PrintedLatches
from koncli.local.workloads.endings import stands_for_run
from konductor_core.conditions.evaluate import GATES_FROM
from konductor_core.conditions.observed_states import NO_ENDPOINTS, ObservedState, service_state
from konductor_core.conditions.wait_for import has_changed
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.objects.gates import GateController
from konductor_core.controller.observability.faults import ErrorReporter, keep_running
from konductor_core.controller.observability.stalls import StallDetector
from konductor_core.controller.pods.parts import PodParts
from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace, Pod
from konductor_core.controller.work_queue import collected_queues
from konductor_core.errors import Unavailable, Unreadable
from konductor_core.flows import holds
from konductor_core.models.gate import STATES
from konductor_core.values.guests import SHARED_WITH
from konductor_core.values.identity import ObjectRef
from konductor_core.values.installation import ID_NAMESPACE
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterable

    from koncli.local.control.memory_api import Body
    from koncli.local.control.objects import RunObjects
    from koncli.local.manifests.documents import Documents
    from koncli.local.pipeline import LocalCluster
    from koncli.local.pods.pod import Pod as RunningPod
    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.models import Event, Status
    from konductor_core.settings.config import Settings

_QUIET_CHECKS: Final = 3
"""How often in a row all work must be found done. A task may be between two queues at one check."""
_CHECK_PAUSE_S: Final = 0.002
_HOPELESS_PAUSE_S: Final = 0.05
_START_TIMEOUT_S: Final = 5.0
_CANCEL_TIMEOUT_S: Final = 2.0
_REMEDY: Final = "open the gate with koncli gate open, or leave this condition out of local runs"


class _Store(RedisStore):
    @override
    async def is_marked(self, namespace: str) -> bool:
        return True  # a local run sets no marker, and no part must wait for a restore


class _LogHandler(logging.Handler):
    """Prints the parts' warnings. The parts would retry a bug or damaged data for ever, so those set `error`."""

    def __init__(self, say: Callable[[str], None]) -> None:
        super().__init__(logging.WARNING)
        self._say = say
        self.error: asyncio.Future[BaseException] = asyncio.get_running_loop().create_future()

    @override
    def emit(self, record: logging.LogRecord) -> None:
        errors = [argument for argument in record.args or () if isinstance(argument, Unreadable)]
        error = record.exc_info[1] if record.exc_info else next(iter(errors), None)
        if error is None:
            self._say(record.getMessage())
        elif not self.error.done():
            self.error.set_result(error)


class LocalController:
    """The controller of one run. With `keep`, the volumes of ended pods are not deleted."""

    def __init__(
        self, settings: Settings, documents: Documents, objects: RunObjects, say: Callable[[str], None], *, keep: bool
    ) -> None:
        self._documents = documents
        self._objects = objects
        self._log = _LogHandler(say)
        self._output = output = Output(documents.namespaces, say)
        self._api = api = MemoryApi()
        self._cache = cache = ClusterCache()
        self._store = store = _Store(settings, documents.followed_namespaces)
        self._add_namespaces()
        api.pod_handlers.append(self._pod_changed)
        self.kubelet = Kubelet(api, output, keep=keep)
        with collected_queues() as self._queues:
            self._parts = parts = PodParts(
                cache,
                api,
                store,
                output,
                error_reporter=ErrorReporter(output, None),
                blocked=PrintedLatches(cache, store, output),
                stalls=StallDetector(),
            )
            self._gates = GateController(cache, store, parts.state_reader, add=lambda _: None, recorder=output)
        self._follower = ObjectFollower(cache, store, parts, self._observe)
        self._own_holds: set[tuple[str, str]] = set()
        """The namespace and the holder name of each hold that a pod of the run names."""
        self._labels_by_end: dict[str, str] = {}
        """The name of each pod in the output, by the words with which a lock's history gives the pod's end."""
        self._judged = asyncio.Event()

        parts.arrivals.is_local = parts.pod_origins.is_local = True
        parts.arrivals.on_arrival = output.say_arrival
        parts.holds.is_own = lambda hold: (hold.namespace, hold.holder) in self._own_holds
        parts.state_reader.substitute = self._unknown_state
        parts.history.event_handlers.append(self._say_reclaimed)
        parts.conditions.on_judged = self._note_unmet
        dated_runs = {job.uid: job.dated_run for job in documents.jobs}
        parts.conditions.ignore_schedules(lambda uid, run: stands_for_run(dated_runs[uid], run))

    def _add_namespaces(self) -> None:
        """Put the namespaces into the cache. One that the manifests do not declare is shared with all others."""
        names, declared = self._store.namespaces, self._documents.namespaces.declared
        for name in {*names, ID_NAMESPACE}:
            guests = declared[name].shared_with if name in declared else ",".join(names)
            metadata = {"name": name, "uid": str(uuid.uuid4()), "annotations": {SHARED_WITH: guests, GATES_FROM: "*"}}
            self._cache.namespaces.put(name, Namespace.of({"metadata": metadata}))

    @asynccontextmanager
    async def running(self, cluster: LocalCluster) -> AsyncIterator[None]:
        """Run the parts during the block."""
        self.kubelet.apply(cluster)
        parts = self._parts
        runs = [part.run for part in (*parts.of_every_replica, *parts.of_leader, self._gates, self._follower)]
        runs += [parts.attempt_cache.run, parts.heartbeat.run, parts.lease_guard.run]
        runs += [
            parts.scheduling_gates.run_without_redis,
            self._let_pods_start,
            lambda: self._end_when_hopeless(cluster),
        ]
        logger = logging.getLogger("konductor_core.controller")
        logger.addHandler(self._log)
        async with self._store:
            tasks = [asyncio.create_task(keep_running(run, "a part of the controller")) for run in runs]
            try:
                yield
            finally:
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks, timeout=_CANCEL_TIMEOUT_S)
                logger.removeHandler(self._log)

    async def _let_pods_start(self) -> None:
        """Let containers start once the first pods are judged, and the barriers know who is going to arrive.

        Each start of a process blocks the event loop. A Job could reach its deadline before it is known what its pod
        waits for.
        """
        try:
            await self.settle(_START_TIMEOUT_S)
        finally:  # an error ends the run, which must then be able to stop its pods
            self.kubelet.may_start.set()

    async def raise_error(self) -> None:
        """Wait for an error that no retry repairs, and raise it."""
        raise await asyncio.shield(self._log.error)

    async def settle(self, timeout_s: float) -> None:
        """Do now what the parts have put off, such as the arrival of the last pod. Give up after the timeout."""
        with suppress(TimeoutError, Unavailable):
            async with asyncio.timeout(timeout_s):
                await self._flush()
                await self._follower.read_all()
                await self._flush()

    async def end(self, stopped_pods: Iterable[RunningPod], timeout_s: float) -> None:
        """Leave nothing of the run in effect in Redis. Call this once all pods have ended."""
        # Or an external Redis would show the pods that were stopped with the run as failures that need a repair.
        for pod in stopped_pods:
            self._cache.pods.put(ObjectRef("Pod", pod.spec.namespace, pod.name), None)
        await self.settle(timeout_s)
        with suppress(TimeoutError, Unavailable):  # without Redis, the holds expire by their TTL
            async with asyncio.timeout(timeout_s):
                await self._end_holds()
                await self._parts.heartbeat.end_unneeded()
                await self._follower.read_all()

    async def _flush(self) -> None:
        quiet_checks = 0
        while quiet_checks < _QUIET_CHECKS:
            await asyncio.sleep(_CHECK_PAUSE_S)
            busy_queues = [queue for queue in self._queues if queue.flush()]
            quiet_checks = 0 if busy_queues or self._api.is_delivering else quiet_checks + 1

    async def _end_holds(self) -> None:
        """End the holds of the run whose Job or barrier has not ended them."""
        for namespace in {namespace for namespace, _ in self._own_holds}:
            listed: dict[str, holds.TendedHold] = {}
            await self._store.run(holds.list_holds(namespace, listed))
            for hold in listed.values():
                if (namespace, hold.holder) in self._own_holds:
                    await self._store.run(holds.renew(hold))
                    await self._store.run(holds.conclude(hold, "Unknown"))

    def _pod_changed(self, key: ObjectRef, body: Body) -> None:
        pod = Pod.of(body)
        if pod.hold:
            self._own_holds.add((pod.lock_namespace, pod.hold))
        self._labels_by_end[f"pod {pod.uid} has ended"] = self.kubelet.pods[key].label
        self._cache.pods.put(key, pod)

    def _observe(self, ref: ObjectRef, status: Status | None) -> None:
        """Pass the snapshot of an object or a key to the parts, and to the output."""
        self._parts.note(ref, status)
        if ref.key:
            return
        may_evaluate = ref not in self._objects.existing and ref.namespace in self._documents.namespaces.names
        # The owner is "cli" if no custom resource owns the object. With None, a Gate is not evaluated.
        self._gates.note(ref, status if may_evaluate and status and status.owner == "cli" else None)
        if status:
            self._objects.note(status)

    def _unknown_state(self, target: ObjectRef) -> ObservedState | None:
        """Return the state of an object that only a cluster could judge, and None for any other."""
        if target.kind not in STATES:
            return ObservedState("a local run cannot judge its kind", remedy=_REMEDY)
        service = self._api.objects.get(target) if target.kind == "Service" else None
        if service and service_state(service) == NO_ENDPOINTS and not KubeObject(service).spec.get("selector"):
            return ObservedState("a local run cannot judge a Service without a selector", remedy=_REMEDY)
        return None

    def _note_unmet(self, key: ObjectRef, unmet: list[Unmet]) -> None:
        """Give a pod the conditions of its `wait-for` that are not met, and print them if they are new."""
        pod = self.kubelet.pods[key]
        is_news = has_changed(pod.unmet, unmet)
        pod.unmet = unmet
        if unmet and is_news:
            self._output.say(f"pod {pod.label} waits for {pod.awaited}")
        self._judged.set()

    async def _end_when_hopeless(self, cluster: LocalCluster) -> None:
        """Check whether the run can still complete, once for all pods that are judged at about the same time."""
        while await self._judged.wait():
            await asyncio.sleep(_HOPELESS_PAUSE_S)
            self._judged.clear()
            cluster.end_if_hopeless()

    def _say_reclaimed(self, ref: ObjectRef, event: Event) -> None:
        if label := self._labels_by_end.get(event.detail or ""):
            lock = self._documents.namespaces.label(ref._replace(key=event.key or ""))
            self._output.say(f"{lock}: released what {event.holder} still held (pod {label} has ended)")
