"""Answers "what is wrong, what does it block, and what should I do?" with one `Cause` for each root of the waits.

`blockers` finds the roots, by following each wait to something that depends on nothing else. This module walks back
from each root to collect what it blocks, adds a sentence and remedies, and sorts the worst cause first. If Job
`extract` has failed, `load` waits for it, and `report` waits for `load`, there is one cause. It blocks `load → report`,
and its remedies are to read the log of `extract` and to run that Job again.

`koncli explain`, `koncli top`, the web UI and the Events of long waits all show these causes. *Superseded* work was
skipped or cancelled because of a mutex's `onConflict`. A *host* is a namespace that shares its locks with this one.

A root's *evidence* is what `blockers` has found out about it, such as a failure or a lease. A wait's *actor* is its
pod, if that is known. A pod's *origin* is the controller's record of it, and the origin's `group` is the name of its
CronJob, or else of its workload. A *hold* is a lock that belongs to a whole Job or pipeline run.

A `Node` is a point in the graph of `blockers`, not a machine. It is a `Wait`, a `Closed` object (a taken lock, or a
barrier that is not open), a `Held` lock, `FailedWork`, an `Obstacle` to a pod's start, a `FailedJob` that no object
reports, or a `Root`. `Blockers.needs` has the edges towards the roots, and `Blockers.blocks` the same
edges reversed. `distances` follows edges from some nodes, and returns each node it reaches with its number of steps,
the nearest first.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from itertools import groupby
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, TypeGuard, get_args

from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live import sentences
from konductor_core.explain.live.awaited_pods import pod_in_the_way
from konductor_core.explain.live.blockers import Blockers, distances
from konductor_core.explain.live.crashing_pods import CrashingPod, crashed_holders
from konductor_core.explain.live.deadlock import Deadlock
from konductor_core.explain.live.failed_jobs import FailedJob
from konductor_core.explain.live.nodes import Closed, FailedWork, Root, RootType
from konductor_core.explain.live.remedies import Remedy
from konductor_core.explain.live.remedies.conditions import advice_for, meeting
from konductor_core.explain.live.remedies.crashes import advice_on_crashes
from konductor_core.explain.live.remedies.failed_work import ending_waits, recovery, without_waiters
from konductor_core.explain.live.remedies.remedy import for_local_run
from konductor_core.explain.live.remedies.roots import remedies_of, starting_controller
from konductor_core.explain.live.statuses import resumes_by_itself
from konductor_core.explain.live.waits import Held, Vanished, Wait
from konductor_core.flows.reading.idle import FinishedPod, SuspendedJob
from konductor_core.flows.reading.obstacles import Denial, Obstacle
from konductor_core.flows.reading.shortages import Shortage
from konductor_core.models import BarrierStatus, GateStatus, PermitStatus
from konductor_core.models.base import Model, count, flag, internal, items, moment
from konductor_core.models.base import text as text_shape
from konductor_core.models.failures import command_line
from konductor_core.values.durations import about
from konductor_core.values.guests import holder_in, split_guest
from konductor_core.values.kube_objects import is_own_container
from konductor_core.values.origins import Origin

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.explain.live.nodes import Node
    from konductor_core.models import Status
    from konductor_core.pods.skipped_runs import SkippedRuns

__all__ = ["Cause", "Diagnosis", "Victim", "without_repeats"]

CAUSES_MOST: Final = 50
STAGES_SHOWN: Final = 6
COMMANDS_SHOWN: Final = 2
"""The number of remedies in the short form of a cause."""
_TYPES_WORST_FIRST: Final = get_args(RootType)
_TYPES_NEEDING_ACTION: Final = _TYPES_WORST_FIRST[: _TYPES_WORST_FIRST.index("skipped") + 1]
"""The types of roots that need action, except for a pause with a time limit. `_cause` decides on `superseded`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Victim(Model):
    """A Job, or a holder without one, that waits because of a cause, or has failed in that wait."""

    name: str = field(metadata=text_shape("The Job or holder, without an index and a scheduled time."))
    pod: str = field(metadata=text_shape("One of its pods or holders."))
    pods: int = field(metadata=count("The number of its pods or holders."))
    stage: int = field(metadata=count("1 if it waits for the cause itself, 2 if for stage 1, and so on."))
    failed: bool = field(metadata=flag("True if it has failed in its wait."))
    is_superseded: bool = field(default=False, metadata=internal())
    """True if the cause is superseded work."""

    def __str__(self) -> str:
        notes = [f"{self.pods} pods"] if self.pods > 1 else []
        if self.failed:
            notes.append("superseded" if self.is_superseded else "failed")
        return self.name + (f" ({', '.join(notes)})" if notes else "")


