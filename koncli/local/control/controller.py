"""Does for each pod of a local run what Konductor's controller does for it in a cluster.

It holds the pod back while it has the scheduling gate, stops it if it loses a *lease* (a granted lock or permit), and
releases its leases when it has ended. It also *arrives* for the pod: it has the pod counted at its barriers and wait
groups. The *keeper* is the sidecar that renews a pod's leases.
"""

import asyncio
import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from koncli.local.control.arrivals import LocalArrivals
from koncli.local.control.bodies import pod_body
from konductor_core.conditions.wait_for import ended_waits
from konductor_core.errors import KonductorError, Unavailable, WaitTimeout
from konductor_core.flows.protocol.objects import resolve
from konductor_core.flows.reading import origins
from konductor_core.pods.annotations import ACQUIRER, LEASE_LOST
from konductor_core.rules.lifecycle import pods
from konductor_core.rules.lifecycle.decisions import stop_after_loss
from konductor_core.values.durations import to_text
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from konductor_webhook.injection.containers import VOLUME_NAME

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from koncli.local.control.objects import RunObjects
    from koncli.local.pods.pod import Pod
    from konductor_core import AsyncKonductor
    from konductor_core.values.origins import Origin

_POLL_S: Final = 0.25
"""Seconds between two checks of a pod, or of the state files that its keeper writes."""


class _FailedWait(NamedTuple):
    """Why a pod never passes its scheduling gate."""

    reason: str
    """The `status.reason` that the controller gives such a pod."""
    message: str


