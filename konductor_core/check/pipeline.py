"""Manifests as a pipeline: its workloads with the steps of their pods, and the objects that they use."""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from konductor_core.check.selectors import Selections
from konductor_core.check.warnings import CheckWarning
from konductor_core.models.gate import STATES
from konductor_core.values.names import NAME_MAX
from konductor_core.values.references import Typo
from konductor_core.values.selectors import is_selector

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.check.documents import Document
    from konductor_core.check.workloads import Workload
    from konductor_core.models import Spec
    from konductor_core.values.identity import ObjectRef
    from konductor_core.values.kube_objects import KubeObject

__all__ = ["Pipeline"]


@dataclass(slots=True)
class Pipeline:
    """All workloads and objects of the manifests."""

    workloads: list[Workload] = field(default_factory=list)
    typos: list[tuple[Document, str, str]] = field(default_factory=list)
    """Keys that a cluster accepts, although no person means them: the document, an anchor of the line, and the text."""
    objects: dict[ObjectRef, Spec | None] = field(default_factory=dict)
    """The objects; None for one with an unknown spec: a command creates it, or it is `unseen`."""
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
    selections: Selections = field(default_factory=lambda: Selections(()))
    has_unread_conditions: bool = False
    """True if a template with `wait-for` has a variable whose value only its pods have."""
    documents: dict[ObjectRef, Document] = field(default_factory=dict)
    sources: dict[ObjectRef, list[tuple[int, int]]] = field(default_factory=lambda: defaultdict(list))
    """The steps that arrive at or open an object: the numbers of the workload and of the step."""
    opaque: set[str] = field(default_factory=set)
    """The names in the texts of programs that may use objects through the library, their arguments and variables."""
    warnings: list[CheckWarning] = field(default_factory=list)
    """What may be a slip although it can work, each with its place."""
    is_whole: bool = False
    """True if the manifests are a whole release, so that no Job comes from elsewhere."""

    def behind(self, service: ObjectRef) -> list[int]:
        """Return the numbers of the workloads whose pods a Service selects; none for anything else."""
        if service not in self.services:
            return []
        return [
            at
            for at, workload in enumerate(self.workloads)
            if workload.ref.namespace == service.namespace and self.services[service].selects(workload.labels)
        ]

    def why_unjudged(self, ref: ObjectRef) -> str:
        """Return why the manifests do not tell whether a condition on this object can be met, or nothing."""
        if ref.kind not in STATES:
            return "only a cluster has its status, and controller.gateKinds must list its kind"
        if is_selector(ref.name):  # it is left only if its Jobs are not among the manifests
            return "Jobs from elsewhere may meet it"
        if ref in self.services:
            return "" if self.behind(ref) else "it selects no pod template of these manifests"
        if ref.kind in {"Service", "StatefulSet", "DaemonSet"} and ref not in self.known:
            if ref.namespace in self.operated:
                return "no manifest defines it, but an operator may"
            if all(other.namespace != ref.namespace for other in self.known):
                return "these manifests have nothing of its namespace"
        return self.unjudged.get(ref, "")

    @property
    def known(self) -> set[ObjectRef]:
        """The objects and workloads that the manifests define."""
        return {*self.objects, *(each.ref for each in self.workloads)} - self.unseen

    def names(self, ref: ObjectRef) -> bool:
        """Return whether an opaque program is given the object's name."""
        return ref.name in self.opaque

    def note_opaque(self, *texts: str) -> None:
        """Note a program whose steps are unknown, and each word of its texts, also up to each of its dots."""
        self.opaque.add("?")
        for word in re.findall(r"[-\w.]+", "\n".join(texts)):
            name = word[: NAME_MAX + 1]
            self.opaque |= {name, *(name[:at] for at, each in enumerate(name) if each == ".")}

    def warn(self, document: Document, anchor: str, texts: Iterable[str]) -> None:
        """Note warnings at the line of a document that has the text `anchor`."""
        for text in texts:
            if isinstance(text, Typo):
                self.typos.append((document, anchor, text))
            else:
                self.warnings.append(CheckWarning(document, anchor, text))

    def note_typos(self, document: Document, warnings: Iterable[str]) -> None:
        """Keep the typos among the webhook's warnings. Its review gives the other warnings."""
        self.typos += [(document, document.anchor_in(text), text) for text in warnings if isinstance(text, Typo)]
