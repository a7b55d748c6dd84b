"""Writes `/etc/hosts` for local containers, so that the names of Services and their pods lead to 127.0.0.1.

All pods of a local run listen on this machine's network.
"""

from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

    from koncli.local.manifests.documents import Documents


def hosts_file(documents: Documents, namespace: str) -> str:
    """Return the content of `/etc/hosts` in the containers of a namespace; empty if the manifests add nothing."""
    aliases = [line for pod in documents.pods_of(namespace) for line in pod.aliases]
    loopback_lines = []
    for its_namespace, name in (*documents.services, *_pod_names(documents)):
        loopback_lines += [f"127.0.0.1 {dns_name}" for dns_name in _dns_names(name, its_namespace, namespace)]
    added = list(dict.fromkeys(aliases + loopback_lines))
    if not added:
        return ""
    hosts = Path("/etc/hosts")
    machine_hosts = hosts.read_text(encoding="utf-8", errors="replace") if hosts.exists() else ""
    return "\n".join([machine_hosts.rstrip("\n"), *added, ""])


def _pod_names(documents: Documents) -> Iterator[tuple[str, str]]:
    """Yield namespace and name of pods with stable host names below a headless Service: `search-0.search`."""
    for workload in documents.replicas:
        if workload.first is not None and workload.service:  # a StatefulSet with a `serviceName`
            numbers = range(workload.first, workload.first + workload.replicas)
            yield from ((workload.pod.namespace, f"{workload.name}-{number}.{workload.service}") for number in numbers)
    for job in documents.jobs:
        if job.indexed and job.pod.subdomain:
            indexes = range(job.completions or 0)
            yield from ((job.pod.namespace, f"{job.name}-{index}.{job.pod.subdomain}") for index in indexes)


def _dns_names(name: str, namespace: str, seen_from: str) -> Iterator[str]:
    """Yield the DNS names by which a pod in the namespace `seen_from` reaches `name` in `namespace`."""
    if namespace == seen_from:
        yield name
    for domain in ("", ".svc", ".svc.cluster.local"):
        yield f"{name}.{namespace}{domain}"
