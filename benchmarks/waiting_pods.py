"""Many waiting pods on the Redis that comes with Konductor, with the chart's default values.

    python -m benchmarks.waiting_pods [--quick] [--docs]

Each pod is a thread with a client of its own, which has the connections of a pod's container. The limit of open files
of this machine bounds their number: `ulimit -Hn`. The figures for more pods are calculated from those of one. The last
release runs after the present code, on a server of its own.

The waits are on Valkey, which the chart installs. That of the wheel has no TLS, so another server shows what this adds.
"""

import argparse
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
from typing import Final

import yaml

from benchmarks import report
from benchmarks.figures import Line, at_most
from benchmarks.last_release import PRESENT, pythons
from konductor_core import Konductor
from konductor_core.controller.tenants.quotas import BASE as BASE_PART
from konductor_core.controller.tenants.quotas import PRESSURE
from tests.controller.program import cpu_seconds, resident_mb
from tests.deploy.rendering import BASE
from tests.support.servers import Server, until
from tests.support.topologies import TlsServer

__all__ = ["measure"]

PODS: Final = 30_000
CONNECTIONS: Final = 2
"""Connections of a client at the start of its wait: one to listen on, and one for its calls."""
RESERVED: Final = 200
"""Open files that Redis keeps for itself, and some for this benchmark."""
PROCESSES: Final = 20
"""Thousands of threads in one process would do little but wait for its interpreter lock."""
NAMESPACE: Final = "etl"
BARRIER: Final = "extracted"
SETTLE: Final = 15.0
"""Seconds after which Redis has shrunk the buffers of idle connections."""
TLS_SAMPLE: Final = 2_000
LIMIT_MB: Final = 4_295
"""The memory limit of the container."""


_PODS: Final = f"""
import sys, threading, time
from konductor_core import Konductor

def wait(holder):
    with Konductor(sys.argv[1], namespace="{NAMESPACE}", holder=holder) as k:
        k.barrier("{BARRIER}").wait()

threading.stack_size(262_144)
sys.setswitchinterval(0.1)
threads = [threading.Thread(target=wait, args=(f"pod-{{number}}",)) for number in range(int(sys.argv[2]))]
for thread in threads:
    thread.start()
    time.sleep(0.05)
for thread in threads:
    thread.join()
print(time.monotonic())
"""
"""Waits with so many clients, and prints when the last one has gone on."""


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


def measure(server: Server, pods: int, version: str, python: list[str], tls_mb: float) -> list[Line]:
    """Let pods of a version wait for a barrier, and open it. TLS adds `tls_mb` to each connection."""
    base, pods = resident_mb(server.pid), pods // PROCESSES * PROCESSES
    with server.client() as admin, Konductor(server.url, namespace=NAMESPACE) as k, ExitStack() as stack:
        barrier = k.barrier(BARRIER)
        barrier.define(1)
        others, command = admin.info()["connected_clients"], [*python, "-c", _PODS, server.url, str(pods // PROCESSES)]
        processes = [stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE)) for _ in range(PROCESSES)]
        for process in processes:
            stack.callback(process.kill)
        until(lambda: barrier.status().waiting == pods, "all wait", timeout=600, interval=0.5)
        sleep(SETTLE)
        used, began = cpu_seconds(server.pid), monotonic()
        sleep(SETTLE)
        used = (cpu_seconds(server.pid) - used) / (monotonic() - began)
        info = admin.info()
        connections = (info["connected_clients"] - others) / pods
        pod_mb = (resident_mb(server.pid) - base) / pods + connections * tls_mb
        opened = monotonic()
        barrier.arrive()
        last = max(float(process.communicate()[0]) for process in processes) - opened
    if version != PRESENT:
        return [
            Line(f"{version}: connections of a pod", connections),
            Line(f"{version}: memory for a pod", pod_mb * 1000, "KB"),
        ]
    counted_mb = info["mem_clients_normal"] / pods / 1e6
    maxclients, share = (int(str(server.options[name]).rstrip("%")) for name in ("maxclients", "maxmemory-clients"))
    room_mb = info["maxmemory"] * BASE_PART * share / 100 / 1e6
    extrapolated = f"extrapolated to {PODS:,} pods"
    return [
        Line(f"{pods:,} waiting pods: CPU of Redis", used * 100, "% of a core"),
        Line("… connections that Redis has closed to save memory", info["evicted_clients"], "", None, at_most(0)),
        Line("… from the opening of their barrier until the last one continues", last, "s"),
        Line("connections of a pod", round(connections)),
        Line("memory of Redis for a pod, with TLS", pod_mb * 1000, "KB", None, at_most(50)),
        Line(f"{extrapolated}: connections", connections * PODS, "", None, at_most(PRESSURE * maxclients)),
        Line(f"{extrapolated}: memory that Redis limits", counted_mb * PODS, "MB", None, at_most(room_mb)),
        Line(f"{extrapolated}: memory of Redis", base + PODS * pod_mb, "MB", None, at_most(LIMIT_MB)),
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
    tls_mb, lines = _tls_mb(min(TLS_SAMPLE, pods)), []
    with pythons() as commands:
        for version, python in commands.items():
            with Server("valkey", Path(tempfile.mkdtemp(prefix="konductor-")), options=_settings()) as server:
                lines += measure(server, pods, version, python, tls_mb)
    text = f"{load}\n\n{report.table(lines)}"
    print(text)
    if arguments.docs:
        report.insert("waiting pods", text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
