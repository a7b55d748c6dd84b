"""Describes objects, leases and waits in the sentences of `koncli explain`. Durations end at the time of the snapshot.

A *lease* is any granted lock or permit. A *hold* is a lease of a whole Job or pipeline run. A *guest* is a namespace
that uses the locks of another, and a *cap* is a semaphore's `maxPerNamespace`. *Superseded* work was skipped or
cancelled because of a mutex's `onConflict`. A *participant* is a Job, index or pod that a barrier or wait group counts.

A *holder* is the name under which a lease is held or asked for. Its *actor* is its pod, if that is known. A *key* is
one of the independent copies of a keyed object, such as `orders` in `mutex/table/orders`. An *unused key* has no
status, because only its first use creates it. A *run* is one execution of a pipeline, or of the work of a Once.
"""

from typing import TYPE_CHECKING, cast

from konductor_core.conditions.evaluate import present_state
from konductor_core.explain.live.awaited_pods import WITH_PODS, failed_pod_of
from konductor_core.explain.live.caps import cap_of, terms
from konductor_core.explain.live.statuses import is_lock, is_superseded, unmet
from konductor_core.explain.live.waits import is_bound
from konductor_core.flows.reading.idle import FinishedPod, SuspendedJob
from konductor_core.flows.reading.obstacles import printable
from konductor_core.models.barrier import BarrierStatus
from konductor_core.models.failures import Failure, blames
from konductor_core.models.gate import AMOUNTS, GateStatus
from konductor_core.models.once import OnceStatus
from konductor_core.models.pauses import describe_slots
from konductor_core.models.permits import PermitStatus
from konductor_core.models.semaphore import SemaphoreStatus
from konductor_core.models.waitgroup import WaitGroupStatus
from konductor_core.values.durations import about
from konductor_core.values.identity import Kind
from konductor_core.values.programs import program_of
from konductor_core.values.selectors import is_selector, selector_in

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.explain.live.crashing_pods import CrashingPod
    from konductor_core.explain.live.deadlock import Deadlock, Step
    from konductor_core.explain.live.failed_jobs import FailedJob
    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.waits import Held, Participation, Vanished, Wait
    from konductor_core.flows.reading.obstacles import Obstacle
    from konductor_core.flows.reading.shortages import Shortage
    from konductor_core.models import Holder, Status, Waiter
    from konductor_core.models.holds import Hold, HoldPod
    from konductor_core.pods.skipped_runs import SkippedRuns
    from konductor_core.values.identity import ObjectRef

__all__ = [
    "ahead",
    "amount",
    "by_namespace",
    "counted",
    "crashed",
    "deadlocked",
    "elsewhere",
    "failed",
    "failed_job",
    "headline",
    "hindered",
    "holding",
    "idle",
    "lacking",
    "named",
    "not_met",
    "not_waiting",
    "of_guest",
    "reason",
    "recorded",
    "replacing",
    "standing",
    "superseded",
    "taking_part",
    "vanished",
    "waiting",
    "without_room",
]

NAMES_SHOWN = 5
NO_CONTROLLER = "no controller is running, so Jobs that finish are not counted, and gated pods are not scheduled"


def named(names: Sequence[str], total: int | None = None) -> str:
    """Join names: `a, b and 3 more`. `total` counts them if not all are given."""
    count = len(names) if total is None else total
    shown = names[:NAMES_SHOWN]
    if count > len(shown):
        return f"{', '.join(shown)} and {count - len(shown)} more" if shown else str(count)
    if len(shown) > 1:
        return f"{', '.join(shown[:-1])} and {shown[-1]}"
    return shown[0] if shown else ""


def counted(number: int, what: str) -> str:
    """Return `1 permit`, `2 permits`."""
    return f"{number} {what}" + ("" if number == 1 else "s")


def _are(number: int) -> str:
    return "is" if number == 1 else "are"


def amount(kind: str, permits: int, mode: str, slots: Sequence[str] = ()) -> str:
    """Describe an amount: `2 permits`, `slot db-1`, or `to read`. Return "" for kinds with one permit."""
    if slots:
        noun = "slots" if len(slots) > 1 else "slot"
        return f"{noun} {named(slots)}"
    if is_lock(kind):
        return ""
    return f"to {mode}" if kind == Kind.RWMUTEX else counted(permits, "permit")


