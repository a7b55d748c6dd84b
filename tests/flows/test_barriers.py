"""The protocol of barriers, without a server."""

import pytest

from konductor_core.errors import BarrierFailed, NotFound, Replaced, Unavailable, WaitTimeout
from konductor_core.flows.opening.barriers import arrive, arrive_and_wait, wait
from konductor_core.flows.protocol.steps import REPORTED, RESUBSCRIBED, Call, Listen, Sleep, Subscribe
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.flows.stage import Stage

KEYS = ObjectKeys("ns", Kind.BARRIER, "b")
AWAY = Unavailable("Redis at x cannot be reached", passing=True)
SECOND = 1_000
NOW_EPOCH = "1800000000000005"
OLD_EPOCH = "1800000000000001"
NEW_EPOCH = "1800000000000009"


def looked(
    stage: Stage, code: str = "waiting", *, cycle: int = 1, epoch: str = NOW_EPOCH, look: int = -1, arrived: int = 2
) -> None:
    """Answer a look at the barrier."""
    assert stage.at(Call).function == FUNCTIONS["barrier_wait"]
    if code == "absent":
        stage.reply("absent", -1, "", 0, 0, 0, -1, "")
    else:
        stage.reply(code, look, epoch, cycle, arrived, 5, -1, "timeout with 2/5 arrived" if code == "failed" else "")


def listening(timeout_ms: int | None = None, *, cycle: int = 1, look: int = -1, asked: int | None = None) -> Stage:
    """Return a wait that has subscribed, looked again, and listens."""
    stage = Stage(wait(KEYS, "a", timeout_ms, cycle=asked))
    looked(stage, cycle=cycle, look=look)
    assert stage.at(Subscribe).channel == KEYS.state
    stage.answer()
    looked(stage, cycle=cycle, look=look)
    stage.at(Listen)
    return stage


def left(stage: Stage) -> None:
    """Assert that the wait takes itself off the list now, and let it."""
    assert stage.at(Call).function == FUNCTIONS["latch_leave"]
    stage.reply("left", -1)


# ------------------------------------------------------------------ waiting


def test_an_open_barrier_takes_one_call() -> None:
    stage = Stage(wait(KEYS, "a", None))
    looked(stage, "open", arrived=5)
    assert (stage.result.arrived, stage.result.needed, stage.result.cycle) == (5, 5, 1)


def test_a_waiter_asks_again_after_it_has_subscribed() -> None:
    stage = Stage(wait(KEYS, "a", None))
    looked(stage)
    stage.at(Subscribe)
    stage.answer()
    looked(stage, "open", arrived=5)
    assert stage.result.arrived == 5


def test_an_open_message_ends_the_wait_without_a_call() -> None:
    stage = listening()
    stage.answer(f"open {NOW_EPOCH} 1 5 5", after=7)
    assert (stage.result.arrived, stage.result.needed, stage.result.epoch) == (5, 5, NOW_EPOCH)


def test_a_failed_message_ends_the_wait_with_the_reason() -> None:
    stage = listening()
    stage.answer(f"failed {NOW_EPOCH} 1 2 5 timeout with 2/5 arrived")
    stage.answer(None)  # it is not superseded
    stage.answer(0)  # no participant has failed
    assert isinstance(stage.error, BarrierFailed)
    assert "barrier/b has failed: timeout with 2/5 arrived" in str(stage.error)


def test_a_reply_of_a_failed_barrier_ends_the_wait() -> None:
    stage = Stage(wait(KEYS, "a", None))
    looked(stage, "failed")
    stage.answer(None)  # it is not superseded
    stage.answer(0)  # no participant has failed
    assert isinstance(stage.error, BarrierFailed)


def test_progress_in_replies_and_messages_is_reported_once() -> None:
    stage = listening()
    stage.answer(f"progress {NOW_EPOCH} 1 2 5")
    stage.answer(f"progress {NOW_EPOCH} 1 4 5")
    stage.at(Listen)
    assert stage.said == ["2/5 arrived, waiting for 3 more", "4/5 arrived, waiting for 1 more"]


def test_the_waiter_named_by_a_progress_message_asks_again_after_a_second() -> None:
    stage = Stage(wait(KEYS, "a", None))
    request = stage.at(Call).args[0]
    looked(stage)
    stage.answer()
    looked(stage)
    stage.answer(f"progress {NOW_EPOCH} 1 2 5 another-request")
    assert stage.at(Listen).seconds == pytest.approx(25)
    stage.answer(f"progress {NOW_EPOCH} 1 3 5 {request}")
    assert stage.at(Listen).seconds == pytest.approx(1.05)


