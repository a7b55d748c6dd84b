"""Says which Jobs and latches wait for which, for every step of a rerun. Does no I/O of its own.

A *latch* is a barrier, a wait group or a gate. A *keyed* latch has an independent copy for each *key*, which is by
default the *run*: one execution of a pipeline, such as tonight's. The *attempts* at one *work* are a Job and the Jobs
that repeat it.

For example, `extract` arrives at `barrier/extracted`, `load` waits there, and `report` has `wait-for: job/load`. The
graph then has the path `job/extract`, `barrier/extracted/monday`, `job/load`, `job/report`.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from konductor_core.conditions.evaluate import references
from konductor_core.models import GateStatus
from konductor_core.models.wait_conditions import JobSelector
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.selectors import equalities, selects

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from koncli.rerun.jobs import PipelineJob
    from konductor_core.models import Condition, Status

_LATCH_KINDS: Final = frozenset({Kind.BARRIER, Kind.WAITGROUP, Kind.GATE})

type _RunAndLabel = tuple[str, tuple[str, object]]
"""A run, or "" for all runs, with the key and value of a label."""


class Graph:
    """The Jobs and latches of one namespace. An edge leads from a node to one that waits for it.

    `read` returns the object that a pod of a run means by a name.
    """

    def __init__(
        self, namespace: str, read: Callable[[ObjectRef, str], Status | None], jobs: Iterable[PipelineJob]
    ) -> None:
        self._namespace = namespace
        self._read = read
        self.jobs: dict[ObjectRef, PipelineJob] = {}
        """The Job of each node that is one. A node that a condition names may be a Job that is gone."""
        self.latches: set[ObjectRef] = set()
        self.before: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        """For each node, the nodes that it waits for directly."""
        self.after: defaultdict[ObjectRef, set[ObjectRef]] = defaultdict(set)
        self._attempts: defaultdict[tuple[str, str], list[PipelineJob]] = defaultdict(list)
        """The Jobs by their work and run."""
        self._labelled: defaultdict[_RunAndLabel, list[PipelineJob]] = defaultdict(list)
        self._selectors: defaultdict[_RunAndLabel, list[tuple[PipelineJob, Condition]]] = defaultdict(list)
        """Each selector with its Job, under one of its labels, so that it is not compared with unrelated Jobs."""
        for job in jobs:
            self.add(job)

    def add(self, job: PipelineJob) -> None:
        """Put a Job after what it waits for, and before what it arrives at, adds to, or is selected by."""
        self.jobs[job.node] = job
        self._attempts[job.work, job.run].append(job)
        self.add_waits(job)
        for ref in job.arrives | job.adds:
            self.link(job.node, self.add_object(ref, job.run))
        for run in {job.run, ""}:  # a pod without a run selects the Jobs of all runs
            for label in job.selectable_labels.items():
                self._labelled[run, label].append(job)
                for waiter, selector in self._selectors.get((run, label), ()):
                    self._link_if_selected(job, waiter, selector)

    def add_waits(self, waiter: PipelineJob) -> None:
        """Put a Job after what it waits for, and keep its `awaited_jobs` up to date with its selectors."""
        for ref in waiter.waits:
            self.link(self.add_object(ref, waiter.run), waiter.node)
        for condition in waiter.job_conditions:
            if not isinstance(condition, JobSelector):
                self.link(waiter.node._replace(name=condition.name), waiter.node)
                continue
            keys = [(waiter.run, label) for label in equalities(condition.name).items()]
            rarest_key = min(keys, key=lambda key: len(self._labelled[key]) + len(self._selectors[key]))
            self._selectors[rarest_key].append((waiter, condition))
            for job in self._labelled[rarest_key]:
                self._link_if_selected(job, waiter, condition)

    def _link_if_selected(self, job: PipelineJob, waiter: PipelineJob, selector: Condition) -> None:
        if job is not waiter and selects(selector.name, job.selectable_labels):
            self.link(job.node, waiter.node)
            if selector.wanted == "Complete":
                waiter.awaited_jobs.add(job.name)

    def add_object(self, ref: ObjectRef, run: str) -> ObjectRef:
        """Return the node of an object that a pod of `run` names: in the run `monday`, a keyed latch gets that key.

        A latch is also added to `latches`, and a gate gets an edge from each object that its conditions name.
        """
        if ref.kind not in _LATCH_KINDS or ref.namespace != self._namespace:
            return ref
        parent = self._read(ref.parent, "")  # the latch as a whole, without a key
        is_keyed = parent is not None and parent.spec.keyed
        ref = ref.in_run(run, is_keyed=is_keyed)
        # Without a key, the name of a keyed latch stands for all its keys. It is left out, or all would be reset.
        means_all_keys = is_keyed and not ref.key
        if means_all_keys or ref in self.latches:
            return ref
        self.latches.add(ref)
        if isinstance(parent, GateStatus):
            for named_ref in references(parent.spec.of_key(ref.key), ref.namespace):
                self.link(self.add_object(named_ref, ref.key or run), ref)  # a gate passes its key to its conditions
        return ref

    def link(self, first: ObjectRef, second: ObjectRef) -> None:
        """Add the edge that says that `second` waits for `first`."""
        self.after[first].add(second)
        self.before[second].add(first)

    def jobs_before(self, node: ObjectRef) -> list[PipelineJob]:
        """Return the Jobs that a node waits for directly, by name."""
        return [self.jobs[earlier] for earlier in sorted(self.before[node]) if earlier in self.jobs]

    def behind(self, job: PipelineJob, leads_through: Callable[[ObjectRef], bool]) -> list[ObjectRef]:
        """Return the nodes that a Job waits for, directly or through the latches that `leads_through` accepts."""
        nodes = reachable(self.before[job.node], self.before, lambda node: node in self.latches and leads_through(node))
        return sorted(nodes - {job.node})

    def attempts(self, job: PipelineJob) -> list[PipelineJob]:
        """Return the Jobs that do the same work as this one, in the same run."""
        return list(self._attempts[job.work, job.run])

    def last_attempt(self, job: PipelineJob) -> PipelineJob:
        """Return the Job that stands for the work of this one now: one that has not ended, or else the newest.

        Of attempts that were created in the same second, one that exists and has not failed is preferred.
        """
        attempts = [job, *self.attempts(job)]
        return max(attempts, key=lambda other: (other.is_active, other.created_ms, not other.is_due, other.name))


def reachable(
    starts: Iterable[ObjectRef],
    edges: Mapping[ObjectRef, set[ObjectRef]],
    goes_on_from: Callable[[ObjectRef], bool] = lambda _: True,
) -> set[ObjectRef]:
    """Return the nodes `starts`, and all nodes to which a path of `edges` leads from one of them."""
    reached = set(starts)
    pending = list(reached)
    while pending:
        node = pending.pop()
        if goes_on_from(node):
            new_nodes = edges[node] - reached
            reached |= new_nodes
            pending += new_nodes
    return reached
