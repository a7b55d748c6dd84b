"""Parses all of a pod's annotations into one `ParsedAnnotations`, and checks that they fit together. Does no I/O.

Each error names the annotation, its value and the remedy. The *keeper* is the sidecar that renews a pod's leases. A
*latch* is an object that opens: a barrier, a gate, a wait group or a Once. To *arrive* is to be counted at a barrier or
wait group. A *lease* is a granted lock or permit, and a *hold* is a lock that several pods keep between them. A *keyed*
object has an independent copy for each *key*. A pod's *run*, such as tonight's date, is the default key of its latches.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Literal

from konductor_core.errors import InvalidInput, did_you_mean, quoted
from konductor_core.pods.annotation_values import PLACEHOLDER, AnnotationValues
from konductor_core.pods.annotations import ACQUIRES, ARRIVES, PREFIX, WAITS, Annotation
from konductor_core.values.durations import MIN_KEPT_TTL, SCHEDULE_TIMEOUT, SECOND, START_TIMEOUT
from konductor_core.values.holds import job_holder
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import COUNT_MAX, PRIORITY_MAX, check_holder, split_key

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from konductor_core.models.gate import Condition
    from konductor_core.values.quantities import Amount

__all__ = [
    "WHEN_READY",
    "Acquire",
    "Arrive",
    "AwaitedLatch",
    "ParsedAnnotations",
    "Target",
    "WaitMode",
    "wants_sidecar",
]

WaitMode = Literal["init", "schedule"]
ArriveOn = Literal["success", "completion", "start"]
OnLost = Literal["continue", "signal", "delete-pod"]
PullPolicy = Literal["Always", "IfNotPresent", "Never"]

AFTER_MAIN: Final = Annotation.MAIN_CONTAINER.word
"""The value of `early-release` that does not wait for helper containers."""
WHEN_READY: Final = "ready"
"""The value of `early-release` with which a pod holds its leases only until it is ready for the first time."""


@dataclass(frozen=True, slots=True)
class Target:
    """An object that the pod's annotations name."""

    kind: Kind
    name: str
    key: str = field(default="", kw_only=True)
    """One key of a keyed object, or empty."""

    @property
    def id(self) -> str:
        """The name within the namespace: `barrier/extract-complete`."""
        return self.ref("").id

    @property
    def target(self) -> str:
        """The name, followed by a slash and the key if there is one."""
        return self.ref("").target

    def ref(self, namespace: str) -> ObjectRef:
        """Return the reference of the object in the pod's namespace."""
        return ObjectRef(self.kind, namespace, self.name, self.key)


@dataclass(frozen=True, slots=True)
class AwaitedLatch(Target):
    """A latch that the pod waits for, by an annotation such as `wait-barrier`."""

    timeout_ms: int | None = None
    """None means no timeout."""


@dataclass(frozen=True, slots=True)
class Acquire(Target):
    """An object of which the pod acquires permits."""

    permits: int = 1
    namespace: str = field(default="", kw_only=True)
    """Empty for the pod's own namespace."""

    def ref(self, namespace: str) -> ObjectRef:
        """Return the reference of the object for a pod of this namespace."""
        return ObjectRef(self.kind, self.namespace or namespace, self.name, self.key)


@dataclass(frozen=True, slots=True)
class Arrive(Target):
    """A barrier at which the pod arrives, or a wait group in which it is done."""

    @property
    def verb(self) -> str:
        """The name of the library's method."""
        return "done" if self.kind is Kind.WAITGROUP else "arrive"


