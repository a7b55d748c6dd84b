"""`ready --wait`: the postStart hook of a *keeper* (the pod's sidecar) that only serves the local API.

A pod's start waits for it, so it imports next to nothing.
"""

import os
import time

RUN_DIRECTORY = "/var/run/konductor"
"""The directory of the pod's shared volume. It repeats the constant in `pods.annotations`, to avoid that import."""

RUN_VARIABLE = "KONDUCTOR_RUN_DIRECTORY"
"""The variable that names the directory of the volume if it is mounted elsewhere."""

PATIENCE = 100.0
"""Seconds for which the hook waits. The kubelet restarts a keeper whose hook fails."""


def await_ready() -> bool:
    """Wait at most `PATIENCE` seconds until the keeper is ready, and return whether it is.

    Returns False at once if the keeper has marked its start as failed.
    """
    folder = os.environ.get(RUN_VARIABLE) or RUN_DIRECTORY
    end = time.monotonic() + PATIENCE
    while not os.path.exists(f"{folder}/ready"):  # noqa: PTH110 - pathlib is slow
        if time.monotonic() > end or os.path.exists(f"{folder}/failed"):  # noqa: PTH110 - as above
            return False
        time.sleep(0.02)  # noqa: TID251 - drivers would take longer to import
    return True
