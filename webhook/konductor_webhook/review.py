"""The wire format of admission: parses and writes AdmissionReview v1, and computes the JSON Patch (RFC 6902)."""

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
"""The most lists and mappings in a review. Parsed, each takes at least 100 bytes of memory."""

_MAX_WARNING_CHARS: Final = 256
"""Longest warning, in characters: the API server may cut longer ones."""


@dataclass(frozen=True, slots=True)
class Request:
    """The fields of an admission request that the webhook uses."""

    uid: str
    kind: tuple[str, str]
    """The object's API group and kind, such as `("batch", "Job")`."""
    operation: str
    namespace: str
    resource: str
    subresource: str
    object: Json
    old: Json
    """The request's `oldObject`. Empty except for an update or a deletion."""
    dry_run: bool = False


@dataclass(frozen=True, slots=True)
class Verdict:
    """The webhook's answer to one request. The default allows it unchanged."""

    refusal: str | None = None
    """The reason to deny the request, or None to allow it."""
    warnings: tuple[str, ...] = ()
    patch: tuple[dict[str, Any], ...] = ()
    """The operations of a JSON Patch."""
    requested: ParsedAnnotations | None = field(default=None, compare=False)
    """The parsed annotations of a pod that is admitted, for further checks. They are not sent to the API server."""


def read(body: bytes) -> Request:
    """Return the request in `body`. Raises `InvalidInput` unless that is an AdmissionReview v1 with a request."""
    if body.count(b"{") + body.count(b"[") > MAX_PARTS:
        raise InvalidInput(f"the review has more than {MAX_PARTS} lists and mappings: send a smaller object")
    try:
        review = json.loads(body, parse_constant=_refuse_constant)
    except RecursionError:
        raise InvalidInput("the review is nested too deeply: send what the API server sends") from None
    except ValueError:  # not JSON, not UTF-8, or an endless number
        raise InvalidInput("the review is not JSON: send an AdmissionReview") from None
    is_review = (
        isinstance(review, dict) and review.get("apiVersion") == API_VERSION and review.get("kind") == "AdmissionReview"
    )
    if not is_review:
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


def _refuse_constant(constant: str) -> NoReturn:
    """Reject `NaN` and `Infinity`, which Python's parser would accept."""
    raise ValueError(f"{quoted(constant)} is not JSON")


def answer(request: Request, verdict: Verdict) -> bytes:
    """Return the AdmissionReview that carries the verdict."""
    response: dict[str, Any] = {"uid": request.uid, "allowed": verdict.refusal is None}
    if verdict.refusal is not None:
        response["status"] = {"code": 400, "reason": "BadRequest", "message": verdict.refusal}
    elif verdict.patch:
        response["patchType"] = "JSONPatch"
        response["patch"] = base64.b64encode(_compact_json(verdict.patch)).decode()
    if verdict.warnings:
        response["warnings"] = [_shortened(warning) for warning in verdict.warnings]
    return _compact_json({"apiVersion": API_VERSION, "kind": "AdmissionReview", "response": response})


def _compact_json(document: Json | Iterable[Json]) -> bytes:
    return json.dumps(document, separators=(",", ":")).encode()


def _shortened(warning: str) -> str:
    return warning if len(warning) <= _MAX_WARNING_CHARS else warning[: _MAX_WARNING_CHARS - 1] + "…"


def difference(before: Json, after: Json, path: str = "") -> Iterator[dict[str, Any]]:
    """Yield the JSON Patch operations that turn `before` into `after`, which are at the JSON Pointer `path`.

    Values that are the same Python object in both are skipped without a comparison. They are most of a large pod.
    """
    for key in before:
        if key not in after:
            yield {"op": "remove", "path": f"{path}/{_escaped(key)}"}
    for key, value in after.items():
        if key not in before:
            yield {"op": "add", "path": f"{path}/{_escaped(key)}", "value": value}
        elif before[key] is not value:
            yield from _changes(before[key], value, f"{path}/{_escaped(key)}")


def _changes(old: Any, new: Any, path: str) -> Iterator[dict[str, Any]]:  # noqa: ANN401 - any JSON
    """Yield the operations for one value. A list is replaced as a whole, unless `_only_appends` holds for it."""
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        yield from difference(old, new, path)
    elif isinstance(old, list) and isinstance(new, list) and _only_appends(old, new):
        for index, (old_entry, new_entry) in enumerate(zip(old, new, strict=False)):
            if old_entry is not new_entry:
                yield from _changes(old_entry, new_entry, f"{path}/{index}")
        yield from ({"op": "add", "path": f"{path}/-", "value": value} for value in new[len(old) :])
    elif old != new:
        yield {"op": "replace", "path": path, "value": new}


def _only_appends(old: list[Any], new: list[Any]) -> bool:
    """Return whether `new` starts with the entries of `old`. Entries with equal names match, whatever their fields."""
    return len(old) <= len(new) and all(
        old_entry is new_entry
        or (isinstance(old_entry, Mapping) and isinstance(new_entry, Mapping) and _have_same_name(old_entry, new_entry))
        for old_entry, new_entry in zip(old, new, strict=False)
    )


def _have_same_name(old: Json, new: Json) -> bool:
    return old.get("name") is not None and old.get("name") == new.get("name")


def _escaped(key: str) -> str:
    """Return a key as one segment of a JSON Pointer."""
    return key.replace("~", "~0").replace("/", "~1")
