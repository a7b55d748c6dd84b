"""Tells the processes under `koncli exec` or `koncli once run` for which objects their holder name is meant.

koncli makes up a holder name, and gives it to its command in KONDUCTOR_HOLDER. If that name were the default for all
objects, all scripts under the command would share any other lock that they acquire. So a second variable records the
objects that koncli holds under the name.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.names import check_holder

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

__all__ = ["MADE_UP_HOLDER", "ExecHolders"]

VARIABLE: Final = "KONDUCTOR_EXEC_HOLDERS"
MADE_UP_HOLDER: Final = "KONDUCTOR_MADE_UP_HOLDER"
"""The variable with the name that the innermost koncli has made up, also in a pod, where `VARIABLE` is not set."""


class ExecHolders(NamedTuple):
    """The leases of koncli under which this process runs."""

    leases: tuple[tuple[str, str, str], ...] = ()
    """The namespace, the object and the holder of each, that of the innermost koncli first."""

    @classmethod
    def read(cls, env: Mapping[str, str]) -> ExecHolders:
        """Return what the environment records, or nothing if the user has set another KONDUCTOR_HOLDER since.

        Raises `InvalidInput`.
        """
        text = env.get(VARIABLE)
        if not text:
            return cls()
        import json

        try:
            record = cls(tuple((namespace, ref, check_holder(holder)) for namespace, ref, holder in json.loads(text)))
        except (TypeError, ValueError, InvalidInput) as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            raise InvalidInput(f"{VARIABLE} {quoted(text)} is not what koncli exec has written: unset it") from None
        return record if env.get("KONDUCTOR_HOLDER") in record.names else cls()

    @property
    def names(self) -> list[str]:
        """The holders."""
        return [holder for _, _, holder in self.leases]

    def of(self, namespace: str, ref: str) -> str | None:
        """Return the holder name under which an enclosing koncli holds an object like `mutex/x`, or None."""
        for its_namespace, its_ref, holder in self.leases:
            if (its_namespace, its_ref) == (namespace, ref):
                return holder
        return None

    def hide(self, env: Mapping[str, str]) -> Mapping[str, str]:
        """Return the environment without the holder name that koncli has made up."""
        return {**env, "KONDUCTOR_HOLDER": ""} if self.leases else env

    def variables_with(self, namespace: str, refs: Iterable[str], holder: str) -> dict[str, str]:
        """Return the variable for the command of a further `koncli exec`, which holds the objects `refs`."""
        import json

        added = [(namespace, ref, holder) for ref in refs]
        return {VARIABLE: json.dumps([*added, *self.leases])}
