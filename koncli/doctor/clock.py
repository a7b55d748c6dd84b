"""Check that the server's clock runs evenly: leases expire by it."""

import time
from itertools import pairwise
from threading import Event
from typing import TYPE_CHECKING, Final

from koncli.doctor.findings import Finding, bad, doubtful, good, hidden
from koncli.doctor.probe import RefusedError

if TYPE_CHECKING:
    from koncli.doctor.probe import Probe

SAMPLES: Final = 6
PAUSE_SECONDS: Final = 0.03
"""Seconds between two samples."""
TOLERANCE_MS: Final = 20.0
"""By how much the progress of the two clocks may differ, beyond what the round trips explain."""
_REMEDY: Final = "let its clock be slewed, not stepped (chrony or ntpd on the server's host)"


def clock(probe: Probe) -> Finding:
    """Compare the progress of the server's clock with the local one. A constant difference does no harm."""
    samples = []
    for _ in range(SAMPLES):
        sent = time.monotonic()
        try:
            seconds, micros = probe.ask("TIME")
        except RefusedError:
            return hidden("this user may not ask for TIME", "allow it: +time")
        received = time.monotonic()
        samples.append((int(seconds) * 1000 + int(micros) / 1000, sent * 1000, received * 1000))
        Event().wait(PAUSE_SECONDS)
    server_ms, _sent_ms, received_ms = samples[-1]
    wall_clock_ms = time.time() * 1000  # noqa: TID251 - shown only
    sample_age_ms = time.monotonic() * 1000 - received_ms
    return _judge(samples, ahead_ms=server_ms - wall_clock_ms + sample_age_ms)


def _judge(samples: list[tuple[float, float, float]], ahead_ms: float) -> Finding:
    """Return whether the server's clock went back, jumped, or ran evenly, as a finding.

    A sample is the server's time, and the local times at which TIME was sent and answered, all in milliseconds.
    `ahead_ms`, by which the server's clock is ahead of this host's, is only shown.
    """
    for (before, *_), (after, *_) in pairwise(samples):
        if after < before:
            return bad(f"the server's clock went back by {before - after:.0f} ms", _REMEDY)
    first_server, first_sent, first_received = samples[0]
    last_server, last_sent, last_received = samples[-1]
    server_ms = last_server - first_server
    # The server read its clock at some moment between the sending and the answer.
    is_too_fast = server_ms > last_received - first_sent + TOLERANCE_MS
    is_too_slow = server_ms < last_sent - first_received - TOLERANCE_MS
    if is_too_fast or is_too_slow:
        local_ms = last_sent - first_sent
        message = f"the server's clock went {server_ms:.0f} ms while the local one went {local_ms:.0f} ms"
        return doubtful(message, _REMEDY)
    direction = "ahead of" if ahead_ms > 0 else "behind"
    return good(f"runs evenly; {abs(ahead_ms):.0f} ms {direction} this host's, which does not matter")
