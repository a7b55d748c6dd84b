"""Tells barriers and wait groups which Jobs and pods are at work, have failed, or have arrived.

A *participant* is a Job, an index of a Job, or a single pod; it *arrives* when it is counted. Its *work* stays the same
if its Job is created again, and each such Job is one *attempt*. An *epoch* identifies one life of an object, from its
creation or reset to the next. Work is *superseded* if it is skipped or cancelled in favour of other work, because of a
mutex's `onConflict`.
"""

from dataclasses import asdict
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.flows.opening import barriers, waitgroups
from konductor_core.flows.protocol.named_fields import to_words
from konductor_core.flows.protocol.steps import Call, Command, Flow
from konductor_core.flows.protocol.unreadable import reads
from konductor_core.models.storing import Record, compact
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.reply_codes import Code
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from konductor_core.flows.opening.barriers import Arrived
    from konductor_core.flows.opening.waitgroups import Counted
    from konductor_core.models.failures import Failure
    from konductor_core.storage.keys import ObjectKeys
    from konductor_core.values.participants import Participant

__all__ = [
    "EXPECTED",
    "AttemptRecord",
    "Expected",
    "Repeat",
    "arrive_once",
    "attempt_record_of",
    "exclude",
    "expect",
    "has_arrived",
    "note_hold",
    "report",
    "withdraw_repeated",
]

EXCLUDE: Final = FUNCTIONS["latch_exclude"]
EXPECT: Final = FUNCTIONS["latch_expect"]
REPEAT: Final = FUNCTIONS["latch_repeat"]
EXPECTED: Final = 1_000
"""The most participants that are noted at one object."""


def has_arrived(keys: ObjectKeys, arrival: str) -> Flow[bool]:
    """Return whether an arrival of the current cycle, or a member that is done, is stored under this ID."""
    redis_key = keys.finished if keys.kind is Kind.WAITGROUP else keys.arrivals
    return (yield Command(("ZSCORE", redis_key, arrival))) is not None


class AttemptRecord(NamedTuple):
    """What a barrier or wait group has stored about one attempt, such as one Job, at some work."""

    has_counted: bool
    """True if the attempt has counted as one participant."""
    pods: int
    """The number of its pods that have counted, for a non-indexed Job."""
    is_withdrawn: bool
    """True if an earlier arrival of the same work no longer counts."""


@reads
def attempt_record_of(keys: ObjectKeys, work: str, attempt: str) -> Flow[AttemptRecord]:
    """Return the notes of `lua/lib/participants.lua` on an attempt at some work."""
    fields = f" tried {attempt}", f" attempt {attempt}", f" withdrawn {work}"
    tried, pods, withdrawn = yield Command(("HMGET", keys.called, *fields))
    return AttemptRecord(tried is not None, int(pods.split()[1]) if pods else 0, withdrawn is not None)


class Repeat(NamedTuple):
    """An attempt at some work that has not succeeded, with the time of its creation as Kubernetes has it."""

    work: str
    attempt: str
    created_ms: int


def withdraw_repeated(keys: ObjectKeys, repeats: Sequence[Repeat]) -> Flow[None]:
    """Take back the arrivals that earlier attempts at this work have made, unless the object has opened."""
    rows: list[Record] = [{"id": work, "attempt": attempt, "created": created} for work, attempt, created in repeats]
    for start in range(0, len(rows), EXPECTED):
        yield Call(REPEAT, keys.meta, to_words({}, repeats=rows[start : start + EXPECTED]))


def exclude(keys: ObjectKeys, moments: Mapping[str, int | None]) -> Flow[None]:
    """Keep pods from counting at any barrier or wait group that is created or reset from some moment on.

    `moments` has that moment for each pod's UID. None stands for now, as does any later moment.
    """
    rows: list[Record] = [{"uid": uid, "from": "" if from_ms is None else from_ms} for uid, from_ms in moments.items()]
    for start in range(0, len(rows), EXPECTED):
        yield Call(EXCLUDE, keys.meta, to_words({}, pods=rows[start : start + EXPECTED]))


