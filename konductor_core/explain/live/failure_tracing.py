"""Answers "why has this pod or Job failed?" for the search of `blockers`.

Much failed work has only waited. If `report` has timed out at a barrier because `extract` has crashed, the cause of
both failures is `extract`. So a failure leads to what the work has waited for, as long as that would still block it.
Work that nothing else has made fail is a `Root`, a node that needs no other.

A failure is `FailedWork` if an object reports it, and else a `FailedJob`. A *latch* is an object that opens, such as a
barrier. A *hold* is a lock that belongs to a whole Job or pipeline run, whose Jobs are its *steps*. *Superseded* work
was skipped or cancelled because of a mutex's `onConflict`. A *key* is one of the independent copies of a keyed object,
and is *unused* until its first use creates it. A *host* is another namespace whose locks this one uses. A pod's
*origin* is the controller's record of it.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from konductor_core.errors import InvalidInput
from konductor_core.explain.live.failed_jobs import FailedJob, awaited_job
from konductor_core.explain.live.failure_nodes import (
    failed_earlier_in_hold,
    failures_of_job,
)
from konductor_core.explain.live.nodes import Closed, FailedWork, Node, Root, RootType
from konductor_core.explain.live.statuses import (
    is_superseded,
)
from konductor_core.models import BarrierStatus, GateStatus
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.models import Status

__all__ = ["FailureTracer"]


class FailureTracer:
    """Follows a failure back to the wait, or the earlier failure, that has caused it."""

    def __init__(
        self,
        graphs: Mapping[str, WaitGraph],
        *,
        needs_of: Callable[[Node], Iterable[Node]],
        of_unfinished_job: Callable[[WaitGraph, str], list[Node]],
        root: Callable[[RootType, str, str, FailedWork | FailedJob], Root],
    ) -> None:
        self._graphs = graphs
        """The wait graph of each namespace."""
        self._needs_of = needs_of
        """Returns the nodes on which any node depends directly."""
        self._of_unfinished_job = of_unfinished_job
        """Returns what keeps the Job with a given name from working."""
        self._root = root
        """Returns the root with a type, namespace and name, and records the failure as its evidence."""

    def of_failed_work(self, work: FailedWork) -> list[Node]:
        """Return why a pod or Job has failed: an object that it waited for, an earlier failure, or else itself."""
        ref, name, failure = work
        graph = self._graphs[ref.namespace]
        objects, jobs = self._awaited_by(work)
        awaited = [target for target in objects if self._is_still_blocking(target)]
        # The work was superseded, or ended because of superseded work. The Job that has won is not its cause.
        if failure and not failure.needs_action:
            latches = [latch for latch in awaited if latch != ref and is_superseded(self._status(latch))]
            if latches and not failure.is_superseded:
                return [Closed(latch) for latch in latches]
            return [self._root("superseded", ref.namespace, failure.job or name, work)]

        # What it has waited for is still closed, has failed, or waits itself.
        if failure:
            awaited = [target for target in awaited if not is_superseded(self._status(target))]
            interrupted_hold = graph.interruption_of(failure)
            if interrupted_hold and interrupted_hold.state != "waiting":
                # The pod's hold had lost its lock, so the pod would have failed even if the lock had been free.
                # Therefore drop the locks, and keep only latches as possible causes.
                awaited = [target for target in awaited if Kind(target.kind).opens]
        run = graph.origins.run_of(failure.pod if failure else name)
        if blockers := self._of_ended_waits(graph, awaited, jobs, run):
            return blockers

        # An earlier step of its hold has failed, or else it is the root itself.
        if failure is None:
            return []
        return [*failed_earlier_in_hold(graph, failure)] or [self.failure_root(work)]

    def of_failed_job(self, job: FailedJob) -> list[Node]:
        """Return why a Job has failed that no object reports: what it has waited for, or else itself."""
        graph = self._graphs[job.ref.namespace]
        latches = [latch for latch in graph.failed_jobs.awaited_latches(job) if self._is_still_blocking(latch)]
        jobs = graph.failed_jobs.awaited_jobs(job)
        blockers = self._of_ended_waits(graph, latches, jobs, job.origin.run)
        # Work that is merely in progress is no fault, and must not look like one because of an earlier timeout.
        if blockers and (job.has_retries_left or any(map(_is_no_progress, self._ends_behind(blockers)))):
            return blockers
        return [self.failure_root(job)]

    def _ends_behind(self, nodes: Iterable[Node]) -> Iterator[Node]:
        """Yield the failures and roots that some nodes lead to, without adding anything to the graph."""
        # Depth first and lazily, because callers stop at the first match, and a barrier may need thousands of nodes.
        branches = [iter(nodes)]
        seen = set()
        while branches:
            node = next(branches[-1], None)
            if node is None:
                branches.pop()
            elif node not in seen:
                seen.add(node)
                if isinstance(node, Root) or self._is_failure(node):
                    yield node
                else:
                    branches.append(iter(self._needs_of(node)))

    def _is_failure(self, node: Node) -> bool:
        """Return whether a node is work that has failed for good, or an object that has failed."""
        if isinstance(node, Closed):
            status = self._status(node.ref)
            return status is not None and status.phase == "Failed"
        return isinstance(node, FailedWork) or (isinstance(node, FailedJob) and not node.has_retries_left)

    def behind_timeout(self, closed: Closed, blockers: Iterable[Node]) -> list[Node]:
        """Return those blockers of a latch that lead to a failure, if the latch has timed out waiting for them."""
        status = self._status(closed.ref)
        if not isinstance(status, BarrierStatus | GateStatus) or status.failed_ms != status.deadline_ms:
            return []
        return [
            blocker
            for blocker in blockers
            if any(_is_other_failure(end, closed) for end in self._ends_behind([blocker]))
        ]

    def _of_ended_waits(self, graph: WaitGraph, closed: list[ObjectRef], jobs: list[str], run: str) -> list[Node]:
        """Return what would still block a pod of a run that has given up waiting for some closed objects and Jobs."""
        blockers: list[Node] = [Closed(ref) for ref in closed]
        for name in jobs:
            blockers += failures_of_job(graph, name, run) or self._of_unfinished_job(graph, name)
        return blockers

    def failure_root(self, work: FailedWork | FailedJob) -> Root:
        """Return the root for work that nothing else has made fail."""
        if isinstance(work, FailedJob):
            return self._root("retry" if work.has_retries_left else "failed", work.ref.namespace, work.ref.id, work)
        ref, name, failure = work
        if failure is None:
            return self._root("failed", ref.namespace, name, work)
        return self._root("retry" if failure.has_tries_left else "failed", ref.namespace, failure.job or name, work)

    def _awaited_by(self, work: FailedWork) -> tuple[list[ObjectRef], list[str]]:
        """Return the objects and the Jobs in whose wait a pod or Job may have failed."""
        graph = self._graphs[work.ref.namespace]
        failure = work.failure
        failed_object = graph.failed_waits.get(failure.pod if failure else work.name)
        objects = [failed_object] if failed_object else []
        if failure is None:
            return objects, []

        jobs = []
        for text in failure.waited_for.split():
            if name := awaited_job(text):
                jobs.append(name)
            with suppress(InvalidInput):
                ref = self._resolve(text)
                if ref.namespace in self._graphs:
                    objects.append(ref)

        # The report lacks the Job that a selector stood for, and the waits of a pod that is gone. Its origin has both.
        has_own_failure = bool(failure.container) and not failure.waited_for
        job = None if has_own_failure else graph.failed_jobs.get(failure.job)
        if job and job.origin.created_ms <= failure.at_ms:  # else it is a later Job of that name
            objects += graph.failed_jobs.awaited_latches(job)
            jobs += graph.failed_jobs.awaited_jobs(job)
        return objects, jobs

    def _resolve(self, text: str) -> ObjectRef:
        """Return the first existing object that a text may name, here or in a host, with or without its key.

        If none exists, return the object without a key, as this namespace reads the text. Raises `InvalidInput`.
        """
        refs = [ObjectRef.parse(text, namespace) for namespace in self._graphs]
        for ref in refs:
            if ref.namespace in self._graphs and (defined := self._graphs[ref.namespace].defined(ref)):
                return defined
        return refs[0].parent

    def _is_still_blocking(self, ref: ObjectRef) -> bool:
        """Return whether an object explains a wait for it that has ended.

        An unused key does not, unless work is due there: the key may have opened, and expired since.
        """
        graph = self._graphs[ref.namespace]
        return bool(graph.work_due_at(ref)) if graph.is_unused_key(ref) else graph.is_closed(ref)

    def _status(self, ref: ObjectRef) -> Status | None:
        return self._graphs[ref.namespace].statuses.get(ref)


def _is_no_progress(end: Node) -> bool:
    """Return whether a search has ended at anything other than work that runs, or holds a lock."""
    return not (isinstance(end, Root) and end.type in {"running", "held"})


def _is_other_failure(end: Node, latch: Closed) -> bool:
    """Return whether a search that began at a failed latch has ended at another failure."""
    return end.type == "failed" if isinstance(end, Root) else end != latch
