"""How far a pod's init containers have come with the leases that cover them. Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.pods.annotations import ACQUIRER, RELEASER, SCHEDULING_GATE
from konductor_core.pods.plan import Custody, Plan, is_sidecar

if TYPE_CHECKING:
    from konductor_core.values.kube_objects import KubePod
    from konductor_core.values.shapes import Json

__all__ = ["LeaseUse", "lease_use"]


class LeaseUse(NamedTuple):
    """`init` is the init container whose turn it is, if that runs under the leases.

    A pod that `has_released` is no holder any more. One that `is_acquiring` may have run before its node's reboot.
    """

    init: str = ""
    has_released: bool = False
    is_acquiring: bool = False


def lease_use(pod: KubePod, plan: Plan) -> LeaseUse:
    """Return the state of a pod. It says nothing about a pod whose leases cover no init containers."""
    if not plan.acquire_for:
        return LeaseUse()
    steps = [container["name"] for container in pod.init_containers if not is_sidecar(container)]
    done = steps[: _progress(pod, steps)]
    if RELEASER in done:
        return LeaseUse(has_released=True)
    is_gated = {"name": SCHEDULING_GATE} in (pod.spec.get("schedulingGates") or ())
    if is_gated or (plan.custody is not Custody.BOUND and ACQUIRER not in done):
        return LeaseUse(is_acquiring=True)
    return LeaseUse(init=steps[len(done)] if done != steps else "")


def _progress(pod: KubePod, steps: list[str]) -> int:
    """Return how many of these init containers have succeeded.

    After a reboot they all run again, and each shows its earlier success until its turn. So count from the first.
    """
    if any("running" in (status.get("state") or {}) for status in pod.app_statuses):
        return len(steps)
    succeeded = {status["name"] for status in pod.init_statuses if _has_succeeded(status)}
    return next((place for place, name in enumerate(steps) if name not in succeeded), len(steps))


def _has_succeeded(status: Json) -> bool:
    end = (status.get("state") or {}).get("terminated") or {}
    return end.get("exitCode") == 0
