"""Explains a local run that stands still, because every pod that could end waits for others.

For example, two Jobs each hold the mutex that the other one needs. The run would otherwise just fall silent.
"""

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
    """Prints once for each standstill why nothing changes any more.

    `pods` returns the pods of the run. `others` are the run's namespaces besides that of the client `k`.
    """

    def __init__(
        self,
        k: AsyncKonductor,
        pods: Callable[[], Iterable[Pod]],
        say: Callable[[str], None],
        others: Iterable[str] = (),
    ) -> None:
        self._clients = [k] + [k.in_namespace(namespace) for namespace in others]
        self._pods = pods
        self._say = say
        self._last_change = time.monotonic()

    def moved(self) -> None:
        """Note that something has changed."""
        self._last_change = time.monotonic()

    async def run(self) -> None:
        """Explain each standstill that has lasted `AFTER_S`, until cancelled."""
        explained_change = 0.0
        while True:
            await asyncio.sleep(max(self._last_change + AFTER_S - time.monotonic(), AFTER_S / 10))
            if self._last_change != explained_change and time.monotonic() >= self._last_change + AFTER_S:
                explained_change = self._last_change
                await self.explain("the run stands still")

    async def explain(self, what: str) -> None:
        """Print what the pods wait for under the heading `what`, unless a pod that could end still works."""
        try:
            overviews = [await k.stuck() for k in self._clients]
        except Unavailable:  # the run reports that elsewhere
            return
        finite_pods = [pod for pod in self._pods() if pod.ended is None and pod.spec.restart_policy != "Always"]
        lines = []
        for overview in overviews:
            prefix = f"{overview.namespace}: " if len(overviews) > 1 else ""
            lines += [f"  {prefix}{stuck.text}" for stuck in overview.stuck]
            # The lines above may name a Job that has failed only in its wait for another.
            lines += [f"  {prefix}Cause: {cause.text}" for cause in overview.causes if cause.type == "failed"]
        if not lines:
            return
        if all(pod.gated or any(_is_waiting(pod, overview) for overview in overviews) for pod in finite_pods):
            for line in (f"{what}:", *lines):
                self._say(line)


def _is_waiting(pod: Pod, overview: Overview) -> bool:
    """Return whether a namespace's overview of all that waits has this pod."""
    return holder_in(overview.namespace, pod.identity.namespace, pod.name) in overview.pods
