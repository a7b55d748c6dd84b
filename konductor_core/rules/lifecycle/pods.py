"""Reduces a pod of the API to what Konductor's decisions need. Does no I/O.

A `Pod` says what its annotations ask for, whether its containers run, and why one cannot start. The controller caches
these in place of the API's objects. A pod's *app* is its `containers`, without its init containers. Its *keeper* is the
sidecar that renews its *leases*, which are its granted locks and permits. A pod that acquires without a keeper is
*bound*. A *hold* is a lock that several pods keep between them, with `hold-until`. A pod's *run* is its annotation
`konductor.io/run`, such as tonight's date. To *arrive* is to be counted at a barrier or wait group.
"""

from dataclasses import dataclass, field
from functools import lru_cache
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.check.commands import unseen
from konductor_core.conditions.evaluate import reference_of
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import ACQUIRER, CONNECTION_SECRET, COORDINATED_LABEL, KEEPER, STOPPED
from konductor_core.pods.grants import BoundLease, EarlyRelease, read_grants, read_release
from konductor_core.pods.parsed_annotations import ParsedAnnotations
from konductor_core.pods.plan import Custody, Plan
from konductor_core.pods.tools import exit_code_warning
from konductor_core.rules.arrivals.attempts import (
    Attempt,
    Exit,
    called,
    exit_of,
    is_expiring,
    main_phase,
    parse_annotations,
)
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

MAX_COMMAND_CHARS: Final = 2_000
"""The longest command that is searched for other programs than koncli."""
STARTING_REASONS: Final = frozenset({"", "ContainerCreating", "PodInitializing"})
"""Reasons of a waiting container that the kubelet is starting, as in a slow pull. Any other reason is a failure."""
MAX_MESSAGE_CHARS: Final = 200
CRASHING: Final = "*"
"""Stands in `Containers.stuck` for all containers that crash before the pod is ready.

If each had a timeout of its own, two crashing containers could take turns, and restart the clock for ever.
"""
_JOBSET: Final = "jobset.sigs.k8s.io/jobset-name"
_REVISION_LABELS: Final = {"pod-template-hash": "deployment", "rollouts-pod-template-hash": "rollout"}
"""For each label with the hash of a ReplicaSet's template, the kind of the ReplicaSet's owner that sets it."""
_SANDBOX: Final = "PodReadyToStartContainers"


class Containers(NamedTuple):
    """The state of a pod's containers."""

    is_initialized: bool = False
    """True once all init containers have succeeded."""
    has_sandbox: bool = False
    """True once the pod's volumes and its network are set up."""
    has_started: bool = False
    """True once every container of the app has started. False while a pod with `early-release: ready` is not ready."""
    app_runs: bool = False
    """True if any container of the app runs."""
    keeper_runs: bool = False
    keeper_has_restarted: bool = False
    stuck: str = ""
    """The name of the container that fails to start, or `CRASHING`. Empty if there is none."""
    reason: str = ""
    """Why the container in `stuck` fails to start."""
    has_begun: bool = False
    """True once any container of the app has started."""
    works_towards_readiness: bool = False
    """True while a pod with `early-release: ready` runs a container that may be migrating, even if one is `stuck`."""
    acquirer_runs: bool = False
    """True while the init container that acquires the pod's leases runs."""
    acquirer_restarts: int = 0
    """The `restartCount` of that container. It runs again after a reboot of the node."""
    waits_in: str = ""
    """The init container of Konductor that has started and not succeeded, in a pod whose app has never started."""

    @property
    def runs_again(self) -> bool:
        """True if the container whose crash has made the pod `stuck` is in its next run."""
        return self.stuck == CRASHING and self.works_towards_readiness

    @classmethod
    def of(cls, pod: KubePod, holding_init: str = "") -> Containers:
        """Return the state in a pod's status. `holding_init` is the init container that now works under the leases."""
        init_statuses = pod.init_statuses
        app_statuses = pod.app_statuses
        unstarted = [status for status in app_statuses if not _has_started(status)]
        has_begun = len(unstarted) < len(app_statuses)
        keeper: Json = next((status for status in init_statuses if status.get("name") == KEEPER), {})
        acquirer: Json = next((status for status in init_statuses if status.get("name") == ACQUIRER), {})
        containers = cls(
            is_initialized=has_begun or pod.phase == "Running" or bool(pod.condition("Initialized")),
            has_sandbox=has_begun or any(map(_has_started, init_statuses)) or bool(pod.condition(_SANDBOX)),
            has_started=has_begun and not unstarted,
            has_begun=has_begun,
            app_runs=any(map(_runs, app_statuses)),
            keeper_runs=_runs(keeper),
            keeper_has_restarted=bool(keeper.get("restartCount")),
            acquirer_runs=_runs(acquirer),
            acquirer_restarts=acquirer.get("restartCount") or 0,
            waits_in="" if has_begun else next((status["name"] for status in init_statuses if _is_waiting(status)), ""),
        )
        if holding_init:  # an app that has run before a reboot must start again
            containers = containers._replace(has_started=False)

        is_past_init = has_begun and not holding_init
        candidates = unstarted if is_past_init else [*init_statuses, *app_statuses]
        for status in candidates:
            reason = _start_failure(pod, status, holding_init, is_init=status in init_statuses)
            if reason is not None:
                return containers._replace(stuck=status["name"], reason=reason)
        return containers


