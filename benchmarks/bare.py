"""The commands of a contended permit from a bare connection: the most that a client could reach."""

import os
from time import sleep
from typing import TYPE_CHECKING, Any

import hiredis
import redis

from benchmarks.harness import NAMESPACE
from konductor_core.flows.acquisition.permits import RELEASE, RENEW
from konductor_core.flows.acquisition.requests import ACQUIRE
from konductor_core.storage import keys
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["bare"]


def bare(url: str, hold: float, *, pipelined: bool = False) -> Callable[[], bool]:
    """Return an operation that holds a permit of `semaphore/x`. With `pipelined` it queues and blocks in one write."""
    connection: Any = redis.ConnectionPool.from_url(url, protocol=2, decode_responses=True).make_connection()
    semaphore, read = keys.ObjectKeys(NAMESPACE, Kind.SEMAPHORE, "x"), connection.read_response

    def send(*commands: tuple[str | int, ...]) -> None:
        connection.send_packed_command((b"".join(map(hiredis.pack_command, commands)),))

    def acquire(holder: str) -> str:
        ask = ("FCALL", ACQUIRE, 1, semaphore.meta, holder, holder, "wait", 0, -1, "", "", "", 1)
        block = ("BLPOP", keys.wake(NAMESPACE, holder), semaphore.guard, "0.05")
        while True:
            send(ask, block) if pipelined else send(ask)
            reply = read()
            if reply[0] == "granted":
                if pipelined:
                    read()
                return str(reply[2])
            if not pipelined:
                send(block)
            while (message := read()) and not message[1].startswith("granted"):
                send(block)
            if message:
                token: str = message[1].split()[2]
                send(("FCALL", RENEW, 1, semaphore.meta, holder, token, -1))
                read()
                return token

    def once() -> bool:
        holder = os.urandom(16).hex()
        token = acquire(holder)
        sleep(hold)
        send(("FCALL", RELEASE, 1, semaphore.meta, os.urandom(16).hex(), holder, token, "released", ""))
        return bool(read()[0] == "released")

    return once
