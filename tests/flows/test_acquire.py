"""The protocol of acquire, without a server."""

from typing import Any

import pytest

from konductor_core.errors import (
    AlreadyWaiting,
    Denied,
    Impossible,
    InvalidInput,
    KonductorError,
    NotFound,
    Unavailable,
    WaitTimeout,
    WouldBlock,
)
from konductor_core.flows.acquisition.permits import RENEW, AcquireRequest, LeaseState, acquire
from konductor_core.flows.acquisition.requests import ACQUIRE
from konductor_core.flows.protocol.named_fields import to_words
from konductor_core.flows.protocol.steps import (
    CONFIGURED,
    HEARTBEAT_DUE,
    KEPT,
    REPORTED,
    RESUBSCRIBED,
    Answer,
    Block,
    Call,
    Lane,
    Receive,
    Send,
    Sleep,
)
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.members import member_name
from konductor_core.values.process import Owner
from tests.flows.stage import Stage, nearly

AWAY = Unavailable("Redis at x cannot be reached", passing=True)
SECOND = 1_000
BUSY = {"object": "semaphore/x", "position": 1, "waiting": 2, "in_use": 3, "permits": 3}


def a_request(*, names: tuple[str, ...] = ("x",)) -> AcquireRequest:
    objects = tuple(ObjectKeys("ns", Kind.SEMAPHORE, name) for name in names)
    return AcquireRequest(objects, (1,) * len(objects), "a", owner=Owner())


def granted(stage: Stage, token: int = 7, left: int = 30 * SECOND, *, after: float = 0.0, **counts: int) -> None:
    stage.reply("granted", -1, str(token), left, after=after, **counts)


def queued(stage: Stage, *, look: int = -1, position: int = 1, code: str = "queued", permits: int = 3) -> None:
    stage.reply(code, look, *to_words(BUSY | {"position": position, "permits": permits}))


def waiting(timeout_ms: int | None = None, request: AcquireRequest | None = None, *, look: int = -1) -> Stage:
    """Return a flow that has queued and blocks."""
    stage = Stage(acquire(request or a_request(), timeout_ms))
    queued(stage, look=look)
    stage.at(Block)
    return stage


def cancelled(stage: Stage, reason: str) -> None:
    """Assert that the flow cancels its request now, and let it."""
    call = stage.at(Call)
    assert (call.function, call.args[2]) == (FUNCTIONS["permit_cancel"], reason)
    stage.reply("cancelled", -1)


# ------------------------------------------------------------------- tries


def test_a_try_that_is_granted_takes_one_call() -> None:
    request = a_request()
    stage = Stage(acquire(request, 0))
    call = stage.at(Call)
    assert (call.function, call.args[:3]) == (FUNCTIONS["permit_acquire"], (request.request, "a", "try"))
    granted(stage)
    assert [hold.token for hold in stage.result] == [7]


def test_a_try_that_would_block_is_refused_and_cancels_nothing() -> None:
    stage = Stage(acquire(a_request(), 0))
    stage.reply("refused", -1, *to_words(BUSY))
    assert isinstance(stage.error, WouldBlock)
    assert "3/3 permits in use, 2 waiting" in str(stage.error)


def test_a_try_without_a_reply_cancels_a_possible_grant() -> None:
    stage = Stage(acquire(a_request(), 0))
    stage.fail(AWAY)
    cancelled(stage, "cancelled")
    assert stage.error is AWAY


# ------------------------------------------------------------------ waiting


def test_a_waiter_blocks_on_its_list_and_confirms_with_the_same_call() -> None:
    request = a_request()
    stage = Stage(acquire(request, None))
    first = stage.at(Call)
    queued(stage)
    assert stage.at(Block).keys == request.lists
    stage.answer("granted 7", after=3)
    assert stage.at(Call).args == first.args
    granted(stage)
    assert [(hold.holder, hold.token, hold.ttl_ms) for hold in stage.result] == [("a", 7, 30 * SECOND)]


def test_no_call_of_a_wait_takes_much_longer_than_the_deadline() -> None:
    stage = Stage(acquire(a_request(), 5 * SECOND))
    assert stage.at(Call).seconds == pytest.approx(5)
    stage.fail(AWAY, after=4.5)
    stage.answer(after=0.1)
    assert stage.at(Call).seconds == 1, "a slow network may still bring the answer"
    stage.fail(AWAY, after=1)
    assert stage.at(Call).seconds == 2
    cancelled(stage, "cancelled")
    assert stage.error is AWAY


