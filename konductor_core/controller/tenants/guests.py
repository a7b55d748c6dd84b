"""Access of guests to shared namespaces. It begins with an invitation, and ends with the last lease after that.

The annotation `konductor.io/guests` of a host's Secret lists who has access. Guests cannot write it, and it outlasts
Redis and the controller. Taking a name off it ends that access; adding one grants none. The functions are told who is
still invited, and grant nothing new to the others. They are told first: a change of the invitations counts only once
Redis has it. So a guest with new access is never refused, and none acquires after the search for its last lease.

Guests of a deleted host keep their access for as long as its leases wait for a successor, so that they can renew.
After a takeover, the guests of the former cluster count as invited until the new host has invitations of its own.
"""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.controller.datastore.redis_users import NoRights
from konductor_core.controller.datastore.store import BUSY_KEYS
from konductor_core.errors import Unavailable, quoted
from konductor_core.flows.maintenance import guests, namespace_markers
from konductor_core.kube_client import ApiUnavailable, Conflict, ObjectMissing
from konductor_core.models import PermitStatus
from konductor_core.pods.annotations import CONNECTION_SECRET, GUESTS
from konductor_core.values.durations import DAY, MEMORY_TTL, SECOND
from konductor_core.values.guests import SHARED_WITH, unlisted
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Collection

    from konductor_core.controller.datastore.redis_users import RedisUserManager
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.observability.events import EventRecorder
    from konductor_core.controller.observability.faults import ErrorReporter
    from konductor_core.controller.tenants.disabled_users import UserSuspender
    from konductor_core.controller.watches.cluster_cache import ClusterCache, Namespace
    from konductor_core.kube_client import KubernetesClient
    from konductor_core.models.objects import Status

__all__ = ["Access", "GuestAccessManager"]

log = logging.getLogger(__name__)

INTERVAL: Final = 30.0
SOON: Final = 2.0
"""Seconds between two checks: usually, and after a failure or while holders without an invitation finish."""


class Access(NamedTuple):
    """The guests that a version of a host's Secret lists."""

    guests: frozenset[str]
    version: str


