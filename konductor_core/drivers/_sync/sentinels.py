# Made from konductor_core/drivers/_async/sentinels.py by `make generate`: edit that file.
"""Asks Sentinels for the master, and subscribes to their announcements of a new one.

After a planned failover the former master accepts writes for some seconds more, and a lost master does not close its
connections. So a client subscribes to the announcements of one Sentinel. Only that connection stays open.

The Sentinel that leads a failover announces `+switch-master` and updates SENTINEL MASTERS only when all replicas follow
the new master, which may take minutes. Until then, only `+promoted-slave` and GET-MASTER-ADDR-BY-NAME name the new
master. A user may lack both rights. The client then polls SENTINEL MASTERS on a second connection, and asks the other
Sentinels.
"""

import logging
import weakref
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any, Final

import redis
from redis.exceptions import RedisError, ResponseError

from konductor_core.drivers._sync.witnesses import Witnesses, answer_deadline
from konductor_core.drivers.failures import HiddenMasterError, NoMasterError, is_unsupported
from konductor_core.drivers.thread_runtime.connection import Connection
from konductor_core.drivers.thread_runtime.runtime import Background, Flag
from konductor_core.drivers.topology.sentinels import SentinelList, living_replicas_in
from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption, tolerate

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.drivers.options import Address, Options, Target
    from konductor_core.drivers.topology.sentinels import Replica

__all__ = ["HIDDEN_REPLICAS", "HIDDEN_REPLICAS_REMEDY", "Sentinels", "ask_once"]

PING_AFTER: Final = 3.0
"""Seconds without a message after which a subscriber pings its Sentinel."""
FIRST_PAUSE: Final = 0.3
"""Seconds before the first subscription, which a short command does not need."""
PAUSE: Final = 1.0
"""Seconds before each later subscription."""
POLL_INTERVAL: Final = 1.0
"""Seconds between two checks for a promotion, by a user that may not subscribe to promotions."""
MIN_TIMEOUT: Final = 0.05
"""Seconds that a server gets for each step of `ask_once`, even if its caller has less."""
NO_REPLICA_MAX_AGE: Final = 5.0
"""Seconds for which a Sentinel's answer that it knows no replica counts."""
MASTERS: Final = ("SENTINEL", "MASTERS")
HIDDEN_REPLICAS: Final = (
    "the URL does not list all Sentinels, and SENTINEL REPLICAS is forbidden, so a failover can give a lock two holders"
)
HIDDEN_REPLICAS_REMEDY: Final = "allow the Sentinels' user +sentinel|replicas, or list all Sentinels in the URL"


def ask_once(options: Options, server: Target, words: tuple[str, ...], until: float) -> Any:  # noqa: ANN401 - any reply
    """Return the reply to a command, on a connection of its own. Raises `RedisError`, also after the moment `until`."""
    connection = Connection(options, server)
    try:
        connection.open(max(MIN_TIMEOUT, until - boottime()))
        return connection.exchange(words, max(MIN_TIMEOUT, min(options.timeout, until - boottime())))
    finally:
        connection.close()


