"""An acquire and its release with the present code, beside the code of the last release."""

import subprocess
from contextlib import ExitStack
from functools import partial
from typing import Final

from benchmarks.figures import Line, at_least, line, ratios
from benchmarks.harness import NAMESPACE, Place, interleave
from benchmarks.last_release import PRESENT, RELEASE, pythons

__all__ = ["TITLE", "do_round", "run"]

TITLE: Final = "Acquire and release, beside the last release"
PAIRS: Final = 100
"""Pairs in a round."""

_WORKER: Final = f"""
import gc, sys
if sys.argv[3] == "without":
    sys.modules["hiredis"] = None
from konductor_core import Konductor

semaphore = Konductor(sys.argv[1], namespace="{NAMESPACE}").semaphore(sys.argv[2])
semaphore.define(4, ttl="60s")
gc.disable()
for _ in sys.stdin:
    for _ in range({PAIRS}):
        semaphore.acquire().release()
    print(flush=True)
"""
"""Does one round for each line that it reads."""


def run(place: Place) -> list[Line]:
    """Let a process of each version take turns, with hiredis and without, as in the images."""
    with pythons() as commands:
        return [figure for parser in ("with", "without") for figure in _compare(place, commands, parser)]


def _compare(place: Place, commands: dict[str, list[str]], parser: str) -> list[Line]:
    with ExitStack() as stack:
        workers = {}
        for number, (name, python) in enumerate(commands.items()):
            command = [*python, "-c", _WORKER, place.url, f"x{number}", parser]
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
            workers[name] = partial(do_round, stack.enter_context(process))
        seconds = interleave(workers, rounds=place.options.rounds(200, 40), each=1)
    return [
        *(line(f"{name}, {parser} hiredis", [each / PAIRS * 1e6 for each in seconds[name]], "µs") for name in seconds),
        line(
            f"speed of {PRESENT} / {RELEASE}, {parser} hiredis",
            ratios(seconds[RELEASE], seconds[PRESENT]),
            "",
            at_least(1),
        ),
    ]


def do_round(worker: subprocess.Popen[bytes]) -> None:
    """Let a worker do one round, and wait for its end."""
    if not (worker.stdin and worker.stdout and worker.stdin.write(b"\n") and worker.stdout.readline()):
        raise SystemExit("a worker has ended")
