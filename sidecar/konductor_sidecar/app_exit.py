"""Notices the end of a pod's own containers in the shared process namespace, a second or so before the kubelet does."""

from __future__ import annotations

import threading
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from konductor_sidecar.processes import container_of

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

__all__ = ["AppProcesses", "watch"]

INTERVAL: Final = 0.05
"""Seconds between two looks at the processes."""


class AppProcesses:
    """The processes of the containers with these names.

    A container has exited if one of its processes was seen, and none is left. So one that has not started has not
    exited, and neither has one that began and ended between two looks.
    """

    def __init__(self, pod_uid: str, names: Collection[str], proc: Path = Path("/proc")) -> None:
        self._pod_uid = pod_uid
        self._proc = proc
        self._names = frozenset(names)
        self._unseen = set(names)
        self._processes: set[Path] = set()

    def have_exited(self) -> bool:
        """Look at the processes. A known one counts until it is gone, also if it hides its mounts."""
        self._processes = {process for process in self._processes if process.exists()}
        if self._unseen or not self._processes:
            for process in self._proc.glob("[0-9]*"):
                with suppress(OSError):  # it has ended
                    name = (container_of(process, self._pod_uid) or "").partition("/")[0]
                    if name in self._names:
                        self._unseen.discard(name)
                        self._processes.add(process)
        return not self._unseen and not self._processes


def watch(processes: AppProcesses, on_exit: Callable[[], object]) -> None:
    """Call `on_exit` in another thread when the containers have exited."""

    def look() -> None:
        never = threading.Event()
        while not processes.have_exited():
            never.wait(INTERVAL)
        on_exit()

    threading.Thread(target=look, name="konductor-app-exit", daemon=True).start()
