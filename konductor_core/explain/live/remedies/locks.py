"""The remedies for a busy lock: ending its holder, ending a lease by force, or giving a semaphore more permits.

A *lease* is any granted lock or permit. A *hold* is a lease that lasts until a Job ends or a barrier opens; its `end`
names that Job or barrier. A *slot* is a permit with a name, and a *cap* is a semaphore's `maxPerNamespace`.
"""

import re
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from konductor_core.explain.live.remedies.remedy import Remedy, koncli, kubectl
from konductor_core.explain.live.waits import Held, Wait, is_bound
from konductor_core.models import SemaphoreStatus, Status
from konductor_core.models.pauses import SLOTS_NAMED
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.guests import holder_in, split_guest
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import join_key
from konductor_core.values.process import describe_process

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from konductor_core.explain.live.graph import WaitGraph
    from konductor_core.values.holds import HoldEnd

__all__ = [
    "ending_holder",
    "giving_up",
    "holds_until",
    "of_holders",
    "of_refused_task",
    "raising",
    "redefining",
    "releasing_by_force",
    "resuming_slots",
]

MAX_PODS_IN_COMMAND: Final = 10
MAX_FORCE_RELEASES: Final = 2
"""The most leases of one cause for which a release by force is offered."""
_WORK_IS_LOST: Final = "its unfinished work is lost"


def resuming_slots(status: Status | None) -> Iterator[Remedy]:
    """Yield the steps that end the pauses of a semaphore's slots."""
    if isinstance(status, SemaphoreStatus):
        for pause in status.paused_slots[:SLOTS_NAMED]:
            text = f"once the reason is gone, end the pause of slot {pause.slot} that {pause.by} has begun"
            yield Remedy(text, koncli(status.ref, "resume", "--slot", pause.slot))


def of_holders(graph: WaitGraph, leases: Sequence[Held], *, is_deadlock: bool) -> Iterator[Remedy]:
    """Yield the ways to free a lock: stop the first holder, or else end a lease without stopping its holder.

    Outside a deadlock, nothing is known to be wrong with the holder. So stopping it is an override, and no repair.
    """
    held = leases[0]
    if (held.ref.kind, held.ref.name) == (Kind.SEMAPHORE, CONTROLLER):
        # Offer no repair: a standby controller waits on purpose, and a leader that hangs loses the permit by itself.
        yield Remedy("no action is needed: this is the leader election of Konductor's controllers", type="inspect")
        return
    namespace = held.lease.namespace or held.ref.namespace
    pods = _pods_of(graph, held)
    if pods and graph.awaits_readiness(held):
        yield Remedy(f"see why {held.shown} is not ready", kubectl(namespace, "describe", "pod", pods[0]), "inspect")
    if pods and not is_deadlock:
        yield Remedy(f"see what {held.shown} does", kubectl(namespace, "logs", f"pod/{pods[0]}"), "logs")
    if held.end and not held.end.uid and not pods:  # a barrier's hold between two steps; a Job's hold has a UID
        yield Remedy("see whether the next step of its run exists", kubectl(namespace, "get", "jobs,pods"), "inspect")
        yield from of_refused_task(graph, held.end)
        yield giving_up(graph, held.end)
    elif is_deadlock:
        yield ending_holder(graph, held, "")
    else:
        stop = ending_holder(graph, held, "if it hangs, ")
        yield replace(stop, type="override", risk=stop.risk or _WORK_IS_LOST)
    if graph.awaits_readiness(held) and not held.lease.due_ms:
        yield Remedy(
            f"if its replacements hang too, give {held.ref.parent.id} a maxHold, so that each gives way",
            type="repair" if is_deadlock else "override",
            risk="maxHold stops every holder that takes longer, even during a migration",
        )
    yield from releasing_by_force(leases[:MAX_FORCE_RELEASES])


def ending_holder(graph: WaitGraph, held: Held, when: str) -> Remedy:
    """Return the step that stops a holder: a Job with a hold, pods, or another process. `when` begins its text."""
    namespace = held.lease.namespace or held.ref.namespace
    if held.end and held.end.uid:  # only a hold that a Job ends has a UID
        command = kubectl(namespace, "delete", "job", held.end.ref.name)
        return Remedy(f"{when}end the Job, which ends its hold", command, risk=_WORK_IS_LOST)
    pods = _pods_of(graph, held)
    if not pods:
        program = describe_process(held.lease.process) if held.lease.process else held.holder
        # A program that a signal kills releases nothing: its lease expires.
        return Remedy(f"{when}stop {program}, which frees {held.ref.id} within its TTL")
    origin = graph.origins.of(holder_in(graph.namespace, namespace, pods[0]))
    _, deployment = split_guest(origin.name)
    replacement = f", and deployment/{deployment} starts a pod that asks again" if origin.kind == "Deployment" else ""
    command = kubectl(namespace, "delete", "pod", *dict.fromkeys(pods[:MAX_PODS_IN_COMMAND]))
    return Remedy(f"{when}end {held.shown}", command, risk=f"{_WORK_IS_LOST}{replacement}")


