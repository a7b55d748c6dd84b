"""The ways out of a wait, each with its command."""

from __future__ import annotations

import shlex
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, cast

from konductor_core.explain.graph import aliases, failures, outstanding
from konductor_core.explain.sentences import of_guest
from konductor_core.models.barrier import BarrierStatus
from konductor_core.models.base import Model
from konductor_core.models.base import text as text_shape
from konductor_core.models.gate import GateStatus
from konductor_core.models.once import OnceStatus
from konductor_core.models.permits import PermitStatus
from konductor_core.models.semaphore import SemaphoreStatus
from konductor_core.models.waitgroup import WaitGroupStatus
from konductor_core.values.amounts import LEASED
from konductor_core.values.durations import about
from konductor_core.values.identity import Kind
from konductor_core.values.pod_names import deployment_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from konductor_core.explain.deadlock import Deadlock, Step
    from konductor_core.explain.graph import Held, Wait, WaitGraph
    from konductor_core.models import Status
    from konductor_core.models.failures import Failure
    from konductor_core.models.objects import Named
    from konductor_core.values.identity import ObjectRef

__all__ = ["Remedies", "Remedy"]

MOST: Final = 8

_SPEC: Final[Mapping[str, str]] = {Kind.SEMAPHORE: " --permits N", Kind.BARRIER: " --expected N"}
"""Options that `create` requires."""

_TERMS: Final = {
    "ttl": "--ttl",
    "policy": "--policy",
    "maxBypass": "--max-bypass",
    "window": "--window",
    "keyTTL": "--key-ttl",
    "maxPerNamespace": "--max-per-namespace",
}
"""Fields of a semaphore's spec, and their options."""


@dataclass(frozen=True, slots=True)
class Remedy(Model):
    """One way out; `command` does it, where one command does."""

    text: str = field(metadata=text_shape("The action, and the condition under which it is right."))
    command: str = field(default="", metadata=text_shape("The command that does it.", sparse=True))