def _start_failure(pod: KubePod, status: Json, holding_init: str, *, is_init: bool) -> str | None:
    """Return why the container with this status fails to start, or None if it does not fail."""
    name = status["name"]

    # Between two attempts, the kubelet shows the last exit for a while instead of CrashLoopBackOff.
    exit_code = (_state(status).get("terminated") or {}).get("exitCode")
    is_retried_init = is_init and status.get("restartCount") and not is_own_container(name)
    if exit_code and (name == holding_init or is_retried_init):
        return f"container {name}: exit code {exit_code}"

    # If one of Konductor's containers has given up its wait, its own message says more than the kubelet's.
    waiting = _state(status).get("waiting") or {}
    if waiting.get("reason") == "CrashLoopBackOff":
        failure = exit_of(pod)
        if failure.ends_wait and failure.message:
            return failure.description

    if waiting.get("reason", "") in STARTING_REASONS:
        return None
    message = shortened(waiting.get("message", ""), MAX_MESSAGE_CHARS)
    cause = ": ".join(part for part in (waiting["reason"], message) if part)
    return f"container {name}: {cause}"


def _containers(pod: KubePod, use: LeaseUse) -> Containers:
    """Return the state of a pod's containers. With `early-release: ready`, an early crash is a failed start."""
    containers = Containers.of(pod, use.init)  # `use.init` is the init container that works under the leases
    if not use.awaits_readiness:
        return containers
    if containers.has_begun and not containers.stuck:
        crash = crash_before_readiness(pod)
        if crash:
            containers = containers._replace(stuck=CRASHING, reason=crash)
    return containers._replace(has_started=False, works_towards_readiness=bool(working_containers(pod)))


def _has_started(container: Json) -> bool:
    """Return whether the program of a container has ever run. One that the runtime cannot execute has not."""
    state = _state(container)
    last_end = (container.get("lastState") or {}).get("terminated")
    if "waiting" in state and last_end:
        return bool(last_end.get("reason") != "StartError")
    if (state.get("terminated") or {}).get("reason") == "StartError":
        return False
    return _runs(container) or "terminated" in state or bool(container.get("restartCount"))


def _is_waiting(container: Json) -> bool:
    """Return whether an init container is one of Konductor's steps, and runs or is about to be tried again."""
    name = container.get("name", "")
    has_succeeded = (_state(container).get("terminated") or {}).get("exitCode") == 0
    return is_own_container(name) and name != KEEPER and _has_started(container) and not has_succeeded


