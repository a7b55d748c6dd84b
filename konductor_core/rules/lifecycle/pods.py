"""Pods as Konductor's decisions need them: what they ask for, whether their containers run, and why one cannot."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import lru_cache
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.check.commands import unseen
from konductor_core.conditions.evaluate import reference_of
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import ACQUIRER, CONNECTION_SECRET, COORDINATED_LABEL, KEEPER
from konductor_core.pods.grants import BoundLease, read_grants
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import Custody, Plan
from konductor_core.pods.tools import exit_code_warning
from konductor_core.rules.arrivals.attempts import Attempt, Exit, exit_of, is_expiring, main_phase, parse_annotations
from konductor_core.rules.lifecycle.crashes import crash_before_readiness, working_containers
from konductor_core.rules.lifecycle.progress import LeaseUse, lease_use, with_progress
from konductor_core.rules.wait_for.revisions import RevisionRef, revision_of
from konductor_core.values.guests import holder_in
from konductor_core.values.identity import GROUP, ObjectRef
from konductor_core.values.kube_objects import ENDED_PHASES, KubePod, command_of, is_own_container
from konductor_core.values.members import HOLD_ROLE, JOB_STAMP, JobStamp, PodRole
from konductor_core.values.origins import Origin, arrival_at
from konductor_core.values.texts import shortened

if TYPE_CHECKING:
    from collections.abc import Mapping

    from konductor_core.values.shapes import Json

SHORT_COMMAND: Final = 2_000
UNDER_WAY: Final = frozenset({"", "ContainerCreating", "PodInitializing"})
"""Reasons of a waiting container for which the kubelet is at work, as in a slow pull. Any other one is a failure."""
LONGEST_MESSAGE: Final = 200
CRASHING: Final = "*"
"""Stands for all containers that crash before the pod is ready. With a timeout for each, two could take turns."""
_JOBSET: Final = "jobset.sigs.k8s.io/jobset-name"
_REVISION_LABELS: Final = {"pod-template-hash": "deployment", "rollouts-pod-template-hash": "rollout"}
_SANDBOX: Final = "PodReadyToStartContainers"


class Containers(NamedTuple):
    """The app is the pod's own containers, without its init containers.

    The pod `has_sandbox` once its volumes and its network are set up. Until every container of the app `has_started`,
    `stuck` is the container that fails to start, if one does, and `reason` says why. A pod that holds its leases
    until it is ready has not started before that.
    """

    is_initialized: bool = False
    has_sandbox: bool = False
    has_started: bool = False
    app_runs: bool = False
    keeper_runs: bool = False
    keeper_has_restarted: bool = False
    stuck: str = ""
    reason: str = ""
    has_begun: bool = False
    """True once any container of the app has started."""
    works_towards_readiness: bool = False
    """True while a pod with `early-release: ready` runs a container that may be migrating, even if one is `stuck`."""

    @property
    def runs_again(self) -> bool:
        """True if the container whose crash has made the pod `stuck` is in its next run."""
        return self.stuck == CRASHING and self.works_towards_readiness

    @classmethod
    def of(cls, pod: KubePod, holding_init: str = "") -> Containers:
        """Return the state in the status of a pod. `holding_init` is the `init` of its `LeaseUse`."""
        init, own = pod.init_statuses, pod.app_statuses
        unstarted = [container for container in own if not _has_started(container)]
        has_begun = len(unstarted) < len(own)
        is_initialized = has_begun or pod.phase == "Running" or bool(pod.condition("Initialized"))
        keeper: Json = next((container for container in init if container.get("name") == KEEPER), {})
        containers = cls(
            is_initialized=is_initialized,
            has_sandbox=has_begun or any(map(_has_started, init)) or bool(pod.condition(_SANDBOX)),
            has_started=has_begun and not unstarted,
            has_begun=has_begun,
            app_runs=any(map(_runs, own)),
            keeper_runs=_runs(keeper),
            keeper_has_restarted=bool(keeper.get("restartCount")),
        )
        if holding_init:  # an app that has run before a reboot must start again
            containers = containers._replace(has_started=False)
        for container in unstarted if has_begun and not holding_init else (*init, *own):
            # Between two attempts, the kubelet shows the last exit for a while instead of CrashLoopBackOff.
            code = (_state(container).get("terminated") or {}).get("exitCode")
            name = container["name"]
            is_retried_init = container in init and container.get("restartCount") and not is_own_container(name)
            if code and (name == holding_init or is_retried_init):
                return containers._replace(stuck=name, reason=f"container {name}: exit code {code}")
            waiting = _state(container).get("waiting") or {}
            if waiting.get("reason") == "CrashLoopBackOff" and (end := exit_of(pod)).ends_wait and end.message:
                return containers._replace(stuck=name, reason=end.description)
            if waiting.get("reason", "") not in UNDER_WAY:
                message = shortened(waiting.get("message", ""), LONGEST_MESSAGE)
                why = ": ".join(filter(None, (waiting["reason"], message)))
                return containers._replace(stuck=name, reason=f"container {name}: {why}")
        return containers


def _containers(pod: KubePod, use: LeaseUse) -> Containers:
    containers = Containers.of(pod, use.init)
    if not use.awaits_readiness:
        return containers
    if containers.has_begun and not containers.stuck and (crash := crash_before_readiness(pod)):
        containers = containers._replace(stuck=CRASHING, reason=crash)
    return containers._replace(has_started=False, works_towards_readiness=bool(working_containers(pod)))


def _has_started(container: Json) -> bool:
    """Tell if the program of a container has ever run. One that the runtime cannot execute has not."""
    state = _state(container)
    if "waiting" in state and (last := (container.get("lastState") or {}).get("terminated")):
        return bool(last.get("reason") != "StartError")
    if (state.get("terminated") or {}).get("reason") == "StartError":
        return False
    return _runs(container) or "terminated" in state or bool(container.get("restartCount"))


def _state(container: Json) -> Json:
    return container.get("state") or {}


def _runs(container: Json) -> bool:
    return "running" in _state(container)


@dataclass(frozen=True, slots=True)
class Pod:
    """The parts of a pod that the controller uses, with Konductor's annotations only.

    It is an `attempt` if it arrives somewhere, or if Konductor has ended it.

    `gates` are its scheduling gates, and `node` is empty until it is scheduled.
    `connected_ms` is when a pod was created that has the connection of its namespace, or 0 for any
    other. `labelled` is true if the webhook has changed the pod, and false if a release before the label has.
    """

    key: ObjectRef
    uid: str
    version: str
    phase: str
    deleting: bool
    annotations: Mapping[str, str]
    job: str
    job_uid: str
    gates: tuple[str, ...]
    origin: Origin
    connected_ms: int = 0
    created_ms: int = 0
    node: str = ""
    labelled: bool = True
    can_fail: bool = False
    restarts: bool = False
    containers: Containers = field(default_factory=Containers)
    attempt: Attempt | None = None
    failed_wait: Exit = field(default_factory=Exit)
    stamp: JobStamp = field(default_factory=JobStamp)
    role: PodRole = field(default_factory=PodRole)
    unschedulable: str = ""
    """Why the scheduler finds no node for it."""
    exit_code_warning: str = ""
    lingering: tuple[str, ...] = ()
    """The containers that run on after its main containers have ended."""
    revision: RevisionRef | None = None
    """Of a pod with `wait-for`."""
    first_container: str = ""
    has_stopped: bool = False
    grace_ms: int = 0
    """Both as `KubePod` has them."""
    is_expiring: bool = False
    """True while the kubelet stops it for a deadline that Konductor has set."""
    lease_use: LeaseUse = field(default_factory=LeaseUse)
    bound_leases: tuple[BoundLease, ...] = ()
    """The leases with which a pod without a sidecar has passed its scheduling gate, in the order of `acquires`."""

    @property
    def ended(self) -> bool:
        """Tell if all containers of the pod have stopped for good."""
        return self.phase in ENDED_PHASES

    @property
    def names(self) -> dict[str, str]:
        """The name of the pod in each namespace where others may wait for it."""
        home, name = self.key.namespace, self.key.name
        return {home: name, self.lock_namespace: holder_in(self.lock_namespace, home, name)}

    def origin_in(self, namespace: str) -> Origin:
        """Return the origin as one of those namespaces knows it. A guest arrives and waits in its own namespace."""
        home = self.key.namespace
        if namespace == home:
            return self.origin
        name, *owners = (holder_in(namespace, home, each) for each in (self.origin.name, *self.origin.owners))
        return self.origin._replace(name=name, owners=tuple(owners), arrivals=(), awaits=(), waited=())

    @property
    def parsed_annotations(self) -> ParsedAnnotations:
        """What the pod's annotations ask for. Raises `InvalidInput` if they are malformed."""
        return parse_annotations(tuple(self.annotations.items()))

    @property
    def is_active(self) -> bool:
        """Tell if the pod has neither ended nor is being stopped, by a deletion or by Konductor's deadline."""
        return not self.ended and not self.deleting and not self.is_expiring

    @property
    def requested(self) -> ParsedAnnotations:
        """The pod's `parsed_annotations`, or empty ones if its annotations are malformed."""
        return self.plan.requested

    @property
    def plan(self) -> Plan:
        """The plan of the pod's present annotations."""
        return _plan(tuple(self.annotations.items()))

    @property
    def is_bound(self) -> bool:
        """Tell if the pod's custody is `BOUND`: it acquires, and has no sidecar."""
        return self.plan.custody is Custody.BOUND

    @property
    def acquires(self) -> list[ObjectRef]:
        """The objects that the pod's annotations acquire."""
        return [acquire.ref(self.key.namespace) for acquire in self.requested.acquires]

    @property
    def lock_namespace(self) -> str:
        """The namespace of those objects."""
        return self.requested.acquire_namespace or self.key.namespace

    @property
    def relies_on_leases(self) -> bool:
        """Tell if containers may run on the leases of the pod's annotations. Until then, it would acquire anew."""
        if self.lease_use.has_released or self.lease_use.is_acquiring:
            return False
        return self.is_bound or self.containers.is_initialized or bool(self.lease_use.init)

    def records_release(self, ref: ObjectRef, uid: str, token: int) -> bool:
        """Tell if the pod records the release of this very lease. Its app may have acquired the object again."""
        if uid != self.uid or not self.lease_use.is_release_recorded:
            return False
        return (ref, token) in zip(self.acquires, (lease.token for lease in self.bound_leases), strict=False)

    @property
    def hold(self) -> str:
        """The holder of the pod's hold, as the namespace of its objects knows it; empty if it has none."""
        requested, home = self.requested, self.key.namespace
        if not requested.hold_until or (requested.hold_until == "job" and not self.job_uid):
            return ""
        return holder_in(self.lock_namespace, home, requested.hold_holder(self.job, self.job_uid))

    @classmethod
    def of(cls, body: Json) -> Pod:
        """Return the pod in an answer of the API."""
        pod, attempt = KubePod(body), Attempt.of(body)
        annotations = {name: text for name, text in pod.annotations.items() if name.startswith(f"{GROUP}/")}
        plan = _plan(tuple(annotations.items()))
        requested, use = plan.requested, lease_use(pod, plan)
        leases: tuple[BoundLease, ...] = ()
        locks = tuple(acquire.ref(pod.namespace).relative_to(pod.namespace) for acquire in requested.acquires)
        origin = _origin(pod, attempt)._replace(
            run=requested.run, awaits=_awaited(requested, pod.namespace), locks=locks
        )
        acquirers = [container for container in pod.init_containers if container.get("name") == ACQUIRER]
        if plan.custody is Custody.BOUND:
            acquirers = pod.app_containers  # all containers have the stamp
            leases = () if use.is_acquiring else read_grants(pod.annotations, len(requested.acquires))
        return cls(
            key=pod.ref("Pod"),
            uid=pod.uid,
            version=pod.version,
            phase=pod.phase,
            deleting=pod.is_deleting,
            annotations=annotations,
            job=pod.controlling_job.name,
            job_uid=pod.controlling_job.uid,
            gates=tuple(gate["name"] for gate in pod.spec.get("schedulingGates") or []),
            connected_ms=pod.created_ms if _is_connected(pod) else 0,
            created_ms=pod.created_ms,
            node=pod.spec.get("nodeName") or "",
            labelled=COORDINATED_LABEL in pod.labels,
            can_fail=pod.spec.get("restartPolicy", "Always") != "Always",
            restarts=pod.may_restart,
            containers=_containers(pod, use),
            lease_use=use,
            bound_leases=leases,
            attempt=attempt,
            origin=with_progress(origin, pod, requested, use),
            failed_wait=_failed_wait(pod),
            stamp=JobStamp.parse(_variable(acquirers, JOB_STAMP)),
            role=PodRole.parse(_variable(acquirers, HOLD_ROLE)),
            unschedulable=_unschedulable(pod),
            exit_code_warning=exit_code_warning(pod, requested),
            lingering=_lingering(pod, requested),
            revision=revision_of(pod) if requested.conditions else None,
            first_container=pod.app_containers[0].get("name", "") if pod.app_containers else "",
            has_stopped=pod.has_stopped,
            grace_ms=pod.grace_ms,
            is_expiring=is_expiring(pod),
        )


