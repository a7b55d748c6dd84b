"""Restores the objects that Redis has lost, from the statuses of their custom resources.

Each namespace has a *marker*, a Redis key. If the marker is missing, Redis has lost the namespace's data. Until an
object is back, its holders keep trying to renew their leases, and its waiters keep asking.

A status is slightly behind Redis, so the changes just before the loss cannot be restored. Neither can the entries that
were cut from a status' lists, which the Event `Degraded` reports.

A `status` is the field of a custom resource. A *keyed* object has many independent copies, its *keys*, such as `orders`
in `mutex/table/orders`. An *epoch* lasts until an object is reset or created again. A *hold* is a lock with
`hold-until`. *Superseded* means cancelled in favour of another Job by a mutex's `onConflict`.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.controller.datastore.store import keys_of
from konductor_core.controller.objects.gate_verdicts import restorable_status
from konductor_core.controller.watches.cluster_cache import moment_ms
from konductor_core.errors import InvalidInput, Unavailable
from konductor_core.flows.acquisition.conflicts import Newest
from konductor_core.flows.maintenance import namespace_markers, object_metadata, pod_arrivals
from konductor_core.flows.maintenance import restore as recovery
from konductor_core.flows.maintenance.restore import RecoveredState
from konductor_core.models import STATUSES, BarrierSpec, Failure, GateSpec, Hold, LockSpec, Pause, SemaphoreSpec, Status
from konductor_core.models.base import fields_of, json_name, shape_of
from konductor_core.models.pauses import SlotPause
from konductor_core.models.storing import Record, encode_status
from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_core.values import legacy
from konductor_core.values.durations import DEFAULT_TTL, to_ms, to_text
from konductor_core.values.identity import ObjectRef
from konductor_core.values.members import member_name
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.objects.obsolete_mirrors import ObsoleteMirrors
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Resource
    from konductor_core.models import Spec

__all__ = ["NamespaceRestorer", "recover"]

log = logging.getLogger(__name__)

INTERVAL: Final = 2.0
"""Seconds between two checks of the markers. That is well below the time for which holders try to renew."""
CLEAN_UP_EVERY: Final = 15
"""The markers of deleted namespaces are looked for once in this many checks."""

_FIELDS_OF_BUSY_KEY: Final = ("holdersTotal", "waiting", "listening")
"""A key in a status is in use if one of these counts is not zero."""


class NamespaceRestorer:
    """Checks the markers and restores lost namespaces."""

    def __init__(
        self,
        cache: ClusterCache,
        store: RedisStore,
        error_reporter: ErrorReporter,
        *,
        degraded: Callable[[ObjectRef, str], None],
        add: Callable[[ObjectRef], None],
        restored: Callable[[str], None],
        bound: Callable[[ObjectRef], list[Record]],
        obsolete_mirrors: ObsoleteMirrors,
    ) -> None:
        self._cache = cache
        self._store = store
        self._error_reporter = error_reporter
        self._on_incomplete = degraded
        """Called with an object that could not be restored completely, and a sentence on what was lost."""
        self._add = add
        """Queues an object for reconciliation."""
        self._on_restored = restored
        """Called with a namespace after its objects are back."""
        self._bound_leases = bound
        """Returns an object's *bound* leases: those of running pods without a sidecar."""
        self._obsolete_mirrors = obsolete_mirrors
        """The resources that the cache may still have, although their objects were deleted with koncli or Python."""
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._restored: defaultdict[str, set[ObjectRef]] = defaultdict(set)
        """By namespace, the objects that an unfinished restore has written, or may have. Its next attempt finds them in
        Redis, and would else take them for objects that were never lost."""

    async def run(self) -> None:
        """Check the markers until cancelled."""
        check_count = 0
        while True:
            try:
                if self._cache.synced:
                    await self._restore_lost_namespaces()
                    if check_count % CLEAN_UP_EVERY == 0:
                        await self._remove_stale_markers()
                    check_count += 1
            except Unavailable as error:
                log.debug("cannot check the markers: %s", error)
            await asyncio.sleep(INTERVAL)

    async def _restore_lost_namespaces(self) -> None:
        namespaces = self._cache.namespaces_in_use(ENABLED_LABEL)
        if await self._store.are_marked(namespaces):
            return
        for namespace in namespaces:
            async with self._error_reporter.contained(namespace, "cannot restore the objects"):
                await self.restore(namespace)

    async def restore(self, namespace: str) -> None:
        """If a namespace has no marker, restore its missing objects, and then set the marker.

        The marker comes last, so that it proves that the namespace is complete. If the controller dies before that, the
        next one restores again.
        """
        if await self._store.run(namespace_markers.is_marked(namespace)):
            return
        async with self._locks[namespace]:
            if await self._store.run(namespace_markers.is_marked(namespace)):
                return  # another task has restored it while this one waited for the lock
            resources = [
                resource for ref, resource in self._cache.resources.items.items() if ref.namespace == namespace
            ]
            for resource in resources:
                was_deleted = resource in self._obsolete_mirrors
                if not was_deleted:
                    await self._restore_object(resource)
            if restored := self._restored.pop(namespace, None):
                log.warning("%s: Redis had lost this namespace; restored %d of its objects", namespace, len(restored))
                self._on_restored(namespace)
            # If this reply is lost, the marker prevents another attempt. So all that a restore needs comes before it.
            await self._store.run(namespace_markers.mark(self._store.system, namespace))
        for resource in resources:
            self._add(resource.key)

    async def _restore_object(self, resource: Resource) -> None:
        """Restore one object, unless it exists, its spec is invalid, or its status has no state."""
        try:
            spec = resource.checked_spec()
        except InvalidInput:
            return  # reported when the spec is applied
        if isinstance(spec, GateSpec):
            now_ms = await self._store.now_ms(resource.key.namespace)
            resource = replace(resource, status=restorable_status(resource, spec, self._cache.installation, now_ms))
        # A *mirror* only shows an object that koncli or the library has created, and does not own it.
        owner = "cli" if resource.is_mirror else resource.owner
        if spec.keyed:
            await self._restore_keys(resource, spec, owner)
            state, losses = recover_keyed(resource.status, spec)
        else:
            state, losses = recover(self._without_released(resource.key, resource.status), spec)
        if state is None:
            return
        if bound_leases := self._bound_leases(resource.key):
            state.lists["bound"] = bound_leases
            if losses:
                losses += "; pods without a sidecar have kept their leases"
        flow = recovery.restore(keys_of(resource.key), spec, resource.own_labels, owner, state)
        restored = self._restored[resource.key.namespace]
        was_attempted = resource.key in restored
        restored.add(resource.key)  # before the call, whose reply may be lost
        was_missing = await self._store.run(flow)
        if not was_missing and not was_attempted:
            restored.discard(resource.key)
            return
        if resource.is_mirror:
            # A user may have deleted the mirror, and the watch not have reported that yet. Only with this record is the
            # object then deleted too, instead of getting a new mirror.
            await self._store.run(object_metadata.note_mirror(keys_of(resource.key), resource.uid))
        await self._restore_superseded(resource, spec)
        if losses:
            log.warning("%s: restored, but %s", resource.key, losses)
            self._on_incomplete(resource.key, f"Redis had lost it, and {losses}")

    async def _restore_superseded(self, resource: Resource, spec: Spec) -> None:
        """Report to Redis again which participants of a restored object, or of its keys, were superseded."""
        statuses = (resource.status.get("keys") or []) if spec.keyed else [resource.status]
        for status in statuses:
            if superseded := _superseded_participants(status):
                keys = keys_of(resource.key._replace(key=status.get("key", "")))
                await self._store.run(pod_arrivals.report(keys, superseded, epoch=status["epoch"]))

    async def _restore_keys(self, resource: Resource, spec: Spec, owner: str) -> None:
        """Restore the keys that the status of a keyed object lists, the newest last.

        The object itself is restored after its keys. Until then, no other key is granted, and the holders of the
        restored keys can renew.
        """
        bound_by_key = defaultdict(list)
        for lease in self._bound_leases(resource.key):
            bound_by_key[lease["object"]].append(lease)
        for row in reversed(resource.status.get("keys") or []):
            ref = resource.key._replace(key=row["key"])
            # Pods can join the lease of a key as soon as that is back, so the records of its holds come with it.
            holds = [hold for hold in resource.status.get("holds") or [] if hold["lock"] == ref.id]
            state, losses = recover({**self._without_released(ref, row), "holds": holds}, spec)
            if losses:
                log.warning("%s: restored, but %s", ref, losses)
            if state is not None:
                # A restored key serves its waiters at once, so its bound leases must come back in the same call.
                state.lists["bound"] = bound_by_key[keys_of(ref).id]
                object_epoch = resource.status["epoch"]
                flow = recovery.restore(keys_of(ref), spec, resource.own_labels, owner, state, within=object_epoch)
                await self._store.run(flow)

    def _without_released(self, ref: ObjectRef, status: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return a status without the holders whose pods have recorded their release since it was written."""
        for holder in status.get("holders") or []:
            pod = self._cache.pod(ObjectRef("Pod", holder.get("namespace") or ref.namespace, holder.get("pod", "")))
            if pod and pod.records_release(ref, holder.get("uid", ""), holder.get("token", 0)):
                others = [other for other in status["holders"] if other is not holder]
                status = {**status, "holders": others, "holdersTotal": status.get("holdersTotal", 1) - 1}
        return status

    async def _remove_stale_markers(self) -> None:
        """Remove the markers of deleted namespaces once they have no objects."""
        system = self._store.system
        for namespace in await self._store.run(namespace_markers.marked(system)):
            if namespace in self._cache.namespaces.items:
                continue
            async with self._error_reporter.contained(namespace, "cannot remove the marker"):
                if not await self._store.objects(namespace):
                    await self._store.run(namespace_markers.unmark(system, namespace))
                    self._locks.pop(namespace, None)


# --------------------------------------------------------------------------------- what a status says about an object


def recover(status: Mapping[str, Any], spec: Spec) -> tuple[RecoveredState | None, str]:
    """Return the state that can be restored from a resource's status, and a phrase that says what is lost.

    The state is None if the status has none that fits the spec. The phrase is empty if nothing is lost.
    """
    if not status.get("epoch") or not status.get("createdAt"):
        return None, ""
    if isinstance(spec, BarrierSpec) and spec.cyclic != ("cycle" in status):
        return None, ""  # a barrier whose `cyclic` has changed starts a new epoch
    model = STATUSES[spec.kind]
    state = RecoveredState(encode_status(model, status), {})
    for field in fields_of(model):
        if item_model := shape_of(field).of:
            rows = [encode_status(item_model, item) for item in status.get(json_name(field)) or []]
            state.lists[field.name] = [row for row in rows if row]  # waiters, for one, have no restored field
    if isinstance(spec, SemaphoreSpec | LockSpec):
        return _with_leases(state, status, spec)
    return state, " and ".join(_losses_of_latch(status))


def recover_keyed(status: Mapping[str, Any], spec: Spec) -> tuple[RecoveredState | None, str]:
    """Return the state of a keyed object without its keys, and a phrase on what is lost, like `recover`.

    If some keys have holders that the status does not list, the object must grant nothing until those leases have
    ended.
    """
    if not status.get("epoch") or not status.get("createdAt"):
        return None, ""
    state = RecoveredState(encode_status(Status, status), {})
    keys = status.get("keys") or []
    if not isinstance(spec, SemaphoreSpec | LockSpec):
        return state, _describe_unlisted(status, "keys")
    state.fields["paused"] = _stored_pause(status, "")
    state.lists["holds"] = [encode_status(Hold, hold) for hold in status.get("holds") or []]
    listed_count = sum(_is_busy(row) for row in keys)
    missing_count = int(status.get("keysBusy", 0)) - listed_count
    if missing_count <= 0:
        return state, ""
    delay_ms = to_ms(status.get("longestTTL", spec.ttl_ms / 1000))
    return state._replace(delay_ms=delay_ms), (
        f"its status did not list {missing_count} of {missing_count + listed_count} keys in use: it grants nothing for "
        f"{to_text(delay_ms)}, the longest TTL of their leases"
    )


def _is_busy(row: Mapping[str, Any]) -> bool:
    """Return whether a key in a status is held, waited for, or paused."""
    return any(row.get(name) for name in _FIELDS_OF_BUSY_KEY) or bool(_stored_pause(row, row["key"]))


def _with_leases(
    state: RecoveredState, status: Mapping[str, Any], spec: SemaphoreSpec | LockSpec
) -> tuple[RecoveredState, str]:
    """Complete the recovered state of a lock or semaphore, and return it with a phrase on what is lost.

    This adds the values that a status has in several fields and Redis in one. If leases with slots were cut from the
    status, it also adds the delay for which no slot is granted.
    """
    token_to_stop = ""  # of the lease that a mutex's newest request has superseded
    longest_ttl_ms = spec.ttl_ms
    for lease, holder in zip(state.lists["holders"], status.get("holders") or [], strict=True):
        lease["pod"] = Owner(holder.get("pod", ""), within=holder.get("within", "")).place
        lease["members"] = "\n".join(_stored_member(member) for member in holder.get("members") or [])
        lease.setdefault("ttl", spec.ttl_ms)
        longest_ttl_ms = max(longest_ttl_ms, int(lease["ttl"]))
        if "supersededBy" in holder:
            token_to_stop = str(lease["token"])
        elif status.get("holderOutdated"):
            token_to_stop = legacy.deferred_stop(holder["token"])
    # A mutex with `onConflict` stores its newest request, and the lease that must stop for it, in one field.
    newest = Newest(
        moment_ms(status.get("newestAt")), status.get("newestUid", ""), token_to_stop, status.get("newest", "")
    )
    state.fields.update(latest=str(newest), paused=_stored_pause(status, status.get("key", "")))
    if paused_slots := status.get("pausedSlots"):
        lines = [SlotPause(slot=pause["slot"], **_pause_fields(pause)).line for pause in paused_slots]
        state.fields["slotpauses"] = "\n".join(lines)
    losses = _describe_unlisted(status, "holders", "leases", "have ended")
    if losses and isinstance(spec, SemaphoreSpec) and spec.slots:
        state = state._replace(delay_ms=longest_ttl_ms or DEFAULT_TTL)
        losses += f": their slots are not known, so it is paused for {to_text(state.delay_ms)}"
    return state, losses


def _stored_pause(status: Mapping[str, Any], key: str) -> str:
    """Return the pause of a key as Redis stores it, or empty text. An empty `key` means the whole object."""
    for pause in status.get("pauses") or []:
        if pause.get("key", "") == key:
            return Pause(**_pause_fields(pause)).stored
    return ""


def _pause_fields(pause: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of `Pause` or `SlotPause` for a pause in a status."""
    return {
        "reason": pause.get("reason", ""),
        "by": pause.get("by", ""),
        "since_ms": moment_ms(pause.get("since")),
        "until_ms": moment_ms(pause.get("until")) or None,
    }


def _stored_member(member: Mapping[str, str]) -> str:
    """Return the name that Redis stores for a member of a shared lease in a status."""
    owner = Owner(member.get("pod", ""), member.get("uid", ""), member.get("node", ""))
    return member_name(owner, member.get("client", ""))


def _describe_unlisted(status: Mapping[str, Any], field: str, noun: str = "", fate: str = "are lost") -> str:
    """Return a phrase on the items that were cut from the status' list `field`. Empty if the list is complete."""
    total = int(status.get(f"{field}Total", 0))
    missing = total - len(status.get(field) or [])
    return f"{missing} of its {total} {noun or field}, which its status did not list, {fate}" if missing > 0 else ""


def _losses_of_latch(status: Mapping[str, Any]) -> list[str]:
    """Return phrases on what cannot be restored of a *latch*: an object that opens, such as a barrier or wait group."""
    losses = [_describe_unlisted(status, "members")]
    if _describe_unlisted(status, "finished"):
        losses.append("the names of the finished members are lost")
    if status.get("phase") == "Waiting":  # a barrier that has opened or failed does not count any more
        losses.append(_describe_unlisted(status, "arrivals"))
    if status.get("cycle", 1) > 1:
        losses.append("the arrivals of its earlier cycles are lost")
    return [loss for loss in losses if loss]


def _superseded_participants(status: Mapping[str, Any]) -> list[pod_arrivals.Expected]:
    """Return the failed participants of a barrier or wait group that is closed only because they were superseded.

    If they were not reported to Redis again, the object's timeout would raise an alert.
    """
    if not status.get("isSuperseded"):
        return []
    participants = []
    for row in status.get("failures") or []:
        values = {field.name: row[json_name(field)] for field in fields_of(Failure) if json_name(field) in row}
        values["at_ms"] = moment_ms(row["at"])
        failure = Failure(**values)
        participants.append(pod_arrivals.Expected(failure.id, failure.name, failure, failure.lost, is_final=False))
    return participants
