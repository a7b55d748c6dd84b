"""Many waiting pods on the Redis that comes with Konductor, with the chart's default values.

    python -m benchmarks.waiting_pods [--quick] [--docs]

One wait is that of a pod's container, and tells how many connections each has. The others are clients in asyncio, which
have as many, so that a process runs thousands of them. The limit of open files of this machine bounds their number:
`ulimit -Hn`. The figures for more pods are calculated from those of one.

The waits are on Valkey, which the chart installs. That of the wheel has no TLS, so another server shows what this adds.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import re
import resource
import socket
import ssl
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from time import monotonic, sleep
from typing import TYPE_CHECKING, Final

import yaml

from benchmarks import report
from benchmarks.crew import Crew
from benchmarks.figures import Line, at_most
from konductor_core import AsyncKonductor, Konductor
from konductor_core.controller.tenants.quotas import BASE as BASE_PART
from konductor_core.controller.tenants.quotas import PRESSURE
from konductor_core.drivers.topology.pools import PROBE_INTERVAL
from tests.controller.program import cpu_seconds, resident_mb
from tests.deploy.rendering import BASE
from tests.support.servers import Server, until
from tests.support.topologies import TlsServer

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

__all__ = ["measure"]

PODS: Final = 30_000
CONNECTIONS: Final = 2
"""Connections of a client that waits: one to listen or block on, and one for its heartbeats."""
RESERVED: Final = 200
"""Open files that Redis keeps for itself, and some for this benchmark."""
PROCESSES: Final = 3
NAMESPACE: Final = "etl"
BARRIER: Final = "extracted"
SETTLE: Final = 15.0
"""Seconds after which Redis has shrunk the buffers of idle connections."""
TLS_SAMPLE: Final = 2_000
LIMIT_MB: Final = 4_295
"""The memory limit of the container."""


def _wait(pipe: Connection, url: str, count: int) -> None:
    """Wait with this many clients, and tell when the last one has gone on."""

    async def wait_for_all() -> None:
        async with asyncio.TaskGroup() as waits:
            for number in range(count):
                waits.create_task(wait_as(f"pod-{number}"))
                await asyncio.sleep(0.001)

    async def wait_as(holder: str) -> None:
        async with AsyncKonductor(url, namespace=NAMESPACE, holder=holder) as k:
            await k.barrier(BARRIER).wait()

    asyncio.run(wait_for_all())
    pipe.send(monotonic())


def _connections(server: Server) -> int:
    """Return the connections that the waiting container of a pod has: the webhook adds it to pods."""
    settings = {"KONDUCTOR_REDIS_URL": server.url, "KONDUCTOR_NAMESPACE": NAMESPACE, "KONDUCTOR_POD_NAME": "one"}
    command = [str(Path(sys.executable).parent / "konductor-sidecar"), "wait", f"barrier/{BARRIER}"]
    with (
        server.client() as admin,
        subprocess.Popen(command, env={**os.environ, **settings}, stderr=subprocess.DEVNULL) as pod,
    ):
        before = len(admin.client_list())
        until(lambda: any(each["sub"] != "0" for each in admin.client_list()), "it waits")
        sleep(PROBE_INTERVAL)  # it then probes the server, too
        found = len(admin.client_list()) - before
        pod.terminate()
    return found


def _settings() -> dict[str, str]:
    """Return the chart's settings of Redis, without those for TLS and for files."""
    documents = yaml.safe_load_all((BASE / "base/redis.yaml").read_text(encoding="utf-8"))
    lines = next(documents)["data"]["redis.conf"].splitlines()
    found = dict(line.split(maxsplit=1) for line in lines if not line.startswith("#"))
    return {name: value for name, value in found.items() if not re.match("tls-|port$|dir$|aclfile$", name)}


def _tls_mb(count: int) -> float:
    """Return the memory that TLS adds to an idle connection."""
    with TlsServer("redis", Path(tempfile.mkdtemp(prefix="konductor-"))) as server, server.client() as admin:
        context = ssl.create_default_context(cafile=str(server.authority.certificate))
        context.load_cert_chain(server.client_pair.certificate, server.client_pair.key)
        before = resident_mb(server.pid)
        with ExitStack() as links:
            for _ in range(count):
                plain = socket.create_connection(("localhost", server.tls_port))
                links.enter_context(context.wrap_socket(plain, server_hostname="localhost"))
            sleep(SETTLE)
            counted = float(admin.info("memory")["mem_clients_normal"]) / 1e6
            return (resident_mb(server.pid) - before - counted) / count


def measure(server: Server, pods: int) -> list[Line]:
    """Let pods wait for a barrier, and open it."""
    base, connections = resident_mb(server.pid), _connections(server)
    with (
        server.client() as admin,
        Konductor(server.url, namespace=NAMESPACE) as k,
        Crew(PROCESSES, _wait, server.url, pods // PROCESSES) as crew,
    ):
        barrier = k.barrier(BARRIER)
        barrier.define(1)
        pods = pods // PROCESSES * PROCESSES
        until(lambda: barrier.status().waiting == pods, "all wait", timeout=600, interval=0.5)
        sleep(SETTLE)
        used, began = cpu_seconds(server.pid), monotonic()
        sleep(SETTLE)
        used = (cpu_seconds(server.pid) - used) / (monotonic() - began)
        info = admin.info()
        waiting_mb = (resident_mb(server.pid) - base) / pods
        opened = monotonic()
        barrier.arrive()
        last = max(crew.hear()) - opened
    counted_mb = info["mem_clients_normal"] / pods / 1e6
    maxclients, share = (int(str(server.options[name]).rstrip("%")) for name in ("maxclients", "maxmemory-clients"))
    room_mb = info["maxmemory"] * BASE_PART * share / 100 / 1e6
    whole_mb = base + PODS * (waiting_mb + connections * _tls_mb(min(TLS_SAMPLE, pods)))
    return [
        Line("connections of a waiting pod", connections),
        Line(f"{pods:,} waiting pods: CPU of Redis", used * 100, "% of a core"),
        Line("… connections that Redis has closed to save memory", info["evicted_clients"], "", None, at_most(0)),
        Line("… from the opening of their barrier until the last one continues", last, "s"),
        Line(f"{PODS:,} waiting pods: connections", connections * PODS, "", None, at_most(PRESSURE * maxclients)),
        Line("… memory of connections, which Redis limits", counted_mb * PODS, "MB", None, at_most(room_mb)),
        Line("… memory of Redis, with TLS", whole_mb, "MB", None, at_most(LIMIT_MB)),
    ]


def main() -> int:
    """Run, and print the report. The exit code is 0 even if a target is missed."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.waiting_pods", description=__doc__.partition("\n")[0])
    parser.add_argument("--quick", action="store_true", help="1,000 pods: for a look, not for a verdict")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    arguments = parser.parse_args()
    load = report.load()
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    pods = 1_000 if arguments.quick else min(PODS, (files - RESERVED) // CONNECTIONS)
    with Server("valkey", Path(tempfile.mkdtemp(prefix="konductor-")), options=_settings()) as server:
        text = f"{load}\n\n{report.table(measure(server, pods))}"
    print(text)
    if arguments.docs:
        report.insert("waiting pods", text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
