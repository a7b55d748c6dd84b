"""The output of `koncli local run`: its lines, its timeline, its *outcome* (how it ended), and its JSON.

A line of a container is `[pod container] text`, and a line of the runner itself is `-- text`. The *timeline* comes
last. It has a bar for each pod, which shows how long the pod waited and how long it worked.

On a terminal, `live.py` adds a table below the lines.
"""

import signal
import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, TextIO

from koncli.local.manifests.namespaces import Namespaces
from koncli.local.pods.pod import FAILED, PENDING, SUCCEEDED
from koncli.output.views import view_of
from konductor_core.errors import WaitTimeout
from konductor_core.models import Status
from konductor_core.values.durations import SECOND, to_text
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable

    from koncli.local.pipeline import Failure, LocalCluster
    from koncli.local.pods.pod import ContainerRun, Pod
    from koncli.local.pods.podspec import PodSpec
    from koncli.local.workloads.jobs import Job
    from koncli.local.workloads.replicas import Replicas

# The characters of a bar in the timeline.
WAITING, WORKING = "░", "█"

_MAX_NAME_COLUMNS = 40
_MIN_BAR_COLUMNS = 10
_MAX_BAR_COLUMNS = 60
_TIMES_AND_GAPS_COLUMNS = 24


@dataclass(frozen=True, slots=True)
class Row:
    """One pod of the timeline. Its times are seconds since the start of the run."""

    name: str
    outcome: str
    """`ok`, `stopped`, or why the pod has failed."""
    begin: float
    working: float | None
    """When it stopped waiting and began to work. None if it never did."""
    end: float

    def bar(self, total: float, columns: int) -> str:
        """Return the pod's bar on a scale of `total` seconds in `columns` characters; it has at least one."""
        scale = columns / total if total > 0 else 0.0
        # Convert the times to columns. A pod that has worked gets at least one column of work.
        begin = int(self.begin * scale)
        end = max(round(self.end * scale), begin + 1)
        working = end if self.working is None else min(round(self.working * scale), end - 1)
        working = max(working, begin)
        return (" " * begin + WAITING * (working - begin) + WORKING * (end - working))[:columns]


def rows(pods: list[Pod], origin: float, now: float) -> list[Row]:
    """Return a row for every pod that has started, in the order in which they began to work.

    `origin` is the start of the run. Like `now`, it is in monotonic seconds.
    """
    table = []
    for pod in pods:
        if pod.started is not None:
            working = pod.work_started
            table.append(
                Row(
                    name=pod.label,
                    outcome=_pod_outcome(pod),
                    begin=pod.started - origin,
                    working=None if working is None else working - origin,
                    end=(pod.ended or now) - origin,
                )
            )
    return sorted(table, key=lambda row: (row.end if row.working is None else row.working, row.begin))


def timeline(table: list[Row], width: int) -> list[tuple[str, str, str]]:
    """Return (text, bar, outcome) for each row, fitted to `width` columns. The first entry is the header."""
    if not table:
        return []
    total = max(row.end for row in table)
    name_width = min(max(len(row.name) for row in table), _MAX_NAME_COLUMNS)
    outcome_width = max(len(row.outcome) for row in table)
    free_width = width - name_width - _TIMES_AND_GAPS_COLUMNS - outcome_width
    bar_width = max(_MIN_BAR_COLUMNS, min(_MAX_BAR_COLUMNS, free_width))
    lines = [(f"{'pod':<{name_width}}  {'waited':>7}  {'worked':>7}", f"0s{seconds(total):>{bar_width - 2}}", "")]
    for row in table:
        work_began = row.end if row.working is None else row.working
        waited = seconds(work_began - row.begin)
        worked = seconds(row.end - work_began)
        text = f"{_truncate(row.name, name_width):<{name_width}}  {waited:>7}  {worked:>7}"
        lines.append((text, f"{row.bar(total, bar_width):<{bar_width}}", row.outcome))
    return lines


