"""A namespace in memory behind the kubectl of `koncli rerun`, with Kubernetes' garbage collection."""

import json
import uuid
from pathlib import Path
from urllib.parse import parse_qsl

from koncli.app import App
from koncli.cluster.kubectl import KubectlError
from koncli.commands.rerun import rerun
from konductor_core.pods.annotations import DONE_INDEXES
from tests.cli.rerun.given import body_of

LATER = 10**9
"""Jobs are created and end after the barriers of a test have begun."""
KINDS = {
    "/api/v1": {"configmaps": "ConfigMap", "persistentvolumeclaims": "PersistentVolumeClaim", "pods": "Pod"},
    "/apis/batch/v1": {"cronjobs": "CronJob", "jobs/status": "Job", "jobs": "Job"},
    "/apis/kueue.x-k8s.io/v1beta2": {"topologies": "Topology"},
    "/apis/kueue.x-k8s.io/v1beta1": {"workloads": "Workload"},
}
"""What the API server's discovery lists."""


def forbidden(*requests):
    """Return a `refuse` for a caller who may not make these requests, such as `delete pods`."""
    text = 'Error from server (Forbidden): User "me" cannot {} resource "{}"'
    return lambda request: request in requests and text.format(*request.split())


class Cluster:
    """`refuse` returns the error for a request, if any. `objects` are those of other kinds, by `kind/name`.

    `interruption` is the number of the change at which the connection breaks, and whether that change is made.
    `starts` counts the starts of kubectl.
    """

    def __init__(self, k, env):
        self.k, self.env = k, env
        self.jobs, self.cronjobs, self.pods, self.objects = {}, {}, {}, {}
        self.waitrecords = {}
        self.workloads, self.starts, self._proxy_runs = {}, 0, False
        self.created, self.changes, self.deleted_uids = [], 0, set()
        self.refuse, self.interruption, self.webhook_acts = forbidden(), None, True

    def add(self, name, outcome, spec, **metadata):
        self.jobs[name] = body_of(name, spec, outcome, created=LATER, ended=LATER, uid=str(uuid.uuid4()), **metadata)
        return self.jobs[name]

    def add_pod(self, job, pod):
        pod["metadata"]["ownerReferences"] = [{**self.reference(self.jobs[job]), "controller": True}]
        self.pods[pod["metadata"]["name"]] = pod
        return pod

    def add_object(self, name, owner):
        self.objects[name] = {"metadata": {"uid": name, "ownerReferences": [self.reference(owner)]}}

    def remember(self, job, run, state):
        """Add the WaitRecord of a Job that is newer than all remembered ones."""
        uid = str(len(self.waitrecords))
        outcome = {"job": job, "uid": uid, "state": state, "work": f"{job}/", "createdAt": None, "version": int(uid)}
        metadata = {"name": uid, "namespace": "etl"}
        self.waitrecords[uid] = {"metadata": metadata, "spec": {"passed": [], "run": run, "outcome": outcome}}

    def reference(self, owner):
        return {"kind": "Job", "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"]}

    def owners(self, name):
        return [owner["uid"] for owner in self._all()[name]["metadata"].get("ownerReferences", ())]

    def saved(self, job):
        return Path(self.env["HOME"], ".local/state/koncli/rerun/_etl", f"{job}.json")

    def rerun(self, subject=None, run=None, scheduled=None, **flags):
        """Return the Jobs that the command has created."""
        app, self.created = App(self.env), []
        app.flags.run = run
        try:
            rerun.callback.__wrapped__(app, subject, scheduled, **flags)
        finally:
            app.close()
            assert not self._proxy_runs
        return sorted(self.created)

    def kubectl(self, command, _env, **_):
        self.starts += 1
        _, verb, *words = command
        if "--raw" in words:
            resource = words[1].partition("/etl/")[2]
            self._check(f"{verb} {resource}")
            return json.dumps({"items": list(getattr(self, resource).values())})
        return "configmaps\nevents\n" if verb == "api-resources" else self._list()

    def request(self, method, url, body=None):
        """Answer like `Proxy.request`."""
        self.starts += not self._proxy_runs
        self._proxy_runs = True
        path, _, query = url.partition("?")
        version, _, rest = path.partition("/namespaces/etl/")
        resource, _, name = rest.partition("/")
        options = dict(parse_qsl(query))
        # The API server ignores the query of a deletion that has a body.
        is_dry = bool(body["dryRun"] if method == "DELETE" else options.get("dryRun"))
        if not rest:
            answer = self._discovery(path)
        elif method == "POST":
            answer = self._create(resource, body, is_dry=is_dry)
        elif method == "DELETE":
            answer = self._delete_one(resource, name, body, is_dry=is_dry)
        elif name:
            kind = ".".join([KINDS[version][resource].lower(), *version.split("/")[2:-1]])
            answer = self._object(method.lower(), f"{kind}/{name}", body, is_dry=is_dry)
        else:
            answer = self._select(resource, options)
        return json.dumps(answer)

    def close(self):
        self._proxy_runs = False

    def _discovery(self, path):
        if path in KINDS:
            return {"resources": [{"name": name, "kind": kind} for name, kind in KINDS[path].items()]}
        assert path == "/apis"
        groups = {}
        for version in (known.removeprefix("/apis/") for known in KINDS if known != "/api/v1"):
            groups.setdefault(version.partition("/")[0], []).append({"groupVersion": version})
        return {"groups": [{"name": name, "versions": versions} for name, versions in groups.items()]}

    def _select(self, resource, options):
        if not options:
            self._check(f"list {resource}")
            return {"items": list(getattr(self, resource).values())}
        if resource == "workloads":
            self._check("list workloads")
            found = self.workloads.get(options["labelSelector"].removeprefix("kueue.x-k8s.io/job-uid="))
        else:
            self._check("get jobs")
            found = self.jobs.get(options["fieldSelector"].removeprefix("metadata.name="))
        return {"items": [found] if found else []}

    def _create(self, resource, body, *, is_dry):
        self._check(f"create {resource}")
        if resource == "pods":
            assert is_dry
            is_done = self.webhook_acts and DONE_INDEXES in body["metadata"]["annotations"]
            return {"spec": {"containers": [{"name": "konductor-done-before"}]}} if is_done else body
        if body["metadata"]["name"] in self.jobs:
            raise KubectlError("Error from server (AlreadyExists): it exists")
        if is_dry:
            return body
        self._change(lambda: self.add(outcome="", spec=body["spec"], **body["metadata"]))
        self.created.append(body["metadata"]["name"])
        return self.jobs[body["metadata"]["name"]]

    def _delete_one(self, resource, name, options, *, is_dry):
        self._check(f"delete {resource}")
        store = getattr(self, resource)
        if name not in store:
            raise KubectlError("Error from server (NotFound): no such object")
        if options["preconditions"]["uid"] != store[name]["metadata"]["uid"]:
            raise KubectlError("Error from server (Conflict): the UID in the precondition does not match")
        if not is_dry:
            self._change(lambda: self._delete(store, [name], orphan=options["propagationPolicy"] == "Orphan"))
        return {"kind": "Status", "status": "Success"}

    def _list(self):
        self._check("list objects")
        rows = []
        for path, body in self._all().items():
            resource, _, name = path.partition("/")
            kind, _, group = resource.partition(".")
            owners = json.dumps(body["metadata"]["ownerReferences"]) if self.owners(path) else ""
            rows.append("\t".join((f"{group}/v1".lstrip("/"), kind.title(), name, body["metadata"]["uid"], owners)))
        return "\n".join(rows)

    def _object(self, verb, name, patch, *, is_dry):
        self._check(f"{verb} objects")
        if name not in self._all():
            raise KubectlError("Error from server (NotFound): no such object")
        metadata = self._all()[name]["metadata"]
        if verb == "patch" and not is_dry:
            self._change(lambda: metadata.update(patch["metadata"]))
        return {"metadata": {**metadata, "resourceVersion": "1"}}

    def _all(self):
        jobs = {f"job.batch/{name}": job for name, job in self.jobs.items()}
        return self.objects | jobs | {f"pod/{name}": pod for name, pod in self.pods.items()}

    def _check(self, request):
        if error := self.refuse(request):
            raise KubectlError(error)

    def _change(self, change):
        self.changes += 1
        if self.interruption != (self.changes, False):
            change()
            self._collect_garbage()
        if self.interruption and self.interruption[0] == self.changes:
            raise KubectlError("Unable to connect to the server")

    def _delete(self, store, names, *, orphan):
        uids = {store.pop(name)["metadata"]["uid"] for name in names if name in store}
        self.deleted_uids |= uids
        for metadata in (body["metadata"] for body in self._all().values() if orphan):
            metadata["ownerReferences"] = [own for own in metadata.get("ownerReferences", ()) if own["uid"] not in uids]

    def _collect_garbage(self):
        for store in (self.jobs, self.pods, self.objects):
            for name, body in list(store.items()):
                owners = {owner["uid"] for owner in body["metadata"].get("ownerReferences", ())}
                if owners and owners <= self.deleted_uids:
                    self._delete(store, [name], orphan=False)
