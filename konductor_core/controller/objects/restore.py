"""Restoring data that Redis has lost, from the statuses of the custom resources.

Each namespace has a marker in Redis. A missing marker means that Redis has lost the namespace. Until an object is back,
its holders keep renewing their leases, and its waiters keep asking. A status is slightly behind Redis: changes just
before the loss are lost, and so are entries that its lists were too short for. The condition `Ready` reports that.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from typing import TYPE_CHECKING, Any, Final

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.watches.view import moment_ms
from konductor_core.errors import InvalidInput, Unavailable
from konductor_core.flows.acquisition.conflicts import Newest
from konductor_core.flows.maintenance import restore as recovery
from konductor_core.flows.maintenance import upkeep
from konductor_core.flows.maintenance.restore import (
    RecoveredBarrier,
    RecoveredGate,
    RecoveredLease,
    RecoveredPermits,
    RecoveredWaitGroup,
)
from konductor_core.models import BarrierSpec, Check, GateSpec, LockSpec, Pause, SemaphoreSpec, WaitGroupSpec
from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_core.values.durations import DEFAULT_TTL, to_ms, to_text
from konductor_core.values.members import member_name
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.controller.datastore.store import Store
    from konductor_core.controller.observability.faults import Faults
    from konductor_core.controller.watches.view import Resource, View
    from konductor_core.flows.maintenance.restore import RecoveredState
    from konductor_core.models import Spec
    from konductor_core.values.identity import ObjectRef

__all__ = ["Restore", "recover"]

log = logging.getLogger(__name__)

INTERVAL: Final = 2.0
"""Seconds between checks of the markers: well below the time for which holders try to renew."""
CLEAN_UP_EVERY: Final = 15
"""Checks of the markers between two checks for deleted namespaces."""

_USES: Final = ("holdersTotal", "waiting", "listening")


class Restore:
    """Checks the markers and restores lost namespaces.

    `degraded` is called with an object that could not be restored completely, and the reason. `add` makes an object due
    in the work queue. `restored` is called with a namespace after its objects are back.
    """

    def __init__(
        self,
        view: View,
        store: Store,
        faults: Faults,
        *,
        degraded: Callable[[ObjectRef, str], None],
        add: Callable[[ObjectRef], None],
        restored: Callable[[str], None],
    ) -> None:
        self._view = view
        self._store = store
        self._faults = faults
        self._degraded = degraded
        self._add = add
        self._restored = restored
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    async def run(self) -> None:
        """Check the markers until cancelled."""
        checks = 0
        while True:
            try:
                if self._view.synced:
                    used = self._view.namespaces_in_use(ENABLED_LABEL)
                    for namespace in () if await self._store.are_marked(used) else used:
                        async with self._faults.contained(namespace, "cannot restore the objects"):
                            await self.restore(namespace)
                    if checks % CLEAN_UP_EVERY == 0:
                        await self._clean_up()
                    checks += 1
            except Unavailable as error:
                log.debug("cannot check the markers: %s", error)
            await asyncio.sleep(INTERVAL)

    async def restore(self, namespace: str) -> None:
        """Restore the missing objects of a namespace without a marker, then set the marker.

        The marker comes last, so that it proves that the namespace is complete. If the controller dies before that, the
        next one restores again.
        """
        if await self._store.run(upkeep.is_marked(namespace)):
            return
        async with self._locks[namespace]:
            if await self._store.run(upkeep.is_marked(namespace)):
                return
            resources = [each for key, each in self._view.resources.items.items() if key.namespace == namespace]
            count = 0
            for resource in resources:
                count += await self._restore_object(resource)
            await self._store.run(upkeep.mark(self._store.system, namespace))
        if count:
            log.warning("%s: Redis had lost this namespace; restored %d of its objects", namespace, count)
            self._restored(namespace)
        for resource in resources:
            self._add(resource.key)

    async def _restore_object(self, resource: Resource) -> bool:
        """Restore one object; return False if it exists or if its status says nothing about it."""
        try:
            spec = resource.checked_spec()
        except InvalidInput:
            return False  # reported when the spec is applied
        owner = "cli" if resource.is_mirror else resource.owner
        if spec.keyed:
            await self._restore_keys(resource, spec, owner)
            state, losses = recover_keyed(resource.status, spec)
        else:
            state, losses = recover(resource.status, spec)
        if state is None:
            return False
        if not await self._store.run(recovery.restore(keys_of(resource.key), spec, resource.own_labels, owner, state)):
            return False
        if losses:
            log.warning("%s: restored, but %s", resource.key, losses)
            self._degraded(resource.key, f"Redis had lost it, and {losses}")
        return True

    async def _restore_keys(self, resource: Resource, spec: Spec, owner: str) -> None:
        """Restore the keys that the status of a keyed object lists, the newest last.

        The object itself comes after them. Until then, nothing is granted, and the holders that are back renew.
        """
        for row in reversed(resource.status.get("keys") or []):
            state, losses = recover(row, spec)
            ref = resource.key._replace(key=row["key"])
            if losses:
                log.warning("%s: restored, but %s", ref, losses)
            if state is not None:
                within = resource.status["epoch"]
                flow = recovery.restore(keys_of(ref), spec, resource.own_labels, owner, state, within=within)
                await self._store.run(flow)

    async def _clean_up(self) -> None:
        """Remove the markers of deleted namespaces once they have no objects."""
        system = self._store.system
        for namespace in await self._store.run(upkeep.marked(system)):
            if namespace in self._view.namespaces.items:
                continue
            async with self._faults.contained(namespace, "cannot remove the marker"):
                if not await self._store.objects(namespace):
                    await self._store.run(upkeep.unmark(system, namespace))
                    self._locks.pop(namespace, None)


# --------------------------------------------------------------------------------- what a status says about an object


def recover(status: Mapping[str, Any], spec: Spec) -> tuple[RecoveredState | None, str]:
    """Return the state that can be restored from a status, or None, and a phrase about what is lost, or empty text."""
    if not status.get("epoch") or not status.get("createdAt"):
        return None, ""
    if isinstance(spec, SemaphoreSpec | LockSpec):
        return _permits(status, spec)
    if isinstance(spec, WaitGroupSpec):
        return _waitgroup(status)
    if isinstance(spec, GateSpec):
        return _gate(status), ""
    if isinstance(spec, BarrierSpec) and spec.cyclic == ("cycle" in status):
        return _barrier(status)
    return None, ""  # a barrier whose `cyclic` has changed starts a new epoch


def recover_keyed(status: Mapping[str, Any], spec: Spec) -> tuple[RecoveredState | None, str]:
    """Return what `recover` does, for a keyed object without its keys.

    If permits of some keys are held by holders that the status does not list, the object must grant nothing until their
    leases have ended.
    """
    if not status.get("epoch") or not status.get("createdAt"):
        return None, ""
    epoch, created_ms, keys = status["epoch"], moment_ms(status["createdAt"]), status.get("keys") or []
    if isinstance(spec, SemaphoreSpec | LockSpec):
        listed = sum(any(map(row.get, _USES)) or _pause(row, row["key"]) is not None for row in keys)
        missing, pause_ms, losses = int(status.get("keysBusy", 0)) - listed, 0, ""
        if missing > 0:
            pause_ms = to_ms(status.get("longestTTL", spec.ttl_ms / 1000))
            losses = (
                f"its status did not list {missing} of {missing + listed} keys in use: it grants nothing for "
                f"{to_text(pause_ms)}, the longest TTL of their leases"
            )
        return RecoveredPermits(epoch, created_ms, pause_ms=pause_ms, pause=_pause(status, "")), losses
    missing = int(status.get("keysTotal", 0)) - len(keys)
    losses = f"{missing} of its {missing + len(keys)} keys, which its status did not list, are lost"
    state: RecoveredState = RecoveredBarrier(epoch, created_ms, "Waiting")
    if isinstance(spec, WaitGroupSpec):
        state = RecoveredWaitGroup(epoch, created_ms, round=1, added=0, anonymous=0)
    elif isinstance(spec, GateSpec):
        state = RecoveredGate(epoch, created_ms, "Waiting")
    return state, losses if missing > 0 else ""


def _permits(status: Mapping[str, Any], spec: SemaphoreSpec | LockSpec) -> tuple[RecoveredPermits, str]:
    leases = tuple(
        RecoveredLease(
            holder=each["holder"],
            token=int(each["token"]),
            permits=int(each["permits"]),
            since_ms=moment_ms(each["since"]),
            ttl_ms=to_ms(each["ttl"]) if "ttl" in each else spec.ttl_ms,
            pod=Owner(each.get("pod", ""), within=each.get("within", "")).place,
            uid=each.get("uid", ""),
            node=each.get("node", ""),
            client=each.get("client", ""),
            is_hold=each.get("hold", False),
            members=tuple(map(_member, each.get("members") or [])),
            slots=tuple(each.get("slots") or ()),
        )
        for each in status.get("holders") or []
    )
    missing = int(status.get("holdersTotal", 0)) - len(leases)
    losses = f"{missing} of its {missing + len(leases)} leases, which its status did not list, have ended"
    pause_ms = 0
    if missing > 0 and isinstance(spec, SemaphoreSpec) and spec.slots:
        pause_ms = max(spec.ttl_ms, *(lease.ttl_ms for lease in leases), 0) or DEFAULT_TTL
        losses += f": their slots are not known, so it is paused for {to_text(pause_ms)}"
    stops = next((str(int(each["token"])) for each in status.get("holders") or [] if "supersededBy" in each), "")
    state = RecoveredPermits(
        status["epoch"],
        moment_ms(status["createdAt"]),
        leases,
        done_ms=_moment(status, "doneAt"),
        executor=status.get("completedBy", ""),
        result=status.get("result", ""),
        pause_ms=pause_ms,
        pause=_pause(status, status.get("key", "")),
        newest=str(Newest(_moment(status, "newestAt"), status.get("newestUid", ""), stops, status.get("newest", ""))),
    )
    return state, losses if missing > 0 else ""


def _pause(status: Mapping[str, Any], key: str) -> Pause | None:
    """Return the pause of a key, or with an empty key that of the whole object."""
    for pause in status.get("pauses") or []:
        if pause.get("key", "") == key:
            since_ms, until_ms = _moment(pause, "since"), _moment(pause, "until") or None
            return Pause(reason=pause.get("reason", ""), by=pause.get("by", ""), since_ms=since_ms, until_ms=until_ms)
    return None


def _member(member: Mapping[str, str]) -> str:
    return member_name(Owner(*(member.get(name, "") for name in ("pod", "uid", "node"))), member.get("client", ""))


def _named(status: Mapping[str, Any], field: str) -> tuple[tuple[str, int, str], ...]:
    return tuple((each["id"], moment_ms(each["at"]), each.get("name", "")) for each in status.get(field) or [])


def _moment(status: Mapping[str, Any], field: str) -> int:
    return moment_ms(status[field]) if field in status else 0


def _waitgroup(status: Mapping[str, Any]) -> tuple[RecoveredWaitGroup, str]:
    members, finished = _named(status, "members"), _named(status, "finished")
    state = RecoveredWaitGroup(
        epoch=status["epoch"],
        created_ms=moment_ms(status["createdAt"]),
        round=int(status["round"]),
        added=int(status["added"]),
        anonymous=int(status["anonymous"]),
        done_ms=_moment(status, "doneAt"),
        members=members,
        finished=finished,
        failed_ms=_moment(status, "failedAt"),
        reason=status.get("reason", ""),
        reopened_ms=_moment(status, "reopenedAt"),
    )
    losses = []
    missing = int(status.get("membersTotal", 0)) - len(members)
    if missing > 0:
        losses.append(f"{missing} of its {missing + len(members)} members, which its status did not list, are lost")
    if status.get("finishedTotal", 0) > len(finished):
        losses.append("the names of the finished members are lost")
    return state, " and ".join(losses)


def _barrier(status: Mapping[str, Any]) -> tuple[RecoveredBarrier, str]:
    arrivals = _named(status, "arrivals")
    decided = status.get("failedAt") if status["phase"] == "Failed" else status.get("openedAt")
    state = RecoveredBarrier(
        epoch=status["epoch"],
        created_ms=moment_ms(status["createdAt"]),
        phase=status["phase"],
        arrivals=arrivals,
        decided_ms=moment_ms(decided) if decided else 0,
        reason=status.get("reason", ""),
        cycle=int(status.get("cycle", 1)),
        reopened_ms=_moment(status, "reopenedAt"),
        deadline_ms=_moment(status, "deadline"),
    )
    losses = []
    missing = int(status.get("arrivalsTotal", 0)) - len(arrivals)
    if missing > 0 and status["phase"] == "Waiting":
        losses.append(f"{missing} of its {missing + len(arrivals)} arrivals, which its status did not list, are lost")
    if state.cycle > 1:
        losses.append("the arrivals of its earlier cycles are lost")
    return state, " and ".join(losses)


def _gate(status: Mapping[str, Any]) -> RecoveredGate:
    decided = {"Open": status.get("openedAt"), "Failed": status.get("failedAt")}.get(status["verdict"])
    return RecoveredGate(
        epoch=status["epoch"],
        created_ms=moment_ms(status["createdAt"]),
        verdict=status["verdict"],
        decided_ms=moment_ms(decided) if decided else 0,
        override=status.get("override", ""),
        reason=status.get("reason", ""),
        met=int(status.get("met", 0)),
        checks=tuple(Check(**each) for each in status.get("checks") or []),
    )
