"""Commands under `koncli exec`, and what shows that they run or have ended."""

import subprocess
import sys
import time
from pathlib import Path

from konductor_core.values.durations import HOUR
from tests.cli.running import KONCLI, Cli, Running
from tests.support.servers import Server, until

HOLD = ("exec", "--semaphore", "s")


def witness(path: Path, *ways: str) -> list[str]:
    """Return the command line of the witness, which records its signals in a file."""
    return ["--", sys.executable, "-S", str(Path(__file__).with_name("witness.py")), str(path), *ways]


def noted(path: Path) -> list[str]:
    return path.read_text().split("\n")[:-1] if path.exists() else []


def started(path: Path, times: int = 1) -> list[int]:
    """Wait until this number of witnesses has started; return their pids."""

    def pids() -> list[int]:
        return [int(line.split()[1]) for line in noted(path) if line.startswith("start")]

    until(lambda: len(pids()) == times, "the witnesses have started")
    return pids()


def in_a_session(cli: Cli, *arguments: str) -> Running:
    """Start koncli in its own session and process group, so that a test can signal the group."""
    process = subprocess.Popen(
        [KONCLI, *arguments],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=cli.env,
        cwd=cli.cwd,
        text=True,
        start_new_session=True,
    )
    running = Running(process)
    cli.running.append(running)
    return running


def alive(path: Path) -> list[float]:
    """Return the moments at which a witness recorded that it was running."""
    return [float(line) for line in noted(path) if line[0].isdigit()]


def gone(pid: int) -> bool:
    """Return whether the process has ended, collected by its parent or not."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] in "ZX"
    except OSError:
        return True


def hold_back_renewals(own: Server, leases: str = "semaphore:s") -> float:
    """Let Redis answer no more calls; return the end of the lease, which no renewal can have moved since."""
    with own.client() as client:
        client.client_pause(HOUR, all=False)
        (_, expires_ms), *_ = client.zrange(f"konductor:{{etl}}:{leases}:leases", 0, -1, withscores=True)
        seconds, microseconds = client.time()
    return time.monotonic() + expires_ms / 1000 - seconds - microseconds / 1e6


def hold(s: Cli, *ways: str, witnesses: int = 1) -> tuple[Running, Path, list[int]]:
    log = s.cwd / "log"
    running = s.start(*HOLD, *witness(log, *ways))
    return running, log, started(log, witnesses)
