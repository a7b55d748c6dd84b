"""A master and its replica behind one name, as a managed Redis has them: in a failover, only new connections follow."""

import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from tests.support.proxy import Proxy
from tests.support.sentinels import role
from tests.support.servers import Kind, Server, until

if TYPE_CHECKING:
    import redis

__all__ = ["NamedPair"]


class NamedPair:
    """Two servers that change places, and their one URL. `client` reads what is replicated from either."""

    def __init__(self, kind: Kind) -> None:
        self._stack = ExitStack()
        self.master, self.replica = (self._server(kind) for _ in range(2))
        self.name = Proxy(self.master)

    @staticmethod
    def _server(kind: Kind) -> Server:
        directory = Path(tempfile.mkdtemp(prefix="konductor-"))
        return Server(kind, directory, tcp=True, options={"repl-diskless-sync-delay": "0"})

    @property
    def url(self) -> str:
        return self.name.tcp_url

    def client(self, **options: Any) -> redis.Redis:
        return self.master.client(**options)

    def fail_over(self) -> None:
        """Let the two change places without losing a write. Connections that are open stay with the former master."""
        with self.master.client() as client:
            client.execute_command("FAILOVER")
        until(lambda: role(self.replica)[0] == "master", "the replica is the master")
        self.name.lead_to(self.replica)
        self.master, self.replica = self.replica, self.master

    def abandon_replica(self) -> None:
        """Let the replica follow nothing any more: it hears of no change, and stays a replica."""
        with self.replica.client() as client:
            client.replicaof("127.0.0.1", "1")

    def __enter__(self) -> Self:
        for server in (self.master, self.replica):
            self._stack.enter_context(server)
        with self.replica.client() as client:
            client.replicaof("127.0.0.1", str(self.master.port))
        until(lambda: role(self.replica)[3] == "connected", "the replica has its master")
        self._stack.enter_context(self.name)
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()
