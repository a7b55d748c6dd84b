"""Finds and signals a pod's processes in /proc, for the *keeper*: Konductor's sidecar in that pod.

The processes of other pods and of the node may be visible there too.
"""
# ruff: noqa: PTH123, PTH208 - pathlib is slow to import

import os
import re
from contextlib import suppress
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
    for pid in os.listdir("/proc"):
        if pid.isdigit() and int(pid) != os.getpid():
            process = f"/proc/{pid}"
            with suppress(OSError):  # it has ended, or belongs to another user
                container = container_of(process, pod_uid)
                if container is not None and is_meant(container) and not _is_sidecar(process):
                    os.kill(int(pid), number)  # not every build of Python, and not every sandbox, has pidfds
                    signalled.append(container)
    return signalled


def container_of(process: str | os.PathLike[str], pod_uid: str) -> str | None:
    """Return the container of a process as `NAME/ID`, with a new ID for each start; None if it is not of this pod.

    For each start of a container, the kubelet mounts a file of the pod's directory as its termination log. Anybody can
    read a process's mounts, and no program changes them by accident.

    If a sandbox hides the mounts, the pod's UID in the environment decides, and the container is `UNKNOWN`. That is
    only the fallback, because only the same group can read an environment, and a program that sets its title overwrites
    it.
    """
    uid = pod_uid.encode()
    mounts = _read(f"{process}/mountinfo")
    if match := re.search(rb"(?m)^\S+ \S+ \S+ \S*/" + re.escape(uid) + rb"/containers/(\S+) ", mounts):
        return match[1].decode(errors="replace")
    variables = _read(f"{process}/environ").split(b"\0")
    return UNKNOWN if b"KONDUCTOR_POD_UID=" + uid in variables else None


def _is_sidecar(process: str) -> bool:
    return b"konductor-sidecar" in _read(f"{process}/cmdline")


def _read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()
