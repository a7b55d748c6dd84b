"""Chooses the racer that a test kills."""

from typing import TYPE_CHECKING

from tests.support.servers import until

if TYPE_CHECKING:
    import random

    from tests.races.workers import Worker

FOREVER_MS = 1 << 52


def holder_of(worker: Worker) -> str:
    """The holder of a racer's last request."""
    return next((line["holder"] for line in reversed(worker.lines) if line["op"] == "asks"), "")


def is_holding(worker: Worker) -> bool:
    return bool(worker.lines) and worker.lines[-1]["op"] in {"held", "renewed"}


def victim_among(racing: list[Worker], chance: random.Random, *, holding: bool) -> Worker:
    candidates = [racer for racer in chance.sample(racing, len(racing)) if not racer.over.is_set()]
    until(lambda: any(is_holding(racer) == holding for racer in candidates), "somebody can be killed")
    return next((racer for racer in candidates if is_holding(racer) == holding), candidates[0])
