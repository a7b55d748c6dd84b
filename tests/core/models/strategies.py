"""Random specs, for property tests."""

from hypothesis import strategies as st

from konductor_core.models import BarrierSpec, SemaphoreSpec
from konductor_core.values.durations import MAX_MS

barrier_specs = st.builds(
    BarrierSpec,
    expected=st.integers(3, 1_000_000),
    quorum=st.none() | st.integers(1, 3),
    timeout_ms=st.none() | st.integers(1, MAX_MS),
) | st.builds(BarrierSpec, expected=st.integers(1, 1_000_000), cyclic=st.booleans())
semaphore_specs = st.builds(
    SemaphoreSpec,
    permits=st.integers(0, 1_000_000),
    ttl_ms=st.integers(0, MAX_MS),
    policy=st.sampled_from(["Strict", "Backfill"]),
    max_bypass_ms=st.integers(0, MAX_MS),
)
