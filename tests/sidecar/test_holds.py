"""The acquire container of a pod with `hold-until: barrier/NAME`."""

import signal

import pytest

HOLD = ("acquire", "semaphore/load", "--holder", "barrier/tested/r1", "--hold", "--timeout", "0")


@pytest.mark.parametrize("is_open", [False, True])
def test_the_lease_outlasts_the_pod_unless_the_barrier_is_open(pod, is_open):
    barrier = pod.k.barrier("tested")
    barrier.define(1, timeout="1h")
    if is_open:
        barrier.arrive("x")
    assert pod.run(*HOLD).code == 0
    keeper = pod.keep()
    keeper.said("keeping")
    keeper.end(signal.SIGTERM)
    assert [(each.hold, each.users) for each in pod.k.semaphore("load").status().holders] == [(True, ())] * (
        not is_open
    )


@pytest.mark.parametrize(
    "state,code,error",
    [
        ("missing", 3, "barrier/tested does not exist"),
        ("endless", 64, "has no timeout"),
        ("failed", 6, "barrier/tested has failed"),
        ("lost", 6, "semaphore/load was lost by the hold barrier/tested/r1"),
    ],
)
def test_a_pod_that_cannot_join_its_hold_says_why_and_holds_nothing(pod, state, code, error):
    if state != "missing":
        pod.k.barrier("tested").define(1, timeout=None if state == "endless" else "1h")
    if state == "failed":
        pod.k.barrier("tested").fail("by hand")
    if state == "lost":
        pod.run(*HOLD)
        pod.k.semaphore("load").force_release("barrier/tested/r1")
    done = pod.run(*HOLD)
    assert (done.code, error in done.err, pod.k.semaphore("load").status().in_use) == (code, True, 0)
