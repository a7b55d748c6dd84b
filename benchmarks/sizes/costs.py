"""Runs one koncli command in a process of its own, and measures what it costs."""

import json
import os
import re
import shlex
import subprocess
import sys
import urllib.request
from pathlib import Path
from time import sleep
from typing import TYPE_CHECKING, Final, NamedTuple

from benchmarks.harness import NAMESPACE, settle

if TYPE_CHECKING:
    from tests.support.proxy import Proxy

__all__ = ["Cost", "measure"]

ROOT: Final = Path(__file__).resolve().parents[2]
PROGRAMS: Final = Path(sys.executable).parent
MAXRSS_PER_MB: Final = 1 << 20 if sys.platform == "darwin" else 1 << 10
PARTIAL: Final = "Reading the objects:"
"""What a page of the web UI says until all objects were read."""
RELOAD_SECONDS: Final = 0.5

# A child's peak memory begins at that of its parent. So this small process starts the command, and not the benchmark.
_LAUNCHER: Final = """
import os, signal, sys
child = os.posix_spawn(sys.argv[1], sys.argv[1:], os.environ)
signal.signal(signal.SIGTERM, lambda *_: os.kill(child, signal.SIGTERM))
_, status, usage = os.wait4(child, 0)
with open("usage", "w") as file:
    print(os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime, usage.ru_maxrss, file=file)
"""


class Cost(NamedTuple):
    """What one run of a command has cost."""

    cpu_seconds: float
    """The processor time of the command and of the processes that it has waited for."""
    megabytes: float
    """The peak resident memory of the largest of these processes."""
    round_trips: int
    """The round trips to Redis on all connections, and for `rerun` also the requests to Kubernetes."""


def measure(line: str, proxy: Proxy, folder: Path) -> Cost:
    """Run koncli with the words of `line` in a folder, on the Redis behind `proxy`. Raises `RuntimeError` if it fails.

    `ui PATH` means to start the web UI, to fetch one of its pages, and to stop it. `rerun SHAPE SIZE …` runs beside a
    stand-in for the cluster: see `rerun.py`.
    """
    verb, *words = shlex.split(line)
    command = [str(PROGRAMS / "koncli"), verb, *words]
    if verb == "ui":
        command[2:] = ["--no-browser", "--port", "0"]
    elif verb == "rerun":
        command = [sys.executable, "-m", "benchmarks.sizes.rerun", *words]
    environment = {
        "PATH": f"{PROGRAMS}:{os.defpath}",
        "HOME": str(folder),
        "PYTHONPATH": str(ROOT),
        "KONDUCTOR_REDIS_URL": proxy.url,
        "KONDUCTOR_NAMESPACE": NAMESPACE,
        "KONDUCTOR_HOLDER": "bench",
    }
    log = folder / "output"
    earlier_round_trips = proxy.round_trips
    launcher = [sys.executable, "-I", "-S", "-c", _LAUNCHER, *command]
    with (
        log.open("w") as output,
        subprocess.Popen(
            launcher, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        ) as process,
    ):
        if verb == "ui":
            try:
                _visit(log, words[0])
            finally:
                process.terminate()

    exit_code, cpu_seconds, maxrss = (folder / "usage").read_text().split()
    if exit_code != "0" and verb != "ui":
        raise RuntimeError(f"koncli {line[:100]} has exited with {exit_code}: {log.read_text()[-2000:]}")
    stand_in = json.loads((folder / "stand-in").read_text()) if verb == "rerun" else {"seconds": 0, "requests": 0}
    round_trips = proxy.round_trips - earlier_round_trips + stand_in["requests"]
    return Cost(float(cpu_seconds) - stand_in["seconds"], int(maxrss) / MAXRSS_PER_MB, round_trips)


def _visit(log: Path, path: str) -> None:
    """Fetch a page of the web UI that writes to `log`, until the page has all objects."""
    address = re.compile(r"(http://127\.0\.0\.1:\d+)\S*(\?\S+)\s")
    settle(lambda: bool(address.search(log.read_text())))
    origin, secret = address.findall(log.read_text())[0]
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def is_complete() -> bool:
        sleep(RELOAD_SECONDS)  # each view of an incomplete page adds to the time that is measured
        with browser.open(f"{origin}/{NAMESPACE}{path.rstrip('/')}{secret}") as response:
            return PARTIAL not in response.read().decode()

    settle(is_complete)
