"""Waits without progress, as the metrics and Events see them."""

from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core import Konductor
from konductor_core.controller.observability.stalls import StallDetector
from konductor_core.models import Listener
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    import pytest

    from konductor_core.models import BarrierStatus
    from tests.support.servers import Server

B = ObjectRef(Kind.BARRIER, "etl", "b")
MINUTE = 60_000


class Clock:
    def __init__(self) -> None:
        self.now = 1_000.0

    def __call__(self) -> float:
        return self.now


def waited_for(server: Server, minutes: int) -> BarrierStatus:
    """Return a barrier with two of three arrivals, an hour old, and a waiter that has waited for so long."""
    with Konductor(server.url, namespace="etl", holder="tester") as konductor:
        barrier = konductor.barrier("b")
        barrier.define(3)
        barrier.arrive("x")
        barrier.arrive("y")
        status = barrier.status()
    arrivals = tuple(replace(each, at_ms=status.now_ms - 60 * MINUTE) for each in status.arrivals)
    waiter = Listener(holder="w", since_ms=status.now_ms - minutes * MINUTE, request="r")
    return replace(status, arrivals=arrivals, waiting=1, waiters=(waiter,))


def test_a_wait_without_progress_grows_between_snapshots(any_server: Server) -> None:
    clock = Clock()
    stalls = StallDetector(clock=clock)
    stalls.note(B, waited_for(any_server, 5))
    clock.now += 60
    assert stalls.stalled() == {B: 360}
    assert stalls.waited(B) == 360


def test_an_arrival_is_progress_and_the_wait_goes_on(any_server: Server) -> None:
    clock = Clock()
    stalls = StallDetector(clock=clock)
    status = waited_for(any_server, 5)
    stalls.note(B, status)
    clock.now += 60
    stalls.note(B, replace(status, arrived=3, now_ms=status.now_ms + MINUTE))
    clock.now += 10
    assert stalls.stalled() == {B: 10}
    assert stalls.waited(B) == 370


def test_a_new_controller_knows_when_the_last_one_has_arrived(any_server: Server) -> None:
    stalls = StallDetector(clock=Clock())
    stalls.note(B, waited_for(any_server, 90))
    assert stalls.stalled() == {B: 3600}


def test_where_no_request_waits_nothing_stalls(any_server: Server) -> None:
    stalls = StallDetector(clock=Clock())
    status = waited_for(any_server, 5)
    stalls.note(B, status)
    stalls.note(B, replace(status, waiting=0, waiters=()))
    assert stalls.stalled() == {}


def test_a_standby_waits_on_purpose(any_server: Server, request: pytest.FixtureRequest) -> None:
    """So do the waiters of a lease, and of a semaphore whose pause has an end."""
    election, lease, paused = (
        ObjectRef(kind, "etl", name)
        for kind, name in ((Kind.SEMAPHORE, "leader"), (Kind.LEASE, "l"), (Kind.SEMAPHORE, "paused"))
    )
    stalls = StallDetector(standby=election, clock=Clock())
    with Konductor(any_server.url, namespace="etl", holder=request.node.name) as konductor:
        konductor.semaphore("leader").define(1)
        konductor.semaphore("paused").define(1)
        konductor.semaphore("paused").pause("1h")
        konductor.lease("l").define()
        for key in (election, lease, paused):
            status = getattr(konductor, key.kind.lower())(key.name).status()
            stalls.note(key, replace(status, waiting=1))
    assert stalls.stalled() == {}
    assert stalls.waited_for("etl", 0) == [paused]
