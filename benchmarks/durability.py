"""One process acquires and releases a free permit, on servers that guard a grant in different ways.

The replica is on the same machine. With `volatile-lru`, the client checks for evictions after each grant.
"""

import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Final

from benchmarks.figures import Line, line
from benchmarks.harness import NAMESPACE, Place, interleave, settle
from konductor_core import Konductor
from tests.support.servers import Server

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["TITLE", "run"]

TITLE: Final = "Acquire and release, by durability"
PAIRS: Final = 50
"""Pairs in a round."""
REPLICATED: Final = "with a replica"
SERVERS: Final = {
    "in memory": {},
    "`appendfsync everysec`": {"appendonly": "yes", "appendfsync": "everysec"},
    "`appendfsync always`": {"appendonly": "yes", "appendfsync": "always"},
    REPLICATED: {"repl-diskless-sync-delay": "0"},
    "with `volatile-lru`": {"maxmemory": "1gb", "maxmemory-policy": "volatile-lru"},
}
"""The configuration of each server."""


def run(place: Place) -> list[Line]:
    """Time one pair after the other, on each server in turn."""
    with ExitStack() as stack:

        def start(options: dict[str, str]) -> Server:
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="konductor-bench-")))
            return stack.enter_context(Server(place.options.server, directory, tcp=True, options=options))

        servers = {name: start(options) for name, options in SERVERS.items()}
        start({"replicaof": f"127.0.0.1 {servers[REPLICATED].port}"})
        with servers[REPLICATED].client() as master:
            settle(lambda: bool(master.set("started", 1) and master.wait(1, 100)))
        pairs = {
            name: _pair(stack.enter_context(Konductor(server.tcp_url, namespace=NAMESPACE)))
            for name, server in servers.items()
        }
        seconds = interleave(pairs, rounds=place.options.rounds(40, 10), each=PAIRS)
    return [line(name, [each * 1e6 for each in times], "µs") for name, times in seconds.items()]


def _pair(k: Konductor) -> Callable[[], object]:
    semaphore = k.semaphore("x")
    semaphore.define(1)
    return lambda: semaphore.acquire().release()
