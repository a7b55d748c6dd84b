"""Explains a run that stands still: every pod that could end waits for others."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Final

from konductor_core.errors import Unavailable
from konductor_core.values.guests import holder_in

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from koncli.local.pods.pod import Pod
    from konductor_core import AsyncKonductor
    from konductor_core.explain.live.overview import Overview

AFTER_S: Final = 15.0
"""Seconds without a change or a line of output after which a run is examined."""


class Standstill:
    """Says once why nothing changes any more. `pods` returns the pods of the run.

    `others` are its namespaces besides that of `k`.
    """

    def __init__(
        self,
        k: AsyncKonductor,
        pods: Callable[[], Iterable[Pod]],
        say: Callable[[str], None],
        others: Iterable[str] = (),
    ) -> None:
        self._clients = [k, *map(k.in_namespace, others)]
        self._pods = pods
        self._say = say
        self._moved = time.monotonic()

    def moved(self) -> None:
        """Note that something has changed."""
        self._moved = time.monotonic()

    async def run(self) -> None:
        """Watch until cancelled."""
        told = 0.0
        while True:
            await asyncio.sleep(max(self._moved + AFTER_S - time.monotonic(), AFTER_S / 10))
            if self._moved != told and time.monotonic() >= self._moved + AFTER_S:
                told = self._moved
                await self.explain("the run stands still")

    async def explain(self, what: str) -> None:
        """Print what the pods wait for, unless one of them still works."""
        try:
            found = [await k.stuck() for k in self._clients]
        except Unavailable:  # the run says so
            return
        ending = [pod for pod in self._pods() if pod.ended is None and pod.spec.restart_policy != "Always"]
        lines = [
            f"  {f'{one.namespace}: ' if len(found) > 1 else ''}{each.text}" for one in found for each in one.stuck
        ]
        if lines and all(pod.gated or any(_waits(pod, one) for one in found) for pod in ending):
            for line in (f"{what}:", *lines):
                self._say(line)


def _waits(pod: Pod, overview: Overview) -> bool:
    return holder_in(overview.namespace, pod.identity.namespace, pod.name) in overview.pods
