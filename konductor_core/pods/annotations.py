"""All names that Konductor uses in a cluster: annotations, labels, and the names of its own objects.

`docs/annotations.md` is generated from `Annotation`. `parsed_annotations.py` parses the values.
"""

import re
from enum import StrEnum
from typing import Final, Self

from konductor_core.errors import did_you_mean
from konductor_core.settings.connection import CA_KEY, MIN_REPLICAS_KEY, SENTINEL_KEYS, URL_KEY
from konductor_core.values.identity import GROUP, Kind
from konductor_core.values.termination_messages import LEASE_LOST

__all__ = [
    "ACQUIRER",
    "ACQUIRES",
    "ARRIVES",
    "CA_KEY",
    "CLEAR",
    "CONNECTION_DIRECTORY",
    "CONNECTION_SECRET",
    "CONTROLLER",
    "COORDINATED_LABEL",
    "DONE_INDEXES",
    "ENABLED_LABEL",
    "FALSE",
    "FORMER_UNTIL",
    "GUESTS",
    "INIT_DONE",
    "KEEPER",
    "LEASE_LOST",
    "MAX_HOLD_EXCEEDED",
    "MIN_REPLICAS_KEY",
    "MIRROR_LABEL",
    "POOL",
    "PREFIX",
    "QUOTA_LABEL",
    "REDIS_CERTIFICATE",
    "REDIS_SERVICE",
    "RELEASER",
    "RESEMBLING",
    "ROTATE",
    "RUN_DIRECTORY",
    "SCHEDULING_GATE",
    "SENTINEL_KEYS",
    "SIDECAR_DROPPED",
    "STOPPED",
    "SUPERSEDED",
    "SYSTEM_NAMESPACE",
    "TLS_SINCE",
    "TRUE",
    "URL_KEY",
    "WAITS",
    "WEBHOOK",
    "WORK",
    "Annotation",
    "resembled",
]

PREFIX: Final = f"{GROUP}/"
"""Prefix of Konductor's annotations and labels."""


