"""Reconciles one object: copies its custom resource's spec to Redis, and its state in Redis to the resource's status.

An *object* is a lock, barrier or the like in Redis, and its *resource* is the custom resource of the same name. Each
call compares the present states of the two, so repeating a call changes nothing. A variable named `status` holds a
*snapshot*, the object's state as read from Redis.

A *keyed* object has many independent copies, its *keys*, such as one barrier for each night's run. They share one
resource. A variable named `keys` holds their snapshots, whereas `key` is a key of the work queue: an object's name.

An object that koncli or the library has created gets a *mirror*: a resource with the label `konductor.io/mirror=true`
that follows the object. Deleting the mirror deletes the object. Redis records the mirror's UID, so that a deletion is
noticed even if no controller was running.
"""

import logging
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.controller.objects.gate_verdicts import verdict_scope
from konductor_core.controller.objects.key_reader import KeyReader, seconds_to_next_change
from konductor_core.controller.objects.projection import Problem, project, project_absent
from konductor_core.controller.watches.cluster_cache import Resource
from konductor_core.errors import InvalidInput, Owned, Unreadable
from konductor_core.explain.live.past_failures import is_past_failure
from konductor_core.flows.maintenance import namespace_markers, object_metadata
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.flows.protocol.unreadable import may_be_bug
from konductor_core.kube_client import Conflict, Forbidden, ObjectMissing
from konductor_core.models import BarrierStatus, GateStatus
from konductor_core.pods.annotations import CONTROLLER, MIRROR_LABEL
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.installation import INHERITED_OWNER

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from konductor_core.controller.datastore.history import HistoryReader
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.objects.limits import ObjectLimit
    from konductor_core.controller.objects.obsolete_mirrors import ObsoleteMirrors
    from konductor_core.controller.objects.resource_client import ResourceClient
    from konductor_core.controller.objects.status_writer import StatusWriter
    from konductor_core.controller.observability.events import EventWriter
    from konductor_core.controller.observability.hold_times import HoldTimeRecorder
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models import Spec
    from konductor_core.models.objects import Status
    from konductor_core.models.storing import Record

__all__ = ["Reconciler"]

log = logging.getLogger(__name__)

CLI: Final = "cli"
"""The owner that Redis records for an object that no resource defines."""
UNWATCHED: Final = 1.0
"""Seconds between two reads of a resource whose kind is not watched yet."""


