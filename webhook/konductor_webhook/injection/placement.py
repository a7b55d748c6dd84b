"""Merges the added containers with those of an earlier injection.

A pod may have them already, because the API server calls the webhook again after other webhooks, and because users copy
pods. Added containers are recognised by their names and content. Fields from other webhooks are kept, missing ones are
restored, and containers that the annotations no longer ask for are removed.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.shapes import items, named, words
from konductor_webhook.injection.containers import PREFIX, PROGRAM, VOLUME_NAME

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.values.shapes import Json

__all__ = ["is_ours", "own_init_containers", "place", "with_volume"]

_ESSENTIAL_FIELDS: Final = ("command", "args", "restartPolicy", "lifecycle")
"""Fields that an added container needs to work: changes by other webhooks are undone."""

_MERGED_LISTS: Final = {"env": "name", "volumeMounts": "mountPath"}
"""Lists that other webhooks may extend, with the key that identifies an entry."""


def place(spec: Json, planned: Sequence[Json]) -> list[Json]:
    """Return the `planned` init containers, each added one merged with the one that the pod has already.

    Raises `InvalidInput` if one of the pod's own containers has the name of an added one.
    """
    ours = {container["name"]: container for container in planned if is_ours(container)}
    own = own_init_containers(spec)
    for container in (*own, *named(spec, "containers", "spec.")):
        if container["name"] in ours:
            raise InvalidInput(f"container {quoted(container['name'])} has a name that Konductor uses: give it another")
    if not ours:
        return own
    present = {
        container["name"]: container for container in named(spec, "initContainers", "spec.") if is_ours(container)
    }
    return [
        completed(present.get(container["name"]), container) if container["name"] in ours else container
        for container in planned
    ]


def own_init_containers(spec: Json) -> list[Json]:
    """Return the pod's init containers without those of an earlier injection."""
    return [container for container in named(spec, "initContainers", "spec.") if not is_ours(container)]


def is_ours(container: Json) -> bool:
    """Return whether Konductor added the container. Another webhook may have put a wrapper before its program."""
    path = "spec.initContainers."
    program = [*words(container, "command", path), *words(container, "args", path)]
    mounts = [mount.get("name") for mount in items(container, "volumeMounts", path)]
    return str(container["name"]).startswith(PREFIX) and PROGRAM in program and VOLUME_NAME in mounts


def completed(present: Json | None, ours: Json) -> Json:
    """Return the container `present`, which the pod has already, with all that the planned container `ours` needs."""
    if present is None:
        return ours
    essential = {key: _present_or_ours(present.get(key), ours[key]) for key in _ESSENTIAL_FIELDS if key in ours}
    merged = {key: _merged(named(present, key, by=by), ours[key], by) for key, by in _MERGED_LISTS.items()}
    return {**ours, **present, **essential, **merged}


def _merged(present: list[Json], ours: list[Json], by: str) -> list[Json]:
    """Return the entries of both lists, matched by their field `by`. Where they conflict, `ours` wins."""
    wanted = {entry[by]: entry for entry in ours}
    names = [entry.get(by) for entry in present]
    kept = [
        _present_or_ours(entry, wanted[name]) if name in wanted else entry
        for name, entry in zip(names, present, strict=True)
    ]
    return [*kept, *(entry for entry in ours if entry[by] not in names)]


def _present_or_ours(present: Any, ours: Any) -> Any:  # noqa: ANN401 - any value of a manifest
    """Return `present` if it includes `ours`: the API server adds defaults between two calls. Else return `ours`."""
    return present if _includes(present, ours) else ours


def _includes(present: object, ours: object) -> bool:
    """Return whether `present` equals `ours`, apart from further keys in its mappings."""
    if isinstance(ours, Mapping) and isinstance(present, Mapping):
        return all(key in present and _includes(present[key], value) for key, value in ours.items())
    return present == ours


def with_volume(volumes: list[Json], ours: Json) -> list[Json]:
    """Return the pod's volumes with one of Konductor's."""
    if not any(volume["name"] == ours["name"] for volume in volumes):
        return [*volumes, ours]
    return [_present_or_ours(volume, ours) if volume["name"] == ours["name"] else volume for volume in volumes]
