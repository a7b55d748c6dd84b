"""Mutexes, leases and RWMutexes do what the model of permits does, with holders that never change their share."""

from typing import TYPE_CHECKING, Any

import pytest

from konductor_core.models import LeaseStatus, MutexStatus, RWMutexStatus
from konductor_core.values.amounts import MODE_PERMITS
from konductor_core.values.durations import MAX_BYPASS
from konductor_core.values.identity import Kind
from tests.lua.machine import profile, try_out
from tests.lua.machine_semaphore import SemaphoreMachine

if TYPE_CHECKING:
    from tests.support.servers import Server


class LockMachine(SemaphoreMachine):
    """One object with one permit, and a spec with nothing but a TTL."""

    total = 1

    def possible(self, spec: Any) -> Any:
        return (self.total, spec[1], "Strict", MAX_BYPASS)

    def amount(self, drawn: int) -> int:  # noqa: ARG002 - there is one
        return 1

    def resize(self, permits: int) -> None:
        """Nothing: the number of permits is fixed."""

    def check_kind(self, status: Any) -> None:
        assert status.phase in {"Unlocked", "Locked", "Available", "Held", "ReadLocked", "WriteLocked"}
        if isinstance(status, RWMutexStatus):
            assert (status.writer is None) or status.holders_total == 1
            assert (status.phase == "WriteLocked") == (status.writer is not None)
        if isinstance(status, MutexStatus):
            assert (status.phase == "Locked") == bool(status.holders)
        if isinstance(status, LeaseStatus):
            grants = [event.holder for event in self.sem.events(1000) if event.type == "granted"]
            assert status.transitions <= len(grants)


class MutexMachine(LockMachine):
    kind = Kind.MUTEX


class LeaseMachine(LockMachine):
    kind = Kind.LEASE


class RWMutexMachine(LockMachine):
    kind = Kind.RWMUTEX
    total = MODE_PERMITS["write"]

    def amount(self, drawn: int) -> int:
        return MODE_PERMITS["read" if drawn == 1 else "write"]


MACHINES = pytest.mark.parametrize("machine", [MutexMachine, LeaseMachine, RWMutexMachine])


@MACHINES
@pytest.mark.extended
def test_a_lock_on_fakeredis_does_what_the_model_does(machine: type[LockMachine]) -> None:
    try_out(lambda: machine(None), profile(20, 600, 25))


@MACHINES
@pytest.mark.extended
def test_a_lock_on_a_real_server_does_what_the_model_does(machine: type[LockMachine], any_server: Server) -> None:
    try_out(lambda: machine(any_server), profile(35, 3_000, 25))
