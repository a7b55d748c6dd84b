# Made from konductor_core/drivers/_async/server.py by `make generate`: edit that file.
"""Run steps on one server: FCALL, plain commands and pipelines of them, on the connections of a pool."""

from math import inf
from typing import TYPE_CHECKING, Any

from redis.exceptions import MovedError, OutOfMemoryError, RedisError, ResponseError

from konductor_core.drivers._sync.call_limiter import CallLimiter
from konductor_core.drivers._sync.multiplexer import WaitMultiplexer
from konductor_core.drivers._sync.replicas import ReplicaWait
from konductor_core.drivers._sync.survey import GRANTING, Survey
from konductor_core.drivers.failures import is_demoted, is_full, is_lasting_refusal, is_loaded_already, lacks_functions
from konductor_core.drivers.pipelines import Pipeline
from konductor_core.drivers.thread_runtime.subscriptions import Subscriptions
from konductor_core.drivers.topology.pools import PROBE_INTERVAL, PROBE_TIMEOUT
from konductor_core.flows.protocol.steps import Answer, Call, Command
from konductor_core.storage.functions import AT_MAXMEMORY
from konductor_core.storage.source import read_source
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import is_interruption, reraise_interruption, tolerate

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from konductor_core.drivers._sync.pool import ConnectionPool
    from konductor_core.drivers.options import Target
    from konductor_core.drivers.thread_runtime.connection import Connection

__all__ = ["Server"]