@dataclass(frozen=True, slots=True, kw_only=True)
class Cause(Model):
    """One root cause of waits. Remedies that only inspect come first, and those that override a guarantee last."""

    type: RootType = field(metadata=text_shape("The type of the cause."))
    text: str = field(metadata=text_shape("The cause in a sentence."))
    object: str = field(
        metadata=text_shape("The nearest object that it blocks; behind its namespace, if that is a host.")
    )
    needs_action: bool = field(metadata=flag("False for work in progress, and for superseded work without waiters."))
    blocks: tuple[Victim, ...] = field(metadata=items("What it blocks, in order.", Victim))
    since_ms: int | None = field(metadata=moment("The start of the longest wait."))
    deadline_ms: int | None = field(metadata=moment("The time at which the first of the blocked objects times out."))
    remedies: tuple[Remedy, ...] = field(metadata=items("The remedies, in order.", Remedy))
    advice: str = field(default="", metadata=text_shape("How to avoid such a wait next time.", sparse=True))
    deadlock: Deadlock | None = field(default=None, metadata=internal())
    """The cycle of waits, if the cause is a deadlock."""
    key: str = field(default="", metadata=internal())
    """A text by which a live display finds the cause again after its sentence or its position has changed."""

    @property
    def is_over(self) -> bool:
        """True for superseded work for which nothing waits."""
        return self.type == "superseded" and not self.needs_action

    @property
    def stages(self) -> str:
        """What it blocks: `transform → load (3 pods) → report`."""
        stages = [[str(victim) for victim in victims] for _, victims in groupby(self.blocks, attrgetter("stage"))]
        texts = [sentences.named(names) for names in stages[:STAGES_SHOWN]]
        if len(stages) > STAGES_SHOWN:
            texts.append("…")
        return " → ".join(texts) or self.object

    def blocked(self, now_ms: int) -> str:
        """Return the `stages` with their times: `report, for 2m40s; times out in 5h57m`."""
        line = self.stages
        if self.since_ms is not None:
            line += f", for {about(max(0, now_ms - self.since_ms))}"
        if self.deadline_ms is not None:
            line += f"; times out in {about(max(0, self.deadline_ms - now_ms))}"
        return line

    def rows(self, now_ms: int, *, is_whole: bool = False) -> Iterator[tuple[str, str]]:
        """Yield label and text of each row: the cause, what it blocks, and two remedies, or all with `is_whole`."""
        yield "Cause", self.text
        if self.is_over:
            yield "Ended", f"{self.stages}; no action is needed"
        elif self.stages:
            yield "Blocks", self.blocked(now_ms)
        for remedy in self.remedies if is_whole else self.remedies[:COMMANDS_SHOWN]:
            text = remedy.command or remedy.description
            yield remedy.type.capitalize(), text if is_whole else text + remedy.alternative
            if remedy.command and (remedy.risk or remedy.is_partial or is_whole):
                yield "", remedy.description
        if self.advice:
            yield "Advice", self.advice


