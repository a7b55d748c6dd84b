"""Checks for a namespace that has no connection yet: Konductor's Deployments, and what the namespace lacks."""

from __future__ import annotations

from typing import TYPE_CHECKING

from koncli.doctor.findings import Finding, bad, doubtful, good
from konductor_core.pods.annotations import CONNECTION_SECRET, ENABLED_LABEL

if TYPE_CHECKING:
    from collections.abc import Sequence

    from koncli.cluster.connection import Deployment

__all__ = ["installation", "namespace"]


def installation(deployments: Sequence[Deployment]) -> Finding:
    """Check that the controller and the webhook have ready pods."""
    system = deployments[0].namespace
    text = (
        ", ".join(f"{each.name} {each.ready}/{each.wanted}" for each in deployments) + f" ready in namespace {system}"
    )
    remedy = f"see kubectl -n {system} get pods"
    if not all(each.ready for each in deployments):
        return bad(text, remedy)
    return doubtful(text, remedy) if any(each.ready < each.wanted for each in deployments) else good(text)


def namespace(name: str) -> Finding:
    """Say how a namespace gets its connection."""
    return doubtful(
        f"namespace {name} has no Secret {CONNECTION_SECRET} yet, so koncli and pods cannot use Konductor there",
        f"apply a Konductor object there, or run kubectl label namespace {name} {ENABLED_LABEL}=true",
    )
