# Made from konductor_core/handles/_async/latches.py by `make generate`: edit that file.
"""Handles of the objects that open: barriers, wait groups and gates."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, Literal, cast

from konductor_core import flows, models
from konductor_core.errors import InvalidInput, WaitTimeout
from konductor_core.handles._sync.base import Handle
from konductor_core.handles.caller import keying, warn_uncounted
from konductor_core.handles.withdrawals import WITHDRAWN, note_withdrawal
from konductor_core.values.durations import EXIST_TIMEOUT, timeout_ms, to_ms
from konductor_core.values.identity import Kind
from konductor_core.values.names import check_count, check_holder

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.flows.opening.barriers import Arrived, Opened
    from konductor_core.flows.opening.failing import Transition
    from konductor_core.flows.opening.gates import Overridden, Passed
    from konductor_core.flows.opening.waitgroups import Counted, Finished
    from konductor_core.flows.protocol.objects import Defined
    from konductor_core.flows.protocol.steps import Notify
    from konductor_core.models import (
        BarrierSpec,
        BarrierStatus,
        Condition,
        GateSpec,
        GateStatus,
        OnFailure,
        WaitGroupSpec,
        WaitGroupStatus,
    )
    from konductor_core.values.durations import Duration

__all__ = ["Barrier", "Gate", "WaitGroup"]

type Conditional = Condition | str | Mapping[str, object]
"""A condition as `job/migrate=Complete`, or as the mapping of a manifest."""


class Barrier(Handle):
    """Opens once a number of arrivals is reached."""

    kind = Kind.BARRIER

    def define(
        self,
        expected: int,
        quorum: int | None = None,
        timeout: Duration | None = None,
        *,
        cyclic: bool = False,
        on_failure: OnFailure = "Wait",
        keyed: bool = False,
        key_ttl: Duration | None = None,
        labels: Mapping[str, str] | None = None,
        owner: str = "cli",
    ) -> Defined:
        """Create the barrier, or update it.

        With `on_failure="Fail"` it fails as soon as failed Jobs keep it from opening.
        A `keyed` one has a state for each key, forgotten `key_ttl` after its last use. Raises `InvalidInput`, `Owned`.
        """
        key_fields = keying(keyed=keyed, key_ttl=key_ttl)
        spec = models.BarrierSpec(expected, quorum, timeout_ms(timeout), cyclic, on_failure=on_failure, **key_fields)
        return self.define_spec(spec, labels, owner)

    def define_spec(
        self, spec: BarrierSpec | Mapping[str, object], labels: Mapping[str, str] | None = None, owner: str = "cli"
    ) -> Defined:
        """Create the barrier, or update it to this spec. Raises `Owned`."""
        return self._define(spec, labels, owner)

    def arrive(
        self,
        holder: str | None = None,
        *,
        name: str | None = None,
        gang: bool = False,
        exist_timeout: Duration = EXIST_TIMEOUT / 1000,
        on_progress: Notify | None = None,
    ) -> Arrived:
        """Arrive under the ID `holder`, which counts once. Its default is that of this pod, thread or task.

        `status` shows the `name`, by default that of this Job or pod. Waits at most `exist_timeout` for the barrier to
        exist. Injected containers set `gang`, so that the controller can take the arrival back when their pod is lost.
        Raises `NotFound`, `BarrierFailed`, and `Denied` in a pod that is left over from an earlier run.
        """
        arrival = self._caller.arrival(holder)
        flow = partial(
            flows.barriers.arrive,
            arrival=self._caller.participant(arrival, name),
            exist_ms=to_ms(exist_timeout, what="exist_timeout"),
            pod=self._caller.owner.uid if gang else "",
            caller=self._caller.owner.uid,
        )
        arrived = self._run(flow, on_progress)
        WITHDRAWN.pop((self._withdrawal_key, arrival), None)
        if arrived.repeated and holder is None:
            warn_uncounted(self._keys.id, arrival, "arrive(task_id)")
        return arrived

    def wait(
        self,
        timeout: Duration | None = None,
        *,
        cycle: int | None = None,
        holder: str | None = None,
        name: str | None = None,
        must_exist: bool = False,
        on_progress: Notify | None = None,
    ) -> Opened:
        """Wait until the barrier is open.

        For a cyclic barrier, wait for `cycle`. Its default is the cycle of the holder's last arrival, else the current
        one. A `timeout` of None waits without end, 0 checks once. Raises `WaitTimeout`, `BarrierFailed`, `NotFound`.
        """
        arrival = self._caller.arrival(holder)
        # If this caller's `arrive_and_wait` has ended early and taken its arrival back, arrive again first.
        if withdrawn := WITHDRAWN.get((self._withdrawal_key, arrival)):
            participant = self._caller.participant(arrival)
            own_cycle = self._run(lambda keys: flows.barriers.arrive_again(keys, participant, withdrawn))
            cycle = own_cycle if cycle is None else cycle
            WITHDRAWN.pop((self._withdrawal_key, arrival), None)
        flow = partial(
            flows.barriers.wait,
            holder=arrival,
            timeout_ms=timeout_ms(timeout),
            cycle=None if cycle is None else check_count(cycle, "cycle", 1),
            must_exist=must_exist,
            who=self._caller.waiter(self._keys.namespace, holder, name),
        )
        try:
            return self._run(flow, on_progress, timeout_ms(timeout))
        except WaitTimeout as error:
            error.add_note("wait() does not arrive, unlike that of threading.Barrier: arrive_and_wait() does both")
            raise

    def arrive_and_wait(
        self,
        holder: str | None = None,
        *,
        timeout: Duration | None = None,
        exist_timeout: Duration = EXIST_TIMEOUT / 1000,
        on_progress: Notify | None = None,
    ) -> Opened:
        """Arrive, then wait for the cycle in which the arrival counts.

        A thread or task without an ID takes its arrival back if it times out or is cancelled, until it calls `wait` or
        arrives again. Raises what `arrive` and `wait` raise, and `Replaced` after a reset or a deletion.
        """
        arrival = self._caller.arrival(holder)
        WITHDRAWN.pop((self._withdrawal_key, arrival), None)
        flow = partial(
            flows.barriers.arrive_and_wait,
            arrival=self._caller.participant(arrival),
            timeout_ms=timeout_ms(timeout),
            exist_ms=to_ms(exist_timeout, what="exist_timeout"),
            on_leave=partial(note_withdrawal, self._withdrawal_key, arrival)
            if self._caller.is_anonymous(holder)
            else None,
            who=self._caller.waiter(self._keys.namespace, holder),
            caller=self._caller.owner.uid,
        )
        return self._run(flow, on_progress)

    @property
    def _withdrawal_key(self) -> str:
        """Identifies this barrier, with the client's run, in `WITHDRAWN`."""
        return f"{self._keys.meta} {self._keys.run}"

    def fail(self, reason: str) -> Transition:
        """End all waits with `BarrierFailed` and this reason. Raises `NotFound`, and `Denied` if it is open."""
        return self._run(partial(flows.failing.fail, reason=reason))

    def reopen(self, timeout: Duration | None = None) -> Transition:
        """Let a failed barrier wait again, with its arrivals. Raises `NotFound`.

        `timeout` counts from now, and is by default that of the spec. It also extends a barrier that still waits.
        """
        wait_ms = timeout_ms(timeout)
        signature = self._caller.signature(self._keys.namespace)
        return self._run(lambda keys: flows.failing.reopen(keys, wait_ms, signature))

    def status(self) -> BarrierStatus:
        """Return a consistent snapshot. Raises `NotFound`."""
        return self._run(flows.snapshots.read_barrier)


