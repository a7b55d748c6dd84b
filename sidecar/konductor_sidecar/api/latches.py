"""The local API's handlers for the *latches* that processes wait at: barriers, wait groups and gates.

To *arrive* is to be counted at a barrier, once for each arrival ID. `body.done()` refuses the fields of a request that
the handler has not read. `handle` returns the library's object for a reference.
"""

import os
from functools import partial
from typing import TYPE_CHECKING, Final

from konductor_core.errors import Denied
from konductor_core.values.identity import Kind
from konductor_core.values.participants import NEVER_RESTARTS, Participant
from konductor_core.values.process import arrival_id, arrival_name, owner
from konductor_sidecar.api.documents import handle, status

if TYPE_CHECKING:
    from konductor_core.aio import AsyncKonductor
    from konductor_core.values.identity import ObjectRef
    from konductor_sidecar.api.documents import Body, Document, Verb

__all__ = ["LatchVerbs"]

EXIST_TIMEOUT: Final = "60s"
"""Default time for which arrivals and members wait for their object to be created."""


class LatchVerbs:
    """The handlers of barriers, wait groups and gates. Each reads a request's body, and calls the library."""

    def __init__(self, k: AsyncKonductor) -> None:
        self._k = k
        self.verbs: dict[tuple[Kind, str], Verb] = {
            **{(kind, ""): partial(status, k) for kind in (Kind.BARRIER, Kind.WAITGROUP, Kind.GATE)},
            (Kind.BARRIER, "arrive"): self._arrive,
            (Kind.BARRIER, "wait"): self._wait_open,
            **{(Kind.WAITGROUP, verb): partial(self._count, verb) for verb in ("add", "done")},
            (Kind.WAITGROUP, "wait"): self._wait_done,
            **{(kind, "fail"): self._fail for kind in (Kind.BARRIER, Kind.WAITGROUP)},
            **{(kind, "reopen"): self._reopen for kind in (Kind.BARRIER, Kind.WAITGROUP)},
            **{(Kind.GATE, verb): partial(self._override, verb) for verb in ("open", "close", "auto")},
            (Kind.GATE, "wait"): self._wait_gate,
        }
        """The handlers, by kind and the last segment of the path. The empty verb returns the object's status."""

    async def _arrive(self, ref: ObjectRef, body: Body) -> Document:
        given = body.text("arrivalId")
        timeout = body.timeout(EXIST_TIMEOUT)
        arrival = arrival_id(os.environ, self._k.settings.holder) if given is None else given
        body.done()
        arrived = await handle(self._k, ref).arrive(arrival, exist_timeout=timeout)
        name = arrival_name(os.environ, arrival)
        return ref.to_dict() | {
            "arrivalId": arrival,
            **({"arrivalName": name} if name else {}),
            "counted": arrived.counted,
            "phase": str(arrived.phase),
            "arrived": arrived.arrived,
            "expected": arrived.expected,
            "cycle": arrived.cycle,
        }

    async def _wait_open(self, ref: ObjectRef, body: Body) -> Document:
        timeout = body.timeout("30s")
        cycle = body.whole("cycle")
        body.done()
        opened = await handle(self._k, ref).wait(timeout, cycle=cycle)
        fields = {"phase": "Open", "arrived": opened.arrived, "needed": opened.needed, "cycle": opened.cycle}
        return ref.to_dict() | fields

    async def _count(self, verb: str, ref: ObjectRef, body: Body) -> Document:
        """Handle a wait group's `add` or `done`."""
        member = body.text("member")
        count = body.whole("count")
        timeout = body.timeout(EXIST_TIMEOUT)
        body.done()
        if verb == "done" and member is None:
            _check_unnamed_done()
        method = getattr(handle(self._k, ref), verb)
        counted = await method(member, count=1 if count is None else count, exist_timeout=timeout)
        return ref.to_dict() | {
            "counted": counted.counted,
            "counter": counted.counter,
            "phase": str(counted.phase),
            "round": counted.round,
        }

    async def _wait_done(self, ref: ObjectRef, body: Body) -> Document:
        timeout = body.timeout("30s")
        allow_idle = body.flag("allowIdle") or False
        body.done()
        finished = await handle(self._k, ref).wait(timeout, allow_idle=allow_idle)
        phase = "Done" if finished.added else "Idle"
        return ref.to_dict() | {"phase": phase, "added": finished.added, "round": finished.round}

    async def _fail(self, ref: ObjectRef, body: Body) -> Document:
        reason = body.text("reason") or ""
        body.done()
        return {**ref.to_dict(), **(await handle(self._k, ref).fail(reason)).to_dict()}

    async def _reopen(self, ref: ObjectRef, body: Body) -> Document:
        options = {"timeout": body.text("timeout")} if ref.kind == Kind.BARRIER else {}
        body.done()
        return {**ref.to_dict(), **(await handle(self._k, ref).reopen(**options)).to_dict()}

    async def _override(self, verb: str, ref: ObjectRef, body: Body) -> Document:
        """Handle a gate's `open`, `close` or `auto`."""
        body.done()
        overridden = await getattr(handle(self._k, ref), verb)()
        return ref.to_dict() | {"phase": overridden.phase, "changed": overridden.changed}

    async def _wait_gate(self, ref: ObjectRef, body: Body) -> Document:
        timeout = body.timeout("30s")
        body.done()
        passed = await handle(self._k, ref).wait(timeout)
        return ref.to_dict() | {"phase": "Open", "met": passed.met, "total": passed.total}


def _check_unnamed_done() -> None:
    """Raise `Denied` if a Job's container can restart. A request does not show which start has sent it."""
    if NEVER_RESTARTS not in os.environ and Participant.from_env(os.environ).outlasts(owner(os.environ).pod):
        raise Denied(
            "the local API does not see a container's restart, and would count an unnamed task twice",
            hint='name the task in "member", which need not have been added by name; or use restartPolicy: Never',
        )
