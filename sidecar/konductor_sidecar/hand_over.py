"""The hand-over of grants from `acquire` to a keeper that was started before it.

`acquire` offers them in a file. The keeper takes them by renaming that file, and `acquire` withdraws them by removing
it, so exactly one of the two succeeds. The app starts when `acquire` exits, which it does only after the keeper's turn.
"""

from __future__ import annotations

import os
import time
from typing import TYPE_CHECKING, Final

from konductor_core.values.clock import boottime
from konductor_sidecar.volume import LEASES

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_sidecar.volume import Grant, Volume

__all__ = ["LOOK_INTERVAL", "offer", "take"]

OFFER: Final = "offer.json"
LOOK_INTERVAL: Final = 0.1
"""Seconds between two looks of a keeper that holds nothing yet. Every container runtime shares plain files."""


def offer(volume: Volume, grants: Sequence[Grant], seconds: float, *, is_keeper: bool = False) -> bool:
    """Return True once a keeper has taken these grants, or False after `seconds`; no keeper takes them then.

    A keeper that acquires takes its own offer.
    """
    volume.write_grants(grants, OFFER)
    began = boottime()
    try:
        if is_keeper:
            take(volume)
        while volume.has(OFFER) and (waited := boottime() - began) < seconds:
            time.sleep(0.005 if waited < 1 else LOOK_INTERVAL)  # noqa: TID251 - it waits for a file
    finally:
        is_withdrawn = _withdraw(volume)
    return not is_withdrawn


def _withdraw(volume: Volume) -> bool:
    try:
        os.remove(volume.path(OFFER))  # noqa: PTH107 - pathlib is slow to import
    except FileNotFoundError:
        return False
    return True


def take(volume: Volume) -> list[Grant] | None:
    """Return the offered grants, or None without an offer. From now on, a restarted keeper finds them too.

    An offer that has expired is left to `acquire`, which queues again: no app has relied on it, so nothing is lost.
    """
    if not volume.has(OFFER) or any(grant.seconds_left() <= 0 for grant in volume.read_grants(OFFER)):
        return None
    try:
        os.replace(volume.path(OFFER), volume.path(LEASES))  # noqa: PTH105 - as above
    except FileNotFoundError:
        return None
    return volume.read_grants()
