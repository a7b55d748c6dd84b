"""Valid arguments for every function."""

from typing import Final

from konductor_core.flows.protocol.named_fields import to_words
from konductor_core.models import BarrierSpec, GateSpec, SemaphoreSpec, WaitGroupSpec
from konductor_core.models.storing import encode_spec
from konductor_core.values.identity import Kind

ARGUMENTS: Final[dict[str, tuple[str | int, ...]]] = {
    "awaited_read": (9, 9),
    "barrier_arrive": ("r", "a", "name", "load", "attempt", "uid"),
    "barrier_read": (9, 9),
    "barrier_reset": ("r", "by a"),
    "barrier_wait": ("r", "a", 0, "", "- a"),
    "barrier_withdraw": ("a", "name", "load"),
    "dirty_clean": (f"{Kind.SEMAPHORE.key}/x", 7),
    "marker_set": ("token",),
    "pulse_note": (0,),
    "gate_evaluate": ("7", "[]", "Open", 1, "", ""),
    "gate_inherit": (),
    "gate_override": ("r", "Open"),
    "gate_read": (9,),
    "gate_recheck": ("7", "[]", "[]"),
    "gate_reset": ("r", "by a"),
    "gate_wait": ("r", "- a"),
    "keys_read": (9, 9, 0, 9, 9),
    "latch_delete": ("r", "cli"),
    "latch_exclude": ("+", "pods", "uid", "uid", "from", 7),
    "latch_expect": ("", 0, 1, 7, "+", "participants", "id", "a", "at", 7, "owed", 1, "sentence", "why", "json", "{}"),
    "latch_fail": ("r", "why"),
    "latch_hold": ("barrier/x/v1", 1),
    "latch_repeat": ("+", "repeats", "id", "a", "attempt", "uid", "created", 2**50),
    "latch_reopen": ("r", 0, "by a"),
    "latch_keep": (),
    "latch_leave": ("r",),
    "once_complete": ("r", "a", "", "done"),
    "once_fail": ("r", "a", "", "why"),
    "once_wait": ("r", "- a"),
    "permit_acquire": ("r", "a", "wait", 0, 9_000, "", "", "", 1),
    "permit_bind": ("a", "uid   a", "pod/uid", 15_000, "", "semaphore/x"),
    "permit_retain": ("uid   a", 15_000, "", 1, "a", "semaphore/x"),
    "permit_cancel": ("r", "a", "timeout"),
    "permit_delete": ("r", "cli"),
    "permit_heartbeat": ("pod/a", "r"),
    "permit_listen": ("l", 1, "r"),
    "permit_stay": ("r",),
    "permit_pause": ("r", 9_000, "by a", "why"),
    "permit_resume": ("r", "by a"),
    "permit_hold": ("a", "keep", 7, 1_000),
    "permit_hold_record": ("a", "resume", ""),
    "permit_time_left": ("a", 7),
    "permit_keep": (),
    "permit_lost": ("r", "a", 7, "why"),
    "permit_placehold": (
        *("+", "placeholders", "object", f"{Kind.SEMAPHORE.key}/x", "holder", "b", "names", "a"),
        *("uid", "u", "permits", 1, "grace", 2_000),
    ),
    "permit_read": (9, 9),
    "permit_reclaim": ("a", 7, ""),
    "permit_release": ("r", "a", "", "released", ""),
    "permit_renew": ("a", "", 9_000),
    "permit_reset": ("r", "by a"),
    "waitgroup_add": ("r", "a", 1, "name", "load"),
    "waitgroup_done": ("r", "a", 1, "name", "load"),
    "waitgroup_read": (9, 9),
    "waitgroup_reset": ("r", "by a"),
    "waitgroup_wait": ("r", 0, 0, "- a"),
}
SPECS = {"permit": SemaphoreSpec(1), "barrier": BarrierSpec(2), "gate": GateSpec(), "waitgroup": WaitGroupSpec()}
for mechanism, spec in SPECS.items():
    fields = to_words(encode_spec(spec))
    ARGUMENTS[f"{mechanism}_define"] = ("cli", "{}", *fields)
    ARGUMENTS[f"{mechanism}_import"] = ("cli", "{}", "", 0, *fields, "+", "state", "epoch", 7, "created", 7)
KINDS: Final = {"permit": Kind.SEMAPHORE, "latch": Kind.BARRIER, **{kind.key: kind for kind in Kind}}


def kind_of(operation: str) -> Kind:
    """Return a kind that has the operation."""
    return KINDS.get(operation.partition("_")[0], Kind.SEMAPHORE)
