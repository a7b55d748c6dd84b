"""Incidents as snapshots, each with the cause that `explain` must name."""

from dataclasses import replace

from konductor_core.explain.live.remedies.pods import repeating_corrected
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.flows.reading.obstacles import UNREADY, Denial, Obstacle
from konductor_core.models import BarrierSpec, Failure, SemaphoreSpec
from konductor_core.models.failures import failure_facts
from konductor_core.models.objects import Missing
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.origins import Crash, Origin
from tests.support.snapshots import MINUTE, NOW, barrier, lease, listener, permits, waiter

EXTRACT, TRANSFORM, REPORT = "extract-29971863-2-jjjm5", "transform-29971863-p9hzv", "report-29971863-8dcrp"
LOADS = tuple(f"load-29971863-{index}-xf8mn" for index in range(3))
WAITING = (TRANSFORM, *LOADS, REPORT)


def work(pod):
    return pod.rpartition("-")[0]


def stage(name, missing=(), waiters=(), failures=(), **more):
    """Return a barrier of one run. Those that are `missing` and its `waiters` are named by their pods."""
    expected = max(1, len(missing), len(failures))
    more = {"spec": BarrierSpec(expected, keyed=True), "deadline_ms": NOW + 357 * MINUTE, **more}
    listed = tuple(Missing(work(pod), work(pod)) for pod in missing)
    status = barrier(name, expected, key="tonight", missing=listed, failures=tuple(failures), **more)
    return replace(status, waiters=tuple(listener(pod, pod) for pod in waiters), waiting=len(waiters))


def failure(pod, waited_for="", code=7):
    job = "-".join(pod.split("-")[:2])
    reason = f"container main exited with code {code}, job/{job} ended with BackoffLimitExceeded"
    known = {"job": job, "pod": pod, "container": "main", "cron_job": pod.partition("-")[0], "lost": 1}
    known |= failure_facts(reason)
    return Failure(id=work(pod), name=work(pod), reason=reason, at_ms=NOW, waited_for=waited_for, **known)


def night(*first, obstacles=(), **more):
    """Return a namespace in which all waits for `extract`."""
    later = stage("transformed", [TRANSFORM], LOADS), stage("loaded", LOADS, [REPORT])
    first = first or (stage("extracted", [EXTRACT], [TRANSFORM]),)
    return NamespaceSnapshot("etl", (*first, *later), WaitNotes(NOW, obstacles=obstacles, **more))


def queued(name, holder, waiting, kind=Kind.MUTEX, **more):
    holders = (lease(holder, pod=holder, uid="uid"),) if holder else ()
    return permits(kind, name, holders, (waiter(waiting, pod=waiting),), **more)


def crashing(job, index=""):
    crash = Crash("main", "container main exited with code 9", 3, NOW - MINUTE, runs_again=True)
    return Origin("Job", job, index, uid="uid", crash=crash)