class Sentinels(SentinelList):
    """Talks to a client's Sentinels. The base class interprets their replies."""

    def __init__(self, hosts: Sequence[Address], service: str, options: Options) -> None:
        super().__init__(hosts, service, options)
        self.background = Background()
        self._closed = Flag()
        self._is_listening = False
        self._subscription: Connection | None = None
        self._witnesses = Witnesses()
        self._has_warned = False

    def master(self, *, is_patient: bool = False) -> Address:
        """Return the address of the master. Raises `RedisError`.

        A caller with a deadline may give up on a silent Sentinel, so the next caller begins with another one. Pass
        `is_patient` if the caller has no deadline: the order then stays.
        """
        hosts = self.hosts  # in the order before the rotation
        problems = []
        if not is_patient:
            self.rotate()
        for host in hosts:
            try:
                reply = self.ask(host, *MASTERS)
                promoted = self._promoted_by(host) if self._note_promotion(reply) else None
                if master := self._master_in(host, reply, promoted):
                    return master
            except RedisError as error:
                problems.append(error)
        raise NoMasterError(problems)

    def _promoted_by(self, host: Address) -> Address:
        """Return the replica that a Sentinel has promoted. Raises `RedisError`."""
        reply = None
        with suppress(ResponseError):  # not every user may ask
            reply = self.ask(host, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", self.service)
        if not reply:
            raise HiddenMasterError("a Sentinel has promoted a replica, and does not name it")
        return self._address(*reply)

    def confirm(self, master: Target, until: float, *, has_replica: bool = False) -> bool:
        """Return whether a majority of the Sentinels sees `master` as healthy and staying, and no other disagrees.

        Pass `has_replica` if a replica still follows the master. A Sentinel that only cannot reach the master then does
        not count as disagreeing: one broken link between two nodes would otherwise stop all work.
        """

        def confirms(host: Address, answer_by: float) -> bool | None:
            answer = self._confirms(self.ask(host, *MASTERS, until=answer_by), master)
            return answer if has_replica else bool(answer)

        return self._witnesses.agree(self.hosts, confirms, until)

    def living_replicas(self, until: float) -> list[Replica]:
        """Return the replicas that answer a Sentinel. Raises `RedisError` if no Sentinel answers.

        If the Sentinels forbid the question, warn once and return none. To fail would stop all work for as long as the
        Sentinels remember a dead replica.
        """
        problems = []
        for host in self._witnesses.silent_last(self.hosts):
            try:
                reply = self.ask(host, "SENTINEL", "REPLICAS", self.service, until=answer_deadline(until))
                return living_replicas_in(reply)
            except RedisError as error:
                reraise_interruption(error)  # do not swallow what a signal handler has raised
                if is_unsupported(error):
                    self._warn_of_hidden_replicas()
                    return []
                problems.append(error)
        raise problems[0]

    def _warn_of_hidden_replicas(self) -> None:
        if not self._has_warned:
            self._has_warned = True
            logging.getLogger("konductor_core").warning("%s: %s", HIDDEN_REPLICAS, HIDDEN_REPLICAS_REMEDY)

    def know_no_replica(self, until: float) -> bool:
        """Return whether the Sentinels know no replica at all, not even a dead one, so that no failover can come."""
        if self._no_replica_at is not None and boottime() > self._no_replica_at + NO_REPLICA_MAX_AGE:
            self._no_replica_at = None
            with tolerate(RedisError):  # without an answer there may be a replica
                self._service_in(self.ask(self.hosts[0], *MASTERS, until=(boottime() + until) / 2))
        return self._no_replica_at is not None

    def ask(self, host: Address, *words: str, until: float = inf) -> Any:  # noqa: ANN401 - any reply
        """Return the reply of one Sentinel to a command. Raises `RedisError`, also after the moment `until`."""
        return ask_once(self._options, host, words, until)

    def listen(self, follow: Callable[[Address | None], None]) -> None:
        """Call the bound method `follow` with the master's address, whenever that may have changed.

        The calls end with `close`, or when the method's object is garbage-collected. `follow` gets None if the master
        was replaced, and no Sentinel names the new one. Where no thread can start, there are no such calls, and the
        client leaves a former master at its first refusal.
        """
        if not self._is_listening:
            self._is_listening, method = True, weakref.WeakMethod(follow)
            self.background.spawn(lambda: self._listen(method))

    def close(self) -> None:
        """End the subscription for good."""
        self._closed.set()
        self.background.cancel()
        if self._subscription:
            self._subscription.shut_down()

    def _listen(self, follow: weakref.WeakMethod[Callable[[Address | None], None]]) -> None:
        """Stay subscribed to one Sentinel, and change to the next after an error."""
        pause = FIRST_PAUSE
        while not self._closed.wait(pause) and follow():
            host = self.hosts[0]
            pause = PAUSE
            self._subscription = connection = Connection(self._options, host)
            poll_connection: Connection | None = None
            try:
                connection.open(inf)
                connection.exchange(("SUBSCRIBE", "+switch-master"))
                try:
                    connection.exchange(("SUBSCRIBE", "+promoted-slave"))
                except ResponseError:
                    poll_connection = Connection(self._options, host)
                    poll_connection.open(inf)
                self._report_master(follow)
                while not self._closed.is_set() and follow():
                    if self._wait_for_failover(host, connection, poll_connection):
                        self._report_master(follow)
            except RedisError:
                self.hosts = sorted(self.hosts, key=host.__eq__)  # ask this Sentinel last
                self._report_master(follow)
            finally:
                connection.close()
                if poll_connection:
                    poll_connection.close()

    def _wait_for_failover(self, host: Address, subscription: Connection, poll_connection: Connection | None) -> bool:
        """Wait a moment for a message. Return whether the Sentinel has a new master. Raises `RedisError`."""
        try:
            reply = subscription.read(POLL_INTERVAL if poll_connection else PING_AFTER)
        except redis.TimeoutError:
            reply = subscription.exchange(("PING",))
        if self._note_announcement(host, reply):
            return True
        return poll_connection is not None and self._note_promotion(poll_connection.exchange(MASTERS))

    def _report_master(self, follow: weakref.WeakMethod[Callable[[Address | None], None]]) -> None:
        """Ask for the master, and pass it to `follow`. Pass None if the last one was replaced and none is named."""
        if self._closed.is_set():
            return
        method = follow()
        if not method:  # its object was garbage-collected
            return
        try:
            method(self.master(is_patient=True))
        except RedisError:  # no master yet
            if self._last_master is None:
                method(None)
