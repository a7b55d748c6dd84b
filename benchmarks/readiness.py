"""The time from a holder's readiness until the next pod loses its scheduling gate: a part of `make bench-start`.

One watch of the pods gives both times. The floor is the least that any controller must do: the benchmark sees that a
plain pod is ready, and removes a scheduling gate of its own from the next pod with one request.

Eleven pods start in turn under one mutex, in two rounds. The probe's period and the next pod's start are not included.
"""

import asyncio
import secrets
import tempfile
from itertools import pairwise
from pathlib import Path
from time import monotonic
from typing import Final

from benchmarks.figures import Line, at_most, line
from tests.e2e.api import Api, connect
from tests.e2e.cluster import PATIENCE, Document, Namespace, pod

__all__ = ["after_readiness"]

PODS: Final = 11
ROUNDS: Final = 2
APP: Final = "trap exit TERM; sleep 1; touch /dev/shm/ready; sleep 1000 & wait"
PROBE: Final = {"exec": {"command": ["sh", "-c", "test -e /dev/shm/ready"]}, "periodSeconds": 1}
UNTIL_READY: Final = {"konductor.io/acquire-mutex": "m", "konductor.io/early-release": "ready"}


class _Sightings:
    """The times at which the watch first showed each pod without a scheduling gate, and ready."""

    def __init__(self) -> None:
        self._ungated_at: dict[str, float] = {}
        self._ready_at: dict[str, float] = {}
        self.newly_ready: asyncio.Queue[str] = asyncio.Queue()

    def note(self, seen: Document) -> None:
        """Take a pod from the watch."""
        name = seen["metadata"]["name"]
        if not seen["spec"].get("schedulingGates"):
            self._ungated_at.setdefault(name, monotonic())
        conditions = {condition["type"]: condition["status"] for condition in seen["status"].get("conditions", [])}
        if conditions.get("Ready") == "True" and name not in self._ready_at:
            self._ready_at[name] = monotonic()
            self.newly_ready.put_nowait(name)

    def gaps(self) -> list[float]:
        """Return the ms from the readiness of each pod until the next pod had no scheduling gate."""
        turns = pairwise(self._ungated_at)
        gaps = [(self._ungated_at[following] - self._ready_at[former]) * 1000 for former, following in turns]
        if min(gaps) < 0:
            raise RuntimeError(f"a pod lost its scheduling gate before the holder was ready: {gaps}")
        return gaps


def _replica(name: str, *, is_floor: bool) -> Document:
    manifest = pod(name, APP, env=[])
    manifest["spec"]["containers"][0]["readinessProbe"] = PROBE
    if is_floor:
        manifest["spec"]["schedulingGates"] = [{"name": "example.com/benchmark"}]
    else:
        manifest["metadata"]["annotations"] = UNTIL_READY
    return manifest


async def _start_in_turn(namespace: str, names: list[str], *, is_floor: bool) -> list[float]:
    sightings = _Sightings()
    with tempfile.TemporaryDirectory() as folder:
        async with connect(Path(folder)) as session, Api(session, namespace, sightings.note).watching("Pod"):
            # Replies are ignored. They may come before the watch's event, which would favour the floor.
            api = Api(session, namespace, lambda _reply: None)
            for name in names:
                await api.create(_replica(name, is_floor=is_floor))
            for name in names:
                if is_floor:
                    await api.request("PATCH", "Pod", name, {"spec": {"schedulingGates": None}})
                await asyncio.wait_for(sightings.newly_ready.get(), PATIENCE)
    return sightings.gaps()


def _round(namespace: Namespace, *, is_floor: bool) -> list[float]:
    namespace("delete", "pods", "--all")  # the watch must show no pod of an earlier round or part
    names = [f"replica-{secrets.token_hex(4)}" for _ in range(PODS)]
    return asyncio.run(_start_in_turn(namespace.name, names, is_floor=is_floor))


def after_readiness(namespace: Namespace) -> list[Line]:
    """Start pods in turn, alternately under the mutex `m` and by the benchmark's own scheduling gate."""
    gaps: list[float] = []
    floors: list[float] = []
    for _ in range(ROUNDS):
        gaps += _round(namespace, is_floor=False)
        floors += _round(namespace, is_floor=True)
    namespace("delete", "pods", "--all")
    return [
        line("`early-release: ready`", gaps, "ms", at_most(1_000)),
        Line("the slowest hand-over", max(gaps), "ms", None, at_most(1_000)),
        line("one watch and one request, without Konductor", floors, "ms"),
    ]
