"""The coordination that a pod asks for: its annotations, parsed and checked.

Each error names the annotation, its value and the remedy.
"""

from __future__ import annotations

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
    """An object that the pod's annotations name, or with a `key` one key of a keyed object."""

    kind: Kind
    name: str
    key: str = field(default="", kw_only=True)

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
    """An object that the pod waits for; a `timeout_ms` of None means no timeout."""

    timeout_ms: int | None = None


@dataclass(frozen=True, slots=True)
class Acquire(Target):
    """An object of which the pod acquires permits. Its `namespace` is empty for the pod's own."""

    permits: int = 1
    namespace: str = field(default="", kw_only=True)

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
    """The checked annotations of a pod. Times are in milliseconds; None stands for the object's value or no limit.

    `renews` is false if what the pod acquires only counts as a start, which nothing renews or releases. `hold_until`
    is `job`, or the barrier that ends the pod's hold, with the run in place of a key; empty without a hold.
    `conditions` are those of `wait-for`, which time out after `conditions_timeout_ms`. `early_release` is true if
    the keeper releases when containers exit. A pod that `releases_when_ready` has no keeper.
    """

    inject: bool = True
    conditions: tuple[Condition, ...] = ()
    conditions_timeout_ms: int | None = None
    waits: tuple[AwaitedLatch, ...] = ()
    wait_mode: WaitMode = "init"
    sidecar: bool = True
    acquires: tuple[Acquire, ...] = ()
    acquire_for: tuple[str, ...] = ()
    acquire_namespace: str = ""
    renews: bool = True
    ttl_ms: int | None = None
    acquire_timeout_ms: int | None = None
    schedule_timeout_ms: int = SCHEDULE_TIMEOUT
    start_timeout_ms: int = START_TIMEOUT
    priority: int = 0
    arrives: tuple[Arrive, ...] = ()
    arrive_on: ArriveOn = "success"
    main_containers: tuple[str, ...] = ()
    arrival_id: str = ""
    is_last_try: bool = True
    run: str = ""
    on_lost: OnLost = "continue"
    early_release: bool = False
    releases_after_main: bool = False
    releases_when_ready: bool = False
    api: bool = False
    holder: str | None = None
    hold_until: str = ""
    init_first: tuple[str, ...] = ()
    connect: tuple[str, ...] | None = None
    image: str | None = None
    image_pull_policy: PullPolicy | None = None
    resources: tuple[Amount, ...] = ()

    @property
    def asks(self) -> bool:
        """True if the pod asks for any coordination."""
        return bool(self.conditions or self.waits or self.acquires or self.arrives or self.api)

    @property
    def keeper(self) -> bool:
        """True if the pod needs a keeper."""
        return (bool(self.acquires) and self.renews and self.sidecar) or self.api

    @property
    def is_unscheduled(self) -> bool:
        """True if the pod waits and acquires before it is scheduled."""
        return self.wait_mode == "schedule" and bool(self.waits or self.acquires)

    @property
    def no_sidecar_setting(self) -> str:
        """The annotation and the value for which a pod has no sidecar, as errors name them."""
        if self.releases_when_ready:
            return f"{Annotation.EARLY_RELEASE} '{WHEN_READY}'"
        return f"{Annotation.SIDECAR} 'false'"

    def meets_at(self, arrive: Arrive) -> bool:
        """Tell if the pod waits for the others at a barrier at which it arrives: it is a worker of a gang."""
        return arrive.kind is Kind.BARRIER and any(each.id == arrive.id for each in self.waits)

    def releases_after(self, containers: Sequence[str]) -> Sequence[str]:
        """Return those of the pod's own containers whose exit releases its leases early.

        If the pod lacks a main container, the whole pod decides, as it does for arrivals.
        """
        if self.releases_after_main and self.main_containers and set(self.main_containers) <= set(containers):
            return self.main_containers
        return containers if self.early_release else ()

    def holder_of(self, pod: str, uid: str, node: str = "") -> str:
        """Return the holder of a pod: the annotation with its variables replaced, or the pod's name.

        Raises `InvalidInput` if that is no holder.
        """
        values = {"POD_NAME": pod, "POD_UID": uid, "NODE_NAME": node}
        return check_holder(PLACEHOLDER.sub(lambda match: values[match[1]], self.holder)) if self.holder else pod

    def hold_holder(self, job: str, uid: str) -> str:
        """Return the holder of the pod's hold, given its Job; empty without a hold. Raises `InvalidInput`."""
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
        found = cls(
            conditions=conditions,
            conditions_timeout_ms=timeout_ms if conditions else None,
            waits=tuple(
                AwaitedLatch(kind, name, timeout_ms if own_ms is None else own_ms, key=key)
                for kind, annotation in WAITS.items()
                for (name, key), own_ms in values.targets_with_timeouts(annotation)
            ),
            wait_mode=wait_mode if sidecar else "schedule",
            sidecar=sidecar,
            acquires=tuple(
                Acquire(kind, name, own or permits, key=key, namespace=namespace)
                for kind, annotation in ACQUIRES.items()
                for (name, key), own in values.targets_with_amounts(annotation, kind)
            ),
            acquire_for=_container_names(values, Annotation.ACQUIRE_FOR, "*"),
            acquire_namespace=namespace,
            ttl_ms=values.duration(Annotation.TTL, minimum_ms=MIN_KEPT_TTL),
            acquire_timeout_ms=values.duration(Annotation.ACQUIRE_TIMEOUT),
            schedule_timeout_ms=values.duration(Annotation.SCHEDULE_TIMEOUT, minimum_ms=SECOND) or SCHEDULE_TIMEOUT,
            start_timeout_ms=values.duration(Annotation.START_TIMEOUT, minimum_ms=SECOND) or START_TIMEOUT,
            priority=values.count(Annotation.PRIORITY, default=0, minimum=-PRIORITY_MAX, maximum=PRIORITY_MAX),
            arrives=tuple(
                Arrive(kind, name, key=key) for kind, each in ARRIVES.items() for name, key in values.targets(each)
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
            connect=_containers(values),
            image=values.word(Annotation.IMAGE),
            image_pull_policy=values.choice(Annotation.IMAGE_PULL_POLICY, None, "Always", "IfNotPresent", "Never"),
            resources=values.amounts(Annotation.RESOURCES),
        )
        _refuse_other_timeout(values, found)
        _refuse_unused(values, found)
        if releases_when_ready or not sidecar:
            _refuse_containers(values, found)
        _refuse_deadlock(found)
        _refuse_node(found)
        return found


def wants_sidecar(values: AnnotationValues) -> bool:
    """Return the value of `sidecar`, which `early-release: ready` makes false by default. Raises `InvalidInput`."""
    return values.flag(Annotation.SIDECAR, default=values.word(Annotation.EARLY_RELEASE) != WHEN_READY)


def _containers(values: AnnotationValues) -> tuple[str, ...] | None:
    """Return the containers that get the connection: names or `*`. None leaves the choice to the webhook."""
    if Annotation.CONNECT not in values:
        return None
    names = _container_names(values, Annotation.CONNECT, "*", "none")
    return () if names == ("none",) else names


def _container_names(values: AnnotationValues, annotation: Annotation, *keywords: str) -> tuple[str, ...]:
    """Return a list of containers, or one of the `keywords` that stand in place of a list."""
    names = values.words(annotation)
    if len(names) > 1 and (alone := next((keyword for keyword in keywords if keyword in names), None)):
        raise InvalidInput(
            f"annotation {annotation} {quoted(values[annotation])} has {alone} next to other names: "
            f"write {alone} alone, or leave it out"
        )
    return names


def _on_lost(values: AnnotationValues) -> OnLost:
    if Annotation.ACQUIRE_FOR in values and Annotation.ON_LOST not in values:
        # The kubelet repeats a failed init container, but not the acquire before it.
        return "delete-pod"
    return values.choice(Annotation.ON_LOST, "continue", "signal", "delete-pod")


def _hold_until(values: AnnotationValues) -> str:
    """Return `job`, a barrier with its key or the pod's run, or nothing."""
    annotation = Annotation.HOLD_UNTIL
    words = values.words(annotation)
    if words and Annotation.HOLDER in values:
        raise InvalidInput(f"annotation {annotation} names the holder itself: leave out {Annotation.HOLDER}")
    if words in {(), ("job",)}:
        return "".join(words)
    if words == (WHEN_READY,):
        raise InvalidInput(f"annotation {annotation} 'ready' is unknown: write {Annotation.EARLY_RELEASE}: ready")
    kind, slash, target = words[0].partition("/")
    if len(words) > 1 or not slash or kind != Kind.BARRIER.key:
        raise InvalidInput(f"annotation {annotation} {quoted(values[annotation])} is unknown: use job or barrier/NAME")
    name, key = split_key(target, f"annotation {annotation}: name")
    barrier = Target(Kind.BARRIER, name, key=key or values.run(Annotation.RUN))
    return check_holder(barrier.id, f"annotation {annotation} with its key or run")


def _refuse_unknown(values: AnnotationValues) -> None:
    for name in values:
        if name not in _KNOWN:
            guess = did_you_mean(name.removeprefix(PREFIX), [each.word for each in Annotation])
            remedy = f"did you mean {PREFIX}{guess}?" if guess else "leave it out, or see the reference of annotations"
            raise InvalidInput(f"annotation {quoted(name)} is unknown: {remedy}")


_KNOWN: Final = frozenset(Annotation)
_HOLDING: Final = (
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


def _refuse_other_timeout(values: AnnotationValues, found: ParsedAnnotations) -> None:
    """Raise `InvalidInput` for the timeout of waits on a pod that only acquires, and the other way round."""
    is_waiting = bool(found.conditions or found.waits)
    if found.acquires and not is_waiting:
        wrong, right, doing = Annotation.WAIT_TIMEOUT, Annotation.ACQUIRE_TIMEOUT, "waits only for locks or permits"
    elif is_waiting and not found.acquires:
        wrong, right, doing = Annotation.ACQUIRE_TIMEOUT, Annotation.WAIT_TIMEOUT, "acquires nothing"
    else:
        return
    if wrong in values:
        raise InvalidInput(
            f"annotation {wrong} {quoted(values[wrong])} has no effect on a pod that {doing}: use {right} instead"
        )


def _refuse_unused(values: AnnotationValues, found: ParsedAnnotations) -> None:
    """Raise `InvalidInput` for a setting without the annotation that it applies to."""
    waits, acquires = [*WAITS.values()], [*ACQUIRES.values()]
    has_semaphore = any(each.kind is Kind.SEMAPHORE for each in found.acquires)
    for settings, used, by in (
        ((Annotation.WAIT_TIMEOUT,), found.conditions or found.waits, [Annotation.WAIT_FOR, *waits]),
        ((Annotation.WAIT_MODE,), found.conditions or found.waits or found.acquires, [*waits, *acquires]),
        (_HOLDING, found.acquires, acquires),
        ((Annotation.ACQUIRE_NAMESPACE,), found.acquires or found.api, acquires),
        ((Annotation.PERMITS,), has_semaphore, [Annotation.ACQUIRE_SEMAPHORE]),
        ((Annotation.ARRIVE_ON,), found.arrives, [*ARRIVES.values()]),
        ((Annotation.HOLDER,), found.asks, [*acquires, *waits]),
    ):
        for annotation in settings:
            if not used and annotation in values:
                raise InvalidInput(
                    f"annotation {annotation} {quoted(values[annotation])} has no effect alone: "
                    f"add {' or '.join(by)}, or leave it out"
                )


def _refuse_containers(values: AnnotationValues, found: ParsedAnnotations) -> None:
    """Raise `InvalidInput` for a setting that a pod without added containers cannot have."""
    for annotation, is_asked, reason in (
        (Annotation.SIDECAR, found.sidecar, "only the controller sees that the pod is ready"),
        (Annotation.WAIT_MODE, values.word(Annotation.WAIT_MODE) == "init", "the pod would wait in an init container"),
        (Annotation.INIT_FIRST, found.init_first, "no container runs before the pod is scheduled"),
        (Annotation.ACQUIRE_FOR, found.acquire_for not in {(), ("*",)}, "the leases cover the whole pod"),
        (Annotation.TTL, found.ttl_ms, "the leases do not expire (maxHold limits them)"),
        (Annotation.ARRIVE_ON, found.arrive_on == "start", "an init container would arrive"),
        (Annotation.ON_LOST, found.on_lost == "signal", "the sidecar would send the signal (delete-pod works)"),
        (Annotation.EARLY_RELEASE, found.early_release, "the sidecar would watch the app's processes"),
        (Annotation.API, found.api, "the sidecar would serve the API"),
        (Annotation.HOLDER, found.holder and found.acquires, "pods join a shared lease in an init container"),
        (Annotation.HOLD_UNTIL, found.hold_until, "pods join a shared lease in an init container"),
    ):
        if is_asked:
            raise InvalidInput(
                f"annotation {annotation} {quoted(values[annotation])} does not go with {found.no_sidecar_setting}, "
                f"because {reason}: leave out one of them"
            )


def _refuse_deadlock(found: ParsedAnnotations) -> None:
    """Raise `InvalidInput` if the pod waits for an object that cannot open before the pod has ended."""
    waited = {(wait.kind, wait.name, wait.key or found.run) for wait in found.waits}
    both = next((each for each in found.arrives if (each.kind, each.name, each.key or found.run) in waited), None)
    if both is None:
        return
    what = f"annotation {ARRIVES[both.kind]} {quoted(both.name)} names what {WAITS[both.kind]} waits for"
    if found.arrive_on != "start":
        raise InvalidInput(
            f"{what}, so that the pod would wait for its own end: "
            f"take it out of one of them, or add {Annotation.ARRIVE_ON}: start"
        )
    if found.wait_mode == "schedule":
        raise InvalidInput(f"{what}, and an unscheduled pod cannot arrive: leave out {Annotation.WAIT_MODE}: schedule")


def _refuse_node(found: ParsedAnnotations) -> None:
    """Raise `InvalidInput` if the holder depends on the node of a pod that acquires before it has one."""
    if found.is_unscheduled and found.acquires and "$(NODE_NAME)" in (found.holder or ""):
        raise InvalidInput(
            f"annotation {Annotation.HOLDER} {quoted(found.holder)} names the node, and an unscheduled pod has none: "
            f"use $(POD_NAME), or leave out {Annotation.WAIT_MODE}: schedule"
        )
