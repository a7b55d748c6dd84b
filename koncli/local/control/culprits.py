"""Finds the cause of a local run's failure, by the search that `koncli explain` makes in a cluster.

The workload that fails first need not be the cause. If one index of `extract` has crashed, and `load` fails at the
barrier while the other indexes still run, `load` has only waited.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from koncli.local.pipeline import Failure
from konductor_core.explain.live.blockers import Blockers, distances
from konductor_core.explain.live.causes import Diagnosis
from konductor_core.explain.live.failed_jobs import FailedJob
from konductor_core.explain.live.failure_nodes import failures_of_job
from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.live.nodes import FailedWork, Root
from konductor_core.flows.reading.namespace_snapshots import read_with_hosts

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from koncli.local.pipeline import LocalCluster
    from konductor_core import AsyncKonductor
    from konductor_core.explain.live.nodes import Node


async def trace_failure(k: AsyncKonductor, cluster: LocalCluster, failure: Failure) -> tuple[Failure, list[str]]:
    """Return the failure to report for a run that began to fail with `failure`. Raises `Unavailable`.

    If the failed workload has only waited, the second result has a sentence for each cause, and else it is empty. If
    one of those causes is the failure of another workload, the first result is about that workload.
    """
    if failure.pod is None:
        return failure, []
    namespace = failure.pod.identity.namespace
    jobs = {job.name: job for job in cluster.jobs if job.spec.pod.namespace == namespace}
    snapshot = await k.driver.run(read_with_hosts(namespace))
    graph = WaitGraph(replace(snapshot, job_outcomes={name: job.phase for name, job in jobs.items()}))

    own_name = graph.origins.of(failure.pod.name).name
    nodes: list[Node] = [*failures_of_job(graph, own_name)]
    if latch := graph.failed_waits.get(failure.pod.name):
        nodes = nodes or [FailedWork(latch, failure.pod.name)]
    culprit_names = sorted(_culprit_names(graph, nodes))
    if not nodes or own_name in culprit_names:
        return failure, []

    sentences = [cause.text for cause in Diagnosis(graph).causes(nodes) if cause.type != "controller"]
    bare_pods = {pod.name: pod for pod in cluster.bare if pod.identity.namespace == namespace}
    for name in culprit_names:
        if workload := jobs.get(name) or bare_pods.get(name):
            return Failure.of(workload), sentences
    return failure, sentences


def _culprit_names(graph: WaitGraph, nodes: Sequence[Node]) -> Iterator[str]:
    """Yield the Jobs and pods of a namespace whose own failures are the root causes of some nodes."""
    blockers = Blockers(graph)
    blockers.add(nodes)
    for node in distances(nodes, blockers.needs):
        if isinstance(node, Root) and node.namespace == graph.namespace:
            for evidence in blockers.evidence[node]:
                if isinstance(evidence, FailedJob):
                    yield evidence.name
                elif isinstance(evidence, FailedWork):
                    yield evidence.failure.job if evidence.failure and evidence.failure.job else evidence.name
