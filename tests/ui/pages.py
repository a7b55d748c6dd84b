"""The state behind a page, and what serving it costs Redis."""

from typing import TYPE_CHECKING, Any

from koncli.ui.state import State
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
from tests.support.snapshots import NOW

if TYPE_CHECKING:
    import redis


def commands(client: redis.Redis) -> tuple[float, int]:
    """Return the server's time in seconds, and how many commands it has processed."""
    seconds, microseconds = client.time()
    return seconds + microseconds / 1e6, client.info("stats")["total_commands_processed"]


def state(*statuses: Any) -> State:
    return State.at(NOW, NamespaceSnapshot("etl", statuses))
