"""The requests of a rerun to the Kubernetes API. They go through kubectl, and so have the caller's own rights.

kubectl starts once for each list of the whole namespace, and once as a proxy for all requests about single objects. So
the number of its starts does not depend on the number of Jobs.
"""

import json
import re
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from koncli.cluster.kubectl import KubectlError, output_of
from koncli.cluster.proxy import Proxy
from koncli.rerun import kueue
from koncli.rerun.ownership import Owned
from konductor_core.errors import Denied, KonductorError, Unavailable, one_line
from konductor_core.models.wait_record import PLURAL
from konductor_core.rules.wait_for.records import WaitRecord
from konductor_core.values.identity import GROUP, VERSION

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from koncli.rerun.jobs import Json
    from koncli.rerun.ownership import Dependent
    from konductor_core.conditions.selections import KnownJob

ATTEMPTS: Final = 120
"""How often a rerun asks whether a deleted Job is gone, or tries to create a Job or to change an object's owners."""
PAUSE: Final = 0.5
"""Seconds between two attempts."""

_TRANSIENT_REASONS: Final = frozenset(
    {"InternalError", "ServiceUnavailable", "Timeout", "TooManyRequests", "Unauthorized"}
)
_NOT_SEARCHED: Final = frozenset(
    {
        "events",
        "events.events.k8s.io",
        "pods.metrics.k8s.io",
        kueue.WORKLOADS,  # admits one attempt: the new Job needs a Workload of its own
    }
)
"""The kinds among which a rerun does not look for objects that a Job owns."""
_OWNERS_OUTPUT: Final = (
    r'jsonpath={range .items[*]}{.apiVersion}{"\t"}{.kind}{"\t"}{.metadata.name}{"\t"}{.metadata.uid}{"\t"}'
    r'{.metadata.ownerReferences}{"\n"}{end}'
)
"""Makes kubectl print a line for each object: apiVersion, kind, name, uid and ownerReferences, separated by tabs."""
_OWNERS_ROW: Final = re.compile(r"(?m)^(?:(\S+)/)?\w+\t(\w+)\t(.+)\t(\S+)\t(\[.*)$")
"""Matches such a line if the object has owners, and captures its API group in place of its apiVersion."""
_REPEAT_HINT: Final = "remove the cause, then repeat this command: it continues the repair"


class Forbidden(Denied):
    """The caller lacks a right."""


class Rejected(Unavailable):
    """The API server has answered that it does not accept a request."""


