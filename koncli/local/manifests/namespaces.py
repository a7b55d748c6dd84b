"""Decides which Kubernetes namespace each document of a local run is in, and how the output tells them apart."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from konductor_core.check.documents import Document, mapping_in
from konductor_core.check.reader import home_of, hosts_of
from konductor_core.errors import InvalidInput
from konductor_core.values.names import check_namespace
from konductor_webhook.injection.connection import is_enabled

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.values.identity import ObjectRef


@dataclass(frozen=True, slots=True)
class Namespaces:
    """The namespaces of a run."""

    home: str = "default"
    """The namespace of the documents that name none."""
    names: tuple[str, ...] = ("default",)
    """The namespaces that have documents. `home` comes first if it is among them."""
    declared: Mapping[str, Document] = field(default_factory=dict)
    """The Namespace documents, by name, that decide which other namespaces may use their locks."""
    metadata: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The metadata of all Namespace documents, by name."""

    @classmethod
    def read(cls, parts: Sequence[Document], flag: str | None, default: str) -> Namespaces:
        """Find the namespaces of `parts`: the documents that the run uses, and the Namespace documents.

        `flag` is the value of `-n`. Raises `InvalidInput` for an invalid name, and for a `flag` that no document is in.
        """
        # The namespaces that documents name, each with the first `file:line` that does. `part.declares` is the name
        # of a Namespace document, and empty for other kinds.
        first_places: dict[str, str] = {}
        for part in parts:
            if part.namespace and not part.declares:
                place = f"{part.source}:{part.line}"
                first_places.setdefault(check_namespace(part.namespace, f"{place}: metadata.namespace"), place)
        home = home_of(parts, flag) or default
        has_unplaced = any(not (part.namespace or part.declares) for part in parts)
        is_flag_used = flag in first_places or (has_unplaced and home == flag)
        if flag is not None and first_places and not is_flag_used:
            places = ", ".join(f"{name} ({place})" for name, place in first_places.items())
            raise InvalidInput(f"-n {flag} is none of the manifests' namespaces, {places}: leave it out")
        includes_home = has_unplaced or home in first_places or not first_places
        names = tuple(dict.fromkeys((home, *first_places) if includes_home else first_places))
        declared = {part.declares: part for part in parts if part.declares}
        metadata = {name: mapping_in(part.body, "metadata") for name, part in declared.items()}
        if len(names) == 1:  # keep only the namespaces that share their locks, or in which pods acquire
            declared = {name: declared[name] for name in hosts_of(parts) & declared.keys()}
        return cls(home, names, declared, metadata)

    def has_effect(self, name: str) -> bool:
        """Return whether a Namespace document decides who may use its locks, or connects all of its pods to Redis."""
        return name in self.declared or (name in self.names and is_enabled(self.metadata.get(name, {})))

    @property
    def are_several(self) -> bool:
        """True if names in the output need their namespace."""
        return len(self.names) > 1

    def of(self, body: Mapping[str, Any]) -> str:
        """Return the namespace of a document.

        If the run has only one namespace, every document counts as in it, even a left-out one that names another.
        """
        if not self.are_several:
            return self.names[0]
        return Document(body, "", 1).namespace or self.home

    def prefix(self, namespace: str) -> str:
        """Return what stands before names of a namespace: `team-a/`, or nothing if it is the only one."""
        return "" if self.names == (namespace,) else f"{namespace}/"

    def label(self, ref: ObjectRef) -> str:
        """Return the name of an object in the output."""
        return self.prefix(ref.namespace) + ref.id


def placed(body: Mapping[str, Any], namespace: str) -> Mapping[str, Any]:
    """Return a document or a template with `metadata.namespace` set. Malformed metadata stays, to be refused later."""
    metadata = body.get("metadata") or {}
    if not isinstance(metadata, Mapping) or not isinstance(metadata.get("namespace") or "", str):
        return body
    return {**body, "metadata": {**metadata, "namespace": namespace}}