def test_a_wait_with_only_expired_grants_ends_at_its_deadline() -> None:
    stage = Stage(acquire(a_request(), 5 * SECOND))
    granted(stage, left=100, after=3)
    granted(stage, left=100, after=3)
    cancelled(stage, "timeout")
    assert isinstance(stage.error, WaitTimeout)


def test_a_lease_counts_from_before_its_request_was_sent() -> None:
    stage = Stage(acquire(a_request(), 0), now=1000.0)
    granted(stage, left=30 * SECOND, after=2.0)
    assert [hold.deadline for hold in stage.result] == [nearly(1030)]


def test_a_lease_without_an_end_has_no_deadline() -> None:
    stage = Stage(acquire(a_request(), 0))
    granted(stage, left=-1)
    assert [(hold.deadline, hold.ttl_ms) for hold in stage.result] == [(float("inf"), 0)]


def test_each_of_several_leases_has_its_own_deadline() -> None:
    stage = Stage(acquire(a_request(names=("x", "y", "z")), 0), now=0.0)
    stage.reply("granted", -1, "7", 30_000, "8", 10_000, "9", -1)
    holds: list[LeaseState] = stage.result
    assert [(hold.token, hold.ttl_ms) for hold in holds] == [(7, 30_000), (8, 10_000), (9, 0)]
    assert [hold.deadline for hold in holds] == [nearly(30), nearly(10), float("inf")]


def test_a_waiter_whose_grant_expired_queues_again() -> None:
    stage = waiting()
    stage.answer("granted 7")
    queued(stage, position=2)
    stage.at(Block)
    assert stage.said[-1] == "position 2 in the queue, 3/3 permits in use"


def test_a_grant_that_arrives_after_its_ttl_is_requested_again() -> None:
    stage = Stage(acquire(a_request(), None))
    granted(stage, left=5 * SECOND, after=6.0)
    assert stage.at(Call).function == FUNCTIONS["permit_acquire"]
    granted(stage, token=8, left=5 * SECOND, after=1.0)
    assert [hold.token for hold in stage.result] == [8]


def test_a_wait_for_a_ttl_that_no_grant_outlives_ends_with_an_error() -> None:
    stage = Stage(acquire(a_request(), None))
    granted(stage, left=5, after=0.01)
    assert isinstance(stage.error, InvalidInput)
    assert "semaphore/x has a ttl of 5ms" in str(stage.error)


def test_a_waiter_blocks_until_its_next_check() -> None:
    stage = waiting(look=2_500)
    assert stage.at(Block).seconds == pytest.approx(2.5)
    stage.answer(None, after=2.5)
    stage.at(Call)


def test_a_waiter_sends_a_heartbeat_every_25_seconds() -> None:
    stage = waiting()
    assert stage.at(Block).seconds == pytest.approx(25)
    stage.answer(None, after=25)
    stage.at(Call)


def test_a_heartbeat_of_the_driver_replaces_that_of_the_waiter() -> None:
    assert not waiting().at(Block).is_far_back
    stage = Stage(acquire(a_request(), 600 * SECOND))
    queued(stage, position=1001)
    assert stage.at(Block).is_far_back
    stage.answer(KEPT)
    assert (stage.at(Block).seconds, stage.at(Block).is_far_back) == (pytest.approx(600), False)
    stage.answer(HEARTBEAT_DUE)
    assert stage.at(Call).lane is Lane.WAITING


@pytest.mark.parametrize(
    "look, message, lane",
    [(-1, None, Lane.WAITING), (-1, RESUBSCRIBED, Lane.WAITING), (-1, "look", Lane.ORDINARY), (9, None, Lane.ORDINARY)],
)
def test_a_call_that_may_bring_a_grant_does_not_queue_with_heartbeats(
    look: int, message: str | None, lane: Lane
) -> None:
    stage = waiting(look=look)
    stage.answer(message, after=25)
    assert stage.at(Call).lane is lane


def test_a_waiter_that_wakes_early_continues_to_block() -> None:
    stage = waiting()
    stage.answer(None, after=10)
    assert stage.at(Block).seconds == pytest.approx(15)


def test_a_new_head_of_the_queue_gets_the_time_of_its_check_in_a_message() -> None:
    stage = waiting()
    stage.answer("arm 4000", after=1)
    assert stage.at(Block).seconds == pytest.approx(4)
    assert stage.said[-1].startswith("position 1 in the queue")