def elsewhere(namespace: str, text: str) -> str:
    """Return a sentence about one namespace for the users of another."""
    return f"in namespace {namespace}: {text}"


def of_guest(lease: Holder) -> str:
    """Return ` of namespace team-a` for the lease of a guest, or "" for other leases."""
    return f" of namespace {lease.namespace}" if lease.namespace else ""


def by_namespace(status: PermitStatus, most: int = NAMES_SHOWN) -> str:
    """Describe the use of the largest namespaces: `team-a 2 of 2 (3 waiting), team-b 1 of 2`."""
    cap = cap_of(status)
    of_cap = f" of {cap}" if cap else ""
    texts = []
    for use in status.namespaces[:most]:
        waiters = f" ({use.waiting} waiting)" if use.waiting else ""
        texts.append(f"{use.namespace} {use.in_use}{of_cap}{waiters}")
    omitted = len(status.namespaces) - most
    return ", ".join(texts) + (f" and {omitted} more" if omitted > 0 else "")


def waiting(graph: WaitGraph, wait: Wait, *, with_reason: bool = True) -> str:
    """Describe a wait: `report has waited for mutex/db for 2m: it is next`."""
    age = about(max(0, graph.now_ms - wait.since_ms))
    why = f": {reason(graph, wait)}" if with_reason else ""
    others = len(wait.place.followers) if wait.place else 0
    who = f"{wait.shown} ({others + 1} members)" if others else wait.shown
    return f"{who} has waited for {wait.ref.id} for {age}{why}"


def reason(graph: WaitGraph, wait: Wait) -> str:
    """Return why a wait goes on: `it is next` in a queue, else a state such as `it is not Complete (Running)`."""
    if wait.condition:
        return f"it {not_met(wait.condition)}"
    is_queued = wait.place is not None and wait.ref in graph.statuses
    return _queued_request(graph, wait) if is_queued else standing(graph, wait.ref)


def _queued_request(graph: WaitGraph, wait: Wait) -> str:
    """Describe a request in a queue: `it wants 2 permits, 1 of 3 is free; it is next`."""
    place = wait.place
    status = graph.statuses[wait.ref]
    if place is None or not isinstance(status, PermitStatus):
        return ""
    wants = amount(wait.ref.kind, place.permits, place.mode)
    clauses = [f"it wants {wants}"] if wants else []
    if status.pause:
        clauses.append(f"the {wait.ref.kind.lower()} is {status.pause.describe(graph.now_ms)}")
    elif isinstance(status, SemaphoreStatus) and status.spec.permits and status.spec.window_ms is not None:
        clauses.append(_rate_limit(status))
    elif isinstance(status, SemaphoreStatus) and status.spec.permits:
        clauses[0] += f", {status.available} of {status.spec.permits} {_are(status.available)} free"
        held_slots = [slot for lease in status.holders for slot in lease.slots]
        if removed_slots := [slot for slot in held_slots if slot not in status.spec.slots]:
            clauses.append(f"removed slots count until they are released: {named(removed_slots)}")
        if status.paused_slots:
            clauses.append(describe_slots(status.paused_slots, graph.now_ms))
    elif isinstance(status, SemaphoreStatus):
        clauses.append("the semaphore is paused, so it gives none")
    if graph.is_capped(wait):
        clauses.append(_at_cap(graph, wait))
    return "; ".join([*clauses, _place_in_queue(graph, wait, place, status)])


def _place_in_queue(graph: WaitGraph, wait: Wait, place: Waiter, status: PermitStatus) -> str:
    """Describe a waiter's turn: `it is next`, or `it is number 3 of 5 in the queue, with priority 10`."""
    # Waiters whose namespace has used up its cap are passed over, so number 3 is next if that is true of 1 and 2.
    next_position = graph.caps[wait.ref].next if wait.ref in graph.caps else 1
    if place.position == next_position:
        turn = "it is to run it next" if wait.ref.kind == Kind.ONCE else "it is next"
    else:
        turn = f"it is number {place.position} of {status.waiting} in the queue"
    if place.priority:
        turn += f", with priority {place.priority}"
    if graph.is_passed(wait):
        turn += ", and other namespaces pass it"
    return turn


