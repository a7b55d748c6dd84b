"""What Jobs and Deployments have in common in a local run: the names of their pods, and the tasks that run them."""

import abc
import asyncio
import contextlib
import secrets
import time
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from koncli.local.pods.pod import Pod

ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""The characters of Kubernetes' suffixes: no vowels, and none that look alike."""

_MAX_NAME_BASE_CHARS = 57


def pod_name(base: str) -> str:
    """Return a new pod name: the base and five random characters, at most 63 long."""
    suffix = "".join(secrets.choice(ALPHABET) for _ in range(5))
    return f"{base[:_MAX_NAME_BASE_CHARS]}-{suffix}"


class PodTasks:
    """Runs the pods of one owner, each in a task, and lets the owner sleep until something changes."""

    def __init__(self, run_pod: Callable[[Pod], Coroutine[Any, Any, None]]) -> None:
        """Take `run_pod(pod)`, which runs a pod and cleans up after it."""
        self.pods: list[Pod] = []
        """All pods, ended ones included, in the order of their starts."""
        self._run_pod = run_pod
        self._active: dict[asyncio.Task[None], Pod] = {}
        self._wake = asyncio.Event()
        self._woke_at = time.monotonic()
        """When the last `sleep` ended, in monotonic seconds."""

    @property
    def active(self) -> list[Pod]:
        """The pods whose end `collect` has not returned yet."""
        return list(self._active.values())

    def start(self, pod: Pod) -> None:
        """Run a pod in a task."""
        self.pods.append(pod)
        task = asyncio.create_task(self._run_pod(pod), name=pod.name)
        task.add_done_callback(lambda _: self._wake.set())
        self._active[task] = pod

    def collect(self) -> list[Pod]:
        """Return the pods that have ended since the last call."""
        ended = [task for task in self._active if task.done()]
        for task in ended:
            task.result()  # raises the task's exception, if it has one
        return [self._active.pop(task) for task in ended]

    def wake(self) -> None:
        """End the present or the next `sleep`."""
        self._wake.set()

    async def sleep(self, *moments: float | None) -> None:
        """Sleep until a pod ends, `wake` is called, or the next of the `moments` (monotonic seconds)."""
        # Ignore only the moments before the last wake-up. A moment can pass after the owner has read the clock and
        # before this call. If we ignored every past moment, nothing would wake the owner for that one.
        pending = [moment for moment in moments if moment is not None and moment > self._woke_at]
        timeout = max(0.0, min(pending) - time.monotonic()) if pending else None
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._wake.wait(), timeout)
        self._wake.clear()
        self._woke_at = time.monotonic()

    async def stop(self, reason: str) -> None:
        """Delete the running pods, with their grace, and wait for their end."""
        tasks = dict(self._active)
        await asyncio.gather(*(pod.stop(reason) for pod in tasks.values()))
        if tasks:
            await asyncio.wait(tasks)

    def failed_pod(self) -> Pod | None:
        """Return the last pod of which a container failed, if possible one that was not deleted."""
        failed = [pod for pod in self.pods if pod.failure() is not None]
        return max(failed, key=lambda pod: (not pod.deleted, pod.started or 0.0), default=None)


class PodOwner(abc.ABC):
    """The base class of workloads that create pods: Jobs, Deployments and their like."""

    def __init__(
        self,
        kind: str,
        name: str,
        run_pod: Callable[[Pod], Coroutine[Any, Any, None]],
        say: Callable[[str], None],
        prefix: str,
    ) -> None:
        """`run_pod` runs a pod and cleans up. `say` prints a line. `prefix` is like `team-a/`, or empty."""
        self.name = name
        self.reference = f"{prefix}{kind}/{name}"
        """The kind and the name: `job/extract`, behind the prefix of its namespace."""
        self.phase = ""
        """Empty until the end, and then Complete, Failed or Stopped."""
        self.reason = ""
        """Why it has ended, such as `BackoffLimitExceeded`. May be empty unless it has failed."""
        self.created = time.monotonic()
        self.started: float | None = None
        """When it started, in monotonic seconds like the other times."""
        self.decided: float | None = None
        """When it got its final phase. It has `ended` once its remaining pods have stopped."""
        self.ended: float | None = None
        self.on_change: Callable[[], None] = lambda: None
        """Called when its phase or its count of ended pods changes."""
        self._tasks = PodTasks(run_pod)
        self._say = say
        self._stopping = False

    @property
    def pods(self) -> list[Pod]:
        """All pods, ended ones included, in the order of their starts."""
        return self._tasks.pods

    async def run(self) -> None:
        """Keep its pods running until it is complete, has failed or is stopped. All its pods have ended then."""
        self.started = time.monotonic()
        try:
            self.phase, self.reason = await self._manage_pods()
            self.decided = time.monotonic()
            self.on_change()
            await self._tasks.stop(f"{self.reference} has ended")
        finally:
            self.ended = time.monotonic()

    @abc.abstractmethod
    async def _manage_pods(self) -> tuple[str, str]:
        """Keep the pods running; return phase and reason of the end."""

    async def stop(self, reason: str) -> None:
        """Delete it and its pods, with their grace."""
        self._stopping = True
        self._tasks.wake()
        await self._tasks.stop(reason)

    def wake(self) -> None:
        """Check the pods: the state of one has changed."""
        self._tasks.wake()

    def failed_pod(self) -> Pod | None:
        """Return the last pod of which a container failed, to show why this failed."""
        return self._tasks.failed_pod()
