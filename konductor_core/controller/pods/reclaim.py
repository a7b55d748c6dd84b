"""Releases the leases of ended pods.

A lease records the uid of its pod. A pod that has ended, was deleted, or was replaced by another of the same name holds
nothing, once its keeper has stopped. Leases that are held outside pods are not touched.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.pods.holdings import Holding, Holdings, is_complete
from konductor_core.controller.watches.view import Pod
from konductor_core.controller.work_queue import WorkQueue
from konductor_core.errors import Unavailable
from konductor_core.flows import presence, upkeep
from konductor_core.kube_client import ApiUnavailable
from konductor_core.models import PermitStatus

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.observability.faults import Faults
    from konductor_core.controller.watches.view import View
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["Reclaim"]

log = logging.getLogger(__name__)

SWEEP_INTERVAL: Final = 15.0
"""Seconds between checks of everything that is held, for changes without an event."""
SETTLE: Final = 1.0
"""Seconds for which leases of unknown pods are collected, since checking them lists all pods."""
ASKED_AGAIN: Final = 20
"""Pods without a watch of which the API is asked again in one check, in turn. Others have to wait for their TTL."""
LONGEST_SPACING: Final = 15.0
"""Seconds between calls of the API for a name that holders outside the watched pods use again and again."""
ALL_HOLDERS: Final = 20_000
"""Holders of one object that a check reads. Other snapshots have fewer."""


class Reclaim:
    """Ends the leases and queued requests of ended pods. `note` must be called with every snapshot."""

    def __init__(
        self,
        view: View,
        api: KubernetesClient,
        store: Store,
        faults: Faults,
        *,
        sweep_interval: float = SWEEP_INTERVAL,
    ) -> None:
        self._view = view
        self._api = api
        self._store = store
        self._faults = faults
        self._sweep_interval = sweep_interval
        self._holdings = Holdings(view.is_shared)
        self._seen_alive: set[Holding] = set()
        self._unwatched: dict[ObjectRef, str] = {}
        """Pods that are not in the view: the uid that the API had for each when it was asked, the latest last."""
        self._incomplete: set[ObjectRef] = set()
        self._wanted = asyncio.Event()
        self._queue: WorkQueue[ObjectRef] = WorkQueue(
            self._work,
            workers=4,
            longest_spacing=LONGEST_SPACING,
            group=attrgetter("namespace"),
            outages=(Unavailable, ApiUnavailable),
        )
        self._holdings.pods = {pod.uid: pod.key for pod in view.pods.items.values()}
        view.pods.listeners.append(self._pod_changed)

    async def run(self) -> None:
        """Reclaim until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._queue.run())
            while True:
                try:
                    await self._sweep()
                except (Unavailable, ApiUnavailable) as error:
                    log.warning(
                        "cannot check the leases of ended pods: %s; retrying in %g s", error, self._sweep_interval
                    )
                with suppress(TimeoutError):
                    async with asyncio.timeout(self._sweep_interval):
                        await self._wanted.wait()
                        await asyncio.sleep(SETTLE)
                self._wanted.clear()

    def note(self, key: ObjectRef, status: Status | None) -> None:
        """Apply a snapshot of an object, or None if it was deleted."""
        new, ended = self._holdings.update(key, status)
        self._seen_alive -= ended
        if isinstance(status, PermitStatus) and not is_complete(status):
            self._incomplete.add(key)
        else:
            self._incomplete.discard(key)
        for each in new:
            if each.is_nameless:
                self._wanted.set()
            elif each.pod.name and not self._is_alive(each):
                self._queue.add(each.pod)  # it has ended, or is not watched, or there is none
            elif not each.uid and each.token:
                self._seen_alive.add(each)

    def _pod_changed(self, key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        if after is not None:
            self._holdings.pods[after.uid] = key
        replaced = before is not None and after is not None and before.uid != after.uid
        if (after is None or after.ended or replaced) and self._holdings.of(key):
            self._queue.add(key)

    def _is_alive(self, holding: Holding) -> bool:
        """Tell if the holding's pod runs, as far as is known; without a uid, any pod of its name."""
        pod = self._view.pod(holding.pod)
        if pod is not None:
            return not pod.ended and holding.uid in {"", pod.uid}
        uid = self._unwatched.get(holding.pod)
        return uid is not None and holding.uid in {"", uid}

    def _is_suspect(self, holding: Holding) -> bool:
        """Tell if the API must be asked again for the pod.

        Without a uid the pod's name is a guess, and counts only if such a pod was seen.
        """
        return not self._is_alive(holding) and bool(holding.uid or holding in self._seen_alive)

    async def _sweep(self) -> None:
        """Check everything that is held."""
        for key in tuple(self._incomplete):
            async with self._faults.contained(key.namespace, f"cannot read the holders of {key.id}"):
                self.note(key, await self._store.read(key, holders=ALL_HOLDERS))
        nameless = []
        for each in self._holdings:
            if each.is_nameless:
                nameless.append(each)
            elif each.pod.name and self._is_suspect(each):
                self._queue.add(each.pod)
        for pod in tuple(islice(self._unwatched, ASKED_AGAIN)):
            self._queue.add(pod)
        if nameless:
            await self._end_nameless(nameless)
        known = {pod.uid for pod in self._view.pods.items.values()} | {each.uid for each in self._holdings}
        self._holdings.pods = {uid: pod for uid, pod in self._holdings.pods.items() if uid in known}

    async def _end_nameless(self, leases: list[Holding]) -> None:
        """End those leases whose pod's uid no running pod of the cluster has."""
        pods = await self._api.list("Pod", Pod.of)
        alive = {pod.uid: pod.key for pod in pods if not pod.ended}
        self._holdings.pods |= {each.uid: alive[each.uid] for each in leases if each.uid in alive}
        for each in leases:
            async with self._faults.contained(each.key.namespace, f"cannot release a lease of {each.key.id}"):
                if each.uid not in alive:
                    await self._end_lease(each)
                elif each in self._holdings:  # now its name is known
                    self.note(each.key, await self._store.read(each.key, holders=ALL_HOLDERS))

    async def _work(self, name: ObjectRef) -> float | None:
        """End what earlier pods of this name still hold. If one of them still works, return when to look again."""
        held = self._holdings.of(name)
        self._unwatched.pop(name, None)
        if not held:
            self._queue.forget(name)
            return None
        pod = self._view.pod(name)
        if pod is None or not pod.ended or any(each.request or each.uid != pod.uid for each in held):
            body = await self._api.get(name)  # else all is of a pod that has ended, and no pod starts again
            pod = None if body is None else Pod.of(body)
        if pod is not None and not pod.ended and self._view.pod(name) is None:
            self._unwatched[name] = pod.uid
            self._seen_alive |= {each for each in held if not each.uid and each.token}
        later = []
        for each in held:
            if each.request:
                await self._end_wait(each, pod)
            elif self._is_over(each, pod):
                later.append(await self._end_lease(each, pod))
        return min(filter(None, later), default=None)

    def _is_over(self, lease: Holding, pod: Pod | None) -> bool:
        """Tell if the pod of a lease has ended. `pod` is the one that has its name now."""
        if pod is None or pod.ended:
            return bool(lease.uid) or lease in self._seen_alive
        if lease.uid in {"", pod.uid}:
            return False
        return not lease.is_shared_name

    async def _end_lease(self, lease: Holding, pod: Pod | None = None) -> float:
        """End a lease, unless its keeper still runs. Return the seconds after which to look again then.

        Only a kubelet knows that containers have stopped. A deletion by force, and the end of the pods of a lost node,
        are decided without it.
        """
        has_stopped = pod is not None and pod.uid == lease.uid and not pod.containers.keeper_runs
        if lease.uid and not has_stopped:
            left = await self._store.run(presence.lives_for(lease.key.namespace, lease.uid))
            if left:
                await self._store.run(presence.note_gone(lease.key.namespace, lease.uid))
                return min(left, presence.LINGER / 1000)
        if await self._store.run(upkeep.reclaim(keys_of(lease.key), lease.holder, lease.token, lease.uid)):
            log.info("%s: released the lease of %s, because its pod has ended", lease.key, lease.holder)
        return 0.0

    async def _end_wait(self, wait: Holding, pod: Pod | None) -> None:
        uid = await self._store.run(upkeep.waiter_uid(wait.key.namespace, wait.request))
        if uid and self._holdings.is_at(wait, uid) and self._is_over(replace(wait, uid=uid), pod):
            await self._store.run(upkeep.abandon(keys_of(wait.key), wait.holder, wait.request))