def _at_cap(graph: WaitGraph, wait: Wait) -> str:
    """Describe a waiter's cap: `namespace team-a is at its cap, with 2 of 2 permits held by a and b`."""
    cap = graph.caps[wait.ref]
    status = cast("SemaphoreStatus", graph.statuses[wait.ref])
    used = cap.used[wait.namespace]
    holders = cap.holders[wait.namespace]
    state = "is at its cap" if used >= cap.permits else "has too little left of its cap"
    if status.spec.window_ms is not None:
        how = "started"
    elif holders:
        how = f"held by {named(holders)}"
    else:
        how = "in use"
    return (
        f"namespace {wait.namespace or status.namespace} {state}, with {used} of {counted(cap.permits, 'permit')} {how}"
    )


def _rate_limit(status: SemaphoreStatus) -> str:
    """Describe a semaphore that limits starts: `5 of 5 started within the last 1m; the next may start in 12s`."""
    started = f"{status.in_use} of {status.spec.permits} started within the last {about(status.spec.window_ms or 0)}"
    if status.next_start_ms is None:
        return started
    return f"{started}; the next may start in {about(max(0, status.next_start_ms - status.now_ms))}"


def ahead(graph: WaitGraph, wait: Wait, priority: int = 0) -> str:
    """Describe a waiter ahead in the queue, and why a later request with this `priority` cannot pass it.

    For example:
    `big is ahead in the queue, waiting for 5m; the queue is first in, first out, so no request may pass it`. `wait`
    must be one that the later request cannot pass, as `WaitGraph.ahead_of` yields them.

    A higher priority passes a waiter, and under the policy `Backfill` a smaller request does too, but only until the
    waiter has waited for the lock's `maxBypass`. `terms(status)` is the lock's spec, which has both settings.
    """
    place = wait.place
    status = graph.statuses.get(wait.ref)
    if place is None or not isinstance(status, PermitStatus):
        return ""
    wants = amount(wait.ref.kind, place.permits, place.mode)
    age = about(max(0, graph.now_ms - wait.since_ms))
    text = f"{wait.shown} is ahead in the queue, waiting for {age}" + (f", and wants {wants}" if wants else "")
    if place.priority:
        text += f", with priority {place.priority}"
    no_request = "no request of its namespace" if graph.is_passed(wait) else "no request"
    if priority > place.priority:
        max_bypass_ms = terms(status).max_bypass_ms
        # A request keeps the maxBypass with which it queued. If the present one has not passed yet, the limit was
        # raised since, and its present value would mislead.
        was_limit_raised = graph.now_ms - wait.since_ms < max_bypass_ms
        limit = "the maxBypass that applied when it came" if was_limit_raised else f"maxBypass ({about(max_bypass_ms)})"
        return f"{text}; priority {priority} does not pass it, because it has waited longer than {limit}"
    if terms(status).policy == "Backfill":
        return f"{text}; that is longer than {about(terms(status).max_bypass_ms)}, so {no_request} may pass it any more"
    return f"{text}; the queue is first in, first out, so {no_request} may pass it"


def holding(graph: WaitGraph, held: Held) -> str:
    """Describe a lease: `load has held mutex/db for 5m; the lease expires in 20s, unless it is renewed`."""
    lease = held.lease
    share = amount(held.ref.kind, lease.permits, lease.mode, lease.slots)
    what = f"{share} of {held.ref.id}" if held.ref.kind == Kind.SEMAPHORE else f"{held.ref.id} {share}".rstrip()
    # Most holders begin with their pod, `held.actor`. For a holder such as `nightly`, add the pod.
    needs_pod_name = lease.pod and not held.holder.startswith(held.actor)
    where = f" (pod {lease.pod}{of_guest(lease)})" if needs_pod_name else ""
    if held.pods:
        noun = "pods" if len(held.pods) > 1 else "pod"
        where = f" ({noun} {named(held.pods)})"
    age = about(max(0, graph.now_ms - lease.since_ms))
    # A `pending` lease was granted, and its waiter has not confirmed it yet. `uid` and `node` are those of the pod.
    is_pod_unscheduled = lease.uid and not lease.node
    if lease.pending and is_pod_unscheduled:
        return f"{held.shown}{where} was granted {what} {age} ago, and its pod has not started yet"
    if lease.pending:
        left = about(max(0, (lease.expires_ms or 0) - graph.now_ms))
        return f"{held.shown}{where} was granted {what}, and must confirm it within {left}"
    verb = "run" if held.ref.kind == Kind.ONCE else "held"
    if lease.due_ms and not lease.overdue_ms:  # it has a maxHold, and was not asked to stop yet
        age += f" (maxHold leaves it {about(max(0, lease.due_ms - graph.now_ms))})"
    return f"{held.shown}{where} has {verb} {what} for {age}; {_end_of_lease(graph, held)}"


