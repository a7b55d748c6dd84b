"""Suspends the Redis users of namespaces that take too much of a server, and enables them again.

`quotas.py` decides who takes too much. A suspended namespace also loses its network access to the bundled Redis.
"""

import asyncio
import logging
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.errors import Unavailable
from konductor_core.kube_client import ApiError
from konductor_core.pods.annotations import CONNECTION_SECRET, QUOTA_LABEL
from konductor_core.values.durations import DAY, SECOND, to_text
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from konductor_core.controller.datastore.redis_users import RedisUserManager
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.observability.monitoring import Metrics
    from konductor_core.controller.tenants.network import RedisPolicy
    from konductor_core.controller.watches.cluster_cache import ClusterCache

__all__ = ["UserSuspender"]

log = logging.getLogger(__name__)

FIRST_SUSPENSION: Final = 60.0
"""Seconds for which a user stays disabled at least, the first time."""
LONGEST_SUSPENSION: Final = 3600.0
"""The limit in seconds. Each suspension is twice as long as the last, unless that one has ended over a day ago."""


class _Suspension(NamedTuple):
    """The minimum time for which a user is disabled."""

    seconds: float
    until: float
    """Its end, by the event loop's clock."""


class UserSuspender:
    """Disables and enables Redis users. The label `konductor.io/redis-quota=none` exempts a namespace.

    `namespace in suspender` is true while the namespace's user is disabled. Methods raise `NoRights` and `Unavailable`.
    """

    def __init__(
        self,
        cache: ClusterCache,
        users: RedisUserManager,
        policy: RedisPolicy,
        *,
        recorder: EventRecorder,
        metrics: Metrics,
    ) -> None:
        self._cache = cache
        self._users = users
        self._policy = policy
        self._recorder = recorder
        self._metrics = metrics
        self._disabled: set[str] = set()
        self._unconfirmed: set[str] = set()
        """Those of `_disabled` for which Redis has not answered, so that their users may still be enabled."""
        self._suspensions: dict[str, _Suspension] = {}
        """The latest suspension of each namespace, even if it has ended."""
        self.event_handlers: list[Callable[[], None]] = []
        """Each is called when a user has been disabled or enabled."""

    def __contains__(self, namespace: str) -> bool:
        return namespace in self._disabled

    def __bool__(self) -> bool:
        """Return whether any user is disabled."""
        return bool(self._disabled)

    async def load(self) -> None:
        """Read from Redis which users are disabled. Another replica may have disabled them."""
        self._disabled.clear()
        for namespace in await self._users.disabled():
            self._note(namespace)
        await self._refuse()

    def due(self) -> Iterator[str]:
        """Yield the disabled namespaces whose user may be enabled, provided that they use less now."""
        now = asyncio.get_running_loop().time()
        for namespace in tuple(self._disabled):
            needs_no_quota = self.is_exempt(namespace) or self._cache.is_terminating(namespace)
            if needs_no_quota or now >= self._suspensions[namespace].until:
                yield namespace

    async def disable(self, namespace: str, excess: str, remedy: str, *, user: str = "") -> None:
        """Disable a namespace's user, close its connections, and write an Event with the `excess` and the `remedy`.

        `user` is the Redis user that has caused the excess, if that is known. Nothing happens if it is not the
        namespace's own, because an administrator's user may have a similar name.
        """
        is_confirmed = namespace in self._disabled and namespace not in self._unconfirmed
        if is_confirmed or self.is_exempt(namespace):
            return
        own_user = await self._users.name_of(namespace)
        if not own_user or user not in {"", own_user}:
            return
        try:
            await self._users.disable(namespace)
            self._unconfirmed.discard(namespace)
        except Unavailable as error:
            # Only the reply may be lost. Without a suspension, nothing would ever enable the user again.
            log.debug("%s: Redis has not confirmed that its user is disabled: %s", namespace, error)
            self._unconfirmed.add(namespace)
        if namespace in self._disabled:
            return  # this was a repetition, and the suspension has begun already
        seconds = self._note(namespace)
        await self._refuse()
        message = (
            f"Redis is nearly full, and this namespace has {excess}. Its pods cannot use Redis for at least "
            f"{to_text(int(seconds * SECOND))}. {remedy}"
        )
        await self._recorder.emit(ObjectRef("Secret", namespace, CONNECTION_SECRET), "", "OverQuota", message)

    async def enable(self, namespace: str) -> None:
        """Let a namespace's user log in again."""
        if not self._cache.is_terminating(namespace):
            await self._users.enable(namespace)
            log.info("%s: its pods may use Redis again", namespace)
        self._disabled.discard(namespace)
        self._unconfirmed.discard(namespace)
        self._metrics.disabled.remove(namespace)
        await self._refuse()

    def wait_longer(self, namespace: str) -> None:
        """Keep a user disabled for another minute, because its namespace still takes too much."""
        self._suspensions[namespace] = self._suspensions[namespace]._replace(until=_now() + FIRST_SUSPENSION)

    def is_exempt(self, namespace: str) -> bool:
        """Return whether the operator has exempted a namespace from quotas."""
        cached = self._cache.namespaces.items.get(namespace)
        return cached is not None and cached.labels.get(QUOTA_LABEL) == "none"

    def _note(self, namespace: str) -> float:
        """Begin a suspension of a disabled user, and return its seconds."""
        last = self._suspensions.get(namespace)
        seconds = FIRST_SUSPENSION
        if last is not None and _now() < last.until + DAY / SECOND:
            seconds = min(LONGEST_SUSPENSION, 2 * last.seconds)
        self._suspensions[namespace] = _Suspension(seconds, _now() + seconds)
        self._disabled.add(namespace)
        self._metrics.disabled.labels(namespace).set(1)
        return seconds

    async def _refuse(self) -> None:
        """Announce a change of the disabled users, and close the network to their namespaces.

        To disable a user is not enough, because connections that cannot log in take up the server's connections too.
        """
        for handler in self.event_handlers:
            handler()
        try:
            await self._policy.refuse(self._disabled)
        except ApiError as error:
            log.warning("cannot close the network of Redis to %s: %s", ", ".join(sorted(self._disabled)), error)


def _now() -> float:
    return asyncio.get_running_loop().time()
