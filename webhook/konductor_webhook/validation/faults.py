"""Lists the faults for which the webhook refuses only the change that adds them. Does no I/O.

A pod with such a *fault* can run, but without its lock, too early, or in the wrong run. A warning stops no deployment
tool, so the person who writes the fault gets a refusal. Every other request gets a warning: an existing workload must
still be updated, and its Jobs and pods created.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.check.selector_faults import REFUSALS, Waiter
from konductor_core.errors import InvalidInput
from konductor_core.pods.annotations import ACQUIRES, ARRIVES, WAITS, Annotation
from konductor_core.rules.schedules import FIRST_CREATED
from konductor_core.values.kube_objects import KubeObject

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator

    from konductor_core.values.shapes import Json
    from konductor_webhook.injection.inject import Injection

__all__ = ["Fault", "faults_of", "is_made_by_workload", "is_surely_meant", "refuse_added"]

_WORKLOAD_KINDS: Final = frozenset({"Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Job", "CronJob"})
_COORDINATING: Final = frozenset({*WAITS.values(), *ACQUIRES.values(), *ARRIVES.values(), Annotation.WAIT_FOR})
"""The annotations without which a pod neither waits, nor acquires, nor arrives."""


class Fault(NamedTuple):
    """A fault of one pod or pod template."""

    subject: str
    """What is wrong, without details. An update does not add a fault if the old template had one of that subject."""
    text: str
    """The cause and the remedy."""
    refuses_operators: bool = False
    """True if the fault is refused also in what an operator creates, although no person may see that refusal."""


def faults_of(kind: str, document: Json, injection: Injection) -> Iterator[Fault]:
    """Yield the faults of a workload or a pod, given the injection of its pod. `is_surely_meant` finds one more."""
    for annotation, text in injection.typos:
        yield Fault(f"typo in {annotation}", text)
    if injection.ambiguity:
        yield Fault("ambiguous scope", injection.ambiguity)
    if injection.false_arrival:
        yield Fault("false arrival", injection.false_arrival, refuses_operators=True)
    for refusal_of in REFUSALS if injection.requested.conditions else ():
        if text := refusal_of(Waiter.of(kind, document)):
            yield Fault(refusal_of.__name__, text, refuses_operators=kind == "CronJob")


def is_surely_meant(name: str, similar: Annotation) -> bool:
    """Return whether an annotation with a wrong or missing prefix is a fault, and not only worth a warning.

    Right manifests have a bare `wait-for` of another tool, and names such as `disabled.konductor.io/acquire-mutex`.
    """
    domain, _, _ = name.rpartition("/" if "/" in name else ".")
    is_bare_wait_for = not domain and similar is Annotation.WAIT_FOR
    return similar in _COORDINATING and domain.count(".") < 2 and not is_bare_wait_for


def refuse_added(document: Json, faults: Iterable[Fault], known: Collection[str] = ()) -> list[str]:
    """Raise `InvalidInput` for the first fault that a request adds. If there is none, return the faults as warnings.

    `known` are the subjects of the faults that the object had before this request.
    """
    sent = KubeObject(document)
    is_repetition = FIRST_CREATED in sent.annotations or is_made_by_workload(document)
    warnings = []
    for fault in faults:
        has_author = not is_repetition and (fault.refuses_operators or not sent.controller)
        if has_author and fault.subject not in known:
            raise InvalidInput(fault.text)
        warnings.append(fault.text)
    return warnings


def is_made_by_workload(document: Json) -> bool:
    """Return whether a workload, whose template was checked already, created this pod or other workload."""
    return KubeObject(document).controller.get("kind") in _WORKLOAD_KINDS
