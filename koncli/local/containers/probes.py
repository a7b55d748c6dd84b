"""Reads and runs the startup, readiness and liveness probes of local containers.

Unlike the kubelet, we try startup and readiness probes after short pauses at first. Otherwise a server that is up after
one second would hold up the run for a whole `periodSeconds`.
"""

import asyncio
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from koncli.local.containers.actions import Action, read_action

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterator, Mapping

    from koncli.local.containers.actions import Launcher
    from koncli.local.fields import Fields

FIRST_PAUSE_MS: Final = 250
"""The pause before the first try; the next pauses double up to the probe's period."""

REPORT_S: Final = 10.0
"""Seconds after which a startup or readiness probe that has never succeeded is reported; then 20, 40 …"""

PROBES: Final = ("startupProbe", "readinessProbe", "livenessProbe")


@dataclass(frozen=True, slots=True)
class Probe:
    """One probe of a container."""

    action: Action
    delay_ms: int
    period_ms: int
    timeout_ms: int
    failures: int
    """Its `failureThreshold`: the number of failures in a row after which it has failed."""
    successes: int
    """Its `successThreshold`: the number of successes in a row after which it has succeeded."""

    def pauses_ms(self) -> Iterator[int]:
        """Yield the pause before each try until the first success: short at first, then the period."""
        pause = min(FIRST_PAUSE_MS, self.period_ms)
        while True:
            yield pause
            pause = min(2 * pause, self.period_ms)


@dataclass(frozen=True, slots=True)
class Probes:
    """The probes of one container, None for those that it does not have."""

    startup: Probe | None = None
    readiness: Probe | None = None
    liveness: Probe | None = None


def read_probes(container: Fields, ports: Mapping[str, int]) -> Probes:
    """Parse the probes of a container; `ports` are its ports by name."""
    return Probes(*(_read_probe(container.child(name), ports) if name in container else None for name in PROBES))


def _read_probe(fields: Fields, ports: Mapping[str, int]) -> Probe | None:
    """Parse a probe, with Kubernetes' defaults. Return None if it has no valid action."""
    delay_s = fields.whole("initialDelaySeconds")
    period_s = fields.whole("periodSeconds", minimum=1)
    timeout_s = fields.whole("timeoutSeconds", minimum=1)
    failures = fields.whole("failureThreshold", minimum=1)
    successes = fields.whole("successThreshold", minimum=1)
    action = read_action(fields, ports)
    fields.ignore("terminationGracePeriodSeconds", note=False)
    fields.done()
    if action is None:
        return None
    return Probe(
        action=action,
        delay_ms=1000 * (delay_s or 0),
        period_ms=1000 * (10 if period_s is None else period_s),
        timeout_ms=1000 * (timeout_s or 1),
        failures=failures or 3,
        successes=successes or 1,
    )


class Prober:
    """Probes one running container.

    Calls `on_started` once, `on_ready` with each change of its readiness, and `say` with a line about a probe that
    keeps failing.
    """

    def __init__(
        self,
        probes: Probes,
        launcher: Launcher,
        on_started: Callable[[], None],
        on_ready: Callable[[bool], None],
        say: Callable[[str], None],
    ) -> None:
        self._probes = probes
        self._launcher = launcher
        self._on_started = on_started
        self._on_ready = on_ready
        self._say = say

    async def run(self) -> str:
        """Probe until a startup or liveness probe fails, and return the reason to stop the container.

        Without a readiness or liveness probe, return an empty string once the container has started.
        """
        startup = self._probes.startup
        if startup is not None:
            why = await self._wait_for_start(startup)
            if why:
                return f"did not start in time: {why}"
        self._on_started()
        readiness_task = asyncio.create_task(self._follow_readiness())
        try:
            if self._probes.liveness is not None:
                async for why in self._results(self._probes.liveness):
                    if why:
                        return f"is not alive any more: {why}"
            await readiness_task
        finally:
            readiness_task.cancel()
            await asyncio.wait([readiness_task])
        return ""

    async def _wait_for_start(self, probe: Probe) -> str:
        """Probe until the first success and return an empty string, or return the last failure when the time is up."""
        await asyncio.sleep(probe.delay_ms / 1000)
        # Count time, not tries: the short first pauses must not use up the `failureThreshold`.
        left_ms = probe.period_ms * probe.failures
        why = ""
        reporter = _FailureReporter(self._say, "startup")
        for pause_ms in probe.pauses_ms():
            if left_ms <= 0:
                break
            await asyncio.sleep(pause_ms / 1000)
            left_ms -= pause_ms
            why = await probe.action.perform(self._launcher, probe.timeout_ms)
            if not why:
                break
            reporter.failed(why)
        return why

    async def _follow_readiness(self) -> None:
        """Call `on_ready` with each change of readiness. A container without the probe is ready at once."""
        probe = self._probes.readiness
        if probe is None:
            self._on_ready(True)  # noqa: FBT003 - a callback
            return
        is_ready = False
        async for why in self._results(probe, _FailureReporter(self._say, "readiness")):
            has_passed = not why
            if has_passed != is_ready:
                is_ready = has_passed
                self._on_ready(is_ready)

    async def _results(self, probe: Probe, reporter: _FailureReporter | None = None) -> AsyncIterator[str]:
        """Yield the reason of a failure, or an empty string for success, whenever enough tries in a row agree.

        With a `reporter`, the pauses until the first success are short, and failures until then are reported.
        """
        await asyncio.sleep(probe.delay_ms / 1000)
        short_pauses_ms = probe.pauses_ms()
        successes = failures = 0  # in a row
        while True:
            pause_ms = next(short_pauses_ms) if reporter else probe.period_ms
            await asyncio.sleep(pause_ms / 1000)
            if why := await probe.action.perform(self._launcher, probe.timeout_ms):
                successes = 0
                failures += 1
                if reporter is not None:
                    reporter.failed(why)
                if failures >= probe.failures:
                    yield why
            else:
                successes += 1
                failures = 0
                reporter = None  # from now on, keep to the period and report nothing
                if successes >= probe.successes:
                    yield ""


class _FailureReporter:
    """Prints a line about a probe that has failed for `REPORT_S`, and again whenever that time has doubled."""

    def __init__(self, say: Callable[[str], None], name: str) -> None:
        self._say = say
        self._name = name
        self._begun = time.monotonic()
        self._next_report_s = REPORT_S

    def failed(self, why: str) -> None:
        """Note a failure, and print a line if one is due: `still fails its startup probe after 10s: …`."""
        elapsed_s = time.monotonic() - self._begun
        if elapsed_s >= self._next_report_s:
            self._next_report_s = 2 * elapsed_s
            self._say(f"still fails its {self._name} probe after {elapsed_s:.0f}s: {why}")
