"""The history of objects is reported once, in Kubernetes Events."""

from typing import TYPE_CHECKING

import pytest

from konductor_core.controller.observability.events import _message
from konductor_core.flows.acquisition import leases
from konductor_core.models.objects import Event
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import HOUR
from konductor_core.values.identity import Kind
from tests.controller.stage import Stage, eventually
from tests.support.clocks import AgeingClock

if TYPE_CHECKING:
    from tests.support.servers import Server

B, S = Kind.BARRIER, Kind.SEMAPHORE


def told(stage: Stage, name: str) -> list[tuple[str, str, int]]:
    return sorted((each["reason"], each["type"], each["count"]) for each in stage.api.events(name))


async def test_opening_and_failing_are_reported(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(B, "opens", {"expected": 1})
        await stage.api.apply(B, "fails", {"expected": 1, "timeout": "300ms"})
        await stage.shown("opens", arrived=0)
        await stage.konductor.barrier("opens").arrive("x")
        await eventually(lambda: told(stage, "opens") == [("Opened", "Normal", 1)], "the opening is reported")
        await eventually(lambda: told(stage, "fails") == [("Failed", "Warning", 1)], "the failure is reported")
        event = stage.api.events("opens")[0]
        assert event["message"] == "It is open: 1 arrived."
        assert event["involvedObject"]["uid"] == stage.api.uid(B, "opens")


async def test_lost_and_forcibly_released_leases_are_reported(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(S, "s", {"permits": 2})
        await stage.shown("s", S, available=2)
        await stage.konductor.semaphore("s").acquire(holder="dead", ttl="400ms")
        await stage.konductor.semaphore("s").acquire(holder="greedy", ttl="1h")
        await stage.konductor.semaphore("s").force_release("greedy")
        lost = leases.report_lost(ObjectKeys("etl", S, "s"), "greedy", 7, leases.lost_detail("it has ended", ""))
        await stage.konductor.driver.run(lost)
        wanted = [("Expired", "Warning", 1), ("ForceReleased", "Warning", 1), ("Lost", "Warning", 1)]
        await eventually(lambda: told(stage, "s") == wanted, "all are reported")
        messages = {each["reason"]: each["message"] for each in stage.api.events("s")}
        assert messages["Expired"] == "The lease of dead expired without a renewal."
        assert messages["ForceReleased"] == "The lease of greedy was released by force, by tester."
        assert messages["Lost"] == "The lease of greedy was lost, as its holder reported."


async def test_many_events_of_one_type_are_reported_together(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        await stage.api.apply(S, "s", {"permits": 40})
        await stage.shown("s", S, available=40)
        for number in range(40):
            await stage.konductor.semaphore("s").acquire(holder=f"dead-{number}", ttl="1h")
        with any_server.client() as client:
            AgeingClock(client).advance(HOUR)
        await stage.konductor.semaphore("s").status()  # finds that all have expired
        await stage.shown("s", S, available=40, holders=[])
        await eventually(lambda: sum(each["count"] for each in stage.api.events("s")) == 40, "all are reported")
        assert len(stage.api.events("s")) == 1


async def test_a_restarted_controller_reports_nothing_twice(any_server: Server) -> None:
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await stage.api.apply(B, "b", {"expected": 1})
            await stage.shown("b", arrived=0)
            await stage.konductor.barrier("b").arrive("x")
            await eventually(lambda: told(stage, "b"), "the opening is reported")
        async with stage.controller() as controller:
            await eventually(lambda: controller.sweep.done_at and not controller.queue.backlog(), "all were checked")
        assert told(stage, "b") == [("Opened", "Normal", 1)]


async def test_a_namespace_that_refuses_events_delays_nothing(any_server: Server) -> None:
    async with Stage(any_server.url) as stage, stage.controller():
        stage.api.refuse = lambda request: 403 if "events" in str(request.url) else None
        await stage.api.apply(B, "b", {"expected": 1})
        await stage.shown("b", arrived=0)
        await stage.konductor.barrier("b").arrive("x")
        await stage.shown("b", phase="Open")


@pytest.mark.parametrize(
    "holders, wanted",
    [
        ([None, None], "2 times: it was reset."),
        (["a", None], "2 times: it was reset."),
        (["a", "b"], "2 times: it was reset; also of b."),
        (["a", "b", "c", "d", "e"], "5 times: it was reset; also of b, c and 2 more."),
    ],
)
def test_a_message_for_several_events_names_only_the_holders_that_they_have(holders, wanted):
    events = [Event(at_ms=1, id="1-0", type="reset", holder=holder) for holder in holders]
    assert _message("it was reset", events) == wanted