def _pods_of(graph: WaitGraph, held: Held) -> list[str]:
    """Return the pods of a lease that kubectl can find."""
    if held.is_of_unknown_pod:  # kubectl would find none, or another one of that name
        return []
    namespace = held.lease.namespace or held.ref.namespace
    pods = [user.pod for user in held.lease.users if user.pod]
    return [pod for pod in pods if not graph.origins.is_gone(holder_in(graph.namespace, namespace, pod))]


def releasing_by_force(leases: Iterable[Held]) -> Iterator[Remedy]:
    """Yield the overrides that end leases without waiting until their holders have stopped."""
    for held in leases:
        if is_bound(held):  # no force is needed: the controller releases this lease once its pod has ended
            continue
        words = ("fail", "--holder", held.holder) if held.ref.kind == Kind.ONCE else ("force-release", held.holder)
        risk = f"{held.shown} is not stopped, and may keep working beside the next holder"
        if any(user.uid and not user.client for user in held.lease.users):  # a sidecar, or a program in a pod
            risk = (
                f"Konductor stops the pod of {held.shown} only if it holds the lock by an annotation, "
                "and the next holder starts before that pod has exited"
            )
        yield Remedy(f"if {held.shown} is gone, end its lease", koncli(held.ref, *words), "override", risk)


def of_refused_task(graph: WaitGraph, end: HoldEnd) -> Iterator[Remedy]:
    """Suggest a full quota as the reason why a hold is idle, if its steps are pods without Jobs.

    Kubernetes reports the refusal of such a pod only to the tool that tried to create it.
    """
    if any(not step.job for hold in graph.records_of(end.ref.id) for step in hold.steps):
        command = kubectl(end.ref.namespace, "describe", "resourcequota")
        yield Remedy("see whether waiting pods use up a quota that the next task needs", command, "inspect")
        yield Remedy("if the task's tool reports an exceeded quota, raise the quota")


def holds_until(graph: WaitGraph, ref: ObjectRef) -> Iterator[HoldEnd]:
    """Yield the ends of the holds that wait for a barrier."""
    for namespace_graph in (graph, *graph.hosts):
        for held in namespace_graph.leases():
            barrier = graph.barrier_of(held)
            if held.end and barrier and barrier.ref == ref:
                yield held.end


def giving_up(graph: WaitGraph, end: HoldEnd) -> Remedy:
    """Return the override that ends a hold by failing its barrier."""
    parent = graph.statuses.get(end.ref.parent)
    ref = parent.ref if parent and not parent.spec.keyed else end.ref
    text = f"if the run will not go on, fail {ref.id}, which ends its hold"
    risk = "the next holder finds the resource as the unfinished run has left it"
    return Remedy(text, koncli(ref, "fail", "--reason", "given up"), "override", risk)


def raising(graph: WaitGraph, waits: Iterable[Wait]) -> Iterator[Remedy]:
    """Yield the remedies that raise a semaphore's permits or cap for these waits."""
    for wait in waits:
        status = graph.statuses.get(wait.ref)
        if not isinstance(status, SemaphoreStatus) or not wait.place:
            continue
        if graph.is_capped(wait):
            setting = "maxPerNamespace"
            permits = status.spec.permits
            cap = graph.caps[wait.ref].used[wait.namespace] + wait.place.permits
        else:
            setting = "permits"
            permits = status.spec.permits + 1
            cap = None
        if status.spec.slots and permits > len(status.spec.slots):
            yield Remedy(f"add a slot to {wait.ref.id}")
            continue
        command = redefining(graph, status, str(permits), cap)
        risk = "more holders use the resource at once"
        yield Remedy(f"raise {setting} of {wait.ref.parent.id}", command, "override", risk)


def redefining(graph: WaitGraph, status: SemaphoreStatus, permits: str, cap: int | None = None) -> str:
    """Return the command that changes only a semaphore's permits and cap, in its custom resource if it has one."""
    if status.owner != "cli":
        return kubectl(status.namespace, "edit", "semaphores.konductor.io", status.name)
    parent = graph.statuses.get(status.ref.parent)
    if not isinstance(parent, SemaphoreStatus):
        return ""  # the status of one key lacks the other keys' overrides, which the command must repeat
    spec = parent.spec
    overrides = {override.key: str(override.permits) for override in spec.overrides}
    if status.key in overrides:  # change this key's own number, and keep the default of the others
        overrides[status.key] = permits
        permits = str(spec.permits)
    # `create` resets each field that it is not given, so the command repeats all that the model has.
    values = spec.to_dict() | {"permits": permits} | ({"maxPerNamespace": cap} if cap else {})
    values.pop("overrides", None)
    words = []  # the field `maxPerNamespace` becomes `--max-per-namespace`, and a flag takes no value
    for name, value in values.items():
        words.append("--" + re.sub(r"[A-Z]+", r"-\g<0>", name).lower())
        if value is not True:
            words.append(",".join(value) if isinstance(value, list) else str(value))
    for key, number in overrides.items():
        written_key = join_key("", key)[1:]  # the key as it stands in a reference, without the slash before it
        words += ["--override", f"{written_key}={number}"]
    for label, label_value in status.labels.items():
        words += ["-l", f"{label}={label_value}"]
    return koncli(parent.ref, "create", *words)
