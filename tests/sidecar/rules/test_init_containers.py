"""The app starts when `wait` and `acquire` return: only after its objects have opened, and with a live lease."""

import os

import pytest

from konductor_core import BarrierFailed, Denied, InvalidInput, KonductorError, Unavailable, WaitTimeout, WouldBlock
from konductor_core.errors import Superseded
from konductor_core.flows.acquisition import parked
from konductor_core.flows.maintenance import guests
from konductor_core.flows.opening.barriers import withdraw
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.members import JOB_STAMP, JobStamp
from konductor_core.values.participants import Participant
from konductor_core.values.process import owner
from konductor_sidecar import hand_over, holds, init_containers
from konductor_sidecar.init_containers import KEEPER_PATIENCE, Deadline
from tests.sidecar.rules.sandbox import GPU, LOAD, TTL
from tests.sidecar.running import UID

A, B = (ObjectRef.parse(f"barrier/{name}", "") for name in "ab")
GAVE_BACK = "konductor-keeper has not taken the permits: gave them back, and waiting until it runs"


def keeper_runs(sandbox):
    sandbox.meanwhile = lambda: hand_over.take(sandbox.volume)


def barriers(sandbox, *opened):
    for name in "ab":
        sandbox.k.barrier(name).define(1)
    for name in opened:
        sandbox.k.barrier(name).arrive("x")


# ---- acquire


@pytest.mark.parametrize("hands_over", [False, True])
def test_the_grants_are_those_of_redis_and_are_left_for_the_keeper(sandbox, hands_over):
    keeper_runs(sandbox)
    sandbox.acquire(LOAD, GPU, ttl="45s", **{"hands_over": True} if hands_over else {})
    leases = {name: sandbox.lease(name) for name in (GPU, LOAD)}
    assert {(lease.holder, lease.uid, lease.ttl_ms, lease.hold) for lease in leases.values()} == {
        ("load-1", UID, 45_000, False)
    }
    grants = [(grant.object, grant.token) for grant in sandbox.volume.read_grants()]
    assert grants == [(name, lease.token) for name, lease in leases.items()]
    assert (sandbox.shown(), sandbox.shown("token")) == ("held", str(leases[LOAD].token))
    assert sandbox.said() == [
        f"acquired {name}=1 as load-1, token {lease.token}, expires in 45s unless renewed"
        for name, lease in leases.items()
    ]


@pytest.mark.parametrize(
    "spec,words",
    [
        ({"permits": 1, "ttl": 0}, "{}, never expires"),
        ({"permits": 1, "window": "1m"}, "{}, counted as started"),
        ({"slots": ["db-1"]}, "{}, expires in 5m unless renewed"),
    ],
)
def test_leases_without_an_end_starts_and_slots_are_handed_over_too(sandbox, spec, words):
    keeper_runs(sandbox)
    sandbox.k.semaphore("s").define(**spec)
    sandbox.acquire("semaphore/s", hands_over=True)
    (grant,) = sandbox.volume.read_grants()
    what = "semaphore/s=1" + " (db-1)" * ("slots" in spec)
    assert sandbox.said() == [words.format(f"acquired {what} as load-1, token {grant.token}")]


def test_it_queues_with_its_priority_and_holder_and_shows_that(sandbox):
    rival, queued = sandbox.k.semaphore("load").acquire(), []
    sandbox.once(lambda: (queued.extend(sandbox.k.semaphore("load").status().waiters), rival.release()))
    sandbox.acquire(timeout=None, priority=7, holder="named")
    assert ([(each.holder, each.priority) for each in queued], sandbox.holders()) == ([("named", 7)], ["named"])


@pytest.mark.parametrize("stamp", [None, JobStamp("older", 1_000)])
def test_it_competes_as_its_job_or_else_as_its_pod(sandbox, monkeypatch, stamp):
    if stamp:
        monkeypatch.setenv(JOB_STAMP, str(stamp))
    sandbox.k.mutex("m").define(on_conflict="KeepNewest")
    sandbox.acquire("mutex/m")
    assert sandbox.k.mutex("m").status().newest_uid == (stamp.uid if stamp else UID)


def test_a_guest_waits_for_its_invitation_and_acquires_in_the_shared_namespace(sandbox, monkeypatch):
    monkeypatch.setattr(guests, "RETRY", 0.0)
    host = sandbox.k.in_namespace("warehouse")
    host.mutex("m").define()
    host.driver.run(guests.note_guests("warehouse", ["team-b"]))
    sandbox.once(lambda: host.driver.run(guests.note_guests("warehouse", ["etl"])))
    sandbox.acquire("mutex/m", namespace="warehouse")
    assert host.mutex("m").status().first.holder == "@etl/load-1"


