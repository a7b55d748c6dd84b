"""Restores the objects that Redis has lost, from the statuses of their custom resources.

Each namespace has a *marker*, a Redis key. If the marker is missing, Redis has lost the namespace's data. Until an
object is back, its holders keep trying to renew their leases, and its waiters keep asking.

The restore uses the newest status that this replica has computed, even if the API has not accepted it. That status is
slightly behind Redis, so the changes just before the loss cannot be restored. Neither can the entries that were cut
from a status' lists, which the Event `Degraded` reports. `unlisted_holders` protects the pods that a status lacks.

A `status` is the field of a custom resource. A *keyed* object has many independent copies, its *keys*, such as `orders`
in `mutex/table/orders`. An *epoch* lasts until an object is reset or created again. A *hold* is a lock with
`hold-until`. *Superseded* means cancelled in favour of another Job by a mutex's `onConflict`.
"""

import asyncio
import logging
from collections import defaultdict
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.controller.objects.gate_verdicts import restorable_status
from konductor_core.controller.objects.recovered_state import recover, recover_keyed, superseded_participants
from konductor_core.controller.objects.unlisted_holders import (
    PAUSE_MS,
    PAUSE_REASON,
    PAUSED_BY,
    count_unlisted,
    describe_placeholders,
)
from konductor_core.controller.observability.faults import describe
from konductor_core.errors import InvalidInput, Unavailable
from konductor_core.flows.maintenance import namespace_markers, object_metadata, pod_arrivals
from konductor_core.flows.maintenance import restore as recovery
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.flows.protocol.unreadable import may_be_bug
from konductor_core.models import GateSpec, LockSpec, Pause, SemaphoreSpec
from konductor_core.pods.annotations import ENABLED_LABEL
from konductor_core.values.durations import DEFAULT_TTL, rfc3339, to_text
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping, Sequence

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.objects.obsolete_mirrors import ObsoleteMirrors
    from konductor_core.controller.objects.status_writer import StatusWriter
    from konductor_core.controller.objects.unlisted_holders import PossibleHolder, UnlistedHolderGuard
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Resource
    from konductor_core.flows.maintenance.restore import RecoveredState
    from konductor_core.models import Spec
    from konductor_core.models.storing import Record

__all__ = ["NamespaceRestorer"]

log = logging.getLogger(__name__)

INTERVAL: Final = 2.0
"""Seconds between two checks of the markers. That is well below the time for which holders try to renew."""
CLEAN_UP_EVERY: Final = 15
"""The markers of deleted namespaces are looked for once in this many checks."""


