"""The webhook's lookups on objects in memory, for tests in virtual time."""

from konductor_core.values.identity import GROUP
from konductor_webhook.kube.cluster import ApiError
from konductor_webhook.kube.references import ObjectLookup
from konductor_webhook.review import Request


class Objects:
    """Stands for the webhook's `Cluster`, in the namespace `etl`. `reads` counts the objects that it has returned."""

    def __init__(self, *bodies):
        self.stored = {}
        self.reads = 0
        self.failing = set()
        """The kinds whose lookups fail."""
        self.put(*bodies)

    def put(self, *bodies):
        self.stored |= {(body["kind"], body["metadata"]["name"]): body for body in bodies}

    async def object(self, ref):
        self.reads += 1
        return self._of_kind(ref.kind).get(ref.name)

    async def jobs_as(self, _namespace, reduce, fields=""):
        jobs = [job for job in self._of_kind("Job").values() if not (fields and job.get("status", {}).get("succeeded"))]
        self.reads += len(jobs)
        return [reduce(job) for job in jobs]

    async def cron_jobs(self, _namespace, reduce):
        return [reduce(cron_job) for cron_job in self._of_kind("CronJob").values()]

    async def namespace(self, _name):
        return {}

    def _of_kind(self, kind):
        if kind in self.failing:
            raise ApiError("the API server does not answer")
        return {name: body for (its_kind, name), body in self.stored.items() if its_kind == kind}

    async def refusal(self, body, old=None):
        return await ObjectLookup(self).early_start_refusal(request_for(body, old))


def request_for(body, old=None):
    group = "batch" if body["kind"] in {"Job", "CronJob"} else GROUP
    return Request("", (group, body["kind"]), "UPDATE" if old else "CREATE", "etl", "", "", body, old or {})


def job(name, script="true", *, uid="", created="2026-12-14T01:00:00Z", spec=None, metadata=None, **ours):
    annotations = {f"konductor.io/{key.replace('_', '-')}": value for key, value in ours.items()}
    container = {"name": "main", "image": "app:1", "command": ["sh", "-c", script]}
    template = {"metadata": {"annotations": annotations}, "spec": {"restartPolicy": "Never", "containers": [container]}}
    identity = {"name": name, "namespace": "etl", "uid": uid or f"uid-{name}", "creationTimestamp": created}
    return {"kind": "Job", "metadata": identity | (metadata or {}), "spec": {"template": template, **(spec or {})}}


def resource(kind, status=None, **spec):
    return {"kind": kind, "metadata": {"name": "b", "namespace": "etl"}, "spec": spec, "status": status or {}}
