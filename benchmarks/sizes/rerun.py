"""Runs `koncli rerun` beside the tests' cluster in memory, which stands in for kubectl and the API server.

    python -m benchmarks.sizes.rerun chain|fan|missing|backfill|range SIZE

The file `stand-in` then has the number of requests, and the processor time that the stand-in has taken, for the caller
to subtract. So the result is koncli's own work, without the starts of kubectl. The memory includes the stand-in's Jobs.
"""

import json
import os
import sys
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from time import process_time
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Final

from koncli.rerun import api, ranges
from tests.cli.rerun.cluster import Cluster
from tests.cli.rerun.given import pod_of, spec_of
from tests.cli.rerun.nights import NIGHT, existing, stage

if TYPE_CHECKING:
    from collections.abc import Callable

type Rerun = Callable[[], list[str]]
"""Runs the command, and returns the names of the Jobs that it has created."""

KEPT_JOBS: Final = 6
"""What the default history limits of two CronJobs keep."""


def failed_jobs(cluster: Cluster, size: int, *, is_chain: bool) -> Rerun:
    """Add a run whose Jobs have all failed. In a chain each has waited for the Job before it, else for the first."""
    for number in range(size):
        awaited = {"wait_for": f"job/j{number - 1 if is_chain else 0}"} if number else {}
        cluster.add(f"j{number}", "Failed", spec_of(run="monday", **awaited))
        cluster.add_pod(f"j{number}", pod_of(name=f"j{number}-x"))
    return partial(cluster.rerun, run="monday")


def missing_jobs(cluster: Cluster, size: int) -> Rerun:
    """Add a report that waits for many CronJobs, none of which has made its Job."""
    for number in range(size):
        stage(cluster, f"c{number}", 1, label="extract")
    stage(cluster, "report", 3, "extract")
    existing(cluster, "report", 3, "", is_gated=True)
    return partial(cluster.rerun, run=NIGHT)


def chain_of_cron_jobs(cluster: Cluster, size: int) -> Rerun:
    """Add CronJobs that each wait for the one before, for the backfill of one night."""
    stage(cluster, "c0", 1)
    for number in range(1, size):
        stage(cluster, f"c{number}", 1, wait_for=f"cronjob/c{number - 1}")
    return partial(cluster.rerun, f"cronjob/c{size - 1}", run=NIGHT, from_start=True)


def range_of_nights(cluster: Cluster, size: int) -> Rerun:
    """Add two CronJobs, for the backfill of `size` Jobs. Each Job has succeeded when koncli next lists the Jobs."""

    def complete_jobs(request: str) -> None:
        if request == "list jobs":
            for name in list(cluster.jobs)[:-KEPT_JOBS]:
                del cluster.jobs[name]
            for job in cluster.jobs.values():
                job["status"]["conditions"] = [{"type": "Complete", "status": "True"}]

    chain_of_cron_jobs(cluster, 2)
    cluster.refuse = complete_jobs
    vars(ranges).update(FIRST_PAUSE_SECONDS=0)
    first = date.fromisoformat(NIGHT) - timedelta(days=size // 2 - 1)
    return partial(cluster.rerun, "cronjob/c1", run=f"{first}..{NIGHT}", from_start=True)


SHAPES: Final[dict[str, Callable[[Cluster, int], Rerun]]] = {
    "chain": partial(failed_jobs, is_chain=True),
    "fan": partial(failed_jobs, is_chain=False),
    "missing": missing_jobs,
    "backfill": chain_of_cron_jobs,
    "range": range_of_nights,
}


def main() -> None:
    """Build a shape in which the command must create SIZE Jobs, and run the command."""
    shape, size = sys.argv[1:]
    began = process_time()
    # The stand-in serves one namespace. As in a pod, koncli then needs no kubeconfig.
    cluster = Cluster(None, {**os.environ, "KONDUCTOR_NAMESPACE": "etl", "KUBERNETES_SERVICE_HOST": "127.0.0.1"})
    rerun = SHAPES[shape](cluster, int(size))
    stand_in = {"seconds": process_time() - began, "requests": 0}

    def counted(answer: Callable[..., str]) -> Callable[..., str]:
        def call(*arguments: Any, **keywords: Any) -> str:  # noqa: ANN401 - those of the stand-in
            asked_at = process_time()
            try:
                return answer(*arguments, **keywords)
            finally:
                stand_in["requests"] += 1
                stand_in["seconds"] += process_time() - asked_at

        return call

    proxy = SimpleNamespace(request=counted(cluster.request), close=cluster.close)
    vars(api).update(output_of=counted(cluster.kubectl), Proxy=lambda *_: proxy)
    created = rerun()
    if len(created) != int(size):
        sys.exit(f"only {len(created)} of {size} Jobs were created")
    Path("stand-in").write_text(json.dumps(stand_in), encoding="utf-8")


if __name__ == "__main__":
    main()
