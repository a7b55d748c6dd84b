"""The paths of the API, and the HTTP status of each error. `docs/local-api.yaml` describes both as OpenAPI."""

import re
from http import HTTPStatus
from math import ceil
from typing import TYPE_CHECKING, Final

from konductor_core.errors import (
    AlreadyDone,
    AlreadyWaiting,
    BelowZero,
    Denied,
    Failed,
    Impossible,
    InvalidInput,
    KonductorError,
    NotFound,
    NotHolder,
    NotShared,
    Superseded,
    Unavailable,
    WaitTimeout,
    WouldBlock,
    quoted,
)
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import split_key
from konductor_core.values.references import log_typo
from konductor_sidecar.api.documents import Body
from konductor_sidecar.api.http import Refusal, Reply
from konductor_sidecar.api.latches import LatchVerbs
from konductor_sidecar.api.leases import LeaseVerbs

if TYPE_CHECKING:
    from konductor_sidecar.api.documents import Document, Verb
    from konductor_sidecar.api.http import Request
    from konductor_sidecar.api.pod_leases import ApiPodLeases

__all__ = ["Routes"]

HELD: Final = "/v1/held"

_STATUS: Final[dict[type[KonductorError], HTTPStatus]] = {
    NotFound: HTTPStatus.NOT_FOUND,
    WaitTimeout: HTTPStatus.GATEWAY_TIMEOUT,
    WouldBlock: HTTPStatus.CONFLICT,
    AlreadyWaiting: HTTPStatus.CONFLICT,
    NotHolder: HTTPStatus.CONFLICT,
    AlreadyDone: HTTPStatus.CONFLICT,
    BelowZero: HTTPStatus.CONFLICT,
    Superseded: HTTPStatus.CONFLICT,
    Impossible: HTTPStatus.UNPROCESSABLE_ENTITY,
    Denied: HTTPStatus.FORBIDDEN,
    NotShared: HTTPStatus.FORBIDDEN,
    Failed: HTTPStatus.GONE,
    Unavailable: HTTPStatus.SERVICE_UNAVAILABLE,
    InvalidInput: HTTPStatus.BAD_REQUEST,
}


def _status(error: KonductorError) -> HTTPStatus:
    """Return the HTTP status for an error: that of its nearest class in `_STATUS`, or else 500."""
    if isinstance(error, Refusal):
        return error.status
    return next((_STATUS[base] for base in type(error).__mro__ if base in _STATUS), HTTPStatus.INTERNAL_SERVER_ERROR)


class Routes:
    """Finds the handler for a request and runs it.

    `GET /v1/PLURAL/NAME[/KEY]` returns an object's status, and `POST /v1/PLURAL/NAME[/KEY]/VERB` acts on the object.
    """

    def __init__(self, pod_leases: ApiPodLeases) -> None:
        self._namespace = pod_leases.k.namespace
        self._leases = LeaseVerbs(pod_leases)
        self._verbs: dict[tuple[str, str], tuple[Kind, Verb]] = {
            (kind.plural, verb): (kind, handler)
            for verbs in (LatchVerbs(pod_leases.k).verbs, self._leases.verbs)
            for (kind, verb), handler in verbs.items()
        }
        """(plural, verb) → the kind and the handler. The verb is empty for the status."""

    async def answer(self, request: Request) -> Reply:
        """Return the reply to a request; errors are replies, too."""
        try:
            return Reply(HTTPStatus.OK, await self._act(request))
        except KonductorError as error:
            status = _status(error)
            headers = {"Retry-After": "1"} if status == HTTPStatus.SERVICE_UNAVAILABLE else {}
            if isinstance(error, WouldBlock) and error.retry_after is not None:
                headers["Retry-After"] = str(ceil(error.retry_after))
            return Reply(status, error.to_dict(), headers)

    async def _act(self, request: Request) -> Document:
        """Parse a request's path, and return the document from its handler. Raises `KonductorError`."""
        path, query, _ = request.path.partition("?")
        if query:
            raise InvalidInput(f"the query of {quoted(request.path)} is not read: send a JSON object as body")
        if path == HELD:
            _check_method(request, path, "GET")
            return self._leases.held(Body(request.body))
        version, _, rest = path.removeprefix("/").partition("/")
        plural, _, target = rest.partition("/")
        name, _, verb = target.rpartition("/")
        # The last segment is a verb or a key. A known verb counts in a GET too, which then gets a 405.
        if name and (request.method == "POST" or (plural, verb) in self._verbs):
            target = name
        else:
            verb = ""
        route = self._verbs.get((plural, verb)) if version == "v1" and target else None
        if route is None:
            raise self._unknown(path)
        _check_method(request, path, "POST" if verb else "GET")
        kind, handler = route
        if "/" not in target:  # the OpenAPI document has name and key in one parameter, as `table%2Fcustomers`
            target = re.sub("%2F", "/", target, count=1, flags=re.IGNORECASE)
        name, key = split_key(target)
        log_typo(target)  # only logs, if the key looks like a typo
        return await handler(ObjectRef(kind, self._namespace, name, key), Body(request.body))

    def _unknown(self, path: str) -> Refusal:
        known = ", ".join(f"/v1/{plural}/NAME{f'/{verb}' if verb else ''}" for plural, verb in self._verbs)
        return Refusal(HTTPStatus.NOT_FOUND, f"there is no path {quoted(path)}", hint=f"known are {HELD}, {known}")


def _check_method(request: Request, path: str, method: str) -> None:
    if request.method != method:
        what = f"{quoted(request.method)} is not for {path}"
        raise Refusal(HTTPStatus.METHOD_NOT_ALLOWED, what, hint=f"use {method}")