@dataclass(frozen=True, slots=True, kw_only=True)
class ParsedAnnotations:
    """The checked annotations of a pod. A field without a description has the value of the annotation of its name."""

    inject: bool = True
    conditions: tuple[Condition, ...] = ()
    """The annotation `wait-for`."""
    conditions_timeout_ms: int | None = None
    """The `wait-timeout` of the conditions. None means no timeout."""
    waits: tuple[AwaitedLatch, ...] = ()
    wait_mode: WaitMode = "init"
    """Always `schedule` for a pod without a sidecar."""
    sidecar: bool = True
    acquires: tuple[Acquire, ...] = ()
    acquire_for: tuple[str, ...] = ()
    acquire_namespace: str = ""
    renews: bool = True
    """False if the pod acquires only from rate limits (semaphores with a `window`). Nothing renews or releases such
    permits."""
    ttl_ms: int | None = None
    """None means the TTL of each object."""
    acquire_timeout_ms: int | None = None
    """None means no timeout."""
    schedule_timeout_ms: int = SCHEDULE_TIMEOUT
    start_timeout_ms: int = START_TIMEOUT
    priority: int = 0
    arrives: tuple[Arrive, ...] = ()
    arrive_on: ArriveOn = "success"
    main_containers: tuple[str, ...] = ()
    arrival_id: str = ""
    is_last_try: bool = True
    """The annotation `last-try`. False if a tool such as Airflow will retry the work after a failure."""
    run: str = ""
    on_lost: OnLost = "continue"
    early_release: bool = False
    """True if the keeper releases when the app's containers exit."""
    releases_after_main: bool = False
    """True if the keeper's early release waits only for the `main_containers`."""
    releases_when_ready: bool = False
    """True for `early-release: ready`. Such a pod has no keeper."""
    api: bool = False
    """True if the keeper serves the local HTTP API."""
    holder: str | None = None
    hold_until: str = ""
    """`job`, or the barrier whose opening ends the pod's hold, with the run as its default key. Empty without a
    hold."""
    init_first: tuple[str, ...] = ()
    connect: tuple[str, ...] | None = None
    """The containers that get the connection to Redis, or `*`. None leaves the choice to the webhook."""
    image: str | None = None
    image_pull_policy: PullPolicy | None = None
    resources: tuple[Amount, ...] = ()

    @property
    def asks(self) -> bool:
        """True if the pod waits, acquires, arrives, or wants the local API."""
        return bool(self.conditions or self.waits or self.acquires or self.arrives or self.api)

    @property
    def keeper(self) -> bool:
        """True if the pod needs the sidecar, to renew its leases or to serve the local API."""
        return (bool(self.acquires) and self.renews and self.sidecar) or self.api

    @property
    def is_unscheduled(self) -> bool:
        """True if the pod waits and acquires before it is scheduled."""
        return self.wait_mode == "schedule" and bool(self.waits or self.acquires)

    @property
    def no_sidecar_setting(self) -> str:
        """The annotation and the value because of which the pod has no sidecar, as errors name them."""
        if self.releases_when_ready:
            return f"{Annotation.EARLY_RELEASE} '{WHEN_READY}'"
        return f"{Annotation.SIDECAR} 'false'"

    def meets_at(self, arrive: Arrive) -> bool:
        """Return whether the pod also waits at a barrier at which it arrives, as workers do that start together."""
        return arrive.kind is Kind.BARRIER and any(wait.id == arrive.id for wait in self.waits)

    def releases_after(self, containers: Sequence[str]) -> Sequence[str]:
        """Return those of the app's `containers` whose exit releases the pod's leases early.

        If the pod lacks a container that `main-container` names, all containers count, as they do for arrivals.
        """
        if self.releases_after_main and self.main_containers and set(self.main_containers) <= set(containers):
            return self.main_containers
        return containers if self.early_release else ()

    def holder_of(self, pod: str, uid: str, node: str = "") -> str:
        """Return a pod's holder name: the annotation `holder` with its variables replaced, or else the pod's name.

        Raises `InvalidInput` if the result is no valid holder name.
        """
        values = {"POD_NAME": pod, "POD_UID": uid, "NODE_NAME": node}
        if not self.holder:
            return pod
        return check_holder(PLACEHOLDER.sub(lambda match: values[match[1]], self.holder))

    def hold_holder(self, job: str, uid: str) -> str:
        """Return the holder name of the pod's `hold-until` lock, given its Job, or "". Raises `InvalidInput`."""
        if self.hold_until != "job":
            return self.hold_until
        if not uid:
            raise InvalidInput(f"annotation {Annotation.HOLD_UNTIL} 'job' is for the pods of a Job: name a barrier")
        return job_holder(job, uid)

    @classmethod
    def from_annotations(cls, annotations: Mapping[str, str] | None) -> ParsedAnnotations:
        """Parse the annotations of a pod or a pod template; those of other programs are ignored.

        Raises `InvalidInput` for an unknown name, a malformed value, a setting without effect, and a deadlock.
        """
        values = AnnotationValues(annotations)
        if not values.flag(Annotation.INJECT, default=True):
            return cls(inject=False)
        _refuse_unknown(values)
        timeout_ms = values.duration(Annotation.WAIT_TIMEOUT)
        permits = values.count(Annotation.PERMITS, default=1, minimum=1, maximum=COUNT_MAX)
        namespace = values.namespace(Annotation.ACQUIRE_NAMESPACE)
        conditions = values.conditions(Annotation.WAIT_FOR)
        releases_early = values.flag(Annotation.EARLY_RELEASE, AFTER_MAIN, WHEN_READY, default=False)
        releases_when_ready = values.word(Annotation.EARLY_RELEASE) == WHEN_READY
        sidecar = wants_sidecar(values)
        wait_mode: WaitMode = values.choice(Annotation.WAIT_MODE, "init", "schedule")
        parsed = cls(
            conditions=conditions,
            conditions_timeout_ms=timeout_ms if conditions else None,
            waits=tuple(
                AwaitedLatch(kind, name, timeout_ms if own_timeout_ms is None else own_timeout_ms, key=key)
                for kind, annotation in WAITS.items()
                for (name, key), own_timeout_ms in values.targets_with_timeouts(annotation)
            ),
            wait_mode=wait_mode if sidecar else "schedule",
            sidecar=sidecar,
            acquires=tuple(
                Acquire(kind, name, own_permits or permits, key=key, namespace=namespace)
                for kind, annotation in ACQUIRES.items()
                for (name, key), own_permits in values.targets_with_amounts(annotation, kind)
            ),
            acquire_for=_container_names(values, Annotation.ACQUIRE_FOR, "*"),
            acquire_namespace=namespace,
            ttl_ms=values.duration(Annotation.TTL, minimum_ms=MIN_KEPT_TTL),
            acquire_timeout_ms=values.duration(Annotation.ACQUIRE_TIMEOUT),
            schedule_timeout_ms=values.duration(Annotation.SCHEDULE_TIMEOUT, minimum_ms=SECOND) or SCHEDULE_TIMEOUT,
            start_timeout_ms=values.duration(Annotation.START_TIMEOUT, minimum_ms=SECOND) or START_TIMEOUT,
            priority=values.count(Annotation.PRIORITY, default=0, minimum=-PRIORITY_MAX, maximum=PRIORITY_MAX),
            arrives=tuple(
                Arrive(kind, name, key=key)
                for kind, annotation in ARRIVES.items()
                for name, key in values.targets(annotation)
            ),
            arrive_on=values.choice(Annotation.ARRIVE_ON, "success", "completion", "start"),
            main_containers=values.words(Annotation.MAIN_CONTAINER),
            arrival_id=values.run(Annotation.ARRIVAL_ID),
            is_last_try=values.flag(Annotation.LAST_TRY, default=True),
            run=values.run(Annotation.RUN),
            on_lost=_on_lost(values),
            early_release=releases_early and not releases_when_ready,
            releases_when_ready=releases_when_ready,
            releases_after_main=values.word(Annotation.EARLY_RELEASE) == AFTER_MAIN,
            api=values.flag(Annotation.API, default=False),
            holder=values.holder(Annotation.HOLDER),
            hold_until=_hold_until(values),
            init_first=values.words(Annotation.INIT_FIRST),
            connect=_connected_containers(values),
            image=values.word(Annotation.IMAGE),
            image_pull_policy=values.choice(Annotation.IMAGE_PULL_POLICY, None, "Always", "IfNotPresent", "Never"),
            resources=values.amounts(Annotation.RESOURCES),
        )
        _refuse_other_timeout(values, parsed)
        _refuse_unused(values, parsed)
        if releases_when_ready or not sidecar:
            _refuse_containers(values, parsed)
        _refuse_deadlock(parsed)
        _refuse_node(parsed)
        return parsed