def test_the_heartbeat_makes_up_for_a_lost_message() -> None:
    stage = listening()
    assert stage.at(Listen).seconds == pytest.approx(25)
    stage.answer(None, after=25)
    looked(stage, "open")
    assert stage.result


def test_a_waiter_asks_again_at_the_deadline_of_the_barrier() -> None:
    stage = listening(look=3_000)
    assert stage.at(Listen).seconds == pytest.approx(3)
    stage.answer(None, after=3)
    looked(stage, "failed")
    stage.answer(None)  # it is not superseded
    stage.answer(0)  # no participant has failed
    assert isinstance(stage.error, BarrierFailed)


@pytest.mark.parametrize("text", ["", "hello", "open", f"open {NOW_EPOCH} 1 all", f"progress {NOW_EPOCH} 1"])
def test_after_a_message_that_konductor_did_not_write_the_waiter_asks(text: str) -> None:
    stage = listening()
    stage.answer(text)
    looked(stage, "open", arrived=5)
    assert stage.result.arrived == 5


def test_after_a_reconnect_the_waiter_asks_immediately() -> None:
    stage = listening()
    stage.answer(RESUBSCRIBED)
    looked(stage, "open")
    assert stage.result


def test_after_a_lost_subscription_the_waiter_subscribes_again_and_then_asks() -> None:
    stage = listening()
    stage.fail(AWAY)
    stage.answer(False, after=stage.at(Sleep).seconds)  # noqa: FBT003
    looked(stage)
    stage.at(Subscribe)
    stage.answer()
    looked(stage)
    stage.at(Listen)


def test_an_outage_is_retried_until_the_deadline() -> None:
    stage = Stage(wait(KEYS, "a", 3 * SECOND))
    stage.fail(AWAY, after=3)
    left(stage)
    assert stage.error is AWAY


def test_a_permanent_error_is_not_retried() -> None:
    wrong = Unavailable("Redis at x refused the password")
    stage = Stage(wait(KEYS, "a", None))
    stage.fail(wrong)
    left(stage)
    assert stage.error is wrong


def test_a_timeout_removes_the_waiter_and_reports_the_progress() -> None:
    stage = listening(10 * SECOND)
    assert stage.at(Listen).seconds == pytest.approx(10)
    stage.answer(None, after=10)
    looked(stage)
    left(stage)
    assert isinstance(stage.error, WaitTimeout)
    assert "timed out after 10s waiting for barrier/b: 2/5 arrived, waiting for 3 more" in str(stage.error)


def test_a_timeout_of_zero_asks_once() -> None:
    stage = Stage(wait(KEYS, "a", 0))
    looked(stage)
    left(stage)
    assert isinstance(stage.error, WaitTimeout)


def test_an_interruption_removes_the_waiter() -> None:
    stage = listening()
    stage.fail(KeyboardInterrupt())
    left(stage)
    assert isinstance(stage.error, KeyboardInterrupt)


def test_a_failing_cleanup_does_not_hide_the_interruption() -> None:
    stage = listening()
    stage.fail(KeyboardInterrupt())
    stage.fail(AWAY)
    assert isinstance(stage.error, KeyboardInterrupt)


# ------------------------------------------------- absent, reset and deleted


def test_an_absent_barrier_is_waited_for_unless_it_must_exist() -> None:
    stage = Stage(wait(KEYS, "a", None))
    looked(stage, "absent")
    assert stage.said == ["barrier/b does not exist yet"]
    stage.at(Subscribe)
    stage = Stage(wait(KEYS, "a", None, must_exist=True))
    looked(stage, "absent")
    left(stage)
    assert isinstance(stage.error, NotFound)


def test_a_wait_continues_after_a_reset_and_reports_it() -> None:
    stage = listening()
    stage.answer(f"reset {NEW_EPOCH}")
    looked(stage, epoch=NEW_EPOCH, arrived=0)
    looked(stage, epoch=NEW_EPOCH, arrived=0)
    assert stage.said[-2:] == ["barrier/b was reset, waiting for the new one", "0/5 arrived, waiting for 5 more"]
    stage.at(Listen)


def test_a_wait_continues_after_a_deletion_until_the_next_barrier_opens() -> None:
    stage = listening()
    stage.answer(f"deleted {NOW_EPOCH}")
    looked(stage, "absent")
    looked(stage, "absent")
    stage.answer(f"defined {NEW_EPOCH}")
    looked(stage, "open", epoch=NEW_EPOCH)
    assert stage.result.epoch == NEW_EPOCH
    assert "barrier/b was deleted, waiting for the new one" in stage.said


