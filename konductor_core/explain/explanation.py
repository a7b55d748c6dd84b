"""A complete explanation: its subject, the chain of reasons, a deadlock if there is one, and the ways out."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from konductor_core.deprecated import warn_renamed
from konductor_core.errors import InvalidInput, NotFound, did_you_mean, quoted
from konductor_core.explain.caps import cap_of
from konductor_core.explain.chain import Chain, Link
from konductor_core.explain.deadlock import Deadlock, find_deadlock
from konductor_core.explain.graph import WaitGraph, failures, has_failed
from konductor_core.explain.remedies import Remedies, Remedy
from konductor_core.explain.sentences import deadlocked, standing, taking_part
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import ObjectRef
from konductor_core.values.pod_names import workloads_of

if TYPE_CHECKING:
    from konductor_core.flows.scenes import Scene
    from konductor_core.models import PermitStatus

__all__ = ["Explanation", "bare_name", "explain", "explain_in", "explainable", "ref_of"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Explanation:
    """The reasons of a wait. `unread` counts the objects of the namespace that were beyond the limit.

    `usage` has the objects of the chain that have use and waits by namespace.
    """

    subject: str
    namespace: str
    waiting: bool
    chain: tuple[Link, ...]
    deadlock: Deadlock | None
    remedies: tuple[Remedy, ...]
    now_ms: int
    unread: int = 0
    usage: tuple[PermitStatus, ...] = ()

    @property
    def summary(self) -> str:
        """The most important reason in a sentence."""
        return self.chain[0].text if self.deadlock is None else self.deadlock_text

    @property
    def deadlock_text(self) -> str:
        """The deadlock in a sentence; empty without one."""
        return "" if self.deadlock is None else deadlocked(self.deadlock, self.subject)

    @property
    def ring_text(self) -> str:
        """The deprecated name of `deadlock_text`."""
        warn_renamed("ring_text", "deadlock_text")
        return self.deadlock_text

    def to_dict(self) -> dict[str, Any]:
        """Return the JSON of `koncli explain`."""
        certain = {} if self.deadlock is None else {"certain": self.deadlock.certain}
        steps = () if self.deadlock is None else self.deadlock.steps
        return {
            "subject": self.subject,
            "namespace": self.namespace,
            "waiting": self.waiting,
            "deadlock": self.deadlock is not None,
            **certain,
            "summary": self.summary,
            "chain": [link.to_dict() for link in self.chain],
            "cycle": [
                {
                    "holder": step.wait.root,
                    "waitsFor": step.wait.ref.id,
                    "blockedBy": step.blocker,
                    "at": step.ref.id,
                    "how": step.how,
                }
                for step in steps
            ],
            "remedies": [remedy.to_dict() for remedy in self.remedies],
            **({"usage": [_usage(status) for status in self.usage]} if self.usage else {}),
            "unread": self.unread,
            "observedAt": rfc3339(self.now_ms),
        }


def _usage(status: PermitStatus) -> dict[str, Any]:
    return {
        "object": status.ref.id,
        "namespace": status.namespace,
        **({"maxPerNamespace": cap} if (cap := cap_of(status)) else {}),
        "namespaces": [each.to_dict() for each in status.namespaces],
    }


def bare_name(what: str) -> str:
    """Return the name of a pod or a Job without the kind that kubectl prints before it."""
    return re.sub(r"(?i)^(pods?|jobs?(\.batch)?)/", "", what)


def ref_of(what: str, namespace: str) -> ObjectRef | None:
    """Parse `kind/name`, an object of this namespace; None for any other text."""
    try:
        ref = ObjectRef.parse(what, namespace)
    except InvalidInput:
        return None
    return ref if ref.namespace == namespace else None


def explainable(scene: Scene) -> list[str]:
    """Return all names that can be explained: objects, then pods and holders."""
    graph = WaitGraph(scene)
    jobs = {f"job/{each.job}" for status in scene.statuses for each in failures(status) if each.job}
    return [*(ref.id for ref in graph.refs()), *sorted({*graph.names(), *jobs})]


def explain(scene: Scene, what: str) -> Explanation:
    """Explain an object, a pod or a holder. Raises `NotFound` for an unknown name.

    A pod or a Job may be named as kubectl prints it: `pod/load-1`, `job/load`. One of a guest is
    `@team-a/load-1` or `team-a/load-1`; or `load-1`, unless the namespace has such a pod itself.
    """
    graph = WaitGraph(scene)
    return explain_in(graph, what if what in graph.names() else bare_name(what))


def explain_in(graph: WaitGraph, what: str, *, is_holder: bool = False) -> Explanation:
    """Explain as `explain` does, from a graph that exists. With `is_holder`, no object is meant that is called so."""
    ref = None if is_holder else ref_of(what, graph.namespace)
    chain, remedies = Chain(graph), Remedies(graph)
    if ref in graph.refs() and ref is not None:
        subject = ref.id
        asked = graph.waiting_for(ref)
        chain.object(ref)
        for each, status in graph.statuses.items():
            if ref in {each, each.parent} and has_failed(status):
                remedies.of_object(each)
                if each != ref:
                    chain.object(each)
    else:
        subject = what
        holders = sorted(graph.names().get(what, ()))
        if not (holders or is_holder or graph.parts_of(what) or what in graph.obstacles):
            holders = sorted(graph.guests_called(what))
        if not holders:
            _parts_only(graph, what, chain, remedies, ref)
        for holder in holders:
            chain.holder(holder)
        asked = [wait for holder in holders for wait in graph.waits_of(holder)]
    deadlock = find_deadlock(graph, asked)
    if deadlock:
        remedies.of_deadlock(deadlock)
    elif asked:
        remedies.of_waits(chain.waits)
    return Explanation(
        subject=subject,
        namespace=graph.namespace,
        waiting=bool(asked),
        chain=tuple(chain.links),
        deadlock=deadlock,
        remedies=tuple(remedies.found.values()),
        now_ms=graph.now_ms,
        unread=graph.unread,
        usage=tuple(chain.shared),
    )


def _parts_only(graph: WaitGraph, what: str, chain: Chain, remedies: Remedies, ref: ObjectRef | None) -> None:
    """Note the parts of a name that neither holds nor waits. Raises `NotFound` if it has none."""
    parts = graph.parts_of(what)
    failed = {each for pod, each in graph.turned_away.items() if what in {pod, *workloads_of(pod)}}
    hindered = [who for who in graph.obstacles if what in {who, who.removeprefix("job/"), *workloads_of(who)}]
    if not chain.obstacles(hindered, 0) and not parts and not failed:
        raise _unknown(graph, what, ref)
    for each in sorted(failed):
        chain.note(f"{what} has waited for {each.id}, and {standing(graph, each)}", what)
        remedies.of_object(each)
    if parts:
        chain.note(f"{what} waits for nothing and holds nothing; {'; '.join(map(taking_part, parts))}", what)
    for part in parts:
        if not part.has_arrived:
            remedies.of_participant(part.ref, part.who)


def _unknown(graph: WaitGraph, what: str, ref: ObjectRef | None) -> NotFound:
    refs, names = [each.id for each in graph.refs()], graph.names()
    by_name = [each for each in refs if each.partition("/")[2] == what]
    guess = by_name[0] if by_name else did_you_mean(what, [*refs, *names])
    hint = f"did you mean {guess}?" if guess else "koncli top shows all objects, holders and waiters"
    if ref is not None:
        return NotFound(
            f"{ref.id} does not exist in namespace {graph.namespace}, and no request waits for it",
            hint=hint,
        )
    text = f"no holder, waiter or arrival is called {quoted(what)} in namespace {graph.namespace}"
    if not guess and (failed := [each.id for each, status in graph.statuses.items() if has_failed(status)]):
        hint = f"it may have waited for what has failed: koncli explain {failed[0]} -n {graph.namespace}"
    elif not guess:
        hint += "; a pod that has made no request yet is unknown here, kubectl describe pod shows its state"
    return NotFound(text, hint=hint)
