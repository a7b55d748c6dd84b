"""Redis users of namespaces, on every server of the deployment. Each is confined to the keys of its namespace."""

from __future__ import annotations

import asyncio
import logging
from hashlib import sha256
from typing import TYPE_CHECKING, Any, Self

from redis.exceptions import RedisError, ResponseError

from konductor_core.controller.datastore.fleet import Fleet
from konductor_core.controller.datastore.functions import fields_of
from konductor_core.drivers._async.driver import AsyncDriver
from konductor_core.drivers.failures import is_unsupported
from konductor_core.errors import KonductorError
from konductor_core.storage import acl, keys
from konductor_core.values.guests import USER_PREFIX

if TYPE_CHECKING:
    from collections.abc import Collection

    from konductor_core.settings.config import Settings

__all__ = ["NoRights", "RedisUsers", "namespace_of", "user_of"]

log = logging.getLogger(__name__)


class NoRights(KonductorError):  # noqa: N818 - reads best
    """Redis does not let the controller create users."""


def user_of(namespace: str) -> str:
    """Return the name of a namespace's Redis user."""
    return USER_PREFIX + namespace


def namespace_of(user: str) -> str:
    """Return the namespace of a Redis user, or nothing for one that is of none."""
    return user.removeprefix(USER_PREFIX) if user.startswith(USER_PREFIX) else ""


def _sends_scripts(found: list[dict[str, Any]]) -> bool:
    return any("+eval" in user["commands"].split() for user in found)