def test_a_message_of_an_epoch_that_has_ended_is_ignored() -> None:
    stage = listening()
    stage.answer(f"open {OLD_EPOCH} 1 5 5")
    stage.answer(f"failed {OLD_EPOCH} 1 1 5 timeout")
    stage.at(Listen)


# ------------------------------------------------------------------- cycles


def test_a_wait_keeps_its_first_cycle() -> None:
    stage = Stage(wait(KEYS, "a", None))
    assert stage.at(Call).args[2] == 0
    looked(stage, cycle=3)
    stage.at(Subscribe)
    stage.answer()
    assert stage.at(Call).args[2] == 3
    looked(stage, "open", cycle=3, arrived=5)
    assert stage.result.cycle == 3


def test_only_the_opening_of_its_cycle_or_a_later_one_ends_a_wait() -> None:
    stage = listening(cycle=3)
    stage.answer(f"open {NOW_EPOCH} 2 5 5")
    stage.answer(f"open {NOW_EPOCH} 3 5 5")
    assert stage.result.cycle == 3


def test_progress_of_another_cycle_is_not_reported() -> None:
    stage = listening(cycle=3)
    stage.answer(f"progress {NOW_EPOCH} 4 4 5")
    stage.at(Listen)
    assert stage.said == ["2/5 arrived, waiting for 3 more"]


def test_after_a_reset_the_script_chooses_the_cycle_again() -> None:
    stage = listening(cycle=3)
    stage.answer(f"reset {NEW_EPOCH}")
    assert stage.at(Call).args[2] == 3
    looked(stage, cycle=3, epoch=NEW_EPOCH)
    assert stage.at(Call).args[2] == 0
    looked(stage, cycle=1, epoch=NEW_EPOCH)
    stage.answer(f"open {NEW_EPOCH} 1 5 5")
    assert stage.result.cycle == 1


def test_a_wait_for_a_given_cycle_keeps_it_after_a_reset() -> None:
    stage = listening(asked=4, cycle=4)
    stage.answer(f"reset {NEW_EPOCH}")
    looked(stage, cycle=4, epoch=NEW_EPOCH)
    assert stage.at(Call).args[2] == 4


# ----------------------------------------------------------------- arriving


def arrived(stage: Stage, code: str = "arrived", *, cycle: str = "1", phase: str = "Waiting", **counts: int) -> None:
    assert stage.at(Call).function == FUNCTIONS["barrier_arrive"]
    if code == "absent":
        stage.reply("absent", -1, "", "0", 0, 0, 0, "", "")
    else:
        reason = "timeout with 2/5 arrived" if code == "failed" else ""
        stage.reply(code, -1, NOW_EPOCH, cycle, 2, 5, 5, phase, reason, **counts)


@pytest.mark.parametrize("code, counted", [("arrived", True), ("already", False), ("open", False)])
def test_an_arrival_takes_one_call_and_returns_whether_it_counted(code: str, *, counted: bool) -> None:
    stage = Stage(arrive(KEYS, "a", 60 * SECOND))
    arrived(stage, code)
    assert (stage.result.counted, stage.result.arrived, stage.result.expected) == (counted, 2, 5)


def test_an_arrival_at_a_failed_barrier_is_an_error() -> None:
    stage = Stage(arrive(KEYS, "a", 60 * SECOND))
    arrived(stage, "failed")
    stage.answer(None)  # it is not superseded
    stage.answer(0)  # no participant has failed
    assert isinstance(stage.error, BarrierFailed)
    assert "timeout with 2/5 arrived" in str(stage.error)


def test_a_missing_barrier_is_logged_once_as_a_warning() -> None:
    stage = Stage(wait(KEYS, "a", None))
    looked(stage, "absent")
    stage.answer()
    for _ in range(3):
        looked(stage, "absent")
        stage.answer(None, after=stage.at(Listen).seconds)
    assert len(stage.warned) == 1
    assert "barrier/b does not exist in namespace ns, waiting for it; if its name and kind" in stage.warned[0]


def test_an_arrival_repeats_the_same_request_until_the_barrier_exists() -> None:
    stage = Stage(arrive(KEYS, "a", 60 * SECOND))
    first = stage.at(Call).args
    arrived(stage, "absent")
    stage.at(Subscribe)
    stage.answer()
    arrived(stage, "absent")
    stage.at(Listen)
    stage.answer(f"defined {NOW_EPOCH}")
    assert stage.at(Call).args == first
    arrived(stage)
    assert stage.result.counted
    assert stage.said == ["barrier/b does not exist yet"]