@lru_cache(maxsize=100)
def _plan(annotations: tuple[tuple[str, str], ...]) -> Plan:
    try:
        return Plan.of(parse_annotations(annotations))
    except InvalidInput:
        return Plan.of(ParsedAnnotations())


def _awaited(requested: ParsedAnnotations, namespace: str) -> tuple[str, ...]:
    return tuple(reference_of(condition, namespace).relative_to(namespace) for condition in requested.conditions)


def _lingering(pod: KubePod, requested: ParsedAnnotations) -> tuple[str, ...]:
    if pod.has_ended or main_phase(pod, requested.main_containers) not in ENDED_PHASES:
        return ()
    return tuple(container["name"] for container in pod.app_statuses if _runs(container))


def _unschedulable(pod: KubePod) -> str:
    for condition in pod.conditions:
        if (condition.get("type"), condition.get("reason")) == ("PodScheduled", "Unschedulable"):
            return str(condition.get("message") or "no node fits")[:LONGEST_MESSAGE]
    return ""


def _failed_wait(pod: KubePod) -> Exit:
    """Return the failure of an init container that is Konductor's or runs koncli alone, whose exit codes are known."""
    found = exit_of(pod)
    for each in pod.init_containers if found.code else ():
        words = command_of(each)
        line = " ".join(words)
        if each["name"] == found.container and (
            "konductor-sidecar" in words or ("koncli" in line and len(line) < SHORT_COMMAND and not unseen(words))
        ):
            return found
    return Exit()