class GuestAccessManager:
    """Grants and revokes access. `note` must be called with each Secret before `adopt`, and whenever one changes.

    `users` is None if all namespaces share one Redis user.
    """

    def __init__(
        self,
        cache: ClusterCache,
        api: KubernetesClient,
        store: RedisStore,
        users: RedisUserManager | None,
        *,
        disabled: UserSuspender,
        error_reporter: ErrorReporter,
        recorder: EventRecorder,
    ) -> None:
        self._cache = cache
        self._api = api
        self._store = store
        self._users = users
        self._disabled = disabled
        self._error_reporter = error_reporter
        self._recorder = recorder
        self._secrets: dict[str, Access] = {}
        self._hosts: set[str] = set()
        """The namespaces that are shared, or whose Secret lists guests."""
        self._announced: dict[str, frozenset[str]] = {}
        """The invited guests of each host as the functions were last told them."""
        self._changing_access = asyncio.Lock()
        self._granted: dict[str, frozenset[str]] = {}
        """The guests of each host as the controller has last listed them."""
        self._deleted: dict[str, tuple[frozenset[str], float]] = {}
        """The guests of each host that was just deleted, and until when they have access."""
        self._inherited: dict[str, frozenset[str]] = {}
        """The guests that each inherited host had in the former cluster."""
        self._inherited_until: dict[str, float] = {}
        """When they lose that access, if the host is adopted and invites nobody."""
        self._noted: set[str] = set()
        """The guests whose hosts are noted in Redis."""
        self._reported: dict[str, list[str]] = {}
        self._wanted = asyncio.Event()
        cache.namespaces.event_handlers.append(self._namespace_changed)
        disabled.event_handlers.append(self._wanted.set)

    def hosts_of(self, guest: str) -> frozenset[str]:
        """Return the namespaces that a guest has access to. One that is over its quota is closed to guests, too."""
        return frozenset(host for host in self._hosts if guest in self._guests_of(host) and host not in self._disabled)

    @asynccontextmanager
    async def access_of(self, guest: str) -> AsyncIterator[frozenset[str]]:
        """Yield the hosts for a user that the block writes. No check changes users meanwhile. Raises `Unavailable`."""
        async with self._changing_access:
            for host in tuple(self._hosts):
                if guest in self._invited(host) and guest not in self._guests_of(host):
                    await self._announce(host)
            yield self.hosts_of(guest)

    async def had_guests(self, host: str) -> bool:
        """Tell if a deleted namespace was shared. Raises `Unavailable`."""
        return host in self._deleted or await self._store.run(guests.is_shared(host))

    def note(self, host: str, access: Access | None) -> None:
        """Take over what a namespace's Secret lists; None if the controller has no Secret there."""
        if access is None:
            self._secrets.pop(host, None)
        else:
            self._secrets[host] = access
        if host in self._hosts or (access and access.guests):
            self._hosts.add(host)
            self._wanted.set()

    def adopt(self) -> None:
        """Take the guests in the Secrets for those that the replica before has listed."""
        self._announced.clear()
        self._granted = {host: each.guests for host, each in self._secrets.items() if each.guests}

    async def inherit(self, hosts: Collection[str]) -> None:
        """Keep the access that users have to these namespaces of a former cluster. Raises `Unavailable`."""
        self._inherited.clear()
        if hosts and self._users is not None:
            with suppress(NoRights):
                for guest, accessible in await self._users.hosts():
                    for host in accessible.intersection(hosts):
                        self._inherited[host] = self._inherited.get(host, frozenset()) | {guest}
        self._hosts.update(self._inherited)

    async def run(self) -> None:
        """Check all shared namespaces until cancelled. Without any, nothing is done after the first check."""
        while True:
            self._wanted.clear()
            try:
                is_settled = await self._check()
            except (Unavailable, ApiUnavailable) as error:
                log.debug("cannot check the shared namespaces: %s", error)
                is_settled = False
            with suppress(TimeoutError):
                async with asyncio.timeout(SOON if not is_settled else INTERVAL if self._hosts else None):
                    await self._wanted.wait()

    def _namespace_changed(self, name: str, before: Namespace | None, after: Namespace | None) -> None:
        if before and before.guests and (after is None or after.uid != before.uid):
            self._deleted[name] = before.guests, time.monotonic() + MEMORY_TTL / SECOND
            self._wanted.set()
        if (before and before.shared_with) != (after and after.shared_with) and (
            name in self._hosts or (after and after.shared_with)
        ):
            self._hosts.add(name)
            self._wanted.set()

    def _invited(self, host: str) -> frozenset[str]:
        found = self._cache.namespaces.items.get(host)
        return (found.guests if found else frozenset()) | self._inherited.get(host, frozenset())

    def _guests_of(self, host: str) -> frozenset[str]:
        """Return who is invited, and who is not any more but may still hold something."""
        listed = self._secrets[host].guests if host in self._secrets else frozenset()
        former = self._deleted[host][0] if host in self._deleted else frozenset()
        return self._announced.get(host, frozenset()) | former | (listed & self._granted.get(host, frozenset()))

    async def _announce(self, host: str) -> None:
        """Tell the functions who is invited."""
        invited = self._invited(host)
        await self._store.run(guests.note_guests(host, invited))
        self._announced[host] = invited

    async def _check(self) -> bool:
        """Bring Redis and the Secrets in line with the invitations. Return False while former guests have access."""
        self._deleted = {host: entry for host, entry in self._deleted.items() if time.monotonic() < entry[1]}
        self._hosts &= self._cache.namespaces.items.keys() | self._deleted.keys() | self._inherited.keys()
        hosts = sorted(self._hosts)
        async with self._changing_access:
            for host in self._announced.keys() - self._hosts:
                del self._announced[host]
            for host in hosts:
                await self._announce(host)
            await self._grant()
        await self._note_hosts()
        for host in hosts:
            async with self._error_reporter.contained(host, "cannot record its guests"):
                await self._record(host)
                await self._report(host)
        if not self._wanted.is_set():
            self._hosts = {host for host in self._hosts if self._guests_of(host)}
        return not self._deleted and all(self._guests_of(host) == self._invited(host) for host in hosts)

    async def _grant(self) -> None:
        """Give each Redis user exactly the hosts that it should have, on every server."""
        if self._users is not None:
            with suppress(NoRights):  # reported with the Secrets
                for guest in {name for name, hosts in await self._users.hosts() if hosts != self.hosts_of(name)}:
                    await self._users.set_hosts(guest, self.hosts_of(guest))
                    log.info("%s: has access to %s", guest, ", ".join(sorted(self.hosts_of(guest))) or "no other")

    async def _note_hosts(self) -> None:
        """Tell `koncli explain` in each guest's namespace where else to look."""
        known = {guest for host in self._hosts for guest in self._guests_of(host)} & self._cache.namespaces.items.keys()
        for guest in known | self._noted:
            await self._store.run(guests.note_hosts(guest, self.hosts_of(guest)))
        self._noted = known

    async def _record(self, host: str) -> None:
        """List in a host's Secret who is invited or still holds something."""
        if (secret := self._secrets.get(host)) is None:
            return
        wanted = self._announced[host]
        if leaving := self._guests_of(host) - wanted:
            wanted |= await self._holding(host, leaving)
        if self._granted.get(host, frozenset()) != wanted:
            self._granted[host] = wanted
            self._wanted.set()
        if host in self._inherited and secret.guests == wanted:
            self._end_inheritance(host)
        if secret.guests != wanted:
            patch = {"metadata": {"annotations": {GUESTS: ",".join(sorted(wanted)) or None}}}
            with suppress(Conflict, ObjectMissing):  # its watch starts the next check
                await self._api.patch(ObjectRef("Secret", host, CONNECTION_SECRET), patch, version=secret.version)

    def _end_inheritance(self, host: str) -> None:
        """Let an adopted host's own invitations count. The annotation with them may come after its resources."""
        until = self._inherited_until.setdefault(host, time.monotonic() + DAY / SECOND)
        if self._cache.is_shared(host) or until <= time.monotonic():
            del self._inherited[host], self._inherited_until[host]
            self._wanted.set()

    async def _holding(self, host: str, among: frozenset[str]) -> frozenset[str]:
        """Return those of these namespaces that hold something of a host; all of them while its data is not back."""
        homes = {pod.uid: key.namespace for key, pod in self._cache.pods.items.items() if key.namespace in among}
        found: set[str] = set()
        async for status in self._statuses(host):
            if isinstance(status, PermitStatus) and status.holders_total:
                found |= {each.namespace for each in status.namespaces if each.in_use}
                found |= {each.namespace or homes.get(each.uid, "") for each in status.holders}
        return among & found if await self._store.run(namespace_markers.is_marked(host)) else among

    async def _statuses(self, host: str) -> AsyncIterator[Status]:
        """Yield the status of each object of a namespace, and of each key in use."""
        for key in await self._store.objects(host):
            status = await self._store.read(key)
            if status is not None and not status.spec.keyed:
                yield status
            elif status is not None:
                for skip in range(0, (await self._store.keys(key)).busy, BUSY_KEYS):
                    for each in (await self._store.keys(key, skip)).statuses:
                        yield each

    async def _report(self, host: str) -> None:
        found = self._cache.namespaces.items.get(host)
        wrong = unlisted(found.shared_with if found else None)
        if wrong and self._reported.get(host) != wrong:
            message = f"{quoted(wrong[0])} in {SHARED_WITH} invites nobody: list the names of namespaces, with commas"
            await self._recorder.emit(ObjectRef("Secret", host, CONNECTION_SECRET), "", "NotShared", message)
        self._reported[host] = wrong
