"""Tells the user which pods Konductor stops, after a command has taken their locks away."""

from typing import TYPE_CHECKING, Final

from koncli.output.formats import message

if TYPE_CHECKING:
    from collections.abc import Iterable

    from konductor_core.models import Holder

__all__ = ["announce_stops"]

MAX_NAMED: Final = 5


def announce_stops(leases: Iterable[Holder]) -> None:
    """Name the pods of these leases that Konductor may stop. Prints nothing if there are none."""
    # A member with a `client` is a program, which nothing stops. One without may be the sidecar, or a program too.
    pods = sorted({user.pod for lease in leases for user in lease.users if user.pod and not user.client})
    if not pods:
        return
    names = ", ".join(pods[:MAX_NAMED]) + (f" and {len(pods) - MAX_NAMED} more" if len(pods) > MAX_NAMED else "")
    subject = f"pod {names} if it holds" if len(pods) == 1 else f"pods {names} if they hold"
    message(
        f"Konductor stops {subject} the lock by an annotation, except with konductor.io/on-lost: continue; "
        "the next holder does not wait for that"
    )
