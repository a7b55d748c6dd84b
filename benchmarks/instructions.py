"""The instructions that Redis and the client run for an acquire and its release, counted by Valgrind's callgrind.

Unlike a time, the count does not depend on the machine's load. It includes the reading of requests and the writing of
replies, but not the kernel.

A *pair* is one acquire and one release. Redis is counted for a pair at a free semaphore, at a key of a keyed mutex, and
in a *hand-over*, where the release grants the permit to a queued waiter.

The key has been used before. In the hand-over, the waiter queues, reads its grant and confirms it. The holder releases
just before the waiter would block, so the count leaves out blocking and waking a connection. A key and a hand-over take
the general path of the Redis Functions, and only a free permit has a shortcut.

For a free permit, Konductor's two functions run 21 Redis commands, and redis-py's Lock runs 4. The additional commands
store the expiry, fencing token, reply for retries and history, and notify the controller. `callgrind_annotate
--inclusive=yes` splits Redis' count into Konductor's Lua and the costs that any function with these commands has: the
commands, `redis.call`, reading the requests, collecting Lua's garbage, and replying. Some of the count looks up fields
of features that the semaphore does not use. A stored summary could replace those lookups only over two releases,
because the previous release's functions would not keep it up to date.

Each case is also counted with the code of the last release. To compare with another commit, name it:

    BENCHMARK_BASELINE=main python -m benchmarks --only instructions
"""

import re
import shutil
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

import redis

from benchmarks.figures import Line, at_most
from benchmarks.harness import NAMESPACE, plain, settle
from benchmarks.last_release import PRESENT, RELEASE, pythons
from benchmarks.peers import PY_LOCK
from benchmarks.released import do_round

if TYPE_CHECKING:
    from benchmarks.figures import Target
    from benchmarks.harness import Place

__all__ = ["TITLE", "run"]

TITLE: Final = "Instructions for an acquire and its release"
PAIRS: Final = 2_000

_SEMAPHORE: Final = f"""
from konductor_core import Konductor
semaphore = Konductor(sys.argv[1], namespace="{NAMESPACE}").semaphore("x")
semaphore.define(4, ttl="60s")
def pair():
    semaphore.acquire().release()
"""
_KEY: Final = f"""
from konductor_core import Konductor
k = Konductor(sys.argv[1], namespace="{NAMESPACE}")
k.mutex("x").define(ttl="60s", keyed=True)
mutex = k.mutex("x", key="orders")
def pair():
    mutex.lock().release()
"""
# The waiter reports its progress once it is queued, and the holder releases within that report. With a thread for each,
# the count would depend on whether the waiter blocks before the release.
_HAND_OVER: Final = f"""
from konductor_core import Konductor
semaphore = Konductor(sys.argv[1], namespace="{NAMESPACE}").semaphore("x")
semaphore.define(1, ttl="60s")
leases = [semaphore.acquire()]
def release(_progress):
    leases.pop().release()
def pair():
    leases.append(semaphore.acquire(timeout="30s", on_progress=release))
"""
_LOCK: Final = """
import redis
lock = redis.Redis.from_url(sys.argv[1]).lock("x", timeout=60)
def pair():
    lock.acquire()
    lock.release()
"""
_ROUNDS: Final = f"""
for _ in sys.stdin:
    for _ in range({PAIRS}):
        pair()
    print(flush=True)
"""


def run(place: Place) -> list[Line]:
    """Count for each version, and for redis-py's Lock. Redis is counted on a server of its own."""
    if not shutil.which("valgrind"):
        raise SystemExit("the benchmark `instructions` needs valgrind: install it with the system's package manager")
    program = f"{place.options.server}-server"
    with pythons() as commands:
        counts = {name: _count(program, python, _SEMAPHORE) for name, python in commands.items()}
        counts[PY_LOCK] = _count(program, commands[PRESENT], _LOCK)
        at_key = {name: _count(program, python, _KEY) for name, python in commands.items()}
        hand_overs = {name: _count(program, python, _HAND_OVER) for name, python in commands.items()}
        clients = {name: _count_client(place, python, _SEMAPHORE) for name, python in commands.items()}
        clients[PY_LOCK] = _count_client(place, commands[PRESENT], _LOCK)
    return [
        *_lines("in Redis", counts),
        *_lines("in Redis, at a key", at_key, at_most(720_000)),
        *_lines("in Redis, with a hand-over", hand_overs, at_most(1_300_000)),
        *_lines("in the client", clients),
    ]


def _lines(where: str, counts: dict[str, float], target: Target | None = None) -> list[Line]:
    """Return a line for each count, and one for the ratio of the present code to the release.

    `target` is for the count of the present code.
    """
    lines = []
    for name, count in counts.items():
        if name == PRESENT:
            lines.append(Line(f"{where}: Konductor", count, "instructions", target=target))
        else:
            lines.append(Line(f"{where}: {name}", count, "instructions"))
    ratio = counts[PRESENT] / counts[RELEASE]
    return [*lines, Line(f"{where}: {PRESENT} / {RELEASE}", ratio, target=at_most(1.03))]


def _count(program: str, python: list[str], set_up: str) -> float:
    """Return the instructions of one pair in the second round, when the history has its full length."""
    with tempfile.TemporaryDirectory() as folder:
        url, profile = f"unix://{folder}/socket", Path(folder, "profile")
        callgrind = ["valgrind", "--quiet", "--tool=callgrind", f"--callgrind-out-file={profile}"]
        settings = ["--port", "0", "--unixsocket", f"{folder}/socket", "--save", "", "--hz", "1"]
        with subprocess.Popen([*callgrind, program, *settings], cwd=folder, stdout=subprocess.DEVNULL) as server:
            try:
                settle(lambda: _answers(url))
                command = [*python, "-c", f"import sys{set_up}{_ROUNDS}", url]
                with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as worker:
                    return _count_second_round(worker, server.pid, profile)
            finally:
                server.kill()


def _count_client(place: Place, python: list[str], set_up: str) -> float:
    """Return the instructions of one pair in the client's process, in all its threads."""
    with tempfile.TemporaryDirectory() as folder:
        profile = Path(folder, "profile")
        # The command begins with `env`, so Valgrind must follow its exec.
        callgrind = ["valgrind", "--quiet", "--tool=callgrind", "--trace-children=yes"]
        command = [*callgrind, f"--callgrind-out-file={profile}", *python, "-c", f"import sys{set_up}{_ROUNDS}"]
        with subprocess.Popen(
            [*command, place.url], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
        ) as worker:
            return _count_second_round(worker, worker.pid, profile)


def _count_second_round(worker: subprocess.Popen[bytes], pid: int, profile: Path) -> float:
    """Let the worker do two rounds. Return the instructions of one pair that process `pid` has run in the second."""
    for verb in ("--zero", "--dump"):
        do_round(worker)
        subprocess.run(["callgrind_control", verb, str(pid)], check=True, capture_output=True)
    dump = profile.with_suffix(".1").read_text(encoding="utf-8")
    (total,) = re.findall(r"^totals: (\d+)", dump, re.MULTILINE)
    return int(total) / PAIRS


def _answers(url: str) -> bool:
    with suppress(redis.ConnectionError), plain(url) as client:
        return bool(client.ping())
    return False
