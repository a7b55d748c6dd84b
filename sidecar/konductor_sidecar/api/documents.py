"""The JSON documents of the keeper's local API: reads the fields of requests, and has helpers for all handlers."""

import json
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import InvalidInput, did_you_mean, quoted
from konductor_core.values.durations import MINUTE, to_ms, to_text
from konductor_core.values.identity import ObjectRef

if TYPE_CHECKING:
    from konductor_core.aio import AsyncKonductor

__all__ = ["Body", "Document", "Verb", "handle", "status"]

MAX_WAIT_MS: Final = 5 * MINUTE
"""Longest wait of one request; clients repeat it for a longer one."""


class Body:
    """A request's JSON body. Its methods read one field each, and raise `InvalidInput` for a wrong type.

    A handler reads all the fields that it accepts, and then calls `done`, which refuses any others.
    """

    def __init__(self, data: bytes) -> None:
        self._read: set[str] = set()
        """The names of the fields that the handler has asked for."""
        try:
            document = json.loads(data) if data.strip() else {}
        except json.JSONDecodeError as error:
            raise InvalidInput(f"the body is not JSON from line {error.lineno}, column {error.colno} on") from None
        except UnicodeError:
            raise InvalidInput("the body is not JSON: send it as UTF-8") from None
        except ValueError, RecursionError:
            raise InvalidInput(
                "the body is not JSON that a request takes: it is nested too deeply, or has a huge number"
            ) from None
        if not isinstance(document, dict):
            raise InvalidInput(f"the body is {_shown(document)}: send a JSON object, or nothing")
        self._fields: dict[str, Any] = document

    def text(self, name: str) -> str | None:
        """Return a text, or None if it is absent."""
        value = self._get(name)
        if value is not None and not isinstance(value, str):
            raise InvalidInput(f"{name} {_shown(value)} is not text")
        return value

    def words(self, name: str) -> str | None:
        """Return a text, or the texts of a list with spaces between them; None if it is absent."""
        value = self._get(name)
        if isinstance(value, list) and all(isinstance(word, str) for word in value):
            return " ".join(value)
        return self.text(name)

    def whole(self, name: str) -> int | None:
        """Return a whole number, or None if it is absent."""
        value = self._get(name)
        if value is not None and (not isinstance(value, int) or isinstance(value, bool)):
            raise InvalidInput(f"{name} {_shown(value)} is not a whole number")
        return value

    def flag(self, name: str) -> bool | None:
        """Return true or false, or None if it is absent."""
        value = self._get(name)
        if value is not None and not isinstance(value, bool):
            raise InvalidInput(f"{name} {_shown(value)} is neither true nor false")
        return value

    def ttl(self) -> str | None:
        """Return the duration `ttl`, or None if it is absent."""
        value = self.text("ttl")
        if value is not None:
            to_ms(value, what="ttl")
        return value

    def timeout(self, default: str) -> str:
        """Return the duration `timeout`, or `default` if it is absent. One above `MAX_WAIT_MS` is refused."""
        given = self.text("timeout")
        value = default if given is None else given
        if to_ms(value, what="timeout") > MAX_WAIT_MS:
            most = to_text(MAX_WAIT_MS)
            raise InvalidInput(f"timeout {quoted(value)} is too long for one request: use at most {most}")
        return value

    def done(self) -> None:
        """Refuse the fields that were not read."""
        for name in self._fields:
            if name not in self._read:
                if guess := did_you_mean(name, self._read):
                    advice = f"did you mean {guess}?"
                elif self._read:
                    advice = f"known are {', '.join(sorted(self._read))}"
                else:
                    advice = "this request takes none"
                raise InvalidInput(f"the field {quoted(name)} is unknown: {advice}")

    def _get(self, name: str) -> Any:  # noqa: ANN401 - JSON holds anything; the callers check
        self._read.add(name)
        return self._fields.get(name)


def _shown(value: object) -> str:
    """Return a value of a request as an error message shows it: in JSON's spelling, with containers abbreviated."""
    if isinstance(value, list | dict):
        return "[…]" if isinstance(value, list) else "{…}"
    return json.dumps(value) if value is None or isinstance(value, bool | float) else quoted(value)


Document = dict[str, Any]
Verb = Callable[[ObjectRef, Body], Awaitable[Document]]
"""The handler of a path: called with the object and the request's body."""


def handle(k: AsyncKonductor, ref: ObjectRef) -> Any:  # noqa: ANN401 - each kind has its own class
    """Return the library's handle for an object."""
    return getattr(k, ref.kind.lower())(ref.name, key=ref.key or None)


async def status(k: AsyncKonductor, ref: ObjectRef, body: Body) -> Document:
    """Return the object's status, as `koncli KIND status NAME -o json` prints it."""
    body.done()
    document: Document = (await handle(k, ref).status()).to_dict()
    return document
