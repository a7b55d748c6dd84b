"""The driver, which performs the steps of flows, keeps each call within its timeout, and cleans up after a failure.

A *flow* is a generator that describes one operation, such as an acquire. It yields steps, and the driver sends each
step's result back in. A flow announces its clean-up beforehand as an `Undo` step, such as the cancellation of an
acquire, which the driver performs after any exception.
"""

import logging
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from redis.exceptions import MovedError, RedisError

from konductor_core.drivers._async.routing import servers_of
from konductor_core.drivers._async.waits import AsyncSession
from konductor_core.drivers.asyncio_runtime.runtime import AsyncLocal, call_back, check_callback, finish, sleep
from konductor_core.drivers.failures import is_full, is_moving
from konductor_core.drivers.pipelines import pipelines_of
from konductor_core.drivers.retries import RetryBudget, call_timeout
from konductor_core.drivers.topology.deployment import Deployment
from konductor_core.errors import KonductorError, Unavailable, Unreadable
from konductor_core.flows.protocol.steps import NO_FAILOVER, Answer, Batch, Call, Clock, Command, Report, Undo, Warn
from konductor_core.flows.protocol.unreadable import MISREAD, refuse_misread
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers._async.routing import AsyncServers
    from konductor_core.drivers._async.server import AsyncServer
    from konductor_core.drivers.asyncio_runtime.runtime import AsyncFlag
    from konductor_core.drivers.clients import ClientDescription
    from konductor_core.drivers.credentials import CredentialProvider
    from konductor_core.drivers.pipelines import Pipeline
    from konductor_core.flows.protocol.steps import Flow, Notify
    from konductor_core.settings.config import Settings

__all__ = ["AsyncDriver"]

MAX_REDIRECTIONS: Final = 8
"""The number of MOVED replies that one call follows without a pause."""
UNDO_SHARE: Final = 0.2
"""The fraction of the call timeout that is reserved for a flow's `Undo` steps."""


class _Cleanup:
    """What the driver must clean up after one flow."""

    session: AsyncSession | None = None
    """Has the connection on which the flow waits. None until the flow's first waiting step."""
    undos: tuple[Undo, ...] = ()
    """The steps to perform after an exception, the last one first."""


