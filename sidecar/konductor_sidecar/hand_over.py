"""Hands grants over from the acquire container to a keeper, the pod's sidecar, that was started before it.

The acquire container offers the grants in a file. The keeper takes them by renaming that file, and the acquire
container withdraws them by removing it, so exactly one of the two succeeds. The app starts when the acquire container
exits, which it does successfully only after the keeper has taken the grants.
"""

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
"""Seconds between two checks for an offer. The keeper polls a file because every container runtime can share files."""


def offer(volume: Volume, grants: Sequence[Grant], seconds: float, *, is_keeper: bool = False) -> bool:
    """Offer grants, and return True once a keeper has taken them. After `seconds`, withdraw them and return False.

    With `is_keeper`, this process is the keeper, and takes its own offer.
    """
    volume.write_grants(grants, OFFER)
    began = boottime()
    try:
        if is_keeper:
            take(volume)
        while volume.has(OFFER):
            waited = boottime() - began
            if waited >= seconds:
                break
            time.sleep(0.005 if waited < 1 else LOOK_INTERVAL)  # noqa: TID251 - it waits for a file
    finally:
        is_withdrawn = _withdraw(volume)
    return not is_withdrawn


def _withdraw(volume: Volume) -> bool:
    """Remove the offer. Return False if it is gone, because a keeper has taken it."""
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
