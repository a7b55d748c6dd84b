"""The namespaces of a run: where each document is, and how the output tells them apart."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from konductor_core.check.documents import Document
from konductor_core.check.reader import home_of, hosts_of
from konductor_core.errors import InvalidInput
from konductor_core.values.names import check_namespace

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.values.identity import ObjectRef


@dataclass(frozen=True, slots=True)
class Namespaces:
    """The `names` of the namespaces that have documents. Documents that name none are at `home`."""

    home: str = "default"
    names: tuple[str, ...] = ("default",)
    declared: Mapping[str, Document] = field(default_factory=dict)
    """The Namespace documents that decide who is invited, by name."""

    @classmethod
    def read(cls, parts: Sequence[Document], flag: str | None, default: str) -> Namespaces:
        """Read the documents that run, and those of Namespaces. `flag` is that of `-n`. Raises `InvalidInput`."""
        named: dict[str, str] = {}
        for part in parts:
            if part.namespace and not part.declares:
                place = f"{part.source}:{part.line}"
                named.setdefault(check_namespace(part.namespace, f"{place}: metadata.namespace"), place)
        home = home_of(parts, flag) or default
        is_used = any(not (part.namespace or part.declares) for part in parts)
        if flag is not None and named and flag not in named and not (is_used and home == flag):
            places = ", ".join(f"{name} ({place})" for name, place in named.items())
            raise InvalidInput(f"-n {flag} is none of the manifests' namespaces, {places}: leave it out")
        names = tuple(dict.fromkeys((home, *named) if is_used or home in named or not named else named))
        declared = {part.declares: part for part in parts if part.declares}
        if len(names) == 1:
            declared = {name: declared[name] for name in hosts_of(parts) & declared.keys()}
        return cls(home, names, declared)

    @property
    def are_several(self) -> bool:
        """True if names in the output need their namespace."""
        return len(self.names) > 1

    def of(self, body: Mapping[str, Any]) -> str:
        """Return the namespace of a document. If the run has only one, those that are left out count as in that."""
        return (Document(body, "", 1).namespace or self.home) if self.are_several else self.names[0]

    def prefix(self, namespace: str) -> str:
        """Return what stands before names of a namespace: `team-a/`, or nothing if it is the only one."""
        return "" if self.names == (namespace,) else f"{namespace}/"

    def label(self, ref: ObjectRef) -> str:
        """Return the name of an object in the output."""
        return self.prefix(ref.namespace) + ref.id


def placed(body: Mapping[str, Any], namespace: str) -> Mapping[str, Any]:
    """Return a document or a template in a namespace. Malformed metadata stays, to be refused."""
    metadata = body.get("metadata") or {}
    if not isinstance(metadata, Mapping) or not isinstance(metadata.get("namespace") or "", str):
        return body
    return {**body, "metadata": {**metadata, "namespace": namespace}}
