"""Manages the Redis user of each namespace, on every server. Each user is confined to the keys of its namespace.

All databases of a server share its users, and administrators have users of their own. So each user that the controller
creates carries a *mark* with the ID of its *installation*, which is Konductor in one cluster. Only users with this
installation's mark are changed or deleted.
"""

import asyncio
import logging
import re
from hashlib import sha256
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Self

from redis.exceptions import RedisError, ResponseError

from konductor_core.controller.datastore.functions import fields_of
from konductor_core.controller.datastore.redis_servers import RedisServers
from konductor_core.drivers._async.driver import AsyncDriver
from konductor_core.drivers.eviction import eviction, info_fields
from konductor_core.drivers.failures import is_unsupported
from konductor_core.errors import KonductorError
from konductor_core.flows.maintenance import election
from konductor_core.storage import acl, keys
from konductor_core.values.guests import USER_PREFIX
from konductor_core.values.guests import namespace_of_user as namespace_of

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from konductor_core.settings.config import Settings

__all__ = ["NamesTaken", "NoRights", "RedisUserManager", "namespace_of", "user_of"]

log = logging.getLogger(__name__)

_MARK_PREFIX: Final = "%R~konductor:made-by:"
"""A mark is the ACL right to read a key that never exists. The installation and its database follow this prefix."""
_MARK_PATTERN: Final = re.compile(rf"{_MARK_PREFIX}([^:\s]+):(\d+)")


class NoRights(KonductorError):  # noqa: N818 - reads best
    """Redis does not let the controller create users."""


class NamesTaken(KonductorError):  # noqa: N818 - as above
    """Both names that a namespace's Redis user can have belong to users that someone else has created."""


class _User(NamedTuple):
    """A Redis user, with the reply of ACL GETUSER from each server that has it."""

    name: str
    copies: list[dict[str, Any]]
    """The replies, the master's first. Empty if no server has the user."""
    trusted: list[dict[str, Any]]
    """The first copy alone, because a replica may have missed a change. In Redis Cluster, all copies."""

    @property
    def marks(self) -> set[tuple[str, int]]:
        """The installation and the database in each of the user's marks."""
        return {(maker, int(db)) for copy in self.trusted for maker, db in _MARK_PATTERN.findall(copy["keys"])}


def user_of(namespace: str) -> str:
    """Return the usual name of a namespace's Redis user."""
    return USER_PREFIX + namespace


def _digest(password: str) -> str:
    return sha256(password.encode()).hexdigest()  # keeps the password out of command logs