def test_a_container_that_was_stopped_beyond_its_leases_end_acquires_again_before_the_app_starts(sandbox):
    def take_and_stop():
        first.extend(hand_over.take(sandbox.volume))
        sandbox.advance(TTL)
        keeper_runs(sandbox)

    first = []
    sandbox.meanwhile = take_and_stop
    sandbox.acquire(hands_over=True)
    (grant,) = sandbox.volume.read_grants()
    assert grant.token == sandbox.lease().token > first[0].token
    assert grant.seconds_left() > TTL - 1


def test_a_container_that_was_stopped_beyond_its_leases_end_does_not_start_the_app_beside_a_rival(sandbox):
    def take_and_stop():
        hand_over.take(sandbox.volume)
        sandbox.advance(TTL)
        sandbox.k.semaphore("load").acquire(timeout=0, holder="rival")

    sandbox.once(take_and_stop)
    with pytest.raises(WouldBlock):
        sandbox.acquire(hands_over=True)
    assert sandbox.holders() == ["rival"]


def test_a_keeper_that_acquires_takes_its_own_offer_unless_that_has_expired(sandbox, monkeypatch):
    def stop_once(*_):
        if not tokens:
            tokens.append(sandbox.lease().token)
            sandbox.advance(TTL)

    tokens = []
    monkeypatch.setattr(hand_over, "take", lambda volume, take=hand_over.take: stop_once() or take(volume))
    sandbox.acquire(hands_over=True, is_keeper=True)
    (grant,) = sandbox.volume.read_grants()
    assert grant.token == sandbox.lease().token > tokens[0]
    assert grant.seconds_left() > TTL - 1


def test_a_lease_with_a_moment_left_is_enough_since_the_keeper_has_it(sandbox):
    sandbox.once(lambda: (hand_over.take(sandbox.volume), sandbox.advance(TTL - 0.5)))
    sandbox.acquire(hands_over=True)
    assert len(sandbox.said()) == 1


@pytest.mark.parametrize("ttl,patience", [("1h", KEEPER_PATIENCE), ("8s", 4)])
def test_permits_that_no_keeper_takes_go_back_until_one_runs(sandbox, ttl, patience):
    def keeper_starts_late():
        if not sandbox.holders() and not given_back:
            given_back.append(sandbox.now)
        if sandbox.now > 60:
            hand_over.take(sandbox.volume)

    sandbox.meanwhile, given_back = keeper_starts_late, []
    sandbox.acquire(ttl=ttl, timeout=None, hands_over=True)
    assert given_back == [pytest.approx(patience, abs=0.2)]
    assert [grant.token for grant in sandbox.volume.read_grants()] == [sandbox.lease().token]
    assert sandbox.said()[0] == GAVE_BACK


@pytest.mark.parametrize("timeout,seconds", [("0", 2 * KEEPER_PATIENCE), ("30s", 30)])
def test_without_a_keeper_it_fails_at_its_timeout_and_holds_nothing(sandbox, timeout, seconds):
    Deadline(sandbox.volume, "acquire", timeout)  # of an earlier start
    with pytest.raises(WaitTimeout, match="konductor-keeper does not run") as raised:
        sandbox.acquire(timeout=timeout, hands_over=True)
    assert (sandbox.holders(), sandbox.now) == ([], pytest.approx(seconds, abs=0.3))
    assert (raised.value.hint, sandbox.volume.has("deadlines", "acquire")) == ("see its log for the cause", False)


@pytest.mark.parametrize("is_redis_away", [False, True])
def test_an_interrupted_hand_over_withdraws_the_offer_and_releases(sandbox, is_redis_away):
    def interrupt():
        sandbox.server.connected = not is_redis_away
        raise KeyboardInterrupt

    sandbox.meanwhile = interrupt
    with pytest.raises(KeyboardInterrupt):
        sandbox.acquire(hands_over=True)
    sandbox.server.connected = True
    assert (hand_over.take(sandbox.volume), sandbox.holders()) == (None, ["load-1"] * is_redis_away)


def test_grants_that_cannot_be_written_are_released(sandbox):
    sandbox.volume.write("", "grants")
    with pytest.raises(KonductorError, match="the grants cannot be written to") as raised:
        sandbox.acquire(LOAD, GPU)
    assert (sandbox.holders() + sandbox.holders(GPU), raised.value.hint) == (
        [],
        "mount a volume there that this container's user may write to",
    )


