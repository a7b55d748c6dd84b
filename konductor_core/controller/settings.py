"""Settings of one replica of the controller."""

from __future__ import annotations

import re
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from konductor_core.controller.script_rights import ScriptRights
from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.api_kinds import GROUP_PATTERN, ApiKind
from konductor_core.values.durations import MINUTE, SECOND, to_ms

if TYPE_CHECKING:
    from konductor_core.settings.config import Settings as RedisSettings

__all__ = ["ControllerSettings", "Quota", "gate_kinds", "listen_address", "quota", "resync_ms"]

SHORTEST_RESYNC: Final = 10 * SECOND
DEFAULT_RESYNC: Final = 10 * MINUTE
DEFAULT_OBJECTS: Final = 5_000
DEFAULT_LISTEN: Final = ":8080"
DEFAULT_SCRIPT_RIGHTS: Final = ScriptRights()
GATE_KIND_PATTERN: Final = rf"^[a-z][-a-z0-9]*(\.{GROUP_PATTERN})?$"
_AMOUNT: Final = re.compile(r"(\d{1,15})(%|[kmg]b?)?", re.ASCII)
_UNITS: Final = {None: 1, "k": 10**3, "m": 10**6, "g": 10**9, "kb": 2**10, "mb": 2**20, "gb": 2**30}
"""The units of Redis' configuration."""


class Quota(NamedTuple):
    """The most that one namespace may have of something: an amount, or a percentage of what a server has."""

    amount: int = 0
    percent: int = 0

    def of(self, limit: int) -> float:
        """Return the quota as an amount, infinite if there is none."""
        return self.amount or self.percent * limit / 100 or inf


DEFAULT_QUOTA: Final = Quota(percent=25)


@dataclass(frozen=True, slots=True, kw_only=True)
class ControllerSettings:
    """Checked settings.

    `redis` has the connection to Redis and the controller's own namespace. `instance` is the name of this replica.
    `kubeconfig` and `context` are empty in a cluster. `metrics_objects` is the number of objects of each kind with
    metrics of their own. If `tenancy` is isolated, each namespace has a Redis user; if it is shared, all namespaces use
    the controller's. `redis_policy` is the name of the NetworkPolicy that `RedisPolicy` writes, or empty. `redis_tls`
    tells whose certificate the bundled Redis has: see `RedisTls`. `redis_maxmemory` is the memory in bytes of a Redis
    that only Konductor uses, or 0. See `QuotaEnforcer` and `ObjectLimit` for the quotas.
    """

    redis: RedisSettings
    instance: str
    host: str
    port: int
    resync_ms: int = DEFAULT_RESYNC
    workers: int = 8
    tenancy: Literal["isolated", "shared"] = "isolated"
    script_rights: ScriptRights = DEFAULT_SCRIPT_RIGHTS
    metrics_objects: int = 1_000
    redis_policy: str = ""
    redis_tls: Literal["none", "given", "own"] = "none"
    redis_maxmemory: int = 0
    memory_quota: Quota = DEFAULT_QUOTA
    connection_quota: Quota = DEFAULT_QUOTA
    object_quota: int = DEFAULT_OBJECTS
    gate_kinds: frozenset[ApiKind] = frozenset()
    kubeconfig: str = ""
    context: str = ""


def listen_address(text: str) -> tuple[str, int]:
    """Return host and port of `host:port`, `[::1]:port` or `:port`. Raises `InvalidInput`.

    With an empty host, asyncio listens on all addresses of each family that the machine has.
    """
    host, colon, port = text.rpartition(":")
    if not colon or not port.isascii() or not port.isdigit() or int(port) > 65_535:
        raise InvalidInput(
            f"listen address {quoted(text)} is not valid: write host:port, or {DEFAULT_LISTEN} for all hosts"
        )
    return host.removeprefix("[").removesuffix("]"), int(port)


def gate_kinds(text: str) -> frozenset[ApiKind]:
    """Return the further kinds that gates may read, from `PLURAL.GROUP` with commas. Raises `InvalidInput`."""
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
    """Return the interval of complete checks in ms. Raises `InvalidInput`."""
    ms = to_ms(text, what="resync")
    if ms < SHORTEST_RESYNC:
        raise InvalidInput(f"resync {quoted(text)} is too often: use at least 10s")
    return ms


def quota(text: str) -> Quota:
    """Return a quota such as `25%`, `128mb` or `2500`; 0 is none. Raises `InvalidInput`."""
    found = _AMOUNT.fullmatch(text.lower())
    if found is None or (found[2] == "%" and int(found[1]) > 100):
        raise InvalidInput(f"{quoted(text)} is no quota: write a percentage such as 25%, or an amount such as 128mb")
    return Quota(percent=int(found[1])) if found[2] == "%" else Quota(int(found[1]) * _UNITS[found[2]])
