"""Defines a `Remedy`, which is one step that a user can take about a cause, and builds the commands of remedies."""

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal, get_args

from konductor_core.models.base import Model, internal
from konductor_core.models.base import text as text_shape
from konductor_core.models.failures import command_line
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from konductor_core.models import Holder

__all__ = ["Remedy", "describe", "for_local_run", "koncli", "kubectl", "release_command", "reopen_command"]

RemedyType = Literal["logs", "inspect", "repair", "override"]


@dataclass(frozen=True, slots=True)
class Remedy(Model):
    """One step towards ending a wait, with its command if there is one. An override always names its risk."""

    text: str = field(metadata=text_shape("The action, and the condition under which it is right."))
    command: str = field(default="", metadata=text_shape("The command that does it.", sparse=True))
    type: RemedyType = field(default="repair", metadata=text_shape("The type: logs, inspect, repair or override."))
    risk: str = field(default="", metadata=text_shape("What may go wrong.", sparse=True))
    is_partial: bool = field(default=False, metadata=internal())
    """True if the command is only a part of the action."""
    is_giving_up: bool = field(default=False, metadata=internal())
    """True if the work cannot run again, so that only its waiters are left to end."""
    is_rerun: bool = field(default=False, metadata=internal())
    """True if the command alone starts failed work again. In a local run, only the runner knows that command."""
    alternative: str = field(default="", metadata=internal())
    """A clause about a later remedy, for the short form of a cause, which leaves that remedy out."""

    @property
    def rank(self) -> int:
        """The sort key among the remedies of a cause: logs, inspect, repair, override."""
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
    """Return `koncli KIND VERB NAME WORDS`. A single word that begins with `-` is put after `--`, as it is a name."""
    start = ("koncli", ref.kind.lower(), verb, ref.target)
    namespace_option = ("-n", ref.namespace)
    looks_like_option = len(words) == 1 and words[0].startswith("-")
    return (
        command_line(*start, *namespace_option, "--", *words)
        if looks_like_option
        else command_line(*start, *words, *namespace_option)
    )


def release_command(ref: ObjectRef, lease: Holder) -> str:
    """Return the command with which a lease's holder ends it. With its token, the command ends no later lease."""
    verbs: dict[str, str] = {Kind.MUTEX: "unlock", Kind.RWMUTEX: "unlock", Kind.ONCE: "fail"}
    return koncli(ref, verbs.get(ref.kind, "release"), "--holder", lease.holder, "--token", str(lease.token))


def kubectl(namespace: str, *words: str) -> str:
    """Return a kubectl command, or "" if a word, such as a name that a client chose, would be taken for an option."""
    looks_like_option = any(word.startswith("-") for word in words if word != "--force")
    return "" if looks_like_option else command_line("kubectl", "-n", namespace, *words)


def for_local_run(remedies: Iterable[Remedy]) -> Iterator[Remedy]:
    """Adapt remedies to `koncli local run`, by removing the commands that would act on the user's cluster.

    A remedy that only inspects is useless without its command, and is left out.
    """
    for remedy in remedies:
        if remedy.is_rerun:
            yield Remedy("once the cause is fixed, end the local run, and start it again", is_rerun=True)
        elif not remedy.command.startswith(("kubectl ", "koncli rerun ")):
            yield remedy
        elif remedy.type not in {"logs", "inspect"}:
            yield replace(remedy, command="", is_partial=False)