def test_an_offer_that_is_withdrawn_while_the_keeper_looks_at_it_is_not_taken(sandbox, monkeypatch):
    sandbox.acquire()
    grants = sandbox.volume.read_grants()
    sandbox.volume.write_grants(grants, hand_over.OFFER)
    monkeypatch.setattr(sandbox.volume, "read_grants", lambda *_: sandbox.volume.remove(hand_over.OFFER) or grants)
    assert hand_over.take(sandbox.volume) is None


@pytest.mark.parametrize("left,is_taken", [(0, False), (0.001, True)])
def test_a_keeper_takes_no_offer_of_which_any_lease_has_ended(sandbox, left, is_taken):
    sandbox.k.semaphore("gpu").define(4, ttl="1h")
    sandbox.acquire(GPU, LOAD)
    grants = sandbox.volume.read_grants()
    sandbox.volume.write_grants(grants, hand_over.OFFER)
    sandbox.advance(grants[1].seconds_left() - left)
    assert hand_over.take(sandbox.volume) == (grants if is_taken else None)


@pytest.mark.parametrize("has_grants", [True, False])
def test_a_restart_after_a_partial_expiry_releases_only_what_the_volume_proves_to_be_its_own(sandbox, has_grants):
    sandbox.acquire(LOAD, GPU)
    token = sandbox.lease(GPU).token
    sandbox.k.semaphore("load").force_release("load-1")
    if has_grants:
        sandbox.acquire(LOAD, GPU)
    else:
        sandbox.volume.write_grants([])
        with pytest.raises(Denied):
            sandbox.acquire(LOAD, GPU)
    assert (sandbox.lease(GPU).token > token, sandbox.holders()) == (has_grants, ["load-1"] * has_grants)


def test_a_restart_does_not_release_a_later_lease_of_the_same_holder(sandbox):
    sandbox.acquire(LOAD, GPU)
    for name in (LOAD, GPU):
        sandbox.k.permits(name).force_release("load-1")
    later = sandbox.pod_leases().k.semaphore("gpu").take(1, None, 0, holder="load-1")
    with pytest.raises(Denied):
        sandbox.acquire(LOAD, GPU)
    assert sandbox.lease(GPU).token == later.token


def test_a_restart_after_a_partial_expiry_releases_under_the_holder_of_the_grants(sandbox):
    sandbox.acquire(LOAD, GPU, holder="named")
    sandbox.k.semaphore("load").force_release("named")
    sandbox.acquire(LOAD, GPU, holder="named")
    assert sandbox.holders() == sandbox.holders(GPU) == ["named"]


# ---- holds

HOLD = {"holder": "barrier/a/r1", "is_hold": True}


@pytest.mark.parametrize("keyed", [False, True])
@pytest.mark.parametrize("is_open", [False, True])
def test_a_lease_is_a_hold_until_the_barrier_has_opened(sandbox, keyed, is_open):
    sandbox.k.barrier("a").define(1, timeout="1h", keyed=keyed)
    if is_open:
        sandbox.k.barrier("a", key="r1" if keyed else None).arrive("x")
    sandbox.acquire(**HOLD)
    assert sandbox.lease().hold == (sandbox.lease().holder == HOLD["holder"]) != is_open
    name = "barrier/a/r1" if keyed else "barrier/a"
    assert sandbox.said()[:-1] == [f"{name} is open already, so this pod acquires for itself"] * is_open


@pytest.mark.parametrize("holder", ["job/load/1234abcd", "no-end"])
def test_other_holds_need_no_barrier(sandbox, holder):
    sandbox.acquire(holder=holder, is_hold=True)
    assert sandbox.lease().hold


@pytest.mark.parametrize("when", ["before", "during the wait"])
def test_no_app_starts_in_a_hold_whose_barrier_has_failed(sandbox, when):
    barrier, rival = sandbox.k.barrier("a"), sandbox.k.semaphore("load").acquire()
    barrier.define(1, timeout="1h")
    if when == "before":
        barrier.fail("by hand")
    sandbox.once(lambda: (when == "before" or barrier.fail("by hand"), rival.release()))
    with pytest.raises(BarrierFailed, match="barrier/a has failed, and with it the hold of this run") as raised:
        sandbox.acquire(timeout=None, **HOLD)
    assert (sandbox.volume.read_grants(), raised.value.hint) == (
        [],
        "start the hold again with koncli rerun barrier/a/r1 -n etl",
    )
    assert not [user for lease in sandbox.k.semaphore("load").status().holders for user in lease.users if user.uid]


