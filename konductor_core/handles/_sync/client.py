# Made from konductor_core/handles/_async/client.py by `make generate`: edit that file.
"""The client: makes the handles of a namespace's objects, and acquires several of them together."""

from __future__ import annotations

# Only a user's own redis-py client needs this module, which loads asyncio. Python 3.15 imports it at first use.
__lazy_modules__ = ["konductor_core.drivers.clients"]

from copy import copy
from typing import TYPE_CHECKING, Any, Never, Self

from konductor_core import flows
from konductor_core.drivers._sync.driver import Driver
from konductor_core.drivers.clients import THREADS, describe
from konductor_core.errors import InvalidInput
from konductor_core.handles import _sync as handles
from konductor_core.handles import lock_compat_hints
from konductor_core.handles.caller import Caller
from konductor_core.handles.key_arguments import key_text
from konductor_core.handles.lease import check_callback
from konductor_core.handles.shares import shares_of
from konductor_core.settings.config import CONNECTION_SETTINGS, Settings
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.amounts import amount_of, leased_object
from konductor_core.values.durations import timeout_ms, to_ms
from konductor_core.values.names import check_name, check_namespace, check_str

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from uuid import UUID

    from konductor_core.drivers.clients import RedisClient
    from konductor_core.drivers.credentials import CredentialProvider
    from konductor_core.explain.live.explanation import Explanation
    from konductor_core.explain.live.overview import Overview
    from konductor_core.flows.acquisition.permits import LeaseState
    from konductor_core.flows.protocol.steps import Notify
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
    from konductor_core.handles._sync.base import Handle
    from konductor_core.handles._sync.latches import Barrier, Gate, WaitGroup
    from konductor_core.handles._sync.leases import Leases
    from konductor_core.handles._sync.locks import Mutex, NamedLease, RWMutex
    from konductor_core.handles._sync.once import Once
    from konductor_core.handles._sync.permits import PermitHandle, Semaphore
    from konductor_core.handles.lease import Lease
    from konductor_core.values.durations import Duration
    from konductor_core.values.identity import Kind

__all__ = ["Konductor"]


