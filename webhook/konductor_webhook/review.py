"""AdmissionReview v1: requests and responses of the API server, and the JSON Patch (RFC 6902) of a changed object."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, NoReturn

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.shapes import mapping, text

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from konductor_core.pods.parsed_annotations import ParsedAnnotations
    from konductor_core.values.shapes import Json

__all__ = ["Request", "Verdict", "answer", "difference", "read"]

API_VERSION: Final = "admission.k8s.io/v1"

MAX_PARTS: Final = 200_000
"""Lists and mappings in a review: each takes at least 100 bytes of memory."""

_WARNING_LENGTH: Final = 256
"""Longest warning, in characters: the API server may cut longer ones."""


@dataclass(frozen=True, slots=True)
class Request:
    """An admission request. `kind` is (group, kind); `old` is empty except for an update or a deletion."""

    uid: str
    kind: tuple[str, str]
    operation: str
    namespace: str
    resource: str
    subresource: str
    object: Json
    old: Json
    dry_run: bool = False


@dataclass(frozen=True, slots=True)
class Verdict:
    """The answer. A `refusal` is the reason to deny the request; `patch` has the operations of a JSON Patch.

    `requested` is the coordination of a pod that is admitted.
    """

    refusal: str | None = None
    warnings: tuple[str, ...] = ()
    patch: tuple[dict[str, Any], ...] = ()
    requested: ParsedAnnotations | None = field(default=None, compare=False)


def read(body: bytes) -> Request:
    """Return the request in `body`. Raises `InvalidInput` unless that is an AdmissionReview v1 with a request."""
    if body.count(b"{") + body.count(b"[") > MAX_PARTS:
        raise InvalidInput(f"the review has more than {MAX_PARTS} lists and mappings: send a smaller object")
    try:
        review = json.loads(body, parse_constant=_no_number)
    except RecursionError:
        raise InvalidInput("the review is nested too deeply: send what the API server sends") from None
    except ValueError:  # not JSON, not UTF-8, or an endless number
        raise InvalidInput("the review is not JSON: send an AdmissionReview") from None
    if not isinstance(review, dict) or (review.get("apiVersion"), review.get("kind")) != (
        API_VERSION,
        "AdmissionReview",
    ):
        raise InvalidInput(f"the document is not an AdmissionReview of {API_VERSION}: send one")
    request = mapping(review, "request")
    kind = mapping(request, "kind", "request.")
    uid = text(request, "uid", "request.")
    if not uid:
        raise InvalidInput("request.uid is missing: send what the API server sends")
    return Request(
        uid=uid,
        kind=(text(kind, "group", "request.kind."), text(kind, "kind", "request.kind.")),
        operation=text(request, "operation", "request."),
        namespace=text(request, "namespace", "request."),
        resource=text(mapping(request, "resource", "request."), "resource", "request.resource."),
        subresource=text(request, "subResource", "request."),
        object=mapping(request, "object", "request."),
        old=mapping(request, "oldObject", "request."),
        dry_run=request.get("dryRun") is True,
    )


def _no_number(constant: str) -> NoReturn:
    raise ValueError(f"{quoted(constant)} is not JSON")


def answer(request: Request, verdict: Verdict) -> bytes:
    """Return the AdmissionReview that carries the verdict."""
    response: dict[str, Any] = {"uid": request.uid, "allowed": verdict.refusal is None}
    if verdict.refusal is not None:
        response["status"] = {"code": 400, "reason": "BadRequest", "message": verdict.refusal}
    elif verdict.patch:
        response["patchType"] = "JSONPatch"
        response["patch"] = base64.b64encode(_compact(verdict.patch)).decode()
    if verdict.warnings:
        response["warnings"] = [_cut(warning) for warning in verdict.warnings]
    return _compact({"apiVersion": API_VERSION, "kind": "AdmissionReview", "response": response})


def _compact(document: Json | Iterable[Json]) -> bytes:
    return json.dumps(document, separators=(",", ":")).encode()


def _cut(warning: str) -> str:
    return warning if len(warning) <= _WARNING_LENGTH else warning[: _WARNING_LENGTH - 1] + "…"


def difference(before: Json, after: Json, path: str = "") -> Iterator[dict[str, Any]]:
    """Yield the operations that turn `before` into `after`. A list is replaced if more than its end differs.

    Parts that both share are skipped at once. They are most of a large pod.
    """
    for key in before:
        if key not in after:
            yield {"op": "remove", "path": f"{path}/{_escaped(key)}"}
    for key, value in after.items():
        if key not in before:
            yield {"op": "add", "path": f"{path}/{_escaped(key)}", "value": value}
        elif before[key] is not value:
            yield from _changes(before[key], value, f"{path}/{_escaped(key)}")


def _changes(old: Any, new: Any, place: str) -> Iterator[dict[str, Any]]:  # noqa: ANN401 - any JSON
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        yield from difference(old, new, place)
    elif isinstance(old, list) and isinstance(new, list) and _grown(old, new):
        for index, (former, present) in enumerate(zip(old, new, strict=False)):
            if former is not present:
                yield from _changes(former, present, f"{place}/{index}")
        yield from ({"op": "add", "path": f"{place}/-", "value": value} for value in new[len(old) :])
    elif old != new:
        yield {"op": "replace", "path": place, "value": new}


def _grown(old: list[Any], new: list[Any]) -> bool:
    """Return whether `new` starts with the entries of `old`; their fields may differ."""
    return len(old) <= len(new) and all(
        former is present or (isinstance(former, Mapping) and isinstance(present, Mapping) and _same(former, present))
        for former, present in zip(old, new, strict=False)
    )


def _same(former: Json, present: Json) -> bool:
    return former.get("name") is not None and former.get("name") == present.get("name")


def _escaped(key: str) -> str:
    return key.replace("~", "~0").replace("/", "~1")
