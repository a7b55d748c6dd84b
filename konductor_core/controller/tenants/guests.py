"""Gives the Redis users of guests access to shared namespaces, and takes it away again.

A *host* is a namespace that shares its locks, and a *guest* is a namespace that the host has invited. A guest's access
begins with the invitation. It ends with the guest's last lease after the invitation was withdrawn, because a holder
must be able to renew and release.

The annotation `konductor.io/guests` of a host's Secret lists who has access. Guests cannot write it, and it outlasts
Redis and the controller. Taking a name off the list ends that access; adding one grants none.

The Redis Functions are told who is still invited, and grant nothing new to the others. They are told first: a change of
the invitations counts only once Redis has it. So a guest with new access is never refused, and no guest acquires after
the search for its last lease.

Redis keeps the leases of a deleted host for a while, in case it is created again. Its guests keep their access that
long, so that they can renew. After this cluster has taken Redis over from another, the guests of the former cluster
(*inherited* ones) count as invited until the new host has invitations of its own.
"""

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
"""Seconds between two checks."""
SOON: Final = 2.0
"""Seconds between two checks after a failure, or while holders without an invitation finish."""


class Access(NamedTuple):
    """The guests that a host's Secret lists, and the `resourceVersion` of that Secret."""

    guests: frozenset[str]
    version: str


class _DeletedHost(NamedTuple):
    """The guests of a host that was just deleted, and until when they have access, by `time.monotonic`."""

    guests: frozenset[str]
    until: float


