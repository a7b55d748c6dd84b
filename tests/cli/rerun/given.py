"""Jobs, pods and objects for the tables of `koncli rerun`. Times are seconds since `T0`."""

from datetime import UTC, datetime, timedelta

from koncli.rerun.jobs import PipelineJob
from konductor_core.models import (
    Arrival,
    BarrierSpec,
    BarrierStatus,
    Condition,
    Failure,
    GateSpec,
    GateStatus,
    Member,
    WaitGroupSpec,
    WaitGroupStatus,
)
from konductor_core.models.failures import failure_facts
from konductor_core.values.identity import ObjectRef
from konductor_core.values.kube_objects import KubePod

T0 = datetime(2024, 12, 14, 22, 30, tzinfo=UTC)
MINUTE = 28903590
"""`T0` as the name of a CronJob's Job has it."""


def ms(seconds):
    return round((T0.timestamp() + seconds) * 1000)


def stamp(seconds):
    return (T0 + timedelta(seconds=seconds)).isoformat().replace("+00:00", "Z")


def ref(text):
    return ObjectRef.parse(text, "etl")


def spec_of(script="work", *, indexes=0, more=None, **annotations):
    """Return a Job's spec. `arrive_barrier="a"` is the annotation konductor.io/arrive-barrier."""
    named = {f"konductor.io/{name.replace('_', '-')}": value for name, value in annotations.items()}
    container = {"name": "main", "command": ["sh", "-c", script]}
    indexed = {"completions": indexes, "completionMode": "Indexed"} if indexes else {}
    template = {"metadata": {"annotations": named}, "spec": {"containers": [container]}}
    return {"completions": 1, "template": template, **indexed, **(more or {})}


def body_of(name, spec, outcome="Failed", *, created=10, ended=20, reason="BackoffLimitExceeded", done="", **metadata):
    condition = {"type": outcome, "status": "True", "reason": reason, "lastTransitionTime": stamp(ended)}
    own = {"name": name, "namespace": "etl", "uid": f"uid-{name}", "creationTimestamp": stamp(created)}
    status = {"conditions": [condition] if outcome else [], "completedIndexes": done}
    return {"metadata": own | metadata, "spec": spec, "status": status}


def job_of(name, spec, outcome="Failed", *, cron_job=None, pods=(), deleted=None, **more):
    if cron_job:
        more["ownerReferences"] = [{"kind": "CronJob", "name": cron_job["metadata"]["name"], "controller": True}]
    deleted_ms = None if deleted is None else ms(deleted)
    return PipelineJob(body_of(name, spec, outcome, **more), cron_job, [*map(KubePod, pods)], deleted_ms=deleted_ms)


def cron_job_of(spec=None, schedule="30 22 * * *", name="n", **more):
    metadata = {"name": name, "namespace": "etl", "uid": f"uid-{name}", "creationTimestamp": stamp(7)}
    return {"metadata": metadata, "spec": {"schedule": schedule, "jobTemplate": {"spec": spec or spec_of()}, **more}}


def ended(name, code, *, message=None, started=11, **container):
    """Return a container and its status. A `code` of None has not started."""
    end = {"exitCode": code, "startedAt": stamp(started), **({"message": message} if message else {})}
    return {"name": name, **container}, {
        "name": name,
        "state": {"waiting": {}} if code is None else {"terminated": end},
    }


def waiter(code, *waits, name="konductor-wait-barrier-a", message=None):
    return ended(name, code, message=message, args=["wait", *(waits or ["barrier/a"])])


def pod_of(*init, main=None, phase="Failed", created=10, index=None, name="p"):
    container, state = main or ended("main", None)
    metadata = {"name": name, "uid": f"uid-{name}", "creationTimestamp": stamp(created)}
    if index is not None:
        metadata["annotations"] = {"batch.kubernetes.io/job-completion-index": str(index)}
    spec, status = {"containers": [container]}, {"phase": phase, "containerStatuses": [state]}
    if init:
        spec["initContainers"], status["initContainerStatuses"] = map(list, zip(*init, strict=True))
    return {"metadata": metadata, "spec": spec, "status": status}


def running_pod(container="main"):
    running = {"name": container}, {"name": container, "state": {"running": {}}}
    return pod_of(main=running, phase="Running") if container == "main" else pod_of(running, phase="Pending")


def failure_of(at_ms=0, job="j", reason="", container=""):
    return Failure(id=job, job=job, at_ms=at_ms, reason=reason, container=container, **failure_facts(reason))


def _head(target, created):
    name, _, key = target.partition("/")
    times = {"created_ms": ms(created), "now_ms": ms(100), "next_change_ms": -1}
    return {"name": name, "key": key, "namespace": "etl", "epoch": "1", "owner": "cli", "waiting": 0, **times}


def barrier(target, phase="Failed", *arrivals, created=0, failures=(), on_failure="Wait"):
    """Return a barrier. An arrival is an ID, or ID, name and time."""
    rows = [(arrival, "", 5) if isinstance(arrival, str) else arrival for arrival in arrivals]
    return BarrierStatus(
        phase=phase,
        arrived=len(rows),
        arrivals_total=len(rows),
        arrivals=tuple(Arrival(arrival_id, ms(at), name) for arrival_id, name, at in rows),
        spec=BarrierSpec(9, on_failure=on_failure),
        failures=tuple(failures),
        **_head(target, created),
    )


def waitgroup(target, phase, *finished):
    members = tuple(Member(member, ms(5)) for member in finished)
    counts = dict.fromkeys(("counter", "added", "anonymous", "finished_total", "members_total"), 0)
    return WaitGroupStatus(phase=phase, spec=WaitGroupSpec(), round=1, finished=members, **counts, **_head(target, 0))


def gate(target, kind, name, phase="Failed"):
    spec = GateSpec((Condition(kind, name),))
    return GateStatus(phase=phase, verdict=phase, met=0, total=1, spec=spec, **_head(target, 0))
