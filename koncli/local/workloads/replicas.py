"""Reads and runs the workloads of a local run that keep pods running: Deployments, StatefulSets and their like."""

import asyncio
import hashlib
import json
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from koncli.local.pods.mounts import read_claims
from koncli.local.pods.pod import FAILED, STOPPED, back_off_ms
from koncli.local.pods.podspec import PodSpec, read_pod
from koncli.local.workloads.owners import ALPHABET, PodOwner, pod_name
from konductor_core.values.durations import to_text

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Iterator, Mapping

    from koncli.local.fields import Fields
    from koncli.local.pods.pod import Pod

TEMPLATE_HASH: Final = "pod-template-hash"
"""The label that a Deployment gives to its pods."""

SHORTEST_READY_MS: Final = 1_000
"""The least time a pod must be ready to be available, so that a program that fails immediately does not count."""

_SILENTLY_IGNORED: Final = {
    "DaemonSet": ("revisionHistoryLimit", "updateStrategy"),
    "Deployment": ("revisionHistoryLimit",),
    "ReplicaSet": (),
    "ReplicationController": (),
    "StatefulSet": ("persistentVolumeClaimRetentionPolicy", "revisionHistoryLimit", "updateStrategy"),
}
"""The kinds, and their fields without meaning here."""

_DEFAULT_UNAVAILABLE: Final = "25%"


@dataclass(frozen=True, slots=True)
class ReplicaSpec:
    """What a local run reads from the manifest of a Deployment or the like."""

    kind: str
    name: str
    pod: PodSpec
    replicas: int
    needed: int
    """How many pods must be available for the workload to be available."""
    min_ready_ms: int
    """How long a pod must be ready before it is available."""
    deadline_ms: int | None
    """The workload fails if it is not available within this time. None means no limit."""
    template_hash: str
    first: int | None = None
    """The ordinal of a StatefulSet's first pod. None for other kinds."""
    ordered: bool = False
    """True for a StatefulSet whose pods each wait until the one before is ready."""
    service: str = ""
    """The headless Service below which a StatefulSet's pods have names."""


def template_hash(template: Mapping[str, Any]) -> str:
    """Return a hash of a pod template in ten characters, as Kubernetes puts it into the pods' names."""
    digest = hashlib.sha256(json.dumps(template, sort_keys=True, default=str).encode()).digest()
    return "".join(ALPHABET[byte % len(ALPHABET)] for byte in digest[:10])


def read_replicas(document: Fields, template: Fields, kind: str, name: str, hashed: str) -> ReplicaSpec:
    """Parse a Deployment or the like.

    `template` is its pod template, into which Konductor's containers are injected already. `hashed` is the
    `template_hash`.
    """
    spec = document.child("spec")
    document.metadata()
    spec.ignore("template", *_SILENTLY_IGNORED[kind], note=False)
    given = 1 if kind == "DaemonSet" else spec.whole("replicas")  # this machine is the only node
    replicas = 1 if given is None else given

    pod = read_pod(template, ("Always",), read_claims(spec) if kind == "StatefulSet" else ())
    if pod.deadline_ms is not None:
        template.child("spec").refuse("activeDeadlineSeconds", f"the API server refuses it in a {kind}")
    if kind != "ReplicationController":
        _check_selector(spec, pod, kind)
    else:
        spec.ignore("selector", note=False)

    # The fields that only one kind has.
    needed = replicas
    deadline_s = None
    first = None
    ordered = False
    if kind == "Deployment":
        spec.unsupported({"paused": "a paused Deployment starts nothing new"})
        deadline_s = spec.whole("progressDeadlineSeconds", minimum=1)
        needed = replicas - _max_unavailable(spec, replicas)
    elif kind == "StatefulSet":
        ordinals = spec.child("ordinals")
        first = ordinals.whole("start") or 0
        ordinals.done()
        ordered = spec.one_of("podManagementPolicy", ("OrderedReady", "Parallel")) == "OrderedReady"
    min_ready_s = spec.whole("minReadySeconds") or 0
    service = spec.text("serviceName") if kind == "StatefulSet" else ""
    spec.done()
    return ReplicaSpec(
        kind=kind,
        name=name,
        pod=pod,
        replicas=replicas,
        needed=needed,
        min_ready_ms=max(1000 * min_ready_s, SHORTEST_READY_MS),
        deadline_ms=None if deadline_s is None else deadline_s * 1000,
        template_hash=hashed,
        first=first,
        ordered=ordered,
        service=service,
    )


def _check_selector(spec: Fields, pod: PodSpec, kind: str) -> None:
    """Refuse a missing selector, and `matchLabels` that the pod template does not have."""
    selector = spec.child("selector")
    wanted = selector.pairs("matchLabels")
    if not wanted and "matchExpressions" not in selector:
        spec.refuse("selector", f"is missing: the API server refuses a {kind} without one")
    selector.ignore("matchExpressions", note=False)
    for label, value in wanted.items():
        if pod.labels.get(label) != value:
            spec.refuse("selector", f"the pod template has no label {label}: {value}")
    selector.done()