def wants_sidecar(values: AnnotationValues) -> bool:
    """Return the value of `sidecar`, which `early-release: ready` makes false by default. Raises `InvalidInput`."""
    return values.flag(Annotation.SIDECAR, default=values.word(Annotation.EARLY_RELEASE) != WHEN_READY)


def _connected_containers(values: AnnotationValues) -> tuple[str, ...] | None:
    """Return the containers that get the connection: names or `*`. None leaves the choice to the webhook."""
    if Annotation.CONNECT not in values:
        return None
    names = _container_names(values, Annotation.CONNECT, "*", "none")
    return () if names == ("none",) else names


def _container_names(values: AnnotationValues, annotation: Annotation, *keywords: str) -> tuple[str, ...]:
    """Return a list of containers, or one of the `keywords` that stand in place of a list."""
    names = values.words(annotation)
    for keyword in keywords:
        if keyword in names and len(names) > 1:
            raise InvalidInput(
                f"annotation {annotation} {quoted(values[annotation])} has {keyword} next to other names: "
                f"write {keyword} alone, or leave it out"
            )
    return names


def _on_lost(values: AnnotationValues) -> OnLost:
    """Return the value of `on-lost`.

    The webhook writes the default, `delete-pod`, into each new pod. A stored pod without the annotation is of format 10
    or earlier, in which its absence means `continue` unless the pod has `acquire-for`.
    """
    if Annotation.ACQUIRE_FOR in values and Annotation.ON_LOST not in values:
        # The kubelet repeats a failed init container, but not the acquire before it. After the loss of a lease, such a
        # container would run again without the lock.
        return "delete-pod"
    return values.choice(Annotation.ON_LOST, "continue", "signal", "delete-pod")


