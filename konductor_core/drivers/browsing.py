"""Follows the changes of a whole namespace, and scans the keys of all namespaces. For threads only."""

from typing import TYPE_CHECKING, Final

from redis.exceptions import RedisError

from konductor_core.drivers._sync.waits import Session
from konductor_core.drivers.failures import is_unsupported
from konductor_core.drivers.retries import RetryBudget
from konductor_core.drivers.thread_runtime.runtime import sleep
from konductor_core.flows.protocol.steps import RESUBSCRIBED, Command, Listen
from konductor_core.values.clock import boottime
from konductor_core.values.identity import Kind
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Generator

    from konductor_core.drivers._sync.driver import Driver

__all__ = ["nudges", "scan"]

KINDS: Final = {kind.key: kind for kind in Kind}
KEYS_PER_SCAN: Final = 1_000
"""The COUNT of one SCAN, which then takes the server less than a millisecond."""


def nudges(driver: Driver, channel: str, interval: float) -> Generator[tuple[Kind, str] | None]:
    """Yield the kind and name of each changed object, as published on a namespace's `nudge` channel.

    Yield None after each new subscription, when changes may have been missed, and after `interval` quiet seconds.
    """
    session = Session(driver.servers, driver.call_timeout, call=driver.call)
    retry_budget = RetryBudget(driver.retries)
    quiet_at = boottime() + interval
    try:
        while True:
            try:
                message = session.perform(Listen(channel, max(0.0, quiet_at - boottime())))
            except RedisError as error:
                reraise_interruption(error)  # do not swallow what a signal handler has raised
                sleep(retry_budget.pause(error, driver.failure(error)))
                continue
            if message is None and boottime() < quiet_at:
                continue
            if message is None or message == RESUBSCRIBED:
                retry_budget = RetryBudget(driver.retries)
                yield None
            else:
                kind_key, _, name = message.partition("/")
                if kind := KINDS.get(kind_key):  # else it is `pod/<uid>` for the controller, or a user wrote it
                    yield kind, name
            quiet_at = boottime() + interval
    finally:
        session.close()


def scan(driver: Driver, pattern: str) -> set[str] | None:
    """Return the matching keys of all masters, or None if SCAN is not allowed. Raises `Unavailable`."""
    keys: set[str] = set()
    try:
        for server in driver.servers.masters():
            cursor = ""
            while cursor != "0":
                step = Command(("SCAN", cursor or "0", "MATCH", pattern, "COUNT", KEYS_PER_SCAN))
                cursor, names = server.perform(step).reply
                keys.update(names)
    except RedisError as error:
        if is_unsupported(error):
            return None
        raise driver.failure(error) from None
    return keys