def _state(container: Json) -> Json:
    return container.get("state") or {}


def _runs(container: Json) -> bool:
    return "running" in _state(container)


@dataclass(frozen=True, slots=True)
class Pod:
    """The parts of a pod that the controller uses."""

    key: ObjectRef
    uid: str
    version: str
    """The `resourceVersion`."""
    phase: str
    deleting: bool
    """True if the pod has a `deletionTimestamp`."""
    annotations: Mapping[str, str]
    """Only the annotations that begin with `konductor.io/`."""
    job: str
    """The name of the Job that controls the pod. Empty if there is none."""
    job_uid: str
    gates: tuple[str, ...]
    """The names of the pod's scheduling gates."""
    origin: Origin
    """The pod's workload, times and result, as `koncli explain` and the histories get them."""
    connected_ms: int = 0
    """The pod's creation time if it has its namespace's connection to Redis, else 0."""
    created_ms: int = 0
    node: str = ""
    """Empty until the pod is scheduled."""
    labelled: bool = True
    """True if the pod has the webhook's label. Releases from before that label changed pods without it."""
    can_fail: bool = False
    """True if the `restartPolicy` is not `Always`, as in a Job."""
    restarts: bool = False
    """True if the kubelet may restart a container of the app."""
    containers: Containers = field(default_factory=Containers)
    attempt: Attempt | None = None
    """The pod as an attempt at some work. None unless it arrives somewhere, or Konductor has ended it."""
    failed_wait: Exit = field(default_factory=Exit)
    """The failure of an init container whose exit codes are Konductor's."""
    stamp: JobStamp = field(default_factory=JobStamp)
    """The age of the pod's Job, by which `onConflict` compares requests."""
    role: PodRole = field(default_factory=PodRole)
    """The part that the pod has in its hold."""
    unschedulable: str = ""
    """Why the scheduler finds no node for the pod."""
    exit_code_warning: str = ""
    """The warning for a pod of a tool whose failed tasks exit with 0."""
    lingering: tuple[str, ...] = ()
    """The containers that still run after the pod's main containers have ended."""
    revision: RevisionRef | None = None
    """The revision of the pod's workload. None unless the pod has `wait-for`, or is of a StatefulSet."""
    first_container: str = ""
    """The name of the app's first container."""
    has_stopped: bool = False
    """True if it is certain that no container of the pod runs, or ever will."""
    has_vanished: bool = False
    """True if only a finalizer keeps the pod's object, because its `deletionGracePeriodSeconds` is 0.

    Kubernetes then waits for no kubelet, so the containers may still run, and the phase may never change. That follows
    a deletion by force, and any deletion of a pod that has no node, has ended, or has no termination grace period.
    """
    grace_ms: int = 0
    """The time between SIGTERM and SIGKILL for the pod's containers."""
    is_expiring: bool = False
    """True while the kubelet stops the pod for an `activeDeadlineSeconds` that Konductor has set."""
    stop_reason: str = ""
    """Why Konductor has stopped the pod, such as `LeaseLost`. Empty if it has not."""
    lease_use: LeaseUse = field(default_factory=LeaseUse)
    """Whether the pod has yet to acquire the leases of its annotations, works under them, or has released them."""
    bound_leases: tuple[BoundLease, ...] = ()
    """The leases with which a pod without a sidecar has passed its scheduling gate, in the order of `acquires`."""
    early_releases: tuple[EarlyRelease | None, ...] = ()
    """The releases by the pod's own containers that its annotations record, in the order of `acquires`."""

    @property
    def ended(self) -> bool:
        """True if the pod's phase is `Succeeded` or `Failed`."""
        return self.phase in ENDED_PHASES

    @property
    def is_over(self) -> bool:
        """True if the pod has ended, or counts as gone although a finalizer keeps its object."""
        return self.ended or self.has_vanished

    @property
    def names(self) -> dict[str, str]:
        """The pod's name as a holder, by namespace: in its own, and in the namespace of its locks."""
        home = self.key.namespace
        name = self.key.name
        return {home: name, self.lock_namespace: holder_in(self.lock_namespace, home, name)}

    def origin_in(self, namespace: str) -> Origin:
        """Return the pod's origin as it is shown in the pod's own namespace, or in the namespace of its locks.

        Another namespace learns nothing of the pod's arrivals and waits, which happen in the pod's own.
        """
        home = self.key.namespace
        if namespace == home:
            return self.origin
        name = holder_in(namespace, home, self.origin.name)
        owners = tuple(holder_in(namespace, home, owner) for owner in self.origin.owners)
        return self.origin._replace(
            name=name, owners=owners, arrivals=(), arrives_at=(), awaits=(), waits_at=(), waited=(), unfinished_waits=()
        )

    @property
    def parsed_annotations(self) -> ParsedAnnotations:
        """What the pod's annotations ask for. Raises `InvalidInput` if they are malformed."""
        return parse_annotations(tuple(self.annotations.items()))

    @property
    def is_active(self) -> bool:
        """True if the pod has neither ended nor is being stopped, by a deletion or by Konductor's deadline."""
        return not self.ended and not self.deleting and not self.is_expiring

    @property
    def requested(self) -> ParsedAnnotations:
        """The pod's `parsed_annotations`, or empty ones if its annotations are malformed."""
        return self.plan.requested

    @property
    def plan(self) -> Plan:
        """What Konductor does for the pod's present annotations, such as who acquires and renews its leases."""
        return _plan(tuple(self.annotations.items()))

    @property
    def is_bound(self) -> bool:
        """True if the pod acquires and has no sidecar, so that its leases have no TTL."""
        return self.plan.custody is Custody.BOUND

    @property
    def acquires(self) -> list[ObjectRef]:
        """The objects that the pod's annotations acquire."""
        return [acquire.ref(self.key.namespace) for acquire in self.requested.acquires]

    @property
    def lock_namespace(self) -> str:
        """The namespace of the objects that the pod's annotations acquire."""
        return self.requested.acquire_namespace or self.key.namespace

    @property
    def relies_on_leases(self) -> bool:
        """True if containers may be running under the leases of the pod's annotations.

        Before that, a pod that has lost its leases just acquires them again.
        """
        if self.lease_use.has_released or self.lease_use.is_acquiring:
            return False
        return self.is_bound or self.containers.is_initialized or bool(self.lease_use.init)

    @property
    def has_released_early(self) -> bool:
        """True if the pod runs on without needing its leases: after init containers, main containers or readiness."""
        return self.lease_use.has_released or (self.requested.releases_after_main and bool(self.lingering))

    def released_token(self, ref: ObjectRef) -> int:
        """Return the token up to which the pod records that it has itself released an object, or 0 if it has not."""
        for lock, release in zip(self.acquires, self.early_releases, strict=False):
            if lock == ref and release and release.restarts >= self.containers.acquirer_restarts:
                return release.token
        return 0

    def records_release(self, ref: ObjectRef, uid: str, token: int) -> bool:
        """Return whether the pod records the release of the lease that has this object, pod uid and token.

        Each grant has its own token. It matters, because the app may have acquired the same object again.
        """
        if uid != self.uid or not self.lease_use.is_release_recorded:
            return False
        tokens = (lease.token for lease in self.bound_leases)
        return (ref, token) in zip(self.acquires, tokens, strict=False)

    @property
    def hold(self) -> str:
        """The holder name that the pods of a `hold-until` lock share, in the lock's namespace. Empty without a hold."""
        requested = self.requested
        if not requested.hold_until:
            return ""
        if requested.hold_until == "job" and not self.job_uid:
            return ""
        return holder_in(self.lock_namespace, self.key.namespace, requested.hold_holder(self.job, self.job_uid))

    @classmethod
    def of(cls, body: Json) -> Pod:
        """Return the pod in an answer of the API."""
        pod = KubePod(body)
        attempt = Attempt.of(body)
        annotations = {name: text for name, text in pod.annotations.items() if name.startswith(f"{GROUP}/")}
        plan = _plan(tuple(annotations.items()))
        requested = plan.requested
        use = lease_use(pod, plan)

        locks = tuple(acquire.ref(pod.namespace).relative_to(pod.namespace) for acquire in requested.acquires)
        origin = _origin(pod, attempt)._replace(
            run=requested.run, awaits=_awaited(requested, pod.namespace), waits_at=_latches(requested, pod), locks=locks
        )

        # The webhook gives the Job's stamp and the pod's role to the container that acquires, as variables. A pod
        # with bound leases has no such container, so there all containers have the variables.
        acquirers = [container for container in pod.init_containers if container.get("name") == ACQUIRER]
        leases: tuple[BoundLease, ...] = ()
        if plan.custody is Custody.BOUND:
            acquirers = pod.app_containers
            if not use.is_acquiring:
                leases = read_grants(pod.annotations, len(requested.acquires))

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
            early_releases=tuple(read_release(pod.annotations, index) for index in range(len(requested.acquires))),
            attempt=attempt,
            origin=with_progress(origin, pod, requested, use),
            failed_wait=_failed_wait(pod),
            stamp=JobStamp.parse(_variable(acquirers, JOB_STAMP)),
            role=PodRole.parse(_variable(acquirers, HOLD_ROLE)),
            unschedulable=_unschedulable(pod),
            exit_code_warning=exit_code_warning(pod, requested),
            lingering=_lingering(pod, requested),
            revision=revision_of(pod) if requested.conditions or pod.controller.get("kind") == "StatefulSet" else None,
            first_container=pod.app_containers[0].get("name", "") if pod.app_containers else "",
            has_stopped=pod.has_stopped,
            has_vanished=pod.metadata.get("deletionGracePeriodSeconds") == 0 and pod.is_deleting,
            grace_ms=pod.grace_ms,
            is_expiring=is_expiring(pod),
            stop_reason=pod.annotations.get(STOPPED, ""),
        )


