"""The methods that handles of all kinds have."""

from __future__ import annotations

from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, ClassVar, Final

from konductor_core import flows, models
from konductor_core.errors import InvalidInput, KeyNeeded, Unavailable
from konductor_core.flows.protocol.waiting import MIN_CALL_TIMEOUT
from konductor_core.handles import lock_compat_hints
from konductor_core.values.identity import ObjectRef
from konductor_core.values.names import check_count

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from konductor_core.drivers._async.driver import AsyncDriver
    from konductor_core.flows.protocol.objects import Defined
    from konductor_core.flows.protocol.steps import Flow, Notify
    from konductor_core.flows.reading.snapshots import KeysStatus
    from konductor_core.handles.caller import Caller
    from konductor_core.models import Event, Spec
    from konductor_core.storage.keys import ObjectKeys
    from konductor_core.values.identity import Kind

__all__ = ["AsyncHandle"]


KEYS_MAX: Final = 1_000
"""The most keys of a keyed object that `keys` returns, and the most waiters that it lists for each."""


class AsyncHandle:
    """One object, or one key of a keyed object. It need not exist.

    Every method raises `Unavailable` if Redis cannot be reached, and `KeyNeeded` for a keyed object without a key.
    """

    kind: ClassVar[Kind]

    def __init__(self, driver: AsyncDriver, caller: Caller, keys: ObjectKeys) -> None:
        self._driver = driver
        self._caller = caller
        self._keys = keys
        self._found: ObjectKeys | None = None
        """The Redis keys to use, once Redis has said whether the object is keyed.

        Only for a client with a run: if the object is keyed and no key was named, that run is the key.
        """

    def __repr__(self) -> str:
        keys = self._keys
        holder = self._caller.holder_of(self._found or self._keys)
        return f"<{type(self).__name__} {keys.id} in namespace {keys.namespace}, holder {holder}>"

    if not TYPE_CHECKING:  # a type checker would accept any attribute, and the block

        def __getattr__(self, name: str) -> object:
            raise lock_compat_hints.no_attribute(self, name, lock_compat_hints.OF_HANDLES[type(self).kind])

        async def __aenter__(self) -> None:
            raise lock_compat_hints.no_block(self.kind)

        async def __aexit__(self, *_: object) -> None:
            """Python looks for this method before it enters a block."""

    @property
    def name(self) -> str:
        """The object's name."""
        return self._keys.name

    async def resolve(self) -> ObjectRef:
        """Return the object, with the client's run as its key if it is keyed and no key was named."""
        keys = self._keys
        with suppress(Unavailable):
            keys = await self._find()
        return ObjectRef(keys.kind, keys.namespace, keys.name, keys.key)

    async def keys(self, limit: int = 100, *, waiters: int = 0) -> KeysStatus:
        """Return up to `limit` keys of a keyed object with their states: those in use, and those used last.

        `waiters` is the most waiters to list for each key.
        """
        busiest_count = check_count(limit, "limit", 1, KEYS_MAX) // 2
        check_count(waiters, "waiters", 0, KEYS_MAX)
        flow = flows.snapshots.read_keys(
            self._keys.parent,
            busiest_count,
            limit - busiest_count,
            waiters=waiters,
            pages_at_once=flows.snapshots.PAGES_AT_ONCE,
        )
        return await self._driver.run(flow)

    async def _find(self, seconds: float = inf) -> ObjectKeys:
        """Return the Redis keys to use. If they depend on whether the object is keyed, ask Redis within `seconds`."""
        if self._found is None and self._keys.run:
            self._found = await self._driver.run(flows.objects.find(self._keys, seconds))
        return self._found or self._keys

    async def _use[T](self, call: Callable[[ObjectKeys], Awaitable[T]], wait_ms: int | None = 0) -> T:
        """Return `call(keys)` with this object's Redis keys, or those of the client's run if the object is keyed.

        `wait_ms` is how long `call` may wait, None for no limit. Unless it is 0, an outage during the lookup raises
        nothing: `call` begins with the plain keys, and is repeated if the object turns out to be keyed.
        """
        seconds = inf if wait_ms == 0 else MIN_CALL_TIMEOUT
        while True:
            try:
                keys = await self._find(seconds)
            except Unavailable:
                if wait_ms == 0:
                    raise
                keys, seconds = self._keys, inf
            try:
                return await call(keys)
            except KeyNeeded:
                if not keys.run:
                    raise
                # The keyed object was created, or Redis has come back, since the lookup. Look up the keys again.

    async def _run[T](
        self, flow: Callable[[ObjectKeys], Flow[T]], on_progress: Notify | None = None, wait_ms: int | None = 0
    ) -> T:
        """Run the flow that `flow` makes of the object's Redis keys. See `_use` for `wait_ms`."""
        return await self._use(lambda keys: self._driver.run(flow(keys), notify=on_progress), wait_ms)

    def _spec(self, spec: Spec | Mapping[str, object]) -> Spec:
        """Return a spec of this kind, which may be given as in a manifest. Raises `InvalidInput`."""
        spec_class = models.SPECS[self.kind]
        if isinstance(spec, models.Spec) and not isinstance(spec, spec_class):
            raise InvalidInput(f"{self._keys.id} takes a {spec_class.__name__}, not a {type(spec).__name__}")
        return spec if isinstance(spec, spec_class) else spec_class.from_dict(spec)

    async def _define(self, spec: Spec | Mapping[str, object], labels: Mapping[str, str] | None, owner: str) -> Defined:
        return await self._driver.run(flows.objects.define(self._keys, self._spec(spec), labels, owner))

    async def reset(self) -> str:
        """Start a new epoch, in which nothing is held or has arrived, and return it. Raises `NotFound`."""
        return await self._run(lambda keys: flows.objects.reset(keys, self._caller.signature(self._keys.namespace)))

    async def delete(self, owner: str = "cli") -> bool:
        """Delete the object; return False if it did not exist. Raises `Owned` if a custom resource owns it."""
        return await self._run(lambda keys: flows.objects.delete(keys, owner))

    async def events(self, limit: int = 100, since_id: str | None = None) -> list[Event]:
        """Return the newest `limit` events, oldest first, or the first `limit` after the event `since_id`."""
        check_count(limit, "limit", 1)
        return await self._run(lambda keys: flows.objects.events(keys, limit, since_id))
