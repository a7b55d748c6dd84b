# Made from konductor_core/drivers/_async/driver.py by `make generate`: edit that file.
"""The driver performs the steps of flows. It keeps each call within its time budget, and cleans up after a flow."""

from __future__ import annotations

import logging
from functools import partial
from typing import TYPE_CHECKING, Any, Final, TypeVar

from redis.exceptions import MovedError, RedisError

from konductor_core.drivers._sync.routing import servers_of
from konductor_core.drivers._sync.waits import Session
from konductor_core.drivers.failures import is_full, is_moving
from konductor_core.drivers.retries import RetryBudget, call_timeout
from konductor_core.drivers.thread_runtime.runtime import Local, call_back, check_callback, finish, sleep
from konductor_core.drivers.topology.deployment import Deployment
from konductor_core.errors import KonductorError, Unavailable
from konductor_core.flows.protocol.steps import NO_FAILOVER, Call, Clock, Command, Report, Undo, Warn
from konductor_core.flows.protocol.unreadable import MISREAD, refuse_misread
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.drivers._sync.routing import Servers
    from konductor_core.drivers._sync.server import Server
    from konductor_core.drivers.clients import ClientDescription
    from konductor_core.drivers.credentials import CredentialProvider
    from konductor_core.drivers.thread_runtime.runtime import Flag
    from konductor_core.flows.protocol.steps import Answer, Flow, Notify
    from konductor_core.settings.config import Settings

__all__ = ["Driver"]

T = TypeVar("T")
REDIRECTIONS: Final = 8
"""The number of redirections in a row that are followed."""
UNDO_SHARE: Final = 0.2
"""The part of a call's time that is kept for taking the call back."""


class _Run:
    """What a flow has to clean up."""

    session: Session | None = None
    undos: tuple[Undo, ...] = ()


