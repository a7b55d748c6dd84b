"""Answers "why does this pod, Job or object wait?" for `koncli explain NAME`.

It first finds what the name means: `job/load` stands for the holders in that Job's pods, here and in each *host*, a
namespace that shares its locks with this one, its *guest*. It then combines the chain of their waits, a deadlock if
there is one, and the root causes. For a name that neither holds nor waits, it reports what else is known, such as an
arrival at a barrier or a failed wait.

A *hold* is a lock that belongs to a whole Job or pipeline run. A *key* is one of the independent copies of a keyed
object. A pod's *origin* is the controller's record of it, with its Job and its result. An *obstacle* keeps a pod from
being created or started. A name's *parts* are the barriers and wait groups that count it.
"""

import re
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import NotFound, did_you_mean, quoted
from konductor_core.explain.live.caps import cap_of
from konductor_core.explain.live.causes import Cause, Diagnosis
from konductor_core.explain.live.chain import HOLDERS_SHOWN, Chain, Link
from konductor_core.explain.live.crashing_pods import crashing_pods
from konductor_core.explain.live.deadlock import Deadlock, find_deadlock
from konductor_core.explain.live.failed_jobs import awaited_job
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.live.nodes import Closed, FailedWork
from konductor_core.explain.live.remedies.failed_work import logs_of_job, rerun_of_job
from konductor_core.explain.live.sentences import (
    NO_CONTROLLER,
    deadlocked,
    elsewhere,
    failed_job,
    idle,
    named,
    not_waiting,
    recorded,
    replacing,
    standing,
    taking_part,
)
from konductor_core.explain.live.statuses import failures, has_failed, is_paused, is_superseded, needs_repair
from konductor_core.flows.reading.namespace_snapshots import named_object
from konductor_core.models import OnceStatus
from konductor_core.models.failures import command_line
from konductor_core.values.durations import rfc3339
from konductor_core.values.guests import holder_in, split_guest
from konductor_core.values.results import FAILED

if TYPE_CHECKING:
    from konductor_core.explain.live.nodes import Node
    from konductor_core.explain.live.remedies import Remedy
    from konductor_core.explain.live.waits import Wait
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.flows.reading.obstacles import Obstacle
    from konductor_core.models import PermitStatus
    from konductor_core.values.identity import ObjectRef

__all__ = ["Explanation", "bare_name", "explain", "explain_idle", "explain_in", "explainable", "ref_of"]