class Annotation(StrEnum):
    """The annotations of a pod. A member is its full name; `form`, `meaning` and `example` describe its value."""

    form: str
    meaning: str
    example: str

    def __new__(cls, word: str, form: str, meaning: str, example: str) -> Self:
        """Create the member for `konductor.io/<word>`."""
        member = str.__new__(cls, PREFIX + word)
        member._value_ = PREFIX + word
        member.form, member.meaning, member.example = form, meaning, example
        return member

    @property
    def word(self) -> str:
        """The name without its prefix."""
        return self.removeprefix(PREFIX)

    WAIT_FOR = (
        "wait-for",
        "conditions like `job/name`, `cronjob/name`, `job[label=value]` or `kind.group/name=Condition`, with commas",
        (
            "Keeps the pod unscheduled until other resources are ready. With `job/migrate-42, service/db`, the pod "
            "starts once the Job is complete and the Service has a ready endpoint. If the Job fails, the pod keeps "
            "waiting. The pod waits unscheduled whatever its `wait-mode` is.\n\n"
            "The [page on `wait-for`](wait-for.md) lists the conditions, and explains why a Deployment can still "
            "replace its replicas after you have deleted the Job."
        ),
        "job/migrate-42, service/db",
    )
    WAIT_BARRIER = (
        "wait-barrier",
        "`name` or `name:timeout`, several with commas",
        (
            "Your containers start only after this [barrier](barrier.md) has opened. If you list several barriers, "
            "the pod waits for one after the other."
        ),
        "extract-complete, schema-ready:10m",
    )
    WAIT_GATE = (
        "wait-gate",
        "`name` or `name:timeout`, several with commas",
        (
            "Your containers start only after this [gate](gate.md) has opened. If you list several gates, the pod "
            "waits for one after the other."
        ),
        "ready-to-load:1h",
    )
    WAIT_WAITGROUP = (
        "wait-waitgroup",
        "`name` or `name:timeout`, several with commas",
        (
            "Your containers start only after all tasks of this [wait group](waitgroup.md) are done. The pod also "
            "waits while no task has been added yet."
        ),
        "partitions:1h",
    )
    WAIT_ONCE = (
        "wait-once",
        "`name` or `name:timeout`, several with commas",
        "Your containers start only after another pod has completed the task of this [Once resource](once.md).",
        "schema-migration:30m",
    )
    WAIT_TIMEOUT = (
        "wait-timeout",
        "a duration",
        (
            "Limits how long the pod waits for each resource in its `wait-*` annotations. A timeout after a name, "
            "as in `schema-ready:10m`, takes precedence. By default, there is no limit.\n\n"
            "A wait that times out fails the pod. If the pod waits unscheduled, with `wait-for` or `wait-mode: "
            "schedule`, only a CronJob's pod fails. Any other unscheduled pod gets an Event and keeps waiting."
        ),
        "2h",
    )
    WAIT_MODE = (
        "wait-mode",
        "`init` or `schedule`",
        (
            "Chooses where the pod waits. With `init`, the pod gets a node and waits there in init containers. "
            "With `schedule`, the pod stays unscheduled, and uses no node, memory or GPU until its waits are over "
            "and it has all its permits. The default is `init`, unless an administrator has changed the chart "
            "value `webhook.waitMode`.\n\n"
            "If a barrier or gate fails, an unscheduled pod that waits for it fails too, unless the pod has "
            "`restartPolicy: Always`.\n\n"
            "A timeout usually does not fail an unscheduled pod: the pod gets an Event and keeps waiting. The "
            "exception is a CronJob's pod, which fails when one of its `wait-*` annotations times out."
        ),
        "schedule",
    )
    SIDECAR = (
        "sidecar",
        "`true` (default) or `false`",
        (
            "With `false`, Konductor adds no container to the pod. The pod waits unscheduled, and the controller "
            "acquires and releases its locks. The locks cover the init containers too, and last until the pod has "
            "ended. See [Locks without a sidecar](without-a-sidecar.md).\n\n"
            "An administrator can make `false` the [default for the pods that need no "
            "sidecar](without-a-sidecar.md#no-sidecar-by-default). With `true`, such a pod keeps its sidecar."
        ),
        "false",
    )
    ACQUIRE_SEMAPHORE = (
        "acquire-semaphore",
        "`name` or `name=permits`, several with commas",
        (
            "The pod takes a permit of this [semaphore](semaphore.md) before its app containers start, and "
            "releases the permit when the pod ends. Write `warehouse=2` for two permits.\n\n"
            "A pod gets all the locks and permits in its `acquire-*` annotations together, and holds none of them "
            "while it waits. A pod with a sidecar that takes only semaphores and has init containers must say in "
            "[`acquire-for`](#acquire-for) whether those need the permits."
        ),
        "load-concurrency, warehouse=2",
    )
    ACQUIRE_LEASE = (
        "acquire-lease",
        "names, several with commas",
        (
            "The pod acquires this [Lease](lease.md) before its init containers and its app start, and releases the "
            "Lease when the pod ends.\n\n"
            "Use `acquire-lease` for a Job, or for a single replica with the strategy `Recreate`. With several "
            "replicas, the standbys never become ready, so the rollout never completes. [Elect a "
            "leader](tasks/elect-a-leader.md) with `koncli exec --lease` instead."
        ),
        "scheduler-leader",
    )
    ACQUIRE_MUTEX = (
        "acquire-mutex",
        "names, several with commas",
        (
            "The pod locks this [mutex](mutex.md) before its init containers and its app start, and unlocks the "
            "mutex when the pod ends. To lock only some containers, list them in [`acquire-for`](#acquire-for)."
        ),
        "schema-migration",
    )
    ACQUIRE_RWMUTEX = (
        "acquire-rwmutex",
        "`name=read` or `name=write`, several with commas; `name` alone means `write`",
        (
            "The pod locks this [RWMutex](rwmutex.md) for reading or writing before its init containers and its "
            "app start, and unlocks the RWMutex when the pod ends."
        ),
        "warehouse=read",
    )
    ACQUIRE_FOR = (
        "acquire-for",
        "names of containers, several with commas; or `*`",
        (
            "Chooses which containers run under the pod's locks. If you name the init container `migrate`, the pod "
            "acquires its locks before `migrate` starts, and releases them when `migrate` has succeeded. Your app "
            "then runs without the locks.\n\n"
            "If you list several containers, the locks last from the first to the last. If the list includes an "
            "app container, the locks last until the pod ends. So name only your app to run the init containers "
            "without the locks. `*` covers all containers except those in `init-first`.\n\n"
            "By default, a pod with a Mutex, RWMutex or Lease holds its locks from its first init container until it "
            "ends, and the webhook writes that value into the pod. These init containers run before the locks if they "
            "come first: native sidecars, those of service meshes, Argo Workflows and Tekton, those in `init-first`, "
            "and those that only wait with koncli.\n\n"
            "A workload with a sidecar that takes only semaphores and has any other init container needs "
            "`acquire-for`, and is refused without it. Such a container may do the work that the semaphore limits, or "
            "may wait for other pods, from which it would then keep a permit.\n\n"
            'With `sidecar: "false"` or `early-release: ready`, the locks always cover the init containers. Such a '
            "pod needs no `acquire-for`, and is refused if it names a container there."
        ),
        "migrate",
    )
    ACQUIRE_NAMESPACE = (
        "acquire-namespace",
        "the name of a namespace",
        (
            "Takes all of the pod's locks and permits from another namespace, including those that you request "
            "through the local API. That namespace must be [shared with the pod's "
            "namespace](semaphore.md#sharing-between-namespaces). The pod still waits and arrives in its own "
            "namespace."
        ),
        "warehouse",
    )
    PERMITS = (
        "permits",
        "a whole number from 1",
        (
            "How many permits the pod takes of each semaphore in `acquire-semaphore`. The default is 1. A number "
            "after a name, as in `warehouse=2`, takes precedence."
        ),
        "2",
    )
    TTL = (
        "ttl",
        "a duration, at least 15s",
        (
            "Lets other pods take over the pod's locks and permits when its sidecar has not renewed them for this "
            "time, as after the loss of its node. If that node is only cut off, the pod "
            "[works on beside the next holder](expiry.md#take-over-by-expiry). Without this annotation, a pod keeps "
            "its locks until it has stopped. The sidecar renews three times in each TTL."
        ),
        "30s",
    )
    ACQUIRE_TIMEOUT = (
        "acquire-timeout",
        "a duration",
        (
            "Limits how long the pod waits for its locks and permits. By default, there is no limit. A pod with "
            "`restartPolicy: Never` fails when it times out (exit code 3), and any other pod queues again. With "
            "`0`, the pod tries once, and is denied (exit code 4) if it would have to wait.\n\n"
            "`acquire-timeout` never fails a pod that waits unscheduled, not even a CronJob's pod. Such a pod gets "
            "an Event and keeps waiting."
        ),
        "10m",
    )
    SCHEDULE_TIMEOUT = (
        "schedule-timeout",
        "a duration",
        (
            "With `wait-mode: schedule`, a pod gets its permits before it has a node. If the pod finds no node "
            "within `schedule-timeout` (10 minutes by default), the permits go to others, and the pod queues again "
            'once it has a node. A pod with `sidecar: "false"` is deleted instead, if others are waiting. '
            "Its Job [can ignore that failure](without-a-sidecar.md#jobs-that-wait-for-a-node). "
            "The timeout also applies if the API server refuses to remove the pod's scheduling gate."
        ),
        "30m",
    )
    START_TIMEOUT = (
        "start-timeout",
        "a duration",
        (
            "Keeps a pod that cannot start from blocking others, as when its image cannot be pulled or an init "
            "container keeps crashing. After `start-timeout` (one minute by default), Konductor deletes the pod "
            "as soon as others need its permits. The pod's Job counts that as a failure.\n\n"
            "`start-timeout` counts only time without progress. A slow image pull, a running init container and a "
            "running hook all count as progress. A `postStart` hook that runs after a crash of its container is not "
            "seen, because the kubelet still reports the crash. With `early-release: ready`, an app container that "
            "[crashes before the pod is ready](tasks/start-replicas-in-turn.md#when-a-pod-does-not-become-ready) also "
            "starts the timeout, but the pod is not deleted while an unready app container or an ordinary init "
            "container runs.\n\n"
            "With `wait-mode: schedule`, a pod that gets no volumes or network within `start-timeout` returns its "
            "permits, and queues again when it starts. On a node that is not ready, the pod returns its permits at "
            'once. A pod with `sidecar: "false"` cannot return permits, and is deleted if others need them.'
        ),
        "10m",
    )
    PRIORITY = (
        "priority",
        "a whole number from -1000 to 1000",
        (
            "A pod with a higher priority moves ahead in the queue for a lock or permit. The default is 0. The pod "
            "does not pass anyone who has waited longer than the resource's [`maxBypass`](mutex.md#fields), which "
            "is one minute by default."
        ),
        "10",
    )
    ARRIVE_BARRIER = (
        "arrive-barrier",
        "names, several with commas",
        (
            "When the pod has succeeded, it *arrives* at this [barrier](barrier.md): the pod counts towards the "
            "number of completions that opens the barrier."
        ),
        "extract-complete",
    )
    DONE_WAITGROUP = (
        "done-waitgroup",
        "names, several with commas",
        (
            "When the pod has succeeded, Konductor marks one task of this [wait group](waitgroup.md) as done. The "
            "task's name is the pod's [arrival ID](#arrival-id), such as the name of its Job."
        ),
        "partitions",
    )
    ARRIVE_ON = (
        "arrive-on",
        "`success` (default), `completion` or `start`",
        (
            "Chooses when a barrier counts the pod as arrived. With `success`, the pod arrives when it has "
            "succeeded. With `completion`, the pod also arrives when it has failed and its Job has no retries "
            "left.\n\n"
            "With `start`, the pod arrives just before your containers start. If the pod also waits for the same "
            "barrier, it arrives before that wait, so that a group of workers can start together."
        ),
        "completion",
    )
    MAIN_CONTAINER = (
        "main-container",
        "names of containers, several with commas",
        (
            "Names the containers that decide whether the pod has succeeded. By default, all containers do. Once "
            "the named containers have succeeded, the pod arrives at its barriers, even if a proxy or another "
            "sidecar keeps running, fails, or is deleted with the pod. A container that was stopped, as by an "
            "eviction, does not count as a success. The annotation does not apply to `wait-for` or to a gate, for "
            "which a Job is complete only when all containers of its pods have ended."
        ),
        "base",
    )
    ARRIVAL_ID = (
        "arrival-id",
        "text of up to 253 bytes, also with variables",
        (
            "Barriers and wait groups count all pods with the same arrival ID as one, so that a retry does not "
            "count twice. A Job's pods [get an ID automatically](arrivals.md). Set the ID yourself for pods "
            "without a Job, such as the tasks of Airflow and Argo Workflows."
        ),
        "$(label:dag_id)/$(label:task_id)",
    )
    LAST_TRY = (
        "last-try",
        "`true` (default) or `false`",
        (
            "Set this to `false` if a tool such as Airflow will retry the work when this pod or its Job fails. "
            "Give all tries the same `arrival-id`.\n\n"
            'Konductor reports the failure of a pod with `last-try: "false"`, but waits for the next try. The '
            "failure does not trigger `onFailure: Fail` or `arrive-on: completion`, and koncli does not tell you to "
            "rerun the Job."
        ),
        "false",
    )
    RUN = (
        "run",
        "text of up to 253 bytes, also with variables",
        (
            "Names the pipeline run that the pod belongs to, such as a date or the ID of a CI pipeline. With `run: "
            "monday`, a pod that names the [keyed](keys.md#runs) barrier `extracted` uses `extracted/monday`. The "
            "same applies to keyed gates, wait groups and Once resources, also when you use koncli or the library "
            "in the pod.\n\n"
            "A pod with `run: monday` and `wait-for: job/import` does not accept a Job `import` that belongs to "
            "another run."
        ),
        "$(scheduled:%Y-%m-%d)",
    )
    ON_LOST = (
        "on-lost",
        "`delete-pod` (default), `signal` or `continue`",
        (
            "Chooses what happens when a running pod [loses a lock](expiry.md#a-pod-can-outlive-its-lock) or permit, "
            "as by `force-release`. With `delete-pod`, the controller stops the pod: a Job's pod fails and keeps its "
            "log, and any other pod is deleted. With `continue`, Konductor only reports the loss. The webhook writes "
            "the default into each new pod that has an `acquire-*` annotation. A pod that locks only through the "
            "[local API](local-api.md#checking-that-you-still-have-a-lock) continues by default.\n\n"
            "With `signal`, the sidecar sends SIGTERM to the pod's processes, also when it has not reached Redis for "
            "a whole TTL. For that, all containers need the same explicit `runAsUser`, other than root. The "
            "controller also stops the pod if Kubernetes would restart its containers, or if the sidecar is down.\n\n"
            "If the pod's node is cut off from the cluster, only `signal` stops your app."
        ),
        "signal",
    )
    EARLY_RELEASE = (
        "early-release",
        "`ready`, `true`, `main-container` or `false` (default)",
        (
            "With `ready`, the pod waits unscheduled, and holds its locks only until it is ready for the first time, "
            'so that [replicas start in turn](tasks/start-replicas-in-turn.md). `ready` implies `sidecar: "false"`.'
            "\n\n"
            "With `true`, the pod releases its locks as soon as all containers under `spec.containers` have "
            "exited, which is about a second earlier than usual. Your native sidecars then keep running without "
            "the locks.\n\n"
            "With `early-release: main-container`, the pod releases its locks as soon as the containers in the "
            "annotation [`main-container`](#main-container) have exited. All other containers keep running without "
            "the locks.\n\n"
            "`true` and `main-container` need `restartPolicy: Never`, and make the pod's containers share one process "
            "namespace. If a container exits within 50 ms of its start, Konductor may miss the exit, and releases "
            "the locks at the usual time."
        ),
        "true",
    )
    API = (
        "api",
        "`true` or `false` (default)",
        (
            "With `true`, your containers can use Konductor over HTTP, through the [local API](local-api.md). The "
            "sidecar listens on a Unix socket. Unless the pod uses the host's network, the sidecar also listens on "
            "the loopback address."
        ),
        "true",
    )
    HOLDER = (
        "holder",
        "text of up to 253 bytes, with `$(POD_NAME)`, `$(POD_UID)` and `$(NODE_NAME)` as variables",
        (
            "The name under which the pod holds its locks. The default is the pod's name. Pods with the same "
            "holder name [share one lock](holds.md#shared-holders) and one place in the queue. The lock is "
            "released when the last of those pods has ended."
        ),
        "nightly-$(NODE_NAME)",
    )
    HOLD_UNTIL = (
        "hold-until",
        "`job`, or `barrier/name`",
        (
            "Keeps the pod's locks [after the pod has ended](holds.md). With `job`, all pods of a Job share the "
            "locks until the Job completes, fails, is suspended or is deleted.\n\n"
            "With `barrier/tested`, all pods that have this value and the same `run` share the locks until the "
            "barrier `tested` opens or fails. That barrier needs a `timeout`. With either value, the locks are not "
            "released while one of the pods still runs."
        ),
        "barrier/tested",
    )
    INIT_FIRST = (
        "init-first",
        "names of init containers, several with commas",
        (
            "Names your init containers that must run before Konductor's, for example because they set up the "
            "network. You do not need to list the init containers of a service mesh."
        ),
        "vpn, vpn-routes",
    )
    CONNECT = (
        "connect",
        "names of containers, several with commas; `*` or `none`",
        (
            "Names your containers that get the connection to Redis, which `koncli` and the library need. By "
            "default, only containers whose image, command, arguments or variables name koncli or Konductor get the "
            "connection. So name a container here if it runs `./run.sh` or `python app.py`, or calls koncli only in a "
            "probe or hook. [Who gets the password](security.md#who-gets-the-password) has the exceptions."
        ),
        "load, report",
    )
    IMAGE = (
        "image",
        "an image",
        (
            "The image of the containers that Konductor adds, such as a mirror of `konductor-slim`. It must be of the "
            "webhook's release, or of the release before it."
        ),
        "registry.example/konductor-slim:1.0",
    )
    IMAGE_PULL_POLICY = (
        "image-pull-policy",
        "`Always`, `IfNotPresent` or `Never`",
        "The `imagePullPolicy` of the containers that Konductor adds.",
        "IfNotPresent",
    )
    RESOURCES = (
        "resources",
        "`cpu=`, `memory=` or `ephemeral-storage=`, each with a request or `request:limit`, several with commas",
        (
            "Sets the requests and limits of each container that Konductor adds. `cpu=10m:200m` requests 10m with "
            "a limit of 200m. A single amount, as in `memory=64Mi`, is both the request and the limit.\n\n"
            "In a Guaranteed pod, Konductor raises the added containers' CPU and memory requests to their limits, "
            "and has a [lower default for CPU](how-injection-works.md#other-changes-to-the-pod). "
            "In any pod, Konductor raises a memory limit below 48Mi to 48Mi, with a warning."
        ),
        "cpu=10m:200m, memory=64Mi",
    )
    INJECT = (
        "inject",
        "`true` (default) or `false`",
        "With `false` Konductor ignores the pod and all its other annotations.",
        "false",
    )
    STATUS = (
        "status",
        "written by Konductor",
        (
            "The webhook writes a summary of what it has added to the pod into this annotation. The value is only "
            "for your information."
        ),
        "waits for barrier/extract-complete",
    )


