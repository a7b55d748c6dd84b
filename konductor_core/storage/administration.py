"""The administrative commands of the controller, and what does not work without each.

Managed Redis services often lack or deny these commands. The controller and `koncli doctor` find out by sending each
one with harmless arguments.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Collection

__all__ = ["OF_USERS", "Trial", "sentence", "trials"]

_NO_USERS: Final = "namespaces get no Redis users, so set controller.tenancy=shared"
_NO_QUOTAS: Final = "namespaces have no quotas in Redis"
OF_USERS: Final = (_NO_USERS, _NO_QUOTAS)
"""The losses that do not matter if all namespaces share one Redis user."""
_UNUSED_NAME: Final = "konductor-_trial"
"""A name that no namespace's user has, because the name of a namespace cannot contain `_`."""


class Trial(NamedTuple):
    """A harmless call that shows whether Redis allows a command."""

    command: str
    arguments: tuple[str, ...]
    """Arguments with which the command changes nothing."""
    loss: str
    """What does not work without the command, as a clause for users."""

    @property
    def words(self) -> tuple[str, ...]:
        """The command with its arguments, as it is sent."""
        return (*self.command.split(), *self.arguments)


def trials(key: str) -> tuple[Trial, ...]:
    """Return a trial of each command. `key` must be served by the server that is tried, which matters in a cluster."""
    return (
        Trial("ACL SETUSER", (_UNUSED_NAME, "no-rule"), _NO_USERS),
        Trial("ACL GETUSER", (_UNUSED_NAME,), _NO_USERS),
        Trial("ACL DELUSER", (_UNUSED_NAME,), _NO_USERS),
        Trial("ACL USERS", (), _NO_USERS),
        Trial("ACL LIST", (), _NO_QUOTAS),
        Trial("CLIENT KILL", ("USER", _UNUSED_NAME), _NO_QUOTAS),
        Trial("CLIENT LIST", ("ID", "1"), _NO_QUOTAS),
        Trial("EVAL", ("return 0", "0"), _NO_QUOTAS),
        Trial("MEMORY USAGE", (key,), _NO_QUOTAS),
        Trial("SCAN", ("0", "COUNT", "1"), _NO_QUOTAS),
        Trial("INFO", ("cluster",), "eviction and memory use go unnoticed"),
        Trial("ROLE", (), "only the master gets the users of namespaces"),
        Trial("FUNCTION LOAD", ("",), "another user must load the functions"),
        Trial("FUNCTION LIST", ("LIBRARYNAME", _UNUSED_NAME), "lost functions are loaded only when they are called"),
        Trial("FUNCTION DELETE", (_UNUSED_NAME,), "functions of earlier releases stay"),
    )


def sentence(missing: Collection[Trial]) -> str:
    """Return a text like `without ACL LIST, SCAN, namespaces have no quotas in Redis`, with a part for each loss."""
    commands_by_loss: dict[str, list[str]] = {}
    for trial in missing:
        commands_by_loss.setdefault(trial.loss, []).append(trial.command)
    return "; ".join(f"without {', '.join(commands)}, {loss}" for loss, commands in commands_by_loss.items())
