"""Checks whether clients or pods that are older than the previous release still call Redis."""

from typing import TYPE_CHECKING

from koncli.doctor.findings import Finding, doubtful, good
from koncli.doctor.probe import RefusedError
from konductor_core.storage.functions import LAST_USED
from konductor_core.storage.old_clients import CHECK_ANSWERED, CHECK_BEGINS, REMEDY, UNSUPPORTED, OldCall, old_call
from konductor_core.values.durations import SECOND

if TYPE_CHECKING:
    from koncli.doctor.probe import Probe


def clients(probe: Probe) -> Finding:
    """Ask the Redis Functions of each unsupported release when they were last called."""
    try:
        calls = _last_calls(probe)
    except RefusedError as refused:
        cause = "this release's functions are not loaded" if refused.lacks_functions else str(refused)
        remedy = "first repair what the checks rights and functions report"
        return Finding("unknown", f"not checked: {cause}", remedy, refused.lacks_functions)
    if calls:
        return doubtful("; ".join(map(str, calls)), REMEDY)
    return good("no call from an unsupported release is known from the last 24 hours")


def _last_calls(probe: Probe) -> list[OldCall]:
    """Return the recent last call of each unsupported library. Raises `RefusedError`."""
    now_ms = int(probe.ask("TIME")[0]) * SECOND
    for refusal in probe.refusals([("FCALL", CHECK_BEGINS, 0, library) for library in UNSUPPORTED]):
        if refusal:
            raise refusal
    return [call for library in UNSUPPORTED if (call := _last_call(probe, library, now_ms))]


def _last_call(probe: Probe, library: str, now_ms: int) -> OldCall | None:
    """Return the last call of an unsupported library. None if that is not recent, or the server lacks the library."""
    try:
        last_used_ms = int(probe.ask("FCALL", library + LAST_USED, 0))
    except RefusedError as refused:
        if refused.lacks_functions:
            return None
        raise
    return old_call(library, last_used_ms, probe.ask("FCALL", CHECK_ANSWERED, 0, library), now_ms)
