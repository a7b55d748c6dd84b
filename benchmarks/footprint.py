"""The start of `koncli --version` and the memory of the sidecar, beside the code of the last release."""

import os
import subprocess
import tempfile
import time
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from benchmarks.figures import Line, at_most, line, ratios
from benchmarks.harness import NAMESPACE, interleave
from benchmarks.last_release import PRESENT, RELEASE, pythons

if TYPE_CHECKING:
    from benchmarks.harness import Place

__all__ = ["TITLE", "run"]

TITLE: Final = "Start and memory, beside the last release"
SETTLING_SECONDS: Final = 5
"""How long the sidecar runs before its memory is read."""

_KONCLI: Final = "from koncli.main import main; raise SystemExit(main())"
_SIDECAR: Final = "from konductor_sidecar.main import main; raise SystemExit(main())"


def run(place: Place) -> list[Line]:
    """Start koncli of each version in turn. Then let a sidecar of each version keep a permit."""
    with place.konductor() as konductor:
        konductor.semaphore("permits").define(10)
    with pythons() as commands:
        starts = {name: partial(_print_version, python) for name, python in commands.items()}
        for start in starts.values():
            start()  # compiles the modules
        seconds = interleave(starts, rounds=place.options.rounds(200, 40), each=1)
        mebibytes = {}
        for name, python in commands.items():
            _sidecar_memory(place, python)  # compiles the modules
            mebibytes[name] = _sidecar_memory(place, python)
    return [
        *(line(f"koncli --version, {name}", [time * 1e3 for time in seconds[name]], "ms") for name in seconds),
        line(f"time of {PRESENT} / {RELEASE}", ratios(seconds[PRESENT], seconds[RELEASE]), target=at_most(1.05)),
        *(Line(f"sidecar, {name}", mebibytes[name], "MiB") for name in mebibytes),
        Line(f"memory of {PRESENT} / {RELEASE}", mebibytes[PRESENT] / mebibytes[RELEASE], target=at_most(1.05)),
    ]


def _print_version(python: list[str]) -> None:
    subprocess.run([*python, "-c", _KONCLI, "--version"], check=True, stdout=subprocess.DEVNULL)


def _sidecar_memory(place: Place, python: list[str]) -> float:
    """Return the MiB of its own that a sidecar with one permit has. The kernel can drop or share all others."""
    sidecar = [*python, "-c", _SIDECAR]
    with tempfile.TemporaryDirectory() as folder:
        environment = {
            **os.environ,
            "KONDUCTOR_REDIS_URL": place.url,
            "KONDUCTOR_NAMESPACE": NAMESPACE,
            "KONDUCTOR_HOLDER": "pod",
            "KONDUCTOR_RUN_DIRECTORY": folder,
        }
        subprocess.run([*sidecar, "acquire", "semaphore/permits"], env=environment, check=True, capture_output=True)
        with subprocess.Popen([*sidecar, "keep"], env=environment, stderr=subprocess.DEVNULL) as keeper:
            time.sleep(SETTLING_SECONDS)
            if keeper.poll() is not None:
                raise SystemExit(f"the sidecar has ended with {keeper.returncode}")
            summary = Path(f"/proc/{keeper.pid}/smaps_rollup").read_text(encoding="ascii")
            keeper.terminate()
    rows = [row.split() for row in summary.splitlines()]
    return sum(int(row[1]) for row in rows if row[0] == "Anonymous:") / 1024
