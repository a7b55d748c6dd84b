"""Local runs with their real controller and server, whose containers have no processes."""

import asyncio
from collections import defaultdict
from contextlib import asynccontextmanager
from unittest.mock import Mock, patch

import yaml

from koncli.local.containers.process import Exit
from koncli.local.control.controller import LocalController
from koncli.local.control.objects import RunObjects
from koncli.local.pipeline import LocalCluster
from koncli.local.pods.pod import Pod
from konductor_core import Konductor
from tests.local.manifests.reading import read
from tests.support.servers import PATIENCE, eventually


class Staged:
    """Init containers succeed at once. Any other container runs until `finish`, or until its pod is stopped."""

    def __init__(self, k, documents):
        self.k = k
        self.said = []
        self.objects = RunObjects(k, documents, Mock())
        self.objects.define(use_existing=False)
        self.controller = LocalController(k.settings, documents, self.objects, self.said.append, keep=True)
        events = Mock(changed=self.controller.kubelet.note_change)
        hosts = {"default": Mock(node="node")}
        self.cluster = LocalCluster(documents, hosts, events, self.controller.kubelet.run)
        self._codes = defaultdict(asyncio.get_running_loop().create_future)

    async def run_container(self, pod, run):
        run.has_started.set()
        if run.container in pod.spec.init and not run.container.sidecar:
            return Exit(0)
        code = self._codes[pod, run.container.name]
        await pod._unless_stopping(asyncio.wait({code}))
        return Exit(code.result() if code.done() else 143)

    def pod(self, workload):
        return next(pod for pod in self.cluster.pods if f"{pod.name}-".startswith(f"{workload}-"))

    async def finish(self, *workloads, code=0):
        pods = [self.pod(workload) for workload in workloads]
        for pod in pods:
            self._codes[pod, "main"].set_result(code)
        await eventually(lambda: all(pod.ended for pod in pods), "the pods have ended")
        await self.settle()

    async def settle(self):
        await self.controller.settle(PATIENCE)
        assert not self.controller._log.error.done(), self.controller._log.error.result()

    async def gated(self):
        """Return the names of the pods that have their scheduling gate, once the controller has nothing left to do."""
        await self.settle()
        return [pod.name for pod in self.cluster.pods if pod.gated and not pod.stopping]

    async def end(self):
        await self.cluster.stop("the run is over")
        await self.controller.end([], PATIENCE)


@asynccontextmanager
async def staged(server, folder, *manifests):
    with Konductor(server.url, namespace="default") as k:
        run = Staged(k, read(folder, yaml.safe_dump_all(manifests)))
        with patch.object(Pod, "_run_process", lambda pod, container, _: run.run_container(pod, container)):
            async with run.controller.running(run.cluster):
                running = asyncio.create_task(run.cluster.run())
                try:
                    await run.settle()
                    yield run
                finally:
                    running.cancel()
                    await run.cluster.stop("the test is over")