class GuestAccessManager:
    """Grants and revokes the access of guests.

    Call `note` with each Secret before `adopt`, and again whenever a Secret changes. `users` is None if all namespaces
    share one Redis user.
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
        """What the Secret of each namespace lists."""
        self._hosts: set[str] = set()
        """The namespaces that are shared, or whose Secret lists guests."""
        self._announced: dict[str, frozenset[str]] = {}
        """The invited guests of each host, as the Redis Functions were last told."""
        self._changing_access = asyncio.Lock()
        """Held while users are written, so that no write replaces a newer one with hosts that it has read earlier."""
        self._granted: dict[str, frozenset[str]] = {}
        """The guests that the controller has last listed for each host. A name that only the Secret has gets no
        access."""
        self._not_yet_listed: dict[str, frozenset[str]] = {}
        """The new guests of each host that its Secret has not been seen to list. Nobody has taken these off the list,
        so they keep their access while they have a lease."""
        self._deleted: dict[str, _DeletedHost] = {}
        self._inherited: dict[str, frozenset[str]] = {}
        """The guests that each inherited host had in the former cluster."""
        self._inherited_until: dict[str, float] = {}
        """When the inherited guests of a host lose their access, if the host is in use here and invites nobody."""
        self._noted: set[str] = set()
        """The guests whose hosts are noted in Redis."""
        self._reported: dict[str, list[str]] = {}
        """The invalid names in each host's invitations, as they were last seen."""
        self._check_wanted = asyncio.Event()
        cache.namespaces.event_handlers.append(self._namespace_changed)
        disabled.event_handlers.append(self._check_wanted.set)

    def hosts_of(self, guest: str) -> frozenset[str]:
        """Return the namespaces that a guest has access to. A host that is over its quota is closed to guests too."""
        return frozenset(host for host in self._hosts if guest in self._guests_of(host) and host not in self._disabled)

    @asynccontextmanager
    async def access_of(self, guest: str) -> AsyncIterator[frozenset[str]]:
        """Yield a guest's hosts to a block that writes the guest's user. Raises `Unavailable`.

        If a host has invited the guest since the last check, the Redis Functions are told of that first. No check
        changes users until the block has ended.
        """
        async with self._changing_access:
            for host in tuple(self._hosts):
                if guest in self._invited(host) and guest not in self._guests_of(host):
                    await self._announce(host)
            yield self.hosts_of(guest)

    async def had_guests(self, host: str) -> bool:
        """Return whether a deleted namespace was shared. Raises `Unavailable`."""
        return host in self._deleted or await self._store.run(guests.is_shared(host))

    def note(self, host: str, access: Access | None) -> None:
        """Remember what a namespace's Secret lists. `access` is None if the controller has no Secret there."""
        if access is None:
            self._secrets.pop(host, None)
            self._not_yet_listed.pop(host, None)
        else:
            self._secrets[host] = access
            if host in self._not_yet_listed:
                self._not_yet_listed[host] -= access.guests
        if host in self._hosts or (access and access.guests):
            self._hosts.add(host)
            self._check_wanted.set()

    def adopt(self) -> None:
        """Trust the guests in the Secrets when this replica becomes active: the replica before it has listed them."""
        self._announced.clear()
        self._not_yet_listed.clear()
        self._granted = {host: access.guests for host, access in self._secrets.items() if access.guests}

    async def inherit(self, hosts: Collection[str]) -> None:
        """Keep the access that Redis users have to these hosts of a former cluster. Raises `Unavailable`."""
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
            self._check_wanted.clear()
            try:
                is_settled = await self._check()
            except (Unavailable, ApiUnavailable) as error:
                log.debug("cannot check the shared namespaces: %s", error)
                is_settled = False
            pause: float | None = SOON
            if is_settled:
                pause = INTERVAL if self._hosts else None
            with suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    await self._check_wanted.wait()

    def _namespace_changed(self, name: str, before: Namespace | None, after: Namespace | None) -> None:
        # A host was deleted. Its guests keep their access while Redis keeps its leases for a new host of that name.
        if before and before.guests and (after is None or after.uid != before.uid):
            self._deleted[name] = _DeletedHost(before.guests, time.monotonic() + MEMORY_TTL / SECOND)
            self._check_wanted.set()

        invitations_before = before.shared_with if before else None
        invitations = after.shared_with if after else None
        if invitations != invitations_before and (name in self._hosts or invitations):
            self._hosts.add(name)
            self._check_wanted.set()

    def _invited(self, host: str) -> frozenset[str]:
        """Return the guests that a host's annotation invites now, and its inherited guests."""
        namespace = self._cache.namespaces.items.get(host)
        return (namespace.guests if namespace else frozenset()) | self._inherited.get(host, frozenset())

    def _guests_of(self, host: str) -> frozenset[str]:
        """Return the guests with access to a host: the invited ones, and former ones that may still hold a lease."""
        invited = self._announced.get(host, frozenset())
        of_deleted_host = self._deleted[host].guests if host in self._deleted else frozenset()
        # Both must have a guest: taking a name off the Secret ends its access, and adding one grants none.
        still_listed = self._listed(host) & self._granted.get(host, frozenset())
        not_yet_listed = self._not_yet_listed.get(host, frozenset())
        return invited | of_deleted_host | still_listed | not_yet_listed

    def _listed(self, host: str) -> frozenset[str]:
        """Return the guests that a host's Secret lists, as far as its watch has shown."""
        return self._secrets[host].guests if host in self._secrets else frozenset()

    async def _announce(self, host: str) -> None:
        """Tell the Redis Functions which guests a host invites."""
        invited = self._invited(host)
        await self._store.run(guests.note_guests(host, invited))
        new_guests = invited - self._announced.get(host, frozenset()) - self._listed(host)
        self._not_yet_listed[host] = self._not_yet_listed.get(host, frozenset()) | new_guests
        self._announced[host] = invited

    async def _check(self) -> bool:
        """Bring Redis and the Secrets in line with the invitations. Return False while former guests have access."""
        self._deleted = {host: entry for host, entry in self._deleted.items() if time.monotonic() < entry.until}
        self._hosts &= self._cache.namespaces.items.keys() | self._deleted.keys() | self._inherited.keys()
        hosts = sorted(self._hosts)

        # First the Redis Functions learn who is invited, and then the users get their access.
        async with self._changing_access:
            for host in self._announced.keys() - self._hosts:
                del self._announced[host]
                self._not_yet_listed.pop(host, None)
            for host in hosts:
                await self._announce(host)
            await self._grant()
        await self._note_hosts()
        for host in hosts:
            async with self._error_reporter.contained(host, "cannot record its guests"):
                await self._record(host)
                await self._report(host)

        # Forget the hosts without guests, unless a change during this check may have added one.
        if not self._check_wanted.is_set():
            self._hosts = {host for host in self._hosts if self._guests_of(host)}
        return not self._deleted and all(self._guests_of(host) == self._invited(host) for host in hosts)

    async def _grant(self) -> None:
        """Give each Redis user exactly the hosts that it should have, on every server."""
        if self._users is None:
            return
        with suppress(NoRights):  # `tenancy.py` reports that
            outdated = {guest for guest, hosts in await self._users.hosts() if hosts != self.hosts_of(guest)}
            for guest in outdated:
                await self._users.set_hosts(guest, self.hosts_of(guest))
                log.info("%s: has access to %s", guest, ", ".join(sorted(self.hosts_of(guest))) or "no other")

    async def _note_hosts(self) -> None:
        """Record each guest's hosts in Redis, so that `koncli explain` in the guest's namespace also looks there."""
        known = {guest for host in self._hosts for guest in self._guests_of(host)} & self._cache.namespaces.items.keys()
        for guest in known | self._noted:
            await self._store.run(guests.note_hosts(guest, self.hosts_of(guest)))
        self._noted = known

    async def _record(self, host: str) -> None:
        """List in a host's Secret the guests that are invited, or that still hold a lease."""
        secret = self._secrets.get(host)
        if secret is None:
            # Without a Secret, the host's owner could not end the access of a former guest. So it ends at once.
            self._narrow_not_yet_listed(host, remaining=frozenset())
            return
        # A guest that is no longer invited keeps its access while it has a lease, which it must renew and release.
        to_list = self._announced[host]
        if leaving := self._guests_of(host) - to_list:
            to_list |= await self._guests_with_leases(host, leaving)
        self._narrow_not_yet_listed(host, remaining=to_list)
        if self._granted.get(host, frozenset()) != to_list:
            self._granted[host] = to_list
            self._check_wanted.set()  # the next check changes the users of those guests
        # Once the Secret lists the right guests, the list from the former cluster is no longer needed.
        if host in self._inherited and secret.guests == to_list:
            self._end_inheritance(host)
        if secret.guests != to_list:
            patch = {"metadata": {"annotations": {GUESTS: ",".join(sorted(to_list)) or None}}}
            with suppress(Conflict, ObjectMissing):  # the watch of the Secret starts the next check
                await self._api.patch(ObjectRef("Secret", host, CONNECTION_SECRET), patch, version=secret.version)

    def _narrow_not_yet_listed(self, host: str, remaining: frozenset[str]) -> None:
        """End the access of a host's new guests that are neither among the `remaining` ones, nor invited."""
        # `access_of` may have announced a further guest during the search for leases.
        leaving = self._not_yet_listed.get(host, frozenset()) - remaining - self._announced[host]
        if leaving:
            self._not_yet_listed[host] -= leaving
            self._check_wanted.set()  # the next check changes the users of those guests

    def _end_inheritance(self, host: str) -> None:
        """Drop a host's inherited guests once it has invitations of its own, or after a day.

        The annotation with the invitations may be applied later than the host's resources.
        """
        until = self._inherited_until.setdefault(host, time.monotonic() + DAY / SECOND)
        if self._cache.is_shared(host) or until <= time.monotonic():
            del self._inherited[host], self._inherited_until[host]
            self._check_wanted.set()

    async def _guests_with_leases(self, host: str, among: frozenset[str]) -> frozenset[str]:
        """Return those of the guests `among` that hold a lease in a host.

        After a loss of data, return all of them until a whole search has followed the host's restore: their leases may
        yet come back.
        """
        # The namespace's marker in Redis is missing from a loss of data until the restore. Look before the search: a
        # restore that ends during it sets the marker, although the search has missed the restored leases.
        was_complete = await self._store.run(namespace_markers.is_marked(host))
        if not was_complete:
            return among

        namespace_by_pod_uid = {
            pod.uid: pod_ref.namespace for pod_ref, pod in self._cache.pods.items.items() if pod_ref.namespace in among
        }
        holding: set[str] = set()
        async for status in self._statuses(host):
            if isinstance(status, PermitStatus) and status.holders_total:
                holding |= {use.namespace for use in status.namespaces if use.in_use}
                holding |= {lease.namespace or namespace_by_pod_uid.get(lease.uid, "") for lease in status.holders}

        # Redis may have lost its data during the search. If the restore has already set the marker again, the loss
        # still shows: the list of invited guests, which this check began by writing, is not restored.
        is_complete = await self._store.run(namespace_markers.is_marked(host))
        has_kept_its_data = is_complete and await self._store.run(guests.is_shared(host))
        return among & holding if has_kept_its_data else among

    async def _statuses(self, host: str) -> AsyncIterator[Status]:
        """Yield the state in Redis of each object of a namespace. Of a keyed object, yield each copy in use."""
        for ref in await self._store.objects(host):
            status = await self._store.read(ref)
            if status is None:
                continue
            if not status.spec.keyed:
                yield status
                continue
            first_page = await self._store.keys(ref)
            for skip in range(0, first_page.busy, BUSY_KEYS):
                page = await self._store.keys(ref, skip)
                for key_status in page.statuses:
                    yield key_status

    async def _report(self, host: str) -> None:
        """Write an Event if a host's invitations have an entry that is no name of a namespace."""
        namespace = self._cache.namespaces.items.get(host)
        invalid_names = unlisted(namespace.shared_with if namespace else None)
        if invalid_names and self._reported.get(host) != invalid_names:
            message = (
                f"{quoted(invalid_names[0])} in {SHARED_WITH} invites nobody: list the names of namespaces, with commas"
            )
            await self._recorder.emit(ObjectRef("Secret", host, CONNECTION_SECRET), "", "NotShared", message)
        self._reported[host] = invalid_names
