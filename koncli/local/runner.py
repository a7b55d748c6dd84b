"""Carries out one `koncli local run`: starts the server, creates the objects, runs the pods, and cleans up.

A *run* here is one such call. Its *objects* are the resources of Konductor's kinds, such as a Mutex. They are stored in
an embedded Valkey server, or in the *external* Redis of `--redis-url`. The *view* prints what happens.

The *outcome* says how the run has ended, and has koncli's exit code. A `Host` is what the containers of one namespace
get from this machine, such as volumes and variables.
"""

import asyncio
import contextlib
import dataclasses
import os
import signal
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from koncli.local.containers import isolation
from koncli.local.containers.process import Exit, Launch, Process, allowed_mode
from koncli.local.containers.provided import Provided
from koncli.local.control.controller import LocalController
from koncli.local.control.culprits import trace_failure
from koncli.local.control.guests import GuestLists
from koncli.local.control.objects import RunObjects
from koncli.local.display.standstill import Standstill
from koncli.local.display.view import UNREAD, Outcome, completed, failed, interrupted, timed_out
from koncli.local.embedded import EmbeddedServer
from koncli.local.manifests.checks import check_mounts
from koncli.local.manifests.names import hosts_file
from koncli.local.pipeline import LocalCluster
from koncli.local.pods.host import Host
from koncli.local.pods.volumes import Volumes, run_folder, written_paths
from konductor_core import AsyncKonductor, Konductor
from konductor_core.errors import Unavailable
from konductor_core.pods.annotations import URL_KEY
from konductor_core.settings.config import Settings
from konductor_core.values.identity import ObjectRef
from konductor_core.values.process import LOCAL_RUN

if TYPE_CHECKING:
    from collections.abc import Coroutine, Mapping
    from pathlib import Path

    from koncli.local.display.view import LinesView
    from koncli.local.manifests.documents import Documents
    from koncli.local.pipeline import Failure

_TICK_S = 0.125
"""Seconds between two redraws of the view."""
_SETTLE_TIMEOUT_S = 30.0
"""Seconds for which the end of a run waits for the controller's last writes to Redis."""
_EARLY_END_TIMEOUT_S = 5.0
"""Replaces `_SETTLE_TIMEOUT_S` in a run that is ended early, as by a signal."""
_ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


@dataclass(frozen=True, slots=True)
class Options:
    """What the command line has chosen for a run."""

    namespace: str
    """The first of the manifests' Kubernetes namespaces."""
    search: tuple[str, ...] = ()
    """The folders in which programs are searched before the PATH."""
    settings: Settings | None = None
    """The settings of the external Redis. None means that an embedded server is started."""
    connection: Mapping[str, str] = field(default_factory=dict)
    """The variables with which containers connect to the external Redis."""
    namespaces: bool = True
    """True if containers may use Linux namespaces, which they need for mounts."""
    keep: bool = False
    """True to keep the volumes and, on an external Redis, the objects."""
    stay: bool = False
    """True to leave the server and unfinished pods running until Ctrl-C."""
    ui: bool = False
    use_existing: bool = False
    """True if the run may change objects that the external Redis has already."""
    timeout_ms: int | None = None
    then: str | None = None
    """A shell command to run after success."""


