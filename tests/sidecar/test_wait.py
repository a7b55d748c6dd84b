"""The containers that wait and arrive."""

import os
import signal
import subprocess
from typing import TYPE_CHECKING

import pytest

from tests.sidecar.running import as_first_process, children
from tests.support.looking import look
from tests.support.lost_signals import MOMENTS, struck
from tests.support.servers import PATIENCE, until

if TYPE_CHECKING:
    from tests.sidecar.running import Pod


def test_a_wait_says_how_far_it_is_and_ends_when_the_barrier_opens(pod: Pod) -> None:
    barrier = pod.k.barrier("b")
    barrier.define(2)
    waiting = pod.start("wait", "barrier/b", "--timeout", "2h")
    assert waiting.said("0/2 arrived") == "barrier/b: 0/2 arrived, waiting for 2 more, 2h left"
    barrier.arrive("x")
    barrier.arrive("y")
    ended = waiting.end()
    assert (ended.code, ended.err.splitlines()[-1]) == (0, "barrier/b is open: 2/2 arrived")


def test_a_wait_group_is_waited_for_and_a_pod_is_done_in_it_once(pod: Pod) -> None:
    group = pod.k.waitgroup("g")
    group.define()
    group.add(count=2)
    waiting = pod.start("wait", "waitgroup/g", "--timeout", "2h")
    assert waiting.said("0/2 done") == "waitgroup/g: 0/2 done, waiting for 2 more, 2h left"
    assert "waitgroup/g: 1 left, waiting" in pod.run("arrive", "waitgroup/g").err
    assert "waitgroup/g: 1 left, waiting (had been counted before)" in pod.run("arrive", "waitgroup/g").err
    group.done()
    ended = waiting.end()
    assert (ended.code, ended.err.splitlines()[-1]) == (0, "waitgroup/g is done: 2 added, none left")


def test_a_gate_is_waited_for_until_its_conditions_hold(pod: Pod) -> None:
    pod.k.gate("g").define(["job/migrate"])
    waiting = pod.start("wait", "gate/g", "--timeout", "2h")
    assert waiting.said("0/1 met") == "gate/g: 0/1 met, 2h left"
    look(pod.k, "g", migrate="Complete")
    ended = waiting.end()
    assert (ended.code, ended.err.splitlines()[-1]) == (0, "gate/g is open: 1/1 met")


def test_a_barrier_that_fails_ends_the_wait_with_6(pod: Pod) -> None:
    pod.k.barrier("b").define(2, timeout="300ms")
    done = pod.run("wait", "barrier/b")
    assert (done.code, "barrier/b has failed" in done.err) == (6, True)


def test_the_deadline_counts_from_the_first_start_of_the_container(pod: Pod) -> None:
    pod.k.barrier("b").define(2)
    first = pod.start("wait", "barrier/b", "--timeout", "1500ms")
    first.said("0/2 arrived")
    first.end(signal.SIGKILL)
    note = pod.volume / "deadlines" / "wait-barrier-b"
    noted = note.read_text()
    second = pod.start("wait", "barrier/b", "--timeout", "1500ms")
    second.said("started again: ")
    assert second.end().code == 3
    assert note.read_text() == noted
    assert pod.run("wait", "barrier/b", "--timeout", "1500ms").code == 3  # it has passed, and a look finds it closed
    pod.k.barrier("b").arrive("x")
    pod.k.barrier("b").arrive("y")
    assert pod.run("wait", "barrier/b", "--timeout", "1500ms").code == 0


def test_one_container_waits_for_one_object_after_the_other(pod: Pod) -> None:
    pod.k.barrier("b").define(1, cyclic=True)
    pod.k.gate("g").define()
    both = "wait", "barrier/b", "--timeout", "1h", "gate/g", "--timeout", "2h"
    first = pod.start(*both)
    first.said("barrier/b: 0/1 arrived")
    pod.k.barrier("b").arrive("x")
    assert "2h left" in first.said("gate/g: ")
    first.end(signal.SIGKILL)
    second = pod.start(*both)  # a cyclic barrier would not open again
    second.said("gate/g: ")
    pod.k.gate("g").open()
    ended = second.end()
    assert (ended.code, "barrier/b" in ended.err) == (0, False)
    assert not list((pod.volume / "passed").iterdir())


def test_a_deadline_of_another_start_of_the_node_does_not_count(pod: Pod) -> None:
    pod.k.barrier("b").define(2)
    (pod.volume / "deadlines").mkdir()
    for stale in ('["another boot", 1]', "[1"):
        (pod.volume / "deadlines" / "wait-barrier-b").write_text(stale)
        waiting = pod.start("wait", "barrier/b", "--timeout", "1h")
        waiting.said("1h left")
        waiting.end(signal.SIGTERM)


@pytest.mark.parametrize("signum", [signal.SIGTERM, signal.SIGINT])
def test_a_pod_that_ends_while_it_waits_is_not_counted_any_more(pod: Pod, signum: int) -> None:
    barrier = pod.k.barrier("b")
    barrier.define(2)
    waiting = pod.start("wait", "barrier/b")
    until(lambda: barrier.status().waiting == 1, "it waits")
    waiting.process.send_signal(signum)
    assert (waiting.end().code, barrier.status().waiting) == (128 + signum, 0)


def test_an_arrival_counts_once_for_the_pod_however_often_its_container_runs(pod: Pod) -> None:
    barrier = pod.k.barrier("b")
    barrier.define(2)
    first = pod.run("arrive", "barrier/b", KONDUCTOR_ARRIVAL_ID="job/7")
    assert (first.code, first.err) == (0, "job/7 arrived at barrier/b: 1/2 arrived, waiting")
    again = pod.run("arrive", "barrier/b", KONDUCTOR_ARRIVAL_ID="job/7")
    assert (again.code, again.err) == (0, "job/7 arrived at barrier/b: 1/2 arrived, waiting (had arrived before)")


def test_as_the_first_process_of_a_container_it_ends_on_term(pod: Pod) -> None:
    """The kernel drops signals that the first process of a PID namespace does not handle."""
    barrier = pod.k.barrier("b")
    barrier.define(2)
    process = subprocess.Popen(as_first_process("wait", "barrier/b"), env=pod.env, stderr=subprocess.DEVNULL)
    until(lambda: barrier.status().waiting == 1, "it waits")
    (child,) = children(process.pid)
    os.kill(child, signal.SIGTERM)
    assert process.wait(PATIENCE) == 143
    assert barrier.status().waiting == 0


@pytest.mark.parametrize("moment", MOMENTS)
def test_a_term_whose_exception_python_would_lose_ends_the_wait_too(pod, moment):
    code, said = struck("konductor_sidecar.main", signal.SIGTERM, moment, ["wait", "barrier/b"], pod.env)
    assert (code, said.splitlines()[-1]) == (143, "terminated")
    assert "Traceback" not in said