class WaitGroup(Handle):
    """Opens once all its members are done."""

    kind = Kind.WAITGROUP

    def define(
        self,
        *,
        on_failure: OnFailure = "Wait",
        keyed: bool = False,
        key_ttl: Duration | None = None,
        labels: Mapping[str, str] | None = None,
        owner: str = "cli",
    ) -> Defined:
        """Create the wait group, or update it. The options are those of `Barrier.define`.

        Raises `InvalidInput`, `Owned`.
        """
        spec = models.WaitGroupSpec(on_failure=on_failure, **keying(keyed=keyed, key_ttl=key_ttl))
        return self.define_spec(spec, labels, owner)

    def define_spec(
        self, spec: WaitGroupSpec | Mapping[str, object], labels: Mapping[str, str] | None = None, owner: str = "cli"
    ) -> Defined:
        """Create the wait group, or update it to this spec. Raises `Owned`."""
        return self._define(spec, labels, owner)

    def add(
        self,
        member: str | None = None,
        *,
        count: int = 1,
        name: str | None = None,
        exist_timeout: Duration = EXIST_TIMEOUT / 1000,
        on_progress: Notify | None = None,
    ) -> Counted:
        """Add a member, whose name counts once, or `count` members without a name.

        `name` is that of `Barrier.arrive`. Waits at most `exist_timeout` for the wait group to exist. Raises
        `NotFound`, `InvalidInput`.
        """
        member, count = _members(member, count)
        participant = self._caller.participant(member, name)
        exist_ms = to_ms(exist_timeout, what="exist_timeout")
        flow = partial(
            flows.waitgroups.add, member=participant, count=count, exist_ms=exist_ms, caller=self._caller.owner.uid
        )
        return self._run(flow, on_progress)

    def done(
        self,
        member: str | None = None,
        *,
        count: int = 1,
        name: str | None = None,
        exist_timeout: Duration = EXIST_TIMEOUT / 1000,
        on_progress: Notify | None = None,
    ) -> Counted:
        """Mark a member as done, or `count` members without a name. A name that was not added stands for one of those.

        `name` is that of `Barrier.arrive`. Waits at most `exist_timeout` for the wait group to exist. Raises
        `BelowZero`, `NotFound`, `InvalidInput`, and `Denied` without a name in a Job with several pods and no indexes.
        """
        member, count = _members(member, count)
        if not member:
            self._caller.check_unnamed_done()
        participant = self._caller.participant(member, name)
        exist_ms = to_ms(exist_timeout, what="exist_timeout")
        flow = partial(
            flows.waitgroups.done,
            member=participant,
            count=count,
            exist_ms=exist_ms,
            caller=self._caller.owner.uid,
        )
        result = self._run(flow, on_progress)
        if not result.counted and not member:
            warn_uncounted(
                self._keys.id, "an earlier attempt of this container", "done(TASK), or koncli waitgroup done NAME TASK"
            )
        return result

    def wait(
        self,
        timeout: Duration | None = None,
        *,
        allow_idle: bool = False,
        must_exist: bool = False,
        on_progress: Notify | None = None,
    ) -> Finished:
        """Wait until all members are done. Without `allow_idle` at least one must have been added.

        A `timeout` of None waits without end, 0 checks once. Raises `WaitTimeout`, `WaitGroupFailed`, `NotFound`.
        """
        flow = partial(
            flows.waitgroups.wait,
            timeout_ms=timeout_ms(timeout),
            allow_idle=allow_idle,
            must_exist=must_exist,
            who=self._caller.waiter(self._keys.namespace),
        )
        return self._run(flow, on_progress, timeout_ms(timeout))

    def fail(self, reason: str) -> Transition:
        """End all waits with `WaitGroupFailed` and this reason. Raises `NotFound`, and `Denied` if it is done."""
        return self._run(partial(flows.failing.fail, reason=reason))

    def reopen(self) -> Transition:
        """Let a failed wait group wait again, with its members. Raises `NotFound`."""
        signature = self._caller.signature(self._keys.namespace)
        return self._run(lambda keys: flows.failing.reopen(keys, None, signature))

    def status(self) -> WaitGroupStatus:
        """Return a consistent snapshot. Raises `NotFound`."""
        return self._run(flows.snapshots.read_waitgroup)


