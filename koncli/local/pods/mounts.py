"""Parses the volumes of a pod and their mounts for a local run. `volumes.py` creates the directories."""

import hashlib
import posixpath
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from koncli.local.pods.references import CONFIG, SECRET, Import, Reference, read_field
from konductor_core.values.names import check_namespace

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from koncli.local.fields import Fields

# The kinds of volumes that a local run tells apart.
EMPTY = "emptyDir"
"""An empty directory for the pod."""
FILES = "files"
"""A directory for the pod, with files from ConfigMaps, Secrets and the pod's fields."""
CLAIM = "persistentVolumeClaim"
"""A directory that all pods of the run share, named after the claim."""
HOST = "hostPath"
"""A path of this machine. A directory that a container may write to is replaced by one that the run's pods share."""
ELSEWHERE = "elsewhere"
"""Storage outside of the cluster, such as NFS: a directory that all pods of the run share."""

_EXTERNAL_STORAGE_TYPES: Final = (
    "awsElasticBlockStore", "azureDisk", "azureFile", "cephfs", "cinder", "csi", "fc", "flexVolume", "flocker",
    "gcePersistentDisk", "gitRepo", "glusterfs", "image", "iscsi", "nfs", "photonPersistentDisk", "portworxVolume",
    "quobyte", "rbd", "scaleIO", "storageos", "vsphereVolume",
)  # fmt: skip


_FILE_TYPES: Final = ("BlockDevice", "CharDevice", "File", "Socket")
"""Types of a `hostPath` that must exist, and are no directories."""


@dataclass(frozen=True, slots=True)
class File:
    """One file of a volume, whose content is the value of a reference."""

    path: str
    """Relative to the volume."""
    reference: Reference
    mode: int | None = None
    """Its permission bits. None for those of the volume."""


@dataclass(frozen=True, slots=True)
class Volume:
    """One volume of a pod."""

    name: str
    kind: str = EMPTY
    """`EMPTY`, `FILES`, `CLAIM`, `HOST` or `ELSEWHERE`."""
    source: str = ""
    """The name of the claim, the name of the shared directory, or the path on the host."""
    read_only: bool = False
    per_pod: bool = False
    """True for a claim template of a StatefulSet. Each pod has a claim of its own: `data-search-0` from `data`."""
    files: tuple[File, ...] = ()
    imports: tuple[Import, ...] = ()
    """The ConfigMaps and Secrets of which every key becomes a file."""
    mode: int | None = None
    """The `defaultMode` of its files."""

    @property
    def references(self) -> list[Import | Reference]:
        """The sources of its files."""
        return [*self.imports, *(file.reference for file in self.files)]


@dataclass(frozen=True, slots=True)
class VolumeMount:
    """One entry of a container's `volumeMounts`."""

    volume: str
    path: str
    """The absolute `mountPath`."""
    sub_path: str = ""
    expand: bool = False
    """True if `sub_path` is a `subPathExpr`, in which `$(NAME)` is replaced."""
    read_only: bool = False


def read_volumes(spec: Fields) -> Iterator[Volume]:
    """Read each volume of a pod's spec."""
    for fields in spec.children("volumes"):
        name = fields.name(check=check_namespace)  # a DNS label, like the name of a namespace
        yield _read_volume(name, fields)
        fields.ignore(EMPTY, "ephemeral", note=False)
        fields.done()


def read_claims(owner: Fields) -> Iterator[Volume]:
    """Read the `volumeClaimTemplates` of a StatefulSet's spec."""
    for fields in owner.children("volumeClaimTemplates"):
        name = fields.child("metadata").name(check=check_namespace)
        yield Volume(name, CLAIM, name, per_pod=True)