class Expected(NamedTuple):
    """A participant that has not arrived: it is at work, or it has failed."""

    id: str
    name: str = ""
    failure: Failure | None = None
    pending_arrivals: int = 0
    """The arrivals that are lost with the failure. Redis subtracts those that any attempt at this work has made."""
    is_final: bool = True
    """Only a final failure triggers `onFailure: Fail`."""
    is_listed: bool = True
    """False removes a participant without a failure from the object's list."""
    fatal_waits: tuple[str, ...] = ()
    """The waits that may have caused the failure."""

    @property
    def is_at_work(self) -> bool:
        """True if it is listed, and has not failed."""
        return self.is_listed and self.failure is None

    def record(self, namespace: str, *, is_local: bool) -> Record:
        """Return the fields that `latch_expect` takes."""
        record: Record = {"id": self.id, "name": self.name}
        if self.failure:
            record.update(at=max(0, self.failure.at_ms), owed=self.pending_arrivals, final=int(self.is_final))
            sentence = self.failure.summary if is_local else self.failure.sentence(namespace)
            record["sentence"] = " ".join(sentence.split())
            record["json"] = compact(asdict(self.failure))
        elif not self.is_listed:
            record["gone"] = 1
        return record


def report(
    keys: ObjectKeys,
    expected: Iterable[Expected],
    unlisted: int = 0,
    epoch: str = "",
    *,
    is_gang_queued: bool = False,
    began_ms: int = 0,
    is_local: bool = False,
) -> Flow[int | None]:
    """Note who is at work and who has failed. A failure creates a missing key.

    `unlisted` is the number of further participants at work that `expected` does not name. With `is_local`, for
    `koncli local run`, a failure's text suggests no commands, because they would act on the user's cluster.

    If failures keep the object from opening, return the number of arrivals that they have cost, apart from those of
    superseded work. Otherwise return 0, or None if the object does not exist or has another `epoch`.
    """
    # Only `EXPECTED` rows are sent, so the failures come first, and then those at work.
    rows = sorted(expected, key=lambda participant: (participant.failure is None, not participant.is_listed))
    unlisted += sum(row.is_at_work for row in rows[EXPECTED:])
    participants = [row.record(keys.namespace, is_local=is_local) for row in rows[:EXPECTED]]
    answer = yield Call(
        EXPECT, keys.meta, (epoch, unlisted, int(is_gang_queued), began_ms, *to_words({}, participants=participants))
    )
    return int(answer.reply[2]) if answer.reply[0] == Code.UPDATED else None


def note_hold(barrier: ObjectKeys, holder: str, *, is_superseded: bool) -> Flow[None]:
    """Tell a barrier whether the hold that it ends is superseded."""
    yield Call(FUNCTIONS["latch_hold"], barrier.meta, (holder, int(is_superseded)))


def expect(keys: ObjectKeys, pods: Mapping[str, str]) -> Flow[bool]:
    """Note the pods that are known to arrive, as ID and name. Return False if the object does not exist."""
    return (yield from report(keys, [Expected(*id_and_name) for id_and_name in pods.items()])) is not None


@reads
def arrive_once(
    keys: ObjectKeys, arrival: str | Participant, request: str, name: str = "", caller: str = ""
) -> Flow[Arrived | Counted]:
    """Count an attempt at a barrier or in a wait group once in an epoch, even if a cyclic barrier has opened since.

    Calls for the same event have the same `request`. A failed object keeps the arrival for its reopening. Raises
    `NotFound`, `BelowZero`, `Unavailable`, and `Denied` if `caller` is the UID of a pod that was passed to `exclude`.
    """
    if keys.kind is Kind.WAITGROUP:
        return (yield from waitgroups.done(keys, arrival, 1, 0, name=name, request=request, caller=caller))
    return (yield from barriers.arrive(keys, arrival, 0, name=name, request=request, has_ended=True, caller=caller))
