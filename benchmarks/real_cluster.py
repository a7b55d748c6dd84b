"""Costs on a real control plane: many pods next to the controller, and the creation of pods with annotations.

    KUBECONFIG=… python -m benchmarks.real_cluster [--quick] [--only creation|own|foreign] [--docs]

The cluster must have no Konductor, and its API server must reach this machine. A control plane without nodes is enough.

The controller runs beside two webhook replicas, and the benchmark writes the pods' statuses in place of a kubelet. Most
of the cost of an annotated pod is the API server's, which stores the injected containers.
"""

import argparse
import asyncio
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Final

from benchmarks import cluster_pods, pod_creation, report
from benchmarks.control_plane import control_plane
from tests.controller.program import running
from tests.controller.stage import eventually
from tests.support.servers import Server

if TYPE_CHECKING:
    from benchmarks.figures import Line

PARTS: Final = ("creation", "own", "foreign")


async def measure(directory: Path, redis_url: str, parts: list[str], *, quick: bool) -> list[Line]:
    """Return the figures of these parts."""
    lines: list[Line] = []
    async with control_plane() as plane:
        if "creation" in parts:
            lines += await pod_creation.measure(plane, directory, quick=quick)
        async with running(plane.kubeconfig, redis_url, directory) as controller:
            await eventually(controller.is_ready, "the controller is ready", 60)
            if "own" in parts:
                lines += await cluster_pods.own(plane, controller, redis_url, quick=quick)
            if "foreign" in parts:
                lines += await cluster_pods.foreign(plane, controller, quick=quick)
    return lines


def main() -> int:
    """Run, and print the report. The exit code is 0 even if a target is missed."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.real_cluster", description=__doc__.partition("\n")[0])
    parser.add_argument("--quick", action="store_true", help="fewer pods: for a look, not for a verdict")
    parser.add_argument("--only", action="append", choices=PARTS, help="run this part; may be given several times")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    arguments = parser.parse_args()
    if arguments.docs and arguments.only:
        parser.error("--docs replaces the figures of all parts: leave out --only")
    load = report.load()
    with (
        tempfile.TemporaryDirectory(prefix="konductor-bench-") as directory,
        Server("redis", Path(tempfile.mkdtemp(prefix="konductor-bench-"))) as redis,
    ):
        parts = arguments.only or list(PARTS)
        lines = asyncio.run(measure(Path(directory), redis.url, parts, quick=arguments.quick))
    text = f"{load}\n\n{report.table(lines)}"
    print(text)
    if arguments.docs:
        report.insert("real cluster", text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