def _max_unavailable(spec: Fields, replicas: int) -> int:
    """Return the number of pods that may be unavailable, by default a quarter, rounded down."""
    strategy = spec.child("strategy")
    kind = strategy.one_of("type", ("RollingUpdate", "Recreate"))
    rolling = strategy.child("rollingUpdate")
    rolling.ignore("maxSurge", note=False)
    given = rolling.whole_or_text("maxUnavailable")
    rolling.done()
    strategy.done()
    if kind == "Recreate":
        return 0
    given = _DEFAULT_UNAVAILABLE if given is None else given
    if isinstance(given, int):
        return min(given, replicas)
    number, percent = given[:-1], given[-1:]
    if percent != "%" or not (number.isascii() and number.isdigit()):
        rolling.refuse("maxUnavailable", f"{given!r} is neither a whole number nor a percentage such as 25%")
        return 0
    return min(replicas * int(number) // 100, replicas)


class Replicas(PodOwner):
    """Runs one Deployment or the like, until it is stopped or is not available by its deadline."""

    def __init__(
        self,
        spec: ReplicaSpec,
        make_pod: Callable[[str, ReplicaSpec], Pod],
        run_pod: Callable[[Pod], Coroutine[Any, Any, None]],
        say: Callable[[str], None],
        prefix: str,
    ) -> None:
        """Prepare the workload, without starting it. `make_pod(name, spec)` must return a new pod of the workload."""
        super().__init__(spec.kind.lower(), spec.name, run_pod, say, prefix)
        self.spec = spec
        self.available = asyncio.Event()
        """Set while enough of its pods are available."""
        self.available_replicas = 0
        self._make_pod = make_pod
        self._ready_since: dict[Pod, float] = {}
        self._failures = 0
        """The number of pods that have ended since the workload was last available. It decides the backoff."""
        self._not_before = 0.0
        """The moment until which no pod is replaced, in monotonic seconds."""
        self._deadline: float | None = None
        """The moment by which it must be available. None without a deadline, and once it has been available."""

    @property
    def facts(self) -> str:
        """The number of available pods: `2/3 available`."""
        return f"{self.available_replicas}/{self.spec.replicas} available"

    async def _manage_pods(self) -> tuple[str, str]:
        """Keep the pods running until the workload is stopped or misses its deadline. Return its phase and reason."""
        if self.spec.deadline_ms is not None:
            self._deadline = time.monotonic() + self.spec.deadline_ms / 1000
        while not self._stopping and not self._is_past_deadline():
            self._start_missing_pods()
            next_available_at = self._update_availability()
            await self._tasks.sleep(self._not_before, next_available_at, self._deadline)
        return (STOPPED, "") if self._stopping else (FAILED, "ProgressDeadlineExceeded")

    def _start_missing_pods(self) -> None:
        """Start the missing pods, with a backoff that grows until enough are available.

        Each pod that has ended gets a line such as `pod web-0 has ended (DeadlineExceeded): another one in 2s`.
        """
        for pod in self._tasks.collect():
            self._ready_since.pop(pod, None)
            self._failures += 1
            delay_ms = back_off_ms(self._failures - 1)
            self._not_before = time.monotonic() + delay_ms / 1000
            when = f"in {to_text(delay_ms)}" if delay_ms else "now"
            cause = f" ({pod.why})" if pod.why else ""
            self._say(f"pod {pod.label} has ended{cause}: another one {when}")
        if time.monotonic() >= self._not_before:
            for name in list(self._missing_names()):
                self._tasks.start(self._make_pod(name, self.spec))

    def _missing_names(self) -> Iterator[str]:
        """Yield the names of the pods to start now."""
        active = {pod.name: pod for pod in self._tasks.active}
        if self.spec.first is None:  # not a StatefulSet, so the names are random
            base = f"{self.name}-{self.spec.template_hash}" if self.spec.kind == "Deployment" else self.name
            yield from (pod_name(base) for _ in range(self.spec.replicas - len(active)))
            return
        for ordinal in range(self.spec.first, self.spec.first + self.spec.replicas):
            name = f"{self.name}-{ordinal}"
            if name not in active:
                yield name
            if self.spec.ordered and not (name in active and active[name].ready):
                return  # the later pods must wait until this one is ready

    def _update_availability(self) -> float | None:
        """Count the available pods; return the moment at which the next ready one becomes available."""
        now = time.monotonic()
        ready = [pod for pod in self._tasks.active if pod.ready]
        self._ready_since = {pod: self._ready_since.get(pod, now) for pod in ready}
        available_from = sorted(since + self.spec.min_ready_ms / 1000 for since in self._ready_since.values())
        available = sum(moment <= now for moment in available_from)
        changed = available != self.available_replicas
        self.available_replicas = available
        if changed:
            self._say(f"{self.reference}: {self.facts}")
        if available >= self.spec.needed:
            self._failures = 0
            self._deadline = None  # the deadline is only for becoming available the first time
            self.available.set()
        else:
            self.available.clear()
        return next((moment for moment in available_from if moment > now), None)

    def _is_past_deadline(self) -> bool:
        return self._deadline is not None and time.monotonic() >= self._deadline
