"""The load that is reconstructed from a semaphore's history is the one that its snapshots had."""

from typing import TYPE_CHECKING

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import rule

from konductor_core.explain.live.graph import WaitGraph
from konductor_core.explain.past.load import load
from konductor_core.flows.reading.namespace_snapshots import read_namespace_snapshot
from tests.lua.bench import NAMESPACE
from tests.lua.machine import profile, try_out
from tests.lua.machine_semaphore import SemaphoreMachine

if TYPE_CHECKING:
    from tests.support.servers import Server


class HistoryMachine(SemaphoreMachine):
    """Notes the load of the semaphore whenever time passes."""

    def __init__(self, server: Server | None) -> None:
        super().__init__(server)
        self._seen: dict[int, tuple[int, int]] = {}

    def move(self, ms: int) -> int:
        if self.model.permits is not None:
            status = self.sem.status()
            self._seen[self.bench.clock.now_ms()] = status.in_use, status.waiting
        return super().move(ms)

    @rule(lost=st.integers(0, 20))
    def compare_loads(self, lost: int) -> None:
        """Compare the whole history; and one that has lost its first events, at its end."""
        if self.model.permits is None:
            return
        status, events = self.sem.status(), self.sem.events(1000)
        graph = WaitGraph(self.bench.k.driver.run(read_namespace_snapshot(NAMESPACE)))
        ref = status.ref
        steps = load(ref, events, graph)
        for at_ms, seen in self._seen.items():
            if at_ms < events[0].at_ms:
                continue  # a minute after a deletion, the history is gone
            step = next(each for each in reversed(steps) if each.at_ms <= at_ms)
            assert (step.in_use, step.waiting) == seen, f"at {at_ms}"
        assert (steps[-1].in_use, steps[-1].waiting) == (status.in_use, status.waiting)
        assert all(step.in_use >= 0 and step.waiting >= 0 for step in steps)
        cut = load(ref, events[lost:], graph)
        last = cut[-1] if cut else None
        assert ((last.in_use, last.waiting) if last else (0, 0)) == (status.in_use, status.waiting)


@pytest.mark.extended
def test_the_history_of_a_semaphore_shows_the_load_that_it_had() -> None:
    try_out(lambda: HistoryMachine(None), profile(30, 1_000, 25))
