"""Runs one pod in the order of Kubernetes: init containers one by one with sidecars, then the app containers."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import signal
import time
from collections import deque
from dataclasses import dataclass, field
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final, Protocol

from koncli.local.containers.isolation import NOT_RUNNABLE
from koncli.local.containers.probes import Prober
from koncli.local.containers.process import Exit, Process
from konductor_core.errors import KonductorError
from konductor_core.pods.annotations import ACQUIRER, KEEPER
from konductor_core.pods.plan import Plan
from konductor_core.values.durations import to_text

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine
    from pathlib import Path

    from koncli.local.containers.actions import Launcher
    from koncli.local.containers.process import Launch
    from koncli.local.pods.host import Host
    from koncli.local.pods.podspec import Container, PodSpec
    from koncli.local.pods.values import Identity
    from koncli.local.pods.volumes import PodVolumes
    from konductor_core.conditions.wait_for import Unmet
    from konductor_core.rules.lifecycle.decisions import Stop
    from konductor_core.values.origins import PastWait

LAST_LINES = 12
"""Lines of output kept per container, to show why it failed."""

BACKOFF_MS = 1_000
BACKOFF_MAX_MS = 30_000

_LEAST_GRACE_MS: Final = 2_000
"""Grace that is left for a program after its preStop hook, however long that took."""

PENDING, RUNNING, SUCCEEDED, FAILED = "Pending", "Running", "Succeeded", "Failed"
STOPPED = "Stopped"


def back_off_ms(failures: int) -> int:
    """Return the pause after this many failures: 1 s, 2 s, 4 s … 30 s (in a cluster 10 s to 5 min)."""
    return min(BACKOFF_MS << min(failures - 1, 10), BACKOFF_MAX_MS) if failures > 0 else 0


class PodEvents(Protocol):
    """Receives the output and the changes of pods."""

    def lines(self, pod: str, container: str, texts: list[str]) -> None:
        """A container has printed these lines."""

    def say(self, text: str) -> None:
        """Print a line of the runner itself."""

    def changed(self) -> None:
        """The state of a pod has changed."""


@dataclass(slots=True)
class ContainerRun:
    """The state of one container. `phase` is waiting, running, backoff or ended; moments are monotonic seconds."""

    container: Container
    phase: str = "waiting"
    restarts: int = 0
    started: float | None = None
    ended: float | None = None
    exit: Exit | None = None
    tail: deque[str] = field(default_factory=lambda: deque(maxlen=LAST_LINES))
    has_started: asyncio.Event = field(default_factory=asyncio.Event)
    """Set once its startup probe has succeeded: the containers after a sidecar start then."""
    ready: bool = False
    succeeded: bool = False
    """True once it has ended with exit code 0."""
    ending: bool = False
    """True once it is being stopped."""


class Pod:
    """One pod. `run` runs it until it ends; `stop` deletes it."""

    def __init__(self, identity: Identity, spec: PodSpec, host: Host, events: PodEvents) -> None:
        self.identity = identity
        self.spec = spec
        self.phase = PENDING
        self.reason = ""
        self.deleted = False
        """True if it was stopped before it ended by itself."""
        self.evicted = False
        """True if Konductor has deleted it."""
        self.stop_mark = ""
        """Its annotation `stopped`: why Konductor has deleted or signalled it."""
        self.has_released = False
        """True once a pod with `early-release: ready` has been ready."""
        self.started: float | None = None
        self.ended: float | None = None
        self.containers = {each.name: ContainerRun(each) for each in spec.containers}
        self._host = host
        self._events = events
        self._volumes: PodVolumes | None = None
        self._running: dict[str, Process] = {}
        self._stopping = asyncio.Event()
        self._expired = False
        self._grace_ms = spec.grace_ms
        self.scheduling_gate = Plan.of(spec.requested).scheduling_gate
        self.gated = bool(
            self.scheduling_gate.conditions or self.scheduling_gate.waits
        )  # the runner acquires for no pod
        """True while it is held back until its waits have ended."""
        self.unmet: list[Unmet] = []
        self.waited: list[PastWait] = []
        """The conditions of `wait-for` that were not met when they were last judged."""
        self.conditions_met = asyncio.Event()
        if not self.scheduling_gate.conditions:
            self.conditions_met.set()

    @property
    def awaited(self) -> str:
        """Its unmet conditions: `job/migrate: Running, 0/1 completions`."""
        return "; ".join(condition.describe(self.identity.namespace) for condition in self.unmet)

    @property
    def why(self) -> str:
        """The reason of its failure: `container main: exit code 3`."""
        run = self.failure()
        return self.reason or ("" if run is None else f"container {run.container.name}: {run.exit}")

    @property
    def name(self) -> str:
        """The pod's name."""
        return self.identity.name

    @property
    def label(self) -> str:
        """Its name in the output: `team-a/load-x7k2p` in a run with several namespaces."""
        return self.identity.prefix + self.name

    @property
    def interrupted(self) -> bool:
        """True if it was told to end, so that an exit code of 0 says nothing."""
        return self.deleted or self.evicted

    @property
    def restarts(self) -> int:
        """The sum of its containers' restarts."""
        return sum(run.restarts for run in self.containers.values())

    @property
    def ready(self) -> bool:
        """True while all its app containers and sidecars run and pass their readiness probes."""
        runs = [run for run in self.containers.values() if run.container in self.spec.apps or run.container.sidecar]
        return self.phase == RUNNING and not self.stopping and all(run.ready or self._is_dismissed(run) for run in runs)

    @property
    def has_worked(self) -> bool:
        """True once each of its app containers has succeeded, even if they run again."""
        return all(self.containers[each.name].succeeded for each in self.spec.apps)

    @property
    def app_started(self) -> float | None:
        """The moment at which its first app container started."""
        moments = [self.containers[each.name].started for each in self.spec.apps]
        return min((moment for moment in moments if moment is not None), default=None)

    @property
    def work_started(self) -> float | None:
        """The moment at which the first container started that `acquire-for` covers, or else the app."""
        if self.spec.requested.acquire_for:
            for earlier, container in pairwise(self.spec.init):
                if earlier.name == ACQUIRER:
                    return self.containers[container.name].started
        return self.app_started

    async def run(self) -> None:
        """Run the pod until it has succeeded or failed. A failing program raises no error."""
        self.started = self.started or time.monotonic()
        deadline = asyncio.create_task(self._expire()) if self.spec.deadline_ms is not None else None
        sidecars: list[asyncio.Task[None]] = []
        if await self._run_init(sidecars):
            self._set(RUNNING)
            await asyncio.gather(*(self._run_app(self.containers[each.name]) for each in self.spec.apps))
        if deadline is not None:
            deadline.cancel()
        await self._stop_sidecars(sidecars)
        self.ended = time.monotonic()
        self._set(SUCCEEDED if self._all_succeeded() and not self._expired else FAILED)

    async def fail(self, reason: str) -> None:
        """Fail the pod with a reason: TERM to every app and init container, KILL after the grace."""
        if not self.stopping:
            self.reason = self.reason or reason
            self._stopping.set()
            self._events.changed()
        apps = {name: each for name, each in self._running.items() if not self.containers[name].container.sidecar}
        await asyncio.gather(*(self._end(name, process) for name, process in apps.items()))

    async def evict(self, stop: Stop) -> None:
        """Carry out Konductor's decision to delete the pod."""
        self.evicted = True
        if stop.is_marked and not self.stopping:
            self.stop_mark = stop.reason
        await self.fail(stop.reason)

    async def until_conditions_met(self) -> None:
        """Have its `wait-for` judged, and wait until that is met."""
        self._events.changed()
        await self.conditions_met.wait()

    async def until_stopping(self) -> None:
        """Wait until the pod is being deleted, or has ended."""
        await self._stopping.wait()

    def terminate(self) -> None:
        """Send TERM to its app containers, without a KILL after it: they decide whether to end."""
        for each in self.spec.apps:
            if each.name in self._running:
                self._running[each.name].signal(signal.SIGTERM)

    def shared(self, volume: str) -> Path | None:
        """Return the directory of one of its volumes, None until it exists."""
        return None if self._volumes is None else self._volumes.directory(volume)

    async def stop(self, reason: str = "") -> None:
        """Delete the pod, with the same grace; `run` then ends."""
        if not self.stopping:
            self.deleted = True
        await self.fail(reason)

    async def kill(self) -> None:
        """Kill all its containers at once."""
        self.deleted = True
        self._grace_ms = 0
        self._stopping.set()
        await asyncio.gather(*(process.kill() for process in self._running.values()))

    @property
    def stopping(self) -> bool:
        """True once it is being deleted."""
        return self._stopping.is_set()

    def remove_volumes(self) -> None:
        """Delete the directories that belong to the pod alone."""
        if self._volumes is not None:
            self._volumes.remove()

    def failure(self) -> ContainerRun | None:
        """Return the container that failed the pod: the last one with an exit code other than 0."""
        bad = [run for run in self.containers.values() if run.exit and run.exit.code]
        return max(bad, key=lambda run: run.ended or 0.0, default=None)

    def exits(self) -> dict[str, int]:
        """Return the exit codes of the containers that have ended."""
        return {name: run.exit.code for name, run in self.containers.items() if run.exit is not None}

    async def _run_init(self, sidecars: list[asyncio.Task[None]]) -> bool:
        for container in self.spec.init:
            run = self.containers[container.name]
            if container.sidecar:
                sidecars.append(asyncio.create_task(self._run_sidecar(run)))
                await self._unless_stopping(run.has_started.wait())
                if self.stopping:
                    return False
            elif not await self._run_until_success(run):
                return False
        return not self.stopping

    async def _unless_stopping(self, waiting: Coroutine[Any, Any, object]) -> None:
        """Wait for something, at most until the pod is being deleted."""
        tasks = {asyncio.create_task(waiting), asyncio.create_task(self._stopping.wait())}
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in tasks:
            task.cancel()

    async def _run_until_success(self, run: ContainerRun) -> bool:
        while (ended := await self._once(run)) is not None:
            if ended.code == 0:
                return True
            if not self._restarts(run, ended) or not await self._back_off(run):
                break
        return False

    async def _run_app(self, run: ContainerRun) -> None:
        while (ended := await self._once(run)) is not None:
            if not self._restarts(run, ended) or not await self._back_off(run):
                return

    def _restarts(self, run: ContainerRun, ended: Exit) -> bool:
        return run.container.restarts_after(ended.code, self.spec.restart_policy)

    async def _run_sidecar(self, run: ContainerRun) -> None:
        try:
            while await self._once(run) is not None and not self._is_dismissed(run) and await self._back_off(run):
                pass
        finally:
            run.has_started.set()  # also after an unexpected error, or the pod would wait for ever

    async def _once(self, run: ContainerRun) -> Exit | None:
        """Run a container once; None if the pod is being deleted."""
        if self.stopping:
            return None

        def on_lines(texts: list[str]) -> None:
            run.tail.extend(texts)
            self._events.lines(self.label, run.container.name, texts)

        before = run.exit
        run.phase, run.started, run.ended, run.exit = "running", run.started or time.monotonic(), None, None
        run.ending = False
        self._events.changed()
        ended = await self._run_process(run, on_lines)
        run.exit = self._cause(before, ended)
        run.phase, run.ended, run.succeeded = "ended", time.monotonic(), run.succeeded or ended.code == 0
        if ended.error is not None:
            on_lines([f"did not start: {ended.error}"])
        self._events.changed()
        return ended

    def _cause(self, before: Exit | None, ended: Exit) -> Exit:
        """Return the exit to report: the container's own failure, not the signal that stopped its restart."""
        return before if self.stopping and before is not None and before.code and ended.code else ended

    async def _run_process(self, run: ContainerRun, on_lines: Callable[[list[str]], None]) -> Exit:
        name = run.container.name
        try:
            self._volumes = self._volumes or self._host.volumes.make(self.identity, self.spec)
            process = await Process.start(
                self._host.launch(run.container, self.spec, self.identity, self._volumes), on_lines
            )
        except (KonductorError, OSError) as error:
            run.has_started.set()
            return Exit(NOT_RUNNABLE, error=str(error))
        self._running[name] = process
        watching = asyncio.create_task(self._watch(run, process))
        if self.stopping:  # since the start of the process
            await self._end(name, process)
        await process.while_running(watching)
        ended = await process.wait()
        run.ready = False
        del self._running[name]
        return ended

    async def _watch(self, run: ContainerRun, process: Process) -> None:
        """Run a container's postStart hook and its probes, and end it when one of them requires it."""

        def on_ready(ready: bool) -> None:  # noqa: FBT001 - a callback
            run.ready = ready
            self._release_if_ready()
            self._events.changed()

        def say(text: str) -> None:
            self._events.say(f"pod {self.label}: container {run.container.name} {text}")

        container, launcher = run.container, self._launcher(run.container)
        if container.post_start is not None and (why := await container.post_start.perform(launcher)):
            why = f"failed its postStart hook: {why}"
        else:
            why = await Prober(container.probes, launcher, run.has_started.set, on_ready, say).run()
        if why:
            say(why)
            await self._end(container.name, process)

    def _release_if_ready(self) -> None:
        """Carry out `early-release: ready`. The keeper releases the pod's leases when it is stopped."""
        if self.spec.requested.releases_when_ready and self.ready and not self.has_released:
            self.has_released = True
            if keeper := self._running.get(KEEPER):
                keeper.signal(signal.SIGTERM)

    def _is_dismissed(self, run: ContainerRun) -> bool:
        return self.has_released and run.container.name == KEEPER

    def _launcher(self, container: Container) -> Launcher:
        """Return a function that makes launches of commands in the surroundings of a started container."""

        def launch(command: tuple[str, ...]) -> Launch:
            assert self._volumes is not None  # noqa: S101 - made before the container started
            other = dataclasses.replace(container, command=command, args=())
            return self._host.launch(other, self.spec, self.identity, self._volumes)

        return launch

    async def _end(self, name: str, process: Process) -> None:
        """End a container: preStop hook, then TERM, then KILL. The pod's grace covers all of it."""
        run, begun = self.containers[name], time.monotonic()
        if run.ending:
            await process.wait()
            return
        run.ending = True
        hook, left_ms = run.container.pre_stop, self._grace_ms
        if hook is not None and left_ms:
            hooking = asyncio.create_task(hook.perform(self._launcher(run.container), left_ms))
            await process.while_running(hooking)
            if not hooking.cancelled() and (why := hooking.result()):
                self._events.say(f"pod {self.label}: container {name} failed its preStop hook: {why}")
            left_ms = max(left_ms - round(1000 * (time.monotonic() - begun)), _LEAST_GRACE_MS)
        await process.stop(left_ms)

    async def _back_off(self, run: ContainerRun) -> bool:
        """Wait before a restart, the first of which is immediate; return False if the pod is deleted meanwhile."""
        if self.stopping:
            return False
        delay_ms = back_off_ms(run.restarts)
        when = f"in {to_text(delay_ms)}" if delay_ms else "now"
        self._events.say(f"pod {self.label}: container {run.container.name} has ended ({run.exit}): restarting {when}")
        run.restarts += 1
        run.phase = "backoff"
        self._events.changed()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._stopping.wait(), delay_ms / 1000)
        return not self.stopping

    async def _expire(self) -> None:
        await asyncio.sleep((self.spec.deadline_ms or 0) / 1000)
        self._expired = True
        await self.fail("DeadlineExceeded")

    async def _stop_sidecars(self, tasks: list[asyncio.Task[None]]) -> None:
        self._stopping.set()
        for container in reversed(self.spec.init):
            if (process := self._running.get(container.name)) is not None:
                await self._end(container.name, process)
        await asyncio.gather(*tasks)

    def _all_succeeded(self) -> bool:
        exits = [self.containers[each.name].exit for each in self.spec.apps]
        return all(each is not None and each.code == 0 for each in exits)

    def _set(self, phase: str) -> None:
        self.phase = phase
        self._events.changed()