class Reconciler:
    """Reconciles one object per call, for a `WorkQueue`. Raises `Unavailable` and `ApiError`, and the queue retries."""

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        *,
        history: HistoryReader,
        events: EventWriter,
        resources: ResourceClient,
        statuses: StatusWriter,
        hold_times: HoldTimeRecorder,
        restore: Callable[[str], Awaitable[None]],
        observe: Callable[[ObjectRef, Status | None], None],
        observe_keys: Callable[[ObjectRef, KeysStatus], None],
        problem: Callable[[Status], Problem | None],
        eviction: Callable[[], str],
        limit: ObjectLimit,
        watched: Callable[[str], bool],
        bound: Callable[[ObjectRef], list[Record]],
        obsolete_mirrors: ObsoleteMirrors,
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._history = history
        self._events = events
        self._resources = resources
        self._statuses = statuses
        self._hold_times = hold_times
        self._restore = restore
        """Restores a namespace if Redis has lost it. Awaited before a missing object is created anew."""
        self._observe = observe
        """Called with every snapshot, and with None for an object that is gone."""
        self._keys = KeyReader(store, observe, observe_keys)
        self._problem = problem
        """Returns what prevents an object from working although its spec is valid, or None."""
        self._eviction = eviction
        """Returns a warning if Redis evicts keys, and else empty text."""
        self._limit = limit
        self._is_watched = watched
        """Returns whether the watch of a kind is running."""
        self._bound_leases = bound
        """Returns an object's *bound* leases: those of running pods without a sidecar."""
        self._obsolete_mirrors = obsolete_mirrors
        self._unwatched: set[ObjectRef] = set()
        """The resources that were in the cache before their kind was watched."""

    async def reconcile(self, key: ObjectRef) -> float | None:
        """Reconcile an object and its resource. Return the seconds until that is due again by itself, or None.

        The first mirror of a kind may be created, and deleted by a user, before the watch of its kind has begun. The
        watch then reports neither change. So such a mirror is read again until the watch runs, and once more after
        that.
        """
        is_watched = self._is_watched(key.kind)
        if key in self._unwatched:
            await self._resources.fetch(key)
        requeue_after = await self._reconcile(key)
        if is_watched or self._cache.resource(key) is None:
            self._unwatched.discard(key)
            return requeue_after
        self._unwatched.add(key)
        return UNWATCHED if requeue_after is None else min(requeue_after, UNWATCHED)

    async def _reconcile(self, key: ObjectRef) -> float | None:
        """Reconcile an object with its resource as the cache has it: an ordinary resource, a mirror, or none."""
        resource = self._cache.resource(key)
        if resource is not None and resource.is_mirror and resource.applied:
            if not await self._adopt(resource):
                return 0.0  # the mirror has changed, perhaps by a status patch, which queues nothing
            resource = self._cache.resource(key)
        if resource is not None and not resource.is_mirror:
            return await self._reconcile_resource(resource)
        try:
            requeue_after = await self._reconcile_mirror(key, resource)
        except Unreadable:
            self._forget_if_deleted(key)  # else the metrics of a damaged object would outlive its resource
            raise
        self._forget_if_deleted(key)
        return requeue_after

    def _forget_if_deleted(self, key: ObjectRef) -> None:
        """If an object has no resource, tell `observe` that the object and its keys are gone."""
        if self._cache.resource(key) is None:
            self._observe(key, None)
            self._keys.forget(key)

    async def _reconcile_resource(self, resource: Resource) -> float | None:
        """Apply the spec of a resource that owns its object, and update its status."""
        try:
            status = await self._store.read(resource.key)
        except Unreadable as error:
            conditions = self._statuses.newest(resource).status.get("conditions", ())
            reported_reasons = [condition.get("reason") for condition in conditions]
            if "Unreadable" not in reported_reasons:
                log.warning("%s: %s", resource.key, error, exc_info=may_be_bug(error))
            return await self._update_status(resource, None, Problem("Unreadable", f"{error}; {error.hint}"))
        try:
            spec = resource.checked_spec()
        except InvalidInput as error:
            problem = Problem("InvalidSpec", str(error))
            # An object of this resource keeps working with its last valid spec, so show its state.
            own_status = status if status is not None and status.owner == resource.owner else None
            return await self._update_status(resource, own_status, problem)
        if status is None:
            status = await self._read_after_restore(resource.key)
        if status is None and not await self._limit.admits(resource.key):
            return await self._update_status(resource, None, Problem("TooManyObjects", self._limit.message))
        if status is None or not _is_applied(status, resource, spec):
            try:
                await self._store.define(
                    resource.key, spec, resource.own_labels, resource.owner, self._bound_leases(resource.key)
                )
            except InvalidInput as error:  # `keyed` or `window` differs from the object that it would adopt
                command = f"koncli -n {resource.key.namespace} delete {resource.key.id}"
                remedy = f"correct the resource, or end the object's leases and discard its state with {command}"
                return await self._update_status(resource, None, Problem("InvalidSpec", f"{error.message}: {remedy}"))
            status = await self._store.read(resource.key)
        if status is None:
            return 0.0  # deleted in between
        return await self._update_status(resource, status)

    async def _read_after_restore(self, key: ObjectRef) -> Status | None:
        """Return an object's snapshot once its namespace is complete. None if it is missing for no loss of data."""
        while True:
            await self._restore(key.namespace)
            status = await self._store.read(key)
            if status is not None or await self._store.run(namespace_markers.is_marked(key.namespace)):
                return status

    async def _update_status(
        self, resource: Resource, status: Status | None, problem: Problem | None = None
    ) -> float | None:
        """Pass on the object's snapshot and its new history, and have the resource's status written.

        `status` is None if the resource has no usable object. Return the seconds until the object is due again, or
        None.
        """
        key = resource.key
        keys = None
        if status is not None and status.spec.keyed:
            keys = await self._keys.read(status)
            if not keys.total and await self._store.read_summary(key) is None:
                return 0.0  # Redis has just lost the object, and the restore needs the keys in the last status
        else:
            self._keys.forget(key)  # the object may have replaced a keyed one
        self._observe(key, _with_phase_of_newest_run(keys, status))
        if status is None:
            await self._project(resource, None, None, problem)
            return None

        try:
            page = await self._history.read(resource)
        except Unreadable:
            await self._project(resource, status, keys, problem)  # the status does not depend on the history
            raise
        self._events.note(resource, status, page)

        await self._project(resource, status, keys, problem)
        await self._store.run(self._hold_times.follow(status))  # for the metric of how long leases were held
        return 0.0 if page.is_full else seconds_to_next_change(status, keys)

    async def _project(
        self, resource: Resource, status: Status | None, keys: KeysStatus | None, problem: Problem | None
    ) -> None:
        """Compute a resource's new status, and pass it to the `StatusWriter`."""
        resource = self._statuses.newest(resource)
        if status is None:
            new_status = await self._status_without_object(resource, problem)
        else:
            new_status = self._status_from_snapshot(resource, status, keys, problem)
        self._statuses.put(resource, new_status)

    async def _status_without_object(self, resource: Resource, problem: Problem | None) -> dict[str, Any]:
        """Return the new status of a resource that has no usable object in Redis."""
        now_ms = await self._store.now_ms()
        new_status = project_absent(resource.status, resource.generation, problem or _UNKNOWN_PROBLEM, now_ms)
        if problem is not None and problem.reason == "Unreadable":
            return {**resource.status, **new_status}  # keep the last readable state, which a restore can use
        return new_status

    def _status_from_snapshot(
        self, resource: Resource, status: Status, keys: KeysStatus | None, problem: Problem | None
    ) -> dict[str, Any]:
        """Return the new status of a resource whose object has the snapshot `status`."""
        problem = problem or self._problem(status)
        room = self._statuses.room(resource)  # the bytes that each list of the status may have
        new_status = project(
            status, resource.status, resource.generation, problem, keys, room=room, eviction=self._eviction()
        )
        # Record how far the history was reported in Events, so that the next leader repeats none.
        new_status |= self._events.cursor(resource)
        if isinstance(status, GateStatus):
            # Record for which conditions and cluster the gate's verdict holds, in case it is restored from here.
            new_status |= verdict_scope(status.spec, resource.key.namespace, self._cache.installation)
        return new_status

    # ------------------------------------------------------------------------------------------------- mirrors

    async def _adopt(self, mirror: Resource) -> bool:
        """Turn a mirror that a user has applied into an ordinary resource, which then owns the object.

        Return False if the mirror was deleted or has changed.
        """
        if await self._resources.patch(mirror, {"metadata": {"labels": {MIRROR_LABEL: None}}}) is None:
            return False
        log.info("%s: the mirror was applied and now owns the object", mirror.key)
        return True

    async def _reconcile_mirror(self, key: ObjectRef, mirror: Resource | None) -> float | None:
        """Reconcile an object that no resource defines with its mirror. Either of the two may be missing."""
        status = await self._store.read(key)
        if status is None and mirror is not None:
            status = await self._read_after_restore(key)
        # A backup tool such as Velero may bring a mirror back without its status, which always has an `epoch`. There is
        # then no state to write back to Redis, so the object is created anew from the mirror's spec.
        if status is None and mirror is not None and mirror.restored and "epoch" not in mirror.status:
            status = await self._define_restored(mirror)
        if status is None:
            await self._remove_mirror(key, mirror)
            return None
        if status.owner == INHERITED_OWNER:
            # The object was taken over from another cluster, and waits until a resource adopts it or a user deletes it.
            # A mirror would keep Helm from creating that resource.
            return None
        if status.owner != CLI:  # the object belongs to a resource that the cache does not have
            return await self._remove_orphan(key, status.owner)
        mirror = await self._ensure_mirror(key, status, mirror)
        if mirror is not None and not _mirror_matches(mirror, status):
            mirror = await self._update_mirror(mirror, status)
            if mirror is None:
                return 0.0  # it has changed, perhaps by a status patch, which queues nothing
        return None if mirror is None else await self._update_status(mirror, status)

    async def _ensure_mirror(self, key: ObjectRef, status: Status, cached: Resource | None) -> Resource | None:
        """Return the mirror of an object, after creating it or recording its UID if need be. None if there is none."""
        recorded_uid = await self._recorded_mirror(key)
        if cached is None:
            return await self._handle_missing_mirror(key, status, recorded_uid)
        if recorded_uid != cached.uid:
            # The cache may still have the deleted mirror of an earlier object of this name. If that were recorded, its
            # deletion would count as a user's, and end the new object.
            current = await self._resources.fetch(key)
            if current is None or current.uid != cached.uid:
                return None  # the cache has changed, so the key is due again
            await self._record_mirror(key, cached.uid)
        self._obsolete_mirrors.discard(cached)
        return cached

    async def _recorded_mirror(self, key: ObjectRef) -> str:
        """Return the UID that Redis has recorded for an object's mirror, or empty text."""
        recorded_uid = await self._store.run(object_metadata.mirror_of(keys_of(key)))
        if recorded_uid or self._cache.is_terminating(key.namespace):
            return recorded_uid
        # A restore records the UID just after it has brought the object back, so wait for its end. In a new namespace,
        # this sets the marker by which a loss of data is noticed, before there is a mirror to restore from.
        await self._restore(key.namespace)
        return await self._store.run(object_metadata.mirror_of(keys_of(key)))

    async def _define_restored(self, mirror: Resource) -> Status | None:
        """Create the object of a mirror that comes from a backup, and return its state."""
        with suppress(InvalidInput):  # not a mirror that the controller has made
            await self._store.define(mirror.key, mirror.checked_spec(), mirror.own_labels, CLI)
            log.info("%s: created from its restored mirror", mirror.key)
        return await self._store.read(mirror.key)

    async def _record_mirror(self, key: ObjectRef, uid: str) -> None:
        """Record the UID of an object's mirror in Redis. An empty `uid` records that there is no mirror."""
        await self._store.run(object_metadata.note_mirror(keys_of(key), uid))

    async def _remove_mirror(self, key: ObjectRef, mirror: Resource | None) -> None:
        """Delete the mirror of an object that was deleted."""
        if mirror is not None:
            self._obsolete_mirrors.add(mirror)
        # Clear the record first. If the API's reply were lost, the recorded mirror would count as deleted by a user,
        # and a new object of this name would be deleted.
        await self._record_mirror(key, "")
        if mirror is not None and await self._api.delete(key, mirror.uid):
            log.info("%s: the object was deleted, and now its mirror too", key)

    async def _remove_orphan(self, key: ObjectRef, owner: str) -> float | None:
        """Delete the object of a deleted resource, unless the API still has that resource."""
        resource = await self._resources.fetch(key)
        if resource is not None and resource.owner == owner:
            return None  # the cache has changed, so the key is due again
        with suppress(Owned):  # by a new resource
            if await self._store.delete(key, owner):
                log.info("%s: deleted with its resource", key)
        return 0.0  # a mirror may be left over

    async def _handle_missing_mirror(self, key: ObjectRef, status: Status, recorded_uid: str) -> Resource | None:
        """Create the mirror of an object that has none in the cache, or delete the object. Return the mirror, or None.

        If Redis has recorded a mirror that no longer exists, a user has deleted it, and so the object is deleted too.
        The semaphore of the leader election is an exception, because a reinstall deletes its mirror.
        """
        if not recorded_uid or key == ObjectRef(Kind.SEMAPHORE, self._store.system, CONTROLLER):
            return None if self._cache.is_terminating(key.namespace) else await self._create_mirror(key, status)
        resource = await self._resources.fetch(key)
        if resource is not None and resource.uid == recorded_uid:
            return resource
        with suppress(Owned):  # by a new resource
            if await self._store.delete(key, CLI, is_mirror=True):
                log.info("%s: deleted, because its mirror was deleted", key)
        await self._record_mirror(key, "")
        return None

    async def _create_mirror(self, key: ObjectRef, status: Status) -> Resource | None:
        """Create and return an object's mirror. None if the namespace is full or deleted, or the resource exists."""
        if not await self._limit.admits(key):
            return None
        labels = {**status.labels, MIRROR_LABEL: "true"}
        try:
            body = await self._api.create(key, {"spec": status.spec.to_dict()}, labels)
        except ObjectMissing:
            return None  # the namespace was deleted
        except Conflict, Forbidden:
            if await self._resources.fetch(key) is None:
                raise
            return None
        mirror = Resource.of(Kind(key.kind), body)
        self._cache.resources.put_reply(key, mirror, earlier=None)
        await self._record_mirror(key, mirror.uid)
        log.info("%s: mirror created", key)
        return mirror

    async def _update_mirror(self, mirror: Resource, status: Status) -> Resource | None:
        """Copy spec and labels of an object to its mirror."""
        spec = status.spec.to_dict()
        # In a merge patch, null removes a field.
        removed_fields = {name: None for name in mirror.spec if name not in spec}
        removed_labels = {name: None for name in mirror.own_labels if name not in status.labels}
        labels = {**removed_labels, **status.labels}
        return await self._resources.patch(mirror, {"metadata": {"labels": labels}, "spec": {**removed_fields, **spec}})