def test_a_waiter_behind_the_head_gets_the_time_of_its_check_and_keeps_its_position() -> None:
    stage = Stage(acquire(a_request(), None))
    queued(stage, position=3)
    stage.answer("watch 4000", after=1)
    assert stage.at(Block).seconds == pytest.approx(4)
    assert stage.said == ["position 3 in the queue, 3/3 permits in use"]


@pytest.mark.parametrize("word", ["arm", "watch"])
def test_a_check_that_is_due_is_not_postponed(word: str) -> None:
    """The scripts have noted it, and take a waiter that never looks for dead."""
    stage = waiting(look=2_000)
    stage.answer(f"{word} 9000", after=1.9)
    assert stage.at(Call).function == FUNCTIONS["permit_acquire"]


def test_without_a_next_check_only_the_heartbeat_remains() -> None:
    stage = waiting(look=2_000)
    stage.answer("arm -1", after=1)
    assert stage.at(Block).seconds == pytest.approx(24)


@pytest.mark.parametrize(
    "message",
    ["look", "probe", "deleted", "", "arm", "watch soon", f"arm {'9' * 400}", "granted", f"granted 1 2 {'9' * 5000}"],
)
def test_any_other_message_makes_the_waiter_ask_again(message: str) -> None:
    stage = waiting()
    stage.answer(message)
    assert stage.at(Call).function == FUNCTIONS["permit_acquire"]


def test_a_missing_object_is_logged_once_as_a_warning_after_seconds() -> None:
    stage = Stage(acquire(a_request(), None))
    queued(stage, code="absent")
    assert stage.warned == []
    for _ in range(3):
        stage.answer(None, after=stage.at(Block).seconds)
        queued(stage, code="absent")
    assert len(stage.warned) == 1
    assert "semaphore/x does not exist in namespace ns, waiting for it; if its name and kind" in stage.warned[0]


def test_a_waiter_reports_a_deletion_and_waits_for_the_next_object() -> None:
    stage = waiting()
    stage.answer("deleted")
    queued(stage, code="absent", permits=0)
    assert stage.said[-2:] == ["semaphore/x was deleted, waiting for a new one", "semaphore/x does not exist yet"]
    stage.at(Block)


def test_an_absent_object_is_waited_for_unless_it_must_exist() -> None:
    stage = Stage(acquire(a_request(), None))
    queued(stage, code="absent")
    stage.at(Block)
    stage = Stage(acquire(a_request(), None, must_exist=True))
    assert stage.at(Call).args[2] == "must-exist"
    queued(stage, code="absent")
    assert isinstance(stage.error, NotFound)


def test_progress_is_reported_on_changes_with_the_time_left() -> None:
    stage = Stage(acquire(a_request(), 60 * SECOND))
    for position in (2, 2, 1):
        queued(stage, position=position)
        stage.answer(None, after=25)
    assert stage.said == [f"position {n} in the queue, 3/3 permits in use" for n in (2, 1)]
    assert stage.deadlines == [60.0, 10.0]


def test_a_paused_semaphore_is_reported() -> None:
    stage = Stage(acquire(a_request(), None))
    queued(stage, permits=0)
    assert stage.said == ["semaphore/x is paused (0 permits), position 1 in the queue"]


# ------------------------------------------------------- a grant to a waiter


def woken(*, claims: bool, after: float = 0.0, ttl_ms: int = 30 * SECOND) -> Stage:
    """Return a flow that queued at the server's 5,000 ms, and is woken `after` seconds by a grant of 8,000 ms."""
    request = a_request()
    request.claims = claims
    stage = Stage(acquire(request, None), now=100.0)
    stage.reply("queued", -1, *to_words(BUSY), "now_ms", "5000", after=0.1)
    stage.answer(f"granted 8000 7 {ttl_ms}", after=3 + after)
    return stage


def test_a_waiter_confirms_its_grant_by_a_renewal_on_the_connection_that_woke_it() -> None:
    stage = woken(claims=False)
    assert (stage.at(Send).call.function, stage.at(Send).call.args) == (
        RENEW,
        ("a", 7, 30 * SECOND, member_name(Owner())),
    )
    stage.answer("sent")
    assert stage.at(Receive).sent == "sent"
    stage.answer(Answer(103.1, ["renewed", -1, "7", 30 * SECOND, 1], 0, 103.2))
    assert [(hold.token, hold.deadline) for hold in stage.result] == [(7, nearly(133.1))]


