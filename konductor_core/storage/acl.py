"""The ACL rules for the controller's Redis user, and for a *tenant*: a user that is limited to one namespace.

The functions return arguments of ACL SETUSER:

    redis.execute_command("ACL", "SETUSER", "team-a", "on", ">password", *tenant("team-a"))

Redis checks the keys and channels that a function touches against the user who calls it, so a tenant reaches nothing
beyond its own namespace, with any arguments. A tenant can neither send scripts nor load functions, because code that
never ends would stop the server for all. Nor has it a command that shows keys, users, connections or settings of
others.
"""

from typing import Final

from konductor_core.storage import keys

__all__ = [
    "BUNDLED_COMMANDS",
    "CLIENT_COMMANDS",
    "COMMANDS",
    "CONTROLLER_COMMANDS",
    "FUNCTION_COMMANDS",
    "READ_INSTALLATION",
    "controller",
    "keys_and_channels",
    "tenant",
]

CLIENT_COMMANDS: Final = (
    "blpop",  # a waiter blocks
    "client|setname",  # the URL's client_name
    "cluster|slots",
    "fcall",
    "persist",  # a write, which a replica refuses
    "ping",  # the URL's health_check_interval
    "role",  # whether the server has a replica to wait for
    "select",  # the URL's database
    "smembers",  # the list of all objects
    "subscribe",
    "unsubscribe",
    "wait",  # for replicas
    "xrange",
    "xrevrange",
)
"""Commands that the library's clients send."""

FUNCTION_COMMANDS: Final = (
    *("get", "persist", "pexpire", "pexpireat", "pttl", "set", "time", "type", "unlink"),
    *("hdel", "hget", "hgetall", "hincrby", "hlen", "hmget", "hset"),
    *("incr", "publish", "rpush", "sadd", "srem", "xadd", "xrange"),
    *("zadd", "zcard", "zcount", "zrange", "zrangebyscore", "zrank", "zrem", "zremrangebyrank"),
    "zscore",
)
"""Commands that the Redis Functions call; a test compares them with `lua/`."""

CONTROLLER_COMMANDS: Final = (
    *("acl|deluser", "acl|getuser", "acl|list", "acl|save", "acl|setuser", "acl|users"),  # a user for each namespace
    *("client|kill", "client|list", "eval", "info", "memory|usage", "scan"),  # the quotas of namespaces
    "exists",  # the marker that shows whether Redis has lost its data
    *("function|delete", "function|list", "function|load", "script|flush"),
    *("psubscribe", "punsubscribe"),  # the nudges of all namespaces
    "scard",  # to see if a namespace has too many objects to list
)
"""Further commands of the controller."""

BUNDLED_COMMANDS: Final = ("config|get", "config|set")
"""Further commands of the controller in the chart's Redis: for its certificate, its plain port and its reserve."""

COMMANDS: Final = ("-@all", *(f"+{name}" for name in sorted({*CLIENT_COMMANDS, *FUNCTION_COMMANDS})))
"""The commands of a tenant, as arguments of ACL SETUSER."""

READ_INSTALLATION: Final = f"%R~{keys.INSTALLATION}"
"""The rule that lets `koncli doctor` and `explain` see which installation Redis belongs to."""


def keys_and_channels(namespace: str) -> tuple[str, str]:
    """Return the arguments of ACL SETUSER that give a user access to one more namespace."""
    everything = keys.everything(namespace)
    return f"~{everything}", f"&{everything}"


def tenant(namespace: str) -> tuple[str, ...]:
    """Return the arguments of ACL SETUSER that limit a user to one namespace."""
    return ("resetkeys", "resetchannels", "clearselectors", *COMMANDS, *keys_and_channels(namespace))


def controller(*, bundled: bool = False) -> tuple[str, ...]:
    """Return the arguments of ACL SETUSER for the controller: all namespaces, and the right to create users.

    `bundled` is for the Redis of the Helm chart, which the controller also configures.
    """
    further_commands = [f"+{name}" for name in CONTROLLER_COMMANDS]
    if bundled:
        further_commands += [f"+{name}" for name in BUNDLED_COMMANDS]
    # Redis allows PSUBSCRIBE only if a rule has exactly that pattern, so `&konductor:*` does not cover the nudges.
    patterns = ("~konductor:*", "&konductor:*", f"&{keys.ALL_NUDGES}")
    return ("resetkeys", "resetchannels", "clearselectors", *COMMANDS, *further_commands, *patterns)
