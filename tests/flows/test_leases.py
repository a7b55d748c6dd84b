"""The protocol of renewing and releasing, without a server."""

import math

import pytest

from konductor_core.errors import LeaseLost, NotFound, Unavailable
from konductor_core.flows.acquisition import permits
from konductor_core.flows.acquisition.leases import ENDED, GRACE, RETRY, Watchdog, expiry_reason, keep_renewed, prolong
from konductor_core.flows.acquisition.permits import LeaseState, Released, renew
from konductor_core.flows.protocol.steps import Answer, Call, Receive, Sleep
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.flows.stage import Stage, nearly

KEYS = ObjectKeys("ns", Kind.SEMAPHORE, "x")
AWAY = Unavailable("Redis at x cannot be reached", passing=True)


def a_hold(ttl_ms: int = 30_000, now: float = 1000.0) -> LeaseState:
    return LeaseState(KEYS, "a", 1, 7, ttl_ms, since=now)


def keeping(hold: LeaseState | None = None) -> Stage:
    return Stage(keep_renewed(hold or a_hold()))


def pause(stage: Stage, *, late: float = 0.0, stop: bool = False) -> float:
    seconds = stage.at(Sleep).seconds
    stage.answer(stop, after=0.0 if stop else seconds + late)
    return seconds


def renewed(stage: Stage, left: int = 30_000, *, after: float = 0.0) -> None:
    stage.reply("renewed", -1, "7", left, 1, after=after)


def test_a_lease_is_renewed_at_a_third_of_its_ttl() -> None:
    stage = keeping()
    for _ in range(3):
        assert pause(stage) == nearly(10)
        assert stage.at(Call).args == ("a", 7, 30_000)
        renewed(stage)


def a_claim() -> LeaseState:
    """Return the hold of a grant to a waiter, whose confirmation was sent and whose claim window ends in 5 s."""
    hold = a_hold()
    hold.deadline, hold.confirmation = 1005.0, ["sent"]
    hold.is_claim = True
    return hold


def test_a_lease_that_was_begun_with_a_claim_has_its_ttl_once_the_confirmation_is_answered() -> None:
    hold = a_claim()
    stage = keeping(hold)
    assert stage.at(Receive).sent == "sent"
    stage.answer(Answer(1000.0, ["renewed", -1, "7", 30_000, 1], 0, 1000.1))
    assert hold.deadline == nearly(1030)
    assert pause(stage) == nearly(10)


def test_a_confirmation_without_an_answer_is_repeated() -> None:
    hold = a_claim()
    stage = Stage(keep_renewed(hold, once=True))
    stage.fail(AWAY, after=1)
    while not stage.ended:
        pause(stage)
        if not stage.ended:
            assert stage.at(Call).args == ("a", 7, 30_000)
            stage.fail(AWAY)
    assert stage.result == "it could not be confirmed in time: Redis at x cannot be reached"


def test_a_claim_that_redis_does_not_have_any_more_is_lost() -> None:
    stage = Stage(keep_renewed(a_claim(), once=True))
    stage.answer(Answer(1000.0, ["lost", -1, "", 0, 0], 0, 1000.1))
    assert stage.result == ENDED


def test_a_claim_that_is_being_released_needs_no_confirmation() -> None:
    hold = a_claim()
    assert hold.take_confirmation() == "sent"
    assert Stage(keep_renewed(hold, once=True)).result == ""


def test_a_late_answer_to_the_confirmation_does_not_shorten_a_lease_that_was_renewed_since() -> None:
    hold = a_claim()
    stage = Stage(prolong(hold, 60_000))
    assert stage.at(Receive).sent == "sent"
    stage.answer(Answer(1000.0, ["renewed", -1, "7", 30_000, 1], 0, 1000.1))
    renewed(stage, 60_000)
    assert hold.deadline == nearly(1060)
    assert hold.take_confirmation() is None


@pytest.mark.parametrize(
    "own_ms, asked_ms, deadline", [(30_000, 5_000, 1005), (30_000, 60_000, 1030), (30_000, 0, 1030), (0, 5_000, 1005)]
)
def test_an_unanswered_renewal_to_another_ttl_leaves_the_earlier_deadline(own_ms, asked_ms, deadline):
    hold = a_hold(own_ms)
    hold.deadline = hold.deadline if own_ms else math.inf
    stage = Stage(prolong(hold, asked_ms))
    assert hold.deadline == nearly(deadline), "Redis may have the call already"
    stage.fail(AWAY)
    assert (stage.error, hold.deadline) == (AWAY, nearly(deadline))


def test_a_renewal_counts_from_before_it_was_sent() -> None:
    hold = a_hold()
    stage = keeping(hold)
    pause(stage)
    renewed(stage, after=2.0)
    assert hold.deadline == nearly(1000 + 10 + 30)


def test_renewal_ends_without_a_reason_when_it_is_stopped() -> None:
    stage = keeping()
    pause(stage, stop=True)
    assert (stage.ended, stage.result) == (True, "")


def test_a_lease_that_redis_does_not_have_is_lost_immediately() -> None:
    stage = keeping()
    pause(stage)
    stage.reply("lost", -1, "", 0, 0)
    assert "ended or was given to another" in stage.result