def test_a_caller_whose_lease_confirms_itself_begins_once_that_was_sent() -> None:
    """Its lease counts from before the call that the server answered at 5,000 ms, and lasts for the claim window."""
    stage = woken(claims=True)
    stage.answer("sent")
    (hold,) = stage.result
    assert (hold.token, hold.ttl_ms, hold.take_confirmation()) == (7, 30 * SECOND, "sent")
    assert hold.deadline == pytest.approx(100 + 3 + 5, abs=0.05)
    assert hold.deadline <= 108


def test_a_grant_with_a_ttl_below_the_claim_window_is_not_believed_for_longer() -> None:
    stage = woken(claims=True, ttl_ms=1 * SECOND)
    stage.answer("sent")
    assert [hold.deadline for hold in stage.result] == [nearly(104.1)]


@pytest.mark.parametrize("after", [3.0, 60.0])
def test_a_process_that_was_stopped_over_its_grant_asks_first(after: float) -> None:
    assert woken(claims=True, after=after).at(Call).function == ACQUIRE


def test_a_confirmation_that_the_driver_does_not_send_ahead_waits_for_replicas() -> None:
    stage = woken(claims=True)
    stage.answer(None)
    assert (stage.at(Call).function, stage.at(Call).replicas) == (RENEW, CONFIGURED)


@pytest.mark.parametrize("claims", [True, False])
def test_a_waiter_that_could_not_send_its_confirmation_asks_again(claims: bool) -> None:  # noqa: FBT001 - a parameter
    stage = woken(claims=claims)
    stage.answer(None)
    assert stage.at(Call).function == RENEW
    stage.fail(AWAY)
    assert stage.at(Call).function == ACQUIRE


# -------------------------------------------------------------- how it ends


def test_a_timeout_cancels_the_request_and_reports_the_last_state() -> None:
    stage = waiting(10 * SECOND)
    assert stage.at(Block).seconds == pytest.approx(10)
    stage.answer(None, after=10)
    cancelled(stage, "timeout")
    assert isinstance(stage.error, WaitTimeout)
    assert "timed out after 10s waiting for semaphore/x: position 1 in the queue" in str(stage.error)


@pytest.mark.parametrize("interruption", [KeyboardInterrupt(), SystemExit(143)])
def test_an_interruption_while_blocked_cancels_the_request_and_is_raised(interruption: BaseException) -> None:
    stage = waiting()
    stage.fail(interruption)
    cancelled(stage, "cancelled")
    assert stage.error is interruption


def test_an_interruption_of_the_call_cancels_a_possible_grant() -> None:
    stage = waiting()
    stage.answer("granted 7")
    stage.fail(KeyboardInterrupt())
    cancelled(stage, "cancelled")
    assert isinstance(stage.error, KeyboardInterrupt)


def test_a_failing_cancel_does_not_hide_the_error() -> None:
    stage = waiting()
    stage.fail(KeyboardInterrupt())
    stage.fail(AWAY)
    assert isinstance(stage.error, KeyboardInterrupt)


def test_a_closed_flow_ends_without_another_step() -> None:
    flow: Any = acquire(a_request(), None)
    stage = Stage(flow)
    queued(stage)
    flow.close()
    assert flow.gi_frame is None


@pytest.mark.parametrize(
    "code, error, words",
    [
        ("impossible", Impossible, "has 3 permits: 1 can never be granted"),
        ("refused", WouldBlock, "would block"),
        ("duplicate", AlreadyWaiting, "already waiting"),
        ("fixed", Denied, "holds another number of permits"),
        ("cancelled", Denied, "was cancelled"),
    ],
)
def test_a_refusal_ends_the_wait_with_the_reason(code: str, error: type[Exception], words: str) -> None:
    stage = waiting()
    stage.answer("look")
    queued(stage, code=code)
    cancelled(stage, "cancelled")  # that wakes the holder's other requests, which wait behind this one
    assert isinstance(stage.error, error)
    assert words in str(stage.error)


def test_a_refused_try_has_a_remedy_for_callers_of_the_library() -> None:
    stage = waiting()
    stage.answer("look")
    queued(stage, code="refused")
    cancelled(stage, "cancelled")
    assert isinstance(stage.error, WouldBlock)
    assert stage.error.hint == "wait with a timeout above 0"


