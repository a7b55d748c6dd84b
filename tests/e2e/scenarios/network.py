"""Cuts one pod off from Redis, on any cluster: an ephemeral container gives the pod a route that rejects."""

import asyncio
from typing import TYPE_CHECKING, Final

from tests.e2e.cluster import IMAGE, SYSTEM, Namespace

if TYPE_CHECKING:
    from tests.e2e.scenarios.stage import Stage

CONTAINER: Final = "cut-off"
_PROGRAM: Final = """
import fcntl, signal, socket, struct, sys, time
# If the pod shares its process namespace, an eviction's SIGTERM would end this before it has deleted the route.
signal.signal(signal.SIGTERM, signal.SIG_IGN)
ADD, DELETE, UP_HOST_REJECT = 0x890B, 0x890C, 0x205
def address(text): return struct.pack("H2x4s8x", socket.AF_INET, socket.inet_aton(text))
def route(host):  # a struct rtentry
    return struct.pack("L16s16s16sH", 0, address(host), address("0.0.0.0"), address("255.255.255.255"), UP_HOST_REJECT)
for request in (ADD, DELETE):
    for host in sys.argv[2:]:
        with socket.socket() as control:
            fcntl.ioctl(control, request, route(host).ljust(128, bytes(1)))
    time.sleep(int(sys.argv[1]) * (request == ADD))
"""


async def cut_off(stage: Stage, pod: str, seconds: int) -> None:
    """Return as soon as the pod is cut off. It finds Redis again after some seconds."""
    listed = await asyncio.to_thread(Namespace(SYSTEM).get, "services,pods")
    hosts = set()
    for item in listed["items"]:
        if item["metadata"]["name"].startswith("konductor-redis"):
            hosts.add(item["spec"].get("clusterIP") or item["status"].get("podIP"))
    container = {
        "name": CONTAINER,
        "image": IMAGE,
        "imagePullPolicy": "IfNotPresent",
        "command": ["python", "-c", _PROGRAM, str(seconds), *sorted(hosts - {None, "None"})],
        "securityContext": {"runAsUser": 0, "runAsNonRoot": False, "capabilities": {"add": ["NET_ADMIN"]}},
    }
    patch = {"spec": {"ephemeralContainers": [container]}}
    await stage.api.request("PATCH", "Pod", f"{pod}/ephemeralcontainers", patch)
    assert await stage.until(lambda: _state(stage, pod).keys() & {"running", "terminated"}), f"{pod} is not cut off"
    assert "running" in _state(stage, pod), _state(stage, pod)


def _state(stage: Stage, name: str) -> dict:
    (pod,) = (pod for pod in stage.resources("Pod") if pod["metadata"]["name"] == name)
    return next(iter(pod["status"].get("ephemeralContainerStatuses", [])), {}).get("state", {})
