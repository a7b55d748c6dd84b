"""The values that scenarios combine. A new feature of pods is a new value here.

Each value sets some `Traits`. The first value of a dimension is its default.
"""

from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING, Final

from tests.e2e.scenarios import events, outages

if TYPE_CHECKING:
    from collections.abc import Callable

WRITE: Final = 1000
"""What a writer takes of a read-write lock, of which a reader takes 1."""


@dataclass
class Traits:
    """What the values of a scenario add up to. Dictionaries are merged, and numbers of `retries` added."""

    annotations: dict = field(default_factory=dict)
    """Of all pods, without `konductor.io/`."""
    pod_spec: dict = field(default_factory=dict)
    job_spec: dict = field(default_factory=dict)
    deploy_spec: dict = field(default_factory=dict)
    """Of the Job `deploy` alone."""
    barrier_spec: dict = field(default_factory=dict)
    lock_kind: str = "Mutex"
    lock_spec: dict = field(default_factory=dict)
    changed_spec: dict = field(default_factory=lambda: {"ttl": "3m"})
    amounts: tuple = ("", "", "", "")
    """What the runs v1 to v4 ask for."""
    older: tuple = ()
    newer: tuple = ("v3",)
    without_sidecar: tuple = ()
    """The runs whose pods have `sidecar: "false"`. They leave out the annotations that need a container."""
    works_in_init: bool = False
    """The recorded app is the init container `work`, and the container `main` exits at once."""
    failures: float = 0
    """How often the app of the chosen step fails."""
    retries: int = 0
    """What that step needs to get over what is planted."""
    retries_of_others: int = 0
    """What the other steps need, if the event hits all holders of the lock."""
    on_term: int | None = 143
    """The exit code on TERM. With None, the app works on until all else has reacted."""
    is_healthy: bool = True
    before: Callable | None = None
    during: Callable | None = None
    after: Callable | None = None
    """Events: before the first run, while the chosen step works, and when all runs have ended."""
    outage: Callable | None = None


class Value:
    """`needs` has the only values of other dimensions that go with it. `weight` counts where chance decides."""

    def __init__(self, *, needs=None, weight=1, **traits):
        Traits(**traits)  # refuses a misspelt name
        self.needs, self.weight, self.traits = needs or {}, weight, traits


_JOBS: Final = {"work": ["one-pod", "parallel", "indexed"]}
_TWO_PODS: Final = {"completions": 2, "parallelism": 2}
_ENDS_AT_7: Final = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [7]}}]}
_AWAITS_JOB: Final = _JOBS | {"behind": ["wait-for", "selector"], "last-try": ["unsaid"], "arrive-on": ["success"]}
_IN_ORDER: Final = {"behind": ["barrier", "gate"]}
_APP_STARTS: Final = {"app": ["succeeds", "fails-once", "fails", "hangs"]}
_PLAIN_RELEASE: Final = {"hold": ["none"], "early-release": ["no"]}
_RUN_HAS_SIDECAR: Final = {"sidecar": ["all", "not-in-rivals"]}
_EXCLUSIVE: Final = ["Queue", "Skip", "KeepNewest", "Replace", "rwmutex"]
# With `signal`, a pod has asked to be stopped when it cannot renew.
_OUTLASTS_SILENCE: Final = _RUN_HAS_SIDECAR | _APP_STARTS | {"on-lost": ["delete-pod", "continue"]}
_HAS_SLOTS: Final = {"lock": ["slots"], "keyed": ["no"], "acquire-for": ["unset", "init", "all"]}
_KEEPS_RETRYING: Final = {
    "work": ["tool"],
    "restart": ["Never"],
    "hold": ["none", "barrier"],
    # A deleted task would announce a try that never comes, for which `explain` has no repair.
    "event": ["none", "eviction", "job-replaced", "run-repeated", "paused", "lease-lost", "barrier-failed"],
}
# Holds, `onConflict`, `start-timeout` and the other settings of acquires are for annotations.
_LOCKS_ITSELF: Final = {
    **_RUN_HAS_SIDECAR,
    **_PLAIN_RELEASE,
    **_APP_STARTS,
    "lock": ["Queue", "semaphore", "slots", "rwmutex"],
    "several": ["no"],
    "acquire-for": ["unset"],
    "arrive-on": ["success", "completion"],
    "room": ["enough"],
}