def test_a_second_waiter_of_a_holder_pauses_for_the_probe_and_learns_of_the_first() -> None:
    stage = Stage(acquire(a_request(), None))
    queued(stage, code="probing", look=1_000)
    assert stage.at(Sleep).seconds == pytest.approx(1)
    stage.answer(False, after=1)  # noqa: FBT003 - it was not stopped
    queued(stage, code="duplicate")
    assert isinstance(stage.error, AlreadyWaiting)


# ------------------------------------------------------------- Redis is away


def test_an_outage_is_retried_with_backoff() -> None:
    stage = Stage(acquire(a_request(), None))
    pauses = []
    for _ in range(10):
        stage.fail(AWAY)
        pauses.append(stage.at(Sleep).seconds)
        stage.answer(False, after=pauses[-1])  # noqa: FBT003
    assert pauses[0] <= 0.05
    assert 1.0 <= pauses[-1] <= 2.0
    assert stage.said == ["Redis at x cannot be reached, trying again"]
    granted(stage)
    assert stage.result


@pytest.mark.parametrize("outages, warnings", [([2], 0), ([2, 2], 0), ([60], 1), ([4, 4], 2)])
@pytest.mark.parametrize("hint, advice", [("", ""), ("is it running?", "; is it running?")])
def test_each_outage_of_some_seconds_is_logged_once_as_a_warning(outages, warnings, hint, advice) -> None:
    stage = waiting()
    for seconds in outages:
        for _ in range(seconds + 1):
            stage.fail(Unavailable("Redis at x cannot be reached", hint=hint, passing=True))
            stage.answer(False, after=1)  # noqa: FBT003
        queued(stage)
    assert stage.warned == [f"Redis at x cannot be reached, still waiting for semaphore/x{advice}"] * warnings


def test_at_the_deadline_an_outage_raises_its_own_error() -> None:
    stage = Stage(acquire(a_request(), 3 * SECOND))
    stage.fail(AWAY, after=2)
    assert stage.at(Sleep).seconds <= 1
    stage.answer(False, after=1)  # noqa: FBT003
    stage.fail(AWAY)
    cancelled(stage, "cancelled")
    assert stage.error is AWAY


def test_a_permanent_error_is_not_retried() -> None:
    wrong = Unavailable("Redis at x refused the password")
    stage = Stage(acquire(a_request(), None))
    stage.fail(wrong)
    cancelled(stage, "cancelled")
    assert stage.error is wrong


def test_a_refused_password_is_retried_after_a_successful_call() -> None:
    forgotten = Unavailable("Redis at x refused the user name or password", forgotten=True)
    stage = waiting()
    stage.fail(forgotten)
    stage.at(Sleep)
    stage = Stage(acquire(a_request(), None))
    stage.fail(forgotten)
    cancelled(stage, "cancelled")
    assert stage.error is forgotten


def test_after_an_outage_while_blocked_the_waiter_backs_off_before_it_asks() -> None:
    stage = waiting()
    stage.fail(AWAY)
    stage.at(Sleep)
    stage.answer(False, after=0.05)  # noqa: FBT003
    stage.at(Call)


def test_a_user_without_the_right_to_block_gets_an_error() -> None:
    forbidden = Unavailable("Redis at x does not allow this user to do that")
    stage = waiting()
    stage.fail(forbidden)
    cancelled(stage, "cancelled")
    assert stage.error is forbidden


def test_another_error_of_redis_ends_the_wait() -> None:
    stage = waiting()
    stage.answer("look")
    stage.fail(KonductorError("Redis at x holds something else"))
    cancelled(stage, "cancelled")
    assert isinstance(stage.error, KonductorError)


# ----------------------------------------------------------------- replicas


def test_a_grant_that_enough_replicas_acknowledge_is_kept() -> None:
    stage = Stage(acquire(a_request(), 0))
    assert stage.at(Call).replicas == REPORTED
    granted(stage, acks=2, replicas=2)
    assert [hold.token for hold in stage.result] == [7]


@pytest.mark.parametrize("timeout_ms", [0, None])
def test_a_grant_that_too_few_replicas_acknowledge_is_released(timeout_ms: int | None) -> None:
    stage = Stage(acquire(a_request(), timeout_ms))
    granted(stage, acks=1, replicas=2)
    cancelled(stage, "cancelled")
    assert isinstance(stage.error, Unavailable)
    assert "1 of 2 replicas acknowledged" in str(stage.error)