def _hold_until(values: AnnotationValues) -> str:
    """Return `job`, or a barrier with its key or the pod's run, or "" without the annotation."""
    annotation = Annotation.HOLD_UNTIL
    words = values.words(annotation)
    if words and Annotation.HOLDER in values:
        raise InvalidInput(f"annotation {annotation} names the holder itself: leave out {Annotation.HOLDER}")
    if not words:
        return ""
    if words == ("job",):
        return "job"
    if words == (WHEN_READY,):
        raise InvalidInput(f"annotation {annotation} 'ready' is unknown: write {Annotation.EARLY_RELEASE}: ready")
    kind, slash, target = words[0].partition("/")
    if len(words) > 1 or not slash or kind != Kind.BARRIER.key:
        raise InvalidInput(f"annotation {annotation} {quoted(values[annotation])} is unknown: use job or barrier/NAME")
    name, key = split_key(target, f"annotation {annotation}: name")
    barrier = ObjectRef(Kind.BARRIER, "", name, key).in_run(values.run(Annotation.RUN))
    return check_holder(barrier.id, f"annotation {annotation} with its key or run")


def _refuse_unknown(values: AnnotationValues) -> None:
    """Raise `InvalidInput` for a name with Konductor's prefix that is no annotation."""
    for name in values:
        if name not in _KNOWN:
            guess = did_you_mean(name.removeprefix(PREFIX), [annotation.word for annotation in Annotation])
            remedy = f"did you mean {PREFIX}{guess}?" if guess else "leave it out, or see the reference of annotations"
            raise InvalidInput(f"annotation {quoted(name)} is unknown: {remedy}")


_KNOWN: Final = frozenset(Annotation)
_SETTINGS_OF_ACQUIRES: Final = (
    Annotation.ACQUIRE_FOR,
    Annotation.TTL,
    Annotation.ACQUIRE_TIMEOUT,
    Annotation.SCHEDULE_TIMEOUT,
    Annotation.START_TIMEOUT,
    Annotation.PRIORITY,
    Annotation.ON_LOST,
    Annotation.EARLY_RELEASE,
    Annotation.HOLD_UNTIL,
)


def _refuse_other_timeout(values: AnnotationValues, parsed: ParsedAnnotations) -> None:
    """Raise `InvalidInput` for `wait-timeout` on a pod that only acquires, and for `acquire-timeout` in reverse."""
    is_waiting = bool(parsed.conditions or parsed.waits)
    if parsed.acquires and not is_waiting:
        wrong, right, doing = Annotation.WAIT_TIMEOUT, Annotation.ACQUIRE_TIMEOUT, "waits only for locks or permits"
    elif is_waiting and not parsed.acquires:
        wrong, right, doing = Annotation.ACQUIRE_TIMEOUT, Annotation.WAIT_TIMEOUT, "acquires nothing"
    else:
        return
    if wrong in values:
        raise InvalidInput(
            f"annotation {wrong} {quoted(values[wrong])} has no effect on a pod that {doing}: use {right} instead"
        )