class Konductor:
    """Access to the objects of one namespace. Threads and event loops may share it.

    It connects when it is first used. Close it, or use it as a context manager. In place of a `url` it takes a client
    of redis-py, valkey-py or fakeredis, and opens connections like that client's; it never uses or closes the client.

    An argument that is not given comes from `KONDUCTOR_*` variables, then from the config file, then from the pod.
    Without a `holder`, each lease gets a holder of its own. `run` is the key of keyed objects that open (barriers, wait
    groups, gates and onces), where none is named. `credential_provider` is one as redis-py has them:
    each new connection asks it for user name and password. `call_timeout` limits each call to Redis, with its
    retries. With `holder_takeover`, a release ends a lease also for other processes that have acquired it under the
    same holder; with False, it leaves the lease to them without a warning. Raises `InvalidInput`.
    """

    def __init__(
        self,
        url: str | RedisClient | None = None,
        *,
        namespace: str | None = None,
        holder: str | None = None,
        run: str | int | UUID | None = None,
        settings: Settings | None = None,
        credential_provider: CredentialProvider | None = None,
        call_timeout: Duration | None = None,
        holder_takeover: bool | None = None,
    ) -> None:
        client = None if url is None or isinstance(url, str) else describe(url, THREADS)
        if namespace is not None:
            check_namespace(namespace)  # before `Settings.load`, whose error would name an option of koncli
        if settings is None:
            flags = {"redis_url": client.url if client else url, "namespace": namespace}
            settings = Settings.load(flags, ignore=CONNECTION_SETTINGS if client else ())
        if client:
            # Only the user's client says how to connect, so clear the connection's settings.
            connection_fields: Any = {name: None for name in Settings._fields if name.startswith(CONNECTION_SETTINGS)}
            connection_fields |= {"redis_url": client.url, "redis_username": client.arguments.get("username")}
            settings = settings._replace(**connection_fields, url_from="the client")
        if call_timeout is not None:
            call_timeout_ms = to_ms(call_timeout, what="call timeout")
            if not call_timeout_ms:
                raise InvalidInput("a call timeout of 0 allows no call: give it at least 1ms")
            settings = settings._replace(call_timeout_ms=call_timeout_ms)
        if namespace is not None:
            settings = settings._replace(namespace=namespace)
        if run is not None:
            settings = settings._replace(run=key_text(run, "run"))
        if holder_takeover is not None:
            settings = settings._replace(holder_takeover=holder_takeover)
        self.settings = settings
        self.driver = Driver(self.settings, credential_provider, client)
        self._caller = Caller.of(self.settings, holder)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} for namespace {self.namespace} at {self.settings.redis.display}>"

    if not TYPE_CHECKING:  # a type checker would accept any attribute

        def __getattr__(self, name: str) -> object:
            raise lock_compat_hints.no_attribute(self, name, lock_compat_hints.OF_CLIENTS)

    @property
    def namespace(self) -> str:
        """The namespace of the objects."""
        return self.settings.namespace

    def in_namespace(self, namespace: str) -> Self:
        """Return a client for another namespace, such as a shared one. Both use the same connections."""
        other = copy(self)
        other.settings = self.settings._replace(namespace=check_namespace(namespace))
        return other

    def as_pod(self, **terms: Any) -> Self:  # noqa: ANN401 - fields of `Caller`
        """Return a client that acts for this pod or host: all such clients there count as one member of a lease.

        This is for Konductor's own programs, which hold a lease from one process to the next. `terms` replace fields of
        `Caller`.
        """
        other = copy(self)
        other._caller = self._caller._replace(client="", sharing=None)._replace(**terms)  # noqa: SLF001 - our own
        return other

    def _handle[H: Handle](self, handle: type[H], name: str, key: str | int | UUID | None) -> H:
        return handle(self.driver, self._caller, self._keys(handle.kind, check_name(name), key))

    def _keys(self, kind: Kind, name: str, key: str | int | UUID | None) -> ObjectKeys:
        """Return an object's Redis keys. Without a `key`, kinds that open get the client's run, if they are keyed."""
        if key is not None:
            return ObjectKeys(self.namespace, kind, name, key_text(key, "key"))
        run = self.settings.run if kind.opens else None
        return ObjectKeys(self.namespace, kind, name, run=run or "")

    def semaphore(self, name: str, *, key: str | int | UUID | None = None) -> Semaphore:
        """Return the handle of a semaphore, or of one `key` of a keyed one. It need not exist."""
        return self._handle(handles.permits.Semaphore, name, key)

    def lease(self, name: str, *, key: str | int | UUID | None = None) -> NamedLease:
        """Return the handle of a lease object, or of one `key` of a keyed one. It need not exist."""
        return self._handle(handles.locks.NamedLease, name, key)

    def mutex(self, name: str, *, key: str | int | UUID | None = None, **unknown: Never) -> Mutex:
        """Return the handle of a mutex, or of one `key` of a keyed one. It need not exist."""
        if unknown:
            raise lock_compat_hints.no_keyword(unknown)
        return self._handle(handles.locks.Mutex, name, key)

    def rwmutex(self, name: str, *, key: str | int | UUID | None = None) -> RWMutex:
        """Return the handle of an RWMutex, or of one `key` of a keyed one. It need not exist."""
        return self._handle(handles.locks.RWMutex, name, key)

    def barrier(self, name: str, *, key: str | int | UUID | None = None) -> Barrier:
        """Return the handle of a barrier, or of one `key` of a keyed one. It need not exist."""
        return self._handle(handles.latches.Barrier, name, key)

    def once(self, name: str, *, key: str | int | UUID | None = None) -> Once:
        """Return the handle of a Once, or of one `key` of a keyed one. It need not exist."""
        return self._handle(handles.once.Once, name, key)

    def gate(self, name: str, *, key: str | int | UUID | None = None) -> Gate:
        """Return the handle of a gate, or of one `key` of a keyed one. It need not exist."""
        return self._handle(handles.latches.Gate, name, key)

    def waitgroup(self, name: str, *, key: str | int | UUID | None = None) -> WaitGroup:
        """Return the handle of a wait group, or of one `key` of a keyed one. It need not exist."""
        return self._handle(handles.latches.WaitGroup, name, key)

    def permits(self, ref: str) -> PermitHandle:
        """Return the handle of an object that grants permits, named like `mutex/x` or `mutex/x/key`.

        Raises `InvalidInput`.
        """
        kind, name, key = leased_object(ref)
        handle: PermitHandle = getattr(self, kind.key)(name, key=key or None)
        return handle

    def acquire_all(
        self,
        amounts: Mapping[str, int | str],
        ttl: Duration | None = None,
        timeout: Duration | None = None,
        priority: int = 0,
        *,
        holder: str | None = None,
        renew: bool | None = None,
        must_exist: bool = False,
        force: bool = False,
        on_progress: Notify | None = None,
        on_lost: Callable[[Lease], object] | None = None,
    ) -> Leases:
        """Acquire several objects, all or none: `{"semaphore/gpu": 2, "mutex/table/orders": 1, "rwmutex/dwh": "read"}`.

        The key of a keyed object comes after its name. Returns a lease of each, sorted by name, which a `with`
        block can hold. Nothing is held during the wait, so requests for several objects cannot deadlock. The other
        arguments and the errors are those of `Semaphore.acquire`.
        """
        check_callback(on_lost, "on_lost")
        permits: dict[ObjectKeys, int] = {}
        for ref in sorted(amounts):
            kind, name, key = leased_object(ref)
            permits[ObjectKeys(self.namespace, kind, name, key)] = amount_of(kind, amounts[ref], ref)
        if not permits:
            raise InvalidInput("nothing to acquire: name at least one object, like semaphore/load-concurrency")
        if len({keys.id for keys in permits}) < len(permits):
            raise InvalidInput(f"an object is named twice in {', '.join(sorted(amounts))}: name each once")
        if renew is None and ttl is None:
            renew = True
        objects, counts = tuple(permits), tuple(permits.values())
        request = self._caller.request(objects, counts, ttl, priority, holder, force=force)
        shares_per_object = (
            [shares_of(self._caller.client, keys, request.holder) for keys in objects] if request.client else []
        )

        def make_leases(states: list[LeaseState]) -> Leases:
            leases = handles.leases.Leases.of(self.driver, states, renewing=renew, on_lost=on_lost)
            for shares, lease in zip(shares_per_object, leases, strict=False):
                shares.join(lease, request.began)
            if renew and holder is None and not self._caller.holder:
                leases._watch_abandonment()  # noqa: SLF001 - our own
            return leases

        flow = flows.permits.acquire(request, timeout_ms(timeout), must_exist=must_exist)
        return self.driver.run_into(flow, make_leases, on_progress)

    def objects(self, kind: Kind | None = None) -> list[tuple[Kind, str]]:
        """Return kind and name of every object of the namespace, sorted."""
        return self.driver.run(flows.objects.list_objects(self.namespace, kind))

    def explain(self, what: str) -> Explanation:
        """Explain why a request waits. `what` is an object like `semaphore/x`, or the name of a pod or holder.

        The result's `to_dict()` is the JSON of `koncli explain`. Reads at most 10,000 objects of the namespace. Raises
        `NotFound` for a name under which nothing is held, awaited or has arrived. Also looks in the namespaces that
        are shared with this one.
        """
        from konductor_core.explain.live.explanation import explain

        check_str(what, "the name to explain")
        return explain(self._read_namespace(what), what)

    def stuck(self) -> Overview:
        """Return everything in the namespace that waits, the worst first, with deadlocks on top.

        The result's `to_dict()` is the JSON of `koncli explain` without an argument. Reads as much as `explain` does.
        """
        from konductor_core.explain.live.overview import overview

        return overview(self._read_namespace())

    def _read_namespace(self, what: str = "") -> NamespaceSnapshot:
        reading = flows.namespace_snapshots
        return self.driver.run(reading.read_with_hosts(self.namespace, what, max_objects=reading.OBJECTS_EXPLAINED))

    def close(self) -> None:
        """Close all connections. Leases are not renewed any more, and failed releases are not retried."""
        self.driver.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