_UNKNOWN_PROBLEM: Final = Problem("Unknown", "The object is absent.")


def _with_phase_of_newest_run(keys: KeysStatus | None, status: Status | None) -> Status | None:
    """Return a snapshot for the metrics, in which a keyed barrier has the phase of its newest key.

    Each key is one run of a pipeline, and the alert for a failed barrier should follow the latest. Two sorts of runs do
    not count: one that a mutex's `onConflict` has skipped or cancelled (*superseded*), and a failed one that nothing
    waits for, and after which a later run has succeeded. The timeout of the keyed barrier itself means nothing. Any
    other snapshot is returned as it is.
    """
    if keys is None or not isinstance(status, BarrierStatus):
        return status
    runs = [run for run in keys.statuses if isinstance(run, BarrierStatus) and not run.is_superseded]
    runs = [run for run in runs if not is_past_failure(run)]
    newest = max(runs, key=lambda run: (run.created_ms, run.key), default=None)
    return replace(status, phase=newest.phase if newest else "Waiting")


def _is_applied(status: Status, resource: Resource, spec: Spec) -> bool:
    """Return whether an object already has the spec, labels and owner of its resource."""
    return status.owner == resource.owner and status.spec == spec and status.labels == resource.own_labels


def _mirror_matches(mirror: Resource, status: Status) -> bool:
    """Return whether a mirror has the spec and labels of its object."""
    try:
        return mirror.checked_spec() == status.spec and mirror.own_labels == status.labels
    except InvalidInput:
        return False