RESEMBLING: Final = r"(?i)^[^/]*(kon|ndu|uct|ukt)[^/]*[./]|^(wait|acquire|arrive|done)-"
"""Matches misspelt names of Konductor, and few others. It works in Python and in CEL."""


def resembled(name: str) -> Annotation | None:
    """Return the annotation that a name with a misspelt or missing domain probably means: `konduktor.io/ttl`.

    Return None for names that have Konductor's prefix, and for unrelated ones.
    """
    if name.startswith(PREFIX) or not re.search(RESEMBLING, name):
        return None
    domain, _, word = name.lower().replace("_", "-").rpartition("/" if "/" in name else ".")
    if domain and not any(did_you_mean(label, [GROUP.partition(".")[0]], 0.65) for label in domain.split(".")):
        return None
    annotations = {annotation.word: annotation for annotation in Annotation}
    meant = did_you_mean(word, annotations, 0.8 if domain else 1.0)
    return None if meant is None else annotations[meant]


WAITS: Final = {
    Kind.BARRIER: Annotation.WAIT_BARRIER,
    Kind.GATE: Annotation.WAIT_GATE,
    Kind.WAITGROUP: Annotation.WAIT_WAITGROUP,
    Kind.ONCE: Annotation.WAIT_ONCE,
}
"""The annotations that wait, by kind."""

