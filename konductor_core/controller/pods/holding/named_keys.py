"""Keeps the keys that pods name from expiring, until those pods have ended.

A *key* is one copy of a keyed resource, such as `v2` in `gate/migrated/v2`. Redis deletes a key that nothing has used
for its `keyTTL`. A pod that has passed its wait does not use the key again. But the pod that replaces it a week later
needs the same key.

A pod's *run* names one execution of a pipeline, such as tonight's date, and is its default key. A *snapshot* (`status`)
is the state of an object, as read from Redis.
"""

from collections import Counter
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import may_look, reference_of
from konductor_core.controller.work_queue import object_queue
from konductor_core.flows.maintenance import object_metadata
from konductor_core.flows.opening.gates import OPENING
from konductor_core.flows.protocol.objects import keys_of
from konductor_core.values.holds import HoldEnd

if TYPE_CHECKING:
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod
    from konductor_core.models.objects import Status
    from konductor_core.values.identity import ObjectRef

__all__ = ["KeyRenewer", "keys_named_by"]

RENEWALS_PER_KEY_TTL: Final = 4
"""With four renewals, a key with a `keyTTL` of a minute outlasts 45 s without a leader."""


def keys_named_by(pod: Pod | None) -> set[ObjectRef]:
    """Return the keys of barriers and other kinds that open, as a pod's annotations name them.

    Where an annotation names no key, the pod's run stands for one. The pod does not say whether an object is keyed, so
    the result may have keys of objects that are not.
    """
    if pod is None or pod.is_over:
        return set()
    requested, namespace = pod.requested, pod.key.namespace
    refs = [target.ref(namespace) for target in (*requested.waits, *requested.arrives)]
    refs += [reference_of(condition, namespace) for condition in requested.conditions]
    # `hold-until` may name a barrier too.
    if end := HoldEnd.of(requested.hold_until, namespace):
        refs.append(end.ref)
    keys = {ref.in_run(requested.run) for ref in refs if ref.kind in OPENING}
    return {ref for ref in keys if ref.key}


class KeyRenewer:
    """Renews each key at the same rate, however many pods name it.

    The caller must pass every snapshot of an object to `note`.
    """

    def __init__(self, cache: ClusterCache, store: RedisStore) -> None:
        self._cache = cache
        self._store = store
        self._pods: dict[ObjectRef, Counter[str]] = {}
        """For each key, the number of pods that name it, by their namespace."""
        self._key_ttls_ms: dict[ObjectRef, int] = {}
        """The last known keyTTL of each keyed object, in ms."""
        self._queue = object_queue(self._renew, workers=2)

    async def run(self) -> None:
        """Renew until cancelled."""
        self._pods.clear()
        with self._cache.pods.followed_by(self._pod_changed):
            await self._queue.run()

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Renew an object's keys now if it is new or its `keyTTL` has changed: the planned renewal may be too late."""
        ttl_ms = status.spec.effective_key_ttl_ms if status else None
        if ttl_ms is None:
            self._key_ttls_ms.pop(ref, None)
        elif self._key_ttls_ms.get(ref) != ttl_ms:
            self._key_ttls_ms[ref] = ttl_ms
            for key in self._pods:
                if key.name == ref.name and key.parent == ref:
                    self._queue.add(key)

    def _pod_changed(self, pod_ref: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """Count the pods of each key. Renew a key when a namespace's first pod names it, and when its last one ends."""
        old_keys, new_keys = keys_named_by(before), keys_named_by(after)
        for key in new_keys - old_keys:
            counts = self._pods.setdefault(key, Counter())
            counts[pod_ref.namespace] += 1
            if counts[pod_ref.namespace] == 1:
                self._queue.add(key)
        for key in old_keys - new_keys:
            self._pods[key][pod_ref.namespace] -= 1
            if not self._pods[key][pod_ref.namespace]:
                self._queue.add(key)  # the keyTTL counts from the end of the last pod

    async def _renew(self, key: ObjectRef) -> float | None:
        """Renew a key; return the seconds until its next renewal, or None."""
        parent = await self._store.run(object_metadata.epoch_of(keys_of(key.parent)))
        ttl_ms = parent.key_ttl_ms if parent else 0
        if not ttl_ms:  # the object is missing, or not keyed
            self._key_ttls_ms.pop(key.parent, None)  # so that `note` resumes the renewals after a restore
        elif any(self._may_keep(key, pod_namespace) for pod_namespace in self._pods.get(key, ())):
            await self._store.run(object_metadata.keep_key(keys_of(key)))
        # A namespace whose last pod has ended has had its final renewal now. Unary `+` drops the counts of zero.
        pod_counts = +self._pods.pop(key, Counter())
        if not pod_counts:
            self._queue.forget(key)
            return None
        self._pods[key] = pod_counts
        return ttl_ms / 1000 / RENEWALS_PER_KEY_TTL if ttl_ms else None

    def _may_keep(self, key: ObjectRef, pod_namespace: str) -> bool:
        """Return whether the pods of a namespace may keep a key alive.

        Pods of a namespace that is not allowed to read the key must not fill another team's quota.
        """
        namespace = self._cache.namespaces.items.get(key.namespace)
        return key.namespace == pod_namespace or (
            namespace is not None and may_look(namespace.gates_from, pod_namespace)
        )
