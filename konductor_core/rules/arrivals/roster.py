"""Makes the roster of one barrier or wait group: who arrives, whose arrival is withdrawn, who works, who has failed.

The controller writes the roster to Redis. `_GroupCount` makes a roster for each Job, and for each pod without a Job,
with the rules of `outcomes.py`. `_merged` joins these rosters: where several Jobs or pods attempt the same work, the
latest one counts. Does no I/O.

A *participant* is a Job, an index of a Job, or a single pod. A *stand-in* takes the place of a pod that was never seen.
A *pool* is a Job with several completions and no indexes. To *arrive* is to be counted. A *repeat* is a new attempt at
work that may have arrived before; it withdraws that arrival. An object's *epoch* begins with its creation or reset, and
its *cycle* with its last opening or reset. Work is *superseded* if a mutex's `onConflict` has skipped or cancelled it.
"""

from collections import defaultdict
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import chain, islice
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.flows.maintenance.pod_arrivals import EXPECTED, Expected, Repeat
from konductor_core.rules.arrivals.attempts import UNKNOWN
from konductor_core.rules.arrivals.outcomes import (
    ParticipantOutcome,
    fatal_waits,
    first_failure,
    has_ended,
    is_job_superseded,
    outcome_of,
    own_failures,
)
from konductor_core.rules.arrivals.participants import Entry, EntryGroup
from konductor_core.values.durations import SECOND
from konductor_core.values.participants import Participant

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Mapping, Sequence

    from konductor_core.rules.arrivals.attempts import ArrivalTarget, Attempt
    from konductor_core.rules.arrivals.jobs import Job

__all__ = ["Roster", "Times", "roster", "work_of"]


class Times(NamedTuple):
    """The times that decide which Jobs and pods still count at an object, in ms since 1970."""

    now_ms: int = 0
    epoch_ms: int = 0
    """The start of the object's epoch."""
    cycle_ms: int = 0
    """The object's last opening or reset."""


@dataclass(slots=True)
class Roster:
    """What Redis is told about one barrier or wait group."""

    done: list[Entry] = field(default_factory=list)
    """The pods that arrive."""
    by_status: dict[str, list[Entry]] = field(default_factory=dict)
    """The stand-ins that arrive because of their Job's status alone, by the Job's uid."""
    left: list[Entry] = field(default_factory=list)
    """The pods that lose the arrival that they made themselves."""
    repeats: dict[str, Repeat] = field(default_factory=dict)
    """The attempts that withdraw the arrival of an earlier attempt, by the ID of their work."""
    expected: dict[str, Expected] = field(default_factory=dict)
    """The participants that are at work or have failed, and those to remove from that list, by ID."""
    unlisted: int = 0
    """How many more participants are at work."""
    is_gang_queued: bool = False
    """True while a Job whose pods start together at the barrier (a *gang*) is suspended, as in Kueue's queue. The
    barrier's timeout does not run meanwhile."""
    began_ms: int = 0
    """The creation of the oldest Job or pod of this epoch, or 0. For a keyed object, which has a copy for each run of a
    pipeline, it orders those runs."""


def roster(
    pods: Iterable[tuple[Attempt, ArrivalTarget]], jobs: Mapping[str, Job], times: Times, settled: Container[str] = ()
) -> Roster:
    """Return the roster of the pods at one object.

    `jobs` are by uid. `settled` has the uids of the Jobs whose stand-ins have arrived before; `by_status` leaves them
    out.
    """
    entries = defaultdict(list)
    for pod, target in sorted(pods, key=lambda pair: (pair[0].created_ms, pair[0].ended_ms)):
        entries[pod.job_uid or pod.uid].append(Entry.of(pod, target, jobs.get(pod.job_uid)))
    groups = [EntryGroup(jobs.get(uid), group_entries) for uid, group_entries in entries.items()]
    groups.sort(key=_oldest_first)

    group_rosters = []
    unfinished_work: set[str] = set()
    for group in groups:
        work = group.job.work if group.job else ""
        # Say that a Job has failed, and a later Job has done its work and is settled. The merge needs the later Job's
        # stand-ins all the same. Without them, the failed Job would withdraw the arrival of work that is done.
        group_roster = _GroupCount(group, times, () if work in unfinished_work else settled).roster
        if group_roster.repeats:
            unfinished_work.add(work)
        group_rosters.append(group_roster)
    merged = _merged(group_rosters)
    merged.by_status = {uid: stand_ins for uid, stand_ins in merged.by_status.items() if uid not in settled}
    return merged


