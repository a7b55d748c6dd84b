"""Reads Jobs and runs them in a local run. It starts, counts and replaces their pods as the Job controller does."""

import time
from collections import Counter
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING, Final

from koncli.local.pods.pod import FAILED, STOPPED, SUCCEEDED, back_off_ms
from koncli.local.pods.podspec import ExitCodes, PodSpec, read_exit_codes, read_pod
from koncli.local.workloads.blame import pod_to_blame
from koncli.local.workloads.owners import PodOwner, pod_name
from konductor_core.values.durations import to_text

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Coroutine, Iterator, Mapping
    from typing import Any

    from koncli.local.fields import Fields
    from koncli.local.pods.pod import Pod
    from konductor_core.pods.dated_runs import DatedRun

COMPLETE: Final = "Complete"

_SILENTLY_IGNORED: Final = ("manualSelector", "podReplacementPolicy", "selector", "template", "ttlSecondsAfterFinished")
_DEFAULT_BACKOFF_LIMIT: Final = 6
_UNLIMITED: Final = 2**31 - 1
"""Kubernetes' default for `backoffLimit` in a Job with `backoffLimitPerIndex`."""


@dataclass(frozen=True, slots=True)
class FailureRule:
    """One rule of a `podFailurePolicy`."""

    action: str
    codes: ExitCodes
    container: str = ""
    """The container whose exit code counts. Empty for any container."""

    def applies(self, exits: Mapping[str, int]) -> bool:
        """Return whether a failed pod meets the rule. `exits` has its exit codes by container."""
        return any(self.codes.match(code) for name, code in exits.items() if self.container in ("", name))


@dataclass(frozen=True, slots=True)
class SuccessRule:
    """One rule of a `successPolicy`."""

    indexes: frozenset[int] | None
    """The `succeededIndexes`: the indexes that count. None if all count."""
    count: int | None
    """The `succeededCount`: how many of them must succeed. None if all of them must."""

    def applies(self, succeeded: set[int]) -> bool:
        """Return whether these indexes are enough."""
        counted = succeeded if self.indexes is None else succeeded & self.indexes
        needed = len(self.indexes or ()) if self.count is None else self.count
        return len(counted) >= needed


@dataclass(frozen=True, slots=True)
class JobSpec:
    """What a local run reads from the manifest of a Job."""

    name: str
    uid: str
    pod: PodSpec
    completions: int | None
    """None for a work queue, which is complete once a pod has succeeded and no pod is left."""
    parallelism: int
    backoff_limit: int
    deadline_ms: int | None
    """The `activeDeadlineSeconds`, counted from the Job's start."""
    indexed: bool
    index_limit: int | None = None
    """The `backoffLimitPerIndex`. None means no limit."""
    max_failed: int | None = None
    """The `maxFailedIndexes`. None means no limit."""
    failure_rules: tuple[FailureRule, ...] = ()
    success_rules: tuple[SuccessRule, ...] = ()
    annotations: Mapping[str, str] = field(default_factory=dict)
    """The annotations of the pod template, before their variables are replaced."""
    labels: Mapping[str, str] = field(default_factory=dict)
    """The labels of the Job itself."""
    cron_job: str = ""
    """The name of the Job's CronJob. Empty if it has none."""
    scheduled: str = ""
    """The annotation with the time for which a CronJob has scheduled the Job."""
    dated_run: DatedRun | None = None
    """The run of the Job's CronJob, if that run never recurs."""
    pod_at: Callable[[int], PodSpec] | None = None
    """Returns the pod of an index, with that index's values for the variables in the annotations."""


