"""One remedy, and the commands that remedies have."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal, get_args

from konductor_core.models.base import Model, internal
from konductor_core.models.base import text as text_shape
from konductor_core.models.failures import command_line
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

__all__ = ["Remedy", "describe", "for_local_run", "koncli", "kubectl", "reopen_command"]

RemedyType = Literal["logs", "inspect", "repair", "override"]


@dataclass(frozen=True, slots=True)
class Remedy(Model):
    """One step; `command` does it, where one command does. An override always names its `risk`."""

    text: str = field(metadata=text_shape("The action, and the condition under which it is right."))
    command: str = field(default="", metadata=text_shape("The command that does it.", sparse=True))
    type: RemedyType = field(default="repair", metadata=text_shape("The type: logs, inspect, repair or override."))
    risk: str = field(default="", metadata=text_shape("What may go wrong.", sparse=True))
    is_partial: bool = field(default=False, metadata=internal())
    """True if the command is only the first part of the action."""
    is_giving_up: bool = field(default=False, metadata=internal())
    """True if the work cannot run again, so that only its waiters are left to end."""
    is_rerun: bool = field(default=False, metadata=internal())
    """True if the command alone starts failed work again."""
    alternative: str = field(default="", metadata=internal())
    """A clause about a later remedy, for the short form of a cause, which leaves that remedy out."""

    @property
    def rank(self) -> int:
        """Its place among the remedies of a cause."""
        return get_args(RemedyType).index(self.type)

    @property
    def description(self) -> str:
        """The action with its risk."""
        return self.text + (f". Risk: {self.risk}" if self.risk else "")


def reopen_command(ref: ObjectRef) -> str:
    """Return the command that lets a failed object wait again."""
    return koncli(ref, "reset" if ref.kind == Kind.GATE else "reopen")


def describe(ref: ObjectRef) -> str:
    """Return the command that shows the state of an object of any kind."""
    if ref.kind in set(Kind):
        return command_line("koncli", "explain", ref.id, "-n", ref.namespace)
    return kubectl(ref.namespace, "describe", ref.id)


def koncli(ref: ObjectRef, verb: str, *words: str) -> str:
    """Return a command on one object. Its last word may be a name that begins like an option."""
    start, place = ("koncli", ref.kind.lower(), verb, ref.target), ("-n", ref.namespace)
    is_odd = len(words) == 1 and words[0].startswith("-")
    return command_line(*start, *place, "--", *words) if is_odd else command_line(*start, *words, *place)


def kubectl(namespace: str, *words: str) -> str:
    """Return a command; nothing if a name from a client would be taken for an option."""
    is_odd = any(word.startswith("-") for word in words if word != "--force")
    return "" if is_odd else command_line("kubectl", "-n", namespace, *words)


def for_local_run(remedies: Iterable[Remedy]) -> Iterator[Remedy]:
    """Yield remedies without the commands that would act on the user's cluster. A mere look is then left out."""
    for remedy in remedies:
        if remedy.is_rerun:
            yield Remedy("once the cause is fixed, start the local run again")
        elif not remedy.command.startswith(("kubectl ", "koncli rerun ")):
            yield remedy
        elif remedy.type not in {"logs", "inspect"}:
            yield replace(remedy, command="", is_partial=False)
