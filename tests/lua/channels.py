"""Listens to the messages that functions publish."""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from tests.lua.bench import Bench


class Channel:
    """A subscription, and what it has heard."""

    def __init__(self, bench: Bench, name: str) -> None:
        self._pubsub: Any = bench.client.pubsub()
        self._pubsub.subscribe(name)
        assert self._read()["type"] == "subscribe"

    def _read(self) -> Any:
        return self._pubsub.get_message(timeout=0.2)

    def heard(self) -> list[str]:
        found = []
        while message := self._read():
            found.append(message["data"])
        return found