def without_repeats(cards: Iterable[Iterable[tuple[str, str]]]) -> Iterator[list[tuple[str, str]]]:
    """Yield the `rows` of several causes. A remedy or advice is shown only with the first cause that has it."""
    shown: set[tuple[str, str]] = set()
    for rows in cards:
        card = []
        is_repeat = False
        for label, text in rows:
            if label:  # else the row continues the one before it
                is_repeat = label not in {"Cause", "Blocks", "Ended"} and (label, text) in shown
                shown.add((label, text))
            if not is_repeat:
                card.append((label, text))
            elif label == "Repair":
                card.append((label, "as above"))
        yield card


class Diagnosis:
    """The causes of the waits and failures of a namespace, also those in its shared namespaces."""

    def __init__(self, graph: WaitGraph) -> None:
        self._graph = graph
        self._blockers = Blockers(graph)

    def causes(self, nodes: Collection[Node] | None = None) -> tuple[Cause, ...]:
        """Return the causes of some nodes, by default of all: the worst first, then the longest wait.

        Superseded work for which nothing waits comes last, and is left out unless `nodes` are given.
        """
        causes = [self._cause(root) for root in sorted(self._roots(nodes), key=self._urgency)[:CAUSES_MOST]]
        return tuple(sorted([*causes, *self._skips(nodes)], key=self._rank))

    def _skips(self, nodes: Collection[Node] | None) -> Iterator[Cause]:
        """Yield a cause for each CronJob that skips runs because of a wait: any wait, or one that `nodes` lead to."""
        if not self._graph.skipped_runs:
            return
        needs = self._blockers.needs
        waits = (node for node in distances(needs if nodes is None else nodes, needs) if isinstance(node, Wait))
        waiting_jobs = {self._graph.jobs.get(self._pod_of(wait)) for wait in waits}
        for runs in self._graph.skipped_runs:
            if runs.job in waiting_jobs:
                yield _cause_of_skips(self._graph.namespace, runs)

    def _pod_of(self, wait: Wait) -> str:
        """Return a waiting pod as this namespace knows it: `load` for its own, `@team-a/load` for another one's."""
        guest, pod = split_guest(wait.actor)  # `guest` is set if the pod is not in the namespace of the awaited object
        return holder_in(self._graph.namespace, guest or wait.ref.namespace, pod)

    def omitted(self, nodes: Iterable[Node] | None = None) -> int:
        """Return the number of causes that `causes` leaves out because of `CAUSES_MOST`."""
        return max(0, len(self._roots(nodes)) - CAUSES_MOST)

    def _roots(self, nodes: Iterable[Node] | None) -> list[Root]:
        """Return the roots that some nodes lead to; by default, all except superseded work for which nothing waits."""
        blockers = self._blockers
        starts = [*blockers.needs] if nodes is None else [*nodes]
        if blockers.missing_controller:  # even if nothing is known to wait: only the controller sees gated pods
            starts.append(blockers.missing_controller)
        # The graph was built from waits and failures. It may lack a start, such as an object for which nothing waits.
        if any(node not in blockers.needs for node in starts):
            blockers.add(starts)
        roots = [node for node in distances(starts, blockers.needs) if isinstance(node, Root)]
        if nodes is None:
            roots = [root for root in roots if not self._is_over(root)]
        return roots

    def _rank(self, cause: Cause) -> tuple[bool, bool, int, int]:
        """Return the sort key by which causes are shown."""
        return (
            cause.is_over,
            not cause.needs_action,
            _TYPES_WORST_FIRST.index(cause.type),
            cause.since_ms or self._graph.now_ms,
        )

    def _is_over(self, root: Root) -> bool:
        """Return whether a root is superseded work for which nothing waits."""
        if root.type != "superseded":
            return False
        return not any(isinstance(node, Wait) for node in distances([root], self._blockers.blocks))

    def _urgency(self, root: Root) -> tuple[bool, int, int, int]:
        """Return the sort key that decides which roots are within `CAUSES_MOST`.

        The worst type comes first, then the oldest wait, then the oldest failure. Unlike `_rank`, this needs no
        `Cause`, and looks at the nearest waits only: those two steps behind the root, as in `Root ← Closed ← Wait`.
        """
        blocks = self._blockers.blocks
        waits = (wait for node in blocks[root] for wait in blocks[node] if isinstance(wait, Wait))
        since_ms = min((wait.since_ms for wait in waits), default=0)
        failed = [work.failure for work in blocks[root] if isinstance(work, FailedWork) and work.failure]
        failed_ms = min((failure.at_ms for failure in failed), default=0)
        # Superseded work comes last. Otherwise, many skipped Jobs could push the other causes beyond `CAUSES_MOST`.
        return root.type == "superseded", _TYPES_WORST_FIRST.index(root.type), since_ms, failed_ms

    def _cause(self, root: Root) -> Cause:
        """Describe a root, with all that it blocks and its remedies."""
        blockers = self._blockers
        home = self._graph.namespace
        root_graph = blockers.graphs.get(root.namespace, self._graph)  # that of a host, if the root is there
        evidence: list[Any] = [*dict.fromkeys(blockers.evidence[root])]
        # The first evidence decides the text and the remedies, so put the failures that say least at the end.
        evidence.sort(key=_has_failed_in_own_container)

        # Walk back from the root to everything that it blocks.
        behind = distances([root], blockers.blocks)
        # Roots, obstacles, crashes and failed Jobs refer to none of Konductor's objects. All other nodes do.
        refs = [node.ref for node in behind if not isinstance(node, Root | Obstacle | CrashingPod | FailedJob)]
        waits = [node for node in behind if isinstance(node, Wait)]
        statuses = self._blocked_statuses(behind)
        failed_victims = [node for node in behind if _needs_rerun(node) and node not in evidence]
        denials = [node.denial for node in behind if isinstance(node, Obstacle) and node.denial]
        # The evidence is no victim, except for a refused pod: that is blocked itself.
        blocked = {node: steps for node, steps in behind.items() if root.type == "refused" or node not in evidence}
        victims = self._victims(root, blocked)

        if root.type == "controller":
            needs_action = True
            remedies = [*starting_controller(root.name)]
        elif root.type == "superseded":
            needs_action = not self._is_over(root)
            remedies = [*ending_waits(root_graph, self._stranded(root))]
        else:
            needs_action = _lasts_until_repaired(root, statuses) or bool(failed_victims)
            remedies = _remedies_for_root(root_graph, root, evidence, behind)
            # What has failed because of the root must be started again too. The rerun of a failed root covers that.
            if root.type != "failed" and not any(remedy.is_giving_up for remedy in remedies):
                remedies += recovery(self._graph, failed_victims, statuses)
            if not waits:
                remedies = [without_waiters(remedy) for remedy in remedies]
        if self._graph.is_local:
            remedies = [*for_local_run(remedies)]

        objects = [name for denial in denials for name in denial.objects] or [ref.relative_to(home) for ref in refs[:1]]
        line = _describe_root(root_graph, root, evidence)
        return Cause(
            type=root.type,
            text=line if root.namespace == home else sentences.elsewhere(root.namespace, line),
            object=objects[0] if objects else "",
            needs_action=needs_action,
            blocks=victims,
            since_ms=min([*(wait.since_ms for wait in waits), *(denial.since_ms for denial in denials)], default=None),
            deadline_ms=_first_deadline_ms(statuses),
            remedies=tuple(sorted(dict.fromkeys(remedies), key=attrgetter("rank"))),
            advice=advice_on_crashes(evidence) if root.type == "crashing" else advice_for(self._graph, waits),
            deadlock=evidence[0] if root.type == "deadlock" else None,
            key=_key_of(root, evidence),
        )

    def _blocked_statuses(self, behind: Iterable[Node]) -> list[Status]:
        """Return the statuses of the `Closed` objects among some nodes, in their order. An object may have none."""
        statuses = (self._blockers.status(node.ref) for node in behind if isinstance(node, Closed))
        return [status for status in statuses if status]

    def _stranded(self, root: Root) -> list[Node]:
        """Return the nodes that can never proceed because of superseded work.

        The search stops at locks, because a waiter for a lock proceeds once the holder has ended.
        """
        blocks = self._blockers.blocks
        edges = {}
        for node in distances([root], blocks):
            if not (isinstance(node, Closed) and isinstance(self._blockers.status(node.ref), PermitStatus)):
                edges[node] = blocks[node]
        return [*distances([root], edges)]

    def _victims(self, root: Root, behind: dict[Node, int]) -> tuple[Victim, ...]:
        """Group the blocked pods by Job, and number the stages. `behind` has each node's distance from the root.

        A pod that has failed in its wait may be known twice: by the wait, and by a barrier's report. The report counts.
        """
        pods: defaultdict[str, dict[str, bool]] = defaultdict(dict)  # Job → pod → whether the pod has failed
        distance_by_job: dict[str, int] = {}
        reported_jobs = {self._group_name(node) for node in behind if isinstance(node, FailedWork) and node.failure}
        for node, distance in behind.items():
            if isinstance(node, Wait):
                pod = self._pod_of(node)
                name = self._graph.origins.of(pod).group
            elif isinstance(node, FailedWork) and (node.failure or self._group_name(node) not in reported_jobs):
                pod = node.name
                name = self._group_name(node)
            elif isinstance(node, FailedJob):
                pod = node.pod or node.name
                name = node.origin.group
            elif isinstance(node, Obstacle) and node.denial:
                _, pod = split_guest(node.who)
                pod = holder_in(self._graph.namespace, node.denial.namespace, pod)
                name = holder_in(self._graph.namespace, node.denial.namespace, node.denial.workload)
            else:
                continue
            pods[name][pod] = isinstance(node, FailedWork | FailedJob)
            distance_by_job.setdefault(name, distance)
        stages = {distance: stage for stage, distance in enumerate(sorted(set(distance_by_job.values())), 1)}
        return tuple(
            Victim(
                name=name,
                pod=min(has_failed_by_pod),
                pods=len(has_failed_by_pod),
                stage=stages[distance_by_job[name]],
                failed=all(has_failed_by_pod.values()),
                is_superseded=root.type == "superseded",
            )
            for name, has_failed_by_pod in pods.items()
        )

    def _group_name(self, work: FailedWork) -> str:
        """Return the name under which failed work is counted: that of its CronJob, else of its Job or workload."""
        if work.failure and work.failure.job:
            return Origin("Job", work.failure.job).group
        return self._graph.origins.of(work.name).group