class Remedies:
    """Collects ways out, each once."""

    def __init__(self, graph: WaitGraph) -> None:
        self.found: dict[str, Remedy] = {}
        self._graph = graph

    def _add(self, text: str, *words: str) -> None:
        if len(self.found) >= MOST:
            return
        command = ""
        if words:
            end = words.index("--") if "--" in words else len(words)
            command = " ".join(("koncli", *words[:end], "-n", self._graph.namespace, *words[end:]))
        if not command.isprintable():  # koncli takes no such name, and a terminal may act on it
            command = ""
        self.found.setdefault(command or text, Remedy(text, command))

    def _changing(self, status: Status, text: str, *words: str) -> None:
        """Add a change of an object; if a custom resource owns it, the change is made there."""
        if status.owner == "cli":
            self._add(text, *words)
            return
        kind = status.kind.plural
        command = f"kubectl -n {status.namespace} edit {kind}.konductor.io {status.name}"
        self.found.setdefault(command, Remedy(text, command))

    # ------------------------------------------------------------------ a deadlock

    def of_deadlock(self, deadlock: Deadlock) -> None:
        """Add the ways out of a deadlock: one of its steps must be undone."""
        if (first_step := deadlock.steps[0]).how == "quota":
            command = f"kubectl -n {self._graph.namespace} describe resourcequota"
            self.found[command] = Remedy(f"raise the quota, so that {first_step.blocker} fits in", command)
            self._add(f"suspend the Jobs that wait, and resume them when {first_step.blocker} has its pods")
            return
        for step in deadlock.steps:
            self._undoing(step)
        who = sorted({step.wait.root for step in deadlock.steps})
        self._add(f"stop one of {', '.join(who)}, or delete its pod: that frees its permits and ends its wait")
        ends = [step.held for step in deadlock.steps if step.held and step.held.lease.expires_ms is not None]
        if ends:
            first = min(ends, key=lambda each: each.lease.expires_ms or 0)
            left = about(max(0, (first.lease.expires_ms or 0) - self._graph.now_ms))
            what = "if it is not renewed again" if first.renewed else "unless it is renewed"
            self._add(f"wait: {first.holder}'s lease of {first.ref.id} ends in {left}, {what}")
        refs = sorted({step.ref for step in deadlock.steps})
        if len(refs) > 1 and all(step.wait.ref == step.ref and step.ref.kind in LEASED for step in deadlock.steps):
            names = " ".join(ref.id for ref in refs)
            self._add("to prevent it, acquire them in one request, or always in the same order", "acquire", names)

    def _undoing(self, step: Step) -> None:
        status, name = self._graph.statuses.get(step.ref), step.ref.target
        if step.held:
            self._freeing(step.held, "")
        if step.how == "missing":
            text = f"let {step.blocker} arrive, if its part is done, or lower what {step.ref.id} expects"
            self._add(text, "barrier", "arrive", name, *_operand(_id_of(step.blocker, status)))
        if step.how == "member":
            text = f"mark {step.blocker} done, if its part is done"
            self._add(text, "waitgroup", "done", name, *_operand(_id_of(step.blocker, status)))
        if step.wait.ref.kind == Kind.GATE:
            self._add(f"open {step.wait.ref.id} manually", "gate", "open", step.wait.ref.target)
        if self._graph.is_capped(step.wait):
            self._raising_cap(step.wait)
        elif step.how in {"holds", "ahead"} and step.ref.kind == Kind.SEMAPHORE and isinstance(status, SemaphoreStatus):
            more = str(status.spec.permits + 1)
            self._changing(status, f"give {step.ref.parent.id} more permits", *_define(status, more))

    def _freeing(self, held: Held, when: str) -> None:
        """Add the command that ends a lease. Its holder continues, and learns of the loss at its next renewal."""
        kind, name = held.ref.kind, held.ref.target
        obstacle = self._graph.obstacles.get(held.actor)
        if obstacle and obstacle.node:  # deleting the pod would not stop it
            command = f"kubectl describe node {shlex.quote(obstacle.node)}"
            self.found[command] = Remedy(f"bring the node of {held.actor} back, or switch it off", command)
        elif obstacle:  # without its lease, its app might yet start
            namespace, pod = held.lease.namespace or held.ref.namespace, held.lease.pod or held.actor
            command = f"kubectl -n {namespace} delete pod {shlex.quote(pod)}"
            self.found[command] = Remedy(f"mend what keeps {held.actor} from starting, or end it", command)
        elif kind == Kind.ONCE:
            self._add(f"end the run of {held.holder}{when}", "once", "fail", name, "--holder", shlex.quote(held.holder))
        else:
            deployment = deployment_of(held.lease.pod)
            again = (
                f", which deployment/{deployment}{of_guest(held.lease)} holds as long as it runs" if deployment else ""
            )
            self._add(
                f"end {held.holder}'s lease of {held.ref.id}{again}{when}",
                kind.lower(),
                "force-release",
                name,
                *_operand(held.holder),
            )

    def _raising_cap(self, wait: Wait) -> None:
        """Add the command for a cap that has room for a wait."""
        status = cast("SemaphoreStatus", self._graph.statuses[wait.ref])
        needed = self._graph.caps[wait.ref].used[wait.namespace] + (wait.place.permits if wait.place else 1)
        raised = replace(status, spec=replace(status.spec, max_per_namespace=needed))
        text = f"let each namespace use more of {wait.ref.parent.id} (maxPerNamespace)"
        self._changing(status, text, *_define(raised, str(status.spec.permits)))

    # --------------------------------------------------------------------- a wait

    def of_waits(self, waits: Iterable[Wait]) -> None:
        """Add the ways out for each object that is waited for."""
        for wait in waits:
            if self._graph.is_passed(wait):
                for held in self._graph.held_in(wait.ref, wait.namespace)[:2]:
                    self._freeing(held, ", if it is gone or stuck")
            else:
                self.of_object(wait.ref)
            if self._graph.is_capped(wait):
                self._raising_cap(wait)

    def of_object(self, ref: ObjectRef) -> None:
        """Add the ways to free or open an object."""
        status = self._graph.statuses.get(ref)
        for failure in failures(status)[:2]:
            self._repairing(failure)
        self._by_state(ref, status)

    def _by_state(self, ref: ObjectRef, status: Status | None) -> None:
        match status:
            case BarrierStatus(phase="Failed") | WaitGroupStatus(phase="Failed"):
                text = "once the cause is fixed, let it wait again with the work that is done"
                self._add(text, ref.kind.lower(), "reopen", ref.target)
            case None:
                options = _SPEC.get(ref.kind, "") + (" --keyed" if ref.key else "")
                text = f"create {ref.parent.id}, or apply its manifest"
                self._add(text, ref.kind.lower(), "create", ref.name + options)
            case SemaphoreStatus() if not status.spec.permits:
                self._changing(status, f"give {ref.parent.id} permits again", *_define(status, "N"))
            case OnceStatus() if status.phase == "Pending":
                self._add("run it", "once", "run", ref.target, "--", "COMMAND")
            case PermitStatus():
                for held in self._graph.held[ref][:2]:
                    self._freeing(held, ", if it is gone or stuck")
            case BarrierStatus():
                self._barrier(status)
            case WaitGroupStatus():
                self._waitgroup(status)
            case GateStatus():
                self._gate(status)

    def of_participant(self, ref: ObjectRef, who: Named) -> None:
        """Add the command that counts one for which a barrier or a wait group waits, or those to repair it."""
        if failure := next((each for each in failures(self._graph.statuses.get(ref)) if each.id == who.id), None):
            self._repairing(failure)
            return
        verb, act = ("arrive", "arrive for it") if ref.kind == Kind.BARRIER else ("done", "mark it done")
        text = f"check {who.shown}; {act}, if its part is done"
        self._add(text, ref.kind.lower(), verb, ref.target, *_operand(who.id))

    def _repairing(self, failure: Failure) -> None:
        namespace = self._graph.namespace
        again = f"job/{failure.job} again, and what failed because of it" if failure.job else f"{failure.shown} again"
        for text, command in (
            (f"see why {failure.shown} has failed", failure.logs_command(namespace)),
            (f"once the cause is fixed, run {again}", failure.rerun_command(namespace)),
        ):
            self.found.setdefault(command or text, Remedy(text, command))

    def _barrier(self, status: BarrierStatus) -> None:
        name = status.ref.target
        if status.phase == "Waiting":
            for each in status.missing[:2]:
                self.of_participant(status.ref, each)
            if status.remaining > len(status.missing) and not status.failures:
                text = "check the jobs that should have arrived; arrive for one whose part is done"
                self._add(text, "barrier", "arrive", name, "ID")

    def _waitgroup(self, status: WaitGroupStatus) -> None:
        for each in outstanding(status)[:2]:
            self.of_participant(status.ref, each)
        if status.anonymous > len(status.missing):
            self._add("mark members done, if their part is done", "waitgroup", "done", status.ref.target, "MEMBER")

    def _gate(self, status: GateStatus) -> None:
        name = status.ref.target
        if status.override == "Closed":
            self._add("let its conditions decide again", "gate", "auto", name)
        elif status.phase == "Failed":
            self._add("once the cause is fixed, reset it", "gate", "reset", name)
        if status.phase != "Open":
            self._add("open it manually", "gate", "open", name)


def _id_of(actor: str, status: Status | None) -> str:
    """Return the ID under which an actor will be counted. Under another one it would count twice."""
    for names in ({actor}, aliases(actor)):
        for each in outstanding(status):
            if names & {each.id, each.name}:
                return each.id
    return actor


def _operand(name: str) -> tuple[str, ...]:
    """Return a name as the last argument of a command, also one that begins like an option."""
    return ("--", shlex.quote(name)) if name.startswith("-") else (shlex.quote(name),)


def _define(status: SemaphoreStatus, permits: str) -> tuple[str, ...]:
    """Return the arguments that change a semaphore's permits and keep the rest."""
    shown = status.spec.to_dict()
    terms = [word for name, option in _TERMS.items() if shown.get(name) for word in (option, str(shown[name]))]
    terms += ["--keyed"] if status.spec.keyed else []
    labels = [word for key, value in status.labels.items() for word in ("-l", shlex.quote(f"{key}={value}"))]
    return ("semaphore", "create", status.name, "--permits", permits, *terms, *labels)
