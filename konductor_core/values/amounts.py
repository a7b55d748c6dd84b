"""Parses how much of an object a request wants: a number for a semaphore, `read` or `write` for an RWMutex.

In Redis every amount is a number of permits. An RWMutex has a million, of which a reader takes one and a writer all.
"""

from typing import Final, Literal

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.guests import ONE_NAMESPACE, ForeignObjectError
from konductor_core.values.identity import Kind
from konductor_core.values.names import COUNT_MAX, check_count, check_str, join_key, split_key
from konductor_core.values.references import log_typo, spelled, split_amount

__all__ = ["LEASED", "MODE_PERMITS", "Mode", "amount_of", "leased_object", "mode_of", "named", "parse_amount"]

Mode = Literal["read", "write"]

LEASED: Final = (Kind.SEMAPHORE, Kind.LEASE, Kind.MUTEX, Kind.RWMUTEX)
"""The kinds that grant permits, under leases."""

MODE_PERMITS: Final[dict[Mode, int]] = {"read": 1, "write": COUNT_MAX}
"""Permits of an RWMutex that a reader and a writer take."""


def mode_of(permits: int) -> Mode:
    """Return the mode that takes so many permits of an RWMutex."""
    return "read" if permits == MODE_PERMITS["read"] else "write"


def named(kind: Kind, name: str, permits: int, key: str = "") -> str:
    """Format an object and its amount as `parse_amount` reads it: `semaphore/a=2`, `mutex/b`, `mutex/b/key`."""
    name = join_key(name, key)
    if kind is Kind.RWMUTEX:
        return f"{kind.key}/{name}={mode_of(permits)}"
    return f"{kind.key}/{name}={permits}" if kind is Kind.SEMAPHORE else f"{kind.key}/{name}"


def leased_object(ref: str) -> tuple[Kind, str, str]:
    """Return kind, name and key of `mutex/x` or `mutex/x/key`. Raises `InvalidInput`."""
    kind = _leased_kind(check_str(ref, "object"))
    _, _, target = ref.partition("/")
    name, key = split_key(target)
    log_typo(target)
    return kind, name, key


def _leased_kind(ref: str) -> Kind:
    """Return the kind at the beginning of `mutex/x`. Raises `InvalidInput` unless that kind grants permits."""
    kind_text, slash, rest = ref.partition("/")
    try:
        kind = Kind.parse(kind_text) if slash else None
    except InvalidInput:
        # In `team-a/mutex/x`, the first part is a namespace.
        if "/" in rest and rest.partition("/")[0] in {leased.key for leased in LEASED}:
            hint = f"name it {rest}, and choose the namespace for all of the request with -n, or with in_namespace()"
            raise ForeignObjectError(f"{quoted(ref)} names a namespace: {ONE_NAMESPACE}", hint=hint) from None
        raise
    if kind not in LEASED:
        raise InvalidInput(f"{quoted(ref)} grants no permits: name objects like semaphore/load-concurrency or mutex/x")
    return kind


def amount_of(kind: Kind, amount: int | str, what: str) -> int:
    """Convert an amount, a number or a word, to permits; `what` names the object in errors.

    Raises `InvalidInput` for an amount that the kind never grants.
    """
    if kind is Kind.RWMUTEX:
        for mode, permits in MODE_PERMITS.items():
            if amount in (mode, permits):
                return permits
        raise InvalidInput(f"{what}: {quoted(amount)} is neither read nor write: use one of them")
    if isinstance(amount, str):
        if not (amount.isascii() and amount.isdigit() and len(amount) < 10):
            raise InvalidInput(f"{what}: {quoted(amount)} is not a number of permits: use one from 1 to {COUNT_MAX}")
        amount = int(amount)
    if kind is not Kind.SEMAPHORE and amount != 1:
        raise InvalidInput(f"{what} has one permit only, not {amount}: leave the number out")
    return check_count(amount, f"permits of {what}", 1)


def parse_amount(text: str) -> tuple[str, int]:
    """Parse `semaphore/a=2`, `mutex/b` or `rwmutex/c=read` into the object's name and its permits.

    Without an amount, that is one permit, or for an RWMutex the lock for writing. Raises `InvalidInput`.
    """
    kind = _leased_kind(text)
    _, _, entry = text.partition("/")
    target, amount = split_amount(kind, entry)
    name = f"{kind.key}/{join_key(*split_key(target))}"
    if amount is None:
        return name, MODE_PERMITS["write"] if kind is Kind.RWMUTEX else 1
    try:
        return name, amount_of(kind, amount, name)
    except InvalidInput as error:
        if "/" in target:
            error.hint = f"if all of it is the key, write {spelled(entry)}"
        raise
