"""Notices that a pod's own containers have exited, about a second before the kubelet does.

With `early-release`, the *keeper* (Konductor's sidecar) then releases the pod's locks at once. It sees the containers'
processes because the pod shares one process namespace.
"""

import threading
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from konductor_sidecar.processes import container_of

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

__all__ = ["AppProcesses", "watch"]

INTERVAL: Final = 0.05
"""Seconds between two checks of the processes."""


class AppProcesses:
    """Tracks the processes of the containers in `names`.

    A container has exited if one of its processes was seen, and none is left. So a container that has not started does
    not count as exited, and neither does one that began and ended between two checks.
    """

    def __init__(self, pod_uid: str, names: Collection[str], proc: Path = Path("/proc")) -> None:
        self._pod_uid = pod_uid
        self._proc = proc
        self._names = frozenset(names)
        self._unseen = set(names)
        """The containers of which no process was seen yet."""
        self._processes: set[Path] = set()
        """The folders in /proc of the processes that were seen, and still existed at the last check."""

    def have_exited(self) -> bool:
        """Return whether all containers have exited. A known process counts until it ends, even if it hides mounts."""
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