class RedisUsers:
    """Creates Redis users on every server, and disables them.

    Servers do not replicate users, and lose them in a restart unless they have an ACL file. Methods raise `NoRights`,
    and `Unavailable` if the master cannot be reached. Failures of replicas are logged, and the caller tries them again.

    The connections of `fleet` are its own and stay open: it can disable a user that has taken all others.
    """

    def __init__(self, settings: Settings) -> None:
        self.driver = AsyncDriver(settings)
        self.fleet = Fleet(settings, self.driver)
        self._is_replicated = settings.redis.topology != "cluster"
        self._writing = asyncio.Lock()  # a user is read, and then written
        self._errors: dict[str, str] = {}
        self._current: set[str] | None = None  # the servers that have answered each command since `outdated`

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        """Close the connections."""
        await self.fleet.close()
        await self.driver.close()

    async def create(
        self,
        namespace: str,
        password: str,
        *,
        keep_former: bool = False,
        scripts: bool = False,
        hosts: Collection[str] = (),
    ) -> None:
        """Create a namespace's user, or reset its rights and password.

        `keep_former` keeps earlier passwords valid. With `scripts`, the user may still send scripts. `hosts` are the
        shared namespaces that it has access to. One that is disabled stays so.
        """
        async with self._writing:
            found = await self._found(namespace)
            digests = {sha256(password.encode()).hexdigest()}  # keeps the password out of command logs
            if keep_former:  # also on a server that has lost them
                digests |= {digest for user in found for digest in user["passwords"]}
            await self._write(namespace, found, digests, hosts, scripts=scripts)

    async def set_hosts(self, namespace: str, hosts: Collection[str]) -> None:
        """Give a namespace's user, if it has one, access to exactly these shared namespaces."""
        async with self._writing:
            found = await self._found(namespace)
            if known := self._trusted(found):
                digests = {digest for user in known for digest in user["passwords"]}
                await self._write(namespace, found, digests, hosts, scripts=_sends_scripts(known))

    async def hosts(self) -> set[tuple[str, frozenset[str]]]:
        """Return each namespace with a user and the others that this has access to, as any server has them."""
        return {
            (name, frozenset(keys.namespace_of(word) for word in words if word.startswith("~")) - {name, ""})
            for _, user, *words in await self._listed()
            if (name := namespace_of(user))
        }

    async def _write(
        self, namespace: str, found: list[dict[str, Any]], digests: set[str], hosts: Collection[str], *, scripts: bool
    ) -> None:
        """Replace a user in one command, so that it never lacks a right that it keeps."""
        state = "off" if any("off" in user["flags"] for user in self._trusted(found)) else "on"
        shared = [word for host in sorted(hosts) for word in acl.keys_and_channels(host)]
        words = ("reset", state, *(f"#{digest}" for digest in digests), *acl.tenant(namespace, scripts=scripts))
        await self._run("ACL", "SETUSER", user_of(namespace), *words, *shared)
        await self._save()

    def _trusted(self, found: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Return a user as the masters have it: a replica may have missed a change."""
        return found[:1] if self._is_replicated else found

    async def _listed(self) -> list[list[str]]:
        """Return the words of each user's rule on each server."""
        return [line.split() for found in (await self._run("ACL", "LIST")).values() for line in found]

    async def sends_scripts(self, namespace: str) -> bool:
        """Return whether a namespace's user may send scripts on any server."""
        return _sends_scripts(await self._found(namespace))

    async def _found(self, namespace: str) -> list[dict[str, Any]]:
        """Return a namespace's user as each server has it."""
        users = (await self._run("ACL", "GETUSER", user_of(namespace))).values()
        return [fields_of(user) for user in users if user]

    async def delete(self, namespace: str) -> None:
        """Delete a namespace's user; the servers close its connections."""
        async with self._writing:
            await self._run("ACL", "DELUSER", user_of(namespace))
        await self._save()

    async def disable(self, namespace: str) -> None:
        """Close all connections of a namespace's user, and let it open none."""
        async with self._writing:
            await self._run("ACL", "SETUSER", user_of(namespace), "off")
        await self._run("CLIENT", "KILL", "USER", user_of(namespace))
        await self._save()

    async def enable(self, namespace: str) -> None:
        """Let a disabled user log in again."""
        async with self._writing:
            await self._run("ACL", "SETUSER", user_of(namespace), "on")
        await self._save()

    async def disabled(self) -> set[str]:
        """Return the namespaces whose user is disabled on any server."""
        lines = await self._listed()
        return {name for _, user, state, *_ in lines if state == "off" and (name := namespace_of(user))}

    async def namespaces(self) -> set[str]:
        """Return the namespaces that have a user on any server."""
        users = {user for found in (await self._run("ACL", "USERS")).values() for user in found}
        return {name for user in users if (name := namespace_of(user))}

    async def outdated(self, namespaces: set[str]) -> tuple[set[str], set[str]]:
        """Return those namespaces whose user must be created again, and others that a returning server has users of.

        A server that was away may have missed any change.
        """
        answers = await self._run("ACL", "USERS")
        returned = answers.keys() - (self._current or set())
        self._current = set(answers)
        if returned:
            return namespaces, {name for each in returned for user in answers[each] if (name := namespace_of(user))}
        return {name for users in answers.values() for name in namespaces if user_of(name) not in users}, set()

    async def _run(self, *words: str) -> dict[str, Any]:
        """Run a command on every server and return the replies of those that could be reached."""
        try:
            answers = await self.fleet.run(*words)
        except (RedisError, OSError) as error:
            raise self.driver.failure(error) from None
        for server, answer in answers.items():
            if is_unsupported(answer):
                raise NoRights(f"Redis does not let the controller run {' '.join(words[:2])}: {answer}")
            self._log(server, answer)
        failed = [answer for answer in answers.values() if isinstance(answer, Exception)]
        if len(failed) == len(answers) or isinstance(answers.get("master"), Exception):
            raise self.driver.failure(failed[0])
        replies = {server: answer for server, answer in answers.items() if not isinstance(answer, Exception)}
        self._current = set(replies) if self._current is None else self._current & replies.keys()
        return replies

    def _log(self, server: str, answer: object) -> None:
        """Log an error of a server when it is new."""
        error = str(answer) if isinstance(answer, Exception) else ""
        if error and self._errors.get(server) != error:
            log.warning("Redis at %s does not accept its users: %s", server, error)
        self._errors[server] = error

    async def _save(self) -> None:
        """Write the users to the ACL files of the servers that have one."""
        try:
            answers = await self.fleet.run("ACL", "SAVE")
        except (RedisError, OSError) as error:
            raise self.driver.failure(error) from None
        for server, answer in answers.items():
            if isinstance(answer, Exception) and not isinstance(answer, ResponseError):
                self._log(server, answer)
