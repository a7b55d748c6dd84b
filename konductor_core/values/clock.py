"""The boot clock, by which leases and waits have their deadlines.

Unlike `time.monotonic`, it also counts the time in which the machine sleeps. A lease expires in Redis meanwhile, and
its holder must notice that when it wakes up.
"""

import os
import time
from functools import partial
from operator import methodcaller
from typing import TYPE_CHECKING

from konductor_core.values.process import read

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["LOOK", "boot_id", "boottime", "container_age"]

_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)

LOOK = 0.5
"""The longest sleep of a pause, in seconds, before it reads the clock again. Timers stop while the machine sleeps."""

boottime: Callable[[], float] = partial(methodcaller("clock_gettime", _CLOCK), time)
"""Returns the seconds since the machine was started, the same in all its processes.

Each call to Redis reads it several times. This form takes a third less time than a function.
"""


def container_age() -> float:
    """Return the seconds since this container was started, or its pod if its containers share processes."""
    _, _, after_name = read("/proc/1/stat").rpartition(")")
    fields = after_name.split()
    if len(fields) <= 19:
        return 0.0
    start_ticks = int(fields[19])  # the start of the process, in clock ticks since the boot
    return boottime() - start_ticks / os.sysconf("SC_CLK_TCK")


def boot_id() -> str:
    """Return the ID of the boot from which `boottime` counts, or "" if it is unknown."""
    return read("/proc/sys/kernel/random/boot_id").strip()
