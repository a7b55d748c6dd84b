"""Runs one pod of a local run in Kubernetes' order: the init containers and sidecars one by one, then the app.

The *app* containers are those in the spec's `containers`. A *sidecar* is an init container that runs as long as the
pod. The *grace* is the pod's `terminationGracePeriodSeconds`. A variable `run` is a `ContainerRun`: the state of one
container.

A pod can be ended early in four ways:

- `fail`: it has failed for a reason of its own, such as its deadline.
- `evict`: Konductor deletes it, for example because it has lost a lock.
- `stop`: its owner or the runner deletes it.
- `kill`: the runner ends it without grace.
"""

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
from konductor_core.pods.annotations import ACQUIRER
from konductor_core.pods.plan import Plan
from konductor_core.values.durations import to_text

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Mapping
    from pathlib import Path

    from koncli.local.containers.actions import Launcher
    from koncli.local.containers.process import Launch
    from koncli.local.pods.host import Host
    from koncli.local.pods.podspec import Container, PodSpec
    from koncli.local.pods.values import Identity
    from koncli.local.pods.volumes import PodVolumes
    from konductor_core.conditions.wait_for import Unmet

LAST_LINES = 12
"""Lines of output kept per container, to show why it failed."""

BACKOFF_MS = 1_000
BACKOFF_MAX_MS = 30_000

_LEAST_GRACE_MS: Final = 2_000
"""Grace that is left for a program after its preStop hook, however long that took."""

PENDING, RUNNING, SUCCEEDED, FAILED = "Pending", "Running", "Succeeded", "Failed"
STOPPED = "Stopped"
"""The phase of a Job or Deployment that the runner has stopped. No pod has it."""


def back_off_ms(failures: int) -> int:
    """Return the pause after this many failures: 1 s, 2 s, 4 s … 30 s (in a cluster 10 s to 5 min)."""
    return min(BACKOFF_MS << min(failures - 1, 10), BACKOFF_MAX_MS) if failures > 0 else 0


class PodEvents(Protocol):
    """Receives the output and the changes of pods."""

    @property
    def lines(self) -> Callable[[str, str, list[str]], None]:
        """Called with a pod's label, a container's name, and lines that the container has printed."""

    @property
    def say(self) -> Callable[[str], None]:
        """Prints a line of the runner itself."""

    @property
    def changed(self) -> Callable[[], None]:
        """Called when the state of a pod has changed."""