CRASHES = "keeps crashing: container main exited with code 9, 1m ago (3 crashes)"
END_CRASHES = (
    "remove the cause of the crash, and the pod tries again by itself; or correct its template and replace its Job"
)
EXTRACTED = stage("extracted", [EXTRACT], [TRANSFORM])
TIMED_OUT = {"phase": "Failed", "reason": "timeout with 0/1 arrived"}
GUEST = waiter(f"@etl/{EXTRACT}", pod=EXTRACT, namespace="etl")
PAUSED = replace(permits(Kind.SEMAPHORE, "db", (), (GUEST,), spec=SemaphoreSpec(0)), namespace="shared", owner="cr/1")
VICTIMS = [failure(pod, "barrier/transformed/tonight", 6) for pod in LOADS]
GAVE_UP = failure(TRANSFORM, "barrier/extracted/tonight", 3)
SHARD = "Job extract-29971863, index 2, failed: container main exited with code 7"
DENIAL = Denial("etl", "extract", NOW, ("mutex/m",), "name a key")
RERUN = "koncli rerun --run tonight -n etl"
INCIDENTS = {
    "failed shard": (night(stage("extracted", [EXTRACT], [TRANSFORM], [failure(EXTRACT)])), WAITING, SHARD, RERUN),
    "superseded run": (
        night(stage("extracted", [EXTRACT], [TRANSFORM], [replace(failure(EXTRACT), is_superseded=True)])),
        WAITING,
        "Job extract-29971863, index 2, was superseded, as the onConflict of its mutex asks",
        "end the Jobs that still wait for it: a newer run has taken over",
    ),
    "timeout chain": (
        NamespaceSnapshot(
            "etl",
            (
                stage("extracted", failures=[failure(EXTRACT)], **TIMED_OUT),
                stage("transformed", failures=[failure(TRANSFORM, "barrier/extracted/tonight", 6)], **TIMED_OUT),
                stage("loaded", failures=VICTIMS, **TIMED_OUT),
            ),
            failed_waits={REPORT: ObjectRef(Kind.BARRIER, "etl", "loaded", "tonight")},
        ),
        WAITING,
        SHARD,
        RERUN,
    ),
    "timeout without a failure": (
        night(
            stage("extracted", **TIMED_OUT),
            stage("x", [TRANSFORM], [], [GAVE_UP]),
        ),
        (TRANSFORM,),
        "barrier/extracted/tonight has failed: timeout with 0/1 arrived",
        RERUN,
    ),
    "paused shared semaphore": (
        replace(night(), hosts=(NamespaceSnapshot("shared", (PAUSED,)),)),
        (EXTRACT, *WAITING),
        "in namespace shared: semaphore/db is paused: it has no permits",
        "kubectl -n shared edit semaphores.konductor.io db",
    ),
    "missing image of a holder": (
        night(EXTRACTED, queued("table", "typo", EXTRACT), obstacles=(Obstacle("typo", "ErrImagePull"),)),
        (EXTRACT, *WAITING),
        "Pod typo cannot start: ErrImagePull",
        "kubectl -n etl delete pod typo",
    ),
    "missing image of a shard": (
        night(obstacles=(Obstacle(EXTRACT, "ErrImagePull"),)),
        WAITING,
        f"Pod {EXTRACT} cannot start: ErrImagePull",
        "create what the pod lacks, or correct its template and replace its Job",
    ),
    "refused shard": (
        night(obstacles=(Obstacle(EXTRACT, "cannot acquire mutex/m: no key", denial=DENIAL),)),
        (EXTRACT, *WAITING),
        f"Pod {EXTRACT} stays gated: it cannot acquire mutex/m: no key",
        "name a key; to change the pod's annotations, correct its template and replace its Job",
    ),
    "dead node": (
        night(EXTRACTED, queued("table", "far", EXTRACT), obstacles=(Obstacle("far", f"{UNREADY}node-2"),)),
        (EXTRACT, *WAITING),
        "Pod far is on node node-2, which is not ready: it may be dead, or cut off and at work",
        "bring the node back; if that is not possible, switch it off, and only then delete the Node",
    ),
    "deadlock of locks": (
        night(EXTRACTED, queued("a", EXTRACT, "other"), queued("b", "other", EXTRACT)),
        (EXTRACT, "other", *WAITING),
        f"deadlock: other waits for mutex/a, which {EXTRACT} holds; {EXTRACT} waits for mutex/b, which other holds",
        f"kubectl -n etl delete pod {EXTRACT}",
    ),
    "deadlock of programs outside pods": (
        night(
            EXTRACTED,
            permits(
                Kind.MUTEX,
                "a",
                (lease("vm/1a", process="vm/7-1-f"),),
                (waiter("vm/2a", process="vm/8-1-f"), waiter(EXTRACT, 2, pod=EXTRACT)),
            ),
            permits(Kind.MUTEX, "b", (lease("vm/2b", process="vm/8-1-f"),), (waiter("vm/1b", process="vm/7-1-f"),)),
        ),
        (EXTRACT, "vm/7-1-f", "vm/2a", *WAITING),
        (
            "likely a deadlock: vm/8-1-f waits for mutex/a, which vm/7-1-f holds; "
            "vm/7-1-f waits for mutex/b, which vm/8-1-f holds"
        ),
        "stop process 7 of vm, which frees mutex/a within its TTL",
    ),
    "deadlock of barriers": (
        NamespaceSnapshot("etl", (stage("a", [EXTRACT], [TRANSFORM]), stage("b", [TRANSFORM], [EXTRACT]))),
        (EXTRACT, TRANSFORM),
        (
            f"likely a deadlock: {TRANSFORM} waits for barrier/a/tonight, where {EXTRACT} has not arrived; "
            f"{EXTRACT} waits for barrier/b/tonight, where {TRANSFORM} has not arrived"
        ),
        "change the order of these waits; koncli check finds such cycles in manifests",
    ),
    "holder that keeps crashing": (
        replace(night(EXTRACTED, queued("table", "flaky", EXTRACT)), origins={"flaky": crashing("flaky")}),
        (EXTRACT, "flaky", *WAITING),
        f"Pod flaky {CRASHES}",
        END_CRASHES,
    ),
    "shard that keeps crashing": (
        replace(night(), origins={EXTRACT: crashing("extract-29971863", "2")}),
        (EXTRACT, *WAITING),
        f"Pod {EXTRACT} {CRASHES}",
        END_CRASHES.replace("correct its template and replace its Job", repeating_corrected("extract")),
    ),
    "misspelt name": (
        night(
            EXTRACTED,
            permits(Kind.MUTEX, "table"),
            waiters={ObjectRef(Kind.MUTEX, "etl", "tabel"): (waiter(EXTRACT, pod=EXTRACT),)},
        ),
        (EXTRACT, *WAITING),
        "mutex/tabel does not exist yet",
        "correct the name, if you meant mutex/table: change the manifest, and replace the waiting pods or their Job",
    ),
    "Job that was never created": (
        night(stage("extracted", [], [TRANSFORM])),
        WAITING,
        "barrier/extracted/tonight: 0 of 1 have arrived, 1 is missing; no Job or pod is known to bring them",
        "start the work that is missing, or correct the name at which it arrives",
    ),
    "wait that gave up on slow work": (
        NamespaceSnapshot(
            "etl",
            (
                stage("extracted", [EXTRACT]),
                stage("transformed", [TRANSFORM], LOADS, [GAVE_UP]),
            ),
        ),
        (TRANSFORM, *LOADS),
        "extract-29971863-2 has not finished, so barrier/extracted/tonight is not open yet",
        RERUN,
    ),
}