@pytest.mark.parametrize("key", [None, "eu"])
@pytest.mark.parametrize("holder, error", [("barrier/a/r1", Superseded), ("barrier/a", BarrierFailed)])
def test_a_superseded_run_gets_no_advice_to_rerun_after_its_barrier_has_failed(sandbox, key, holder, error):
    sandbox.k.barrier("a").define(1, timeout="1h")
    sandbox.k.mutex("staging").define(on_conflict="Skip", keyed=bool(key))
    staging = sandbox.k.mutex("staging", key=key).lock(holder="rival").ref
    with pytest.raises(Superseded):
        sandbox.acquire(LOAD, staging, holder=holder, is_hold=True)
    sandbox.k.barrier("a").fail("by hand")
    with pytest.raises(error):
        sandbox.acquire(LOAD, staging, holder=holder, is_hold=True)


def test_a_pod_whose_hold_finishes_during_its_wait_acquires_for_itself(sandbox):
    sandbox.k.semaphore("load").define(2)
    barrier, rival = sandbox.k.barrier("a"), sandbox.k.semaphore("load").acquire(2)
    barrier.define(1, timeout="1h")
    sandbox.once(lambda: (barrier.arrive("x"), rival.release()))
    sandbox.acquire(timeout=None, **HOLD)
    (grant,) = sandbox.volume.read_grants()
    used = [lease.holder for lease in sandbox.k.semaphore("load").status().holders if lease.users]
    assert used == [grant.holder] != [HOLD["holder"]]


def test_a_pod_does_not_wait_for_what_the_controller_has_got_for_its_finished_hold(sandbox):
    sandbox.k.barrier("a").define(1, timeout="1h")
    sandbox.k.barrier("a").arrive("x")
    sandbox.k.mutex("m").define(keyed=True)
    keys, pod = ObjectKeys("etl", Kind.MUTEX, "m", "k"), owner(os.environ)
    request = parked.request_for((keys,), (1,), HOLD["holder"], pod=pod.pod, uid=pod.uid, is_hold=True)
    sandbox.k.driver.run(parked.ask(request))
    assert sandbox.holders("mutex/m/k") == [HOLD["holder"]]
    sandbox.acquire("mutex/m/k", **HOLD)
    assert sandbox.lease("mutex/m/k").holder != HOLD["holder"]


def test_a_restarted_container_keeps_its_lease_although_the_hold_has_finished(sandbox):
    sandbox.k.barrier("a").define(1, timeout="1h")
    sandbox.acquire(**HOLD)
    sandbox.k.barrier("a").arrive("x")
    sandbox.acquire(**HOLD)
    assert sandbox.holders() == [HOLD["holder"]]


def test_a_barrier_that_vanishes_during_the_wait_is_awaited_only_while_the_lease_lasts(sandbox):
    rival = sandbox.k.semaphore("load").acquire()
    sandbox.k.barrier("a").define(1, timeout="1h")
    sandbox.once(lambda: (sandbox.k.barrier("a").delete(), rival.release()))
    with pytest.raises(WaitTimeout):
        sandbox.acquire(timeout=None, **HOLD)
    assert sandbox.now == TTL


def test_a_barrier_without_a_timeout_begins_no_hold(sandbox):
    sandbox.k.barrier("a").define(1)
    with pytest.raises(InvalidInput, match="barrier/a has no timeout"):
        sandbox.acquire(**HOLD)
    assert sandbox.holders() == []


@pytest.mark.parametrize("fault", ["missing", "Redis is away"])
def test_the_barrier_of_a_hold_is_awaited(sandbox, fault):
    def repair():
        sandbox.server.connected = True
        sandbox.k.barrier("a").define(1, timeout="1h")

    sandbox.server.connected = fault == "missing"
    sandbox.once(lambda: None, repair)
    sandbox.acquire(timeout=None, **HOLD)
    waiting, _ = sandbox.said()
    assert (waiting.startswith("waiting for the barrier that ends the hold: "), sandbox.now) == (True, 2 * holds.RETRY)


def test_a_missing_barrier_ends_the_wait_at_the_timeout(sandbox):
    with pytest.raises(WaitTimeout, match="the hold has no barrier: barrier/a does not exist") as raised:
        sandbox.acquire(timeout="5s", **HOLD)
    assert (sandbox.now, sandbox.holders(), bool(raised.value.hint)) == (5, [], True)