class NamespaceRestorer:
    """Checks the markers and restores lost namespaces."""

    def __init__(
        self,
        cache: ClusterCache,
        store: RedisStore,
        error_reporter: ErrorReporter,
        *,
        statuses: StatusWriter,
        add: Callable[[ObjectRef], None],
        restored: Callable[[str], None],
        bound: Callable[[ObjectRef], list[Record]],
        send_pulse: Callable[[str], Awaitable[None]],
        unlisted_holders: UnlistedHolderGuard,
        obsolete_mirrors: ObsoleteMirrors,
    ) -> None:
        self._cache = cache
        self._store = store
        self._error_reporter = error_reporter
        self._statuses = statuses
        self._add = add
        """Queues an object for reconciliation."""
        self._on_restored = restored
        """Called with a namespace after its objects are back."""
        self._bound_leases = bound
        """Returns an object's *bound* leases: those of running pods without a sidecar."""
        self._send_pulse = send_pulse
        """Notes in a namespace that the controller reaches Redis. A gap in those notes extends the leases of pods."""
        self._unlisted_holders = unlisted_holders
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
        next one restores again. If Redis loses its data again meanwhile, the restore begins again.
        """
        if await self._store.run(namespace_markers.is_marked(namespace)):
            return
        resources: list[Resource] = []
        async with self._locks[namespace]:
            # Another task may have restored the namespace while this one waited for the lock.
            while not await self._store.run(namespace_markers.is_marked(namespace)):
                resources = [
                    resource for ref, resource in self._cache.resources.items.items() if ref.namespace == namespace
                ]
                await self._restore_and_mark(namespace, resources)
        for resource in resources:
            self._add(resource.key)

    async def _restore_and_mark(self, namespace: str, resources: list[Resource]) -> None:
        """Restore the objects of a namespace, and set its marker unless Redis has lost its data meanwhile."""
        token = await self._store.run(namespace_markers.begin_restore(namespace))
        # The pulse was lost too. Without it, an outage that begins right after the restore would end the leases.
        await self._send_pulse(namespace)
        possible_holders = self._unlisted_holders.possible_holders(namespace)
        for resource in resources:
            if resource in self._obsolete_mirrors:
                continue  # its object was deleted
            async with self._error_reporter.contained(namespace, f"cannot restore {resource.key.id}"):
                await self._restore_resource(self._statuses.newest(resource), possible_holders.get(resource.key, ()))
        if restored := self._restored.pop(namespace, None):
            log.warning("%s: Redis had lost this namespace; restored %d of its objects", namespace, len(restored))
            self._on_restored(namespace)
        # If this reply is lost, the marker prevents another attempt. So all that a restore needs comes before it.
        await self._store.run(namespace_markers.mark(self._store.system, namespace, token))

    async def _restore_resource(self, resource: Resource, holders: Sequence[PossibleHolder]) -> None:
        """Restore the object of a resource with a valid spec: from its status, or without if that is damaged."""
        try:
            spec = resource.checked_spec()
        except InvalidInput:
            return  # reported when the spec is applied
        # A pod cannot acquire a keyed lock without a key, or the reverse.
        holders = [holder for holder in holders if _has_leases(spec) and bool(holder.lock.key) == spec.keyed]
        try:
            if not resource.status.get("epoch") and self._unlisted_holders.placeholders(holders):
                resource = await self._without_state(resource)  # the lock was in use before its first status
            await self._restore_object(resource, spec, holders)
        except Unavailable:
            raise
        except Exception as error:  # of any kind, since users can write a status
            log.warning("%s: cannot restore its status: %s", resource.key, describe(error), exc_info=may_be_bug(error))
            await self._restore_without_status(resource, spec, holders, describe(error))

    async def _restore_without_status(
        self, resource: Resource, spec: Spec, holders: Sequence[PossibleHolder], cause: str
    ) -> None:
        """Let an object with a damaged status begin anew. A lock is paused for one TTL, as its holders are unknown.

        The reconciler creates a barrier or the like.
        """
        message = f"Redis had lost it, and its status cannot be restored ({cause}), so it begins anew"
        if isinstance(spec, SemaphoreSpec | LockSpec):
            pause_ms = spec.ttl_ms or DEFAULT_TTL
            await self._restore_object(await self._without_state(resource), spec, holders, pause_ms=pause_ms)
            message += f": it is paused for {to_text(pause_ms)}, and running pods keep their permits until they stop"
        self._statuses.report_loss(resource.key, message)

    async def _without_state(self, resource: Resource) -> Resource:
        """Return a resource with the status of an object that was created just now."""
        now_ms = await self._store.now_ms(resource.key.namespace)
        return replace(resource, status={"epoch": str(now_ms * 1000), "createdAt": rfc3339(now_ms)})

    async def _restore_object(
        self, resource: Resource, spec: Spec, holders: Sequence[PossibleHolder], *, pause_ms: int = 0
    ) -> None:
        """Restore one object, unless it exists or its status has no state.

        `holders` are the pods that may hold the object or its keys. `pause_ms` is for a status that was discarded.
        """
        ref = resource.key
        if isinstance(spec, GateSpec):
            now_ms = await self._store.now_ms(ref.namespace)
            resource = replace(resource, status=restorable_status(resource, spec, self._cache.installation, now_ms))
        if spec.keyed:
            state, losses = recover_keyed(resource.status, spec)
        else:
            state, losses = recover(self._without_released(ref, resource.status), spec)
        if state is None:
            return

        # Add what the pods show.
        started_count, unstarted_count = count_unlisted(holders, resource.status)
        state.lists["bound"] = self._bound_leases(ref)
        state.lists["placeholders"] = self._unlisted_holders.placeholders(holders)
        losses = _with_kept_leases(losses, len(state.lists["bound"]), started_count)

        # A *mirror* only shows an object that koncli or the library has created, and does not own it.
        owner = "cli" if resource.is_mirror else resource.owner
        if spec.keyed:
            await self._restore_keys(resource, spec, owner, holders)
        await self._pause(ref, state, max(pause_ms, PAUSE_MS if unstarted_count else 0))
        was_lost = await self._import(resource, spec, owner, state)
        # Also for an object that exists: a program may have defined it anew since the loss.
        self._unlisted_holders.watch(ref, holders, is_paused=was_lost and unstarted_count > 0)
        if not was_lost:
            return
        if resource.is_mirror:
            # A user may have deleted the mirror, and the watch not have reported that yet. Only with this record is the
            # object then deleted too, instead of getting a new mirror.
            await self._store.run(object_metadata.note_mirror(keys_of(ref), resource.uid))
        await self._restore_superseded(resource, spec)
        if losses:
            log.warning("%s: restored, but %s", ref, losses)
            self._statuses.report_loss(ref, f"Redis had lost it, and {losses}")

    async def _pause(self, ref: ObjectRef, state: RecoveredState, pause_ms: int) -> None:
        """Give the recovered state of a lock a pause from now on, unless it has one that ends later."""
        if not pause_ms:
            return
        now_ms = await self._store.now_ms(ref.namespace)
        until_ms = now_ms + pause_ms
        if stored := state.fields.get("paused"):
            stored_until_ms = Pause.parse(str(stored)).until_ms
            if stored_until_ms is None or stored_until_ms >= until_ms:
                return
        state.fields["paused"] = Pause(reason=PAUSE_REASON, by=PAUSED_BY, since_ms=now_ms, until_ms=until_ms).stored

    async def _import(self, resource: Resource, spec: Spec, owner: str, state: RecoveredState) -> bool:
        """Write an object unless it exists. Return whether this call, or an earlier attempt, may have written it."""
        flow = recovery.restore(keys_of(resource.key), spec, resource.own_labels, owner, state)
        restored = self._restored[resource.key.namespace]
        was_attempted = resource.key in restored
        restored.add(resource.key)  # before the call, whose reply may be lost
        was_missing = await self._store.run(flow)
        if not was_missing and not was_attempted:
            restored.discard(resource.key)
        return resource.key in restored

    async def _restore_superseded(self, resource: Resource, spec: Spec) -> None:
        """Report to Redis again which participants of a restored object, or of its keys, were superseded."""
        statuses = (resource.status.get("keys") or []) if spec.keyed else [resource.status]
        for status in statuses:
            if superseded := superseded_participants(status):
                keys = keys_of(resource.key._replace(key=status.get("key", "")))
                await self._store.run(pod_arrivals.report(keys, superseded, epoch=status["epoch"]))

    async def _restore_keys(
        self, resource: Resource, spec: Spec, owner: str, holders: Sequence[PossibleHolder]
    ) -> None:
        """Restore the keys that the status of a keyed object lists, the newest last.

        The object itself is restored after its keys. Until then, no other key is granted, and the holders of the
        restored keys can renew.
        """
        bound_by_key = defaultdict(list)
        for lease in self._bound_leases(resource.key):
            bound_by_key[lease["object"]].append(lease)
        holders_by_key = defaultdict(list)
        for holder in holders:
            holders_by_key[holder.lock].append(holder)
        for row in reversed(resource.status.get("keys") or []):
            ref = resource.key._replace(key=row["key"])
            # Pods can join the lease of a key as soon as that is back, so the records of its holds come with it.
            holds = [hold for hold in resource.status.get("holds") or [] if hold["lock"] == ref.id]
            state, losses = recover({**self._without_released(ref, row), "holds": holds}, spec)
            if losses:
                log.warning("%s: restored, but %s", ref, losses)
            if state is not None:
                # A restored key serves its waiters at once, so what its pods show must come with the same call.
                state.lists["bound"] = bound_by_key[keys_of(ref).id]
                state.lists["placeholders"] = self._unlisted_holders.placeholders(holders_by_key[ref])
                _started_count, unstarted_count = count_unlisted(holders_by_key[ref], row)
                if unstarted_count:
                    await self._pause(ref, state, PAUSE_MS)
                object_epoch = resource.status["epoch"]
                flow = recovery.restore(keys_of(ref), spec, resource.own_labels, owner, state, within=object_epoch)
                await self._store.run(flow)

    def _without_released(self, ref: ObjectRef, status: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return a status without the holders whose pods have recorded their release since it was written."""
        for holder in status.get("holders") or []:
            pod = self._cache.pod(ObjectRef("Pod", holder.get("namespace") or ref.namespace, holder.get("pod", "")))
            uid, token = holder.get("uid", ""), holder.get("token", 0)
            if pod is None or pod.uid != uid:
                continue
            if pod.records_release(ref, uid, token) or pod.released_token(ref) == token:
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


def _has_leases(spec: Spec) -> bool:
    """Return whether an object's permits stay with their holders. Those of a rate limit only count starts."""
    return isinstance(spec, LockSpec) or (isinstance(spec, SemaphoreSpec) and not spec.window_ms)


def _with_kept_leases(losses: str, bound_count: int, placeholder_count: int) -> str:
    """Return the phrase on what a restore has lost, with what it has kept for running pods."""
    phrases = [losses] if losses else []
    if losses and bound_count:
        phrases.append("pods without a sidecar have kept their leases")
    if placeholder_count:
        phrases.append(describe_placeholders(placeholder_count))
    return "; ".join(phrases)
