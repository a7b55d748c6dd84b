"""Creates the parts of one replica of the controller, and connects their callbacks.

An *object* is a lock, barrier or the like in Redis, and its *resource* is the custom resource in Kubernetes. A
*snapshot* is an object's state as read from Redis. A *sweep* queues all objects for reconciliation, changed or not.
"""

from typing import TYPE_CHECKING

from konductor_core.controller.datastore.functions import FunctionLoader
from konductor_core.controller.datastore.old_clients import OldClientReporter
from konductor_core.controller.datastore.redis_tls import RedisTls
from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.datastore.usage import UsageReader
from konductor_core.controller.installation.claim import RedisOwnership
from konductor_core.controller.leader import Leader
from konductor_core.controller.objects.gates import GateController
from konductor_core.controller.objects.limits import ObjectLimit
from konductor_core.controller.objects.obsolete_mirrors import ObsoleteMirrors
from konductor_core.controller.objects.projection import EVICTS
from konductor_core.controller.objects.reconcile import Reconciler
from konductor_core.controller.objects.resource_client import ResourceClient
from konductor_core.controller.objects.restore import NamespaceRestorer
from konductor_core.controller.objects.status_writer import StatusWriter
from konductor_core.controller.objects.sweep import Sweeper
from konductor_core.controller.objects.unlisted_holders import UnlistedHolderGuard
from konductor_core.controller.observability.dependencies import ApiCheck, RedisCheck
from konductor_core.controller.observability.events import EventRecorder, EventWriter
from konductor_core.controller.observability.faults import ErrorReporter
from konductor_core.controller.observability.monitoring import Metrics
from konductor_core.controller.observability.stalls import StallDetector
from konductor_core.controller.pods.arrivals.blocked import BlockedLatches
from konductor_core.controller.pods.parts import PodParts
from konductor_core.controller.pods.reporting.long_waits import LongWaitReporter
from konductor_core.controller.pods.reporting.obstacles.idle_work import IdleWorkReporter
from konductor_core.controller.pods.reporting.open_barriers import OpenBarrierReporter
from konductor_core.controller.pods.reporting.pod_failures import PodFailureReporter
from konductor_core.controller.pods.reporting.redis_outage import RedisOutageReporter
from konductor_core.controller.pods.reporting.start_progress import StartProgressTracker
from konductor_core.controller.redis_follower import RedisFollower
from konductor_core.controller.tenants.disabled_users import UserSuspender
from konductor_core.controller.tenants.guests import GuestAccessManager
from konductor_core.controller.tenants.network import RedisPolicy
from konductor_core.controller.tenants.quotas import QuotaEnforcer
from konductor_core.controller.tenants.tenancy import ConnectionSecretManager
from konductor_core.controller.watches.access import connect
from konductor_core.controller.watches.cluster_cache import ClusterCache
from konductor_core.controller.watches.watching import ResourceWatcher
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Unavailable
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.settings.redis_url import with_client_name
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kubernetes.aio.client import Configuration

    from konductor_core.controller.settings import ControllerSettings
    from konductor_core.controller.watches.cluster_cache import Pod, Resource
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models.objects import Status

__all__ = ["Wiring"]