class Server:
    """Runs steps on one server. Every method raises `RedisError`.

    A master of a cluster gets `cluster_confirms`, which `ReplicaWait` describes.
    """

    def __init__(
        self, pool: ConnectionPool, cluster_confirms: Callable[[Target, str, float], Any] | None = None
    ) -> None:
        self.pool = pool
        self._survey = Survey(pool, is_in_cluster=cluster_confirms is not None)
        self.replicas = ReplicaWait(pool, self._survey, cluster_confirms)
        self.subscriptions = Subscriptions(pool)
        self._call_limiter = CallLimiter()
        self.multiplexer = WaitMultiplexer(pool, self._call_limiter)
        self._probed_at = boottime()

    def perform(self, step: Call | Command | Pipeline, until: float = inf, *, has_retry: bool = False) -> Answer:
        """Run a step by the deadline `until`, and return its answer. A pipeline keeps its replies itself.

        With `has_retry`, wait only part of the time on an idle connection. If that is dead, the caller can still retry.
        """
        pool = self.pool
        # The ticket identifies this call in the limiter. A `Command` cannot, since several callers may run it at once.
        ticket = step if type(step) is Call else object()
        try:
            until = self._call_limiter.enter(ticket, step.lane, until)
            if connection := pool.borrow_idle():
                return self._perform(connection, step, until, is_reused=has_retry)
            return self._perform(pool.borrow_new(until), step, until)
        except RedisError as error:
            if not is_full(error):
                raise
            # Redis, the URL or `ulimit -n` allows no further connection. Use another call's, or replace a wait's.
            return self._perform(pool.take_over(error, until), step, until)
        finally:
            self._call_limiter.leave(ticket)

    def close(self) -> None:
        """End all waits, and close all connections for good."""
        self.multiplexer.close()
        self.pool.close()

    def probe(self, key: str, seconds: float) -> None:
        """Check that the open connections still lead to the master, and stop using them if not.

        This takes at most `seconds`, and does nothing within `PROBE_INTERVAL` of the last check. Subscribers and
        readers do not notice a failover. So this sends a write that changes nothing, and that a replica refuses:
        PERSIST on a key that does not exist.
        """
        now = boottime()
        if now < self._probed_at + PROBE_INTERVAL:
            return
        self._probed_at = now
        step = Command(("PERSIST", f"{key}:probe"))
        timeout = min(seconds / 2, PROBE_TIMEOUT)
        term = self.pool.term
        with tolerate(RedisError):
            # A busy client has no idle connection. To leave the server for that would disconnect all its waiters.
            idle_until = now + timeout / 2 if self._call_limiter.running else now
            if connection := self.pool.next_idle(idle_until):
                self._perform(connection, step, now + timeout)
                return
        self.pool.leave(term)  # the check has failed, or no connection was idle: stop using those opened so far
        with tolerate(RedisError):  # opens the connection for the next probe
            self.perform(step, boottime() + timeout)

    def _perform(
        self, connection: Connection, step: Call | Command | Pipeline, until: float, *, is_reused: bool = False
    ) -> Answer:
        """Run a step on a borrowed connection, and then return that to the pool or close it."""
        pool = self.pool
        sent = boottime()
        try:
            if isinstance(step, Pipeline):
                self._send_pipeline(connection, step, until, is_reused=is_reused)
                reply: Any = []
            else:
                try:
                    reply = connection.exchange(step.words, pool.timeout(until, is_reused=is_reused))
                except ResponseError as error:
                    reraise_interruption(error)  # do not swallow what a signal handler has raised
                    reply = self._repair(connection, step, error, until)
            acks = wanted_acks = 0
            must_ask = False
            eviction = self._survey.eviction
            if type(step) is Call and (step.replicas or step.function in GRANTING):
                if self._survey.is_due(step, reply):
                    eviction = self._survey.repeat(connection, step.key, until)
                if step.replicas and self.replicas.is_needed:
                    acks, wanted_acks = self.replicas.wait(connection, step, until)
                    must_ask = self.replicas.is_lenient_with_renewals
        except BaseException as error:
            is_redis_failure = isinstance(error, RedisError) and not is_interruption(error)
            if is_redis_failure and is_demoted(error):
                pool.note_refusal(connection.term)
            if is_redis_failure and isinstance(error, ResponseError):
                pool.release(connection)  # the error was a whole reply
            else:
                pool.give_up(connection, sent)  # the reply may still come, and must not answer the next command
            raise
        pool.release(connection)
        self._call_limiter.answered_at = received = boottime()
        pool.latency = received - sent
        return Answer(sent, reply, acks, received, wanted_acks, eviction, must_ask)

    def _repair(self, connection: Connection, step: Call | Command, error: ResponseError, until: float) -> Any:  # noqa: ANN401 - any reply
        """Repeat a call that was refused for lack of functions or of memory, and return its reply.

        Raises `error` if it has another cause.
        """
        second_try = _second_try(step, error)
        if second_try is None:
            raise error
        if lacks_functions(error):
            self._load_functions(connection, until)
        return connection.exchange(second_try.words, self.pool.timeout(until))

    def _load_functions(self, connection: Connection, until: float) -> None:
        try:
            connection.exchange(("FUNCTION", "LOAD", read_source()), self.pool.timeout(until))
        except ResponseError as refusal:
            if not is_loaded_already(refusal):  # by another client
                raise

    def _send_pipeline(self, connection: Connection, pipeline: Pipeline, until: float, *, is_reused: bool) -> None:
        """Send the unanswered steps of a pipeline, and record their replies and their lasting refusals.

        Raises any other refusal, such as MOVED or READONLY, so that the driver retries the steps that it concerns.
        """
        steps = pipeline.unanswered.copy()
        refusals = self._exchange_all(connection, pipeline, steps, until, is_reused=is_reused)

        # Repair what `_repair` does for a single call.
        second_tries = {}
        for position, refusal in refusals.items():
            if second_try := _second_try(steps[position], refusal):
                second_tries[position] = second_try
        if any(lacks_functions(refusals[position]) for position in second_tries):
            self._load_functions(connection, until)
        if second_tries:
            refusals |= self._exchange_all(connection, pipeline, second_tries, until)

        for position in list(pipeline.unanswered):
            refusal = refusals[position]
            if is_lasting_refusal(refusal) and not isinstance(refusal, MovedError):
                pipeline.settle(position, refusal)
        if pipeline.unanswered:
            raise refusals[min(pipeline.unanswered)]

    def _exchange_all(
        self,
        connection: Connection,
        pipeline: Pipeline,
        steps: Mapping[int, Call | Command],
        until: float,
        *,
        is_reused: bool = False,
    ) -> dict[int, ResponseError]:
        """Send some steps of a pipeline, and record each reply as it comes. Return the refusals, by position."""
        timeout = self.pool.timeout(until, is_reused=is_reused)
        connection.send_all([step.words for step in steps.values()], timeout)
        refusals = {}
        for position in steps:
            try:
                pipeline.settle(position, connection.read(timeout))
            except ResponseError as refusal:
                reraise_interruption(refusal)  # do not swallow what a signal handler has raised
                refusals[position] = refusal
            timeout = self.pool.timeout(until)
        return refusals


def _second_try(step: Call | Command, refusal: ResponseError) -> Call | None:
    """Return the call to make after a refusal for lack of functions or of memory, and None after any other.

    A server lacks the functions if it is new, was restarted without its data, or has only other versions of them.
    At `maxmemory`, it refuses functions that need memory. Their twins, with the suffix `AT_MAXMEMORY`, do what they
    can without more.
    """
    if not isinstance(step, Call):
        return None
    if isinstance(refusal, OutOfMemoryError):
        return Call(step.function + AT_MAXMEMORY, step.key, step.args)
    return step if lacks_functions(refusal) else None
