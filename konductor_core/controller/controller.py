"""One replica of the controller: creates its parts, connects them, and decides when each of them runs.

An *installation* is Konductor in one cluster, and a Redis belongs to one installation. A replica's parts run in four
groups:

- Always: the watches of the cluster, the checks of Redis and of the API, and the HTTP server.
- Unless Redis is known to belong to another installation: the parts that start pods that need no Redis.
- While Redis belongs to this installation: the loader of Redis Functions, the heartbeat, the guard of pods' leases,
  and the leader election.
- While the replica is the leader, also called *active*: all other parts, such as the reconciliation of objects.

An *object* is a lock, barrier or the like in Redis, and its *resource* is the custom resource in Kubernetes. A
*snapshot* is an object's state as read from Redis. A *sweep* queues all objects for reconciliation, changed or not.
"""

import asyncio
import logging
from collections import defaultdict
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from konductor_core import __version__
from konductor_core.controller.datastore.functions import FunctionLoader
from konductor_core.controller.datastore.history import HistoryReader
from konductor_core.controller.datastore.old_clients import OldClientReporter
from konductor_core.controller.datastore.redis_tls import RedisTls
from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.datastore.usage import UsageReader
from konductor_core.controller.installation.claim import RedisOwnership
from konductor_core.controller.leader import Leader
from konductor_core.controller.objects.gates import GateController
from konductor_core.controller.objects.limits import ObjectLimit
from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
from konductor_core.controller.objects.obsolete_mirrors import ObsoleteMirrors
from konductor_core.controller.objects.projection import EVICTS
from konductor_core.controller.objects.reconcile import Reconciler
from konductor_core.controller.objects.resource_client import ResourceClient
from konductor_core.controller.objects.restore import NamespaceRestorer
from konductor_core.controller.objects.status_writer import StatusWriter
from konductor_core.controller.objects.sweep import Sweeper, kinds_in_use, refresh, retry
from konductor_core.controller.objects.unlisted_holders import UnlistedHolderGuard
from konductor_core.controller.observability.clock import wall_clock_ms
from konductor_core.controller.observability.condition_waits import longest_waits
from konductor_core.controller.observability.dependencies import ApiCheck, RedisCheck
from konductor_core.controller.observability.events import EventRecorder, EventWriter
from konductor_core.controller.observability.faults import ErrorReporter, keep_running
from konductor_core.controller.observability.monitoring import HttpServer, Metrics
from konductor_core.controller.observability.stalls import StallDetector
from konductor_core.controller.pods.arrivals.attempt_cache import AttemptCache
from konductor_core.controller.pods.arrivals.blocked import BlockedLatches
from konductor_core.controller.pods.arrivals.counting import ArrivalReporter
from konductor_core.controller.pods.holding.bound_leases import BoundLeaseRestorer
from konductor_core.controller.pods.holding.holds import HoldManager
from konductor_core.controller.pods.holding.lease_audit import LeaseAuditor
from konductor_core.controller.pods.holding.lease_guard import LeaseGuard
from konductor_core.controller.pods.holding.lost_leases import LostLeaseHandler
from konductor_core.controller.pods.holding.named_keys import KeyRenewer
from konductor_core.controller.pods.holding.pulse import ControllerHeartbeat
from konductor_core.controller.pods.pod_watch import PodWatcher
from konductor_core.controller.pods.releasing.ready_pods import ReadinessRecorder
from konductor_core.controller.pods.releasing.reclaim import LeaseReclaimer
from konductor_core.controller.pods.reporting.long_waits import LongWaitReporter
from konductor_core.controller.pods.reporting.obstacles.idle_work import IdleWorkReporter
from konductor_core.controller.pods.reporting.obstacles.reports import ObstacleReporter
from konductor_core.controller.pods.reporting.open_barriers import OpenBarrierReporter
from konductor_core.controller.pods.reporting.pod_failures import PodFailureReporter
from konductor_core.controller.pods.reporting.pod_origins import PodOriginPublisher
from konductor_core.controller.pods.reporting.redis_outage import RedisOutageReporter
from konductor_core.controller.pods.reporting.start_progress import StartProgressTracker
from konductor_core.controller.pods.stopping.holder_stopper import HolderStopper
from konductor_core.controller.pods.stopping.start_timeout import UnstartedHolderChecker
from konductor_core.controller.pods.stopping.stop_requests import StopRequestHandler
from konductor_core.controller.pods.waiting.outdated_pods import OutdatedPodDeleter
from konductor_core.controller.pods.waiting.scheduling_gates import SchedulingGateController
from konductor_core.controller.pods.waiting.wait_for.tracker import WaitForTracker
from konductor_core.controller.tenants.disabled_users import UserSuspender
from konductor_core.controller.tenants.guests import GuestAccessManager
from konductor_core.controller.tenants.network import RedisPolicy
from konductor_core.controller.tenants.quotas import QuotaEnforcer
from konductor_core.controller.tenants.tenancy import ConnectionSecretManager
from konductor_core.controller.watches.access import connect
from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace
from konductor_core.controller.watches.nodes import UnreadyNodes
from konductor_core.controller.watches.reflector import Reflector
from konductor_core.controller.watches.watching import ResourceWatcher, WatchEnded
from konductor_core.controller.work_queue import object_queue
from konductor_core.errors import Unavailable
from konductor_core.flows.maintenance import election
from konductor_core.kube_client import Scope
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.settings.redis_url import with_client_name
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.installation import GUIDE

