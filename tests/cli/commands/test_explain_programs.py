"""`koncli explain` links the locks and the waits of a Python program outside pods, although it names no holder."""

import os
import re
import subprocess
import sys
from contextlib import ExitStack

import pytest

from konductor_core.settings.callers import name_of
from konductor_core.values.process import describe_process
from tests.support.servers import until

PRELUDE = """
import asyncio, os, sys
from concurrent.futures import ThreadPoolExecutor
from konductor_core import AsyncKonductor, Konductor
mine, other = sys.argv[1:]
k = Konductor()
def pause():
    print(os.getpid(), flush=True)
    sys.stdin.readline()
"""
NESTED = """
with k.mutex(mine):
    pause()
    with k.mutex(other): pass
"""
PROGRAMS = {
    "blocks": NESTED,
    "asyncio": """
async def main():
    async with AsyncKonductor() as k, k.mutex(mine):
        pause()
        async with k.mutex(other): pass
asyncio.run(main())
""",
    "two clients, and a thread": """
with k.mutex(mine):
    pause()
    ThreadPoolExecutor().submit(Konductor().mutex(other).lock).result()
""",
    "renewed": """
with k.mutex(mine).lock() as lease:
    lease.renew()
    pause()
    k.mutex(other).lock()
""",
    "keys": NESTED.replace("k.mutex(", "k.mutex('table', key="),
}


@pytest.fixture
def start(cli):
    """Start programs, and return each with its process ID once it has come to its `pause()`."""
    for name in ("a", "b"):
        cli.k.mutex(name).define()
    cli.k.mutex("table").define(keyed=True)
    env = cli.env | {"PATH": os.environ["PATH"], "HOSTNAME": "laptop", "KONDUCTOR_HOLDER": ""}

    def start_program(code, mine, other):
        command = [sys.executable, "-c", PRELUDE + code, mine, other]
        program = subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.enter_context(program)
        stack.callback(program.kill)
        return program, int(program.stdout.readline())

    with ExitStack() as stack:
        yield start_program


def go_on(*programs):
    for program in programs:
        program.stdin.write("\n")
        program.stdin.flush()


def cycle(cli, subject):
    """Return the steps of the likely deadlock at an object, once there is one."""
    until(lambda: cli.k.explain(subject).deadlock, "a deadlock is seen", timeout=30)
    answer = cli("explain", subject, "-o", "json").json
    assert (answer["deadlock"], answer["certain"]) == (True, False)
    return {
        (describe_process(step["holder"]), step["waitsFor"], describe_process(step["blockedBy"]))
        for step in answer["cycle"]
    }


@pytest.mark.parametrize("name", PROGRAMS)
def test_two_programs_that_lock_in_opposite_order_are_a_likely_deadlock(cli, start, name):
    (first, first_pid), (second, second_pid) = start(PROGRAMS[name], "a", "b"), start(PROGRAMS[name], "b", "a")
    a, b = (f"mutex/table/{key}" if name == "keys" else f"mutex/{key}" for key in "ab")
    assert cli.k.explain(a).deadlock is None
    go_on(first, second)
    one, two = f"process {first_pid} of laptop", f"process {second_pid} of laptop"
    assert cycle(cli, a) == {(one, b, two), (two, a, one)}
    text = cli("explain", a).out
    assert f"Repair   stop {one}, which frees {a} within its TTL" in text
    second_name = f"laptop/{name_of(second_pid)}"
    assert f"{second_name} has held {b}" in text, "the chain goes on from the holder to what its process waits for"


@pytest.mark.parametrize("arrival", ["", "'shard-1'"])
def test_a_program_that_keeps_a_lock_at_a_barrier_blocks_the_missing_arrival(cli, start, arrival):
    cli.k.barrier("both").define(expected=2)
    arrive = f"k.barrier('both').arrive_and_wait({arrival})"
    first, first_pid = start(f"with k.mutex(mine):\n pause()\n {arrive}", "a", "")
    second, second_pid = start("pause()\nk.mutex(mine).lock()", "a", "")
    go_on(first, second)
    one, two = f"process {first_pid} of laptop", f"process {second_pid} of laptop"
    assert cycle(cli, "mutex/a") == {(one, "barrier/both", two), (two, "mutex/a", one)}


def test_a_forked_child_asks_as_itself(cli, start):
    code = "k.mutex(mine).lock()\nif os.fork():\n os.wait()\nelse:\n k.mutex(other).lock()\n pause()"
    parent, child_pid = start(code, "a", "b")
    processes = [describe_process(cli.k.mutex(name).status().holders[0].process) for name in "ab"]
    go_on(parent)
    assert processes == [f"process {parent.pid} of laptop", f"process {child_pid} of laptop"]


def test_a_named_holder_and_an_adopted_lease_are_not_attributed_to_the_process(cli, start):
    start("k.mutex(mine).lock(renew=False)\nk.mutex(other).lock(holder='worker-1')\npause()", "a", "b")
    (lease,) = cli.k.mutex("a").status().holders
    assert lease.process
    cli.k.mutex("a").adopt(lease.holder, lease.token, ttl="5m", expires_in=60).renew()
    assert [cli.k.mutex(name).status().holders[0].process for name in "ab"] == ["", ""]


def test_the_history_names_a_program_by_its_process_whichever_thread_has_asked(cli, start):
    code = """
k.mutex(mine).lock().release()
ThreadPoolExecutor().submit(lambda: k.mutex(mine).lock().release()).result()
k.barrier('both').arrive()
pause()
"""
    cli.k.barrier("both").define(expected=3)
    first, second = (f"laptop/{name_of(start(code, 'a', '')[1])}" for _ in range(2))
    assert re.findall(r"laptop/\S+", cli("history", "mutex/a").out) == [first, first, second, second]
    assert cli.k.explain(first).summary.startswith(f"{first} waits for nothing and holds nothing; it has arrived")
