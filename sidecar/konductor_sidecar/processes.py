"""Finds and signals a pod's processes in /proc, for the *keeper*: Konductor's sidecar in that pod.

The processes of other pods and of the node may be visible there too.
"""

import os
import re
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["container_of", "send"]

UNKNOWN = ""
"""Stands for the container of a process that is known to be in the pod, but not in which container."""


def send(pod_uid: str, number: int, is_meant: Callable[[str], bool] = lambda _: True) -> list[str]:
    """Send a signal to the pod's processes, except Konductor's. Return the container of each process that got it.

    `is_meant` selects processes by their container, in the form that `container_of` returns.
    """
    signalled = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit() and int(entry.name) != os.getpid():
            with suppress(OSError):  # it has ended, or belongs to another user
                container = container_of(entry, pod_uid)
                if container is not None and is_meant(container) and not _is_sidecar(entry):
                    os.kill(int(entry.name), number)  # not every build of Python, and not every sandbox, has pidfds
                    signalled.append(container)
    return signalled


def container_of(process: Path, pod_uid: str) -> str | None:
    """Return the container of a process as `NAME/ID`, with a new ID for each start; None if it is not of this pod.

    For each start of a container, the kubelet mounts a file of the pod's directory as its termination log. Anybody can
    read a process's mounts, and no program changes them by accident.

    If a sandbox hides the mounts, the pod's UID in the environment decides, and the container is `UNKNOWN`. That is
    only the fallback, because only the same group can read an environment, and a program that sets its title overwrites
    it.
    """
    uid = pod_uid.encode()
    mounts = (process / "mountinfo").read_bytes()
    if match := re.search(rb"(?m)^\S+ \S+ \S+ \S*/" + re.escape(uid) + rb"/containers/(\S+) ", mounts):
        return match[1].decode(errors="replace")
    variables = (process / "environ").read_bytes().split(b"\0")
    return UNKNOWN if b"KONDUCTOR_POD_UID=" + uid in variables else None


def _is_sidecar(process: Path) -> bool:
    return b"konductor-sidecar" in (process / "cmdline").read_bytes()