def _end_of_lease(graph: WaitGraph, held: Held) -> str:
    """Describe when or how a lease will end: `the lease expires in 20s, and was renewed so far`."""
    lease = held.lease
    if gone := graph.vanished(held):
        return f"its pod is gone, and {_free_again(graph, gone)}"
    if lease.superseded_by:
        return f"{lease.superseded_by} has asked it to stop, and goes on when it has"
    if lease.overdue_ms:
        return "it has exceeded maxHold, and was asked to stop"
    if held.end:
        return f"it is kept until {held.end}" + ("" if lease.members else ", although none of its pods runs now")
    if lease.expires_ms is None:
        return "it releases when its pod is ready" if graph.awaits_readiness(held) else _without_ttl(held)
    left = about(max(0, lease.expires_ms - graph.now_ms))
    return f"the lease expires in {left}, " + ("and was renewed so far" if held.renewed else "unless it is renewed")


def vanished(graph: WaitGraph, gone: Vanished) -> str:
    """Describe a holder whose pod is gone: `load has mutex/db, but its pod vanished 5s ago: the lease ends …`."""
    held = gone.held
    ago = about(max(0, graph.now_ms - gone.gone_ms))
    return f"{held.shown} has {held.ref.id}, but its pod vanished {ago} ago: {_free_again(graph, gone)}"


def _free_again(graph: WaitGraph, gone: Vanished) -> str:
    """Describe when the lease of a deleted pod ends."""
    lease = gone.held.lease
    if lease.grace_ms and is_bound(gone.held):  # it has no TTL, and the controller releases it after the pod's end
        left_ms = gone.gone_ms + lease.grace_ms - graph.now_ms
        when = f"in {about(left_ms)}" if left_ms > 0 else "in a moment"
        return f"the lease ends {when}, after the grace period in which the pod may still be shutting down"
    if lease.expires_ms is None:
        return "the lease ends seconds after the pod's sidecar has stopped"
    return f"the lease ends within {about(max(0, lease.expires_ms - graph.now_ms))}, unless its sidecar still runs"


def _without_ttl(held: Held) -> str:
    """Describe what ends a lease that does not expire."""
    lease = held.lease
    if is_bound(held) and lease.ttl_ms and not lease.members:  # the controller has bound it for want of a renewal
        return "its sidecar has stopped renewing, so the lease lasts until Kubernetes reports that its pod has ended"
    if is_bound(held):
        return "the lease lasts until Kubernetes reports that its pod has ended"
    if held.is_of_unknown_pod:
        return "the lease has no end, and its pod is not known in this cluster: only a release ends it"
    gone = f", or pod {lease.pod}{of_guest(lease)} is gone" if lease.uid and lease.pod else ""
    return f"the lease has no end: it lasts until it is released{gone}"


def hindered(obstacle: Obstacle) -> str:
    """Describe why a pod cannot start, or a Job cannot create its pods: `job/load cannot create its pods: …`."""
    if obstacle.node:
        return f"{obstacle.who} is on node {obstacle.node}, which is not ready: it may be dead, or cut off and at work"
    if obstacle.denial:
        return f"{obstacle.who} stays gated: it {obstacle.text}"
    cause = {
        "": "",
        "refuses": "Konductor's webhook refuses them: ",
        "is-down": "Konductor's webhook did not answer the last attempt: ",
    }
    doing = "create its pods" if obstacle.is_workload else "start"
    return f"{obstacle.who} cannot {doing}: {cause[obstacle.webhook]}{obstacle.text}"


def crashed(pod: CrashingPod, now_ms: int) -> str:
    """Describe a pod's crashes: `load keeps crashing: container main exited with code 9, 20s ago (3 crashes)`."""
    verb = "keeps crashing" if pod.keeps_crashing(now_ms) else "has had a restart"
    ago = f", {about(max(0, now_ms - pod.crash.at_ms))} ago" if pod.crash.at_ms else ""
    times = f" ({pod.crash.times} crashes)" if pod.crash.times > 1 else ""
    return f"{pod.name} {verb}: {pod.crash.text}{ago}{times}"