TABLE: Final = {
    # ---- work
    "work": {
        "one-pod": Value(weight=2),
        "parallel": Value(deploy_spec=_TWO_PODS),
        "indexed": Value(deploy_spec=_TWO_PODS | {"completionMode": "Indexed"}),
        "tool": Value(),  # pods without a Job, which a tool such as Airflow retries and deletes
    },
    "created": {"together": Value(), "in-turn": Value()},
    "restart": {
        "Never": Value(weight=2),
        "FailJob": Value(job_spec={"podFailurePolicy": _ENDS_AT_7}, needs=_JOBS, weight=2),
        "OnFailure": Value(pod_spec={"restartPolicy": "OnFailure"}, retries=1, needs=_JOBS),
    },
    "rivals": {
        "newer": Value(weight=2),
        "two-newer": Value(newer=("v3", "v4")),
        "older-and-newer": Value(older=("v1",)),
    },
    # ---- objects
    "lock": {
        "Queue": Value(),
        # An older rival would leave nothing of the run to try.
        "Skip": Value(lock_spec={"onConflict": "Skip"}, needs={"rivals": ["newer", "two-newer"]}),
        "KeepNewest": Value(lock_spec={"onConflict": "KeepNewest"}),
        "Replace": Value(lock_spec={"onConflict": "Replace"}),
        "semaphore": Value(
            lock_kind="Semaphore", lock_spec={"permits": 2}, changed_spec={"permits": 3}, amounts=("1", "1", "2", "1")
        ),
        "slots": Value(
            lock_kind="Semaphore",
            lock_spec={"slots": ["a", "b"]},
            changed_spec={"slots": ["b", "c"]},
            amounts=("1", "1", "2", "1"),
            needs={"keyed": ["no"]},
        ),
        "rwmutex": Value(lock_kind="RWMutex", amounts=("read", "write", "read", "read")),
    },
    "keyed": {"no": Value(), "yes": Value(lock_spec={"keyed": True})},
    "shared": {"no": Value(weight=2), "yes": Value()},
    "several": {"no": Value(weight=2), "yes": Value()},  # all steps but `deploy` also lock mutex/schema
    "behind": {  # how `test` waits for `deploy`
        "barrier": Value(),
        "gate": Value(),
        "wait-for": Value(needs=_JOBS | {"last-try": ["unsaid"]}),
        "selector": Value(needs=_JOBS | {"last-try": ["unsaid"]}),
        "nothing": Value(),
    },
    "on-failure": {"Wait": Value(), "Fail": Value(barrier_spec={"onFailure": "Fail"})},
    # ---- annotations
    "sidecar": {
        "all": Value(weight=8),
        "not-in-run": Value(
            without_sidecar=("v2",),
            needs={
                "hold": ["none"],
                "early-release": ["no", "ready", "koncli"],
                "arrive-on": ["success", "completion"],
                "on-lost": ["continue", "delete-pod"],
            },
        ),
        "not-in-rivals": Value(without_sidecar=("v1", "v3", "v4")),
    },
    "locked-by": {  # how the run v2 locks
        "annotation": Value(weight=8),
        "api": Value(needs=_LOCKS_ITSELF),
        "script": Value(needs=_LOCKS_ITSELF),
    },
    "acquire-for": {
        "unset": Value(weight=12),
        "init": Value(annotations={"acquire-for": "work"}, works_in_init=True, needs=_RUN_HAS_SIDECAR | _PLAIN_RELEASE),
        "default": Value(works_in_init=True, needs=_RUN_HAS_SIDECAR | {"lock": _EXCLUSIVE}, weight=2),
        "all": Value(annotations={"acquire-for": "*"}, works_in_init=True, needs=_RUN_HAS_SIDECAR),
    },
    "wait-mode": {"init": Value(), "schedule": Value(annotations={"wait-mode": "schedule", "schedule-timeout": "15s"})},
    "hold": {"none": Value(weight=2), "job": Value(needs=_JOBS, weight=2), "barrier": Value(weight=3)},
    "early-release": {
        "no": Value(weight=3),
        "yes": Value(annotations={"early-release": "true"}, needs={"restart": ["Never", "FailJob"]}),
        "main-container": Value(
            annotations={"early-release": "main-container", "main-container": "main"},
            needs={"restart": ["Never", "FailJob"]},
        ),
        # Only the pods without a sidecar get it. An app in an init container cannot have a readiness probe.
        "ready": Value(needs={"sidecar": ["not-in-run", "not-in-rivals"], "acquire-for": ["unset"]}, weight=3),
        # No annotation: the apps of all pods release with koncli, and then become ready.
        "koncli": Value(needs={"hold": ["none"], "acquire-for": ["unset"]}, weight=3),
    },
    "last-try": {"unsaid": Value(weight=3), "said": Value(needs=_KEEPS_RETRYING)},  # by the tool, on each pod
    "arrive-on": {"success": Value(weight=3), "completion": Value(needs=_IN_ORDER), "start": Value(needs=_IN_ORDER)},
    "on-lost": {
        "delete-pod": Value(),
        "signal": Value(annotations={"on-lost": "signal"}),
        "continue": Value(annotations={"on-lost": "continue"}),
    },
    # ---- the app
    "step": {"deploy": Value(), "test": Value()},  # the step that has this app, and that the event hits
    "app": {
        "succeeds": Value(),
        "fails-once": Value(failures=1, retries=1),
        "fails": Value(failures=inf, is_healthy=False),
        "hangs": Value(retries=1, is_healthy=False),
        "no-image": Value(is_healthy=False),
    },
    "on-term": {"exits-143": Value(), "lingers": Value(on_term=None, weight=2), "exits-0": Value(on_term=0, weight=2)},
    # ---- events
    "event": {
        "none": Value(),
        "eviction": Value(during=events.evict, retries=1),
        "suspend": Value(during=events.suspend_and_resume, needs=_JOBS),
        "job-deleted": Value(during=events.delete_step, is_healthy=False),
        "run-deleted": Value(during=events.delete_run, is_healthy=False),
        "job-replaced": Value(during=events.replace_step),
        "run-repeated": Value(after=events.repeat_run),
        "job-expired": Value(after=events.expire_awaited_job, needs=_AWAITS_JOB | {"hold": ["none", "job"]}),
        "paused-first": Value(before=events.pause),
        "paused": Value(during=events.pause),
        "slot-paused": Value(during=events.pause_slot, needs=_HAS_SLOTS),
        "max-hold": Value(
            during=events.exceed_max_hold,
            retries=1,
            retries_of_others=1,
            is_healthy=False,
            needs=_APP_STARTS | {"locked-by": ["annotation"]},
        ),
        "spec-changed": Value(during=events.change_spec),
        "lock-replaced": Value(during=events.replace_lock),
        "lease-lost": Value(during=events.revoke_lease, retries=1, is_healthy=False),
        "holder-cut-off": Value(during=events.cut_off_holder, needs=_OUTLASTS_SILENCE),
        "node-cut-off": Value(
            during=events.cut_off_node, retries=1, needs=_OUTLASTS_SILENCE | {"on-term": ["lingers"]}
        ),
        "barrier-failed": Value(during=events.fail_barrier, is_healthy=False),
    },
    "room": {"enough": Value(weight=3), "full-node": Value(), "quota": Value()},  # for one pod of the step or a rival
    "outage": {
        "none": Value(weight=3),
        "new-leader": Value(outage=outages.replace_leader),
        "redis-restart": Value(outage=outages.restart_redis),
        "data-loss": Value(outage=outages.lose_data),
    },
}
