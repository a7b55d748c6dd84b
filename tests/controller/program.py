"""`konductor-controller` in a process of its own, on a stage's API and Redis or on those of a real cluster."""

import contextlib
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import aiohttp

from tests.controller.stage import Stage, eventually
from tests.support.servers import free_port

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Sequence

__all__ = ["PROGRAM", "Process", "cpu_seconds", "process", "resident_mb", "running"]

PROGRAM: Final = str(Path(sys.executable).parent / "konductor-controller")
COMMAND: Sequence[str] = (PROGRAM,)
"""What starts a controller, unless a test names a `program`. `--jitter` replaces it."""


class Process:
    """A running controller. `arguments` are additional options, and `program` is the command that takes them."""

    def __init__(
        self, kubeconfig: str, redis_url: str, directory: Path, *arguments: str, program: Sequence[str] = ()
    ) -> None:
        self.port = free_port()
        self.log = directory / "log"
        options = ["--kubeconfig", kubeconfig, "--redis-url", redis_url, "-n", "konductor-system"]
        clean = {name: value for name, value in os.environ.items() if not name.startswith("KONDUCTOR_")}
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [*(program or COMMAND), *options, "--listen", f"127.0.0.1:{self.port}", *arguments],
                stderr=log,
                stdout=log,
                env=clean,
            )

    async def get(self, path: str) -> tuple[int, str]:
        """Return HTTP status and body of a request, with status 0 while the port is closed."""
        with contextlib.suppress(aiohttp.ClientError):
            async with aiohttp.ClientSession() as client, client.get(f"http://127.0.0.1:{self.port}{path}") as answer:
                return answer.status, await answer.text()
        return 0, ""

    def cpu_seconds(self) -> float:
        """Return the CPU time that it has used."""
        return cpu_seconds(self.process.pid)

    def memory(self) -> float:
        """Return its resident memory in MB."""
        return resident_mb(self.process.pid)

    async def is_ready(self) -> bool:
        return (await self.get("/readyz"))[0] == 200

    async def ended(self) -> int:
        """Wait for its end and return its exit code."""
        await eventually(lambda: self.process.poll() is not None, "it has ended")
        return self.process.returncode

    def lines(self) -> list[str]:
        return self.log.read_text().splitlines()


def cpu_seconds(pid: int) -> float:
    """Return the CPU time that a process has used."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def resident_mb(pid: int) -> float:
    """Return the resident memory of a process in MB."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS")) * 1024 / 1e6


def _kubeconfig(server: str) -> dict[str, object]:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "clusters": [{"name": "test", "cluster": {"server": server}}],
        "users": [{"name": "test", "user": {"token": "secret"}}],
    }


def command_of(stage: Stage, directory: Path) -> list[str]:
    """Return the program with the API and the Redis of a stage, for one of its commands."""
    kubeconfig = directory / "kubeconfig"
    kubeconfig.write_text(json.dumps(_kubeconfig(stage.api_url)))
    return [PROGRAM, "--kubeconfig", str(kubeconfig), "--redis-url", stage.redis_url, "-n", "konductor-system"]


@contextlib.asynccontextmanager
async def process(stage: Stage, directory: Path, *arguments: str, **options: Any) -> AsyncIterator[Process]:
    """Run a controller on the API and the Redis of a stage."""
    kubeconfig = directory / "kubeconfig"
    kubeconfig.write_text(json.dumps(_kubeconfig(f"http://127.0.0.1:{stage.port}")))
    async with running(str(kubeconfig), stage.redis_url, directory, *arguments, **options) as started:
        yield started


@contextlib.asynccontextmanager
async def running(
    kubeconfig: str, redis_url: str, directory: Path, *arguments: str, **options: Any
) -> AsyncIterator[Process]:
    """Run a controller on the cluster of a kubeconfig."""
    started = Process(kubeconfig, redis_url, directory, *arguments, **options)
    try:
        yield started
    finally:
        started.process.kill()
        started.process.wait()
