"""`ready`: the postStart hook or the probe of the *keeper*, the sidecar that renews a pod's locks.

A pod's start waits for it, so it imports next to nothing.
"""

import os
import time

RUN_DIRECTORY = "/var/run/konductor"
"""The directory of the pod's shared volume. It repeats the constant in `pods.annotations`, to avoid that import."""

RUN_VARIABLE = "KONDUCTOR_RUN_DIRECTORY"
"""The variable that names the directory of the volume if it is mounted elsewhere."""


PATIENCE = 3.0
"""Seconds for which the probe waits for the keeper: a failed probe would be an Event of each healthy pod.

Only the previous release's webhook adds the probe, to a pod that names its image.
"""
HOOK_PATIENCE = 100.0
"""Seconds for which the hook waits. The kubelet restarts a keeper whose hook fails."""


def is_ready(patience: float) -> bool:
    """Wait at most `patience` seconds until the keeper renews the pod's leases, and return whether it does.

    Returns False at once if the keeper has marked its start as failed.
    """
    folder = os.environ.get(RUN_VARIABLE) or RUN_DIRECTORY
    end = time.monotonic() + patience
    while not os.path.exists(f"{folder}/ready"):  # noqa: PTH110 - pathlib is slow
        if time.monotonic() > end or os.path.exists(f"{folder}/failed"):  # noqa: PTH110 - as above
            return False
        time.sleep(0.02)  # noqa: TID251 - drivers would take longer to import
    return True
