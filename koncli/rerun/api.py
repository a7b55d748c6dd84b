"""The requests of a rerun to the Kubernetes API. They go through kubectl, and so have the caller's own rights."""

from __future__ import annotations

import json
import re
import time
from tempfile import NamedTemporaryFile
from typing import TYPE_CHECKING, Final

from koncli.cluster.kubectl import KubectlError, output_of
from koncli.rerun import kueue
from koncli.rerun.ownership import Owned
from konductor_core.errors import Denied, Unavailable, one_line

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from koncli.rerun.jobs import Json
    from koncli.rerun.ownership import Dependent

ATTEMPTS: Final = 120
"""How often a rerun asks whether a deleted Job is gone, or tries to create a Job or to change an object's owners."""
PAUSE: Final = 0.5
"""Seconds between two attempts."""

_PODS_PER_DELETION: Final = 500
"""The most pods that one call of kubectl deletes."""
_TRANSIENT_REASONS: Final = frozenset({"InternalError", "ServiceUnavailable", "Timeout", "TooManyRequests"})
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

    Methods raise `Forbidden`, `Rejected` and `Unavailable`.
    """

    def __init__(self, context: str, namespace: str, env: Mapping[str, str]) -> None:
        options = (f"--context={context}", "--request-timeout=60s") if context else ()
        self._kubectl = ("kubectl", *options)
        self._namespace = f"--namespace={namespace}"
        self._env = env
        self._jobs = f"/apis/batch/v1/namespaces/{namespace}/jobs"
        self._cron_jobs = f"/apis/batch/v1/namespaces/{namespace}/cronjobs"
        self._pods = f"/api/v1/namespaces/{namespace}/pods"

    def jobs(self) -> dict[str, Json]:
        """Return all Jobs by name."""
        return {job["metadata"]["name"]: job for job in self._request("get", self._jobs)["items"]}

    def cron_jobs(self) -> dict[str, Json]:
        """Return all CronJobs by name."""
        return {cron_job["metadata"]["name"]: cron_job for cron_job in self._request("get", self._cron_jobs)["items"]}

    def pods(self) -> list[Json]:
        """Return all pods."""
        return list(self._request("get", self._pods)["items"])

    def workloads(self, job_uid: str) -> list[Json]:
        """Return Kueue's Workloads of a Job; none without Kueue, or without the right to list them."""
        selector = f"--selector={kueue.JOB_UID}={job_uid}"
        text, is_listed = self._read_what_is_allowed("get", kueue.WORKLOADS, self._namespace, selector, "--output=json")
        return list(json.loads(text)["items"]) if is_listed else []

    def owned_objects(self) -> tuple[list[Owned], bool]:
        """Return the objects of all kinds that have owners, and whether each kind could be listed."""
        names, is_discovered = self._read_what_is_allowed(
            "api-resources", "--namespaced", "--verbs=list,delete", "--output=name"
        )
        resources = [name for name in names.split() if name not in _NOT_SEARCHED]
        if not resources:
            return [], False
        rows, is_listed = self._read_what_is_allowed(
            "get", ",".join(resources), self._namespace, f"--output={_OWNERS_OUTPUT}"
        )
        objects = []
        for group, kind, name, uid, owners in _OWNERS_ROW.findall(rows):
            objects.append(Owned(f"{kind.lower()}.{group}".rstrip("."), name, uid, json.loads(owners)))
        return objects, is_discovered and is_listed

    def try_job(self, manifest: Json) -> None:
        """Create a Job in a dry run. That its name is taken is no error, because the server checks that last of all."""
        self._request("create", f"{self._jobs}?dryRun=All", manifest, harmless=("AlreadyExists",))

    def try_pod(self, manifest: Json) -> Json:
        """Create a pod in a dry run; return it as the webhooks have changed it."""
        return self._request("create", f"{self._pods}?dryRun=All", manifest)

    def delete_job(self, name: str, uid: str, *, dry_run: bool = False, with_owned: bool = False) -> None:
        """Delete a Job, unless another Job has taken its name. What it owns stays, except `with_owned`."""
        policy = "Foreground" if with_owned else "Orphan"
        options = {"preconditions": {"uid": uid}, "propagationPolicy": policy, "dryRun": ["All"] if dry_run else []}
        self._request("delete", f"{self._jobs}/{name}", options, harmless=("NotFound", "Conflict"))

    def delete_pods(self, names: Sequence[str], *, dry_run: bool = False) -> None:
        """Delete pods and nothing that they own."""
        options = ("--cascade=orphan", "--wait=false", "--ignore-not-found", *_dry_run(dry_run=dry_run))
        for first in range(0, len(names), _PODS_PER_DELETION):
            self._run("delete", "pods", *names[first : first + _PODS_PER_DELETION], self._namespace, *options)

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
                job = self._request("create", self._jobs, manifest, harmless=("AlreadyExists",))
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
        fields = '--output=jsonpath={.metadata.uid}{"\\t"}{.metadata.resourceVersion}{"\\t"}{.metadata.ownerReferences}'
        for _ in _attempts():
            row = self._run("get", dependent.id, self._namespace, fields, harmless=("NotFound",))
            uid, version, owners = row.split("\t") if row else ("", "", "")
            is_other_object = uid != dependent.uid and dependent.resource != "job.batch"
            if not uid or is_other_object:
                return
            metadata = {"resourceVersion": version, "ownerReferences": change(json.loads(owners or "[]"))}
            patch = ("--type=merge", f"--patch={json.dumps({'metadata': metadata})}", *_dry_run(dry_run=dry_run))
            # No output means that the object has changed or gone since it was read. The next attempt reads it again.
            if self._run("patch", dependent.id, self._namespace, *patch, harmless=("Conflict", "NotFound")):
                return
        raise Unavailable(f"{dependent.id} changes too often for its owner to be set", hint=_REPEAT_HINT)

    def _uid_of(self, name: str) -> str:
        """Return the uid of the Job with this name, or "".

        It lists Jobs instead of getting one, because the rerun has listed them before, and so is known to have that
        right.
        """
        matches = self._request("get", f"{self._jobs}?fieldSelector=metadata.name%3D{name}")["items"]
        return next((job["metadata"]["uid"] for job in matches), "")

    def _request(self, verb: str, path: str, body: Json | None = None, *, harmless: Sequence[str] = ()) -> Json:
        """Send a request with `kubectl VERB --raw`, and return the answer, which is empty after a `harmless` error."""
        with NamedTemporaryFile("w", encoding="utf-8") as file:  # not stdin, which a login plugin may need
            json.dump(body, file)
            file.flush()
            body_options = () if body is None else ("-f", file.name)
            answer = self._run(verb, "--raw", path, *body_options, harmless=harmless)
        return dict(json.loads(answer or "{}"))

    def _run(self, *arguments: str, harmless: Sequence[str] = ()) -> str:
        """Return the output of kubectl; nothing if the server rejects the request for one of the `harmless` reasons."""
        try:
            return output_of((*self._kubectl, *arguments), self._env)
        except KubectlError as error:
            lines = (error.messages or str(error)).splitlines()
        text = " ".join(line for line in lines if not line.startswith("Warning: "))
        answer = re.search(r"Error from server(?: \((\w+)\))?|The .* is invalid", text)
        reason = answer[1] if answer else None
        if answer is None or reason in _TRANSIENT_REASONS:
            raise Unavailable(one_line(text), hint=_REPEAT_HINT)
        if reason in harmless:
            return ""
        if re.search(r'User ".*" cannot \w+ resource', text):
            hint = "a rerun needs to list Jobs, CronJobs and pods, and to get, create and delete Jobs"
            raise Forbidden(one_line(text), hint=hint)
        raise Rejected(one_line(text), hint=_REPEAT_HINT)

    def _read_what_is_allowed(self, *arguments: str) -> tuple[str, bool]:
        """Return what kubectl could read of many kinds, and whether that is all. Few users may list every kind."""
        try:
            return output_of((*self._kubectl, *arguments), self._env, is_quiet=True), True
        except KubectlError as error:
            if re.search("Unable to connect to the server|connection to the server", str(error)):
                raise Unavailable(one_line(str(error)), hint=_REPEAT_HINT) from None
            return error.output, False


def _dry_run(*, dry_run: bool) -> tuple[str, ...]:
    return ("--dry-run=server",) if dry_run else ()


def _attempts() -> Iterator[None]:
    """Yield up to `ATTEMPTS` times, with a pause after each."""
    for _ in range(ATTEMPTS):
        yield
        time.sleep(PAUSE)  # noqa: TID251 - the caller need not have the right to watch