def _cause_of_skips(namespace: str, runs: SkippedRuns) -> Cause:
    """Describe the runs that a CronJob has skipped. This cause has no `Root`, because no wait depends on it."""
    cron_job = f"cronjob/{runs.cron_job}"
    span = runs.first if runs.first == runs.last else f"{runs.first}..{runs.last}"
    command = command_line("koncli", "rerun", cron_job, "--run", span, "--from-start", "-n", namespace)
    return Cause(
        type="skipped",
        text=sentences.skipped(runs),
        object="",
        needs_action=True,
        blocks=(),
        since_ms=None,
        deadline_ms=None,
        remedies=(
            Remedy(f"once {cron_job} has no active Job, backfill what it has skipped", command, is_partial=True),
        ),
        advice=(
            f"give the pods of {cron_job} a Mutex with konductor.io/acquire-mutex, in place of "
            "concurrencyPolicy: Forbid; its runs then take turns"
        ),
        key=f"skipped {namespace} {cron_job}",
    )


def _key_of(root: Root, evidence: list[Any]) -> str:
    """Return the `key` of a root's cause."""
    name = root.name
    first_evidence = evidence[0] if evidence else None  # a missing controller may have none
    # The name of such a root has the progress of the awaited object, such as `1/3 completions`.
    if isinstance(first_evidence, Unmet) and first_evidence.outlook == "pending":
        check = first_evidence.check
        name = f"{check.ref} {check.state} {check.value} {first_evidence.run}"
    return f"{root.type} {root.namespace} {name}"