def seconds(value: float) -> str:
    """Return a duration as `1.4s` or `2m5.3s`."""
    tenths = round(value * 10)
    return f"{tenths / 10:.1f}s" if tenths < 600 else to_text(tenths * SECOND // 10)


def _pod_outcome(pod: Pod) -> str:
    """Return `ok`, `stopped`, or for a failed pod the reason or the exit code of the container that failed it."""
    if pod.phase == SUCCEEDED:
        return "stopped" if pod.stop_mark else "ok"  # Konductor told it to end, and it exited with 0
    if pod.deleted:
        return "stopped"
    failed_container = pod.failure()
    if short_reason := pod.reason.partition(":")[0]:
        return short_reason
    if failed_container is not None and failed_container.exit is not None:
        return f"exit code {failed_container.exit.code}"
    return pod.phase.lower()


def _truncate(text: str, width: int) -> str:
    return text if len(text) <= width else text[: width - 1] + "…"


Objects = Mapping[ObjectRef, Status]
"""The last known status of each object of the run."""

PLAIN_WIDTH = 110
"""The width of the timeline in columns, where the terminal's is not used."""


class LinesView:
    """Prints plain lines to a stream and flushes each. `LiveView` fills in the methods that do nothing here."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self.on_broken: Callable[[], None] = lambda: None
        """Called when the stream cannot be written, as after `| head` has ended."""
        self.broken: OSError | None = None
        """The error of the failed write. Nothing is written after it."""
        self.namespaces = Namespaces()
        self._shown: dict[ObjectRef, tuple[str, str]] = {}
        """What was last printed about each object: its `object_state`."""

    def start(self, pods: Callable[[], list[Pod]], objects: Objects) -> None:
        """Begin to show `pods` and `objects`."""

    def stop(self) -> None:
        """End the display of changes."""

    def tick(self) -> None:
        """Update durations."""

    def changed(self) -> None:
        """Do nothing: a pod's state alone gets no line."""

    def object_changed(self, status: Status) -> None:
        """Print a line if the object's columns have changed: `-- barrier/loaded: Waiting, arrived 3/5, waiting 2`."""
        facts, phase = object_state(status)
        if self._shown.get(status.ref) != (facts, phase):
            self._shown[status.ref] = facts, phase
            self.say(f"{self.namespaces.label(status.ref)}: {phase}, {facts}")

    def lines(self, pod: str, container: str, texts: list[str]) -> None:
        """Print lines of a container."""
        self.write("\n".join(f"[{pod} {container}] {text}" for text in texts))

    def say(self, text: str, *, is_failure: bool = False) -> None:  # noqa: ARG002 - lines have no colour
        """Print one line of the runner."""
        self.write(f"-- {text}")

    def timeline(self, pods: list[Pod], origin: float) -> None:
        """Print a bar for each pod, with its times of waiting and working."""
        self.write("")
        for text, bar, outcome in timeline(rows(pods, origin, time.monotonic()), PLAIN_WIDTH):
            self.write(f"{text}  {bar}  {outcome}".rstrip())

    def write(self, text: str) -> None:
        """Print a line as it is."""
        self.guard(lambda: print(text, file=self._stream, flush=True))

    def guard(self, action: Callable[[], object]) -> None:
        """Call `action`, which writes to the stream, unless the stream is broken. Note an `OSError` in `broken`."""
        if self.broken is None:
            try:
                action()
            except OSError as error:
                self.broken = error
                self.on_broken()


def pod_state(pod: Pod) -> str:
    """Return the pod's state in the words of `kubectl get pods`."""
    if pod.phase == SUCCEEDED:
        return "Completed"
    if pod.phase == FAILED:
        return "DeadlineExceeded" if pod.reason == "DeadlineExceeded" else "Error"
    if pod.stopping:
        return "Terminating"
    if pod.gated:
        return "SchedulingGated"
    if any(run.phase == "backoff" for run in pod.containers.values()):
        return "CrashLoopBackOff"
    if pod.phase == PENDING and pod.spec.init:
        init_states = [pod.containers[container.name] for container in pod.spec.init]
        done = sum(run.has_started.is_set() if run.container.sidecar else run.phase == "ended" for run in init_states)
        return f"Init:{done}/{len(pod.spec.init)}"
    return pod.phase


def object_state(status: Status) -> tuple[str, str]:
    """Return (facts, phase) from the columns of the object's kind: `("arrived 3/5, waiting 2", "Waiting")`."""
    cells = {column.header: column.text(status) for column in view_of(Kind(status.ref.kind)).columns if not column.wide}
    phase = cells.pop("PHASE", "")
    return ", ".join(f"{header.lower()} {text}" for header, text in cells.items()), phase


@dataclass(frozen=True, slots=True)
class Outcome:
    """How a run has ended."""

    code: int
    """The exit code of koncli."""
    text: str
    details: tuple[str, ...] = ()
    """Lines to print after the timeline, such as the last output of a failed container."""
    is_failure: bool = False
    """True if a workload has failed. The text is then red on a terminal."""


UNREAD = Outcome(1, "the output is no longer read")
"""The outcome of a run that was ended because its output could not be written."""


def completed(cluster: LocalCluster, took: float) -> Outcome:
    """Return the outcome of a complete run, with a text such as `complete: 2 jobs, 5 pods in 3.1s`."""
    parts = [_count(len(cluster.jobs), "job")] if cluster.jobs else []
    kinds = Counter(workload.spec.kind.lower() for workload in cluster.replicas)
    parts += [_count(number, kind) for kind, number in kinds.items()]
    parts.append(_count(len(cluster.pods), "pod"))
    return Outcome(0, f"complete: {', '.join(parts)} in {seconds(took)}")


def failed(failure: Failure) -> Outcome:
    """Return the outcome of a failed run, with the last lines of the container that failed.

    Its text is like `FAILED job/load: BackoffLimitExceeded: pod load-x7k2p, container main: exit code 3`.
    """
    text = f"FAILED {failure.what}: {failure.reason}"
    run = failure.pod.failure() if failure.pod is not None else None
    if failure.pod is not None and failure.pod.unmet:
        return Outcome(1, f"{text}: pod {failure.pod.label} waited in vain for {failure.pod.awaited}", is_failure=True)
    if failure.pod is None:
        return Outcome(1, text, is_failure=True)
    stop_mark = failure.pod.stop_mark  # why Konductor has stopped the pod, which the program's exit does not tell
    pod = f"pod {failure.pod.label} ({stop_mark})" if stop_mark else f"pod {failure.pod.label}"
    if run is None:
        return Outcome(1, f"{text}: {pod}" if stop_mark else text, is_failure=True)
    where = f"{pod}, container {run.container.name}"
    details = (f"the last lines of {where}:", *(f"    {line}" for line in run.tail)) if run.tail else ()
    return Outcome(1, f"{text}: {where}: {run.exit}", details, is_failure=True)


def timed_out(timeout_ms: int, unfinished: list[str]) -> Outcome:
    """Return the outcome of a run that was ended by `--timeout`."""
    return Outcome(
        WaitTimeout.exit_code, f"timed out after {to_text(timeout_ms)} with {', '.join(unfinished)} unfinished"
    )


def interrupted(number: int) -> Outcome:
    """Return the outcome of a run that was ended by a signal."""
    return Outcome(128 + number, f"interrupted by {signal.Signals(number).name}")


def document(
    outcome: Outcome, cluster: LocalCluster | None, statuses: Iterable[Status], took: float
) -> dict[str, object]:
    """Return the run for `-o json`: outcome, workloads with their pods, and objects as `status` prints them."""
    jobs = [] if cluster is None else cluster.jobs
    replicas = [] if cluster is None else cluster.replicas
    bare = [] if cluster is None else cluster.bare

    def namespace_field(pod: PodSpec) -> dict[str, str]:
        return {"namespace": pod.namespace} if cluster is not None and cluster.namespaces.are_several else {}

    return {
        "outcome": outcome.text,
        "exitCode": outcome.code,
        "seconds": round(took, 3),
        "jobs": [_job_document(job) | namespace_field(job.spec.pod) for job in jobs],
        "deployments": [_replicas_document(workload) | namespace_field(workload.spec.pod) for workload in replicas],
        "pods": [_pod_document(pod) | namespace_field(pod.spec) for pod in bare],
        "objects": [status.to_dict() for status in statuses],
    }


def _job_document(job: Job) -> dict[str, object]:
    return {
        "name": job.name,
        "phase": job.phase,
        **({"reason": job.reason} if job.reason else {}),
        "pods": [_pod_document(pod) for pod in job.pods],
    }


def _replicas_document(deployment: Replicas) -> dict[str, object]:
    return {
        "kind": deployment.spec.kind,
        "name": deployment.name,
        "replicas": deployment.spec.replicas,
        "available": deployment.available.is_set(),
        **({"reason": deployment.reason} if deployment.reason else {}),
        "pods": [_pod_document(pod) for pod in deployment.pods],
    }


def _pod_document(pod: Pod) -> dict[str, object]:
    return {
        "name": pod.name,
        "phase": pod.phase,
        **({"reason": pod.reason} if pod.reason else {}),
        "containers": [_container_document(run) for run in pod.containers.values()],
    }


def _container_document(run: ContainerRun) -> dict[str, object]:
    worked = None if run.started is None or run.ended is None else round(run.ended - run.started, 3)
    fields = {
        "name": run.container.name,
        "exitCode": None if run.exit is None else run.exit.code,
        "restarts": run.restarts,
        "seconds": worked,
    }
    return {key: value for key, value in fields.items() if value is not None}


def _count(number: int, what: str) -> str:
    return f"{number} {what}{'' if number == 1 else 's'}"