if TYPE_CHECKING:
    from kubernetes.aio.client import Configuration

    from konductor_core.controller.settings import ControllerSettings
    from konductor_core.controller.watches.cluster_cache import Pod, Resource
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.models.objects import Status

__all__ = ["Controller"]

log = logging.getLogger(__name__)

CLEAN_INTERVAL_SECONDS: Final = 1.0
"""How often reconciled objects are removed from the sets of changed objects in Redis."""
WATCH_RESTART_PAUSE_SECONDS: Final = 2.0
"""The pause before a watch that kopf has given up starts again."""
MAX_STALL_SECONDS: Final = 90.0
"""`/healthz` fails if work is due and none has ended for this long. A single reconciliation times out sooner."""


class Controller:
    """Holds the parts of one replica. The kopf handlers in `handlers` start it, pass events to it, and stop it."""

    def __init__(self, settings: ControllerSettings, configuration: Configuration) -> None:
        self._settings = settings
        # Standby replicas wait for the election's semaphore on purpose, which must not count as a stall.
        self.stalls = StallDetector(standby=ObjectRef(Kind.SEMAPHORE, settings.redis.namespace, CONTROLLER))
        self.metrics = Metrics(settings.metrics_objects, self.stalls)
        self.cache = ClusterCache()
        # `QuotaEnforcer` recognizes the controller's connections by this client name.
        url = with_client_name(settings.redis.redis_url, CONTROLLER)
        self._redis = settings.redis._replace(redis_url=url)
        self.store = RedisStore(self._redis)
        self.api = connect(configuration, self.metrics.called, settings.gate_kinds)
        self.listening: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        """Gets the port of the HTTP server, once that listens."""
        self.configuration = configuration
        self.kinds_served = asyncio.Event()
        """Set once the API server has answered for each of Konductor's kinds, so their CRDs are installed."""
        self.watch = ResourceWatcher(self.cache)
        self._pods = PodWatcher(self.cache, self.api)
        self._namespaces = Reflector(self.api, Scope("Namespace"), self.cache.namespaces, Namespace.of)
        self._nodes = UnreadyNodes(self.api)
        self.heartbeat = ControllerHeartbeat(self.cache, self.store)
        self._reconciled_at_ms: defaultdict[str, dict[ObjectRef, int]] = defaultdict(dict)
        """By namespace, the objects reconciled since `_clean_changes` last ran, each with the time of its snapshot."""
        self._create_parts()

    def _create_parts(self) -> None:
        """Create the parts and connect their callbacks. Nothing runs yet."""
        settings, cache, api, store = self._settings, self.cache, self.api, self.store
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
        self.holder_stopper = HolderStopper(cache, api, recorder)
        self.lost_leases = LostLeaseHandler(cache, self.holder_stopper, recorder, self._nodes)
        self.bound_leases = BoundLeaseRestorer(cache, self.lost_leases.has_lost)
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
            has_lost=self.lost_leases.has_lost,
            has_ended=self.lost_leases.has_ended,
            statuses=self.statuses,
        )
        self.lost_leases.awaits_placeholder = self.unlisted_holders.is_watched
        self.restore = NamespaceRestorer(
            cache,
            store,
            self.error_reporter,
            statuses=self.statuses,
            add=add,
            restored=self._namespace_restored,
            send_pulse=self.heartbeat.send_now,
            unlisted_holders=self.unlisted_holders,
            bound=self.bound_leases.records,
            obsolete_mirrors=obsolete_mirrors,
        )
        self.history = HistoryReader(store)
        self.events = EventWriter(api, store, settings.instance)
        self.attempt_cache = AttemptCache(cache, api, store.system, self._is_redis_down)
        self.state_reader = ObservedStateReader(
            cache, api, store, self.attempt_cache.pods_of, settings.gate_kinds, is_down=self._is_redis_down
        )
        self.gates = GateController(cache, store, self.state_reader, add=add, recorder=recorder)
        self.object_limit = ObjectLimit(settings.object_quota, recorder, add)
        self.reconciler = Reconciler(
            cache,
            api,
            store,
            history=self.history,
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
            bound=self.bound_leases.records,
            obsolete_mirrors=obsolete_mirrors,
        )
        self._create_pod_parts()
        self.redis_tls = RedisTls(cache, api, store, self.redis_users.redis_servers, settings)
        self._old_clients = OldClientReporter(self._warn_administrators)
        self.functions = FunctionLoader(self._redis, store, cache, self._old_clients.note)
        self._create_tenant_parts()
        self.sweep = Sweeper(
            cache, api, store, self.error_reporter, add=self.queue.add_low_priority, interval=settings.resync_ms / 1000
        )
        self.leader = Leader(store, self._redis, self._work_as_leader)
        cache.resources.event_handlers.append(self._resource_changed)
        cache.pods.event_handlers.append(self._pod_changed)

    def _create_pod_parts(self) -> None:
        """Create the parts that follow pods through their stages: waiting, holding, stopping and releasing."""
        cache, api, store, recorder = self.cache, self.api, self.store, self._recorder
        self.reclaim = LeaseReclaimer(cache, api, store, self.error_reporter)
        self.ready_pods = ReadinessRecorder(cache, api, recorder)
        # Counts the pods and Jobs that have succeeded at their barriers and wait groups.
        self.arrivals = ArrivalReporter(
            self.attempt_cache, api, store, recorder, BlockedLatches(cache, store, recorder, self.metrics)
        )
        self.holds = HoldManager(cache, api, store, self.attempt_cache, self.error_reporter)
        self.stop_requests = StopRequestHandler(cache, self.holder_stopper, recorder)
        self.pod_failures = PodFailureReporter(cache, store, recorder)
        self.start_progress = StartProgressTracker(cache, self.stalls)
        self.pod_origins = PodOriginPublisher(cache, store)
        self.outdated_pods = OutdatedPodDeleter(cache, api, recorder, self.state_reader)
        self.conditions = WaitForTracker(
            cache,
            api,
            store,
            recorder,
            self.state_reader,
            outdated_pod_deleter=self.outdated_pods,
            on_end=self.pod_origins.note_waits,
        )
        self.scheduling_gates = SchedulingGateController(
            cache, api, store, recorder, self.metrics.gated, nodes=self._nodes, conditions=self.conditions
        )
        self.unstarted_holders = UnstartedHolderChecker(cache, api, store, recorder)
        # These two must know the leases of a pod without a sidecar before its scheduling gate is removed.
        self.scheduling_gates.binding += [self.bound_leases.note, self.unstarted_holders.note]
        self.redis_outage = RedisOutageReporter(cache, recorder, self._is_redis_down)
        self.long_waits = LongWaitReporter(
            cache, store, self.error_reporter, recorder, stalls=self.stalls, redis=self.redis_check
        )
        self.history.event_handlers.append(self.lost_leases.hear)
        self.lease_audit = LeaseAuditor(cache, store, self.lost_leases)
        self.lease_guard = LeaseGuard(cache, store)
        self.obstacles = ObstacleReporter(
            cache, api, store, recorder, self.stalls, nodes=self._nodes, denials=self.scheduling_gates.denials
        )
        self.idle_reports = IdleWorkReporter(cache, self.attempt_cache.living, store)
        self.named_keys = KeyRenewer(cache, store)  # keeps the keys that pods name, such as a run's, from expiring
        self.open_barriers = OpenBarrierReporter(cache, self.attempt_cache.living, api, store, recorder)

    def _create_tenant_parts(self) -> None:
        """Create the parts that give each namespace its access to Redis, and limit its use of Redis."""
        settings, cache, api, store, recorder = self._settings, self.cache, self.api, self.store, self._recorder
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
            await_move=self.heartbeat.await_move,
            # An adopted namespace may have objects that were made with koncli. The sweep creates resources for them.
            adopted=self.check_all,
            recorder=recorder,
            error_reporter=self.error_reporter,
            settings=settings.redis,
            tenancy=settings.tenancy,
        )

    async def run(self, http: HttpServer) -> None:
        """Run all parts until cancelled. Raises `OSError` if the port is in use."""
        async with self.store, self.api, self.redis_users, self.functions, asyncio.TaskGroup() as tasks:
            tasks.create_task(http.run(self._settings.host, self._settings.port, self.listening.set_result))
            tasks.create_task(keep_running(self.redis_check.run, "the check of Redis"))
            await retry(partial(kinds_in_use, self.api), "waiting for the Kubernetes API")
            tasks.create_task(keep_running(self.api_check.run, "the check of the Kubernetes API"))
            self.kinds_served.set()
            tasks.create_task(keep_running(self._namespaces.run, "the watch of namespaces"))
            # The requests that are made for pods carry the installation's ID, which is the UID of `kube-system`.
            await self._namespaces.synced.wait()
            for watch in (self._pods, self.attempt_cache):
                tasks.create_task(keep_running(watch.run, type(watch).__name__))
            await keep_running(self._list_everything, "listing the objects of the cluster")
            tasks.create_task(keep_running(self.ownership.run, "the claim of Redis"))
            tasks.create_task(self.ownership.while_it_stands(self._use_redis))
            tasks.create_task(self.ownership.unless_refused(self._work_without_redis))

    async def _work_without_redis(self) -> None:
        """Run the parts that look after pods while Redis is away or no replica leads, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            for part in (self.state_reader, self.conditions, self.outdated_pods, self.redis_outage, self.ready_pods):
                tasks.create_task(keep_running(part.run, type(part).__name__))
            tasks.create_task(keep_running(self.scheduling_gates.run_without_redis, "removing scheduling gates"))

    async def _use_redis(self) -> None:
        """Run the parts that write to Redis, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(keep_running(self.functions.run, "loading functions"))  # an election needs them
            tasks.create_task(keep_running(self._old_clients.run, "reporting old clients"))
            tasks.create_task(keep_running(self.heartbeat.run, "the pulse"))
            tasks.create_task(keep_running(self.lease_guard.run, "the guard of leases"))
            tasks.create_task(self.leader.run())

    async def before_watch_restarts(self, kind: str, error: WatchEnded) -> None:
        """Wait until the API serves all kinds again, and request a sweep. Called before kopf restarts a failed watch.

        The new watch begins with a list, which has no event for a resource that was deleted meanwhile. The sweep finds
        those.
        """
        log.warning("%s; starting them again", error)
        await asyncio.sleep(WATCH_RESTART_PAUSE_SECONDS)
        await retry(partial(kinds_in_use, self.api), "waiting for the Kubernetes API")
        self.watch.heard.discard(kind)
        self.check_all()

    async def _list_everything(self) -> None:
        """Fill the cache with all resources, and set `cache.synced` once the watches of their kinds are running.

        The list comes after the watches have started, in case a resource has changed before its watch ran.
        """
        await self._pods.synced.wait()
        while not self.cache.synced:
            used_kinds = await retry(partial(kinds_in_use, self.api), "looking for the objects of the cluster")
            if await self.watch.hears(used_kinds):  # an event of each kind proves that its watch runs
                await retry(partial(refresh, self.cache, self.api), "listing the objects of the cluster")
                # The list may have found a further kind, whose watch has not sent an event yet. Then begin again.
                self.cache.synced = self.cache.kinds() <= self.watch.heard

    # ---------------------------------------------------------------------------------------- the active replica

    async def _work_as_leader(self) -> None:
        """Run the parts that only the active replica has, until cancelled."""
        await self.ownership.confirm()
        self.metrics.active.set(1)
        for key, resource in self.cache.resources.items.items():
            if resource.is_in_use:  # its pods may have ended while no replica was active
                self.queue.add(key)
        try:
            async with asyncio.TaskGroup() as tasks:
                for part in (
                    self.queue,
                    self.statuses,
                    self.restore,
                    self.unlisted_holders,
                    self.connection_secrets,
                    self.redis_tls,
                    self.quotas,
                    self.gates,
                    self.sweep,
                    self.events,
                    self._nodes,
                    # Pods that wait:
                    self.scheduling_gates,
                    # Pods that hold leases:
                    self.holds,
                    self.named_keys,
                    self.lost_leases,
                    self.lease_audit,
                    # Pods that must stop:
                    self.stop_requests,
                    self.holder_stopper,
                    self.unstarted_holders,
                    # Releases and arrivals:
                    self.reclaim,
                    self.arrivals,
                    # Reports about pods:
                    self.long_waits,
                    self.pod_origins,
                    self.pod_failures,
                    self.open_barriers,
                    self.obstacles,
                    self.idle_reports,
                ):
                    tasks.create_task(keep_running(part.run, type(part).__name__))
                if self.redis_check.eviction:
                    tasks.create_task(self._report_eviction())
                tasks.create_task(keep_running(self._announce_election, "announcing the election"))
                tasks.create_task(keep_running(self._follow_redis, "following Redis"))
                tasks.create_task(keep_running(self._clean_changes, "cleaning the changes"))
        finally:
            self.metrics.active.set(0)
            self.metrics.forget_objects()

    async def _reconcile(self, key: ObjectRef) -> float | None:
        """Reconcile one object, and count a failure to reach Redis in the metrics."""
        try:
            return await self.reconciler.reconcile(key)
        except Unavailable:
            self.metrics.redis_errors.inc()
            raise

    async def _announce_election(self) -> None:
        """Store the controllers' namespace in Redis, so that `koncli explain` can see whether any of them leads."""
        await self.store.run(election.announce(self._settings.redis.namespace))

    async def _follow_redis(self) -> None:
        """Queue the objects that change in Redis, as its Pub/Sub messages announce them, until cancelled."""
        async for key in self.store.nudges():
            if key is None:  # the subscription has begun, or begun again, so messages may have been missed
                await self._catch_up_with_redis()
            elif key.kind == "Pod":  # news, such as a grant, of the permits that we have requested for a gated pod
                self.scheduling_gates.permits.hear(key.namespace, key.name)
            else:
                self.metrics.nudges.inc()
                # If the namespace has a long backlog, an object without a resource is left for the next sweep.
                if self.cache.resource(key) is not None or not self.queue.is_crowded(key.namespace):
                    self.queue.add(key)

    async def _catch_up_with_redis(self) -> None:
        """Check what may have changed while no messages arrived: pods' requests and leases, and changed objects."""
        self.scheduling_gates.permits.look_at_all()
        self.lease_audit.compare_bound()
        try:
            for namespace in tuple(self.cache.namespaces.items):
                async with self.error_reporter.contained(namespace, "cannot read which objects have changed"):
                    for key in await self.store.changed(namespace):
                        self.queue.add(key)
        except Unavailable as error:
            log.warning("cannot read which objects have changed: %s; checking all objects instead", error)
            self.sweep.request()

    async def _clean_changes(self) -> None:
        """Remove reconciled objects from Redis' sets of changed objects, at intervals, until cancelled."""
        while True:
            await asyncio.sleep(CLEAN_INTERVAL_SECONDS)
            reconciled, self._reconciled_at_ms = self._reconciled_at_ms, defaultdict(dict)
            for namespace, snapshot_times_ms in reconciled.items():
                try:
                    async with self.error_reporter.contained(namespace, "cannot clean the set of changed objects"):
                        await self.store.reconciled(namespace, snapshot_times_ms)
                except Unavailable as error:
                    log.debug("%s: %s", namespace, error)  # these objects are reconciled once more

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

    def _observe_status(self, key: ObjectRef, status: Status | None) -> None:
        """Pass an object's snapshot, or None for a deleted object, to all parts that use snapshots.

        The snapshot of one key of a keyed object goes only to the parts that follow leases, waits and arrivals.
        """
        self.start_progress.note(key, status)
        self.arrivals.note(key, status)
        self.holds.note(key, status)
        self.stop_requests.note(key, status)
        if key.key:
            self.reclaim.note(key, status)
            self.lost_leases.note(key, status)
            return
        for part in (
            self.metrics,
            self.reclaim,
            self.lost_leases,
            self.named_keys,
            self.scheduling_gates,
            self.gates,
            self.object_limit,
        ):
            part.note(key, status)
        if status is None:
            self.history.forget(key)
            self.events.forget(key)
        else:
            self._reconciled_at_ms[key.namespace][key] = status.now_ms

    def _observe_keys(self, key: ObjectRef, keys: KeysStatus) -> None:
        self.metrics.note_keys(key, keys)
        self.scheduling_gates.note_keys(key, keys)

    def _namespace_restored(self, namespace: str) -> None:
        """Count the data loss, request a sweep, and write again what Redis had stored about the namespace's pods."""
        self.metrics.data_losses.inc()
        self.sweep.request()
        self.arrivals.repeat(namespace)
        self.reclaim.repeat(namespace)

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

    # ---------------------------------------------------------------------------------------------- HTTP answers

    def stuck(self) -> list[str]:
        """Return why `/healthz` must fail, as sentences. The list is empty while the work queue makes progress."""
        if self.queue.stalled() > MAX_STALL_SECONDS:
            return [f"objects are due, and none has been reconciled for {self.queue.stalled():.0f} s"]
        return []

    def unready(self) -> list[str]:
        """Return why `/readyz` must fail, as sentences: the reasons for which this replica could not lead.

        Redis must have answered once, so that a rollout with a wrong password or certificate keeps the old replicas,
        which work. A later outage makes no replica unready, because another replica could do no more.
        """
        problems = [] if self.cache.synced else ["the objects of the cluster are not listed yet"]
        if not self.redis_check.answered:
            problems.append(self.redis_check.outage)
        elif self.ownership.refusal:
            problems.append(f"{self.ownership.refusal}; {GUIDE}")
        elif self.cache.synced and not self.ownership.stands:
            problems.append("Redis has not accepted the ID of this installation yet")
        return problems

    def metrics_text(self) -> bytes:
        """Return the answer of `/metrics`."""
        self.metrics.backlog.set(self._backlog())
        self.metrics.unscheduled.set(self.scheduling_gates.waiting if self.leader.leads else 0)
        self.metrics.without_lease.clear()
        if self.leader.leads:
            for namespace, count in self.lost_leases.still_running().items():
                self.metrics.without_lease.labels(namespace).set(count)
        self.metrics.condition_waits.clear()
        waits = self.conditions.waits() if self.leader.leads else {}
        denied = self.scheduling_gates.denials.blocked() if self.leader.leads else {}
        if waits or denied:
            for series, seconds in longest_waits(self.cache.pods.items, waits, denied, wall_clock_ms()).items():
                self.metrics.condition_waits.labels(*series).set(seconds)
        return self.metrics.text()

    def _backlog(self) -> int:
        """Return the number of objects and statuses that are due. A standby handles none, and reports 0."""
        return self.queue.backlog() + self.statuses.backlog() if self.leader.leads else 0

    def status_document(self) -> dict[str, Any]:
        """Return the answer of `/status`."""
        now = asyncio.get_running_loop().time()
        swept_at = self.sweep.done_at
        problems = [
            *self.stuck(),
            *self.unready(),
            self.redis_check.outage,
            self.redis_check.refusal,
            self.redis_check.eviction,
            self.redis_check.missing,
            self.connection_secrets.problem,
            self.functions.problem,
        ]
        return {
            "version": __version__,
            "instance": self._settings.instance,
            "active": self.leader.leads,
            "fencingToken": self.leader.token,
            "synced": self.cache.synced,
            "backlog": self._backlog(),
            "objects": self.metrics.summary(),
            "secondsSinceSweep": None if swept_at is None else round(now - swept_at, 1),
            "problems": list(dict.fromkeys(problem for problem in problems if problem)),
        }