ACQUIRES: Final = {
    Kind.SEMAPHORE: Annotation.ACQUIRE_SEMAPHORE,
    Kind.LEASE: Annotation.ACQUIRE_LEASE,
    Kind.MUTEX: Annotation.ACQUIRE_MUTEX,
    Kind.RWMUTEX: Annotation.ACQUIRE_RWMUTEX,
}
"""The annotations that acquire, by kind."""

ARRIVES: Final = {Kind.BARRIER: Annotation.ARRIVE_BARRIER, Kind.WAITGROUP: Annotation.DONE_WAITGROUP}
"""The annotations that arrive or are done, by kind."""

ACQUIRER: Final = "konductor-acquire"
"""The name of the init container that acquires the leases of a pod."""

KEEPER: Final = "konductor-keeper"
"""The name of the sidecar that renews the leases of a pod."""

RELEASER: Final = "konductor-release"
"""The name of the init container after which a pod runs without its leases."""

INIT_DONE: Final = "konductor-init-done"
"""The name of the init container that follows the covered init containers if the pod keeps its leases for the app."""

SCHEDULING_GATE: Final = f"{PREFIX}wait"
"""The scheduling gate of a pod that waits unscheduled."""

ENABLED_LABEL: Final = f"{PREFIX}enabled"
"""Label of a namespace: `true` gives all its pods the connection, `false` disables Konductor in it."""

