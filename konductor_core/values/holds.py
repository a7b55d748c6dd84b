"""Holders of holds: leases that last until a Job has ended or a barrier has opened. The name says which."""

from __future__ import annotations

from contextlib import suppress
from typing import Final, NamedTuple

from konductor_core.errors import InvalidInput
from konductor_core.values.guests import split_guest
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import check_key, check_name

__all__ = ["HoldEnd", "job_holder", "rerun_command"]

UID_LENGTH: Final = 8


def job_holder(name: str, uid: str) -> str:
    """Return the holder for all pods of a Job. A later Job of the same name has another."""
    return f"job/{name}/{uid[:UID_LENGTH]}"


class HoldEnd(NamedTuple):
    """What ends a hold."""

    ref: ObjectRef
    """The Job or the barrier. The barrier's key may be a run, which counts only if the barrier is keyed."""
    uid: str = ""
    """The beginning of the Job's uid."""

    @classmethod
    def of(cls, holder: str, namespace: str) -> HoldEnd | None:
        """Return what ends the hold of a holder in a namespace; None if its name says nothing of that."""
        guest, name = split_guest(holder)
        word, _, rest = name.partition("/")
        with suppress(InvalidInput):
            if word == Kind.BARRIER.key:
                ref = ObjectRef.parse(name, guest or namespace)
                return cls(ref._replace(name=check_name(ref.name), key=ref.key and check_key(ref.key)))
            job, _, uid = rest.partition("/")
            if word == "job" and uid:
                return cls(ObjectRef("Job", guest or namespace, check_name(job)), uid)
        return None

    def __str__(self) -> str:
        return f"{self.ref.id} has {'ended' if self.uid else 'opened or failed'}"


def rerun_command(holder: str, namespace: str) -> str:
    """Return the command that starts the hold of a holder again."""
    from shlex import quote  # slow to import

    end = HoldEnd.of(holder, namespace)
    return f"koncli rerun {quote(end.ref.id)} -n {end.ref.namespace}" if end else "koncli rerun"
