"""Makes and reads the holder names of holds.

A *hold* is a lease that several pods share, and that lasts until a Job has ended or a barrier has opened. Its holder
name says which: `job/train/1f0c2b9e` or `barrier/deployed/v2`.

A *guest* is a namespace that uses the locks of another namespace.
"""

from contextlib import suppress
from typing import Final, NamedTuple

from konductor_core.errors import InvalidInput
from konductor_core.values.guests import split_guest
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import check_key, check_name

__all__ = ["HoldEnd", "job_holder", "rerun_command"]

UID_LENGTH: Final = 8
"""How many characters of the Job's uid the holder name has."""


def job_holder(name: str, uid: str) -> str:
    """Return the holder name for all pods of a Job. A later Job of the same name gets another."""
    return f"job/{name}/{uid[:UID_LENGTH]}"


class HoldEnd(NamedTuple):
    """The Job or the barrier that ends a hold."""

    ref: ObjectRef
    """The Job or the barrier. The barrier's key may be a run, which counts only if the barrier is keyed."""
    uid: str = ""
    """The beginning of the Job's uid. Empty for a barrier."""

    @classmethod
    def of(cls, holder: str, namespace: str) -> HoldEnd | None:
        """Return what ends the hold of a holder in a namespace, or None if the name is not that of a hold."""
        guest, name = split_guest(holder)
        kind, _, rest = name.partition("/")
        with suppress(InvalidInput):
            if kind == Kind.BARRIER.key:
                ref = ObjectRef.parse(name, guest or namespace)
                return cls(ref._replace(name=check_name(ref.name), key=ref.key and check_key(ref.key)))
            job, _, uid = rest.partition("/")
            if kind == "job" and uid:
                return cls(ObjectRef("Job", guest or namespace, check_name(job)), uid)
        return None

    def __str__(self) -> str:
        return f"{self.ref.id} has {'ended' if self.uid else 'opened or failed'}"


def rerun_command(holder: str, namespace: str) -> str:
    """Return the koncli command that repeats the work of a hold."""
    from shlex import quote  # slow to import

    end = HoldEnd.of(holder, namespace)
    return f"koncli rerun {quote(end.ref.id)} -n {end.ref.namespace}" if end else "koncli rerun"
