"""Describes the grant or release of a lock, as a line of text and as fields of JSON.

A *lease* is what a holder gets. Under a rate limit, it is only a *start*, which is counted and holds nothing.
"""

from typing import TYPE_CHECKING, NamedTuple

from konductor_core.errors import LeaseLost, NotHolder
from konductor_core.values.amounts import mode_of
from konductor_core.values.durations import to_text
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from konductor_core.handles.lease import Lease
    from konductor_core.values.identity import ObjectRef

    Shown = tuple[str, dict[str, object]]
    """A line of text, and fields of JSON."""


class LeaseOwner(NamedTuple):
    """The pod or Unix session for whose life a lease lasts."""

    name: str
    """`pod/NAME` or `session/ID`."""
    duration: str
    """For how long the lease lasts, in words."""


def grant_shown(ref: ObjectRef, lease: Lease, verb: str, owner: LeaseOwner | None = None) -> Shown:
    """Return a grant as a line of text that begins with `verb`, and as the fields of its JSON.

    An example: "acquired 2 permits of semaphore/db as worker-7, token 17, expires in 5m". The *token* is the fencing
    token, a number that rises with each grant. `owner` is the pod or session with which the lease lasts, if any.
    """
    expiry = f"expires in {to_text(lease.ttl_ms)}" if lease.ttl_ms else "never expires"
    if lease.is_start:
        expiry = "counted as started: nothing to renew or release"
    what = ref.id
    fields: dict[str, object] = {"holder": lease.holder}
    if ref.kind is Kind.SEMAPHORE:
        fields["permits"] = lease.permits
        what = f"{lease.permits} permit{'' if lease.permits == 1 else 's'} of {what}"
    if lease.slots:
        fields["slots"] = list(lease.slots)
        noun = "slot" if len(lease.slots) == 1 else "slots"
        what = f"{noun} {' '.join(lease.slots)} of {ref.id}"
    if ref.kind is Kind.RWMUTEX:
        fields["mode"] = mode_of(lease.permits)
        what += f" to {fields['mode']}"
    fields["token"] = lease.token
    if owner:
        expiry = owner.duration
        fields["owner"] = owner.name
    if not lease.is_start:
        fields["ttl"] = to_text(lease.ttl_ms)
    if lease.ttl_ms:
        # By this process's clock, counted from before the request: never longer than the server keeps it.
        fields["expiresIn"] = to_text(int(lease.expires_in * 1000))
    return f"{verb} {what} as {lease.holder}, token {lease.token}, {expiry}", fields


def release_shown(
    ref: ObjectRef, *, holder: str, outcome: str, word: str = "released", ignore_not_held: bool = False
) -> Shown:
    """Return the outcome of a release as a line of text, and as the fields of its JSON.

    `word` names a release that succeeded. Unless `ignore_not_held` is set, raises `LeaseLost` (exit 6) if the lease
    had expired, because another process may have held it during the work, and `NotHolder` (exit 4) if there was none.
    """
    texts = {
        "released": f"{word} {ref.id}, held by {holder}",
        "left": f"{word} {ref.id} for this caller; it stays held by {holder} for others that share it",
        "counted": f"{ref.id} limits starts: {holder} holds nothing, and its starts stay counted",
        "expired": f"the lease of {holder} on {ref.id} had already expired",
        "not-held": f"{holder} does not hold {ref.id}",
        "kept": f"{ref.id} stays held by {holder}: others have acquired it under that name, and may still work",
    }
    if outcome == "expired" and not ignore_not_held:
        raise LeaseLost(texts[outcome], hint="others may have held it meanwhile: choose a longer --ttl, or renew")
    if outcome == "not-held" and not ignore_not_held:
        raise NotHolder(
            texts[outcome],
            hint=f"koncli {ref.kind.lower()} status {ref.target} shows the holders; "
            "use --ignore-not-held to accept that nothing is held",
        )
    return texts[outcome], {"holder": holder, "outcome": outcome}
