"""Pods and Services as the API lists them, for the diagnosis of what is awaited."""


def pod(name, owner="Job/migrate", *, container=None, spec=None, metadata=None, **status):
    """Return a pod whose label `app` has the name of its owner. `container` is the status of its only container."""
    kind, app = owner.split("/")
    labels, controller = {"app": app}, {"kind": kind, "name": app, "uid": app, "controller": True}
    if kind == "Deployment":
        labels["pod-template-hash"] = "1"
        controller |= {"kind": "ReplicaSet", "name": f"{app}-1"}
    own = {"name": name, "namespace": "etl", "uid": name, "labels": labels, "ownerReferences": [controller]}
    statuses = [{"name": "main", **container}] if container else []
    return {
        "metadata": own | (metadata or {}),
        "spec": {"containers": [{"name": "main"}], **(spec or {})},
        "status": {"phase": "Pending", "containerStatuses": statuses, **status},
    }


def service(name):
    return {"metadata": {"name": name}, "spec": {"selector": {"app": name}}}


def waiting(reason, message=""):
    return {"state": {"waiting": {"reason": reason, "message": message}}}


def exited(code, reason="Error"):
    return {"terminated": {"exitCode": code, "reason": reason}}