class Gate(Handle):
    """Opens once all its conditions are met, or manually."""

    kind = Kind.GATE

    def define(
        self,
        conditions: Iterable[Conditional] = (),
        timeout: Duration | None = None,
        *,
        keyed: bool = False,
        key_ttl: Duration | None = None,
        labels: Mapping[str, str] | None = None,
        owner: str = "cli",
    ) -> Defined:
        """Create the gate, or update it. A condition is like `job/migrate=Complete`.

        A gate without conditions can only be opened manually. `keyed` and `key_ttl` are those of `Barrier.define`.
        Raises `Owned`, and `InvalidInput`, also for a gate that would wait for itself through other gates.
        """
        if isinstance(conditions, str | Mapping):
            raise InvalidInput(f"conditions {conditions!r} is one condition: put it into a list")
        key_fields = keying(keyed=keyed, key_ttl=key_ttl)
        spec = models.GateSpec(tuple(map(_condition, conditions)), timeout_ms(timeout), **key_fields)
        return self.define_spec(spec, labels, owner)

    def define_spec(
        self, spec: GateSpec | Mapping[str, object], labels: Mapping[str, str] | None = None, owner: str = "cli"
    ) -> Defined:
        """Create the gate, or update it to this spec. Raises what `define` raises."""
        return self._driver.run(flows.gates.define(self._keys, cast("GateSpec", self._spec(spec)), labels, owner))

    def open(self) -> Overridden:
        """Open the gate manually, until `close`, `auto` or `reset`. Raises `NotFound`."""
        return self._override("Open")

    def close(self) -> Overridden:
        """Close the gate manually, until `open`, `auto` or `reset`. Raises `NotFound`."""
        return self._override("Closed")

    def auto(self) -> Overridden:
        """End a manual override: the conditions decide again. Raises `NotFound`."""
        return self._override("")

    def _override(self, phase: Literal["Open", "Closed", ""]) -> Overridden:
        return self._run(partial(flows.gates.override, to=phase))

    def wait(
        self,
        timeout: Duration | None = None,
        *,
        must_exist: bool = False,
        on_progress: Notify | None = None,
    ) -> Passed:
        """Wait until the gate is open. A `timeout` of None waits without end, 0 checks once.

        Raises `WaitTimeout`, `GateFailed`, `NotFound`.
        """
        waiter_name = self._caller.waiter(self._keys.namespace)
        wait_ms = timeout_ms(timeout)
        flow = partial(flows.gates.wait, timeout_ms=wait_ms, must_exist=must_exist, who=waiter_name)
        return self._run(flow, on_progress, timeout_ms(timeout))

    def status(self) -> GateStatus:
        """Return a consistent snapshot. Raises `NotFound`."""
        return self._run(flows.snapshots.read_gate)


def _condition(given: Conditional) -> Condition:
    if isinstance(given, models.Condition):
        return given
    if isinstance(given, str):
        return models.Condition.parse(given)
    return models.Condition.from_dict(given, where="condition")


def _members(member: str | None, count: int) -> tuple[str, int]:
    """Check the arguments, and return them for Redis: a member's name and 1, or an empty name and `count`."""
    check_count(count, "count", 1)
    if member is None:
        return "", count
    if count != 1:
        raise InvalidInput(f"member {member!r} is one, not {count}: leave out the name or the count")
    return check_holder(member, "member"), 1
