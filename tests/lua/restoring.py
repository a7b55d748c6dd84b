"""Restores an object from its status."""

from typing import TYPE_CHECKING

from konductor_core.controller.objects.recovered_state import recover
from konductor_core.flows.maintenance import restore as recovery

if TYPE_CHECKING:
    from konductor_core.models import SemaphoreSpec
    from tests.lua.bench import Bench

OWNER = "cr/uid-1"


def remains(status):
    """Return what a status tells of its object."""
    return recover(status.to_dict(), status.spec)[0]


def restore(bench: Bench, spec: SemaphoreSpec, what) -> bool:
    return bench.k.driver.run(recovery.restore(bench.keys(), spec, {"a": "b"}, OWNER, what))