class Runner:
    """Runs the manifests once. It is also the `ClusterEvents`, and passes those on to the view."""

    def __init__(self, documents: Documents, options: Options, view: LinesView) -> None:
        self.documents = documents
        self.options = options
        self.view = view
        view.namespaces = documents.namespaces
        self.cluster: LocalCluster | None = None
        self.objects: RunObjects | None = None
        self._controller: LocalController | None = None
        self._standstill: Standstill | None = None
        self._started_at = time.monotonic()
        self._over = asyncio.Event()
        """Set when the run must end early: after a signal, the end of the server, or a failure to write the output."""
        self._outcome: Outcome | None = None
        """The outcome of a run that was ended from outside: by a signal, or by the end of the server."""
        self._signal_count = 0
        self._tasks: set[asyncio.Task[None]] = set()

    @property
    def took(self) -> float:
        """Seconds since the pods were started."""
        return time.monotonic() - self._started_at

    async def run(self) -> Outcome:
        """Run everything until it ends; no process is left then.

        Raises `KonductorError` if the run cannot start, OSError if the output cannot be written.
        """
        for number in _ENDING_SIGNALS:
            if signal.getsignal(number) is not signal.SIG_IGN:
                asyncio.get_running_loop().add_signal_handler(number, self._on_signal, number)
        self.view.on_broken = self._over.set
        async with contextlib.AsyncExitStack() as stack:
            folder = stack.enter_context(run_folder(keep=self.options.keep))
            if self.options.keep:
                stack.callback(self.say, f"kept: {folder} (the claims are in {folder / 'claims'})")
            hosts = await self._check_hosts(folder)
            settings, connection = await self._connect(stack, folder, hosts[self.options.namespace].mode)
            served = f"{','.join(self.documents.used_namespaces)} {settings.redis.display}"
            hosts = {
                name: dataclasses.replace(
                    host, connection=connection, run_variables={LOCAL_RUN: served, "KONDUCTOR_NAMESPACE": name}
                )
                for name, host in hosts.items()
            }
            if self.options.ui:
                from koncli.local.display.page import open_page  # its packages are an extra

                is_embedded = self.options.settings is None
                pipeline = self.documents.pipeline
                await open_page(stack, settings, pipeline, self.say, self._ended_jobs, is_embedded=is_embedded)
            outcome = await self._run_pods(stack, hosts, settings)
            outcome = await self._end(outcome, hosts[self.options.namespace])
        if self.view.broken is not None:
            raise self.view.broken
        return outcome

    def lines(self, pod: str, container: str, texts: list[str]) -> None:
        """Print lines of a container."""
        if self._standstill is not None:
            self._standstill.moved()  # output is a sign of progress, so the run does not count as standing still
        self.view.lines(pod, container, texts)

    def say(self, text: str) -> None:
        """Print a line of the runner."""
        self.view.say(text)

    def changed(self, workload: ObjectRef) -> None:
        """Update everything that depends on the state of a workload and its pods."""
        if self._controller is not None:
            self._controller.kubelet.note_change(workload)
        if self._standstill is not None:
            self._standstill.moved()
        self.view.changed()

    async def _check_hosts(self, folder: Path) -> dict[str, Host]:
        """Return the containers' surroundings by namespace. Raise `InvalidInput` if this machine cannot run them.

        Nothing has started yet. The `mode` is the isolation that this machine allows, which decides whether volumes can
        be mounted.
        """
        mode = await allowed_mode(folder / "probe") if self.options.namespaces else isolation.NONE
        hosts = {namespace: self._host(namespace, folder, mode) for namespace in self.documents.namespaces.names}
        for namespace, host in hosts.items():
            check_mounts(self.documents.pods_of(namespace), host, self.documents.refusals)
        self.documents.refusals.raise_if_any()
        for note in (*self.documents.notes(), *hosts[self.options.namespace].notes(self.documents.pod_specs)):
            self.say(note)
        return hosts

    def _host(self, namespace: str, folder: Path, mode: str) -> Host:
        sources = self.documents.sources(namespace)
        return Host(
            mode=mode,
            search=self.options.search,
            node=os.uname().nodename,
            connection={},  # `run` fills it in, once the server is known
            sources=sources,
            volumes=Volumes(folder, sources, written_paths(self.documents.pod_specs)),
            provided=Provided(folder / "provided" / namespace, namespace, hosts_file(self.documents, namespace)),
        )

    async def _connect(
        self, stack: contextlib.AsyncExitStack, folder: Path, mode: str
    ) -> tuple[Settings, dict[str, str]]:
        """Return the settings and variables of the external Redis, or start an embedded server."""
        settings = self.options.settings
        connection = dict(self.options.connection)
        if settings is None:
            server = await EmbeddedServer.start(folder / "server", mode)
            stack.push_async_callback(server.stop)
            self._spawn(self._watch_server(server))
            # The user's config file and variables are not about this server.
            settings = Settings.load({"redis_url": server.url, "namespace": self.options.namespace}, {})
            connection |= {"KONDUCTOR_REDIS_URL": server.url, "KONDUCTOR_CONFIG": os.devnull}
            self.say(f"embedded Valkey: koncli --redis-url {server.url} -n {self.options.namespace} get")
        # The injected containers read the URL from a Secret, as in a cluster.
        self.documents.connection[URL_KEY] = settings.redis_url.encode()
        return settings, connection

    async def _run_pods(
        self, stack: contextlib.AsyncExitStack, hosts: Mapping[str, Host], settings: Settings
    ) -> Outcome:
        """Define the objects, run all pods until the run is over, and print the timeline."""
        namespace = self.options.namespace
        is_external = self.options.settings is not None

        # Create the objects in Redis.
        client = stack.enter_context(Konductor(namespace=namespace, settings=settings))
        self.objects = objects = RunObjects(client, self.documents, self.view.object_changed)
        if is_external and not self.options.keep:
            stack.callback(objects.delete)
        k = await stack.enter_async_context(AsyncKonductor(namespace=namespace, settings=settings))
        for line in await asyncio.to_thread(objects.define, use_existing=self.options.use_existing):
            self.say(line)

        # Set up what the controller and Kubernetes do in a cluster.
        # Guests are the namespaces that may use another's locks. An external Redis gets them from its own controller.
        guests = GuestLists(k, None if is_external else self.documents)
        await guests.note()
        self._controller = controller = LocalController(
            settings, self.documents, objects, self.say, keep=self.options.keep
        )
        self.cluster = cluster = LocalCluster(self.documents, hosts, self, controller.kubelet.run)
        self._standstill = Standstill(k, lambda: cluster.pods, self.say, self.documents.namespaces.names[1:])

        # Start the view and the background loops.
        self._started_at = time.monotonic()
        self.view.start(lambda: cluster.pods, objects.statuses)
        background = [asyncio.create_task(work) for work in (self._tick(), guests.run(), controller.raise_error())]

        # Run the pods, and then stop those that are left.
        try:
            async with controller.running(cluster):
                try:
                    outcome = await self._until_over(k, cluster, controller, self._standstill, background)
                    outcome = await self._announce(outcome, cluster)
                except BaseException:
                    self._over.set()
                    await cluster.kill()
                    raise
                finally:
                    await self._stop_pods(cluster, controller)
        finally:
            for task in background:
                task.cancel()
            self.view.stop()
        self.view.timeline(cluster.pods, self._started_at)
        return outcome

    async def _stop_pods(self, cluster: LocalCluster, controller: LocalController) -> None:
        """Stop the pods that are left, and release what the run still holds."""
        if unfinished := cluster.unfinished():
            self.say(f"stopping {', '.join(unfinished)}")
        unended_pods = [pod for pod in cluster.pods if pod.ended is None]
        await cluster.stop("the run is over")
        if not self._over.is_set():
            await controller.end(unended_pods, _SETTLE_TIMEOUT_S)
        elif self.options.settings is not None:  # an external Redis outlasts the run
            await controller.end(unended_pods, _EARLY_END_TIMEOUT_S)

    async def _until_over(
        self,
        k: AsyncKonductor,
        cluster: LocalCluster,
        controller: LocalController,
        standstill: Standstill,
        background: list[asyncio.Task[None]],
    ) -> Outcome:
        """Run the pods until they complete or fail, the run is ended early, or `--timeout` passes."""
        cluster_task = asyncio.create_task(cluster.run())
        early_end = asyncio.create_task(self._over.wait())
        timeout = None if self.options.timeout_ms is None else self.options.timeout_ms / 1000
        standstill_task = asyncio.create_task(standstill.run())
        done, _ = await asyncio.wait(
            {cluster_task, early_end, standstill_task, *background},
            timeout=timeout,
            return_when=asyncio.FIRST_COMPLETED,
        )
        early_end.cancel()
        standstill_task.cancel()
        cluster_task.cancel()
        for task in done:
            task.result()  # raise the error that has ended a background loop, without which pods would wait for ever
        if not self._over.is_set():  # after a signal, stop without waiting for Redis
            await controller.settle(_SETTLE_TIMEOUT_S)
        if cluster_task in done:
            if cluster.failure is None:
                return completed(cluster, self.took)
            return failed(await self._culprit(k, cluster, cluster.failure))
        if early_end.done() and not early_end.cancelled():
            return self._outcome or UNREAD  # only a broken output ends the run early without an outcome
        await standstill.explain("when the time was over")
        return timed_out(self.options.timeout_ms or 0, cluster.unfinished())

    async def _culprit(self, k: AsyncKonductor, cluster: LocalCluster, first_failure: Failure) -> Failure:
        """Return the failure that has caused the first one, or that one itself. Say so if its workload only waited."""
        try:
            culprit, causes = await trace_failure(k, cluster, first_failure)
        except Unavailable:
            return first_failure
        for cause in causes:
            self.say(f"{first_failure.what} has failed in its wait. Cause: {cause}")
        return culprit

    async def _announce(self, outcome: Outcome, cluster: LocalCluster) -> Outcome:
        """Print a failure before the remaining pods are stopped. With `--stay`, leave them running until a signal."""
        still_running = cluster.unfinished() + ([] if self.options.settings else ["the embedded server"])
        if self.options.ui:
            still_running.append("the web UI")
        if self.options.stay and self._outcome is None and still_running:
            return await self._stay(outcome, still_running)
        if outcome.code != 0:
            self.view.say(outcome.text, is_failure=outcome.is_failure)
        return outcome

    async def _stay(self, outcome: Outcome, still_running: list[str]) -> Outcome:
        """Print the outcome and wait for a signal, for `--stay`. The signal does not change the exit code."""
        for text in outcome.details:
            self.view.write(text)
        self.view.say(
            f"{outcome.text}; running until Ctrl-C: {', '.join(still_running)}", is_failure=outcome.is_failure
        )
        await self._over.wait()
        if self._signal_count:
            return dataclasses.replace(outcome, details=())  # the details were printed above
        return self._outcome or UNREAD  # the server has ended, or the output is broken

    async def _end(self, outcome: Outcome, host: Host) -> Outcome:
        """Print the details of a failure, or run the command of `--then`."""
        for text in outcome.details:
            self.view.write(text)
        if outcome.code == 0 and self.options.then is not None:
            launch = Launch(("sh", "-c", self.options.then), host.base_variables(), str(host.volumes.claims))
            process = await Process.start(launch, lambda texts: self.view.write("\n".join(texts)))
            ended = await self._unless_over(process)
            if ended.code != 0:
                return self._outcome or Outcome(1, f"complete, but the command after it ended with {ended}")
        return outcome

    async def _unless_over(self, process: Process) -> Exit:
        """Wait for a process and return its exit. Kill it if the run is ended early, as by Ctrl-C."""
        over = asyncio.create_task(self._over.wait())
        waiting = asyncio.create_task(process.wait())
        await asyncio.wait({waiting, over}, return_when=asyncio.FIRST_COMPLETED)
        over.cancel()
        return waiting.result() if waiting.done() else await process.kill()

    async def _watch_server(self, server: EmbeddedServer) -> None:
        """End the run when the embedded server ends."""
        ended = await server.wait()
        self._end_with(Outcome(Unavailable.exit_code, f"the embedded server has ended: {ended}"))

    def _ended_jobs(self) -> dict[ObjectRef, str]:
        """Return the phase of each Job that has ended, for the page in the browser."""
        jobs = self.cluster.jobs if self.cluster else ()
        return {ObjectRef("Job", job.spec.pod.namespace, job.name): job.phase for job in jobs if job.phase}

    async def _tick(self) -> None:
        while True:
            self.view.tick()
            await asyncio.sleep(_TICK_S)

    def _on_signal(self, number: int) -> None:
        """End the run at the first signal, kill the pods at the second, and exit immediately at the third."""
        if self._signal_count == 0:
            self._end_with(interrupted(number))
        elif self._signal_count == 1 and self.cluster is not None:
            self._spawn(self.cluster.kill())
        else:
            os._exit(128 + number)  # the containers end when their pipes close
        self._signal_count += 1

    def _end_with(self, outcome: Outcome) -> None:
        """End the run early. The first outcome counts."""
        self._outcome = self._outcome or outcome
        self._over.set()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Start a task, and keep a reference to it: asyncio alone would let it be garbage-collected."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
