"""The work of a scenario. The run v2 deploys and tests; each rival run has one step, a patch."""

from typing import Final, NamedTuple

RUN: Final = "v2"


class Step(NamedTuple):
    """A Job, or a task of another tool. `width` pods must succeed, and each takes `permits` of the lock."""

    name: str
    run: str
    width: int
    amount: str
    """The permits or the mode, as the annotation has them."""
    permits: int
    locks_schema: bool
    waits_for: str
    arrives_at: str
    arrives_on: str
    ends_with: str
    """The barrier that opens when its run is done. Objects are named as koncli does: `barrier/tested/v2`."""

    @property
    def awaits_job(self) -> bool:
        return self.waits_for.startswith("job/")