def idle(work: SuspendedJob | FinishedPod) -> str:
    """Describe a suspended Job, or a pod that keeps its leases although its main container has ended."""
    if isinstance(work, SuspendedJob):
        return f"job/{work.name} is suspended, and starts no pod until a user or a queue such as Kueue resumes it"
    running = f"{named(work.helpers)} {_are(len(work.helpers))} running"
    return f"the main container of pod {work.name} has ended, but the pod keeps its leases while {running}"


def recorded(hold: Hold) -> str:
    """Describe the record of a hold: `the hold barrier/tested/v1 of run v1 has lost mutex/staging`."""
    verbs = {"waiting": "waits for", "active": "has", "lost": "has lost", "superseded": "is superseded at"}
    run = f" of run {hold.run}" if hold.run else ""
    rival = f", and {hold.overtaken_by} has had it since" if hold.overtaken_by else ""
    return printable(f"the hold {hold.holder}{run} {verbs.get(hold.state, 'has released')} {hold.lock}{rival}")


def replacing(hold: Hold, pod: HoldPod) -> str:
    """Describe a pod that replaces another in a hold: `b waits for mutex/db until a, which it replaces, has ended`."""
    same_work = [other for other in hold.pods if (other.step, other.index) == (pod.step, pod.index)]
    earlier = [other.name for other in same_work if other.state == "joined"]
    who = f"{earlier[0]}, which it replaces," if len(earlier) == 1 else "an earlier pod of its hold"
    return printable(f"{pod.name} waits for {hold.lock} until {who} has ended")


def without_room(shortage: Shortage) -> str:
    """Describe why the next pod of a hold does not start: `pod test-1 cannot be scheduled: …`."""
    why = f": {shortage.text}" if shortage.text else ""
    if shortage.is_quota:
        return f"a quota refuses the pods of job/{shortage.name}{why}"
    return f"pod {shortage.name} cannot be scheduled{why}"


def failed(failures: Sequence[Failure], interruption: Hold | None = None, run: str = "") -> str:
    """Describe the failures of one Job or pod: `Job extract, index 2, failed: container main exited with code 7`.

    `interruption` is the record of its hold, if that has lost a lock, was superseded, or another holder has had
    the lock in between.
    """
    first = failures[0]
    indexes = sorted(
        {failure.shown.removeprefix(f"{first.job}-") for failure in failures if failure.shown != first.job}
    )
    who = (f"Job {first.job}" if first.job else f"Pod {first.shown}") + _of_run(run)
    if first.job and indexes and all(map(str.isdecimal, indexes)):
        noun = "indexes" if len(indexes) > 1 else "index"
        who += f", {noun} {named(sorted(indexes, key=int))},"
    if first.is_superseded:
        return f"{who} was superseded, as the onConflict of its mutex asks"
    if first.follows_superseded:
        return f"{who} has ended because work that it needs was superseded"
    if interruption:
        return f"{who} failed: {first.short_reason or first.reason}; {recorded(interruption)}"
    waited = f" in its wait for {named(first.waited_for.split())}" if first.waited_for else ""
    retry = "; it has tries left" if first.has_tries_left else ""
    return f"{who} failed{waited}: {first.short_reason or first.reason}{retry}"


def failed_job(graph: WaitGraph, job: FailedJob) -> str:
    """Describe a Job's failure: `the last pod of job/report has failed in its wait for job/load`.

    Unless the cluster shows that the Job has failed, the sentence blames only a pod: the Job may have retries left.
    """
    listed = graph.failed_jobs.listed.get(job.name)
    who = (f"job/{job.name}" if listed else f"the last pod of job/{job.name}") + _of_run(job.origin.run)
    if job.expired_waits:
        subjects = []
        for wait in job.expired_waits:
            # For a selector such as `job[app=etl]`, `subject` names a selected Job that was unfinished or had failed.
            # If it names the selector instead, there was no such Job, so the pod has waited for more Jobs to exist.
            lacked_jobs = bool(selector_in(wait.subject))
            subjects.append(f"{wait.subject} (too few Jobs matched)" if lacked_jobs else wait.subject)
        verb = "was deleted" if job.origin.gone_ms and not listed else "has failed"
        return f"{who} {verb} in its wait for {named(subjects)}"
    if listed:
        pod = failed_pod_of(graph, job.ref)
        return f"{who} has failed ({listed.reason})" + (f": {pod.text}" if pod else "")
    first_pod = graph.failed_jobs.first_failed_pod(job.name)
    if first_pod and first_pod.name != job.pod:
        return f"{who} has {job.origin.result.state}, after pod {first_pod.name} had {first_pod.origin.result}"
    return f"{who} has {job.origin.result}"