_KIND_STARTS: Final = {"Job": "job", "Deployment": "deploy"}
"""The prefix that all spellings of a kind share: `deploy` for `deploy/web` and `deployments.apps/web`."""
_SHORT_NAMES: Final = {
    "cj": "cronjob",
    "sts": "statefulset",
    "ds": "daemonset",
    "rs": "replicaset",
    "rc": "replicationcontroller",
    "svc": "service",
    "ro": "rollout",
    "wf": "workflow",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Explanation:
    """The reasons of a wait."""

    subject: str
    """The name that was asked about."""
    namespace: str
    """The namespace that was asked about."""
    waiting: bool
    """True if the subject waits or, for an object, has waiters."""
    chain: tuple[Link, ...]
    """The sentences that lead from the subject to what blocks it."""
    deadlock: Deadlock | None
    """The deadlock that blocks the subject, if any."""
    causes: tuple[Cause, ...]
    """The root causes of the waits."""
    now_ms: int
    """The server's time, in milliseconds since 1970."""
    unread: int = 0
    """The number of objects that were beyond the limit, and were not read."""
    usage: tuple[PermitStatus, ...] = ()
    """The objects of the chain that have use and waits by namespace."""
    omitted_causes: int = 0
    """The number of causes that were beyond the limit, and are not in `causes`."""

    @property
    def remedies(self) -> tuple[Remedy, ...]:
        """The remedies of all causes in their order, except that overrides come last."""
        remedies = dict.fromkeys(remedy for cause in self.causes for remedy in cause.remedies)
        return tuple(sorted(remedies, key=lambda remedy: remedy.type == "override"))

    @property
    def summary(self) -> str:
        """The most important reason in a sentence."""
        return self.chain[0].text if self.deadlock is None else self.deadlock_text

    @property
    def deadlock_text(self) -> str:
        """The deadlock in a sentence; empty without one."""
        return "" if self.deadlock is None else deadlocked(self.deadlock, self.subject)

    def to_dict(self) -> dict[str, Any]:
        """Return the JSON of `koncli explain`."""
        certain = {} if self.deadlock is None else {"certain": self.deadlock.certain}
        return {
            "subject": self.subject,
            "namespace": self.namespace,
            "waiting": self.waiting,
            "deadlock": self.deadlock is not None,
            **certain,
            "summary": self.summary,
            "causes": [cause.to_dict() for cause in self.causes],
            **({"omittedCauses": self.omitted_causes} if self.omitted_causes else {}),
            "chain": [link.to_dict() for link in self.chain],
            "cycle": [] if self.deadlock is None else _cycle(self.deadlock),
            "remedies": [remedy.to_dict() for remedy in self.remedies],
            **({"usage": [_usage(status) for status in self.usage]} if self.usage else {}),
            "unread": self.unread,
            "observedAt": rfc3339(self.now_ms),
        }


def _cycle(deadlock: Deadlock) -> list[dict[str, str]]:
    """Return the JSON of a deadlock's steps."""
    return [
        {
            "holder": deadlock.waiter(step),
            "waitsFor": step.wait.ref.id,
            "blockedBy": step.blocker,
            "at": step.ref.id,
            "how": step.how,
        }
        for step in deadlock.steps
    ]


def _usage(status: PermitStatus) -> dict[str, Any]:
    return {
        "object": status.ref.id,
        "namespace": status.namespace,
        **({"maxPerNamespace": cap} if (cap := cap_of(status)) else {}),
        "namespaces": [use.to_dict() for use in status.namespaces],
    }


def bare_name(what: str) -> str:
    """Return the name of a pod, a Job, a CronJob or a Deployment without the kind that kubectl prints before it."""
    return re.sub(r"(?i)^(po|pods?|cj|(cron)?jobs?(\.batch)?|(deploy|deployments?)(\.apps)?)/", "", what)


def _known_id(graph: WaitGraph, what: str, owners: set[str]) -> str:
    """Return `statefulset/db` for `sts/db` or `statefulsets.apps/db` if the graph knows that; else the same text."""
    spelled, _, name = what.partition("/")
    kind = spelled.lower().partition(".")[0]
    known = {*owners, *graph.obstacles, *(ref.id for ref in graph.listeners if graph.conditions_on(ref))}
    candidates = (
        f"{candidate}/{name}" for candidate in (spelled, _SHORT_NAMES.get(kind, kind), kind.removesuffix("s"))
    )
    return next((candidate for candidate in candidates if candidate in known), what)


def ref_of(what: str, namespace: str) -> ObjectRef | None:
    """Parse `kind/name`, an object of this namespace; None for any other text."""
    ref = named_object(what, namespace)
    return ref if ref and ref.namespace == namespace else None


def explainable(snapshot: NamespaceSnapshot) -> list[str]:
    """Return all names that can be explained: objects, then pods and holders."""
    graph = WaitGraph(snapshot)
    jobs = {f"job/{failure.job}" for status in snapshot.statuses for failure in failures(status) if failure.job}
    denied_pods = {obstacle.who for obstacle in graph.denied_pods}
    return [*(ref.id for ref in graph.refs()), *sorted({*graph.names(), *jobs, *denied_pods})]


def explain(snapshot: NamespaceSnapshot, what: str) -> Explanation:
    """Explain an object, a pod or a holder. Raises `NotFound` for an unknown name.

    A pod or its owner may be named as kubectl prints it: `pod/load-1`, `job/load`. One of a guest is
    `@team-a/load-1` or `team-a/load-1`; or `load-1`, unless the namespace has such a pod itself.
    """
    graph = WaitGraph(snapshot)
    owners = {owner for pod in graph.origins.pods for owner in graph.origins.owners(pod)}
    if what in graph.names() and what not in owners:
        return explain_in(graph, what)  # the exact name of a holder or pod wins, even if it reads like `job/load`
    what = _known_id(graph, what, owners)
    name = bare_name(what)
    is_only_awaited = _named_by_condition(graph, what) and name not in graph.names()
    if not is_only_awaited:
        _refuse_other_kind(graph, what, name)
    return explain_in(graph, what if is_only_awaited else name)


def _refuse_other_kind(graph: WaitGraph, what: str, name: str) -> None:
    """Raise `NotFound` if `what` names a Deployment, and only a Job has that name; or the reverse."""
    if what == name:  # no kind was given
        return
    asked = next((kind for kind, start in _KIND_STARTS.items() if what.lower().startswith(start)), "")
    kinds = {origin.kind for origin in graph.origins.pods.values() if origin.name == name} & _KIND_STARTS.keys()
    if asked and kinds and asked not in kinds:
        hint = f"did you mean {min(kinds).lower()}/{name}?"
        raise NotFound(f"{what} is not known in namespace {graph.namespace}", hint=hint)


def explain_idle(what: str, namespace: str, now_ms: int) -> Explanation:
    """Return the explanation of a workload that exists in the cluster, but of which Redis has no record."""
    chain = (Link(depth=0, type="note", holder=what, text=not_waiting(what)),)
    return Explanation(
        subject=what, namespace=namespace, waiting=False, chain=chain, deadlock=None, causes=(), now_ms=now_ms
    )


def _named_by_condition(graph: WaitGraph, what: str) -> ObjectRef | None:
    """Return the object of Kubernetes, such as `service/db`, if `wait-for` waits for it."""
    return next((ref for ref in graph.listeners if ref.id == what and graph.conditions_on(ref)), None)


def explain_in(graph: WaitGraph, what: str, *, is_holder: bool = False) -> Explanation:
    """Explain as `explain` does, from a wait graph. With `is_holder`, the name is never taken for an object's.

    The name is also looked up in the hosts, unless it is an object of this namespace. The chain begins with a
    namespace in which the name waits.
    """
    ref = None if is_holder else ref_of(what, graph.namespace)
    if what not in graph.names():
        ref = ref or _named_by_condition(graph, what)
    subjects = [] if ref in graph.refs() else _subjects_in_hosts(graph, what, is_holder=is_holder)
    is_known_in_hosts = bool(subjects)
    try:
        subjects.insert(0, _Subject(graph, what, ref, may_be_guest=not is_holder))
    except NotFound:
        if not is_known_in_hosts:
            raise
    subjects.sort(key=lambda subject: not subject.is_waiting)

    diagnosis = Diagnosis(graph)
    nodes = [node for subject in subjects for node in (*subject.waits, *subject.failed)]
    causes = diagnosis.causes(nodes)
    deadlocks = [find_deadlock(subject.graph, subject.waits) for subject in subjects]
    deadlocks += [cause.deadlock for cause in causes]
    links: list[Link] = []
    for subject in subjects:
        if is_known_in_hosts:
            links += [_with_namespace(link, subject.graph.namespace) for link in subject.chain.links]
        else:
            links += subject.chain.links
    return Explanation(
        subject=ref.id if ref else what,
        namespace=graph.namespace,
        waiting=subjects[0].is_waiting,
        chain=tuple(links),
        deadlock=next((deadlock for deadlock in deadlocks if deadlock), None),
        causes=causes,
        omitted_causes=diagnosis.omitted(nodes),
        now_ms=graph.now_ms,
        unread=graph.unread + sum(host.unread for host in graph.hosts),
        usage=tuple(status for subject in subjects for status in subject.chain.shared),
    )


def _subjects_in_hosts(graph: WaitGraph, what: str, *, is_holder: bool) -> list[_Subject]:
    """Return a subject for each host that knows a name: as one of its objects, or as a holder from this namespace."""
    subjects = []
    for host in graph.hosts:
        name_in_host = holder_in(host.namespace, graph.namespace, what)
        ref = None if is_holder else ref_of(what, host.namespace)
        if ref is not None and ref in host.refs():
            subjects.append(_Subject(host, what, ref))
        elif name_in_host in host.names() or host.holds_with(name_in_host):
            subjects.append(_Subject(host, name_in_host, None))
    return subjects


class _Subject:
    """What one namespace knows about a name. Raises `NotFound` if it knows nothing."""

    def __init__(self, graph: WaitGraph, what: str, ref: ObjectRef | None, *, may_be_guest: bool = False) -> None:
        self.graph = graph
        self.chain = Chain(graph)
        self.waits: list[Wait] = []
        self.failed: list[Node] = []
        """The nodes other than waits whose causes are shown too, such as the name's failures and holds."""
        self._is_replacing = False
        self._denied_pods: list[Obstacle] = []
        if ref is not None and ref in graph.refs():
            self._explain_object(ref)
        else:
            self._explain_holder(what, ref, may_be_guest=may_be_guest)
        self.failed += self._denied_pods

    def _explain_object(self, ref: ObjectRef) -> None:
        """Explain an object. Of a keyed object, explain the keys in use, those with waiters first."""
        graph = self.graph
        refs = [other for other in graph.refs() if ref in {other, other.parent}]
        self.waits = [wait for other in refs for wait in graph.waiting_for(other)]
        self.failed += (Closed(other) for other in refs if _has_ended_work(graph, other))
        self.failed += (held for other in refs for held in graph.held.get(other, ()) if held.ended_script)
        self._denied_pods = graph.denied_at(ref)
        key_refs = [other for other in refs if other.key and _is_in_use(graph, other)]
        key_refs.sort(key=lambda key_ref: not graph.waiting(key_ref))
        for shown_ref in key_refs or [ref]:
            self.chain.object(shown_ref)
        self.chain.obstacles([obstacle.who for obstacle in self._denied_pods], 0)  # also those that name no shown key

    def _explain_holder(self, what: str, ref: ObjectRef | None, *, may_be_guest: bool) -> None:
        """Explain a holder, a pod or a workload. `ref` is set if the name reads as that of a missing object."""
        graph = self.graph
        holders = sorted(graph.names().get(what, ()))
        if may_be_guest and not (holders or graph.parts_of(what) or what in graph.obstacles):
            holders = sorted(graph.guests_called(what))
        for holder in holders:
            self.chain.holder(holder)
            self.waits += graph.waits_of(holder)
            leases = graph.held_by(holder)
            self.failed += (held for held in leases if held.lease.hold or held.ended_script)
            self.failed += (graph.obstacles[held.actor] for held in leases if held.actor in graph.obstacles)
            self._note_failed_runs(holder)
        self.failed += (FailedWork(at, failure.shown, failure) for at, failure in graph.failures_of(what))
        for once, pod in graph.crashed_runners.items():  # the pod failed while it ran the Once, and cannot start again
            if graph.origins.is_called(pod, what):
                self.failed.append(Closed(once))
        refused = [obstacle for obstacle in graph.obstacles.values() if obstacle.is_workload and what in obstacle.names]
        # A refused request may name a key that does not exist, and so is no object of the graph.
        self._denied_pods = graph.denied_at(ref) if ref else _denied_pods_called(graph, what)
        self.chain.obstacles([obstacle.who for obstacle in (*refused, *self._denied_pods)], 0)
        self.failed += refused
        pods = [pod for pod, origin in graph.origins.pods.items() if origin.crash and pod not in graph.obstacles]
        self.failed += crashing_pods(graph, [pod for pod in pods if graph.origins.is_called(pod, what)])
        if not holders:
            self._note_holds(what)
            if not self._is_replacing:
                self._note_parts(what, ref)

    @property
    def is_waiting(self) -> bool:
        """True if it has waits, also outside the queue: of a refused pod, or of one that replaces another in a hold."""
        return bool(self.waits or self._denied_pods) or self._is_replacing

    def _note_failed_runs(self, holder: str) -> None:
        """Note the earlier failures of each Once that a holder runs. Without them, a retry would look healthy."""
        for held in self.graph.held_by(holder):
            status = self.graph.statuses[held.ref]
            if isinstance(status, OnceStatus) and status.failures:
                self.chain.note(f"{held.ref.id}: {standing(self.graph, held.ref)}", holder)

    def _note_holds(self, what: str) -> None:
        """Note the holds whose records mention a name, for a name that neither holds nor queues."""
        for hold in self.graph.holds_with(what)[:HOLDERS_SHOWN]:
            leases = self.graph.held_by(hold.holder)
            pods = [pod for pod in hold.pods if (pod.name, pod.state) == (split_guest(what)[1], "replacing")]
            if pods:
                self._is_replacing = True
                self.chain.note(replacing(hold, pods[0]), what)
                self.failed += (Closed(held.ref) for held in leases)
            else:
                self.chain.note(recorded(hold), what)
                self.failed += leases

    def _note_last_pod(self, what: str, *, has_failed_wait: bool) -> None:
        """Note how the newest pod of a name has ended, and what it has waited for.

        `has_failed_wait` is true if a failed object has ended that wait, which the caller notes.
        """
        graph = self.graph
        pods = [pod for pod in graph.origins.pods if graph.origins.is_called(pod, what)]
        newest = max(pods, key=lambda pod: graph.origins.of(pod).created_ms, default="")
        if not pods and (listed_job := graph.failed_jobs.get(what)):  # it has no annotations, and so no origins
            self.chain.note(failed_job(graph, listed_job), what)
            self.failed.append(listed_job)
        for victim in graph.failed_jobs.victims():
            if victim.pod == newest:
                self.chain.note(failed_job(graph, victim), what)
                if graph.failed_jobs.needs_action(victim):
                    self.failed.append(victim)
                return
        # A guest's failed Job is not noted, because the suggested commands would name the wrong namespace.
        guest, _ = split_guest(what)
        has_failed = False
        if newest in graph.jobs and not (guest or has_failed_wait):
            has_failed = self._note_failed_job(what, graph.jobs[newest])
        has_failed_after_wait = has_failed and graph.origins.of(newest).started_ms
        if newest in graph.awaits and not has_failed_after_wait:
            self._note_former_conditions(what, newest)

    def _note_former_conditions(self, what: str, pod: str) -> None:
        """Note the `wait-for` of a pod that waits no more, and any awaited Job whose failure may have ended that wait.

        The pod is not known to have failed in its wait, so only Kubernetes knows what happened. The note points there.
        """
        graph = self.graph
        text = f"{what} is not known to wait for {named(graph.awaits[pod])} now"
        events = command_line("kubectl", "-n", graph.namespace, "events", "--for", f"pod/{pod}")
        self.chain.note(text + _hint(graph, "what happened", events), what)
        waiter = graph.origins.of(pod)
        if not waiter.started_ms:  # it may have waited until its deadline
            for target in dict.fromkeys([*waiter.awaits, *(wait.subject for wait in waiter.waited)]):
                name = awaited_job(target)
                if graph.failed_jobs.is_of_run(name, waiter.run):
                    self._note_failed_job(what, name)

    def _note_failed_job(self, what: str, name: str) -> bool:
        """Note if the last pod of a Job has ended without success, and return whether it has."""
        graph = self.graph
        job = graph.failed_jobs.get(name)
        if job is None or not job.origin.result.is_bad:
            return False
        ref = job.ref
        logs = logs_of_job(graph, ref, "")
        hint = _hint(graph, "why", logs.command) if logs.type == "logs" else ""
        self.chain.note(f"the last known pod of {ref.id}: {job.origin.result}{hint}", what)
        remedy = rerun_of_job(graph, ref)
        if job.origin.result.state == FAILED and remedy.is_rerun and not remedy.risk and not graph.is_local:
            self.chain.note(f"if {ref.id} has no retries left, fix the cause, and then: {remedy.command}", what)
        return True

    def _note_parts(self, what: str, ref: ObjectRef | None) -> None:
        """Note what else is known of a name that neither holds nor waits. Raises `NotFound` if nothing is."""
        graph = self.graph
        parts = graph.parts_of(what)
        failed_waits = {
            awaited_ref: pod for pod, awaited_ref in graph.failed_waits.items() if graph.origins.is_called(pod, what)
        }
        unable_to_start = [
            who
            for who, obstacle in graph.obstacles.items()
            if what in obstacle.names or graph.origins.is_called(who, what)
        ]
        if job := graph.suspended.get(what.removeprefix("job/")):
            self.chain.note(idle(job), what)
        if not (parts or unable_to_start):
            self._note_last_pod(what, has_failed_wait=bool(failed_waits))
        has_obstacles = self.chain.obstacles(unable_to_start, 0)
        if not (has_obstacles or parts or failed_waits or self.chain.links):
            # As a last resort, the name may be that of a pod that exists, and waits for nothing.
            live_pods = (pod for pod, origin in graph.origins.pods.items() if origin.is_live)
            if not any(graph.origins.is_called(pod, what) for pod in live_pods):
                raise _not_found(graph, what, ref)
            self.chain.note(not_waiting(what), what)
        for awaited_ref, pod in sorted(failed_waits.items()):
            self.chain.note(f"{what} has waited for {awaited_ref.id}, and {standing(graph, awaited_ref)}", what)
            self.failed.append(FailedWork(awaited_ref, pod))
        if parts:
            self.chain.note(f"{what} waits for nothing and holds nothing; {'; '.join(map(taking_part, parts))}", what)


def _denied_pods_called(graph: WaitGraph, what: str) -> list[Obstacle]:
    """Return the refused pods that a name means. One of a guest may be named without its `@`, as in `team-a/load`."""
    return [
        obstacle
        for obstacle in graph.denied_pods
        if any(graph.origins.is_called(obstacle.who, name) for name in (what, f"@{what}"))
    ]


def _hint(graph: WaitGraph, what: str, kubectl_command: str) -> str:
    """Return `; to see WHAT: kubectl …` to end a sentence, or "" in a local run, which has no cluster."""
    return "" if graph.is_local else f"; to see {what}: {kubectl_command}"


def _is_in_use(graph: WaitGraph, ref: ObjectRef) -> bool:
    """Return whether a key is worth showing: it has holders or waiters, has failed, or is paused."""
    is_busy = bool(graph.waiting(ref) or graph.held.get(ref))
    return is_busy or _has_ended_work(graph, ref) or is_paused(graph.statuses.get(ref))


def _has_ended_work(graph: WaitGraph, ref: ObjectRef) -> bool:
    """Return whether work at an object has failed or was superseded."""
    status = graph.statuses.get(ref)
    return has_failed(status) or is_superseded(status) or ref in graph.crashed_runners


def _with_namespace(link: Link, namespace: str) -> Link:
    """Return a link that names its namespace. Only a link without indentation says so in its text."""
    return replace(link, namespace=namespace, text=link.text if link.depth else elsewhere(namespace, link.text))


def _not_found(graph: WaitGraph, what: str, ref: ObjectRef | None) -> NotFound:
    """Return the error for an unknown name, with the most helpful hint."""
    refs = [candidate.id for candidate in graph.refs()]
    names = graph.names()
    by_name = [candidate for candidate in refs if candidate.partition("/")[2] == what]
    guess = by_name[0] if by_name else did_you_mean(what, [*refs, *names])
    hint = f"did you mean {guess}?" if guess else "koncli top shows all objects, holders and waiters"
    if graph.missing_controller:
        return NotFound(f"{quoted(what)} is not known in namespace {graph.namespace}", hint=NO_CONTROLLER)
    if ref is not None:
        return NotFound(
            f"{ref.id} does not exist in namespace {graph.namespace}, and nothing waits for it",
            hint=hint,
        )
    if graph.unread:
        text = f"{quoted(what)} is not among the holders, waiters and arrivals that were read in {graph.namespace}"
        advice = f"{graph.unread} objects or keys were not read: explain the one that it uses, as KIND/NAME[/KEY]"
        return NotFound(text, hint=f"{advice}; or {hint}" if guess else advice)
    text = f"no holder, waiter or arrival is called {quoted(what)} in namespace {graph.namespace}"
    if guess:
        return NotFound(text, hint=hint)
    failed = [candidate.id for candidate in graph.failed if needs_repair(graph.statuses[candidate])]
    if failed:
        hint = f"it may have waited for what has failed: koncli explain {failed[0]} -n {graph.namespace}"
    elif not graph.is_local:
        hint += "; a pod that has made no request yet is unknown here, kubectl describe pod shows its state"
    return NotFound(text, hint=hint)
