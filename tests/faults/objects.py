"""Objects of a trial and their sizes, shared by the load and its judge."""

from konductor_core.values.amounts import MODE_PERMITS

__all__ = ["BARRIER", "EXPECTED", "GROUP", "NAMESPACE", "ONCE", "PERMITS", "PERMITTED", "SEMAPHORE", "TALLY"]

NAMESPACE = "faults"
SEMAPHORE = "dock"
PERMITS = 3
BARRIER = "round"
EXPECTED = 5
ONCE = "schema"
GROUP = "crew"
"""The wait group whose members have names, and which is waited for."""
TALLY = "tally"
"""The wait group of members without names."""
PERMITTED = {
    f"semaphore/{SEMAPHORE}": PERMITS,
    "mutex/door": 1,
    "mutex/table/orders": 1,
    "lease/chief": 1,
    "rwmutex/ledger": MODE_PERMITS["write"],
    f"once/{ONCE}": 1,
}
"""Objects held under leases, one of them a key of a keyed mutex, with their number of permits."""