def _oldest_first(group: EntryGroup) -> tuple[int, bool]:
    """Return a sort key. Creation times have whole seconds, so within one second a deleted group counts as older."""
    job_or_pod = group.job or group.model.pod
    return group.created_ms, not job_or_pod.gone


def _merged(parts: Sequence[Roster]) -> Roster:
    """Merge the rosters of single Jobs and pods, given the oldest first. Work that a later one repeats is not done."""
    merged = Roster()

    def still_counts(entry: Entry) -> bool:
        """Return whether no repeat of the entry's work was created after the entry had ended."""
        repeat = merged.repeats.get(work_of(entry))
        return repeat is None or repeat.created_ms < entry.pod.ended_ms

    # From the newest to the oldest, drop the arrivals whose work is being repeated. A repeat withdraws nothing if a
    # still newer attempt has done the work.
    done_later: set[str] = set()
    for part in reversed(parts):
        part.done = list(filter(still_counts, part.done))
        part.by_status = {uid: list(filter(still_counts, stand_ins)) for uid, stand_ins in part.by_status.items()}
        for work in part.repeats.keys() - done_later:
            merged.repeats.setdefault(work, part.repeats[work])
        done_later.update(work_of(entry) for entry in chain(part.done, *part.by_status.values()))

    # Another attempt may still do the work at which one has failed. The failure then neither arrives nor is listed.
    at_work = {
        participant_id: expected
        for part in parts
        for participant_id, expected in part.expected.items()
        if expected.is_at_work
    }
    for part in parts:
        for entry in part.done:
            if entry.pod.phase != "Failed" or entry.participant.id not in at_work:
                merged.done.append(entry)
        merged.by_status |= part.by_status
        merged.left += part.left
        merged.expected |= part.expected
        merged.unlisted += part.unlisted
        merged.began_ms = merged.began_ms or part.began_ms
        merged.is_gang_queued |= part.is_gang_queued
    merged.expected |= at_work
    return merged


def work_of(entry: Entry) -> str:
    """Return the ID that all attempts at an entry's work share: that of its pool, or else of its participant."""
    return entry.participant.pool or entry.participant.id


