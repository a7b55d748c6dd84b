"""The manifests as the checks see them: workloads with the steps of their pods, and the objects that they use.

A *step* is one thing that a pod does with a Konductor object, such as "arrive at barrier/ready". An *opaque* program is
one whose steps are unknown, such as `python etl.py`, which may use the library. An *anchor* is a text by which the line
of a message is found in a document.
"""

import re
from collections import defaultdict
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from konductor_core.check.label_index import LabelIndex
from konductor_core.check.selectors import Selections
from konductor_core.check.warnings import CheckWarning
from konductor_core.conditions.evaluate import GATES_FROM, may_look
from konductor_core.models.gate import STATES
from konductor_core.values.names import NAME_MAX
from konductor_core.values.references import Typo
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from konductor_core.check.documents import Document
    from konductor_core.check.workloads import Workload
    from konductor_core.models import Spec
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.kube_objects import KubeObject

__all__ = ["Pipeline"]


@dataclass
class Pipeline:
    """All workloads and objects of the manifests.

    The properties are computed at their first use, so use them only when all documents have been added.
    """

    workloads: list[Workload] = field(default_factory=list)
    """The checks identify a workload by its index in this list."""
    typos: list[tuple[Document, str, str]] = field(default_factory=list)
    """Keys of objects that a cluster accepts, but that must be typos: the document, an anchor, and the message."""
    objects: dict[ObjectRef, Spec | None] = field(default_factory=dict)
    """Konductor's objects and their used keys. The spec is None if a command creates the object, or it is `unseen`."""
    unseen: set[ObjectRef] = field(default_factory=set)
    """The objects that pods acquire or arrive at in namespaces of which the manifests have no object or workload."""
    namespaces: dict[str, Document] = field(default_factory=dict)
    """The Namespace documents, by name."""
    services: dict[ObjectRef, KubeObject] = field(default_factory=dict)
    definitions: list[tuple[ObjectRef, Document]] = field(default_factory=list)
    """All documents, each with what it defines."""
    operated: set[str] = field(default_factory=set)
    """The namespaces with custom resources, whose operators may create what no manifest has."""
    unjudged: dict[ObjectRef, str] = field(default_factory=dict)
    """Objects of `wait-for` that may exist although no manifest has their names, each with the reason."""
    has_unread_conditions: bool = False
    """True if a template with `wait-for` has a variable whose value only its pods have."""
    documents: dict[ObjectRef, Document] = field(default_factory=dict)
    """The document of each of Konductor's objects. A key has the document of its keyed object."""
    sources: dict[ObjectRef, list[tuple[int, int]]] = field(default_factory=lambda: defaultdict(list))
    """For each object, the steps that arrive at it or open it, as the index of the workload and that of the step."""
    opaque: set[str] = field(default_factory=set)
    """The words in the commands and variables of opaque programs. It has "?" as soon as there is any such program."""
    warnings: list[CheckWarning] = field(default_factory=list)
    """What can work but may be a mistake, each with its place."""
    is_whole: bool = False
    """True if the manifests are a whole release (`--strict`), so that no Job comes from elsewhere."""

    @cached_property
    def selections(self) -> Selections:
        """What the selectors of `wait-for` select."""
        return Selections(self.workloads, self.unjudged, self.forbids_conditions)

    @cached_property
    def numbers(self) -> Mapping[ObjectRef, list[int]]:
        """The indexes of the workloads that the name of a workload or a Service stands for."""
        numbers: dict[ObjectRef, list[int]] = {}
        by_labels: LabelIndex[int] = LabelIndex()
        for index, workload in enumerate(self.workloads):
            numbers.setdefault(workload.ref, []).append(index)
            by_labels.add(index, workload.ref.namespace, workload.labels)
        for ref, service in self.services.items():
            selector = service.spec["selector"]
            candidates = by_labels.candidates(ref.namespace, selector) if selector else ()
            numbers[ref] = [index for index in candidates if service.selects(self.workloads[index].labels)]
        return numbers

    def behind(self, service: ObjectRef) -> list[int]:
        """Return the indexes of the workloads whose pods a Service selects. Return none for anything but a Service."""
        return self.numbers[service] if service in self.services else []

    def forbids_conditions(self, namespace: str, home: str) -> bool:
        """Return whether the manifest of a namespace keeps the conditions of the namespace `home` from its objects."""
        host = self.namespaces.get(namespace)
        return host is not None and namespace != home and not may_look(str(host.annotations.get(GATES_FROM)), home)

    def why_unjudged(self, ref: ObjectRef) -> str:
        """Return why the manifests do not tell whether a condition on this object can be met, or nothing."""
        if ref.kind not in STATES and ref.kind != "CronJob":  # only a selector is replaced by a CronJob
            return "only a cluster has its status, and controller.gateKinds must list its kind"
        if is_selector(ref.name):  # a selector has been replaced by names if the manifests have all its Jobs
            return "Jobs from elsewhere may meet it"
        if ref in self.services:
            return "" if self.behind(ref) else "it selects no pod template of these manifests"
        if ref.kind in {"Service", "StatefulSet", "DaemonSet"} and ref not in self.known:
            if ref.namespace in self.operated:
                return "no manifest defines it, but an operator may"
            if ref.namespace not in self.known_namespaces:
                return "these manifests have nothing of its namespace"
        return self.unjudged.get(ref, "")

    @cached_property
    def known(self) -> frozenset[ObjectRef]:
        """The objects and workloads that the manifests define."""
        return frozenset({*self.objects, *(workload.ref for workload in self.workloads)} - self.unseen)

    @cached_property
    def known_namespaces(self) -> frozenset[str]:
        """The namespaces of the `known` objects and workloads."""
        return frozenset(ref.namespace for ref in self.known)

    def assume(self, refs: Iterable[ObjectRef]) -> None:
        """Take these objects as defined, with any spec if the manifests have none."""
        self.objects = dict.fromkeys(refs) | self.objects
        self.known = frozenset(self.known | self.objects.keys() - self.unseen)
        self.known_namespaces = frozenset(ref.namespace for ref in self.known)

    def names(self, ref: ObjectRef) -> bool:
        """Return whether an opaque program is given the object's name, and so may do anything with the object."""
        return ref.name in self.opaque

    def note_opaque(self, *texts: str) -> None:
        """Note an opaque program, and each word of its texts. `ready.done` is also noted as `ready`."""
        self.opaque.add("?")
        for word in re.findall(r"[-\w.]+", "\n".join(texts)):
            name = word[: NAME_MAX + 1]
            self.opaque |= {name, *(name[:position] for position, character in enumerate(name) if character == ".")}

    def warn(self, document: Document, anchor: str, texts: Iterable[str]) -> None:
        """Note warnings at the line of a document that has the text `anchor`. A `Typo` goes to `typos` instead."""
        for text in texts:
            if isinstance(text, Typo):
                self.typos.append((document, anchor, text))
            else:
                self.warnings.append(CheckWarning(document, anchor, text))

    def note_typos(self, document: Document, warnings: Iterable[str]) -> None:
        """Keep the typos among the webhook's warnings. koncli gets the other warnings from the webhook's review."""
        self.typos += [(document, document.anchor_in(text), text) for text in warnings if isinstance(text, Typo)]