WORK: Final = f"arrival.{GROUP}/work"
"""Annotation by the webhook: the name that all attempts at a pod's work share."""

POOL: Final = f"arrival.{GROUP}/pool"
"""Annotation by the webhook, of the pods of a Job that has several completions and no index."""

DONE_INDEXES: Final = f"arrival.{GROUP}/done-indexes"
"""Annotation by `koncli rerun`: the indexes of a Job that an earlier attempt has completed, such as `0,2-4`."""

STOPPED: Final = f"arrival.{GROUP}/stopped"
"""Annotation by the controller, of a pod that it stops for `on-lost`, `onConflict` or `maxHold`."""

SUPERSEDED: Final = "Superseded"
"""The value of the annotation `STOPPED` for `onConflict`."""

MAX_HOLD_EXCEEDED: Final = "MaxHoldExceeded"
"""The value of the annotation `STOPPED` for `maxHold`."""

SIDECAR_DROPPED: Final = f"webhook.{PREFIX}sidecar-dropped"
"""Annotation of a pod whose `sidecar: "false"` the webhook has written, and not the pod's author."""

COORDINATED_LABEL: Final = f"{PREFIX}coordinated"
"""Label of the pods that the webhook has changed. The controller watches the pods that have it, whatever its value."""

QUOTA_LABEL: Final = f"{PREFIX}redis-quota"
"""Label of a namespace: `none` exempts it from the quotas in Redis."""