def test_an_arrival_at_a_missing_barrier_ends_at_its_timeout() -> None:
    stage = Stage(arrive(KEYS, "a", 10 * SECOND))
    arrived(stage, "absent")
    stage.answer()
    arrived(stage, "absent")
    while not stage.ended:
        stage.answer(None, after=stage.at(Listen).seconds)
        arrived(stage, "absent")
    assert stage.now == pytest.approx(1010)
    assert isinstance(stage.error, NotFound)
    assert stage.now == pytest.approx(1010)


def test_an_arrival_without_a_timeout_fails_immediately_at_a_missing_barrier() -> None:
    stage = Stage(arrive(KEYS, "a", 0))
    arrived(stage, "absent")
    assert isinstance(stage.error, NotFound)


def test_an_arrival_that_waits_for_its_barrier_retries_during_an_outage() -> None:
    stage = Stage(arrive(KEYS, "a", 60 * SECOND))
    arrived(stage, "absent")
    stage.fail(AWAY)
    stage.answer(False, after=stage.at(Sleep).seconds)  # noqa: FBT003
    stage.at(Subscribe)
    stage.answer()
    arrived(stage)
    assert stage.result.counted


def test_an_arrival_that_waits_for_its_barrier_warns_of_each_outage() -> None:
    stage = Stage(arrive(KEYS, "a", 60 * SECOND))
    arrived(stage, "absent")
    stage.answer()
    for _ in range(2):
        for _ in range(5):
            stage.fail(AWAY)
            stage.answer(after=1)
        stage.answer()
        arrived(stage, "absent")
    assert stage.warned.count("Redis at x cannot be reached, still waiting for barrier/b") == 2


def test_an_arrival_that_waits_for_its_barrier_outlasts_a_server_that_has_forgotten_its_user() -> None:
    stage = Stage(arrive(KEYS, "a", 60 * SECOND))
    arrived(stage, "absent")
    stage.fail(Unavailable("Redis at x refuses the user", forgotten=True))
    stage.at(Sleep)


def test_arrive_and_wait_waits_for_the_cycle_and_the_epoch_of_the_arrival() -> None:
    stage = Stage(arrive_and_wait(KEYS, "a", None, 0, who="pod-a a"))
    arrived(stage, cycle="3")
    assert stage.at(Call).args[1:] == ("a", 3, NOW_EPOCH, "pod-a a")
    looked(stage, "open", cycle=3)
    assert stage.result.cycle == 3


def test_arrive_and_wait_ends_when_a_message_names_another_epoch() -> None:
    for message in (f"reset {NEW_EPOCH}", f"deleted {NOW_EPOCH}", f"open {NEW_EPOCH} 1 5 5"):
        stage = Stage(arrive_and_wait(KEYS, "a", None, 0))
        arrived(stage)
        looked(stage)
        stage.answer()
        looked(stage)
        stage.answer(message)
        assert isinstance(stage.error, Replaced)


@pytest.mark.parametrize("code", ["reset", "absent"])
def test_arrive_and_wait_ends_when_a_reply_names_another_epoch(code: str) -> None:
    stage = Stage(arrive_and_wait(KEYS, "a", None, 0))
    arrived(stage)
    looked(stage, code, epoch=NEW_EPOCH)
    assert isinstance(stage.error, Replaced)


# ----------------------------------------------------------------- replicas


def test_an_arrival_that_enough_replicas_acknowledge_is_counted() -> None:
    stage = Stage(arrive(KEYS, "a", 0))
    assert stage.at(Call).replicas == REPORTED
    arrived(stage, acks=1, replicas=1)
    assert stage.result.counted


@pytest.mark.parametrize("waits", [False, True])
def test_an_arrival_that_too_few_replicas_acknowledge_is_an_error(waits: bool) -> None:  # noqa: FBT001
    """It may be counted, or not after a failover: to arrive again under the same id is right in both cases."""
    flow = arrive_and_wait(KEYS, "a", None, 0) if waits else arrive(KEYS, "a", 0)
    stage = Stage(flow)
    arrived(stage, acks=1, replicas=2)
    assert isinstance(stage.error, Unavailable)
    assert "1 of 2 replicas acknowledged the arrival at barrier/b" in str(stage.error)
    assert "same id" in str(stage.error.hint)