class LocalController:
    """Runs pods as a cluster with Konductor's controller does.

    `is_over` returns whether the run has been ended: errors of Redis are not reported then. With `keep`, the volumes of
    ended pods are not deleted.
    """

    def __init__(
        self,
        k: AsyncKonductor,
        objects: RunObjects,
        say: Callable[[str], None],
        is_over: Callable[[], bool],
        *,
        keep: bool,
    ) -> None:
        self._k = k
        self._objects = objects
        self._say = say
        self._is_over = is_over
        self._keep = keep
        self.arrivals = LocalArrivals(k, objects.namespaces, say, is_over)
        self.is_stopping = False
        """True once the runner deletes the remaining pods."""

    async def run(self, pod: Pod) -> None:
        """Schedule a pod, run it until it ends, and clean up after it."""
        pod.started = time.monotonic()
        await self._publish(pod)
        await self.arrivals.report([pod])
        await self._schedule(pod)
        if pod.waited:  # publish again, so that the history shows the `wait-for` conditions that it has waited for
            await self._publish(pod)
        lease_task = asyncio.create_task(self._watch_grants_once_acquired(pod))
        arrival_task = asyncio.create_task(self._watch_main_containers(pod))
        publish_task = asyncio.create_task(self._publish_start(pod))
        try:
            await pod.run()
        finally:
            pod.end_waits()
        lease_task.cancel()
        await arrival_task
        await publish_task  # or it could overwrite the pod's result, which `_clean_up` publishes, with an older state
        await self._clean_up(pod)

    async def _publish(self, pod: Pod) -> None:
        """Store the pod's *origin* in Redis: its workload, times and result, which explanations and histories show."""
        parsed = pods.Pod.of(pod_body(pod))
        parsed = replace(parsed, origin=self._completed(parsed.origin, pod))
        with suppress(Unavailable):  # without the origin, explanations guess the pod's Job
            # A pod has a name as a holder in its own namespace, and one in the namespace of its locks.
            for namespace, name in parsed.names.items():
                await self._k.driver.run(origins.publish(namespace, {name: parsed.origin_in(namespace)}))

    def _completed(self, origin: Origin, pod: Pod) -> Origin:
        """Return a pod's origin with what its status does not show: its waits for `wait-for`, and its deletion."""
        waited = list(pod.waited)
        if origin.ended_ms:  # the conditions that are still unmet show that the pod has only waited
            unmet_waits = ended_waits(pod.unmet, (), pod.identity.namespace, origin.ended_ms)
            waited += [wait._replace(is_met=False) for wait in unmet_waits]
        # Or an external Redis would show the pods that were stopped with the run as failures that need a repair.
        gone_ms = origin.ended_ms if pod.deleted and self.is_stopping else 0
        return origin._replace(waited=tuple(waited), gone_ms=gone_ms, is_local=True)

    async def _publish_start(self, pod: Pod) -> None:
        """Publish the pod when its app has started, and again when `early-release: ready` has released its leases."""
        if await pod.until(lambda: pod.app_started is not None):
            await self._publish(pod)
        if pod.spec.requested.releases_when_ready and await pod.until(lambda: pod.has_released):
            await self._publish(pod)

    async def _schedule(self, pod: Pod) -> None:
        """Hold back a pod that has the scheduling gate until its waits have ended; fail it if one never can."""
        if not pod.gated:
            return
        waiting = asyncio.create_task(self._wait(pod))
        stopping = asyncio.create_task(pod.until_stopping())
        await asyncio.wait({waiting, stopping}, return_when=asyncio.FIRST_COMPLETED)
        stopping.cancel()
        # Cancel until the task has ended, in case it swallows a cancellation.
        while not waiting.done():
            waiting.cancel()
            await asyncio.wait({waiting}, timeout=_POLL_S)
        pod.gated = False
        if waiting.cancelled():  # the pod is being deleted
            return
        if failed_wait := waiting.result():
            self._say(f"pod {pod.label} is never scheduled: {failed_wait.message}")
            pod.status_reason = failed_wait.reason
            await pod.fail(f"SchedulingGated: {failed_wait.message}")
        else:
            pod.is_scheduled = True

    async def _wait(self, pod: Pod) -> _FailedWait | None:
        """Wait for the pod's `wait-for` conditions, and then for each object that its scheduling gate waits for.

        Return None once the pod can be scheduled, or the reason why it never can.
        """
        timeout_ms = pod.spec.requested.conditions_timeout_ms
        # Or a short timeout could fail a pod whose conditions are met, or before it is known what the pod waits for.
        await pod.until_conditions_judged()
        try:
            async with asyncio.timeout(None if timeout_ms is None else timeout_ms / 1000):
                await pod.conditions_met.wait()
        except TimeoutError:
            awaited = pod.awaited or "its conditions"
            return _FailedWait("WaitTimedOut", f"has waited {to_text(timeout_ms or 0)} for {awaited}")
        # Wait under the pod's name, or `explain` would take this machine for the waiter.
        owner = Owner(pod.name, pod.identity.uid)
        k = self._k.in_namespace(pod.identity.namespace).as_pod(base=pod.name, owner=owner, shared=False)
        for wait in pod.scheduling_gate.waits:
            timeout = None if wait.timeout_ms is None else wait.timeout_ms / 1000
            try:
                holder = {"holder": pod.name} if wait.kind is Kind.BARRIER else {}
                # For a keyed object, the pod's `run` annotation is the default key.
                ref = await k.driver.run(resolve(wait.ref(k.namespace), pod.spec.requested.run))
                handle = getattr(k, wait.kind.key)(ref.name, key=ref.key or None)  # such as `k.barrier(name)`
                await handle.wait(timeout, **holder)
            except KonductorError as error:
                return _FailedWait("WaitTimedOut" if isinstance(error, WaitTimeout) else "WaitFailed", error.message)
        return None

    async def _watch_main_containers(self, pod: Pod) -> None:
        """Arrive for a pod once its main containers (annotation `main-container`) succeed, even if others run on."""
        main_states = [pod.containers.get(name) for name in pod.spec.requested.main_containers]
        if main_states and await pod.until(lambda: all(state and state.succeeded for state in main_states)):
            await self.arrivals.report([pod])

    async def _watch_grants_once_acquired(self, pod: Pod) -> None:
        """Watch a pod's leases from when it can have any, so that hundreds of queued pods cost nothing."""
        acquirer = pod.containers.get(ACQUIRER)
        if acquirer and not pod.spec.requested.api:
            await pod.until(lambda: acquirer.succeeded)
        await self._watch_grants(pod)

    async def _watch_grants(self, pod: Pod) -> None:
        """When the pod has lost a lease, delete it or signal its containers, as `on-lost` says."""
        if pod.spec.requested.on_lost == "continue":
            return
        lost = await _until_grant_lost(pod)
        if pods.Pod.of(pod_body(pod)).lease_use.has_released:  # it needs its leases no more
            return
        pod.stop_mark = pod.stop_mark or LEASE_LOST
        # `stop_after_loss` returns the decision to delete the pod, or None while a signal is enough. It is asked again
        # below, because the answer depends on the state of the pod's containers.
        if not stop_after_loss(pods.Pod.of(pod_body(pod))):
            # In a cluster, the keeper sends this signal. Local containers cannot signal each other.
            self._say(f"pod {pod.label} has lost {lost}: its containers get TERM")
            pod.terminate()
        while not (stop := stop_after_loss(pods.Pod.of(pod_body(pod)))):  # noqa: ASYNC110 - its keeper may end first
            await asyncio.sleep(_POLL_S)
        self._say(f"pod {pod.label} has lost {lost}: it is deleted")
        await pod.evict(stop)

    async def _clean_up(self, pod: Pod) -> None:
        """Release the leases of a pod that has ended, arrive for it, and delete its volumes."""
        try:
            for line in await asyncio.to_thread(self._objects.release, pod.identity.uid):
                self._say(f"{line} (pod {pod.label} has ended)")
        except KonductorError as error:
            if not self._is_over():
                self._say(f"the leases of pod {pod.label} could not be released: {error}")
        else:
            await self._publish(pod)
        await self.arrivals.report([pod])
        if not self._keep:
            await asyncio.to_thread(pod.remove_volumes)


async def _until_grant_lost(pod: Pod) -> str:
    """Wait until the pod's keeper marks a lease as lost, and return the name of that lease."""
    while True:
        await asyncio.sleep(_POLL_S)
        folder = pod.shared(VOLUME_NAME)
        if folder is not None:
            lost = await asyncio.to_thread(_lost_grant, folder)
            if lost:
                return lost


def _lost_grant(folder: Path) -> str:
    """Return a lease that the pod's keeper has marked as lost, such as `semaphore-load`; empty if there is none.

    `folder` is the volume that the keeper shares with the app. It has a file `state` for each lease.
    """
    grants = folder / "grants"
    for state_file in sorted(grants.rglob("state")):
        if state_file.read_text(encoding="utf-8").strip() == "lost":
            return str(state_file.parent.relative_to(grants))
    return ""