def _read_volume(name: str, fields: Fields) -> Volume:
    if CLAIM in fields:
        claim = fields.child(CLAIM)
        volume = Volume(name, CLAIM, claim.name("claimName"), read_only=claim.flag("readOnly"))
        claim.done()
        return volume
    if HOST in fields:
        host = fields.child(HOST)
        path = host.text("path")
        if not path.startswith("/"):
            host.refuse("path", f"{path!r} is not an absolute path")
        is_file = host.text("type") in _FILE_TYPES
        host.done()
        return Volume(name, HOST, posixpath.normpath(path), read_only=is_file)
    for kind in _EXTERNAL_STORAGE_TYPES:
        if kind in fields:
            # Volumes with equal settings are the same storage, so they get the same directory.
            shared = f"{kind}-{hashlib.sha256(fields.json(kind).encode()).hexdigest()[:8]}"
            return Volume(name, ELSEWHERE, shared)
    for kind in ("configMap", "secret", "downwardAPI", "projected"):
        if kind in fields:
            return _read_files(name, kind, fields.child(kind))
    return Volume(name)  # an emptyDir, or a volume that is treated like one


def _read_files(name: str, kind: str, fields: Fields) -> Volume:
    """Read a volume of the type `kind`, whose files come from ConfigMaps, Secrets or the pod's fields."""
    files: list[File] = []
    imports: list[Import] = []
    if kind == "projected":
        for source in fields.children("sources"):
            for source_kind in ("configMap", "secret", "downwardAPI"):
                if source_kind in source:
                    part = source.child(source_kind)
                    _read_source(source_kind, part, "name", files, imports)
                    part.done()
            source.ignore("serviceAccountToken", "clusterTrustBundle", "podCertificate")
            source.done()
    else:
        _read_source(kind, fields, "secretName" if kind == "secret" else "name", files, imports)
    mode = fields.whole("defaultMode")
    fields.done()
    return Volume(name, FILES, read_only=True, files=tuple(files), imports=tuple(imports), mode=mode)


def _read_source(kind: str, fields: Fields, name_field: str, files: list[File], imports: list[Import]) -> None:
    """Read one ConfigMap, Secret or list of the pod's fields, and append its files to `files`.

    Without `items`, all keys become files, and the whole source is appended to `imports`.
    """
    if kind == "downwardAPI":
        for item in fields.children("items"):
            if reference := read_field(item):
                files.append(File(_relative_path(item, "path"), reference, item.whole("mode")))
            item.done()
        return
    source = SECRET if kind == "secret" else CONFIG
    name = fields.name(name_field)
    optional = fields.flag("optional")
    if "items" not in fields:
        imports.append(Import(source, name, optional=optional))
    for item in fields.children("items"):
        reference = Reference(source, name, item.text("key"), optional)
        files.append(File(_relative_path(item, "path"), reference, item.whole("mode")))
        item.done()


def read_mounts(container: Fields, volumes: Mapping[str, Volume]) -> tuple[VolumeMount, ...]:
    """Return the container's `volumeMounts`; a mount of an unknown volume is refused."""
    mounts = []
    for fields in container.children("volumeMounts"):
        volume, path = fields.text("name"), fields.text("mountPath")
        if volume not in volumes:
            fields.refuse("name", f"the pod has no volume called {volume!r}")
        if not path.startswith("/") or posixpath.normpath(path) == "/":
            fields.refuse("mountPath", f"{path!r} is not an absolute path below /")
            path = "/refused"  # a placeholder, so that the other fields are still checked
        expand = "subPathExpr" in fields
        sub_path = _relative_path(fields, "subPathExpr" if expand else "subPath")
        fields.ignore("subPath", "recursiveReadOnly", "mountPropagation", note=False)
        read_only = fields.flag("readOnly") or (volume in volumes and volumes[volume].read_only)
        mounts.append(VolumeMount(volume, posixpath.normpath(path), sub_path, expand, read_only))
        fields.done()
    _refuse_twice(container, mounts)
    return tuple(mounts)


def _refuse_twice(container: Fields, mounts: list[VolumeMount]) -> None:
    """Refuse each path at which a container has more than one mount."""
    paths = [mount.path for mount in mounts]
    for path in {path for path in paths if paths.count(path) > 1}:
        container.refuse("volumeMounts", f"{path} is mounted twice")


def _relative_path(fields: Fields, name: str) -> str:
    """Return a normalised path inside the volume, empty where absent; refuse one that leads out of it."""
    path = fields.text(name)
    if path.startswith("/") or ".." in path.split("/"):
        fields.refuse(name, f"{path!r} leads out of the volume")
        return ""
    return posixpath.normpath(path) if path else ""