@dataclass(slots=True)
class ContainerRun:
    """The state of one container of a pod, across its restarts."""

    container: Container
    phase: str = "waiting"
    """`waiting`, `running`, `backoff` or `ended`."""
    restarts: int = 0
    started: float | None = None
    """When it first started, in monotonic seconds like `ended`."""
    ended: float | None = None
    exit: Exit | None = None
    """How it has ended. None before its first end, and while it runs again."""
    tail: deque[str] = field(default_factory=lambda: deque(maxlen=LAST_LINES))
    """The last lines of its output."""
    has_started: asyncio.Event = field(default_factory=asyncio.Event)
    """Set once its startup probe has succeeded. The containers after a sidecar wait for this."""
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
        """Why it was ended early, such as `DeadlineExceeded`. Empty if it was not."""
        self.is_expired = False
        """True once its `activeDeadlineSeconds` have passed."""
        self.deleted_at: float | None = None
        """When it was stopped, if that was before it ended by itself."""
        self.evicted = False
        """True if Konductor has deleted it."""
        self.stop_mark = ""
        """The value of its annotation `stopped`: why Konductor has deleted or signalled it."""
        self.started: float | None = None
        """When it began to wait for scheduling or to run, in monotonic seconds like `ended`."""
        self.ended: float | None = None
        self.containers = {container.name: ContainerRun(container) for container in spec.containers}
        self._host = host
        self._events = events
        self._volumes: PodVolumes | None = None
        self._running: dict[str, Process] = {}
        """The processes of the running containers, by name."""
        self._stopping = asyncio.Event()
        self._scheduled = asyncio.Event()
        self._grace_ms = spec.grace_ms
        self.scheduling_gate = Plan.of(spec.requested).scheduling_gate
        """What must happen before the pod is scheduled."""
        self.gated = any((self.scheduling_gate.conditions, self.scheduling_gate.waits, self.scheduling_gate.acquires))
        """True until the controller has removed its scheduling gate."""
        self.unmet: list[Unmet] = []
        """The conditions of `wait-for` that were not met when they were last judged."""
        self.on_change: Callable[[], None] = lambda: None
        """Called when its state has changed, before its workload is told."""

    @property
    def deleted(self) -> bool:
        """True if it was stopped before it ended by itself."""
        return self.deleted_at is not None

    @property
    def awaited(self) -> str:
        """Its unmet conditions as text: `job/migrate: Running, 0/1 completions`."""
        return "; ".join(condition.describe(self.identity.namespace) for condition in self.unmet)

    @property
    def why(self) -> str:
        """The reason of its failure: `container main: exit code 3`."""
        run = self.failure()
        if self.reason or run is None:
            return self.reason
        return f"container {run.container.name}: {run.exit}"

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
        """True if it was told to end. An exit code of 0 then does not mean that its work is done."""
        return self.deleted or self.evicted

    @property
    def restarts(self) -> int:
        """The sum of its containers' restarts."""
        return sum(run.restarts for run in self.containers.values())

    @property
    def ready(self) -> bool:
        """True while all its app containers and sidecars run and pass their readiness probes."""
        runs = [run for run in self.containers.values() if run.container in self.spec.apps or run.container.sidecar]
        return self.phase == RUNNING and not self.stopping and all(run.ready for run in runs)

    @property
    def has_worked(self) -> bool:
        """True once each of its app containers has succeeded, even if they run again."""
        return all(self.containers[app.name].succeeded for app in self.spec.apps)

    @property
    def app_started(self) -> float | None:
        """The moment at which its first app container started."""
        moments = [self.containers[app.name].started for app in self.spec.apps]
        return min((moment for moment in moments if moment is not None), default=None)

    @property
    def work_started(self) -> float | None:
        """The moment at which the pod stopped waiting and began its work. None if it has not.

        That is the start of its app. With the annotation `acquire-for`, init containers work under its locks too, and
        it is the start of the first of them.
        """
        if self.spec.requested.acquire_for:
            for earlier, container in pairwise(self.spec.init):
                if earlier.name == ACQUIRER:  # `acquire-for` covers what follows the init container that acquires
                    return self.containers[container.name].started
        return self.app_started

    async def run(self) -> None:
        """Run the pod until it has succeeded or failed. A failing program raises no error."""
        self.started = self.started or time.monotonic()
        deadline_task = asyncio.create_task(self._fail_at_deadline()) if self.spec.deadline_ms is not None else None
        sidecar_tasks: list[asyncio.Task[None]] = []
        if await self._run_init(sidecar_tasks):
            self._set_phase(RUNNING)
            await asyncio.gather(*(self._run_app(self.containers[app.name]) for app in self.spec.apps))
        if deadline_task is not None:
            deadline_task.cancel()
        await self._stop_sidecars(sidecar_tasks)
        self.ended = time.monotonic()
        self._set_phase(SUCCEEDED if self._all_succeeded() and not self.is_expired else FAILED)

    async def fail(self, reason: str) -> None:
        """Fail the pod with a reason: TERM to every app and init container, KILL after the grace."""
        if not self.stopping:
            self.reason = self.reason or reason
            self._stopping.set()
            self._announce_change()
        non_sidecars = {
            name: process for name, process in self._running.items() if not self.containers[name].container.sidecar
        }
        await asyncio.gather(*(self._end_container(name, process) for name, process in non_sidecars.items()))

    async def evict(self, reason: str, *, is_expired: bool) -> None:
        """Carry out Konductor's decision to delete the pod, or to stop it by a deadline that `is_expired`."""
        self.evicted = True
        self.is_expired = is_expired
        await self.fail(reason)

    def schedule(self, annotations: Mapping[str, str]) -> None:
        """Let a gated pod start with these annotations, which include the grants of a pod without a sidecar."""
        self.spec = dataclasses.replace(self.spec, annotations=annotations)
        self.gated = False
        self._scheduled.set()

    async def until_scheduled(self) -> None:
        """Wait until the pod has no scheduling gate, or is being ended."""
        if self.gated:
            await self._unless_stopping(self._scheduled.wait())

    def terminate(self) -> None:
        """Send TERM to its app containers, without a KILL after it: they decide whether to end."""
        for app in self.spec.apps:
            if app.name in self._running:
                self._running[app.name].signal(signal.SIGTERM)

    def shared(self, volume: str) -> Path | None:
        """Return the directory of one of its volumes, None until it exists."""
        return None if self._volumes is None else self._volumes.directory(volume)

    async def stop(self, reason: str = "") -> None:
        """Delete the pod. Its containers are ended as by `fail`, and `run` then returns."""
        if not self.stopping:
            self.deleted_at = time.monotonic()
        await self.fail(reason)

    async def kill(self) -> None:
        """Kill all its containers at once."""
        self.deleted_at = self.deleted_at or time.monotonic()
        self._grace_ms = 0
        self._stopping.set()
        await asyncio.gather(*(process.kill() for process in self._running.values()))

    @property
    def stopping(self) -> bool:
        """True once it is being ended, or has ended."""
        return self._stopping.is_set()

    def remove_volumes(self) -> None:
        """Delete the directories that belong to the pod alone."""
        if self._volumes is not None:
            self._volumes.remove()

    def failure(self) -> ContainerRun | None:
        """Return the container that failed the pod: the last one with an exit code other than 0."""
        failed_runs = [run for run in self.containers.values() if run.exit and run.exit.code]
        return max(failed_runs, key=lambda run: run.ended or 0.0, default=None)

    def exits(self) -> dict[str, int]:
        """Return the exit codes of the containers that have ended."""
        return {name: run.exit.code for name, run in self.containers.items() if run.exit is not None}

    async def _run_init(self, sidecar_tasks: list[asyncio.Task[None]]) -> bool:
        """Run the init containers in order, and return whether the app may start.

        The task of each sidecar that was started is appended to `sidecar_tasks`.
        """
        for container in self.spec.init:
            run = self.containers[container.name]
            if container.sidecar:
                sidecar_tasks.append(asyncio.create_task(self._run_sidecar(run)))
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
        """Run an init container, with the restarts that its policy allows. Return whether it has succeeded."""
        while (ended := await self._run_once(run)) is not None:
            if ended.code == 0:
                return True
            if not self._should_restart(run, ended) or not await self._back_off(run):
                break
        return False

    async def _run_app(self, run: ContainerRun) -> None:
        """Run an app container, with the restarts that its policy allows."""
        while (ended := await self._run_once(run)) is not None:
            if not self._should_restart(run, ended) or not await self._back_off(run):
                return

    def _should_restart(self, run: ContainerRun, ended: Exit) -> bool:
        return run.container.restarts_after(ended.code, self.spec.restart_policy)

    async def _run_sidecar(self, run: ContainerRun) -> None:
        """Run a sidecar, and restart it until the pod ends."""
        try:
            while await self._run_once(run) is not None:
                if not await self._back_off(run):
                    return
        finally:
            run.has_started.set()  # also after an unexpected error, or the pod would wait for ever

    async def _run_once(self, run: ContainerRun) -> Exit | None:
        """Run a container once and return its exit. Return None without starting it if the pod is being ended."""
        if self.stopping:
            return None

        def on_lines(texts: list[str]) -> None:
            run.tail.extend(texts)
            self._events.lines(self.label, run.container.name, texts)

        previous_exit = run.exit
        run.phase = "running"
        run.started = run.started or time.monotonic()
        run.ended = None
        run.exit = None
        run.ending = False
        self._announce_change()

        ended = await self._run_process(run, on_lines)

        run.exit = self._exit_to_report(previous_exit, ended)
        run.phase = "ended"
        run.ended = time.monotonic()
        run.succeeded = run.succeeded or ended.code == 0
        if ended.error is not None:
            on_lines([f"did not start: {ended.error}"])
        self._announce_change()
        return ended

    def _exit_to_report(self, previous_exit: Exit | None, ended: Exit) -> Exit:
        """Return the exit to record for a container that has just `ended`.

        If a failed container was restarted and then stopped with its pod, the earlier failure explains more than the
        signal.
        """
        if self.stopping and previous_exit is not None and previous_exit.code and ended.code:
            return previous_exit
        return ended

    async def _run_process(self, run: ContainerRun, on_lines: Callable[[list[str]], None]) -> Exit:
        """Start a container's process and wait for its exit. The pod's volumes are created for its first container."""
        name = run.container.name
        try:
            self._volumes = self._volumes or self._host.volumes.make(self.identity, self.spec)
            launch = self._host.launch(run.container, self.spec, self.identity, self._volumes, run.restarts)
            process = await Process.start(launch, on_lines)
        except (KonductorError, OSError) as error:
            run.has_started.set()  # or the pod would wait for ever for a sidecar that cannot start
            return Exit(NOT_RUNNABLE, error=str(error))
        self._running[name] = process
        watching = asyncio.create_task(self._run_hook_and_probes(run, process))
        if self.stopping:  # the pod was told to end while this process was starting, so `fail` has missed the process
            await self._end_container(name, process)
        await process.while_running(watching)  # cancels the hook and the probes when the process ends
        ended = await process.wait()
        run.ready = False
        del self._running[name]
        return ended

    async def _run_hook_and_probes(self, run: ContainerRun, process: Process) -> None:
        """Run a container's postStart hook and its probes, and end it when one of them requires it."""

        def on_ready(ready: bool) -> None:  # noqa: FBT001 - a callback
            run.ready = ready
            self._announce_change()

        def say(text: str) -> None:
            self._events.say(f"pod {self.label}: container {run.container.name} {text}")

        container = run.container
        launcher = self._launcher(container)
        hook_failure = "" if container.post_start is None else await container.post_start.perform(launcher)
        if hook_failure:
            why = f"failed its postStart hook: {hook_failure}"
        else:
            why = await Prober(container.probes, launcher, run.has_started.set, on_ready, say).run()
        if why:
            say(why)
            await self._end_container(container.name, process)

    def _launcher(self, container: Container) -> Launcher:
        """Return a function that makes launches of commands in the surroundings of a started container."""

        def launch(command: tuple[str, ...]) -> Launch:
            assert self._volumes is not None  # noqa: S101 - made before the container started
            with_command = dataclasses.replace(container, command=command, args=())
            restarts = self.containers[container.name].restarts
            return self._host.launch(with_command, self.spec, self.identity, self._volumes, restarts)

        return launch

    async def _end_container(self, name: str, process: Process) -> None:
        """End a container: preStop hook, then TERM, then KILL. The pod's grace covers all of it."""
        run = self.containers[name]
        begun = time.monotonic()
        if run.ending:  # another call is ending it already
            await process.wait()
            return
        run.ending = True
        hook = run.container.pre_stop
        left_ms = self._grace_ms
        if hook is not None and left_ms:
            hook_task = asyncio.create_task(hook.perform(self._launcher(run.container), left_ms))
            await process.while_running(hook_task)
            why = "" if hook_task.cancelled() else hook_task.result()
            if why:
                self._events.say(f"pod {self.label}: container {name} failed its preStop hook: {why}")
            hook_ms = round(1000 * (time.monotonic() - begun))
            left_ms = max(left_ms - hook_ms, _LEAST_GRACE_MS)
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
        self._announce_change()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._stopping.wait(), delay_ms / 1000)
        return not self.stopping

    async def _fail_at_deadline(self) -> None:
        await asyncio.sleep((self.spec.deadline_ms or 0) / 1000)
        self.is_expired = True
        await self.fail("DeadlineExceeded")

    async def _stop_sidecars(self, tasks: list[asyncio.Task[None]]) -> None:
        """Stop the sidecars one by one, the last one first, as the kubelet does."""
        self._stopping.set()
        for container in reversed(self.spec.init):
            if (process := self._running.get(container.name)) is not None:
                await self._end_container(container.name, process)
        await asyncio.gather(*tasks)

    def _all_succeeded(self) -> bool:
        exits = [self.containers[app.name].exit for app in self.spec.apps]
        return all(ended is not None and ended.code == 0 for ended in exits)

    def _announce_change(self) -> None:
        self.on_change()
        self._events.changed()

    def _set_phase(self, phase: str) -> None:
        self.phase = phase
        self._announce_change()