MIRROR_LABEL: Final = f"{PREFIX}mirror"
"""Label of a custom resource: `true` for mirrors, which show an object that koncli or the library created."""

CONNECTION_SECRET: Final = "konductor-connection"  # noqa: S105 - its name
"""The Secret in each namespace with the connection to Redis."""

ROTATE: Final = f"{PREFIX}rotate-password"
"""Annotation of the connection Secret: create a new password. Its value says how long the present one stays valid."""

CLEAR: Final = f"{PREFIX}clear-redis"
"""Annotation of the connection Secret: `true` deletes everything that the namespace has in Redis."""

FORMER_UNTIL: Final = f"{PREFIX}former-password-until"
"""Annotation of the connection Secret: when the passwords before the present one end, in RFC 3339."""

GUESTS: Final = f"{PREFIX}guests"
"""Annotation of the connection Secret: the namespaces that have access to this one, also those whose holders still
finish."""

TLS_SINCE: Final = f"{PREFIX}tls-since"
"""Annotation of the connection Secret: when its URL changed to TLS, in RFC 3339, while pods from before still run."""

TRUE: Final = ("true", "True", "TRUE")
FALSE: Final = ("false", "False", "FALSE")
"""The spellings of a switch in a label, which selectors compare exactly."""

SYSTEM_NAMESPACE: Final = "konductor-system"
"""The default namespace of Konductor's own pods."""

REDIS_SERVICE: Final = "konductor-redis"
"""The Service of the Redis that comes with Konductor."""

REDIS_CERTIFICATE: Final = "konductor-redis-tls"
"""The Secret with the certificate that the controller makes for the Redis that comes with Konductor."""

CONTROLLER: Final = "konductor-controller"
"""The controller's Deployment, ServiceAccount and Lease, and its name as a field manager."""

WEBHOOK: Final = "konductor-webhook"
"""The webhook's Deployment, ServiceAccount, Service, Secret and configurations."""

CONNECTION_DIRECTORY: Final = "/var/run/konductor-connection"
"""Mount path of the Secret with the connection, in containers that have it."""

RUN_DIRECTORY: Final = "/var/run/konductor"
"""Mount path of the volume that the containers of a pod share."""
