"""What happens to the whole installation, and so to all scenarios of a wave at once. Each returns after recovery."""

import asyncio
from typing import TYPE_CHECKING

from tests.e2e.cluster import PATIENCE, SYSTEM, Namespace, lose_everything

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.e2e.scenarios.metrics import Metrics

_system = Namespace(SYSTEM)


async def replace_leader(metrics: Metrics) -> None:
    leader = await metrics.leader()
    await asyncio.to_thread(_system, "delete", "pod", leader)
    await asyncio.to_thread(_system, "rollout", "status", "deployment/konductor-controller", "--timeout=180s")
    await _until(metrics, "konductor_active", bool)


async def restart_redis(metrics: Metrics) -> None:
    await asyncio.to_thread(_system, "delete", "pod", "konductor-redis-0")
    await asyncio.to_thread(_system, "rollout", "status", "statefulset/konductor-redis", "--timeout=180s")
    await _until(metrics, "konductor_redis_writable", bool)
    await _until(metrics, "konductor_active", bool)


async def lose_data(metrics: Metrics) -> None:
    # Guarantee "The controller restores lost data": "Changes since the status are lost"
    # So let the controller compute that status.
    await asyncio.sleep(3)
    losses = await metrics.total("konductor_data_losses_total")
    await asyncio.to_thread(lose_everything)
    await _until(metrics, "konductor_data_losses_total", lambda total: total > losses)
    await _until(metrics, "konductor_active", bool)


async def _until(metrics: Metrics, name: str, is_reached: Callable[[float], bool]) -> None:
    async with asyncio.timeout(2 * PATIENCE):
        while not is_reached(await metrics.total(name)):  # noqa: ASYNC110 - metrics can only be polled
            await asyncio.sleep(1)
