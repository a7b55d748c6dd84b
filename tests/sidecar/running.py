"""`konductor-sidecar` in processes, as the containers of one pod run it."""

import os
import signal
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from tests.cli.running import PATIENCE, Result, Running
from tests.support import forks, needs
from tests.support.servers import until

if TYPE_CHECKING:
    from konductor_core.client import Konductor
    from tests.support.servers import Server

SIDECAR = str(Path(sys.executable).with_name("konductor-sidecar"))
UID = f"3f1c2f9e-0000-4000-8000-{os.getpid():012}"
"""Differs between pytest's workers, because a keeper signals all processes of the machine with its pod's UID."""


def as_first_process(*arguments: str) -> list[str]:
    """Return the command that runs the sidecar as a container does: as process 1 of a PID namespace."""
    unshare = [needs.program("unshare"), "--user", "--map-root-user", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if subprocess.run([*unshare, "true"], check=False, capture_output=True).returncode:
        needs.skip(*needs.NAMESPACES)
    return [*unshare, SIDECAR, *arguments]


def children(pid: int) -> list[int]:
    """Return the direct children of a process."""
    return [int(each) for each in Path(f"/proc/{pid}/task/{pid}/children").read_text(encoding="ascii").split()]


@dataclass
class Pod:
    """One pod's containers: they share a volume, and who they are."""

    server: Server
    volume: Path
    env: dict[str, str]
    k: Konductor
    """The library on the same server and namespace."""
    running: list[Running] = field(default_factory=list)

    def run(self, *arguments: str, **env: str) -> Result:
        """Run a container to its end."""
        return self.start(*arguments, **env).end()

    def start(self, *arguments: str, cold: bool = False, **env: str) -> Running:
        """Start a container; it ends with the test."""
        running = Running(forks.start([SIDECAR, *arguments], self.env | env, "/", cold=cold))
        self.running.append(running)
        return running

    def keep(self, *arguments: str, **env: str) -> Running:
        """Start the keeper, and wait until it is ready."""
        keeper = self.start("keep", *arguments, **env)
        until(lambda: keeper.process.poll() is not None or (self.volume / "ready").exists(), "the keeper is ready")
        assert keeper.process.poll() is None, keeper.end()
        return keeper

    def grant(self, name: str, file: str) -> str:
        """Read a file of a grant, as the pod's own containers do."""
        return (self.volume / "grants" / f"semaphore-{name}" / file).read_text().strip()

    def token(self, name: str) -> int:
        """The fencing token of the pod's one lease, as Redis has it."""
        (holder,) = self.k.semaphore(name).status().holders
        return holder.token

    def close(self) -> None:
        for running in self.running:
            if running.process.poll() is None:
                running.process.send_signal(signal.SIGCONT)
                running.end(signal.SIGKILL)
            for stream in (running.process.stdout, running.process.stderr):
                if stream is not None:
                    stream.close()


def environment(url: str, volume: Path, pod: str = "load-1") -> dict[str, str]:
    """The variables that the webhook sets in the containers of a pod."""
    return {
        "PATH": os.environ["PATH"],
        "HOME": str(volume),
        "LANG": "C.UTF-8",
        "PYTHONPATH": os.environ.get("PYTHONPATH", ""),
        "KONDUCTOR_REDIS_URL": url,
        "KONDUCTOR_RUN_DIRECTORY": str(volume),
        "KONDUCTOR_POD_NAME": pod,
        "KONDUCTOR_POD_NAMESPACE": "etl",
        "KONDUCTOR_POD_UID": UID,
        "KONDUCTOR_NODE_NAME": "node-1",
    }


__all__ = ["PATIENCE", "SIDECAR", "UID", "Pod", "environment"]
