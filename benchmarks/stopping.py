"""From SIGTERM to the exit of the containers in a pod, beside a Python that only waits."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING, Final

from benchmarks.figures import Line, at_most, line
from benchmarks.harness import NAMESPACE, settle

if TYPE_CHECKING:
    from collections.abc import Callable

    from benchmarks.harness import Place

__all__ = ["TITLE", "run"]

TITLE: Final = "Stopping"
_FLOOR: Final = "import signal, sys; signal.signal(15, lambda *_: sys.exit()); open(sys.argv[1], 'w'); signal.pause()"


def run(place: Place) -> list[Line]:
    """Stop each program once it waits or holds."""
    sidecar = str(Path(sys.executable).with_name("konductor-sidecar"))
    times: dict[str, list[float]] = {"python": [], "wait": [], "acquire": [], "keep": []}
    with place.konductor() as k:
        barrier, taken, free = k.barrier("b"), k.mutex("taken"), k.mutex("free")
        barrier.define(2)
        taken.define()
        free.define()
        taken.lock(ttl="1h")
        for _ in range(place.options.rounds(20, 5)):
            with tempfile.TemporaryDirectory() as folder:
                own = {"REDIS_URL": place.url, "NAMESPACE": NAMESPACE, "POD_NAME": "pod", "RUN_DIRECTORY": folder}
                own["POD_UID"] = "3f1c2f9e-0000-4000-8000-000000000001"
                env = {**os.environ, **{f"KONDUCTOR_{name}": value for name, value in own.items()}}
                started, ready = Path(folder, "started"), Path(folder, "ready")
                times["python"].append(_stop([sys.executable, "-c", _FLOOR, str(started)], env, started.exists))
                times["wait"].append(_stop([sidecar, "wait", "barrier/b"], env, lambda: barrier.status().waiting > 0))
                queued = _stop([sidecar, "acquire", "mutex/taken"], env, lambda: taken.status().waiting > 0)
                times["acquire"].append(queued)
                subprocess.run([sidecar, "acquire", "mutex/free"], env=env, capture_output=True, check=True)
                times["keep"].append(_stop([sidecar, "keep"], env, ready.exists))
    return [
        line("a Python that only waits", times.pop("python"), "ms"),
        *(line(f"konductor-sidecar {verb}", found, "ms", at_most(1_000)) for verb, found in times.items()),
    ]


def _stop(command: list[str], env: dict[str, str], is_ready: Callable[[], bool]) -> float:
    """Return the milliseconds from SIGTERM to the exit."""
    with subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as program:
        try:
            settle(is_ready)
        finally:
            began = monotonic()
            program.terminate()
    return (monotonic() - began) * 1e3