@lru_cache(maxsize=100)
def _plan(annotations: tuple[tuple[str, str], ...]) -> Plan:
    """Return the plan of these annotations, or an empty plan if they are malformed."""
    try:
        return Plan.of(parse_annotations(annotations))
    except InvalidInput:
        return Plan.of(ParsedAnnotations())


def _awaited(requested: ParsedAnnotations, namespace: str) -> tuple[str, ...]:
    """Return the objects that a pod's `wait-for` names, such as `job/migrate`."""
    return tuple(reference_of(condition, namespace).relative_to(namespace) for condition in requested.conditions)


def _latches(requested: ParsedAnnotations, pod: KubePod) -> tuple[str, ...]:
    """Return the barriers and their like that a pod's annotations or commands wait for, with its run as default key."""
    refs = [wait.ref(pod.namespace) for wait in requested.waits]
    refs += [step.ref for step in called(pod.spec, pod.namespace) if step.verb == "wait"]
    return tuple(ref.in_run(requested.run).id for ref in refs)


def _lingering(pod: KubePod, requested: ParsedAnnotations) -> tuple[str, ...]:
    """Return the containers that keep a pod from ending after its main containers have ended."""
    if pod.has_ended or main_phase(pod, requested.main_containers) not in ENDED_PHASES:
        return ()
    return tuple(container["name"] for container in pod.app_statuses if _runs(container))


