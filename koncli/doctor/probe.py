"""Sends the commands of doctor's checks to Redis: once and without retries, so that each failure is seen.

In a Redis Cluster, they go to the server that has the namespace's keys.
"""

from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from redis.exceptions import NoPermissionError, RedisError, ResponseError

from konductor_core.drivers.eviction import info_fields
from konductor_core.drivers.failures import cannot_load, is_unsupported, lacks_functions
from konductor_core.drivers.pipelines import Pipeline
from konductor_core.flows.protocol.steps import Command
from konductor_core.storage import keys

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.client import Konductor
    from konductor_core.drivers._sync.server import Server
    from konductor_core.errors import KonductorError
    from konductor_core.flows.protocol.steps import Call, Words

ASK_AN_ADMINISTRATOR: Final = "run koncli doctor as an administrator of the server"


class RefusedError(Exception):
    """The server answered a command with an error."""

    def __init__(self, error: ResponseError, failure: KonductorError) -> None:
        super().__init__(str(error))
        self.failure = failure
        """The same error as a `KonductorError`, with a message for the user."""
        self.forbidden = is_unsupported(error)
        """True if the command is denied to this user, or disabled on the server (`rename-command`)."""
        self.denied = isinstance(error, NoPermissionError)
        """True only if the command is denied to this user."""
        self.lacks_functions = lacks_functions(error) or cannot_load(error)
        """True if the server does not have the function that was called."""


class Probe:
    """Sends commands for the checks. A command raises `RefusedError`, or `Unavailable` if the connection is lost."""

    def __init__(self, client: Konductor) -> None:
        self.settings = client.settings
        self.url = client.settings.redis
        self.namespace = client.namespace
        self._driver = client.driver

    @property
    def key(self) -> str:
        """The only key that the checks write. They remove it, and it has a TTL."""
        return keys.index(self.namespace).removesuffix("index") + "doctor"

    @property
    def channel(self) -> str:
        """A channel of an object that cannot exist, so that only the check subscribes to it."""
        return keys.index(self.namespace).removesuffix("index") + "barrier:_doctor:state"

    def server(self, key: str = "") -> Server:
        """Return the server that has the Redis key `key`; by default, the one that has the namespace's keys."""
        try:
            return self._driver.servers.owner(key or self.key)
        except (RedisError, OSError) as error:
            raise self.failure(error) from None

    def ask(self, *words: str | int) -> Any:  # noqa: ANN401 - each command has its own reply
        """Send a command and return its reply."""
        return self.perform(Command(words))

    def ask_owner(self, command: str, key: str) -> Any:  # noqa: ANN401 - as above
        """Send `COMMAND KEY` to the server that has `key`, a key outside the namespace, and return the reply."""
        return self.perform(Command((command, key)), key)

    def perform(self, step: Call | Command | Pipeline, key: str = "") -> Any:  # noqa: ANN401 - as above
        """Send a command, or run a script as the drivers do, and return the reply."""
        server = self.server(key)
        try:
            return server.perform(step).reply
        except ResponseError as error:
            raise RefusedError(error, self.failure(error)) from None
        except (RedisError, OSError) as error:
            raise self.failure(error) from None

    def refusals(self, commands: Sequence[Words]) -> list[RefusedError | None]:
        """Send commands in one round trip, and return the server's refusal of each, if any."""
        pipeline = Pipeline({position: Command(words) for position, words in enumerate(commands)})
        with suppress(RefusedError):  # a refusal that may pass leaves its command unanswered, and is repeated below
            self.perform(pipeline)
        refusals: list[RefusedError | None] = [None] * len(commands)
        for position, reply in pipeline.replies.items():
            if isinstance(reply, ResponseError):
                refusals[position] = RefusedError(reply, self.failure(reply))
        for position, command in pipeline.unanswered.items():
            try:
                self.perform(command)
            except RefusedError as refused:
                refusals[position] = refused
        return refusals

    def failure(self, error: Exception) -> KonductorError:
        """Convert an error of the connection or the server to a `KonductorError` with a remedy."""
        return self._driver.failure(error)

    @cached_property
    def info(self) -> dict[str, str] | None:
        """The fields of INFO, or None where this user may not ask."""
        try:
            return info_fields(str(self.ask("INFO")))
        except RefusedError:
            return None

    @cached_property
    def about(self) -> dict[str, str]:
        """Name, version, mode and role of the server, from HELLO, which every user may send, and from INFO."""
        try:
            reply = self.ask("HELLO")
            details = {str(name): str(value) for name, value in zip(reply[::2], reply[1::2], strict=True)}
        except RefusedError:
            details = {}
        info = self.info or {}
        info_field_names = {"server": "server_name", "version": "redis_version", "mode": "redis_mode", "role": "role"}
        details |= {name: info[field] for name, field in info_field_names.items() if field in info}
        return details | ({"server": "valkey", "version": info["valkey_version"]} if "valkey_version" in info else {})

    def config(self, name: str) -> str | None:
        """Return a setting of the server, or None where this user may not ask."""
        try:
            reply = self.ask("CONFIG", "GET", name)
        except RefusedError:
            return None
        return str(reply[1]) if reply else None
