"""What running holders without a sidecar cost the controller. It is a part of `make bench-start`.

One kubelet cannot run so many pods. They are on a Node without a machine, for which this module reports.

The cost is the CPU time of both controller replicas over two minutes, from 30 s after the last pod's start.
"""

import asyncio
import json
import tempfile
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from benchmarks.cluster_cpu import controllers_share
from benchmarks.figures import Line, at_most
from tests.e2e.api import Api, connect
from tests.e2e.cluster import Document, Namespace, kubectl, pod
from tests.e2e.generated_jobs.kubelet import node

HOLDERS: Final = 1_000
AT_ONCE: Final = 20
RUNNING: Final = {"status": {"phase": "Running", "containerStatuses": [{"name": "main", "state": {"running": {}}}]}}


def holding_cost(namespace: Namespace) -> list[Line]:
    """Measure the controllers without holders, and while pods hold permits of one semaphore."""
    metadata, spec = {"name": "many"}, {"permits": HOLDERS}
    namespace.apply({"apiVersion": "konductor.io/v1", "kind": "Semaphore", "metadata": metadata, "spec": spec})
    idle = controllers_share()
    with node(namespace.name), tempfile.TemporaryDirectory() as folder:
        busy = asyncio.run(_measure(namespace, Path(folder)))
    return [
        Line("no holders", idle, "% of a core", None),
        Line(f"{HOLDERS:,} running holders", busy, "% of a core", None, at_most(2)),
    ]


async def _measure(namespace: Namespace, folder: Path) -> float:
    async with connect(folder) as session, asyncio.TaskGroup() as tasks:
        heartbeats = tasks.create_task(_keep_ready(namespace.name))
        api = Api(session, namespace.name, lambda _: None)
        for first in range(0, HOLDERS, AT_ONCE):
            await asyncio.gather(*(_start(api, f"holder-{n}", namespace.name) for n in range(first, first + AT_ONCE)))
        share = await asyncio.to_thread(controllers_share)
        namespace.until_status("semaphore/many", {"holdersTotal": HOLDERS})
        heartbeats.cancel()
    return share


async def _keep_ready(name: str) -> None:
    while True:
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": datetime.now(UTC).isoformat()}
        patch = json.dumps({"status": {"conditions": [ready]}})
        await asyncio.to_thread(kubectl, "patch", "node", name, "--subresource=status", "-p", patch)
        await asyncio.sleep(20)


async def _start(api: Api, name: str, node_name: str) -> None:
    """Create a holder, and do the part of the scheduler and the kubelet once its gate is gone."""
    manifest = pod(name, "true", env=[])
    manifest["metadata"]["annotations"] = {"konductor.io/acquire-semaphore": "many", "konductor.io/sidecar": "false"}
    manifest["spec"]["schedulerName"] = "benchmark"
    await api.create(manifest)
    while "schedulingGates" in (await api.request("GET", "Pod", name) or {})["spec"]:  # noqa: ASYNC110 - it polls
        await asyncio.sleep(0.3)
    binding: Document = {
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": {"name": name},
        "target": {"name": node_name},
    }
    await api.request("POST", "Pod", f"{name}/binding", binding)
    await api.request("PATCH", "Pod", f"{name}/status", RUNNING)
