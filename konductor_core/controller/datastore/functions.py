"""Keeps Konductor's libraries of Redis Functions loaded on all masters. Namespaces' users can call but not load them.

The functions are missing on a new master of a cluster, and on a server that has lost its data. Each version is a
library of its own, and several are loaded side by side: pods of the previous release, and images with another release
of the Python library, call their own version. Such a version is removed once nothing has called it for a month, and no
pod from that time is left. That also holds for an unsupported version, whose calls are reported.
"""

import asyncio
import logging
from typing import TYPE_CHECKING, Any, Final, Self

from redis.exceptions import OutOfMemoryError, RedisError

from konductor_core.controller.datastore.redis_servers import RedisServers
from konductor_core.drivers.failures import is_loaded_already, is_unsupported
from konductor_core.storage.functions import LAST_USED
from konductor_core.storage.library import NAME
from konductor_core.storage.old_clients import CHECK_ANSWERED, CHECK_BEGINS, UNSUPPORTED, OldCall, old_call
from konductor_core.storage.source import read_source
from konductor_core.values.durations import DAY

if TYPE_CHECKING:
    from collections.abc import Callable

    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.settings.config import Settings

__all__ = ["FunctionLoader", "fields_of"]

log = logging.getLogger(__name__)

INTERVAL: Final = 2.0
"""Seconds between checks of all masters."""
UNUSED_FOR: Final = 30 * DAY
"""Milliseconds without a call after which another version is removed."""

RESERVE: Final = "konductor_reserve"
RESERVE_TEXT: Final = f"""#!lua name={RESERVE}
redis.register_function('{RESERVE}', function() return 'memory for the next version of the functions' end)
--{"x" * 1_000_000}
"""
"""A library that only occupies memory, because a server at `maxmemory` accepts no functions.

Deleting it frees what the next version needs: twice that version's text while the command is read, and the buffers of
the new controllers' connections.
"""


