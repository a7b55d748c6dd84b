"""`Konductor`, the client for threads."""

from __future__ import annotations

from typing import TYPE_CHECKING

from konductor_core.drivers import browsing
from konductor_core.handles._sync import client
from konductor_core.storage import keys

if TYPE_CHECKING:
    from collections.abc import Generator

    from konductor_core.values.identity import Kind

__all__ = ["Konductor"]


class Konductor(client.Konductor):
    """Access to the objects of one namespace. Threads may share it.

    It connects when it is first used. Close it, or use it as a context manager. In place of a `url` it takes a client
    of redis-py, valkey-py or fakeredis, and opens connections like that client's; it never uses or closes the client.

    An argument that is not given comes from `KONDUCTOR_*` variables, then from the config file, then from the pod.
    Without a `holder`, each lease gets a holder of its own. `credential_provider` is a `CredentialProvider` of
    redis-py: each new connection asks it for user name and password. `call_timeout` limits each call to Redis, with its
    retries. Raises `InvalidInput`.
    """

    def nudges(self, interval: float = 1.0) -> Generator[tuple[Kind, str] | None]:
        """Yield each object as it changes, and None after every `interval` seconds without a change.

        It also yields None once it listens, and after each reconnect: changes may have been missed. Closing the
        generator releases its connection.
        """
        return browsing.nudges(self.driver, keys.nudge(self.namespace), interval)