def _of_run(run: str) -> str:
    return f" (run {run})" if run else ""


def skipped(runs: SkippedRuns) -> str:
    """Describe the runs that a CronJob has skipped while one of its Jobs waits."""
    which = f"run {runs.first}" if runs.first == runs.last else f"the runs {runs.first} to {runs.last}"
    text = f"cronjob/{runs.cron_job} has skipped {which}, because job/{runs.job} waits and concurrencyPolicy is Forbid"
    if runs.late:
        text += f"; if that Job ends now, Kubernetes starts only the latest missed Job, of run {runs.late}"
    return text


def superseded(objects: Sequence[str]) -> str:
    """Describe the objects that superseded work has left behind."""
    return f"superseded work needs no action: {named(objects)}"


def lacking(status: Status) -> str:
    """Return a clause on what a gate or barrier lacks, for use when no known Job or pod is about to provide it.

    A gate gets `; it needs job/load Complete: Running` for each of its first three unmet conditions. A barrier's clause
    follows `2 are missing`, so its "them" means the missing arrivals. Other kinds get "".
    """
    if isinstance(status, GateStatus):
        needs = ""
        for check in unmet(status)[:3]:
            wanted = f"at least {check.value}" if check.value else check.state
            needs += f"; it needs {check.ref.id} {wanted}: {check.message}"
        return needs
    return "; no Job or pod is known to bring them" if isinstance(status, BarrierStatus) else ""


def not_met(condition: Unmet) -> str:
    """Describe the object of a condition, without a subject: `is not Complete (Running, 0/1 completions)`."""
    check = condition.check
    state = check.message
    if check.remedy:  # the message may end with it for the pod's Event, but here it has a line of its own
        state = state.removesuffix(check.remedy).rstrip(":; ")
    if condition.outlook == "absent":  # someone must create or replace the object
        # The state of a missing object is a predicate already. That of an existing one, `not of run v2`, needs a verb.
        exists_in_another_run = bool(condition.summary)
        return f"is {state}" if exists_in_another_run else state
    if check.value and not is_selector(check.name):
        return f"has fewer than {check.value} {AMOUNTS.get(check.type, '')} ({state})"
    run = f"run {condition.run}: " if condition.run else ""
    return f"is not {check.state} ({run}{state})"


def not_waiting(name: str) -> str:
    """Describe a workload or a pod that exists, and of which nothing else is known."""
    return f"{name} exists, and is not known to wait for anything of Konductor"


def taking_part(part: Participation) -> str:
    """Describe a pod's part in a barrier or a wait group: `it has arrived at barrier/extracted`."""
    if isinstance(part.who, Failure):
        return f"it is missing at {part.ref.id}, because {part.who.summary}"
    if part.ref.kind == Kind.WAITGROUP:
        return f"it is a member of {part.ref.id}, not done yet"
    return f"it has arrived at {part.ref.id}" if part.has_arrived else f"it is missing at {part.ref.id}"


def standing(graph: WaitGraph, ref: ObjectRef) -> str:
    """Describe the state of an object that the sentence has named: `it is locked`, `1 of 2 have arrived`."""
    status = graph.statuses.get(ref)
    predicate = _predicate(graph, ref)
    state = f"it {predicate}" if predicate else _progress(status, with_deadline=True)
    return state + _failure_clauses(status)


def headline(graph: WaitGraph, ref: ObjectRef, subject: str, *, with_deadline: bool) -> str:
    """Describe the state of an object under a name: `mutex/m is locked`, `barrier/b: 1 of 2 have arrived`."""
    status = graph.statuses.get(ref)
    if predicate := _predicate(graph, ref):
        return f"{subject} {predicate}{_failure_clauses(status)}"
    return f"{subject}: {_progress(status, with_deadline=with_deadline)}{_failure_clauses(status)}"


