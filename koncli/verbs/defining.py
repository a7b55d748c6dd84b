"""Implements `create` for all kinds: creates or updates an object, and prints which settings have changed."""

import json
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from koncli.output.formats import message
from konductor_core.errors import NotFound, Unreadable, one_line

if TYPE_CHECKING:
    from koncli.app import App
    from konductor_core.values.identity import Kind


def define(app: App, kind: Kind, name: str, **arguments: Any) -> None:  # noqa: ANN401 - those of the library
    """Create or update an object. An option that is left out returns to its default, so print each change."""
    ref = app.ref(kind, name)
    handle: Any = app.handle(ref, whole=True)  # `whole` ignores --run: a spec belongs to the object, not to one run
    before = _read_settings(handle)
    action = handle.define(**arguments).action
    after = _read_settings(handle) if before and action == "updated" else {}
    changes = _differences(before, after) if after else {}

    result: dict[str, object] = {"action": action}
    if changes:
        result["changes"] = changes
    app.report(ref, f"{ref.id} {action}", result)
    if app.out.mode in {"text", "wide"}:
        for field, change in changes.items():
            message(f"  {field}: {_format_setting(change['from'])} -> {_format_setting(change['to'])}")
    if changes.get("permits", {}).get("to") == 0:
        message(f"koncli semaphore pause {name} stops grants for a while, and changes no setting")


def _read_settings(handle: Any) -> dict[str, Any]:  # noqa: ANN401 - each kind has its own class
    """Return the spec and the labels of an object as one dict, which is empty if the object is absent or unreadable."""
    with suppress(NotFound, Unreadable):
        status = handle.status()
        is_semaphore = hasattr(status.spec, "slots")
        permits = {"permits": status.spec.permits} if is_semaphore else {}
        return {**permits, **status.spec.to_dict(), "labels": dict(status.labels) or None}
    return {}


def _differences(before: dict[str, Any], after: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the old and the new value of each setting that differs. None means that it is not set."""
    return {
        field: {"from": before.get(field), "to": after.get(field)}
        for field in before | after
        if before.get(field) != after.get(field)
    }


def _format_setting(value: object) -> str:
    if value is None:
        return "not set"
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    return one_line(text)