def test_a_lasting_refusal_of_redis_ends_the_wait_for_the_barrier(sandbox, monkeypatch):
    def refuse(_):
        raise Unavailable("wrong password", passing=False)

    monkeypatch.setattr("konductor_core.flows.holds.barrier_of", refuse)
    with pytest.raises(Unavailable):
        sandbox.acquire(timeout="5s", **HOLD)


# ---- waits


def test_nothing_is_acquired_before_the_waits_have_ended(sandbox):
    barriers(sandbox, "a")
    with pytest.raises(WaitTimeout):
        sandbox.acquire(after=[(A, "0"), (B, "0")])
    assert sandbox.holders() == []
    sandbox.k.barrier("b").arrive("x")
    sandbox.acquire(after=[(A, "0"), (B, "0")])
    assert sandbox.holders() == ["load-1"]


def test_a_restarted_wait_continues_where_it_was_and_a_finished_one_begins_anew(sandbox):
    barriers(sandbox, "a")
    waits = [(A, "0"), (B, "0")]
    with pytest.raises(WaitTimeout, match="barrier/b"):
        init_containers.wait_for(waits)
    sandbox.k.barrier("a").reset()
    sandbox.once(lambda: sandbox.k.barrier("b").arrive("x"))
    init_containers.wait_for([(A, "0"), (B, "1h")])
    assert [line.partition(":")[0] for line in sandbox.said() if " is " in line] == [
        "barrier/a is open",
        "barrier/b is open",
    ]
    with pytest.raises(WaitTimeout, match="barrier/a"):
        init_containers.wait_for(waits)


def test_a_wait_is_for_its_own_key(sandbox):
    sandbox.k.barrier("a").define(1, keyed=True)
    sandbox.k.barrier("a", key="r1").arrive("x")
    init_containers.wait_for([(A._replace(key="r1"), "0")])
    with pytest.raises(WaitTimeout):
        init_containers.wait_for([(A._replace(key="r2"), "0")])


@pytest.mark.parametrize("kind", ["barrier", "waitgroup"])
def test_a_pod_arrives_once(sandbox, kind):
    handle = getattr(sandbox.k, kind)("x")
    handle.define(*[2] * (kind == "barrier"))
    if kind == "waitgroup":
        handle.add(count=2)
    for _ in range(2):
        init_containers.arrive_at(ObjectRef.parse(f"{kind}/x", ""))
    assert handle.status().phase == "Waiting"
    assert sandbox.said()[0].startswith(f"load-1 arrived at {kind}/x: ")


def test_an_arrival_names_its_pod_so_that_it_can_be_taken_back(sandbox, monkeypatch):
    monkeypatch.setenv("KONDUCTOR_ARRIVAL_ID", "worker-0")
    barrier = sandbox.k.barrier("x")
    barrier.define(2)
    init_containers.arrive_at(ObjectRef.parse("barrier/x", ""))
    for pod, arrived in (("uid-of-another-pod", 1), (UID, 0)):
        sandbox.k.driver.run(withdraw(ObjectKeys("etl", Kind.BARRIER, "x"), Participant("worker-0"), pod))
        assert barrier.status().arrived == arrived


@pytest.mark.parametrize(
    "between,left", [("restart", 40), ("late restart", 0.001), ("timeout", 60), ("reboot", 60), ("junk", 60)]
)
def test_a_deadline_counts_from_the_first_start_of_the_container(sandbox, monkeypatch, between, left):
    first = Deadline(sandbox.volume, "x", "1m")
    sandbox.advance(90 if between == "late restart" else 20)
    if between == "timeout":
        first.forget()
    elif between == "reboot":
        monkeypatch.setattr(init_containers, "boot_id", lambda: "another")
    elif between == "junk":
        sandbox.volume.write("7", "deadlines", "x")
    assert Deadline(sandbox.volume, "x", "1m").left == left
    assert sandbox.said() == [f"started again: {left:.0f}s of 1m left"] * ("restart" in between)
    assert Deadline(sandbox.volume, "other", "1m").left == 60


@pytest.mark.parametrize("what", ["wait", "acquire"])
def test_a_wait_ends_at_its_timeout(sandbox, what):
    barriers(sandbox)
    sandbox.k.semaphore("load").acquire(ttl="1h")
    sandbox.meanwhile = lambda: sandbox.advance(60)
    with pytest.raises(WaitTimeout):
        sandbox.acquire(timeout="1m", after=[(A, "1m")] * (what == "wait"))
    assert sandbox.k.semaphore("load").status().waiting == 0
