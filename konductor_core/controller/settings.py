"""The settings of one replica of the controller, and the parsers of its command-line options."""

import re
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.api_kinds import GROUP_PATTERN, ApiKind
from konductor_core.values.durations import MINUTE, SECOND, to_ms

if TYPE_CHECKING:
    from konductor_core.settings.config import Settings as RedisSettings

__all__ = ["ControllerSettings", "Quota", "gate_kinds", "listen_address", "quota", "resync_ms"]

MIN_RESYNC_MS: Final = 10 * SECOND
DEFAULT_RESYNC_MS: Final = 10 * MINUTE
DEFAULT_OBJECTS: Final = 5_000
"""The default number of objects that one namespace may have."""
DEFAULT_LISTEN: Final = ":8080"
GATE_KIND_PATTERN: Final = rf"^[a-z][-a-z0-9]*(\.{GROUP_PATTERN})?$"
_QUOTA_PATTERN: Final = re.compile(r"(\d{1,15})(%|[kmg]b?)?", re.ASCII)
_UNITS: Final = {None: 1, "k": 10**3, "m": 10**6, "g": 10**9, "kb": 2**10, "mb": 2**20, "gb": 2**30}
"""The units of Redis' configuration."""


class Quota(NamedTuple):
    """The most memory or connections that one namespace may use: an amount, or a percentage of a server's limit."""

    amount: int = 0
    percent: int = 0

    def of(self, limit: int) -> float:
        """Return the quota as an amount, on a server with this `limit`. Infinite if there is no quota."""
        return self.amount or self.percent * limit / 100 or inf


DEFAULT_QUOTA: Final = Quota(percent=25)


@dataclass(frozen=True, slots=True, kw_only=True)
class ControllerSettings:
    """The validated options of `konductor-controller`."""

    redis: RedisSettings
    """The connection to Redis, and the controller's own namespace."""
    instance: str
    """The name of this replica."""
    host: str
    """The address on which the HTTP server listens. Empty for all addresses."""
    port: int
    resync_ms: int = DEFAULT_RESYNC_MS
    """The interval of the sweeps, which reconcile all objects."""
    workers: int = 8
    """How many objects are reconciled at once."""
    tenancy: Literal["isolated", "shared"] = "isolated"
    """With `isolated`, each namespace has its own Redis user. With `shared`, all use the controller's."""
    metrics_objects: int = 1_000
    """How many objects of each kind have metrics of their own."""
    redis_policy: str = ""
    """The name of the NetworkPolicy that `RedisPolicy` writes, or empty for none."""
    redis_tls: Literal["none", "given", "own"] = "none"
    """Who renews the certificate of the chart's Redis: the controller (`own`) or others (`given`). See `RedisTls`."""
    redis_maxmemory: int = 0
    """The memory limit in bytes of a Redis that only Konductor uses. 0 if Redis has other users too."""
    memory_quota: Quota = DEFAULT_QUOTA
    """How much of Redis' memory one namespace may use. See `QuotaEnforcer`."""
    connection_quota: Quota = DEFAULT_QUOTA
    """How many connections to Redis one namespace may have. See `QuotaEnforcer`."""
    object_quota: int = DEFAULT_OBJECTS
    """How many objects one namespace may have. See `ObjectLimit`."""
    gate_kinds: frozenset[ApiKind] = frozenset()
    """The API kinds, beyond the built-in ones, that the conditions of gates may name."""
    kubeconfig: str = ""
    """Empty in a cluster, as is `context`."""
    context: str = ""


def listen_address(text: str) -> tuple[str, int]:
    """Return host and port of `host:port`, `[::1]:port` or `:port`. Raises `InvalidInput`.

    With an empty host, asyncio listens on all addresses of each family that the machine has.
    """
    host, colon, port = text.rpartition(":")
    is_number = port.isascii() and port.isdigit()
    if not colon or not is_number or int(port) > 65_535:
        raise InvalidInput(
            f"listen address {quoted(text)} is not valid: write host:port, or {DEFAULT_LISTEN} for all hosts"
        )
    return host.removeprefix("[").removesuffix("]"), int(port)


def gate_kinds(text: str) -> frozenset[ApiKind]:
    """Parse `--gate-kinds`: API kinds as `PLURAL.GROUP`, separated by commas or spaces. Raises `InvalidInput`."""
    kinds = set()
    for entry in text.replace(",", " ").split():
        if not re.fullmatch(GATE_KIND_PATTERN, entry):
            raise InvalidInput(f"gate kind {quoted(entry)} is not valid: write it like certificates.cert-manager.io")
        kind = ApiKind.parse(entry)
        if kind.is_secret:
            raise InvalidInput(f"gates may never read Secrets: take {entry} out of the gate kinds")
        kinds.add(kind)
    return frozenset(kinds)


def resync_ms(text: str) -> int:
    """Parse `--resync`, the interval of the sweeps, into milliseconds. Raises `InvalidInput`."""
    ms = to_ms(text, what="resync")
    if ms < MIN_RESYNC_MS:
        raise InvalidInput(f"resync {quoted(text)} is too often: use at least 10s")
    return ms


def quota(text: str) -> Quota:
    """Parse a quota such as `25%`, `128mb` or `2500`. `0` means no quota. Raises `InvalidInput`."""
    match = _QUOTA_PATTERN.fullmatch(text.lower())
    if match is not None:
        number, unit = int(match[1]), match[2]
        if unit != "%":
            return Quota(amount=number * _UNITS[unit])
        if number <= 100:
            return Quota(percent=number)
    raise InvalidInput(f"{quoted(text)} is no quota: write a percentage such as 25%, or an amount such as 128mb")
