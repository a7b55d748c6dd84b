"""Checks the Redis user's permissions, by trying each command that Konductor needs on a scratch key."""

from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Final

from redis.exceptions import NoPermissionError, RedisError
from redis.exceptions import TimeoutError as RedisTimeoutError

from koncli.doctor.findings import Finding, bad, doubtful, good
from koncli.doctor.probe import RefusedError
from konductor_core.drivers.failures import is_unsupported
from konductor_core.flows.protocol.steps import Call
from konductor_core.storage import acl, keys
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.library import NAME
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from koncli.doctor.probe import Probe
    from konductor_core.drivers.thread_runtime.connection import Connection

TRIED: Final = (
    *("unlink K", "set K 1 PX 60000", "incr K", "get K", "type K", "persist K", "pexpireat K 9999999999999"),
    *("pexpire K 60000", "pttl K"),
    *("unlink K", "hset K f 1", "hget K f", "hgetall K", "hincrby K f 1", "hlen K", "hmget K f", "hdel K f"),
    *("unlink K", "sadd K m", "srem K m", "unlink K", "xadd K * f v", "xrange K - + COUNT 1"),
    *("xrevrange K + - COUNT 1", "unlink K"),
    *("zadd K 1 m", "zcard K", "zcount K 0 1", "zrange K 0 0", "zrangebyscore K 0 1", "zrank K m", "zscore K m"),
    *("zremrangebyrank K 5 6", "zrem K m", "unlink K", "time", "rpush K doctor", "blpop K 1", "smembers INDEX"),
)
"""The commands of Konductor's Redis Functions except PUBLISH, and those that clients send directly. K stands for the
scratch key, and INDEX for the key that lists the namespace's objects."""
MESSAGE_TIMEOUT: Final = 2.0
"""Seconds after which a published message counts as lost."""


def rights(probe: Probe) -> Finding:
    """Try every command that Konductor needs."""
    placeholders = {"K": probe.key, "INDEX": keys.index(probe.namespace)}
    tried = [*TRIED, "wait 0 1"] if probe.settings.min_replicas else TRIED  # without a number, `replicas` tries WAIT
    commands = []
    for line in tried:
        name, *arguments = line.split()
        commands.append((name.upper(), *(placeholders.get(word, word) for word in arguments)))
    try:
        # If the scratch key cannot be deleted, the next commands would find it with the wrong type.
        refusals = probe.refusals(commands[:1])
        if not any(refusals):
            refusals += probe.refusals(commands[1:])
    finally:
        with suppress(RefusedError):
            probe.ask("UNLINK", probe.key)
    errors_by_command: dict[str, str] = {}
    for (name, *_), refused in zip(commands, refusals, strict=False):
        if refused and not refused.forbidden:
            return _refused(refused)
        if refused:
            errors_by_command[name.lower()] = str(refused)
    if errors_by_command:
        return _denied(probe, errors_by_command)
    return good(f"this user may do all that Konductor does in namespace {probe.namespace}")


def _denied(probe: Probe, errors_by_command: dict[str, str]) -> Finding:
    """Return the finding for forbidden commands: the keys are denied, or the commands are disabled or denied."""
    acl_patterns = " ".join(acl.keys_and_channels(probe.namespace))
    user = probe.url.username or "default"
    text = " ".join(errors_by_command.values())
    if "to access " in text or "can't access" in text:  # in all answers about keys
        message = f"user {user} may not read and write the keys of namespace {probe.namespace}"
        return bad(message, f"ACL SETUSER {user} {acl_patterns}, or use another namespace")
    missing = sorted(errors_by_command)
    if "unknown command" in text:
        return bad(f"the server does not know {', '.join(missing)}", "remove its rename-command from the configuration")
    return bad(
        f"user {user} may not run {', '.join(missing)}",
        f"ACL SETUSER {user} {' '.join(f'+{name}' for name in missing)}; docs/redis.md has all that a user needs",
    )


def _refused(refused: RefusedError) -> Finding:
    """Return the finding for an error that the server has answered."""
    remedy = refused.failure.hint or "see the server's log"
    return Finding("fail", refused.failure.message, remedy, refused.lacks_functions)


def channel(probe: Probe) -> Finding:
    """Subscribe to the channels of the namespace, and publish a message on one."""
    pool = probe.server().pool
    connection: Connection | None = None
    try:
        connection = pool.borrow_for_wait(inf)
        for name in (keys.nudge(probe.namespace), probe.channel):
            connection.exchange(("SUBSCRIBE", name))
        probe.ask("PUBLISH", probe.channel, "doctor")
        return _await_message(probe, connection)
    except (NoPermissionError, RefusedError) as error:
        if isinstance(error, RefusedError) and not error.forbidden:
            return _refused(error)
        user = probe.url.username or "default"
        _key_pattern, channel_pattern = acl.keys_and_channels(probe.namespace)
        return doubtful(
            f"user {user} may not publish and subscribe: waits at barriers poll every five seconds instead",
            f"ACL SETUSER {user} +publish +subscribe +unsubscribe {channel_pattern}",
        )
    except (RedisError, OSError) as error:
        if is_unsupported(error):
            return bad("the server does not know subscribe", "remove its rename-command from the configuration")
        raise probe.failure(error) from None
    finally:
        if connection is not None:
            pool.drop(connection)


def _await_message(probe: Probe, connection: Connection) -> Finding:
    """Check that the message just published arrives on the subscribed `connection`."""
    try:
        while connection.read(MESSAGE_TIMEOUT)[1] != probe.channel:
            pass
    except RedisTimeoutError:
        return bad("a published message did not arrive", "connect without a proxy, if there is one")
    return good("a published message has arrived")


def functions(probe: Probe) -> Finding:
    """Run two functions that only read. They are loaded if they are missing and this user may do that."""
    absent_name = "_doctor"  # not a valid name of an object
    semaphore = ObjectKeys(probe.namespace, Kind.SEMAPHORE, absent_name)
    barrier = ObjectKeys(probe.namespace, Kind.BARRIER, absent_name)
    try:
        probe.perform(Call(FUNCTIONS["permit_read"], semaphore.meta, (1, 1)))
        probe.perform(Call(FUNCTIONS["barrier_read"], barrier.meta, (1, 1)))
    except RefusedError as refused:
        return _refused(refused)
    return good(f"the library {NAME} is loaded: permit_read and barrier_read run")