def _needs_rerun(node: Node) -> TypeGuard[FailedWork | FailedJob]:
    """Return whether a node is failed work, unless its Job is known to try again by itself."""
    return isinstance(node, FailedWork) or (isinstance(node, FailedJob) and not node.has_retries_left)


def _lasts_until_repaired(root: Root, blocked_statuses: list[Status]) -> bool:
    """Return whether a root stays until somebody acts. `blocked_statuses` begin with the object nearest to the root."""
    if root.type == "paused":
        paused_object = blocked_statuses[0]
        return not resumes_by_itself(paused_object)
    return root.type in _TYPES_NEEDING_ACTION


def _remedies_for_root(graph: WaitGraph, root: Root, evidence: list[Any], behind: dict[Node, int]) -> list[Remedy]:
    """Return the remedies for the root itself. `behind` has the nodes that it blocks."""
    if isinstance(evidence[0], Unmet):  # a condition of `wait-for`
        return [*meeting(graph, evidence[0])]
    return [*remedies_of(graph, root, evidence, behind)]


def _first_deadline_ms(statuses: Iterable[Status]) -> int | None:
    """Return when the first of these objects times out, or None if no waiting one has a deadline."""
    deadlines_ms = [getattr(status, "deadline_ms", 0) for status in statuses if status.phase == "Waiting"]
    return min((at_ms for at_ms in deadlines_ms if at_ms), default=None)