class _GroupCount:
    """Makes the `roster` of one Job, or of one pod without a Job, when it is constructed."""

    def __init__(self, group: EntryGroup, times: Times, settled: Container[str]) -> None:
        self.roster = Roster(began_ms=group.created_ms)
        self._group = group
        self._job = group.job
        self._times = times
        self._pods = [entry.pod for entry in group.pods]
        self._is_superseded = self._job is not None and is_job_superseded(self._job, self._pods)
        self._on_completion = group.arrives_on_completion and not self._is_superseded
        """True if failures arrive too. Superseded work never does."""
        self._has_ended = self._job is not None and has_ended(self._job, self._pods, times.now_ms)
        self._is_unsettled = self._has_ended and group.model.pod.job_uid not in settled
        """True if the Job has ended, and its stand-ins have yet to arrive."""
        self._began_in_cycle = group.created_ms >= times.cycle_ms // SECOND * SECOND
        """True if the group was created in the object's present cycle. Else its unseen pods may have arrived in an
        earlier one."""

        if self._job is not None and group.model.participant.pool:
            self._count_non_indexed(self._job)
        else:
            self._count_participants()
        if not self._is_in_epoch():  # a Job that ended before a reset is not listed, and repeats nothing
            self.roster = Roster(done=self.roster.done, left=self.roster.left)
        if self._job and group.model.target.on == "gang":
            self.roster.is_gang_queued = self._job.is_suspended and self._job.is_active

    @cached_property
    def _fatal_waits(self) -> tuple[str, ...]:
        """The objects that the group's pods may have been waiting for when they failed or were deleted."""
        return fatal_waits(self._pods or [self._group.model.pod])

    @cached_property
    def _pods_by_index(self) -> defaultdict[str, list[Attempt]]:
        pods = defaultdict(list)
        for pod in self._pods:
            pods[pod.index].append(pod)
        return pods

    def _is_in_epoch(self) -> bool:
        """Return whether the Job or pod has not ended before the object's epoch began."""
        job = self._job
        epoch_ms = self._times.epoch_ms
        if job is not None and job.is_deleted and job.created_ms < epoch_ms:
            epoch_ms += SECOND  # Kubernetes has the start of the epoch in whole seconds
        ended_ms = job.ended_ms if job else self._group.model.pod.over_ms
        has_ended_before = 0 < ended_ms < epoch_ms
        return not has_ended_before

    def _outcome(self, entries: list[Entry]) -> ParticipantOutcome:
        """Return the outcome of the participant that has had these pods. Add pods to the roster's `done` and `left`."""
        pods = [entry.pod for entry in entries]
        outcome = outcome_of(pods, self._job, pods[-1].index, self._times.now_ms)
        if outcome is ParticipantOutcome.SUCCEEDED:
            # One pod arrives for the participant: the newest that has succeeded, else the newest that has not failed,
            # else the newest.
            arriving = max(reversed(entries), key=lambda entry: (entry.pod.has_succeeded, entry.pod.phase != "Failed"))
            self.roster.done.append(arriving._replace(pod=replace(arriving.pod, phase="Succeeded")))
            entries = [entry for entry in entries if entry is not arriving]
        # `leaves` is true for a pod that has to give up its own arrival, because its replacement would count again.
        self.roster.left += [entry for entry in entries if entry.leaves and (entry.pod.is_over or entry.pod.stopped)]
        return outcome

    def _sort_participants_with_pods(self) -> tuple[list[Entry], list[Entry]]:
        """Add the arrivals of the participants that have had a pod. Return the running and the failed participants."""
        job = self._job
        roster = self.roster
        running: list[Entry] = []
        failed: list[Entry] = []
        for entries in self._group.by_participant().values():
            outcome = self._outcome(entries)
            last = entries[-1]
            is_over = all(entry.pod.is_over for entry in entries)
            if outcome is ParticipantOutcome.SUCCEEDED:
                # `is_listed=False` removes the participant from the list of those that are at work or have failed.
                roster.expected[last.participant.id] = Expected(last.participant.id, is_listed=False)
            elif outcome is ParticipantOutcome.FAILED and self._on_completion and is_over:
                roster.done.append(self._ended(last))
            elif outcome is ParticipantOutcome.FAILED and not self._on_completion:
                is_end_known = last.pod.ended or last.pod.is_gone_unstarted
                if job or (is_end_known and not last.pod.restarts):
                    failed.append(last)
            elif job or not is_over:
                running.append(last)
        return running, failed

    def _count_participants(self) -> None:
        """Fill the roster for a pod without a Job, for a Job of one pod, or for each index of an Indexed Job."""
        job = self._job
        running, failed = self._sort_participants_with_pods()
        succeeded = len(self.roster.done)

        # Sort the participants without a known pod. `EXPECTED` is the most participants that the list may have.
        # Those that arrive are skipped here, and added by `_count_without_pods`.
        all_arrive = self._on_completion and self._has_ended
        for entry in islice(self._group.without_pods(with_completed=False), EXPECTED):
            outcome = outcome_of((), job, entry.pod.index, self._times.now_ms)
            if outcome is ParticipantOutcome.SUCCEEDED or all_arrive:
                continue
            if outcome is ParticipantOutcome.RUNNING or self._on_completion:
                running.append(entry)
            else:
                failed.append(entry)

        # The indexes beyond that limit are only counted.
        unlisted = 0
        listed = len(running) + len(failed)
        if job and self._group.model.pod.index and not job.by_index and listed >= EXPECTED:
            unlisted = max(0, job.size - max(job.succeeded, succeeded) - listed)
        self._list_running(running, 0 if self._has_ended else unlisted)
        self._list_failed(failed, unlisted if self._has_ended and not self._on_completion else 0)

        if job and self._has_ended:
            self._count_without_pods(job)

    def _count_without_pods(self, job: Job) -> None:
        """Add the participants of an ended Job of which no pod is known: as arrivals, or else as unconfirmed."""
        group = self._group
        # The Job's status alone is trusted unless it may count a pod that Konductor has stopped, or that Redis has
        # counted already. A pod that arrives by itself (not `is_by_controller`) gets no stand-in.
        is_trusted = group.is_status_enough or self._on_completion
        if not group.model.is_by_controller or (is_trusted and not self._is_unsettled):
            return
        arrivals = []
        for entry in group.without_pods(with_completed=True):
            is_counted = job.counts((), entry.pod.index)
            # A success may have arrived in an earlier cycle. A failure arrives only with `arrive-on: completion`.
            is_due = self._began_in_cycle if is_counted else self._on_completion
            if is_trusted and is_due:
                arrivals.append(self._ended(entry))
            elif is_counted and self._began_in_cycle and len(self.roster.expected) < EXPECTED:
                self._list_unconfirmed(entry.participant, 1, 1)
        if is_trusted:
            self.roster.by_status[job.uid] = arrivals

    def _count_non_indexed(self, job: Job) -> None:
        """Fill the roster for a pool, whose pods cannot be told apart. It is one participant with several arrivals."""
        roster = self.roster
        group = self._group
        model = group.model
        unsuccessful = [entry for entry in group.pods if self._outcome([entry]) is not ParticipantOutcome.SUCCEEDED]
        active = [entry for entry in unsuccessful if not entry.pod.is_over]
        false_successes = sum(pod.is_false_success and (pod.finished or job.counts([pod], "")) for pod in self._pods)
        succeeded = max(job.succeeded - false_successes, len(roster.done))
        participant = Participant(model.participant.pool, job.name, job.uid)
        roster.expected[participant.id] = Expected(participant.id, is_listed=False)
        if len(roster.done) < job.size and (succeeded < job.size or not self._has_ended):
            self._note_repeat(model, participant)

        # The Job is at work, or the end of its last pods can still bring arrivals.
        awaits_last_pods = active and (self._on_completion or succeeded == job.size)
        if not self._has_ended or awaits_last_pods:
            self._list_running(active, max(0, job.size - succeeded - len(active)), repeats=False)
            return

        # The Job has ended with too few successes.
        missing = job.size - succeeded
        if missing > 0 and not self._on_completion:
            causes = [entry for entry in unsuccessful if entry.pod.is_superseded == self._is_superseded]
            cause = min(causes or unsuccessful or [model], key=_causes_first).pod
            self._list_failure(cause if unsuccessful else group.stand_in(), participant, missing, job.size)

        # The Job's status has more arrivals than its known pods have made.
        due_arrivals = max(job.size, succeeded) if self._on_completion else succeeded
        if due_arrivals <= len(roster.done) or not model.is_by_controller or not self._began_in_cycle:
            return
        if not (group.is_status_enough or self._on_completion):
            if missing <= 0:
                self._list_unconfirmed(participant, due_arrivals - len(roster.done), due_arrivals)
        elif self._is_unsettled:
            stand_in = self._ended(model._replace(pod=group.stand_in())).pod
            arrivals = []
            for number in range(due_arrivals):
                numbered = Participant(f"{job.uid}/{number}", job.name, f"{job.uid}/status", participant.id)
                arrivals.append(Entry(stand_in, model.target, numbered))
            roster.by_status[job.uid] = arrivals

    def _ended(self, entry: Entry) -> Entry:
        """Return the entry of a participant that arrives when its Job ends, whatever its pods have done."""
        ended_ms = (self._job and self._job.ended_ms) or entry.pod.ended_ms
        if self._job and self._job.is_deleted and entry.pod.is_template:
            # A deletion is dated when it is noticed, which may be after the next attempt's creation.
            ended_ms = 0
        return entry._replace(pod=replace(entry.pod, phase="Failed", ended_ms=ended_ms))

    def _note_repeat(self, entry: Entry, participant: Participant) -> None:
        """Note an attempt that has not succeeded, so that an earlier attempt's arrival is withdrawn."""
        if entry.withdraws_earlier and participant.id not in self.roster.repeats:
            self.roster.repeats[participant.id] = Repeat(participant.id, participant.uid, self._group.created_ms)

    def _list_running(self, entries: list[Entry], unlisted: int, *, repeats: bool = True) -> None:
        """List participants as at work, unless a pod has succeeded under their ID. `unlisted` more are only counted."""
        self.roster.unlisted += unlisted + sum(entry.target.arrival == UNKNOWN for entry in entries)
        succeeded_ids = {entry.participant.id for entry in self.roster.done if entry.pod.phase == "Succeeded"}
        for entry in entries:
            participant = entry.participant
            is_listed = entry.target.arrival != UNKNOWN
            if participant.id not in succeeded_ids:
                self.roster.expected[participant.id] = Expected(participant.id, participant.name, is_listed=is_listed)
                if repeats:
                    self._note_repeat(entry, participant)

    def _list_failed(self, entries: list[Entry], further: int) -> None:
        """List participants as failed, unless they are listed already.

        The first one also stands for `further` failed participants, and for those beyond the limit of the list.
        """
        entries = sorted(
            (entry for entry in entries if entry.participant.id not in self.roster.expected), key=_causes_first
        )
        further += len(entries[EXPECTED:])
        for entry in entries[:EXPECTED]:
            if entry.participant.id not in self.roster.expected:
                self._note_repeat(entry, entry.participant)
                self._list_failure(entry.pod, entry.participant, 1 + further, 1 + further)
                further = 0

    def _list_failure(self, pod: Attempt, participant: Participant, lost: int, pending_arrivals: int) -> None:
        """List one failure. What a complete Job has left undone is no failure if the object has opened since.

        `lost` is the number of arrivals that are missing because of the failure.
        """
        job = self._job
        is_complete = job is not None and job.outcome == "Complete"
        if is_complete and not self._began_in_cycle and not pod.is_false_success:
            return

        failure = self._group.failure(self._cause_of(pod), participant, lost)
        if self._is_superseded:
            failure = replace(failure, is_superseded=True)
        if failure.has_tries_left:  # the next try may still bring its arrivals
            pending_arrivals = 0
            is_final = False
        elif job:
            is_final = not job.is_controlled  # its controller may replace the Job
        else:
            pending_arrivals = 0
            is_final = True
        self.roster.expected[participant.id] = Expected(
            participant.id, participant.name, failure, pending_arrivals, is_final, fatal_waits=self._fatal_waits
        )

    def _cause_of(self, last: Attempt) -> Attempt:
        """Return the pod whose end explains a participant's failure. `last` is the participant's newest pod."""
        job = self._job
        if job is None or self._is_superseded or not (job.outcome == "Failed" or job.has_failed(last.index)):
            return last  # no Job has given up after failed retries, so no earlier pod shows the cause
        pods = self._pods_by_index[last.index]
        if job.succeeded and not last.index:  # without indexes, any success may have been the retry of an early failure
            pods = own_failures(pods)[-1:]
        return first_failure(pods) or last

    def _list_unconfirmed(self, participant: Participant, lost: int, pending_arrivals: int) -> None:
        """List work that the Job counts as done, but whose pods no controller has seen. That fails no object."""
        failure = self._group.failure(self._group.stand_in(), participant, lost)
        reason = f"job/{failure.job} counts it as done, but its pod is gone and no controller saw how it ended"
        self.roster.expected[participant.id] = Expected(
            participant.id, participant.name, replace(failure, reason=reason), pending_arrivals, is_final=False
        )


def _causes_first(entry: Entry) -> tuple[bool, bool, bool]:
    """Return a sort key: superseded pods and those whose own work has failed, then other ended pods, then the rest."""
    pod = entry.pod
    return not (pod.is_superseded or first_failure([pod])), not pod.finished, not pod.why
