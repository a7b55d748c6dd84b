"""Runs `koncli rerun` beside the tests' cluster in memory, which stands in for kubectl and the API server.

    python -m benchmarks.sizes.rerun chain|fan SIZE [--dry-run]

The file `stand-in` then has the number of requests, and the processor time that the stand-in has taken, for the caller
to subtract. So the result is koncli's own work, without the starts of kubectl. The memory includes the stand-in's Jobs.
"""

import json
import os
import sys
from pathlib import Path
from time import process_time
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from koncli.rerun import api
from tests.cli.rerun.cluster import Cluster
from tests.cli.rerun.given import pod_of, spec_of

if TYPE_CHECKING:
    from collections.abc import Callable


def main() -> None:
    """Repeat a run whose Jobs have all failed. Each has waited for the Job before it, or in a `fan` for the first."""
    shape, size, *options = sys.argv[1:]
    began = process_time()
    # The stand-in serves one namespace. As in a pod, koncli then needs no kubeconfig.
    cluster = Cluster(None, {**os.environ, "KONDUCTOR_NAMESPACE": "etl", "KUBERNETES_SERVICE_HOST": "127.0.0.1"})
    for number in range(int(size)):
        awaited = {"wait_for": f"job/j{number - 1 if shape == 'chain' else 0}"} if number else {}
        cluster.add(f"j{number}", "Failed", spec_of(run="monday", **awaited))
        cluster.add_pod(f"j{number}", pod_of(name=f"j{number}-x"))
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
    is_dry = "--dry-run" in options
    created = cluster.rerun(run="monday", dry_run=is_dry)
    if not is_dry and len(created) != int(size):
        sys.exit(f"only {len(created)} of {size} Jobs were created")
    Path("stand-in").write_text(json.dumps(stand_in), encoding="utf-8")


if __name__ == "__main__":
    main()
