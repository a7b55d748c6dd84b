"""The CPU time of a whole `koncli barrier arrive`, beside a bare Python and one that imports click and redis-py.

koncli defers imports only on Python 3.15 and newer, so the target is for those.
"""

import os
import resource
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Final

from benchmarks.figures import Line, at_most, line, ratios
from benchmarks.harness import NAMESPACE

if TYPE_CHECKING:
    from collections.abc import Callable

    from benchmarks.harness import Place

__all__ = ["TITLE", "run"]

TITLE: Final = "The CPU time of a whole process"
OURS: Final = "koncli barrier arrive"
FLOOR: Final = 'python -c "import click, redis"'


def run(place: Place) -> list[Line]:
    """Start one after the other. Each arrival is new: ids come from the count of starts."""
    koncli = Path(sys.executable).parent / "koncli"
    environment = {**os.environ, "KONDUCTOR_REDIS_URL": place.url, "KONDUCTOR_NAMESPACE": NAMESPACE}
    started = iter(range(1_000_000))

    def process(*command: str) -> float:
        """Run a command, and return its CPU time in seconds."""
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run(command, check=True, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    with place.konductor() as k:
        k.barrier("b").define(1_000_000)
    contenders: dict[str, Callable[[], float]] = {
        FLOOR: lambda: process(sys.executable, "-c", "import click, redis"),
        OURS: lambda: process(str(koncli), "barrier", "arrive", "b", "--arrival-id", f"pod-{next(started)}"),
        "python -c pass": lambda: process(sys.executable, "-c", "pass"),
    }
    seconds: dict[str, list[float]] = {name: [] for name in contenders}
    for _ in range(place.options.rounds(40, 10)):
        for name, contender in contenders.items():
            seconds[name].append(contender())
    return [
        *[line(name, [each * 1e3 for each in times], "ms") for name, times in seconds.items()],
        line(f"koncli / {FLOOR}", ratios(seconds[OURS], seconds[FLOOR]), target=at_most(0.7)),
    ]