class Driver:
    """Runs flows, each in its caller. Threads, forked processes and event loops may share a driver."""

    def __init__(
        self, settings: Settings, credentials: CredentialProvider | None = None, client: ClientDescription | None = None
    ) -> None:
        self.deployment = Deployment(settings, credentials, client)
        self.failure = self.deployment.failure
        self.retries = settings.retries
        self.call_timeout = call_timeout(settings, self.deployment.options.timeout)
        self._awaits_failovers = not settings.call_timeout_ms
        self._local = Local(partial(servers_of, self.deployment), lambda servers: servers.close())
        self.claims = True
        """False if every lease must have its whole TTL from its begin."""
        self.has_held = False
        """True once the client has had a lease. It then keeps a connection for calls, even if Redis has no other."""
        self.on_progress: Notify | None = None
        """Gets the progress of the waits that have no callback of their own."""

    def __reduce__(self) -> tuple[Any, ...]:
        return Driver, self.deployment.given  # another process connects by itself

    @property
    def replicas(self) -> int:
        """The number of replicas that must acknowledge a write."""
        return self.deployment.options.replicas

    @property
    def servers(self) -> Servers:
        """The servers, with the connections of this process or event loop."""
        return self._local.get()

    def run(self, flow: Flow[T], *, notify: Notify | None = None, stop: Flag | None = None) -> T:
        """Run a flow to its end and return its result."""
        result: T = self.run_into(flow, _unchanged, notify, stop)
        return result

    def run_into(
        self, flow: Flow[Any], convert: Callable[[Any], T], notify: Notify | None, stop: Flag | None = None
    ) -> T:
        """Run a flow, and return what `convert` makes of its result. After any exception, its `Undo` steps are done."""
        if notify is not None:
            check_callback(notify, "on_progress")
        run = _Run()
        try:
            try:
                result = self._drive(flow, run, notify, stop)
                if run.session:
                    run.session.close()
                return convert(result)
            except KonductorError as error:
                self._abort(run, error)
                raise
        except BaseException as error:  # it may have interrupted the lines above
            self._abort(run, error)
            raise

    def _drive(self, flow: Flow[T], run: _Run, notify: Notify | None, stop: Flag | None) -> T:
        """Perform the steps. The flow gets Konductor's own errors only, so it cannot swallow one of the program."""
        failure: KonductorError | None = None
        result: Any = None
        while True:
            try:
                step = flow.send(result) if failure is None else flow.throw(failure)
            except StopIteration as end:
                value: T = end.value
                return value
            except MISREAD as error:
                refuse_misread(error, result)
                raise
            failure = result = None
            if type(step) is Undo:
                run.undos += (step,)
            elif type(step) is Clock:
                result = boottime()
            elif type(step) is Report or type(step) is Warn:
                _tell(step, notify or self.on_progress)
            else:
                try:
                    if type(step) is Call:
                        result = run.session and run.session.call(step)
                        result = result or self.call(step, 1 - UNDO_SHARE if run.undos else 1.0)
                    else:
                        result = self._perform(step, run, stop)
                except KonductorError as error:
                    reraise_interruption(error)
                    failure = error

    def _perform(self, step: Any, run: _Run, stop: Flag | None) -> Any:  # noqa: ANN401 - any step and its result
        if type(step) is Command:
            return (self.call(step)).reply
        run.session = run.session or Session(
            self.servers, self.call_timeout, stop, call=self.call, may_merge=not self.has_held
        )
        try:
            return run.session.perform(step)
        except RedisError as error:
            reraise_interruption(error)
            raise self.failure(error) from None

    def _abort(self, run: _Run, error: BaseException) -> None:
        if run.session:
            run.session.close()
        if run.undos and not isinstance(error, GeneratorExit):
            finish(lambda: self._undo(run, error))

    def _undo(self, run: _Run, error: BaseException) -> None:
        share = (UNDO_SHARE if isinstance(error, Unavailable) else 1.0) / max(1, len(run.undos))
        while run.undos:
            try:
                if call := run.undos[-1].call_for(error):
                    self.call(call, share)
            except KonductorError as failure:  # TTLs clean up
                reraise_interruption(failure)
            run.undos = run.undos[:-1]

    def call(self, step: Call | Command, share: float = 1.0) -> Answer:
        """Call a function or run a plain command, within a `share` of the call timeout. Raises `KonductorError`."""
        servers, began = self._local.get(), boottime()
        seconds = self.call_timeout * share
        if NO_FAILOVER < step.seconds < seconds:
            seconds = step.seconds
        server, until = None, began + seconds
        try:
            server = servers.owner(step.key, until)
            if step.only_reads:
                server.probe(step.key, seconds / 2)
            return server.perform(step, until, has_retry=self.retries > 0)
        except RedisError as error:
            if self._awaits_failovers and share > UNDO_SHARE and step.seconds != NO_FAILOVER:
                until = max(until, began + min(servers.failover_timeout, step.seconds))
            return self._retry(step, until, server, error)

    def _retry(self, step: Call | Command, until: float, server: Server | None, error: RedisError) -> Answer:
        """Follow a redirection, or retry with backoff."""
        servers, redirections = self.servers, 0
        retry_budget = RetryBudget(self.retries, servers.failover_timeout)
        while True:
            reraise_interruption(error)
            try:
                is_redirected = isinstance(error, MovedError) and redirections < REDIRECTIONS
                if server and is_redirected and (owner := servers.follow(error, server)):  # type: ignore[arg-type]
                    server, redirections = owner, redirections + 1
                else:
                    failure = self.failure(error)
                    if server and isinstance(failure, Unavailable) and not is_moving(error) and not is_full(error):
                        servers.lost(server)
                    sleep(retry_budget.pause(error, failure, until, known=bool(server and server.pool.known)))
                    server = None
                    server = servers.owner(step.key, until)
                return server.perform(step, until)
            except RedisError as again:
                error = again

    def close(self) -> None:
        """Close all connections of this process or event loop for good."""
        self._local.close()


def _unchanged(result: T) -> T:
    return result


def _tell(step: Report | Warn, notify: Notify | None) -> None:
    if isinstance(step, Report) and notify:
        call_back(notify, step.progress)
    elif isinstance(step, Warn) and not notify:
        logging.getLogger("konductor_core").warning(step.text)
