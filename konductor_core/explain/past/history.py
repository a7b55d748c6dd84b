"""Answers "what did each pod of this namespace wait for and hold, and where did it arrive?" Does no I/O.

The method replays the events of each object as *activities*, and then names the *actor* of each: its pod or process, if
that is known. So a lease of the holder `load-x7k9q/3f2a9c01de` and an arrival of the Job `load` both belong to the pod
`load-x7k9q`.

Redis keeps some 500 events of each object, so a history may have lost its beginning. Leases and waits from before then
are taken from the present statuses, or else begin with the first event.
"""

import re
from bisect import bisect_right
from collections import defaultdict
from dataclasses import dataclass, field, replace
from functools import partial
from operator import itemgetter
from typing import TYPE_CHECKING, Final

from konductor_core.explain.past.activities import ARRIVALS, Activity, Replay
from konductor_core.explain.past.stage_work import work_of_stages
from konductor_core.explain.past.wait_for import expired_latch_waits, waits_for_conditions
from konductor_core.values.programs import host_of, program_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.models import Event
    from konductor_core.models.holds import Hold
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.origins import Origins

__all__ = ["BY_JOB", "History", "history"]

BY_JOB: Final = frozenset({"arrived", "failed"})
"""The kinds of activity whose events name a Job, rather than a holder."""

_HOLDER_WITH_SUFFIX: Final = re.compile(r"(?!@[^/]+/[^/]+$)(.+)/[0-9a-f]{10}")
"""A holder's name with the suffix that the library gives each request."""


@dataclass(frozen=True, slots=True)
class History:
    """The past of one namespace."""

    activities: tuple[Activity, ...]
    """All activities, in the order of their start."""
    resets: tuple[int, ...]
    """The times at which objects were reset."""
    arriving: tuple[tuple[int, int], ...]
    """The periods from the first arrival to the opening, of barriers and wait groups without a key."""
    actors: Mapping[str, str]
    """The actor for the name of each holder and arrival."""
    now_ms: int
    origins: Origins
    expected: tuple[tuple[str, str], ...] = ()
    """The name of each participant that has yet to arrive at a keyed object, with the key."""
    holds: Mapping[str, Hold] = field(default_factory=dict)
    """The record of each hold, which is a lock of a whole Job or pipeline run, by its actor."""

    def names(self) -> set[str]:
        """Return all names that have activities: pods, holders, arrivals, and the workloads of pods."""
        pods = set(self.actors.values())
        return {*self.actors, *pods, *(name for pod in pods for name in self.origins.names(pod))}

    def of(self, name: str) -> list[Activity]:
        """Return the activities of a pod, process, holder, arrival, workload or host."""
        pods = {pod for pod in self.actors.values() if name in {pod, host_of(pod) or pod, *self.origins.names(pod)}}
        pods.add(self.actors.get(name) or program_of(name, self.origins.pods))
        return [activity for activity in self.activities if activity.actor in pods]


def history(events: Mapping[ObjectRef, Sequence[Event]], graph: WaitGraph) -> History:
    """Return the past from the events of objects, each list oldest first, and the present."""
    awaited = [wait.ref for wait in graph.waits() if not wait.condition]  # Jobs and Services have no history here
    refs = {*events, *awaited, *(held.ref for held in graph.leases())}
    replays = [Replay(ref, events.get(ref, ()), graph) for ref in refs]
    recorded = [activity for replay in replays for activity in replay.activities]
    recorded += waits_for_conditions(graph)
    pod_of = partial(_pod_of, _pods_by_holder(replays, graph))
    waits = {(pod_of(activity.actor), activity.ref) for activity in recorded if activity.kind == "waited"}
    recorded += expired_latch_waits(graph, waits)
    recorded += list(work_of_stages(graph, recorded, pod_of))

    resolver = _ActorResolver(recorded, pod_of, graph)
    resolved = [resolver.named(activity) for activity in recorded]
    actor_by_name = {before.actor: after.actor for before, after in zip(recorded, resolved, strict=True)}
    unkeyed_replays = [replay for replay in replays if not replay.ref.key]
    outstanding = [part for part in graph.parts() if part.ref.key and not part.has_arrived]
    return History(
        activities=tuple(sorted(resolved, key=_order)),
        resets=tuple(sorted(at_ms for replay in replays for at_ms in replay.resets)),
        arriving=tuple(span for replay in unkeyed_replays for span in replay.arriving),
        actors=actor_by_name,
        now_ms=graph.now_ms,
        origins=graph.origins,
        expected=tuple((part.who.shown, part.ref.key) for part in outstanding),
        holds={actor_by_name[hold.holder]: hold for hold in graph.holds if hold.holder in actor_by_name},
    )


def _order(activity: Activity) -> tuple[int, str, str]:
    return activity.start_ms, activity.actor, activity.ref.id


def _pods_by_holder(replays: Iterable[Replay], graph: WaitGraph) -> dict[str, str]:
    pods = {wait.holder: wait.actor for wait in graph.waits() if wait.pod or (wait.place and wait.process)}
    pods |= {held.holder: held.actor for held in graph.leases() if held.lease.pod or held.lease.process}
    for replay in replays:
        pods |= replay.pods
    return pods


def _pod_of(pods_by_holder: Mapping[str, str], holder: str) -> str:
    """Return the pod of a holder, or else the holder's name without the suffix of its request."""
    if pod := pods_by_holder.get(holder):
        return pod
    match = _HOLDER_WITH_SUFFIX.fullmatch(holder)
    return program_of(match[1]) if match else holder


class _ActorResolver:
    """Replaces the names of holders and arrivals with those of their pods, where these are known."""

    def __init__(self, activities: Iterable[Activity], pod_of: Callable[[str], str], graph: WaitGraph) -> None:
        self._pod = pod_of
        first_start_ms: dict[str, int] = {}
        for activity in activities:
            if activity.kind not in BY_JOB:
                actor = self._pod(activity.actor)
                first_start_ms[actor] = min(activity.start_ms, first_start_ms.get(actor, activity.start_ms))
        self._known = first_start_ms.keys()
        self._jobs: dict[str, list[tuple[int, str]]] = defaultdict(list)
        """By Job or index: its pods, each after the start of its first activity, the oldest first."""
        for actor, start_ms in sorted(first_start_ms.items(), key=lambda item: item[1]):
            self._jobs[graph.origins.of(actor).work].append((start_ms, actor))

    def _pod_of_arrival(self, name: str, at_ms: int) -> str:
        """Return the pod that has arrived under a Job's name: the last one to become active by `at_ms`, else the first.

        If the name is itself an actor's, or the Job has no known pods, it is treated as a holder's name.
        """
        pods = self._jobs.get(name)
        if name in self._known or not pods:
            return self._pod(name)
        active_count = bisect_right(pods, at_ms, key=itemgetter(0))
        _, pod = pods[max(0, active_count - 1)]
        return pod

    def named(self, activity: Activity) -> Activity:
        """Return an activity with the names of actors in place of holders and arrivals."""
        cause = activity.cause
        if cause and cause.actor:
            name = self._pod_of_arrival(cause.actor, cause.at_ms) if cause.event in ARRIVALS else self._pod(cause.actor)
            cause = replace(cause, actor=name)
        actor = (
            self._pod_of_arrival(activity.actor, activity.start_ms)
            if activity.kind in BY_JOB
            else self._pod(activity.actor)
        )
        return replace(activity, actor=actor, cause=cause)