class Wiring:
    """The parts of one replica. None of them runs yet. `work_as_leader` is run while the replica is the leader."""

    def __init__(
        self, settings: ControllerSettings, configuration: Configuration, work_as_leader: Callable[[], Awaitable[None]]
    ) -> None:
        self.settings = settings
        # Standby replicas wait for the election's semaphore on purpose, which must not count as a stall.
        self.stalls = StallDetector(standby=ObjectRef(Kind.SEMAPHORE, settings.redis.namespace, CONTROLLER))
        self.metrics = Metrics(settings.metrics_objects, self.stalls)
        self.cache = ClusterCache()
        # `QuotaEnforcer` recognizes the controller's connections by this client name.
        url = with_client_name(settings.redis.redis_url, CONTROLLER)
        self._redis = settings.redis._replace(redis_url=url)
        self.store = RedisStore(self._redis)
        self.api = connect(configuration, self.metrics.called, settings.gate_kinds)
        self.watch = ResourceWatcher(self.cache)
        self._create_parts()
        self.leader = Leader(self.store, self._redis, work_as_leader)

    def _create_parts(self) -> None:
        """Create the parts and connect their callbacks. Nothing runs yet."""
        settings, cache, api, store = self.settings, self.cache, self.api, self.store
        self.queue = object_queue(self._reconcile, workers=settings.workers, observe=self._observe_reconciliation)
        add = self.queue.add
        self._recorder = recorder = EventRecorder(api, settings.instance)
        self.redis_users = RedisUserManager(self._redis, lambda: cache.installation)
        self.ownership = RedisOwnership(
            cache, store, self.redis_users, recorder, has_users=settings.tenancy == "isolated"
        )
        self.redis_check = RedisCheck(
            store,
            UsageReader(self.redis_users),
            self.metrics,
            has_users=settings.tenancy == "isolated",
            on_eviction_change=self._report_eviction,
            may_write=lambda: self.ownership.stands,  # while Redis belongs to this installation
        )
        self.api_check = ApiCheck(api, settings.redis.namespace)
        self.error_reporter = ErrorReporter(recorder, self.metrics)
        self._create_pod_parts()
        obsolete_mirrors = ObsoleteMirrors()
        resources = ResourceClient(cache, api)
        self.statuses = StatusWriter(
            cache, resources, recorder, workers=settings.workers, observe=self.metrics.wrote_status
        )
        self.unlisted_holders = UnlistedHolderGuard(
            cache,
            api,
            store,
            self.error_reporter,
            is_gone=self.pods.lost_leases.is_gone,
            has_ended=self.pods.lost_leases.has_ended,
            statuses=self.statuses,
        )
        self.pods.lost_leases.awaits_placeholder = self.unlisted_holders.is_watched
        self.restore = NamespaceRestorer(
            cache,
            store,
            self.error_reporter,
            statuses=self.statuses,
            add=add,
            restored=self._namespace_restored,
            send_pulse=self.pods.heartbeat.send_now,
            unlisted_holders=self.unlisted_holders,
            bound=self.pods.bound_leases.records,
            obsolete_mirrors=obsolete_mirrors,
        )
        self.events = EventWriter(api, store, settings.instance)
        self.gates = GateController(cache, store, self.pods.state_reader, add=add, recorder=recorder)
        self.object_limit = ObjectLimit(settings.object_quota, recorder, add)
        self.reconciler = Reconciler(
            cache,
            api,
            store,
            history=self.pods.history,
            events=self.events,
            resources=resources,
            statuses=self.statuses,
            hold_times=self.metrics.hold_times,
            restore=self.restore.restore,
            observe=self._observe_status,
            observe_keys=self._observe_keys,
            problem=self.gates.problem,
            eviction=lambda: self.redis_check.eviction,
            limit=self.object_limit,
            watched=lambda kind: kind in self.watch.heard,
            bound=self.pods.bound_leases.records,
            obsolete_mirrors=obsolete_mirrors,
        )
        self.redis_tls = RedisTls(cache, api, store, self.redis_users.redis_servers, settings)
        self._old_clients = OldClientReporter(self._warn_administrators)
        self.functions = FunctionLoader(self._redis, store, cache, self._old_clients.note)
        self._create_tenant_parts()
        self.sweep = Sweeper(
            cache, api, store, self.error_reporter, add=self.queue.add_low_priority, interval=settings.resync_ms / 1000
        )
        self.redis_follower = RedisFollower(
            cache,
            store,
            self.queue,
            self.pods,
            sweep=self.sweep,
            metrics=self.metrics,
            error_reporter=self.error_reporter,
        )
        cache.resources.event_handlers.append(self._resource_changed)
        cache.pods.event_handlers.append(self._pod_changed)

    def _create_pod_parts(self) -> None:
        """Create the parts that take pods through their stages, and those that only report about pods."""
        cache, api, store, recorder = self.cache, self.api, self.store, self._recorder
        self.pods = PodParts(
            cache,
            api,
            store,
            recorder,
            error_reporter=self.error_reporter,
            blocked=BlockedLatches(cache, store, recorder, self.metrics),
            stalls=self.stalls,
            gate_kinds=self.settings.gate_kinds,
            is_redis_down=self._is_redis_down,
            observe_wait=self.metrics.gated.observe,
        )
        self.pod_failures = PodFailureReporter(cache, store, recorder)
        self.start_progress = StartProgressTracker(cache, self.stalls)
        self.redis_outage = RedisOutageReporter(cache, recorder, self._is_redis_down)
        self.long_waits = LongWaitReporter(
            cache, store, self.error_reporter, recorder, stalls=self.stalls, redis=self.redis_check
        )
        self.idle_reports = IdleWorkReporter(cache, self.pods.attempt_cache.living, store)
        self.open_barriers = OpenBarrierReporter(cache, self.pods.attempt_cache.living, api, store, recorder)

    def _create_tenant_parts(self) -> None:
        """Create the parts that give each namespace its access to Redis, and limit its use of Redis."""
        settings, cache, api, store, recorder = self.settings, self.cache, self.api, self.store, self._recorder
        usage, policy = UsageReader(self.redis_users), RedisPolicy(api, settings.redis.namespace, settings.redis_policy)
        suspender = UserSuspender(cache, self.redis_users, policy, recorder=recorder, metrics=self.metrics)
        self.quotas = QuotaEnforcer(api, usage, suspender, settings)
        users = self.redis_users if settings.tenancy == "isolated" else None
        guests = GuestAccessManager(
            cache, api, store, users, disabled=suspender, error_reporter=self.error_reporter, recorder=recorder
        )
        self.connection_secrets = ConnectionSecretManager(
            cache,
            api,
            store,
            self.redis_users,
            policy,
            tls=self.redis_tls,
            guests=guests,
            clear=usage.clear,
            await_move=self.pods.heartbeat.await_move,
            # An adopted namespace may have objects that were made with koncli. The sweep creates resources for them.
            adopted=self.check_all,
            recorder=recorder,
            error_reporter=self.error_reporter,
            settings=settings.redis,
            tenancy=settings.tenancy,
        )

    # ------------------------------------------------------------------------------------------------- callbacks

    def _is_redis_down(self) -> bool:
        return bool(self.redis_check.outage)

    def _resource_changed(self, key: ObjectRef, _before: Resource | None, after: Resource | None) -> None:
        """Queue a resource that has changed in Kubernetes.

        A standby also sees each status that the active replica writes. It queues such resources with low priority, like
        those of a sweep, because their spec is applied already.
        """
        if self.leader.leads or after is None or not after.is_current:
            self.queue.add(key)
        else:
            self.queue.forget(key)
            self.queue.add_low_priority(key)

    def _pod_changed(self, _key: ObjectRef, before: Pod | None, after: Pod | None) -> None:
        """When a pod ends, move its queued objects ahead of a running sweep: the pod may still hold their leases."""
        if before is None or before.ended:
            return
        if after is None or after.ended:
            for ref in before.acquires:
                if ref.parent in self.queue:
                    self.queue.add(ref.parent)

    async def _reconcile(self, key: ObjectRef) -> float | None:
        """Reconcile one object, and count a failure to reach Redis in the metrics."""
        try:
            return await self.reconciler.reconcile(key)
        except Unavailable:
            self.metrics.redis_errors.inc()
            raise

    def _observe_status(self, key: ObjectRef, status: Status | None) -> None:
        """Pass the snapshot of an object or a key, or None for a deleted one, to all parts that use snapshots."""
        self.start_progress.note(key, status)
        self.pods.note(key, status)
        if key.key:
            return
        for part in (self.metrics, self.gates, self.object_limit):
            part.note(key, status)
        if status is None:
            self.events.forget(key)
        else:
            self.redis_follower.note_reconciled(key, status.now_ms)

    def _observe_keys(self, key: ObjectRef, keys: KeysStatus) -> None:
        self.metrics.note_keys(key, keys)
        self.pods.scheduling_gates.note_keys(key, keys)

    def _namespace_restored(self, namespace: str) -> None:
        """Count the data loss, request a sweep, and write again what Redis had stored about the namespace's pods."""
        self.metrics.data_losses.inc()
        self.sweep.request()
        self.pods.arrivals.repeat(namespace)
        self.pods.reclaim.repeat(namespace)

    async def _report_eviction(self) -> None:
        """On the leader, report that Redis has begun or ceased to evict keys.

        A sweep updates the status condition `Durable` of all objects. If Redis evicts, the semaphore of the leader
        election also gets an Event.
        """
        if not self.leader.leads:
            return
        self.sweep.request()
        if warning := self.redis_check.eviction:
            await self._warn_administrators(EVICTS, warning)

    async def _warn_administrators(self, reason: str, message: str, identity: str = "") -> None:
        """Write a Warning Event about the whole installation, on the semaphore of the leader election."""
        election_ref = ObjectRef(Kind.SEMAPHORE, self.store.system, CONTROLLER)
        resource = self.cache.resource(election_ref)
        await self._recorder.emit(election_ref, resource.uid if resource else "", reason, message, identity=identity)

    def check_all(self) -> None:
        """Request a sweep, if this replica leads. A standby needs none: every new leader begins with a sweep."""
        if self.leader.leads:
            self.sweep.request()

    def _observe_reconciliation(self, key: ObjectRef, waited: float, took: float, ok: bool) -> None:  # noqa: FBT001 - observer of a WorkQueue
        """Record a reconciliation in the metrics. After a success, the queue forgets an object without a resource."""
        self.metrics.reconciled(key, waited, took, ok)
        if ok and self.cache.resource(key) is None:
            self.queue.forget(key)
