"""Reads the manifests of Konductor's objects from the files that users give to `kubectl apply` or `koncli apply`."""

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from konductor_core.errors import InvalidInput, did_you_mean, instead, quoted, refuse_unknown
from konductor_core.models import SPECS, Spec
from konductor_core.models.documents import Document, load_yaml
from konductor_core.values.identity import API_VERSION, GROUP, Kind
from konductor_core.values.labels import check_labels
from konductor_core.values.names import check_name, check_namespace

if TYPE_CHECKING:
    from konductor_core.models.document_limits import ValueBudget

__all__ = ["Document", "Manifest", "is_of_other_group", "load_yaml", "parse_documents"]

log = logging.getLogger(__name__)

OTHER_GROUP: Final = "sync.konductor.io"
"""The API group of LogicIQ's Konductor, another project, whose manifests users may try here."""
_FIELDS: Final = ("apiVersion", "kind", "metadata", "spec", "status")
_METADATA_READ: Final = ("name", "namespace", "labels", "uid")
_METADATA_IGNORED: Final = (
    "annotations",
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "finalizers",
    "generation",
    "managedFields",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
)


@dataclass(frozen=True, slots=True)
class Manifest:
    """One object in a file."""

    kind: Kind
    name: str
    namespace: str | None
    """None if the file names none."""
    labels: Mapping[str, str]
    spec: Spec
    uid: str | None = field(default=None)

    @classmethod
    def from_dict(cls, document: Mapping[str, Any]) -> Manifest:
        """Parse a document. Raises `InvalidInput` with the field and the remedy."""
        refuse_unknown(document, _FIELDS, "the manifest")
        kind = _kind(document)
        metadata = document.get("metadata")
        if not isinstance(metadata, Mapping):
            raise InvalidInput(f"{kind} has no metadata: give it metadata with a name")
        if metadata.get("name") is None:
            raise InvalidInput(f"{kind} has no metadata.name: give it one")
        name = check_name(metadata["name"], f"{kind} metadata.name")
        try:
            refuse_unknown(metadata, (*_METADATA_READ, *_METADATA_IGNORED), "metadata")
            namespace, uid = metadata.get("namespace"), metadata.get("uid")
            return cls(
                kind=kind,
                name=name,
                namespace=None if namespace is None else check_namespace(namespace, "metadata.namespace"),
                labels=check_labels(metadata.get("labels"), "metadata.labels"),
                spec=SPECS[kind].from_dict(document.get("spec")),
                uid=None if uid is None else str(uid),
            )
        except InvalidInput as error:
            raise InvalidInput(f"{kind} {name}: {error.message}", hint=error.hint) from None

    def to_dict(self, status: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Return the manifest as a document, with `status` if given."""
        metadata: dict[str, Any] = {"name": self.name}
        if self.namespace is not None:
            metadata["namespace"] = self.namespace
        if self.uid is not None:
            metadata["uid"] = self.uid
        if self.labels:
            metadata["labels"] = dict(self.labels)
        document = {
            "apiVersion": API_VERSION,
            "kind": str(self.kind),
            "metadata": metadata,
            "spec": self.spec.to_dict(),
        }
        return document if status is None else {**document, "status": dict(status)}


def parse_documents(text: str, source: str, budget: ValueBudget | None = None) -> list[Manifest]:
    """Return the manifests in `text`, YAML or JSON. `source` is the file's name for errors.

    `budget` has the number of values that the command may still read.

    Raises `InvalidInput`, beginning with `source:line:`, for any document that is no manifest of Konductor.
    """
    manifests = []
    for document, line in load_yaml(text, source, budget):
        try:
            manifest = Manifest.from_dict(document)
        except InvalidInput as error:
            error_line = _line_of(OTHER_GROUP, text, line) if is_of_other_group(document) else line
            raise InvalidInput(f"{source}:{error_line}: {error.message}", hint=error.hint) from None
        manifests.append(manifest)
        for warning in manifest.spec.warnings(document.get("spec")):
            log.warning("%s:%d: %s %s: %s", source, line, manifest.kind, manifest.name, warning)
    return manifests


def is_of_other_group(document: Mapping[str, Any]) -> bool:
    """Return whether a document is a manifest for LogicIQ's Konductor."""
    return str(document.get("apiVersion")).partition("/")[0] == OTHER_GROUP


def _line_of(word: str, text: str, first: int) -> int:
    """Return the number of the first line from line `first` on that contains a word, or else `first`."""
    return next((number for number, line in enumerate(text.split("\n"), 1) if number >= first and word in line), first)


def _kind(document: Mapping[str, Any]) -> Kind:
    """Return the manifest's kind. Check its apiVersion first: other API groups may have the same kind."""
    kind, version = document.get("kind"), document.get("apiVersion")
    if not isinstance(kind, str):
        raise InvalidInput(f"kind is missing: write one of {', '.join(SPECS)}")
    if not isinstance(version, str):
        raise InvalidInput(f"apiVersion is missing: write apiVersion: {API_VERSION}")
    if is_of_other_group(document):
        raise InvalidInput(
            f"apiVersion {quoted(version)} is that of LogicIQ's Konductor: write apiVersion: {API_VERSION}"
        )
    if version != API_VERSION:
        if version.partition("/")[0] == GROUP or did_you_mean(version, [API_VERSION]):
            raise InvalidInput(f"apiVersion {quoted(version)} is unknown: write {API_VERSION}")
        raise InvalidInput(f"kind {quoted(kind)} of {quoted(version)} is not one of {GROUP}'s: apply it with kubectl")
    if kind not in SPECS:
        raise InvalidInput(f"kind {quoted(kind)} is unknown: {instead(kind, SPECS)}")
    return Kind(kind)
