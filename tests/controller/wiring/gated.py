"""Pods behind the scheduling gate, and a rival for their mutex."""

from konductor_core.pods.annotations import SCHEDULING_GATE

B, M, SHARED = "barrier/b", "mutex/m", "warehouse:mutex/m"
ON_NODE = {"spec": {"nodeName": "node-1"}}


def is_gated(world, name="p"):
    return {"name": SCHEDULING_GATE} in world.pod(name)["spec"]["schedulingGates"]


def rival_holds(world, name=M):
    world.hold(name, "rival", pod="", uid="")