@pytest.mark.parametrize("absent", [False, True])
def test_renewals_are_retried_while_one_of_them_may_have_kept_the_lease(*, absent: bool) -> None:
    stage = keeping()
    pause(stage)
    pauses = []
    while not stage.ended:
        stage.at(Call)
        if absent:
            stage.reply("absent", -1, "", 0, 0)
        else:
            stage.fail(AWAY)
        pauses.append(pause(stage))
    assert 1059 < stage.now <= 1060
    assert max(pauses) == RETRY
    failure = "semaphore/x does not exist in namespace ns" if absent else AWAY.message
    assert stage.result == f"its TTL passed before it could be renewed: {failure}"


def test_a_lease_that_could_be_renewed_after_an_outage_is_kept() -> None:
    hold = a_hold()
    stage = keeping(hold)
    pause(stage)
    stage.fail(AWAY, after=5)
    assert pause(stage) == 0, "the connection may have died silently, and another may work"
    stage.fail(AWAY, after=5)
    assert pause(stage) == RETRY
    renewed(stage)
    assert pause(stage) == nearly(10)
    assert hold.deadline == nearly(1000 + 10 + 5 + 5 + RETRY + 30)


def test_one_renewal_takes_at_most_a_third_of_the_ttl() -> None:
    stage = keeping(a_hold(ttl_ms=6_000))
    limits = []
    pause(stage)
    while not stage.ended:
        limits.append(stage.at(Call).seconds)
        stage.fail(AWAY, after=limits[-1])
        pause(stage)
    assert set(limits) == {2}


def test_a_renewal_with_a_reply_after_its_ttl_is_a_loss() -> None:
    stage = keeping()
    pause(stage)
    stage.reply("renewed", -1, "7", 30_000, 1, after=40)
    assert pause(stage) == 0
    assert "TTL passed" in stage.result


def test_a_process_that_was_stopped_for_longer_than_the_ttl_has_lost_the_lease() -> None:
    stage = keeping()
    pause(stage, late=60)
    assert "TTL passed" in stage.result


def test_renew_returns_the_new_state_of_the_lease() -> None:
    stage = Stage(renew(KEYS, "a", None, None))
    assert stage.at(Call).args == ("a", "", -1)
    stage.reply("renewed", -1, "9", 5_000, 3, after=1.0)
    hold = stage.result
    assert (hold.token, hold.permits, hold.ttl_ms, hold.deadline) == (9, 3, 5_000, nearly(1005))


def test_renew_of_a_lease_without_an_end_has_no_deadline() -> None:
    stage = Stage(renew(KEYS, "a", 7, 0))
    stage.reply("renewed", -1, "7", -1, 1)
    assert (stage.result.ttl_ms, stage.result.deadline) == (0, float("inf"))


@pytest.mark.parametrize("code, error", [("lost", LeaseLost), ("absent", NotFound)])
def test_renew_raises_the_error_of_its_reply(code: str, error: type[Exception]) -> None:
    stage = Stage(renew(KEYS, "a", 7, None))
    stage.reply(code, -1, "", 0, 0)
    assert isinstance(stage.error, error)


@pytest.mark.parametrize(
    "code, released",
    [
        ("released", Released.RELEASED),
        ("expired", Released.EXPIRED),
        ("not-held", Released.NOT_HELD),
        ("absent", Released.NOT_HELD),
    ],
)
def test_release_returns_the_state_of_the_lease(code: str, released: Released) -> None:
    assert permits.released(Answer(0.0, [code, -1], 0, 0.0)) is released


def test_every_release_has_its_own_request_id() -> None:
    first, second = (permits.release_call(KEYS, "a", 7).args for _ in range(2))
    assert first[1:] == second[1:] == ("a", 7, "released", "")
    assert first[0] != second[0]


def test_a_release_through_a_handle_says_that_the_object_does_not_exist() -> None:
    stage = Stage(permits.release(KEYS, "a"))
    stage.reply("absent", -1)
    assert isinstance(stage.error, NotFound)


@pytest.mark.parametrize("early, end, words", [(0, 1030, "its TTL passed"), (0.25, 1022.5, "renewed in time")])
def test_the_watchdog_declares_the_loss_just_before_the_deadline_whatever_a_renewal_does(early, end, words):
    hold, now = a_hold(), 1000.0
    hold.pending_until = 1050
    watchdog = Watchdog(hold, early)
    while due := watchdog.check(now):
        assert 0 < due - now <= 0.5
        now = due
    assert end - 0.1 < now < end
    assert words in expiry_reason(hold, early)


@pytest.mark.parametrize("pending_until, grace", [(1030, GRACE), (1005.5, None)])
def test_after_a_stall_only_a_renewal_that_may_have_kept_the_lease_gets_a_moment(pending_until, grace):
    hold = a_claim()
    hold.pending_until = pending_until
    watchdog = Watchdog(hold)
    watchdog.check(1000.0)
    assert watchdog.check(1006.0) == (grace and 1006 + grace)
    assert watchdog.check(1006.0 + GRACE) is None


def test_the_reply_to_a_confirmation_is_read_after_the_claim_window():
    hold = a_claim()
    stage = Stage(keep_renewed(hold), now=1006.0)
    assert stage.at(Receive).seconds > 0
    stage.answer(Answer(1000.0, ["renewed", -1, "7", 30_000, 1], 0, 1006.0))
    assert (hold.deadline, pause(stage)) == (nearly(1030), nearly(4))
