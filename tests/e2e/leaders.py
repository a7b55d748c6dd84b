"""Kills the leading controller, and waits for its successor's work."""

from typing import TYPE_CHECKING

from tests.e2e.cluster import SYSTEM, Namespace
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Callable

LONG = 600.0
"""Seconds for many pods on a small machine."""


def eventually(condition: Callable[[], object], what: str, timeout: float = 90.0) -> None:
    until(condition, what, timeout=timeout, interval=0.3)


def kill_controller() -> None:
    """Kill the active replica of the controller."""
    system = Namespace(SYSTEM)

    def active() -> list[str]:
        listed = system.get("semaphore/konductor-controller")["status"].get("holders", [])
        return [each["holder"] for each in listed if system.there(f"pod/{each['holder']}")]

    eventually(active, "a replica has taken over from the one that was killed before")
    system("delete", f"pod/{active()[0]}", "--force", "--grace-period=0")
