"""The admission webhook: injects containers into annotated pods, and validates templates and objects."""

from konductor_core.deprecated import keep_former_modules

_FOLDERS = {
    "injection": "checks containers copies environment inject limits meshes placement",
    "kube": "cluster deletions lookups references repeats",
    "server": "app budget configuration rotation serve",
    "validation": "objects sharing templates",
}
"""Folder → its modules that earlier releases had directly in this package. Their former paths can still be imported."""
_MOVED = {name: f"{folder}.{name}" for folder, names in _FOLDERS.items() for name in names.split()}
_FORMER_NAMES = {
    "CertificateFiles": "Files",
    "CertificateSource": "Source",
    "ContainerBuilder": "Builder",
    "GateLookup": "Gates",
    "JobLookup": "Jobs",
    "ObjectLookup": "Objects",
    "ServerOptions": "Listening",
    "SharedCertificate": "Shared",
    "TombstoneWriter": "Deletions",
    "parse_annotations": "coordination",
}
"""Present name → the name that the former modules also have for it."""
keep_former_modules(f"{__name__}.", _MOVED, folders={}, former_names=_FORMER_NAMES)