def read_job(document: Fields, template: Fields, name: str, uid: str) -> JobSpec:
    """Parse a Job document. `template` is its pod template, into which Konductor's containers are injected already."""
    spec = document.child("spec")
    document.metadata()
    parallelism = spec.whole("parallelism")
    completions = spec.whole("completions")
    backoff_limit = spec.whole("backoffLimit")
    index_limit = spec.whole("backoffLimitPerIndex")
    deadline_s = spec.whole("activeDeadlineSeconds", minimum=1)
    indexed = spec.one_of("completionMode", ("NonIndexed", "Indexed")) == "Indexed"
    if parallelism == 0:
        spec.refuse("parallelism", "0 pauses a Job: it would never start")
    if indexed and completions is None:
        spec.refuse("completions", "an Indexed Job needs it")
    if completions is None and parallelism is None:
        completions = 1
    for indexed_only_field in ("backoffLimitPerIndex", "successPolicy"):
        if indexed_only_field in spec and not indexed:
            spec.refuse(indexed_only_field, "needs completionMode: Indexed")
    if backoff_limit is None:
        backoff_limit = _DEFAULT_BACKOFF_LIMIT if index_limit is None else _UNLIMITED
    # "" marks that there is no default: the API server refuses a Job without restartPolicy.
    pod = read_pod(template, ("", "Never", "OnFailure"))
    job = JobSpec(
        name=name,
        uid=uid,
        pod=pod,
        completions=completions,
        parallelism=1 if parallelism is None else parallelism,
        backoff_limit=backoff_limit,
        deadline_ms=None if deadline_s is None else deadline_s * 1000,
        indexed=indexed,
        index_limit=index_limit,
        max_failed=spec.whole("maxFailedIndexes"),
        failure_rules=tuple(_read_failure_rules(spec, pod)),
        success_rules=tuple(_read_success_rules(spec)),
    )
    spec.ignore("suspend", "managedBy")  # a queue such as Kueue would resume the Job; none runs here
    spec.ignore(*_SILENTLY_IGNORED, note=False)
    spec.done()
    return job


def _read_failure_rules(spec: Fields, pod: PodSpec) -> Iterator[FailureRule]:
    """Yield the rules about exit codes. Those about conditions never apply: no pod is disrupted here."""
    policy = spec.child("podFailurePolicy")
    if "podFailurePolicy" in spec and pod.restart_policy != "Never":
        spec.refuse("podFailurePolicy", "needs restartPolicy: Never")
    for rule in policy.children("rules"):
        action = rule.one_of("action", ("Count", "FailIndex", "FailJob", "Ignore"))
        rule.ignore("onPodConditions", note=False)
        if "onExitCodes" in rule:
            condition = rule.child("onExitCodes")
            yield FailureRule(action, read_exit_codes(condition), condition.text("containerName"))
            condition.done()
        rule.done()
    policy.done()


def _read_success_rules(spec: Fields) -> Iterator[SuccessRule]:
    policy = spec.child("successPolicy")
    for rule in policy.children("rules"):
        given = rule.text("succeededIndexes")
        indexes = None
        if given:
            try:
                indexes = frozenset(_parse_indexes(given))
            except ValueError:
                rule.refuse("succeededIndexes", f"{given!r} is not a list of indexes such as 0,2-4")
        yield SuccessRule(indexes, rule.whole("succeededCount"))
        rule.done()
    policy.done()


def _parse_indexes(text: str) -> Iterator[int]:
    """Yield the indexes of a text such as `0,2-4`. Raises `ValueError`."""
    for part in text.split(","):
        first, _, last = part.partition("-")
        yield from range(int(first), int(last or first) + 1)