def _unschedulable(pod: KubePod) -> str:
    for condition in pod.conditions:
        if (condition.get("type"), condition.get("reason")) == ("PodScheduled", "Unschedulable"):
            return str(condition.get("message") or "no node fits")[:MAX_MESSAGE_CHARS]
    return ""


def _failed_wait(pod: KubePod) -> Exit:
    """Return the failure of an init container that is Konductor's or runs only koncli, whose exit codes are known."""
    failure = exit_of(pod)
    if not failure.code:
        return Exit()
    for container in pod.init_containers:
        if container["name"] == failure.container and _runs_only_konductor(command_of(container)):
            return failure
    return Exit()


def _runs_only_konductor(command: tuple[str, ...]) -> bool:
    """Return whether a command runs Konductor's sidecar, or koncli and no other program that could fail."""
    if "konductor-sidecar" in command:
        return True
    line = " ".join(command)
    # `unseen` returns what a command runs besides koncli and harmless shell commands.
    return "koncli" in line and len(line) < MAX_COMMAND_CHARS and not unseen(command)


def _variable(containers: list[Json], name: str) -> str | None:
    """Return the value of an environment variable in the first of these containers that has it."""
    variables = (variable for container in containers for variable in container.get("env") or ())
    return next((variable.get("value") for variable in variables if variable.get("name") == name), None)


