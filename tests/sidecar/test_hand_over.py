"""A keeper that starts before the acquire: the app never starts without a lease that is being renewed."""

import signal

import pytest

from konductor_core.values.clock import boot_id
from konductor_sidecar import hand_over
from konductor_sidecar.volume import Grant, Volume, boot_ms
from tests.sidecar.leases import ACQUIRE, holders, renews
from tests.support.servers import until

KEEPERS = [("--before-acquire",), ("--before-acquire", "--api", "--no-loopback")]


@pytest.mark.parametrize("options", KEEPERS)
def test_the_keeper_takes_the_grant_of_a_waiter_and_releases_it_at_its_end(pod, options):
    other = pod.k.semaphore("load").acquire(holder="other")
    keeper, acquire = pod.keep(*options), pod.start(*ACQUIRE, "--ttl", "3s")
    until(lambda: pod.k.semaphore("load").status().waiting, "it waits")
    other.release()
    assert acquire.end().code == 0
    renews(pod)
    assert (pod.grant("load", "token"), pod.grant("load", "state")) == (str(pod.token("load")), "held")
    assert keeper.end(signal.SIGTERM).code == 0
    assert holders(pod) == []


@pytest.mark.parametrize("keeper", ["not started", "killed", "frozen"])
def test_without_a_keeper_the_acquire_neither_ends_nor_keeps_its_permits(pod, keeper):
    if keeper != "not started":
        first = pod.keep(*KEEPERS[0])
        first.process.send_signal(signal.SIGKILL if keeper == "killed" else signal.SIGSTOP)
    acquire = pod.start(*ACQUIRE, "--ttl", "1s")
    until(lambda: "released" in [event.type for event in pod.k.semaphore("load").events()], "it gives them back")
    other = pod.k.semaphore("load").acquire(holder="other", timeout=0)
    if keeper == "frozen":
        first.process.send_signal(signal.SIGCONT)
    else:
        pod.start("keep", *KEEPERS[0])
    until(lambda: pod.k.semaphore("load").status().waiting, "it queues again")
    assert acquire.process.poll() is None
    other.release()
    assert acquire.end().code == 0
    renews(pod)


def test_a_keeper_that_is_killed_after_the_hand_over_continues_under_the_same_token(pod):
    keeper = pod.keep(*KEEPERS[0])
    assert pod.run(*ACQUIRE, "--ttl", "10s").code == 0
    token = pod.token("load")
    keeper.end(signal.SIGKILL)
    pod.start("keep", *KEEPERS[0])
    renews(pod)
    assert pod.token("load") == token


def test_a_lease_that_ends_while_the_keeper_is_down_is_lost_and_not_acquired_again(pod):
    keeper = pod.keep(*KEEPERS[0])
    assert pod.run(*ACQUIRE).code == 0
    keeper.end(signal.SIGKILL)
    pod.k.semaphore("load").force_release("load-1")
    pod.start("keep", *KEEPERS[0])
    until(lambda: pod.grant("load", "state") == "lost", "the app is told")
    assert holders(pod) == []


@pytest.mark.parametrize("has_ended", [False, True])
def test_an_acquire_that_runs_again_hands_over_again(pod, has_ended):
    keeper = pod.keep(*KEEPERS[0])
    assert pod.run(*ACQUIRE, "--ttl", "3s").code == 0
    token = pod.token("load")
    if has_ended:
        pod.k.semaphore("load").force_release("load-1")
        until(lambda: pod.grant("load", "state") == "lost", "it is lost")
    assert pod.run(*ACQUIRE, "--ttl", "3s").code == 0
    renews(pod)
    assert (pod.token("load") > token, pod.grant("load", "state")) == (has_ended, "held")
    assert keeper.end(signal.SIGTERM).code == 0
    assert holders(pod) == []


@pytest.mark.parametrize("end, code", [("timeout", 3), ("deletion", 143)])
def test_a_wait_that_ends_leaves_nothing_behind(pod, end, code):
    pod.k.semaphore("load").acquire(holder="other")
    keeper, acquire = pod.keep(*KEEPERS[0]), pod.start(*ACQUIRE, *(["--timeout", "200ms"] * (end == "timeout")))
    if end == "deletion":
        until(lambda: pod.k.semaphore("load").status().waiting, "it waits")
        acquire.process.terminate()
    assert (acquire.end().code, keeper.end(signal.SIGTERM).code) == (code, 0)
    assert (holders(pod), pod.k.semaphore("load").status().waiting) == (["other"], 0)


def test_a_withdrawn_offer_cannot_be_taken(tmp_path):
    volume = Volume(str(tmp_path))
    assert not hand_over.offer(volume, [Grant("mutex/m", "p", 1, 7, 1, 1, "boot")], 0)
    assert (hand_over.take(volume), volume.read_grants()) == (None, [])


@pytest.mark.parametrize("left_ms,is_taken", [(-1, False), (600_000, True)])
def test_an_offer_that_has_expired_is_left_to_the_acquire(tmp_path, left_ms, is_taken):
    volume, grants = Volume(str(tmp_path)), [Grant("mutex/m", "p", 1, 7, 1, boot_ms() + left_ms, boot_id())]
    volume.write_grants(grants, hand_over.OFFER)
    assert (hand_over.take(volume), volume.has(hand_over.OFFER)) == ((grants, False) if is_taken else (None, True))