@dataclass(slots=True)
class JobProgress:
    """Counts a Job's ended pods as the Job controller does. Indexes are None unless the Job is Indexed."""

    spec: JobSpec
    succeeded: int = 0
    failed: int = 0
    done_indexes: set[int] = field(default_factory=set)
    failed_indexes: set[int] = field(default_factory=set)
    _failures: Counter[int] = field(default_factory=Counter)
    """Failures by index, with `backoffLimitPerIndex`."""
    _first_open: int = 0
    """All indexes below this one have succeeded or failed for good."""
    _reason: str = ""
    """Set once a `FailJob` rule has failed the Job, whatever the counts are."""

    def record(self, *, success: bool, index: int | None = None, exits: Mapping[str, int] | None = None) -> str:
        """Count a pod that has ended. For a failed pod, return a remark such as `failure 2 of 7`.

        `exits` has the pod's exit codes by container.
        """
        if success:
            if index is None or index not in self.done_indexes:
                self.succeeded += 1
            if index is not None:
                self.done_indexes.add(index)
            return ""
        rule = next((rule for rule in self.spec.failure_rules if rule.applies(exits or {})), None)
        action = rule.action if rule else "Count"
        if action == "Ignore":
            return "ignored by podFailurePolicy"
        self.failed += 1
        if action == "FailJob":
            self._reason = "PodFailurePolicy"
        if index is None or self.spec.index_limit is None:
            return f"failure {self.failed} of {self.spec.backoff_limit + 1}"
        self._failures[index] += 1
        if action == "FailIndex" or self._failures[index] > self.spec.index_limit:
            self.failed_indexes.add(index)
        return f"failure {self._failures[index]} of {self.spec.index_limit + 1} of index {index}"

    @property
    def has_matched_fail_job(self) -> bool:
        """True once a `FailJob` rule has failed the Job."""
        return bool(self._reason)

    def failures(self, index: int | None) -> int:
        """Return the number of failures that count for the backoff of an index: its own, or those of the Job."""
        return self.failed if self.spec.index_limit is None or index is None else self._failures[index]

    def wanted(self, active: Collection[int | None], delayed: Collection[int | None] = ()) -> list[int | None]:
        """Return an index for each pod to start now, or a None for each if the Job is not Indexed.

        `active` has the indexes of the running pods, and `delayed` those that are in backoff.
        """
        free_slots = self.spec.parallelism - len(active)
        if self.spec.completions is None:  # a work queue starts no pod after the first success
            return [None] * free_slots if not self.succeeded else []
        if not self.spec.indexed:
            missing = self.spec.completions - self.succeeded - len(active)
            return [None] * max(0, min(free_slots, missing))
        while self._first_open in self.done_indexes or self._first_open in self.failed_indexes:
            self._first_open += 1
        busy = {*active, *delayed}
        startable = (
            index
            for index in range(self._first_open, self.spec.completions)
            if index not in busy and index not in self.done_indexes and index not in self.failed_indexes
        )
        return list(islice(startable, max(0, free_slots)))

    def verdict(self, active: int, restarts: int = 0) -> tuple[str, str] | None:
        """Return the Job's phase (`Complete` or `Failed`) and its reason, or None while it goes on.

        `active` is the number of running pods, and `restarts` the sum of their containers' restarts.
        """
        limit, completions = self.spec.backoff_limit, self.spec.completions
        if self._reason:
            return FAILED, self._reason
        has_too_many_restarts = self._counts_restarts and restarts and restarts >= limit
        if self.failed > limit or has_too_many_restarts:
            return FAILED, "BackoffLimitExceeded"
        if self.spec.max_failed is not None and len(self.failed_indexes) > self.spec.max_failed:
            return FAILED, "MaxFailedIndexesExceeded"
        if any(rule.applies(self.done_indexes) for rule in self.spec.success_rules):
            return COMPLETE, "SuccessPolicy"
        if completions is None:
            return (COMPLETE, "") if self.succeeded and not active else None
        if self.failed_indexes and self.succeeded + len(self.failed_indexes) >= completions:
            return FAILED, "FailedIndexes"
        return (COMPLETE, "") if self.succeeded >= completions else None

    @property
    def _counts_restarts(self) -> bool:
        """True if restarts of containers count against the `backoffLimit`."""
        return self.spec.pod.restart_policy == "OnFailure"