def _predicate(graph: WaitGraph, ref: ObjectRef) -> str:  # noqa: C901, PLR0911, PLR0912 - a table
    """Return an object's state without a subject, such as `is locked`; or "" if `_progress` describes it."""
    match status := graph.statuses.get(ref):
        case None if conditions := graph.conditions_on(ref):
            return named([*dict.fromkeys(map(not_met, conditions))])
        case None if not graph.is_unused_key(ref):
            return "does not exist yet"
        case BarrierStatus() | WaitGroupStatus() | GateStatus() if is_superseded(status):
            return "is superseded" + (f": {status.reason}" if status.phase == "Failed" else "")
        case BarrierStatus(phase="Failed") | WaitGroupStatus(phase="Failed"):
            return f"has failed: {status.reason}"
        case BarrierStatus(phase="Open"):
            return f"is open: {status.arrived} of {status.spec.needed} needed have arrived"
        case WaitGroupStatus(phase="Idle"):
            return "is idle: no member was added yet"
        case WaitGroupStatus(phase="Done"):
            return f"is done: none of {counted(status.added, 'member')} is left"
        case GateStatus(override="Closed"):
            return "is closed manually"
        case GateStatus(override="Open"):
            return "is open, opened manually"
        case GateStatus(phase="Open" | "Failed"):
            return _verdict(status)
        case GateStatus(total=0):
            return "has no conditions, so it can only be opened manually"
        case OnceStatus():
            return {"Done": f"is done, by {program_of(status.executor)}", "Pending": "is not running"}.get(
                status.phase, ""
            )
        case PermitStatus() if status.pause:
            return f"is {status.pause.describe(graph.now_ms)}"
        case SemaphoreStatus():
            return "" if status.spec.permits else "is paused: it has no permits"
        case PermitStatus():
            return f"is {_phase_in_words(status.phase)}"
    return ""


def _verdict(gate: GateStatus) -> str:
    """Describe a gate that is open or has failed, and since when: `is open (decided 5m ago)`.

    If a failed gate's conditions have changed since the failure, their present state is given instead of the failure's
    reason: `timed out 5m ago, and stays failed until a reset; now job/load: Complete`.
    """
    verdict = "is open" if gate.phase == "Open" else f"has failed: {gate.reason}"
    if gate.decided_ms is None:
        return verdict
    when = f"{about(max(0, gate.now_ms - gate.decided_ms))} ago"
    if gate.is_outdated:
        when += ", under earlier conditions"
    if present := present_state(gate):  # empty unless the gate has failed, and a condition has changed since
        ended = "timed out" if gate.failed_ms == gate.deadline_ms else "failed"
        return f"{ended} {when}, and stays failed until a reset; now {present}"
    return f"{verdict} (decided {when})"


def _progress(status: Status | None, *, with_deadline: bool) -> str:
    """Describe an object's state in a whole clause, such as `1 of 2 conditions met`.

    `status` is None for a key that nothing has used yet.
    """
    end = ""
    if with_deadline and isinstance(status, BarrierStatus | GateStatus) and status.deadline_ms is not None:
        end = f"; it fails in {about(max(0, status.deadline_ms - status.now_ms))}"
    match status:
        case BarrierStatus():
            return _barrier(status) + end
        case GateStatus():
            text = f"{status.met} of {status.total} conditions met{end}"
            if status.unattended:
                text += "; its conditions are not being evaluated: is the controller running?"
            return text
        case WaitGroupStatus():
            return _waitgroup(status)
        case OnceStatus():
            return f"{program_of(status.executor)} runs it"
        case SemaphoreStatus():
            in_use = f"{status.in_use} of {counted(status.spec.permits, 'permit')} in use"
            if status.paused_slots:
                in_use = f"{describe_slots(status.paused_slots, status.now_ms)}; {in_use}"
            return in_use if status.spec.window_ms is None else _rate_limit(status)
    return "nothing is known to use this key"


def _failure_clauses(status: Status | None) -> str:
    """Return clauses on failed participants, such as `; also failed: a and b`, or on the failed runs of a Once.

    The first participant is left out if the reason of the object's own failure already names it (`blames`).
    """
    if isinstance(status, OnceStatus) and status.failures and status.phase != "Done":
        runner = program_of(status.failed_by or "")
        return f"; {counted(status.failures, 'run')} failed, the last by {runner}: {status.reason}"
    if not isinstance(status, BarrierStatus | WaitGroupStatus) or not status.failures:
        return ""
    first, *others = sorted(status.failures, key=lambda failure: not failure.needs_action)
    text = "" if blames(status.reason, first.shown) else f"; {first.summary}"
    for word, needs_action in (("failed", True), ("superseded", False)):
        if names := [failure.shown for failure in others if failure.needs_action == needs_action]:
            text += f"; also {word}: {named(names)}"
    return text


