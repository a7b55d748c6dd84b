"""Creates and connects the parts of the controller that take pods through their stages.

The controller runs them in a cluster, and `koncli local run` on an API in memory. So neither this module nor those
parts may import kopf, the package `kubernetes` or Prometheus' client.

A *snapshot* (`status`) is the state of a lock, barrier or the like, as read from Redis.
"""

from typing import TYPE_CHECKING, Protocol

from konductor_core.controller.datastore.history import HistoryReader
from konductor_core.controller.objects.observed_state_reader import ObservedStateReader
from konductor_core.controller.pods.arrivals.attempt_cache import AttemptCache
from konductor_core.controller.pods.arrivals.counting import ArrivalReporter
from konductor_core.controller.pods.holding.bound_leases import BoundLeaseRestorer
from konductor_core.controller.pods.holding.holds import HoldManager
from konductor_core.controller.pods.holding.lease_audit import LeaseAuditor
from konductor_core.controller.pods.holding.lease_guard import LeaseGuard
from konductor_core.controller.pods.holding.lost_leases import LostLeaseHandler
from konductor_core.controller.pods.holding.named_keys import KeyRenewer
from konductor_core.controller.pods.holding.pulse import ControllerHeartbeat
from konductor_core.controller.pods.releasing.early_releases import EarlyReleaseRecorder
from konductor_core.controller.pods.releasing.ready_pods import ReadinessRecorder
from konductor_core.controller.pods.releasing.reclaim import LeaseReclaimer
from konductor_core.controller.pods.reporting.obstacles.reports import ObstacleReporter
from konductor_core.controller.pods.reporting.pod_origins import PodOriginPublisher
from konductor_core.controller.pods.stopping.holder_stopper import HolderStopper
from konductor_core.controller.pods.stopping.start_timeout import UnstartedHolderChecker
from konductor_core.controller.pods.stopping.stop_requests import StopRequestHandler
from konductor_core.controller.pods.waiting.outdated_pods import OutdatedPodDeleter
from konductor_core.controller.pods.waiting.scheduling_gates import SchedulingGateController
from konductor_core.controller.pods.waiting.wait_for.tracker import WaitForTracker
from konductor_core.controller.watches.nodes import UnreadyNodes

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.observability.stalls import StallDetector
    from konductor_core.controller.pods.arrivals.blocked import BlockedLatches
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status
    from konductor_core.values.api_kinds import ApiKind
    from konductor_core.values.identity import ObjectRef

__all__ = ["Part", "PodParts"]


class Part(Protocol):
    """A part of the controller that has work of its own."""

    @property
    def run(self) -> Callable[[], Awaitable[None]]:
        """Works until cancelled."""


class PodParts:
    """The parts for pods. Nothing runs yet, and the caller must pass every snapshot to `note`.

    - `gate_kinds` are the further kinds, such as Certificate, that conditions may name.
    - `is_redis_down` returns whether Redis is known to be unreachable.
    - `observe_wait` gets the seconds for which each pod has had its scheduling gate.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        recorder: EventRecorder,
        *,
        error_reporter: ErrorReporter,
        blocked: BlockedLatches,
        stalls: StallDetector,
        gate_kinds: Collection[ApiKind] = (),
        is_redis_down: Callable[[], bool] = lambda: False,
        observe_wait: Callable[[float], None] = lambda _: None,
    ) -> None:
        self.nodes = UnreadyNodes(api)
        self.history = HistoryReader(store)
        self.heartbeat = ControllerHeartbeat(cache, store)
        self.holder_stopper = HolderStopper(cache, api, recorder)
        self.early_releases = EarlyReleaseRecorder(cache, api, store)
        self.lost_leases = LostLeaseHandler(cache, self.holder_stopper, recorder, self.nodes, self.early_releases)
        self.history.event_handlers.append(self.lost_leases.hear)
        self.bound_leases = BoundLeaseRestorer(cache, self.lost_leases.is_gone)
        self.attempt_cache = AttemptCache(cache, api, store.system, is_redis_down)
        self.state_reader = ObservedStateReader(
            cache, api, store, self.attempt_cache.pods_of, gate_kinds, is_down=is_redis_down
        )
        self.reclaim = LeaseReclaimer(cache, api, store, error_reporter)
        self.ready_pods = ReadinessRecorder(cache, api, recorder)
        # Counts the pods and Jobs that have succeeded at their barriers and wait groups.
        self.arrivals = ArrivalReporter(self.attempt_cache, api, store, recorder, blocked)
        self.holds = HoldManager(cache, api, store, self.attempt_cache, error_reporter)
        self.stop_requests = StopRequestHandler(cache, self.holder_stopper, recorder)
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
            cache, api, store, recorder, observe_wait, nodes=self.nodes, conditions=self.conditions
        )
        self.unstarted_holders = UnstartedHolderChecker(cache, api, store, recorder)
        # These two must know the leases of a pod without a sidecar before its scheduling gate is removed.
        self.scheduling_gates.binding += [self.bound_leases.note, self.unstarted_holders.note]
        self.lease_audit = LeaseAuditor(cache, store, self.lost_leases)
        self.lease_guard = LeaseGuard(cache, store)
        self.obstacles = ObstacleReporter(
            cache, api, store, recorder, stalls, nodes=self.nodes, denials=self.scheduling_gates.denials
        )
        self.named_keys = KeyRenewer(cache, store)  # keeps the keys that pods name, such as a run's, from expiring

    @property
    def of_every_replica(self) -> tuple[Part, ...]:
        """The parts that look after pods while Redis is away or no replica leads."""
        return self.state_reader, self.conditions, self.outdated_pods, self.ready_pods

    @property
    def of_leader(self) -> tuple[Part, ...]:
        """The parts that only the active replica runs."""
        return (
            self.nodes,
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
            self.early_releases,
            self.reclaim,
            self.arrivals,
            # Reports about pods:
            self.pod_origins,
            self.obstacles,
        )

    def note(self, ref: ObjectRef, status: Status | None) -> None:
        """Pass an object's snapshot, or None for a deleted object, to the parts that use snapshots.

        The snapshot of one key of a keyed object goes only to the parts that follow leases and arrivals.
        """
        for part in (self.arrivals, self.holds, self.stop_requests, self.reclaim, self.lost_leases):
            part.note(ref, status)
        if ref.key:
            return
        self.named_keys.note(ref, status)
        self.scheduling_gates.note(ref, status)
        if status is None:
            self.history.forget(ref)

    def hear(self, namespace: str, uid: str) -> None:
        """Check a pod of which Redis has news: a grant or refusal of its request, or its own release."""
        self.scheduling_gates.permits.hear(namespace, uid)
        self.early_releases.hear(uid)

    def catch_up(self) -> None:
        """Check the requests and leases of pods, because messages from Redis may have been missed."""
        self.scheduling_gates.permits.look_at_all()
        self.early_releases.check_all()
        self.lease_audit.compare_bound()