def _is_connected(pod: KubePod) -> bool:
    """Return whether a container has a variable from the Secret with the connection to Redis."""
    for container in (*pod.init_containers, *pod.app_containers):
        for variable in container.get("env") or []:
            secret = (variable.get("valueFrom") or {}).get("secretKeyRef") or {}
            if secret.get("name") == CONNECTION_SECRET:
                return True
    return False


def _origin(pod: KubePod, attempt: Attempt | None) -> Origin:
    """Return the workload that a pod belongs to, with the pod's owners, and where and as whom it arrives."""
    kind, name = pod.controller.get("kind", ""), pod.controller.get("name", "")
    template_hash = pod.labels.get("pod-template-hash")
    if pod.job.name:
        kind, name = "Job", pod.job.name
    elif kind == "ReplicaSet" and template_hash:
        kind, name = "Deployment", name.removesuffix(f"-{template_hash}")
    elif kind not in {"Deployment", "ReplicaSet", "ReplicationController", "DaemonSet"}:
        kind, name = "Pod", pod.name  # the pods of a StatefulSet or a workflow do not replace each other
    origin = Origin(kind, name, pod.index, created_ms=pod.created_ms, uid=pod.uid, owners=owners_of(pod))
    if attempt is None:
        return origin
    latches = [attempt.object_of(target) for target in attempt.targets]
    arrives_at = tuple(latch.in_run(attempt.run).id for latch in latches)
    return origin._replace(arrivals=_chosen_arrivals(attempt), arrives_at=arrives_at)


def owners_of(pod: KubePod) -> tuple[str, ...]:
    """Return the owners of a pod, such as `replicaset/web-5d4f` and `deployment/web`. A Job is left out.

    The owner references name only the pod's controller. The owners above that follow from the pod's labels.
    """
    kind, name = pod.controller.get("kind", ""), pod.controller.get("name", "")
    owners = [f"{kind.lower()}/{name}"] if kind not in {"", "Job"} else []
    for label, owner_kind in _REVISION_LABELS.items():
        if kind == "ReplicaSet" and label in pod.labels:
            owner_name = name.removesuffix(f"-{pod.labels[label]}")  # a ReplicaSet is named OWNER-HASH
            owners.append(f"{owner_kind}/{owner_name}")
    if _JOBSET in pod.labels:
        owners.append(f"jobset/{pod.labels[_JOBSET]}")
    return tuple(owners)


def _chosen_arrivals(attempt: Attempt) -> tuple[str, ...]:
    """Return the arrivals for which a pod names its own ID, by an annotation or in a command."""
    arrivals = set()
    for target in attempt.targets:
        if arrival_id := attempt.chosen_id(target):
            ref = attempt.object_of(target)
            # A keyed barrier has a copy for each run. The pod does not say whether this one is keyed, so list both.
            ref_in_run = ref.in_run(attempt.run)
            arrivals |= {arrival_at(ref.id, arrival_id), arrival_at(ref_in_run.id, arrival_id)}
    return tuple(sorted(arrivals))
