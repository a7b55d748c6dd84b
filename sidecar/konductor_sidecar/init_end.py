"""`end-init`: tells the keeper that the init containers under the pod's leases have succeeded.

The kubelet starts this container only after that success. The next holder waits meanwhile, so this imports next to
nothing, and waits neither for the keeper nor for Redis.

The *keeper* is the sidecar that renews the pod's *leases*, which are its granted locks and permits.
"""
# ruff: noqa: PTH123 - pathlib is slow to import

import os

from konductor_sidecar.ready import RUN_DIRECTORY, RUN_VARIABLE

INIT_ENDED = "init-ended"
"""The file in the pod's volume that exists once those init containers have succeeded."""


def end_init(*, unless_lost: bool) -> None:
    """Create the file `INIT_ENDED`. With `unless_lost`, raise `LeaseLost` instead if a lease is lost.

    After a loss, the keeper may send SIGTERM to an init container, which may then exit with 0. The app must not start
    after such a success. A lease in the state `unknown` is not lost: Redis has only failed to answer.
    """
    folder = os.environ.get(RUN_VARIABLE) or RUN_DIRECTORY
    if unless_lost and _has_lost(folder):
        from konductor_core.errors import LeaseLost

        raise LeaseLost(
            "the pod lost a lease during its init containers, so the app does not start",
            hint="the controller stops the pod; the log of konductor-keeper has the cause",
        )
    with open(f"{folder}/{INIT_ENDED}", "wb"):
        pass


def _has_lost(folder: str) -> bool:
    """Return whether the `state` file of any grant in the volume says `lost`."""
    for grant, _, files in os.walk(f"{folder}/grants"):
        if "state" in files:
            with open(f"{grant}/state", encoding="utf-8") as file:
                if file.read().strip() == "lost":
                    return True
    return False
