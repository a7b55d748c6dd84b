"""Decides which init containers need a pod's locks, if the annotation `acquire-for` does not say. Does no I/O.

A migration in an init container must run under the pod's mutex. So by default the locks begin at the first init
container that may do the pod's work, and last until the pod ends. The webhook and `koncli check` both use this rule.

With only semaphores there is no safe default. An init container that waits for other pods would keep a permit from
them, and one that works would exceed the limit. `is_ambiguous` finds such pods.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.check.commands import steps_of, unseen
from konductor_core.pods.meshes import PROXIES
from konductor_core.pods.plan import Custody, Plan, is_sidecar
from konductor_core.pods.tools import is_tool_container
from konductor_core.values.identity import Kind
from konductor_core.values.kube_objects import command_of

if TYPE_CHECKING:
    from konductor_core.values.kube_objects import KubePod
    from konductor_core.values.shapes import Json

__all__ = ["default_acquire_for", "first_working_init", "is_ambiguous"]

MAX_COMMAND_CHARS: Final = 2_000
"""The longest command that is searched for waits. A longer one counts as work."""


def default_acquire_for(plan: Plan, pod: KubePod) -> tuple[str, ...]:
    """Return the value that `acquire-for` has by default; none if the locks cover no init container.

    The value names the first covered init container, and a container of the app.
    """
    first = first_working_init(plan, pod)
    app_names = [str(container.get("name")) for container in pod.app_containers]
    if not first or not app_names or _has_only_semaphores(plan):
        return ()
    # With `early-release: main-container`, the locks need not cover the other containers of the app.
    covered_app_names = plan.requested.releases_after(app_names) or app_names
    return first, covered_app_names[0]


def is_ambiguous(plan: Plan, pod: KubePod) -> bool:
    """Return whether a pod has init containers that may or may not need its permits, and does not say which."""
    # A rate limit, whose permits are not renewed, only counts the pod's start.
    is_undecided = not plan.acquire_for and plan.requested.renews and _has_only_semaphores(plan)
    return is_undecided and bool(first_working_init(plan, pod))


def first_working_init(plan: Plan, pod: KubePod) -> str:
    """Return the first init container that may work, in a pod whose own containers acquire its locks; or else ""."""
    if plan.custody not in {Custody.KEEPER, Custody.PARKED}:
        return ""
    for container in plan.ordinary:
        name = str(container.get("name"))
        is_helper = is_sidecar(container) or name in PROXIES or is_tool_container(pod, container)
        if not is_helper and not _only_waits(container, pod.namespace):
            return name
    return ""


def _has_only_semaphores(plan: Plan) -> bool:
    return all(acquire.kind is Kind.SEMAPHORE for acquire in plan.requested.acquires)


def _only_waits(container: Json, namespace: str) -> bool:
    """Return whether a container waits with koncli, perhaps after an arrival, and runs no program that could work."""
    command = command_of(container)
    if sum(map(len, command)) > MAX_COMMAND_CHARS:
        return False
    try:
        verbs = {step.verb for step in steps_of(command, namespace)}
        return "wait" in verbs and "acquire" not in verbs and not unseen(command)
    except RecursionError, ValueError:  # an odd command must not get a workload's pod refused
        return False