class KubernetesApi:
    """Reads and changes one namespace through kubectl, in a `context` of kubeconfig or, without one, as the pod.

    Methods raise `Forbidden`, `Rejected` and `Unavailable`. The caller must call `close`.
    """

    def __init__(self, context: str, namespace: str, env: Mapping[str, str]) -> None:
        options = (f"--context={context}", "--request-timeout=60s") if context else ()
        self.context = context
        self._kubectl = ("kubectl", *options)
        self._namespace = namespace
        self._env = env
        self._proxy = Proxy(self._kubectl, namespace, env)
        self._jobs = f"/apis/batch/v1/namespaces/{namespace}/jobs"
        self._cron_jobs = f"/apis/batch/v1/namespaces/{namespace}/cronjobs"
        self._pods = f"/api/v1/namespaces/{namespace}/pods"
        self._paths: dict[str, str] = {}
        """The results of `_path_of` so far."""

    def close(self) -> None:
        """End the proxy, if it runs."""
        self._proxy.close()

    def jobs(self) -> dict[str, Json]:
        """Return all Jobs by name."""
        return {job["metadata"]["name"]: job for job in self._list(self._jobs)}

    def jobs_again(self) -> dict[str, Json]:
        """Return all Jobs by name, through the proxy. It outlasts a restart of the API server."""
        for _ in _attempts():
            with suppress(Unavailable):
                return {job["metadata"]["name"]: job for job in self._request("GET", self._jobs)["items"]}
        return self.jobs()

    def latest_outcomes(self) -> dict[tuple[str, str], KnownJob]:
        """Return what the WaitRecords remember of the last attempt at each scheduled Job, by its name and run."""
        path = f"/apis/{GROUP}/{VERSION}/namespaces/{self._namespace}/{PLURAL}"
        records = map(WaitRecord.of, self._request("GET", path, harmless=("NotFound",)).get("items", ()))
        jobs = sorted((record.outcome.job for record in records if record.outcome), key=lambda job: job.order)
        return {(job.work, job.observed_state.run): job for job in jobs if job.work}

    def cron_jobs(self) -> dict[str, Json]:
        """Return all CronJobs by name."""
        return {cron_job["metadata"]["name"]: cron_job for cron_job in self._list(self._cron_jobs)}

    def pods(self) -> list[Json]:
        """Return all pods."""
        return self._list(self._pods)

    def workloads(self, job_uid: str) -> list[Json]:
        """Return Kueue's Workloads of a Job; none without Kueue, or without the right to list them."""
        selector = quote(f"{kueue.JOB_UID}={job_uid}", safe="")
        with suppress(Forbidden, Rejected):
            if path := self._path_of(kueue.WORKLOADS):
                return list(self._request("GET", f"{path}?labelSelector={selector}")["items"])
        return []

    def owned_objects(self) -> tuple[list[Owned], bool]:
        """Return the objects of all kinds that have owners, and whether each kind could be listed."""
        names, is_discovered = self._read_what_is_allowed(
            "api-resources", "--namespaced", "--verbs=list,delete", "--output=name"
        )
        resources = [name for name in names.split() if name not in _NOT_SEARCHED]
        if not resources:
            return [], False
        rows, is_listed = self._read_what_is_allowed(
            "get", ",".join(resources), f"--namespace={self._namespace}", f"--output={_OWNERS_OUTPUT}"
        )
        objects = []
        for group, kind, name, uid, owners in _OWNERS_ROW.findall(rows):
            objects.append(Owned(f"{kind.lower()}.{group}".rstrip("."), name, uid, json.loads(owners)))
        return objects, is_discovered and is_listed

    def try_job(self, manifest: Json) -> None:
        """Create a Job in a dry run. That its name is taken is no error, because the server checks that last of all."""
        self._request("POST", f"{self._jobs}?dryRun=All", manifest, harmless=("AlreadyExists",))

    def try_pod(self, manifest: Json) -> Json:
        """Create a pod in a dry run; return it as the webhooks have changed it."""
        return self._request("POST", f"{self._pods}?dryRun=All", manifest)

    def delete_job(self, name: str, uid: str, *, dry_run: bool = False, with_owned: bool = False) -> None:
        """Delete a Job, unless another Job has taken its name. What it owns stays, except `with_owned`."""
        self._delete(f"{self._jobs}/{name}", uid, "Foreground" if with_owned else "Orphan", dry_run=dry_run)

    def delete_pod(self, name: str, uid: str, *, dry_run: bool = False) -> None:
        """Delete a pod, unless another pod has taken its name. What it owns stays."""
        self._delete(f"{self._pods}/{name}", uid, "Orphan", dry_run=dry_run)

    def await_deletion(self, name: str, uid: str) -> None:
        """Wait until a deleted Job is gone."""
        for _ in _attempts():
            if self._uid_of(name) != uid:
                return
        raise Unavailable(f"job/{name} is still being deleted", hint="check its finalizers, then repeat this command")

    def create_job(self, manifest: Json) -> str:
        """Create a Job, unless another caller has; return its uid."""
        name = manifest["metadata"]["name"]
        problem = Unavailable(f"job/{name} is deleted as soon as it is created", hint=_REPEAT_HINT)
        for _ in _attempts():
            try:
                job = self._request("POST", self._jobs, manifest, harmless=("AlreadyExists",))
            except Rejected as error:
                # Try again only if a quota has refused the Job: it counts the deleted Job for a moment longer.
                if "exceeded quota" not in error.message:
                    raise
                problem = error
                continue
            uid = job["metadata"]["uid"] if job else self._uid_of(name)  # no answer means that the name is taken
            if uid:
                return str(uid)
        raise problem

    def change_owners(
        self, dependent: Dependent, change: Callable[[list[Json]], list[Json]], *, dry_run: bool = False
    ) -> None:
        """Change the `ownerReferences` of an object, unless it is gone or another object has taken its name.

        A Job with a new uid still counts as the same object, because a rerun may have replaced it.
        """
        kind_path = self._path_of(dependent.resource)
        if not kind_path:  # the kind was deleted with its objects
            return
        path = f"{kind_path}/{quote(dependent.name, safe='')}"
        for _ in _attempts():
            metadata = self._request("GET", path, harmless=("NotFound",)).get("metadata")
            if not metadata:
                return
            if metadata["uid"] != dependent.uid and dependent.resource != "job.batch":
                return
            owners = change(metadata.get("ownerReferences", []))
            patch = {"metadata": {"resourceVersion": metadata["resourceVersion"], "ownerReferences": owners}}
            # No answer means that the object has changed or gone since it was read. The next attempt reads it again.
            if self._request(
                "PATCH", f"{path}?dryRun=All" if dry_run else path, patch, harmless=("Conflict", "NotFound")
            ):
                return
        raise Unavailable(f"{dependent.id} changes too often for its owner to be set", hint=_REPEAT_HINT)

    def _uid_of(self, name: str) -> str:
        """Return the uid of the Job with this name, or "".

        It lists Jobs instead of getting one, because the rerun has listed them before, and so is known to have that
        right.
        """
        matches = self._request("GET", f"{self._jobs}?fieldSelector=metadata.name%3D{name}")["items"]
        return next((job["metadata"]["uid"] for job in matches), "")

    def _delete(self, path: str, uid: str, policy: str, *, dry_run: bool) -> None:
        options = {"preconditions": {"uid": uid}, "propagationPolicy": policy, "dryRun": ["All"] if dry_run else []}
        self._request("DELETE", path, options, harmless=("NotFound", "Conflict"))

    def _path_of(self, resource: str) -> str:
        """Return the path of the namespace's objects of a kind, or "" if the cluster lacks that kind.

        `resource` is the kind in lower case or its plural, and its API group: `deployment.apps`, `configmaps`.
        """
        if resource not in self._paths:
            self._paths[resource] = self._discover(resource)
        return self._paths[resource]

    def _discover(self, resource: str) -> str:
        name, _, group_name = resource.partition(".")
        version_paths = ["/api/v1"]
        if group_name:
            groups = [group for group in self._request("GET", "/apis")["groups"] if group["name"] == group_name]
            # The preferred version comes first, but need not have each kind of its group.
            version_paths = [f"/apis/{version['groupVersion']}" for group in groups for version in group["versions"]]
        for version_path in version_paths:
            for served in self._request("GET", version_path)["resources"]:
                is_subresource = "/" in served["name"]
                if name in {served["name"], served["kind"].lower()} and not is_subresource:
                    return f"{version_path}/namespaces/{self._namespace}/{served['name']}"
        return ""

    def _list(self, path: str) -> list[Json]:
        """Return the objects at a path, from a kubectl of its own.

        A rerun begins with these lists. Unlike the proxy, this kubectl has the terminal, which a login plugin may need.
        """
        try:
            answer = output_of((*self._kubectl, "get", "--raw", path), self._env)
        except KubectlError as error:
            raise _classified(error)[1] from None
        return list(json.loads(answer)["items"])

    def _request(self, method: str, path: str, body: Json | None = None, *, harmless: Sequence[str] = ()) -> Json:
        """Send a request through the proxy, and return the answer, which is empty after a `harmless` reason."""
        try:
            return dict(json.loads(self._proxy.request(method, path, body)))
        except KubectlError as error:
            reason, failure = _classified(error)
        if reason not in harmless:
            raise failure
        return {}

    def _read_what_is_allowed(self, *arguments: str) -> tuple[str, bool]:
        """Return what kubectl could read of many kinds, and whether that is all. Few users may list every kind."""
        try:
            return output_of((*self._kubectl, *arguments), self._env, is_quiet=True), True
        except KubectlError as error:
            if re.search("Unable to connect to the server|connection to the server", str(error)):
                raise Unavailable(one_line(str(error)), hint=_REPEAT_HINT) from None
            return error.output, False


def _classified(error: KubectlError) -> tuple[str, KonductorError]:
    """Return the API server's reason for a failure, such as `NotFound` or "", and the error to raise."""
    lines = (error.messages or str(error)).splitlines()
    text = " ".join(line for line in lines if not line.startswith("Warning: "))
    answer = re.search(r"Error from server(?: \((\w+)\))?", text)
    reason = (answer[1] or "") if answer else ""
    if answer is None or reason in _TRANSIENT_REASONS:
        return reason, Unavailable(one_line(text), hint=_REPEAT_HINT)
    if re.search(r'User ".*" cannot \w+ resource', text):
        hint = "a rerun needs to list Jobs, CronJobs and pods, and to get, create and delete Jobs"
        return reason, Forbidden(one_line(text), hint=hint)
    return reason, Rejected(one_line(text), hint=_REPEAT_HINT)


def _attempts() -> Iterator[None]:
    """Yield up to `ATTEMPTS` times, with a pause after each."""
    for _ in range(ATTEMPTS):
        yield
        time.sleep(PAUSE)  # noqa: TID251 - the caller need not have the right to watch