def _phase_in_words(phase: str) -> str:
    return {"ReadLocked": "locked to read", "WriteLocked": "locked to write"}.get(phase, phase.lower())


def _barrier(status: BarrierStatus) -> str:
    """Describe a barrier's arrivals: `1 of 2 have arrived, 1 is missing: load`.

    Those that have arrived are named only if some of the missing ones cannot be named.
    """
    are_all_missing_named = len(status.missing) >= status.remaining
    arrivals = ""
    if status.arrived and not are_all_missing_named:
        arrivals = f" ({named([arrival.shown for arrival in status.arrivals], status.arrived)})"
    cycle = f" in cycle {status.cycle}" if status.cycle else ""
    missing = f"{status.remaining} {_are(status.remaining)} missing"
    if status.missing:
        names = [participant.shown for participant in status.missing]
        missing += f": {named(names, max(status.remaining, len(names)))}"
    return f"{status.arrived} of {status.spec.needed} have arrived{cycle}{arrivals}, {missing}"


def _waitgroup(status: WaitGroupStatus) -> str:
    """Describe a wait group's members: `2 of 3 members are not done: load and 1 without a name`."""
    names = named([member.shown for member in status.members], status.members_total) if status.members_total else ""
    unnamed = f"{status.anonymous} without a name" if status.anonymous else ""
    who = " and ".join(part for part in (names, unnamed) if part)
    return f"{status.counter} of {counted(status.added, 'member')} {_are(status.counter)} not done: {who}"


def deadlocked(deadlock: Deadlock, subject: str = "") -> str:
    """Describe a deadlock: `deadlock: a waits for mutex/y, which b holds; b waits for mutex/x, which a holds`.

    `subject` is the name that was asked about. It is mentioned only if it waits behind the cycle, and is no part of it.
    """
    word = "deadlock" if deadlock.certain else "likely a deadlock"
    behind = "" if deadlock.inside else f"{subject} waits behind others: "
    steps = "; ".join(_deadlock_step(deadlock.waiter(step), step) for step in deadlock.steps)
    return f"{word}: {behind}{steps}"


def _deadlock_step(waiter: str, step: Step) -> str:
    """Describe one wait of a deadlock, and who blocks it: `a waits for mutex/y, which b holds`.

    `step.wait.ref` is the object that is waited for, and `step.ref` the one at which the wait is blocked. They differ
    if the first is a gate, and the second is in its conditions:
    `a waits for gate/g, which needs mutex/y, which b holds`.
    """
    head = f"{program_of(waiter)} waits for {step.wait.ref.id}"
    blocker = program_of(step.blocker)
    if step.shortage:
        why = without_room(step.shortage)
        return f"{head}, which {blocker} holds, and takes up the room that this hold needs ({why})"
    # A quota keeps the blocker from creating pods. If the object at which the wait is blocked is a workload, the
    # sentence ends here. If it is one of Konductor's, which the blocker would open, `endings` has the sentence.
    is_konductor_object = step.ref.kind in set(Kind)
    if step.how == "quota" and not is_konductor_object:
        return f"{head}, and the waiting pods fill the quota that {blocker} needs for its pods ({step.detail})"
    if step.ref.kind in WITH_PODS:  # a workload or a Service, of which the blocker is a pod
        return f"{head}, which needs {blocker} to start"
    if step.ref != step.wait.ref:
        head += f", which needs {step.ref.id}"
    cap = f" (namespace {step.wait.namespace or step.ref.namespace} is at its cap)" if step.at_cap else ""
    verb = "runs" if step.ref.kind == Kind.ONCE else "holds"
    endings = {
        "holds": f", which {blocker} {verb}{cap}",
        "ahead": f" behind {blocker}",
        "missing": f", where {blocker} has not arrived",
        "member": f", of which {blocker} is a member",
        "quota": f", and the waiting pods fill the quota that {blocker} needs to open it ({step.detail})",
    }
    return head + endings[step.how]
