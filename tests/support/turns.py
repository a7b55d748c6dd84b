"""Reads the history of a lock without the turns that its waiters have missed.

docs/guarantees.md, "A live waiter keeps its place": "Redis skips a waiter that does not confirm within 5 s, or that is
disconnected and has not called for 150 ms. A skipped waiter that is still alive asks again by itself". A waiter that a
busy machine stalls between its request and its BLPOP looks disconnected. So `granted` events and the counter `grants`
may outnumber the leases that anybody has had.
"""

_TAKEN_BACK = {"returned", "lapsed"}


def confirmed(events):
    """Return events, as models or as JSON, without the grants that Redis has taken back, and without those events."""
    kept = {}
    last_grants = {}
    for number, event in enumerate(events):
        fields = event if isinstance(event, dict) else {"type": event.type, "holder": event.holder}
        if fields["type"] in _TAKEN_BACK:
            del kept[last_grants.pop(fields["holder"])]
            continue
        if fields["type"] == "granted":
            last_grants[fields["holder"]] = number
        kept[number] = event
    return list(kept.values())


def grants(lock):
    """Return the confirmed grants of a handle's lock, the oldest first."""
    return [event for event in confirmed(lock.events(500)) if event.type == "granted"]
