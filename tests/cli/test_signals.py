"""Signals and closed streams: a wait that is ended gives back its place, quietly."""

import os
import pty
import signal
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.cli.running import KONCLI, PATIENCE
from tests.support.lost_signals import MOMENTS, struck
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.cli.running import Cli

STRUCK = """
import os, signal, sys
from koncli.main import main

left = int(sys.argv.pop(1))
granted = False

def strike(frame, event, value):
    global granted, left
    if event == "return" and frame.f_code.co_name in ("acquire_all", "begin") and value is not None:
        granted = True
    elif granted and event == "call":
        left -= 1
        if left < 0:
            sys.setprofile(None)
            os.kill(os.getpid(), signal.SIGTERM)

sys.setprofile(strike)
sys.exit(main())
"""
"""Runs koncli, and sends it SIGTERM at a call after its grant: the first for the argument 0."""

ENDS = [(signal.SIGINT, 130, "interrupted"), (signal.SIGTERM, 143, "terminated"), (signal.SIGHUP, 129, "terminated")]


@pytest.mark.parametrize("signum,code,word", ENDS)
def test_a_waiter_that_is_ended_leaves_the_queue_at_once(cli: Cli, signum: int, code: int, word: str) -> None:
    semaphore = cli.k.semaphore("s")
    semaphore.define(1)
    lease = semaphore.acquire(holder="a")
    waiter = cli.start("semaphore", "acquire", "s", "--wait")
    waiter.said("position 1")
    ended = waiter.end(signum)
    assert (ended.code, ended.err.splitlines()[-1]) == (code, word)
    status = semaphore.status()
    assert (status.waiting, status.in_use) == (0, 1)
    lease.release()
    assert semaphore.status().in_use == 0


@pytest.mark.parametrize("command", ["exec --semaphore s", "once run o"])
def test_a_signal_between_the_grant_and_the_command_leaves_nothing_held(cli: Cli, command: str) -> None:
    cli.k.semaphore("s").define(1)
    cli.k.once("o").define()
    for call in range(0, 30, 6):
        line = [sys.executable, "-c", STRUCK, str(call), *command.split(), "--", "sleep", "60"]
        done = subprocess.run(line, env=cli.env, timeout=PATIENCE, check=False)
        assert done.returncode == 143
        assert cli.k.semaphore("s").status().in_use == 0
        assert cli.k.once("o").status().phase == "Pending"


@pytest.mark.parametrize("signum,code,_word", ENDS)
def test_a_barriers_waiter_that_is_ended_is_not_counted_any_more(cli: Cli, signum: int, code: int, _word: str) -> None:
    barrier = cli.k.barrier("b")
    barrier.define(2)
    waiter = cli.start("barrier", "wait", "b")
    waiter.said("0/2 arrived")
    until(lambda: barrier.status().waiting == 1, "the waiter is counted")
    assert waiter.end(signum).code == code
    assert barrier.status().waiting == 0


def test_a_wait_for_an_absent_redis_ends_at_once_too(cli: Cli) -> None:
    waiter = cli.start("barrier", "wait", "b", "--redis-url", "redis://127.0.0.1:1/0", KONDUCTOR_RETRIES="0")
    waiter.said("trying again")
    assert waiter.end(signal.SIGTERM).code == 143


def test_an_interrupt_in_the_first_moments_is_as_quiet_as_a_later_one(cli: Cli) -> None:
    for delay in (0, 0.03, 0.08, 0.13):
        early = cli.start("barrier", "wait", "b", cold=True)
        # Before koncli's first line Python decides, and it may drop the signal.
        until(lambda: early.handles(signal.SIGTERM), "koncli has begun", interval=0.001)  # noqa: B023 - used at once
        early.over(delay)
        ended = early.end(signal.SIGINT)
        assert (ended.code, ended.err.splitlines()[-1:]) == (130, ["interrupted"]), ended


@pytest.mark.parametrize("signum,code,word", ENDS)
@pytest.mark.parametrize("moment", MOMENTS)
def test_a_signal_whose_exception_python_would_lose_ends_the_program_too(cli, signum, code, word, moment):
    ended, said = struck("koncli.main", signum, moment, ["barrier", "wait", "b"], cli.env)
    assert (ended, said.splitlines()[-1]) == (code, word)
    assert "Traceback" not in said


def test_a_reader_that_has_gone_ends_the_program_quietly(cli: Cli) -> None:
    cli.k.barrier("b").define(1)
    reading, writing = os.pipe()
    os.close(reading)
    done = subprocess.run(
        [KONCLI, "get"], stdout=writing, stderr=subprocess.PIPE, env=cli.env, timeout=PATIENCE, check=False
    )
    os.close(writing)
    assert (done.returncode, done.stderr) == (141, b"")


def test_a_full_disk_is_an_error(cli: Cli) -> None:
    with Path("/dev/full").open("wb") as full:
        done = subprocess.run(
            [KONCLI, "version"], stdout=full, stderr=subprocess.PIPE, env=cli.env, timeout=PATIENCE, check=False
        )
    assert done.returncode == 1
    assert done.stderr == b"error: cannot write the output: No space left on device\n"


def test_closed_streams_are_no_error(cli: Cli) -> None:
    assert cli.shell("koncli version >&- 2>&-").code == 0
    assert cli.shell("koncli barrier status missing 2>&-").code == 2


def test_a_terminal_gets_one_live_line_that_is_gone_at_the_end(cli: Cli) -> None:
    cli.k.barrier("b").define(3)
    terminal, side = pty.openpty()
    process = subprocess.Popen(
        [KONCLI, "barrier", "wait", "b", "--timeout", "2h"],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=side,
        env={**cli.env, "TERM": "xterm"},
    )
    os.close(side)
    shown = _read_until(terminal, b"0/3 arrived, waiting for 3 more, 2h left")
    for who in "123":
        cli.k.barrier("b").arrive(who)
    shown += _read_until(terminal, None)
    out, _ = process.communicate(timeout=PATIENCE)
    assert process.returncode == 0
    assert out == b"barrier/b is open: 3/3 arrived\n"
    assert b"\n" not in shown
    assert shown.endswith(b"\r\x1b[K")


def _read_until(terminal: int, text: bytes | None) -> bytes:
    """Read a terminal until the text has come, or until its other end is closed."""
    shown = b""
    while text is None or text not in shown:
        try:
            chunk = os.read(terminal, 4096)
        except OSError:  # Linux says EIO when the other end is closed
            chunk = b""
        if not chunk:
            break
        shown += chunk
    return shown
