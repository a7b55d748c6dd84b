"""Pods and Jobs as the API shows them. Times are seconds since 1970."""

from dataclasses import replace

from konductor_core.pods.annotations import KEEPER, POOL, STOPPED, WORK
from konductor_core.rules.arrivals.attempts import Attempt
from konductor_core.rules.arrivals.jobs import Job
from konductor_core.values.durations import rfc3339
from konductor_core.values.kube_objects import JOB_INDEX

CREATED, ENDED, JOB_ENDED, NOW = 1_000, 1_100, 1_200, 2_000
ARRIVING = {"konductor.io/arrive-barrier": "b"}


def at(seconds):
    return rfc3339(seconds * 1000)


def asked(**words):
    """Return the annotations of a pod that arrives at `barrier/b`; None removes one."""
    named = ARRIVING | {f"konductor.io/{word.replace('_', '-')}": value for word, value in words.items()}
    return {name: value for name, value in named.items() if value is not None}


def exited(name, code, ended=ENDED, **more):
    return {"name": name, "state": {"terminated": {"exitCode": code, "finishedAt": at(ended), **more}}}


def pod_body(life="running", *, name="p", job="", index=None, annotations=ARRIVING, created=CREATED, ended=ENDED):
    """Return a pod. `life` is `running`, `ok` or `crash`, and any of `deleted`, `evicted`, `signalled` and `marked`."""
    words = set(life.split())
    work = {WORK: job.partition("#")[0] or name} | ({} if index is None else {JOB_INDEX: str(index)})
    metadata = {"name": name, "namespace": "etl", "uid": f"uid-{name}", "creationTimestamp": at(created)}
    metadata["annotations"] = annotations | work | ({STOPPED: "LeaseLost"} if "marked" in words else {})
    if job:
        metadata["ownerReferences"] = [{"kind": "Job", "name": job.partition("#")[0], "uid": job, "controller": True}]
    if "deleted" in words:
        metadata["deletionTimestamp"] = at(ended)
    status = {"phase": "Succeeded" if "ok" in words else "Failed" if "crash" in words else "Running"}
    if words & {"ok", "crash"}:
        status["containerStatuses"] = [exited("main", 0 if "ok" in words else 7, ended)]
    if "evicted" in words:
        status["conditions"] = [{"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}]
    if "signalled" in words:
        status["initContainerStatuses"] = [exited(KEEPER, 0, message="LeaseLost: sent TERM")]
    return {
        "metadata": metadata,
        "spec": {"restartPolicy": "Never", "containers": [{"name": "main"}]},
        "status": status,
    }


def pod(life="running", *, pool=False, spec=None, **more):
    """Return the attempt of a pod, which may also be `gone`."""
    body = pod_body(life, **more)
    body["metadata"]["annotations"] |= {POOL: "true"} if pool else {}
    body["spec"] |= spec or {}
    return replace(Attempt.of(body), gone="gone" in life.split())


def job_body(end="", *, uid="j", annotations=ARRIVING, created=CREATED, ended=JOB_ENDED, owner="", spec=None, **status):
    """Return a Job, whose name is its `uid` up to a `#`. `end` is its final condition, with a reason after a space."""
    metadata = {"name": uid.partition("#")[0], "namespace": "etl", "uid": uid, "creationTimestamp": at(created)}
    if owner:
        metadata["ownerReferences"] = [{"kind": owner, "name": "owner", "controller": True}]
    if end:
        kind, _, reason = end.partition(" ")
        status["conditions"] = [{"type": kind, "status": "True", "reason": reason, "lastTransitionTime": at(ended)}]
    template = {"metadata": {"annotations": annotations}, "spec": {"restartPolicy": "Never"}}
    return {"metadata": metadata, "spec": {"completions": 1, "template": template, **(spec or {})}, "status": status}


def job(end="", *, ended=JOB_ENDED, **more):
    """Return a Job, which may also have been `deleted` before its end."""
    if end == "deleted":
        return replace(Job.of(job_body(**more)), gone=True, ended_ms=ended * 1000)
    return Job.of(job_body(end, ended=ended, **more))


def indexed(completions):
    return {"completions": completions, "completionMode": "Indexed"}