class RedisUserManager:
    """Creates, changes and deletes the namespaces' Redis users. `installation` returns the ID for their marks.

    Servers do not replicate users, and lose them in a restart unless they have an ACL file. Methods raise `NoRights`,
    and `Unavailable` if the master cannot be reached. A failure on a replica is only logged; the caller finds it with
    `outdated` and tries again.

    This class has its own connections and keeps them open, so that it can disable a user that has taken all other
    connections.
    """

    def __init__(self, settings: Settings, installation: Callable[[], str] = lambda: "unknown") -> None:
        self.driver = AsyncDriver(settings)
        self.redis_servers = RedisServers(settings, self.driver)
        self._installation = installation
        self._db = settings.redis.db
        self._read_rights = (acl.READ_INSTALLATION, *election.read_rights(settings.namespace))
        self._own_login = settings.redis.username
        self._is_replicated = settings.redis.topology != "cluster"
        self._write_lock = asyncio.Lock()
        """Held from the read of a user until its write, so that no other change is overwritten."""
        self._logged_errors: dict[str, str] = {}
        self._servers_in_sync: set[str] | None = None
        """The servers that have answered every command since the last call of `outdated`. None before any command."""
        self._written_evictions: set[bool] = set()
        """Whether Redis evicted keys when the users were written. Their rights depend on that."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        """Close the connections."""
        await self.redis_servers.close()
        await self.driver.close()

    # ---------------------------------------------------------------------------------------------- whose it is

    @property
    def _mark(self) -> str:
        """The ACL rule that marks a user as this installation's."""
        return f"{_MARK_PREFIX}{self._installation()}:{self._db}"

    async def _read(self, name: str) -> _User:
        copies = [fields_of(copy) for copy in (await self._run("ACL", "GETUSER", name)).values() if copy]
        return _User(name, copies, copies[:1] if self._is_replicated else copies)

    async def _candidates(self, namespace: str) -> list[_User]:
        """Read the users with the names that a namespace's user can have: the usual one, and one for a collision."""
        names = user_of(namespace), f"{user_of(namespace)}.db{self._db}"
        return [await self._read(name) for name in names if name != self._own_login]

    def _own_among(self, users: list[_User]) -> _User | None:
        return next((user for user in users if self._installation() in dict(user.marks)), None)

    async def _own_user(self, namespace: str) -> _User | None:
        """Return the user that this installation has made for a namespace, or None."""
        return self._own_among(await self._candidates(namespace))

    async def name_of(self, namespace: str) -> str:
        """Return the name of the user that this installation has made for a namespace, or empty text."""
        user = await self._own_user(namespace)
        return user.name if user else ""

    async def makers(self) -> set[str]:
        """Return the installations that have made users for this database."""
        names = {name for server_names in (await self._run("ACL", "USERS")).values() for name in server_names}
        users = [await self._read(name) for name in names if namespace_of(name)]
        return {maker for user in users for maker, db in user.marks if db == self._db}

    async def recognize(self, namespace: str, password: str) -> None:
        """Mark a namespace's unmarked user if it has this `password`. Up to stored format 4, users have no mark.

        The password comes from the namespace's Secret, so it proves that the user is this installation's.
        """
        async with self._write_lock:
            for user in await self._candidates(namespace):
                if not user.marks and any(_digest(password) in copy["passwords"] for copy in user.trusted):
                    await self._put_mark(user)

    async def adopt(self, namespaces: Collection[str]) -> None:
        """Mark the users of these namespaces, which the former controller of this database has recorded as its own."""
        async with self._write_lock:
            for namespace in namespaces:
                users = await self._candidates(namespace)
                own_keys, _channels = acl.keys_and_channels(namespace)
                # Prefer a user with a mark for this database. Up to stored format 4 users have no mark, so otherwise
                # take an unmarked user with rights on the namespace's keys.
                marked = [user for user in users if any(db == self._db for _, db in user.marks)]
                unmarked = [user for user in users if user.copies and not user.marks]
                unmarked = [user for user in unmarked if own_keys in user.copies[0]["keys"].split()]
                for user in (marked or unmarked)[:1]:
                    await self._put_mark(user)
        await self._save()

    async def _put_mark(self, user: _User) -> None:
        """Give a user the mark of this installation in place of any other. Its rights and passwords stay."""
        patterns = [word for word in user.trusted[0]["keys"].split() if not word.startswith(_MARK_PREFIX)]
        await self._run("ACL", "SETUSER", user.name, "resetkeys", *patterns, acl.READ_INSTALLATION, self._mark)

    # -------------------------------------------------------------------------------------------------- changes

    async def create(
        self,
        namespace: str,
        password: str,
        *,
        name: str = "",
        keep_former: bool = False,
        hosts: Collection[str] = (),
    ) -> str:
        """Create a namespace's user, or reset its rights and password. Return its name. Raises `NamesTaken`.

        - `name` is the user name that the namespace's pods have, if any. It is preferred for a new user.
        - `keep_former` keeps the earlier passwords valid.
        - `hosts` are the shared namespaces to which the user gets access.

        A disabled user stays disabled.
        """
        async with self._write_lock:
            candidates = await self._candidates(namespace)
            absent_users = [user for user in candidates if not user.copies]
            absent_users.sort(key=lambda user: user.name != name)
            user = self._own_among(candidates) or next(iter(absent_users), None)
            if user is None:
                names = " and ".join(user.name for user in candidates)
                raise NamesTaken(f"this installation has not made the Redis users {names}: delete or rename one")
            digests = {_digest(password)}
            if keep_former:  # also on a server that has lost them
                digests |= {digest for copy in user.copies for digest in copy["passwords"]}
            await self._write(namespace, user, digests, hosts)
        return user.name

    async def set_hosts(self, namespace: str, hosts: Collection[str]) -> None:
        """Give a namespace's user, if it has one, access to exactly these shared namespaces."""
        async with self._write_lock:
            if user := await self._own_user(namespace):
                digests = {digest for copy in user.trusted for digest in copy["passwords"]}
                await self._write(namespace, user, digests, hosts)

    async def _write(self, namespace: str, user: _User, digests: set[str], hosts: Collection[str]) -> None:
        """Replace a user's passwords and rights in one command, so that a right that stays is never missing."""
        state = "off" if any("off" in copy["flags"] for copy in user.trusted) else "on"
        host_rights = [word for host in sorted(hosts) for word in acl.keys_and_channels(host)]
        passwords = [f"#{digest}" for digest in digests]
        words = ("reset", state, *passwords, *acl.tenant(namespace))
        evicts = await self._server_evicts()
        self._written_evictions.add(evicts)
        if evicts:
            words += ("+info",)  # clients read the count of evicted keys after each grant
        await self._run("ACL", "SETUSER", user.name, *words, *host_rights, *self._read_rights, self._mark)
        await self._save()

    async def _server_evicts(self) -> bool:
        """Return whether a server evicts keys when it is full. Return False if the controller may not ask."""
        try:
            replies = await self._run("INFO", "memory")
        except NoRights:
            return False
        return any(eviction(info_fields(reply)) for reply in replies.values())

    async def delete(self, namespace: str) -> None:
        """Delete a namespace's user, if it has one; the servers close its connections."""
        async with self._write_lock:
            if user := await self._own_user(namespace):
                await self._run("ACL", "DELUSER", user.name)
                await self._save()

    async def disable(self, namespace: str) -> None:
        """Close all connections of a namespace's user, if it has one, and let it open none."""
        async with self._write_lock:
            if user := await self._own_user(namespace):
                await self._run("ACL", "SETUSER", user.name, "off", self._mark)
                await self._run("CLIENT", "KILL", "USER", user.name)
                await self._save()

    async def enable(self, namespace: str) -> None:
        """Let a disabled user log in again."""
        async with self._write_lock:
            if user := await self._own_user(namespace):
                await self._run("ACL", "SETUSER", user.name, "on", self._mark)
                await self._save()

    # ---------------------------------------------------------------------------------------------------- lists

    async def _own_rules(self) -> list[tuple[str, list[str]]]:
        """Return the namespace and the ACL words of each user of this installation, once for each server."""
        rules = [line.split() for lines in (await self._run("ACL", "LIST")).values() for line in lines]
        return [(namespace_of(name), words) for _, name, *words in rules if self._mark in words]

    async def hosts(self) -> set[tuple[str, frozenset[str]]]:
        """Return pairs of a namespace and the shared namespaces to which its user has access.

        If the servers disagree, a namespace is in several pairs.
        """
        pairs = set()
        for namespace, words in await self._own_rules():
            accessible = frozenset(keys.namespace_of(word) for word in words if word.startswith("~"))
            pairs.add((namespace, accessible - {namespace, ""}))
        return pairs

    async def is_guest(self, namespace: str) -> bool:
        """Return whether a namespace's user has access to a shared namespace."""
        return any(hosts for guest, hosts in await self.hosts() if guest == namespace)

    async def disabled(self) -> set[str]:
        """Return the namespaces whose user is disabled on any server."""
        return {namespace for namespace, (state, *_) in await self._own_rules() if state == "off"}

    async def namespaces(self) -> set[str]:
        """Return the namespaces that a user on any server is named after, whoever has made it."""
        names = {name for server_names in (await self._run("ACL", "USERS")).values() for name in server_names}
        return {namespace_of(name) for name in names} - {""}

    async def outdated(self, users: Mapping[str, str]) -> tuple[set[str], set[str]]:
        """Return the namespaces whose user must be created again, and those that have a user on a returned server.

        `users` has the name of each namespace's user. A user is outdated if a server lacks it. A server has *returned*
        if it has missed a command since the last call. It may have missed any change, also a deletion, so then all
        users are outdated. So they are if one was written under another eviction policy.
        """
        if self._written_evictions:
            evicts = await self._server_evicts()
            if self._written_evictions != {evicts}:
                self._written_evictions, self._servers_in_sync = {evicts}, set()
        answers = await self._run("ACL", "USERS")
        returned_servers = answers.keys() - (self._servers_in_sync or set())
        self._servers_in_sync = set(answers)
        if returned_servers:
            on_returned_servers = {namespace_of(name) for server in returned_servers for name in answers[server]}
            return set(users), on_returned_servers - {""}
        missing = {namespace for names in answers.values() for namespace in users if users[namespace] not in names}
        return missing, set()

    async def _run(self, *words: str) -> dict[str, Any]:
        """Run a command on every server and return the replies of those that could be reached."""
        try:
            answers = await self.redis_servers.run(*words)
        except (RedisError, OSError) as error:
            raise self.driver.failure(error) from None
        for server, answer in answers.items():
            if is_unsupported(answer):
                raise NoRights(f"Redis does not let the controller run {' '.join(words[:2])}: {answer}")
            self._log_new_error(server, answer)
        errors = [answer for answer in answers.values() if isinstance(answer, Exception)]
        if len(errors) == len(answers) or isinstance(answers.get("master"), Exception):
            raise self.driver.failure(errors[0])
        replies = {server: answer for server, answer in answers.items() if not isinstance(answer, Exception)}
        self._servers_in_sync = (
            set(replies) if self._servers_in_sync is None else self._servers_in_sync & replies.keys()
        )
        return replies

    def _log_new_error(self, server: str, answer: object) -> None:
        """Log an error of a server when it is new."""
        error = str(answer) if isinstance(answer, Exception) else ""
        if error and self._logged_errors.get(server) != error:
            log.warning("Redis at %s does not accept its users: %s", server, error)
        self._logged_errors[server] = error

    async def _save(self) -> None:
        """Write the users to the ACL files of the servers that have one."""
        try:
            answers = await self.redis_servers.run("ACL", "SAVE")
        except (RedisError, OSError) as error:
            raise self.driver.failure(error) from None
        for server, answer in answers.items():
            if isinstance(answer, Exception) and not isinstance(answer, ResponseError):
                self._log_new_error(server, answer)
