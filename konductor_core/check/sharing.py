"""Answers whether a cluster would refuse a workload's use of another namespace.

A *host* namespace invites others to use its locks by listing them in its annotation `shared-with`. The searches compare
that list with the namespaces of the workloads. For example, a Job in `team-a` has `acquire-namespace: shared`, but
`shared` lists only `team-b`. A cluster also refuses one request for the locks of two namespaces.
"""

from typing import TYPE_CHECKING

from konductor_core.check.findings import finding
from konductor_core.errors import quoted
from konductor_core.pods.annotations import Annotation
from konductor_core.values.guests import ONE_NAMESPACE, SHARED_WITH, listed, not_shared, unlisted

if TYPE_CHECKING:
    from collections.abc import Iterator

    from konductor_core.check.findings import Finding, Search

__all__ = ["misspelled", "spanning", "uninvited"]


def misspelled(search: Search) -> Iterator[Finding]:
    """Find entries of `shared-with` that invite nobody."""
    for host, document in search.pipeline.namespaces.items():
        for entry in unlisted(document.shared_with):
            text = f"{SHARED_WITH} of namespace {host} has {quoted(entry)}, which is no name of a namespace"
            yield finding(document, (SHARED_WITH,), f"{text}: list each by its name", certain=False)


def uninvited(search: Search) -> Iterator[Finding]:
    """Find workloads that use a namespace whose manifest does not invite theirs."""
    pipeline = search.pipeline
    for workload in pipeline.workloads:
        if not workload.placed:  # its namespace is a guess, and the real one may be invited
            continue
        home = workload.ref.namespace
        sure_steps = (step for step in workload.steps if step.is_unconditional)
        surely_used = {workload.host, *(ref.namespace for step in sure_steps for ref in step.objects)}
        for host in workload.hosts & pipeline.namespaces.keys():
            invited = pipeline.namespaces[host].shared_with or ""
            if home not in listed(invited):
                remedy = not_shared(host, home, invited).hint
                text = f"{workload.ref.id} uses namespace {host}, which is not shared with {home}: {remedy}"
                anchors = Annotation.ACQUIRE_NAMESPACE, host
                yield finding(workload.document, anchors, text, certain=host in surely_used)


def spanning(search: Search) -> Iterator[Finding]:
    """Find objects of a pod's own namespace that it acquires in another one, where no manifest defines them."""
    pipeline = search.pipeline
    for workload in pipeline.workloads:
        home = workload.ref.namespace
        for step in workload.steps:
            for ref in step.acquired:
                is_unseen = ref in pipeline.unseen  # the manifests have nothing of its namespace, so it may exist
                is_undefined = is_unseen or ref not in pipeline.objects
                if is_undefined and ref.parent._replace(namespace=home) in pipeline.documents:
                    search.explained.add(ref)
                    text = (
                        f"{workload.ref.id} acquires {ref}, but these manifests define it in its own namespace only, "
                        f"and {ONE_NAMESPACE}: move it to {ref.namespace}, or acquire it in a request of its own"
                    )
                    certain = step.is_unconditional and not is_unseen
                    yield finding(workload.document, step.anchors_for(ref), text, certain=certain)
