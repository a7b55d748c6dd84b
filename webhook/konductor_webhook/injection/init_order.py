"""Checks of a pod's own init containers against its locks and barriers: refusals of `acquire-for`, and warnings.

`plan.requested` is the pod's parsed annotations. `plan.ordinary` are the pod's own init containers, without those that
`init-first` or a service mesh puts first or last.
"""

from typing import TYPE_CHECKING, NoReturn

from konductor_core.errors import InvalidInput, instead, quoted
from konductor_core.pods.annotations import Annotation
from konductor_core.pods.meshes import MESHES
from konductor_core.pods.plan import Plan, is_sidecar
from konductor_core.values.shapes import Json, named

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.pods.parsed_annotations import ParsedAnnotations

__all__ = ["check_scope", "order_warnings"]


def check_scope(plan: Plan, spec: Json) -> None:
    """Raise `InvalidInput` if `acquire-for`, which lists the containers that need the locks, has no clear meaning."""
    requested = plan.requested
    init_containers = plan.ordinary
    if not requested.acquire_for:
        return
    app_names = [container["name"] for container in named(spec, "containers", "spec.")]
    known_names = [*(container["name"] for container in init_containers), *app_names]
    for name in requested.acquire_for:
        if name not in {"*", *known_names}:
            _refuse_name(name, requested, spec, known_names)
    sidecars = [container["name"] for container in init_containers if is_sidecar(container)]
    if plan.releases_after_init:  # `acquire-for` names only init containers
        _check_release(requested, sidecars)
    elif requested.early_release:
        for name in (*sidecars, *app_names):
            is_covered = "*" in requested.acquire_for or name in requested.acquire_for
            if is_covered and name not in requested.releases_after(app_names):
                _refuse(f"covers {name}, for which {Annotation.EARLY_RELEASE} does not wait: leave out one of them")


def _refuse(reason: str) -> NoReturn:
    raise InvalidInput(f"annotation {Annotation.ACQUIRE_FOR} {reason}")


def _refuse_name(name: str, requested: ParsedAnnotations, spec: Json, known: list[str]) -> NoReturn:
    """Refuse a name in `acquire-for` that is not among the `known` ones, with the most specific reason."""
    if " " in name:
        _refuse(f"names {quoted(name)}, which the pod does not have: put commas between the names")
    if all(container["name"] != name for container in named(spec, "initContainers", "spec.")):
        _refuse(f"names {quoted(name)}, which the pod does not have: {instead(name, known)}")
    if name in requested.init_first:
        _refuse(f"names {name}, which {Annotation.INIT_FIRST} runs before the acquire: take it out of one of them")
    _refuse(f"names {name}, which has a fixed place so that Konductor can reach Redis: take it out of the list")


def _check_release(requested: ParsedAnnotations, sidecars: list[str]) -> None:
    """Raise `InvalidInput` if a pod that releases before its app starts has a setting that needs the locks later."""
    remedy = "or add an ordinary container to the list, so that the pod releases when it ends"
    for name in requested.acquire_for:
        if name in sidecars:
            _refuse(f"names {name}, a native sidecar that never completes: take it out, {remedy}")
    for is_set, annotation, conflict in (
        (requested.hold_until, Annotation.HOLD_UNTIL, "keeps the leases beyond the pod"),
        (requested.early_release, Annotation.EARLY_RELEASE, "releases after the app"),
        (requested.api, Annotation.API, "keeps leases for the app"),
    ):
        if is_set:
            _refuse(f"releases before the app starts, but {annotation} {conflict}: leave that out, {remedy}")


def order_warnings(plan: Plan) -> Iterator[str]:
    """Yield a warning if a pod's init containers run after its start barrier."""
    requested = plan.requested
    validators = {mesh.validator for mesh in MESHES}
    names = [
        container["name"]
        for container in plan.ordinary
        if not is_sidecar(container) and container["name"] not in validators
    ]
    if not names:
        return
    subject = f"init container {names[0]} runs" if len(names) == 1 else f"init containers {', '.join(names)} run"
    # A start barrier is one at which the pod both arrives and waits, so that several pods start together.
    barrier = next((arrive for arrive in requested.arrives if requested.meets_at(arrive)), None)
    if barrier:
        yield (
            f"{subject} after the pods have met at {barrier.id}, so their apps may start far apart: "
            f"add {', '.join(names)} to {Annotation.INIT_FIRST}"
        )