def _refuse_unused(values: AnnotationValues, parsed: ParsedAnnotations) -> None:
    """Raise `InvalidInput` for a setting without the annotation that it applies to."""
    waits = [*WAITS.values()]
    acquires = [*ACQUIRES.values()]
    has_semaphore = any(acquire.kind is Kind.SEMAPHORE for acquire in parsed.acquires)
    # Each row: some settings, whether they have an effect on this pod, and the annotations that would give them one.
    for settings, has_effect, needed in (
        ((Annotation.WAIT_TIMEOUT,), parsed.conditions or parsed.waits, [Annotation.WAIT_FOR, *waits]),
        ((Annotation.WAIT_MODE,), parsed.conditions or parsed.waits or parsed.acquires, [*waits, *acquires]),
        (_SETTINGS_OF_ACQUIRES, parsed.acquires, acquires),
        ((Annotation.ACQUIRE_NAMESPACE,), parsed.acquires or parsed.api, acquires),
        ((Annotation.PERMITS,), has_semaphore, [Annotation.ACQUIRE_SEMAPHORE]),
        ((Annotation.ARRIVE_ON,), parsed.arrives, [*ARRIVES.values()]),
        ((Annotation.HOLDER,), parsed.asks, [*acquires, *waits]),
    ):
        for annotation in settings:
            if not has_effect and annotation in values:
                raise InvalidInput(
                    f"annotation {annotation} {quoted(values[annotation])} has no effect alone: "
                    f"add {' or '.join(needed)}, or leave it out"
                )


def _refuse_containers(values: AnnotationValues, parsed: ParsedAnnotations) -> None:
    """Raise `InvalidInput` for a setting that a pod without added containers cannot have."""
    # Each row: an annotation, whether it asks for something that needs a container, and why that cannot work.
    for annotation, is_asked, reason in (
        (Annotation.SIDECAR, parsed.sidecar, "only the controller sees that the pod is ready"),
        (Annotation.WAIT_MODE, values.word(Annotation.WAIT_MODE) == "init", "the pod would wait in an init container"),
        (Annotation.INIT_FIRST, parsed.init_first, "no container runs before the pod is scheduled"),
        (Annotation.ACQUIRE_FOR, parsed.acquire_for not in {(), ("*",)}, "the leases cover the whole pod"),
        (Annotation.TTL, parsed.ttl_ms, "the leases do not expire (maxHold limits them)"),
        (Annotation.ARRIVE_ON, parsed.arrive_on == "start", "an init container would arrive"),
        (Annotation.ON_LOST, parsed.on_lost == "signal", "the sidecar would send the signal (delete-pod works)"),
        (Annotation.EARLY_RELEASE, parsed.early_release, "the sidecar would watch the app's processes"),
        (Annotation.API, parsed.api, "the sidecar would serve the API"),
        (Annotation.HOLDER, parsed.holder and parsed.acquires, "pods join a shared lease in an init container"),
        (Annotation.HOLD_UNTIL, parsed.hold_until, "pods join a shared lease in an init container"),
    ):
        if is_asked:
            raise InvalidInput(
                f"annotation {annotation} {quoted(values[annotation])} does not go with {parsed.no_sidecar_setting}, "
                f"because {reason}: leave out one of them"
            )


def _refuse_deadlock(parsed: ParsedAnnotations) -> None:
    """Raise `InvalidInput` if the pod waits for an object that cannot open before the pod has ended."""
    awaited = {wait.ref("").in_run(parsed.run) for wait in parsed.waits}
    conflict = next((arrival for arrival in parsed.arrives if arrival.ref("").in_run(parsed.run) in awaited), None)
    if conflict is None:
        return
    what = f"annotation {ARRIVES[conflict.kind]} {quoted(conflict.name)} names what {WAITS[conflict.kind]} waits for"
    if parsed.arrive_on != "start":
        raise InvalidInput(
            f"{what}, so that the pod would wait for its own end: "
            f"take it out of one of them, or add {Annotation.ARRIVE_ON}: start"
        )
    if parsed.wait_mode == "schedule":
        raise InvalidInput(f"{what}, and an unscheduled pod cannot arrive: leave out {Annotation.WAIT_MODE}: schedule")


def _refuse_node(parsed: ParsedAnnotations) -> None:
    """Raise `InvalidInput` if the holder depends on the node of a pod that acquires before it has one."""
    if parsed.is_unscheduled and parsed.acquires and "$(NODE_NAME)" in (parsed.holder or ""):
        raise InvalidInput(
            f"annotation {Annotation.HOLDER} {quoted(parsed.holder)} names the node, and an unscheduled pod has none: "
            f"use $(POD_NAME), or leave out {Annotation.WAIT_MODE}: schedule"
        )
