"""Measures programs from inside a container: `python -c <this text> WHAT ROUNDS` prints a number for each round."""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

VOLUME = Path("/run/konductor")
ENVIRONMENT = {**os.environ, "KONDUCTOR_RUN_DIRECTORY": str(VOLUME), "KONDUCTOR_ACQUIRE_IN_KEEPER": "true"}


def start(*command: str) -> subprocess.Popen[bytes]:
    """Start a program. What it says is kept for `run`."""
    return subprocess.Popen(command, env=ENVIRONMENT, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)


def run(*command: str) -> float:
    """Run a program, and return its processor time in milliseconds."""
    process = start(*command)
    said = process.stderr.read() if process.stderr else b""
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        sys.exit(f"{command} ended with {process.returncode}: {said.decode()}")
    return (usage.ru_utime + usage.ru_stime) * 1e3


def arrive() -> float:
    """Arrive under a new ID."""
    return run("koncli", "barrier", "arrive", "many", "--arrival-id", os.urandom(8).hex())


def arrival() -> float:
    """Return the seconds that an arrival takes."""
    began = time.monotonic()
    arrive()
    return time.monotonic() - began


def ready() -> float:
    """Run the hook of a keeper that is ready."""
    VOLUME.mkdir(exist_ok=True)
    (VOLUME / "ready").touch()
    return run("konductor-sidecar", "ready", "--wait")


def bare() -> float:
    """Run a Python that does nothing."""
    return run(sys.executable, "-c", "pass")


def pod() -> float:
    """Return the seconds until a pod's own containers start: the keeper, and an acquire with a wait."""
    shutil.rmtree(VOLUME, ignore_errors=True)
    VOLUME.mkdir()
    began = time.monotonic()
    keeper = start("konductor-sidecar", "keep", "--before-acquire")
    run("konductor-sidecar", "acquire", "semaphore/permits", "--after", "gate/open", "forever", "--hand-over")
    seconds = time.monotonic() - began
    end(keeper)
    return seconds


def memory(*options: str) -> float:
    """Return the MiB that a keeper has written to after five seconds. The kernel can drop or share all others."""
    run("konductor-sidecar", "acquire", "semaphore/permits")
    keeper = start("konductor-sidecar", "keep", *options)
    time.sleep(5)
    rows = [row.split() for row in Path(f"/proc/{keeper.pid}/smaps_rollup").read_text(encoding="ascii").splitlines()]
    end(keeper)
    return sum(int(row[1]) for row in rows if row[0] == "Private_Dirty:") / 1024


def deaf() -> float:
    """Return the processor time in milliseconds that a waiting container takes before it hears SIGTERM."""
    process = start("konductor-sidecar", "wait", "barrier/closed")
    while not _catches_term(process.pid):
        pass
    used = int(Path(f"/proc/{process.pid}/schedstat").read_text(encoding="ascii").split()[0])
    end(process, code=143)
    return used / 1e6


def _catches_term(pid: int) -> bool:
    rows = Path(f"/proc/{pid}/status").read_text(encoding="utf-8").splitlines()
    caught = next(row for row in rows if row.startswith("SigCgt:"))
    return bool(int(caught.split()[1], 16) >> (signal.SIGTERM - 1) & 1)


def end(process: subprocess.Popen[bytes], code: int = 0) -> None:
    """End a program with SIGTERM."""
    process.send_signal(signal.SIGTERM)
    _, said = process.communicate()
    if process.returncode != code:
        sys.exit(f"{process.args!r} ended with {process.returncode}: {said.decode()}")


ACTS = {
    "bare": bare,
    "arrive": arrive,
    "arrival": arrival,
    "ready": ready,
    "beyond": lambda: ready() - bare(),
    "pod": pod,
    "memory": memory,
    "api": lambda: memory("--api", "--no-loopback"),
    "deaf": deaf,
}

if __name__ == "__main__":
    print(json.dumps([ACTS[sys.argv[1]]() for _ in range(int(sys.argv[2]))]))