def _has_failed_in_own_container(evidence: object) -> bool:
    """Return whether a pod has failed in one of Konductor's containers. Any other failure of its Job says more."""
    return isinstance(evidence, FailedWork) and bool(evidence.failure and is_own_container(evidence.failure.container))


def _describe_root(graph: WaitGraph, root: Root, evidence: list[Any]) -> str:  # noqa: C901, PLR0911 - a table
    """Return the sentence of a cause. The class of the first evidence decides its form."""
    if root.type == "controller":
        return sentences.NO_CONTROLLER
    first, *others = evidence
    match first:
        case Deadlock():
            return sentences.deadlocked(first)
        case Obstacle(denial=Denial()):  # its root is named for the workload and the refusal
            _, pod_name = split_guest(first.who)
            return f"Pod {sentences.hindered(first._replace(who=pod_name))}"
        case Obstacle():
            return ("" if first.is_workload else "Pod ") + sentences.hindered(first._replace(who=root.name))
        case CrashingPod():
            return _describe_crashes(graph, evidence)
        case FailedWork():
            failures = [work.failure for work in evidence]
            hold = graph.superseded_record(failures[0].hold) or graph.interruption_of(failures[0])
            return sentences.failed(failures, hold, graph.origins.run_of(failures[0].pod))
        case FailedJob():
            return sentences.failed_job(graph, first)
        case SuspendedJob() | FinishedPod():
            return sentences.idle(first._replace(name=root.name))
        case Vanished():
            return sentences.vanished(graph, first)
        case Held():
            return f"{first.holder} holds {first.ref.id}; {first.ended_script}"
        case Unmet():
            return _describe_unmet(graph, root, first)
        case Shortage():
            return f"the hold {root.name} keeps its locks and waits for room: {sentences.without_room(first)}"
    return _describe_object(graph, root, first, others)


def _describe_unmet(graph: WaitGraph, root: Root, condition: Unmet) -> str:
    """Return the sentence for a condition of `wait-for`, with the problem of the awaited pod if that is known."""
    text = f"{condition.check.ref.relative_to(root.namespace)} {sentences.not_met(condition)}"
    if pod := pod_in_the_way(graph, condition):
        return f"{text}: {pod.text}"
    # Without a cluster to ask, as in a local run, only the origin of a failed pod has its exit code.
    job = condition.subjects[0]
    has_failed_here = (job.kind, job.namespace, condition.summary) == ("Job", graph.namespace, "Failed")
    failed_pod = graph.failed_jobs.first_failed_pod(job.name) if has_failed_here else None
    return f"{text}: pod {failed_pod.name} has {failed_pod.origin.result}" if failed_pod else text


