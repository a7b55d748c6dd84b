"""Names of Services and their pods. They lead to this machine, where all pods listen."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from koncli.local.manifests.documents import Documents


def hosts_file(documents: Documents, namespace: str) -> str:
    """Return the content of `/etc/hosts` in the containers of a namespace; empty if the manifests add nothing."""
    aliases = [line for pod in documents.pods_of(namespace) for line in pod.aliases]
    local = [
        name for home, short in (*documents.services, *_pod_names(documents)) for name in _forms(short, home, namespace)
    ]
    added = list(dict.fromkeys([*aliases, *(f"127.0.0.1 {name}" for name in local)]))
    if not added:
        return ""
    hosts = Path("/etc/hosts")
    own = hosts.read_text(encoding="utf-8", errors="replace") if hosts.exists() else ""
    return "\n".join([own.rstrip("\n"), *added, ""])


def _pod_names(documents: Documents) -> Iterator[tuple[str, str]]:
    """Yield namespace and name of pods with stable host names below a headless Service: `search-0.search`."""
    for each in documents.replicas:
        if each.first is not None and each.service:
            numbers = range(each.first, each.first + each.replicas)
            yield from ((each.pod.namespace, f"{each.name}-{number}.{each.service}") for number in numbers)
    for job in documents.jobs:
        if job.indexed and job.pod.subdomain:
            indexes = range(job.completions or 0)
            yield from ((job.pod.namespace, f"{job.name}-{index}.{job.pod.subdomain}") for index in indexes)


def _forms(name: str, namespace: str, seen_from: str) -> Iterator[str]:
    if namespace == seen_from:
        yield name
    for domain in ("", ".svc", ".svc.cluster.local"):
        yield f"{name}.{namespace}{domain}"
