"""Revisions of workloads as Kubernetes makes them, and their records."""

from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import ObjectRef
from tests.controller.wiring.world import START, merged

SOON = 3
MIGRATE = ObjectRef("Job", "etl", "migrate")
RESTARTED = {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "2027-01-01T00:00:00Z"}}}
NEW_IMAGE = {"spec": {"containers": [{"image": "shop:2"}]}}
WORKLOADS = ["Deployment", "StatefulSet", "DaemonSet"]
WEB = ObjectRef("StatefulSet", "etl", "web")
OF_RELEASE_3 = {
    "metadata": {"name": "web", "namespace": "etl", "uid": "uid-web", "generation": 3},
    "spec": {
        "replicas": 2,
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}},
        "template": {"metadata": {"annotations": {"konductor.io/wait-for": "job/migrate"}}},
    },
    "status": {"observedGeneration": 3, "currentRevision": "web-1", "updateRevision": "web-3", "currentReplicas": 1},
}
OF_RELEASE_2 = merged(
    OF_RELEASE_3, {"metadata": {"generation": 2}, "status": {"observedGeneration": 2, "updateRevision": "web-2"}}
)


def now(world):
    return rfc3339(int(START + world.now) * 1000)


def create(world, key, body):
    metadata = {"name": key.name, "namespace": key.namespace, "uid": f"uid-{key.name}", "creationTimestamp": now(world)}
    world.api.put(key, body and merged({"metadata": metadata}, body))


def cron_job(world, name, schedule, *, run="$(scheduled:%Y-%m-%d)", stage="extract", namespace="etl", **spec):
    """Create or change a CronJob whose Jobs have a run, and the label `stage`."""
    pod = {"metadata": {"annotations": {"konductor.io/run": run} if run else {}}}
    template = {"metadata": {"labels": {"stage": stage}}, "spec": {"template": pod}}
    create(
        world, ObjectRef("CronJob", namespace, name), {"spec": {"schedule": schedule, "jobTemplate": template, **spec}}
    )


def owned_by(kind, name, **labels):
    version = "batch/v1" if kind.endswith("Job") else "apps/v1"
    owner = {"apiVersion": version, "kind": kind, "name": name, "uid": f"uid-{name}", "controller": True}
    return {"metadata": {"ownerReferences": [owner], "labels": labels}}


def revision(world, kind, number, change=None, workload="web"):
    """Create a revision as Kubernetes does, and return the patch of its pods."""
    name = f"{workload}-{number}"
    template = merged({"spec": {"containers": [{"image": "shop:1"}]}}, change or {})
    if kind == "Job":
        return owned_by("Job", name)
    if kind == "Deployment":
        spec = {"template": merged(template, {"metadata": {"labels": {"pod-template-hash": str(number)}}})}
        create(world, ObjectRef("ReplicaSet", "etl", name), {**owned_by(kind, workload), "spec": spec})
        return owned_by("ReplicaSet", name)
    data = {"spec": {"template": template}}
    create(world, ObjectRef("ControllerRevision", "etl", name), {**owned_by(kind, workload), "data": data})
    return owned_by(kind, workload, **{"controller-revision-hash": name if kind == "StatefulSet" else str(number)})


def records(world):
    return {key: body for key, body in world.api.objects.items() if key.kind == "WaitRecord"}


def outcomes(world):
    stored = [body["spec"]["outcome"] for body in records(world).values() if "outcome" in body["spec"]]
    return sorted((outcome["job"], outcome["state"]) for outcome in stored)


def reasons(world):
    return [notice.reason for notice in world.recorder]