class AsyncDriver:
    """Runs each flow in the thread or task that calls it. Threads, forks and event loops may share a driver."""

    def __init__(
        self, settings: Settings, credentials: CredentialProvider | None = None, client: ClientDescription | None = None
    ) -> None:
        self.deployment = Deployment(settings, credentials, client)
        self.failure = self.deployment.failure
        self.retries = settings.retries
        self.call_timeout = call_timeout(settings, self.deployment.options.timeout)
        self._awaits_failovers = not settings.call_timeout_ms
        """True if retries may outlast the call timeout during a failover. A timeout that the user has set is strict."""
        self._local = AsyncLocal(partial(servers_of, self.deployment), lambda servers: servers.close())
        self.claims = True
        """True if an acquire may return before Redis has confirmed the lease's full TTL."""
        self.has_held = False
        """True once the client has had a lease. It then keeps a connection for calls, even if Redis has no other."""
        self.is_closed = False
        self.on_progress: Notify | None = None
        """Gets the progress of the waits that have no callback of their own."""

    def __reduce__(self) -> tuple[Any, ...]:
        return AsyncDriver, self.deployment.given  # another process connects by itself

    @property
    def servers(self) -> AsyncServers:
        """The servers, with the connections of this process or event loop."""
        return self._local.get()

    async def run[T](self, flow: Flow[T], *, notify: Notify | None = None, stop: AsyncFlag | None = None) -> T:
        """Run a flow to its end and return its result. `notify` gets its progress, and `stop` ends its sleeps."""
        result: T = await self.run_into(flow, _unchanged, notify, stop)
        return result

    async def run_into[T](
        self, flow: Flow[Any], convert: Callable[[Any], T], notify: Notify | None, stop: AsyncFlag | None = None
    ) -> T:
        """Run a flow, and return `convert(result)`. After any exception, even of `convert`, perform its `Undo`s."""
        if notify is not None:
            check_callback(notify, "on_progress")
        cleanup = _Cleanup()
        try:
            try:
                result = await self._drive(flow, cleanup, notify, stop)
                if cleanup.session:
                    cleanup.session.close()
                return convert(result)
            except KonductorError as error:
                await self._abort(cleanup, error)
                raise
        except BaseException as error:  # a signal or a cancellation may also interrupt the `_abort` above
            await self._abort(cleanup, error)
            raise

    async def _drive[T](self, flow: Flow[T], cleanup: _Cleanup, notify: Notify | None, stop: AsyncFlag | None) -> T:
        """Perform the steps of a flow, and return its result.

        Only Konductor's own errors are thrown into the flow, so it cannot swallow an exception of the user's program.
        """
        failure: KonductorError | None = None
        result: Any = None
        while True:
            try:
                step = flow.send(result) if failure is None else flow.throw(failure)
            except StopIteration as end:
                value: T = end.value
                return value
            except MISREAD as error:  # errors that a flow may raise if Redis has data of an unexpected form
                refuse_misread(error, result)
                raise
            failure = result = None
            if type(step) is Undo:
                cleanup.undos += (step,)
            elif type(step) is Clock:
                result = boottime()
            elif type(step) is Report or type(step) is Warn:
                await _report(step, notify or self.on_progress)
            else:
                try:
                    if type(step) is Call:
                        # The flow's subscription may carry the call. Otherwise it takes a connection of the pool.
                        result = cleanup.session and await cleanup.session.call(step)
                        result = result or await self.call(step, 1 - UNDO_SHARE if cleanup.undos else 1.0)
                    else:
                        result = await self._perform(step, cleanup, stop)
                except KonductorError as error:
                    reraise_interruption(error)  # do not swallow what a signal handler has raised
                    failure = error

    async def _perform(self, step: Any, cleanup: _Cleanup, stop: AsyncFlag | None) -> Any:  # noqa: ANN401 - any step and its result
        """Perform a plain command, a batch, or a step that waits, and return its result."""
        if type(step) is Command:
            return (await self.call(step)).reply
        if type(step) is Batch:
            return await self._perform_batch(step)
        cleanup.session = cleanup.session or AsyncSession(
            self.servers, self.call_timeout, stop, call=self.call, may_merge=not self.has_held
        )
        try:
            return await cleanup.session.perform(step)
        except RedisError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            raise self.failure(error) from None

    async def _perform_batch(self, batch: Batch) -> list[Any]:
        """Perform the pipelines of a batch one after the other, and return the result or the error of each step."""
        results: dict[int, Any] = {}
        outage: KonductorError | None = None
        for pipeline in pipelines_of(batch.steps):
            sent = boottime()
            outage = await self._complete(pipeline)
            received = boottime()
            for position, reply in pipeline.replies.items():
                if isinstance(reply, RedisError):
                    results[position] = self.failure(reply)
                elif isinstance(reply, KonductorError) or type(batch.steps[position]) is Command:
                    results[position] = reply
                else:
                    results[position] = Answer(sent, reply, 0, received)
            if outage:  # each further pipeline would wait for a call timeout of its own
                break
        return [results.get(position, outage) for position in range(len(batch.steps))]

    async def _complete(self, pipeline: Pipeline) -> KonductorError | None:
        """Get a reply to each step of a pipeline. Return the error that has prevented that, if any."""
        while pipeline.unanswered:
            try:
                await self.call(pipeline)
            except KonductorError as error:
                reraise_interruption(error)  # do not swallow what a signal handler has raised
                if not isinstance(error, Unreadable):
                    return error
                # The next reply was too long, and has ended the connection. The steps behind it are not to blame.
                pipeline.settle(min(pipeline.unanswered), error)
        return None

    async def _abort(self, cleanup: _Cleanup, error: BaseException) -> None:
        """Close the flow's connection, and perform the `Undo` steps that are still left."""
        if cleanup.session:
            cleanup.session.close()
        if cleanup.undos and not isinstance(error, GeneratorExit):
            await finish(lambda: self._undo(cleanup, error))

    async def _undo(self, cleanup: _Cleanup, error: BaseException) -> None:
        """Perform the `Undo` steps, the last one first. Together they get one call timeout, or less in an outage."""
        share = (UNDO_SHARE if isinstance(error, Unavailable) else 1.0) / max(1, len(cleanup.undos))
        while cleanup.undos:
            try:
                if call := cleanup.undos[-1].call_for(error):
                    await self.call(call, share)
            except KonductorError as failure:  # what stays in Redis expires by its TTL
                reraise_interruption(failure)  # do not swallow what a signal handler has raised
            cleanup.undos = cleanup.undos[:-1]

    async def call(self, step: Call | Command | Pipeline, share: float = 1.0) -> Answer:
        """Perform a call, command or pipeline within a `share` of the call timeout. Raises `KonductorError`."""
        servers = self._local.get()
        began = boottime()
        seconds = self.call_timeout * share
        if NO_FAILOVER < step.seconds < seconds:  # `NO_FAILOVER` is a negative marker, and sets no limit of its own
            seconds = step.seconds
        server = None
        until = began + seconds
        try:
            server = await servers.owner(step.key, until)
            if step.only_reads:  # a former master would still answer a read, with data that may be old
                await server.probe(step.key, seconds / 2)
            return await server.perform(step, until, has_retry=self.retries > 0)
        except RedisError as error:
            # A call with no more than `UNDO_SHARE` is a clean-up, which does not wait for a failover.
            may_await_failover = self._awaits_failovers and share > UNDO_SHARE and step.seconds != NO_FAILOVER
            if may_await_failover:
                until = max(until, began + min(servers.failover_timeout, step.seconds))
            return await self._retry(step, until, server, error)

    async def _retry(
        self, step: Call | Command | Pipeline, until: float, server: AsyncServer | None, error: RedisError
    ) -> Answer:
        """Repeat a step that has failed with `error`: at the server that a MOVED names, or else after a backoff.

        `server` is the one that failed, or None if none was found. Raises `KonductorError` when no retry is left.
        """
        servers = self.servers
        redirections = 0
        retry_budget = RetryBudget(self.retries, servers.failover_timeout)
        while True:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            try:
                is_redirected = isinstance(error, MovedError) and redirections < MAX_REDIRECTIONS
                owner = servers.follow(error, server) if server and is_redirected else None  # type: ignore[arg-type]
                if owner:
                    server = owner
                    redirections += 1
                else:
                    failure = self.failure(error)
                    if server and isinstance(failure, Unavailable) and not is_moving(error) and not is_full(error):
                        servers.lost(server)
                    has_connected_before = bool(server and server.pool.known)
                    await sleep(retry_budget.pause(error, failure, until, known=has_connected_before))
                    server = None  # if the lookup fails, its error is not that of the previous server
                    server = await servers.owner(step.key, until)
                return await server.perform(step, until)
            except RedisError as next_error:
                error = next_error

    async def close(self) -> None:
        """Close all connections of this process or event loop for good."""
        self.is_closed = True
        await self._local.close()


def _unchanged[T](result: T) -> T:
    return result


async def _report(step: Report | Warn, notify: Notify | None) -> None:
    """Pass progress to the callback. Log a warning only if there is no callback."""
    if isinstance(step, Report) and notify:
        await call_back(notify, step.progress)
    elif isinstance(step, Warn) and not notify:
        logging.getLogger("konductor_core").warning(step.text)
