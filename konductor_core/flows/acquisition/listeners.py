"""The calls of a listener, which waits for the messages of many requests on a few connections."""

from itertools import chain
from typing import TYPE_CHECKING

from konductor_core.flows.protocol.steps import Call, Lane, Words
from konductor_core.storage import keys
from konductor_core.storage.functions import FUNCTIONS

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["heartbeat_call", "listen_call"]


def listen_call(namespace: str, listener: str, requests: Sequence[str], messages: Sequence[tuple[str, str]]) -> Call:
    """Return the call that names the listener of `requests`, and sends `messages`: each a list and a text."""
    arguments: Words = (listener, len(requests), *requests, *chain.from_iterable(messages))
    return Call(FUNCTIONS["permit_listen"], keys.listener(namespace, listener), arguments, lane=Lane.LISTENER)


def heartbeat_call(namespace: str, listener: str, requests: Sequence[str]) -> Call:
    """Return the heartbeat for those of `requests` that are far back in a queue. Its reply ends with their IDs."""
    return Call(FUNCTIONS["permit_stay"], keys.listener(namespace, listener), tuple(requests), lane=Lane.LISTENER)