def _variable(containers: list[Json], name: str) -> str | None:
    """Return the value of a variable in the first of these containers that has it."""
    variables = (each for container in containers for each in container.get("env") or ())
    return next((each.get("value") for each in variables if each.get("name") == name), None)


def _is_connected(pod: KubePod) -> bool:
    """Tell if a container has a variable from the Secret with the connection to Redis."""
    return any(
        ((variable.get("valueFrom") or {}).get("secretKeyRef") or {}).get("name") == CONNECTION_SECRET
        for container in (*pod.init_containers, *pod.app_containers)
        for variable in container.get("env") or []
    )


def _origin(pod: KubePod, attempt: Attempt | None) -> Origin:
    """Return the origin of a pod, which is an `attempt` if it arrives somewhere."""
    kind, name = pod.controller.get("kind", ""), pod.controller.get("name", "")
    if pod.job.name:
        kind, name = "Job", pod.job.name
    elif kind == "ReplicaSet" and (template_hash := pod.labels.get("pod-template-hash")):
        kind, name = "Deployment", name.removesuffix(f"-{template_hash}")
    elif kind not in {"Deployment", "ReplicaSet", "ReplicationController", "DaemonSet"}:
        kind, name = "Pod", pod.name  # the pods of a StatefulSet or a workflow do not replace each other
    arrivals = _chosen_arrivals(attempt) if attempt else ()
    return Origin(kind, name, pod.index, arrivals, pod.created_ms, uid=pod.uid, owners=owners_of(pod))


def owners_of(pod: KubePod) -> tuple[str, ...]:
    """Return the controller of a pod unless that is a Job, and the owners above it that the pod's labels name."""
    kind, name = pod.controller.get("kind", ""), pod.controller.get("name", "")
    owners = [f"{kind.lower()}/{name}"] if kind not in {"", "Job"} else []
    for label, owner in _REVISION_LABELS.items():
        if kind == "ReplicaSet" and label in pod.labels:
            owners.append(f"{owner}/{name.removesuffix(f'-{pod.labels[label]}')}")
    if _JOBSET in pod.labels:
        owners.append(f"jobset/{pod.labels[_JOBSET]}")
    return tuple(owners)


def _chosen_arrivals(attempt: Attempt) -> tuple[str, ...]:
    arrivals = set()
    for target in attempt.targets:
        if arrival_id := attempt.chosen_id(target):
            ref = attempt.object_of(target)
            # The run is the key only if the object is keyed, which the pod does not say.
            in_run = ref._replace(key=ref.key or attempt.run)
            arrivals |= {arrival_at(ref.id, arrival_id), arrival_at(in_run.id, arrival_id)}
    return tuple(sorted(arrivals))
