"""Lets a fork of koncli go on in the background, after koncli has exited."""

import gc
import os
import signal
from contextlib import suppress
from typing import Final

from koncli.renewer_name import name_this_process

KEPT_DESCRIPTOR: Final = 3
"""The number that `detach` gives the one descriptor that stays open."""
_DESCRIPTORS: Final = 65_536
"""How many descriptors it closes. The system's own limit may be infinite."""


def detach(descriptor: int) -> None:
    """Leave the caller's session, and close all files but one, which becomes `KEPT_DESCRIPTOR`.

    `$(koncli …)` and CI runners wait until all writers have closed their pipes.
    """
    os.setsid()
    with suppress(OSError):
        name_this_process()
    for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(signum, signal.SIG_DFL)
    gc.freeze()  # or a collected object of koncli would close a descriptor that has got another use
    os.dup2(descriptor, KEPT_DESCRIPTOR)
    nothing = os.open(os.devnull, os.O_RDWR)
    for stream in range(KEPT_DESCRIPTOR):
        os.dup2(nothing, stream)
    os.closerange(KEPT_DESCRIPTOR + 1, _DESCRIPTORS)