class Job(PodOwner):
    """Runs one Job, until it is Complete, Failed or Stopped."""

    def __init__(
        self,
        spec: JobSpec,
        make_pod: Callable[[str, JobSpec, int | None], Pod],
        run_pod: Callable[[Pod], Coroutine[Any, Any, None]],
        say: Callable[[str], None],
        prefix: str,
    ) -> None:
        """Prepare the Job, without starting it. `make_pod(name, spec, index)` must return a new pod of the Job."""
        super().__init__("job", spec.name, run_pod, say, prefix)
        self.spec = spec
        self._progress = JobProgress(spec)
        self._make_pod = make_pod
        self._backoff_until: dict[int | None, float] = {}
        """For each index, the moment until which no pod is started for it. The key None delays all pods."""
        self._fatal_pod: Pod | None = None
        """The pod that has matched a `FailJob` rule."""

    @property
    def succeeded(self) -> int:
        """The number of pods that have succeeded."""
        return self._progress.succeeded

    @property
    def completed_indexes(self) -> set[int]:
        """The indexes that have succeeded."""
        return self._progress.done_indexes

    @property
    def failed_indexes(self) -> set[int]:
        """The indexes that have failed for good."""
        return self._progress.failed_indexes

    def failed_pod(self) -> Pod | None:
        """Return the pod to blame for the Job's failure."""
        return self._fatal_pod or pod_to_blame(self.pods, self.succeeded, self.completed_indexes, self.failed_indexes)

    async def _manage_pods(self) -> tuple[str, str]:
        """Start and replace pods until the Job has ended, and return its phase and reason."""
        while (verdict := self._verdict()) is None:
            self._start_pods()
            await self._tasks.sleep(*self._backoff_until.values(), self._deadline)
        return verdict

    def _verdict(self) -> tuple[str, str] | None:
        """Count the pods that have ended. Return the Job's phase and reason if it has ended, else None."""
        self._collect()
        if self._stopping:
            return STOPPED, ""
        restarts = sum(pod.restarts for pod in self._tasks.active)
        verdict = self._progress.verdict(len(self._tasks.active), restarts)
        if verdict is None and self._deadline is not None and time.monotonic() >= self._deadline:
            return FAILED, "DeadlineExceeded"
        return verdict

    @property
    def _deadline(self) -> float | None:
        if self.spec.deadline_ms is None or self.started is None:
            return None
        return self.started + self.spec.deadline_ms / 1000

    def _collect(self) -> None:
        """Count the pods that have ended since the last call, and delay the replacement of failed ones."""
        for pod in self._tasks.collect():
            # A pod that was told to end may exit with 0 without having done its work.
            success = pod.phase == SUCCEEDED and not pod.interrupted
            remark = self._progress.record(success=success, index=pod.identity.index, exits=pod.exits())
            self.on_change()
            if self._progress.has_matched_fail_job:
                self._fatal_pod = self._fatal_pod or pod
            if not success and not self._stopping:
                self._back_off(pod, remark)

    def _back_off(self, pod: Pod, remark: str) -> None:
        """Delay the replacement of a failed pod, longer each time, and print a line about it.

        For example: `pod load-x7k2p has failed (container main: exit code 3): failure 2 of 7, another one in 2s`.
        """
        index = pod.identity.index
        delay_ms = back_off_ms(max(1, self._progress.failures(index)))
        # Without `backoffLimitPerIndex`, a failure delays all new pods of the Job.
        delayed_index = None if self.spec.index_limit is None else index
        self._backoff_until[delayed_index] = time.monotonic() + delay_ms / 1000
        verdict = self._progress.verdict(len(self._tasks.active))
        is_replaced = verdict is None and index not in self._progress.failed_indexes
        replacement_remark = f", another one in {to_text(delay_ms)}" if is_replaced else ""
        self._say(f"pod {pod.label} has failed ({pod.why}): {remark}{replacement_remark}")

    def _start_pods(self) -> None:
        delayed = [index for index, moment in self._backoff_until.items() if moment > time.monotonic()]
        if None in delayed:  # the whole Job is in backoff
            return
        for index in self._progress.wanted([pod.identity.index for pod in self._tasks.active], delayed):
            base = self.name if index is None else f"{self.name}-{index}"
            self._tasks.start(self._make_pod(pod_name(base), self.spec, index))