def _describe_crashes(graph: WaitGraph, pods: list[CrashingPod]) -> str:
    """Return the sentence for the pods of one workload that keep crashing. It describes the crash of the first."""
    first = min(pods, key=attrgetter("name"))
    other_names = sorted({pod.name for pod in pods} - {first.name})
    others = f"; also crashing: {sentences.named(other_names)}" if other_names else ""
    return f"Pod {sentences.crashed(first, graph.now_ms)}{others}"


def _describe_holders(graph: WaitGraph, lock: Closed, leases: list[Any]) -> str:
    """Return the sentence for a lock whose holders simply have not finished: `load has held mutex/db for 5m`."""
    ref = lock.ref
    names = sorted({held.shown for held in leases if isinstance(held, Held)})
    age = about(max(0, graph.now_ms - min(held.lease.since_ms for held in leases)))
    cap = "" if lock.at_cap is None else f", so namespace {lock.at_cap or ref.namespace} is at its cap"
    predicate = f"have held {ref.id} for up to" if len(names) > 1 else f"has held {ref.id} for"
    text = f"{sentences.named(names)} {predicate} {age}{cap}"
    if unready := sorted({held.shown for held in leases if graph.awaits_readiness(held)}):
        subject = "" if unready == names and not cap else f"{sentences.named(unready)} "
        verb = "are" if len(unready) > 1 else "is"
        text += f", and {subject}{verb} not ready yet"
    if restarted_pods := [pod for held in leases for pod in crashed_holders(graph, held)]:
        text += f"; {sentences.crashed(restarted_pods[0], graph.now_ms)}"
    return text


def _describe_object(graph: WaitGraph, root: Root, first: Closed, others: list[Any]) -> str:
    """Describe a cause that is the state of an object: `load has not finished, so barrier/b is not open yet`.

    `others` is the rest of the evidence: the names of participants for `running`, and the leases for `held`.
    """
    ref = first.ref
    if root.type == "running":
        verb = "have" if len(others) > 1 else "has"
        return f"{sentences.named(others)} {verb} not finished, so {ref.id} is not open yet"
    # `load has held mutex/db for 5m`
    if root.type == "held":
        return _describe_holders(graph, first, others)
    # `gate/ready needs superseded work: job/load`
    if root.type == "superseded" and isinstance(gate := graph.statuses[ref], GateStatus):
        targets = [check.ref.relative_to(ref.namespace) for check in gate.checks if check.is_superseded]
        if targets:
            return f"{ref.id} needs superseded work: {sentences.named(targets)}"
    # `barrier/b has failed: REASON; still missing: load`, where `load` has neither arrived nor failed.
    if root.type == "stopped" and isinstance(barrier := graph.statuses.get(ref), BarrierStatus):
        failed_ids = {failure.id for failure in barrier.failures}
        absent = [participant.shown for participant in barrier.missing if participant.id not in failed_ids]
        if barrier.phase == "Failed" and failed_ids and absent:
            return f"{ref.id} has failed: {barrier.reason}; still missing: {sentences.named(absent)}"
    # `barrier/b: 1 of 2 have arrived`, and a clause on what it lacks. `Cause.blocked` shows the deadline.
    if root.type == "unknown" and ref in graph.statuses:
        return sentences.headline(graph, ref, ref.id, with_deadline=False) + sentences.lacking(graph.statuses[ref])
    # Otherwise the object's state alone: `mutex/db is locked`. A pause may apply to all keys (independent copies) of a
    # keyed object. The sentence then names `mutex/db`, which is the `parent` of `mutex/db/monday`.
    is_of_all_keys = root.name == ref.parent.id
    return sentences.headline(graph, ref, root.name if is_of_all_keys else ref.id, with_deadline=True)