class FunctionLoader:
    """Loads the functions of this release on every master, and those of other releases that a server has lost.

    At each check, `on_old_call` gets the last call of each unsupported release on each master.
    """

    def __init__(
        self, settings: Settings, store: RedisStore, cache: ClusterCache, on_old_call: Callable[[OldCall], None]
    ) -> None:
        self._redis_servers = RedisServers(settings, store.driver)
        self._store = store
        self._cache = cache
        self._on_old_call = on_old_call
        self._texts = {NAME: read_source(), RESERVE: RESERVE_TEXT}
        """The source of each library that all masters should have, by the library's name."""
        self.problem = ""
        """Why a server lacks functions, for the status of this replica; else empty."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        """Close the connections."""
        await self._redis_servers.close()

    async def run(self) -> None:
        """Load and remove until cancelled."""
        while True:
            try:
                await self._check()
            except (RedisError, OSError) as error:
                log.debug("cannot check the functions in Redis: %s", error)
            await asyncio.sleep(INTERVAL)

    async def _check(self) -> None:
        """Load each library that a master lacks, and remove the other versions that are no longer used."""
        answers = await self._redis_servers.run("FUNCTION", "LIST", "LIBRARYNAME", "konductor_*", masters=True)
        denials = [answer for answer in answers.values() if is_unsupported(answer)]
        if denials:
            self._set_problem(f"Redis does not let the controller load functions: {denials[0]}")
            return
        names_by_server = {
            server: {fields_of(library)["library_name"] for library in libraries}
            for server, libraries in answers.items()
            if not isinstance(libraries, Exception)
        }
        for name in set().union(*names_by_server.values()) - self._texts.keys():
            await self._remember_source(name)
        missing = [name for name in self._texts if any(name not in names for names in names_by_server.values())]
        problem = ""
        for name in missing:
            problem = await self._load(name) or problem
        self._set_problem(problem)
        # This comes before `_is_unused`, whose first question to a library would otherwise pass for a call.
        await self._find_old_calls()
        for name in self._texts.keys() - {NAME, RESERVE, *missing}:
            if await self._is_unused(name):
                log.info("removing the functions %s, which nothing calls any more", name)
                await self._run("FUNCTION", "DELETE", name)
                del self._texts[name]

    async def _find_old_calls(self) -> None:
        """Ask the libraries of unsupported releases when they were last called, and pass on the calls."""
        for library in self._texts.keys() & UNSUPPORTED.keys():
            await self._run("FCALL", CHECK_BEGINS, "0", library)
            last_used_ms = await self._redis_servers.run("FCALL", library + LAST_USED, "0", masters=True)
            if any(isinstance(answer, Exception) for answer in last_used_ms.values()):
                continue  # a master may have just lost the library, which the next check loads again
            first_checks_ms = await self._run("FCALL", CHECK_ANSWERED, "0", library)
            now_ms = await self._store.now_ms()
            for server in first_checks_ms.keys() & last_used_ms.keys():
                if call := old_call(library, int(last_used_ms[server]), first_checks_ms[server], now_ms):
                    self._on_old_call(call)

    async def _remember_source(self, name: str) -> None:
        """Read the source of another version from the masters, so that it can be loaded on a server that lacks it."""
        for libraries in (await self._run("FUNCTION", "LIST", "LIBRARYNAME", name, "WITHCODE")).values():
            for library in libraries:
                self._texts[name] = fields_of(library)["library_code"]

    async def _load(self, name: str) -> str:
        """Load a library on all masters. Return why a master has refused it, or empty text.

        If a master has just become full, free the memory of the reserve, and then that of cached scripts, and try
        again.
        """
        errors = await self._try_to_load(name)
        if name == RESERVE:
            return ""  # it only occupies memory, so nothing needs it, and nothing is freed for it
        for freeing_command in (("FUNCTION", "DELETE", RESERVE), ("SCRIPT", "FLUSH")):
            # Without a `problem` from the last check, a master that is out of memory has only just become full.
            if not self.problem and any(isinstance(error, OutOfMemoryError) for error in errors):
                await self._redis_servers.run(*freeing_command, masters=True)
                errors = await self._try_to_load(name)
        return f"Redis does not accept the functions {name}: {errors[0]}" if errors else ""

    async def _try_to_load(self, name: str) -> list[Exception]:
        """Load a library on all masters, and return the errors of those that refused it."""
        answers = await self._redis_servers.run("FUNCTION", "LOAD", self._texts[name], masters=True)
        errors = [answer for answer in answers.values() if isinstance(answer, Exception)]
        return [error for error in errors if not is_loaded_already(error)]

    def _set_problem(self, problem: str) -> None:
        """Set `problem`, and log it if it is new. Empty text means that there is no problem any more."""
        if problem and problem != self.problem:
            log.warning("%s", problem)
        self.problem = problem

    async def _is_unused(self, name: str) -> bool:
        """Return whether a library was not called for `UNUSED_FOR`, and no pod from before its last call is left."""
        if not self._cache.synced:
            return False
        replies = await self._run("FCALL", name + LAST_USED, "0")
        last_used_ms = [int(reply) for reply in replies.values()]
        if not last_used_ms or max(last_used_ms) > await self._store.now_ms() - UNUSED_FOR:
            return False
        return not self._cache.has_connected_pod(max(last_used_ms))

    async def _run(self, *words: str) -> dict[str, Any]:
        """Run a command on every master, and return the replies of those on which it has succeeded."""
        answers = await self._redis_servers.run(*words, masters=True)
        return {server: answer for server, answer in answers.items() if not isinstance(answer, Exception)}


def fields_of(reply: Any) -> dict[str, Any]:  # noqa: ANN401 - any reply
    """Return a Redis reply of names and values as a dictionary. RESP3 sends a map, and RESP2 a flat list."""
    return reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2], strict=True))
