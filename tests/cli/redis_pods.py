"""The chart's Redis as `kubectl get statefulsets,pods` lists it."""


def stateful_set(policy="OrderedReady", observed=2):
    return {
        "kind": "StatefulSet",
        "metadata": {"uid": "redis", "generation": 2},
        "spec": {"podManagementPolicy": policy},
        "status": {"observedGeneration": observed, "updateRevision": "new"},
    }


def pod(revision, waiting="", **metadata):
    """Return a pod that is ready, unless its init container has a reason for `waiting`."""
    state = {"waiting": {"reason": waiting}} if waiting else {"terminated": {}}
    return {
        "kind": "Pod",
        "metadata": {
            "name": "konductor-redis-0",
            "namespace": "system",
            "labels": {"controller-revision-hash": revision},
            "ownerReferences": [{"kind": "StatefulSet", "uid": "redis", "controller": True}],
            **metadata,
        },
        "status": {
            "conditions": [{"type": "Ready", "status": str(not waiting)}],
            "initContainerStatuses": [{"image": "misspelt:1", "state": state}],
        },
    }
