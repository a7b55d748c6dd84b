"""The local API's handlers for semaphores, leases, mutexes and RWMutexes, and for onces, whose runs are leases too.

A *lease* is any granted lock or permit. A once's *run* is one try to do its work. The *keeper* is the sidecar that
serves this API. `body.done()` refuses the fields of a request that the handler has not read. `pod_leases.k` is the
client for the pod's namespace, and `pod_leases.host` the one for the namespace of its locks.
"""

import os
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from math import inf
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, KonductorError, LeaseLost, NotHolder, WaitTimeout, WouldBlock
from konductor_core.values.amounts import LEASED, MODE_PERMITS, amount_of, mode_of
from konductor_core.values.durations import to_text
from konductor_core.values.identity import Kind
from konductor_core.values.names import check_text
from konductor_core.values.process import owner
from konductor_sidecar.api.documents import handle, status
from konductor_sidecar.api.http import Refusal
from konductor_sidecar.volume import LOST

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.pauses import Paused
    from konductor_core.flows.opening.onces import Completed
    from konductor_core.values.identity import ObjectRef
    from konductor_sidecar._async.pod_leases import AsyncHeldLease
    from konductor_sidecar.api.documents import Body, Document, Verb
    from konductor_sidecar.api.pod_leases import ApiPodLeases

__all__ = ["LeaseVerbs"]

MAX_LEASES: Final = 100
"""Leases that a pod may hold through the API at the same time."""


class LeaseVerbs:
    """The handlers of all kinds that grant leases. The keeper renews these leases, and releases them with the pod's."""

    def __init__(self, pod_leases: ApiPodLeases) -> None:
        self._pod_leases = pod_leases
        self._k = pod_leases.k
        self.verbs: dict[tuple[Kind, str], Verb] = {
            **{(kind, ""): partial(status, pod_leases.host) for kind in LEASED},
            (Kind.ONCE, ""): partial(status, pod_leases.k),
            **{(kind, "acquire"): self._acquire for kind in LEASED},
            **{(kind, "renew"): self._renew for kind in (*LEASED, Kind.ONCE)},
            **{(kind, "release"): self._release for kind in LEASED},
            **{(kind, "pause"): self._pause for kind in LEASED},
            **{(kind, "resume"): self._resume for kind in LEASED},
            (Kind.ONCE, "begin"): self._acquire,
            (Kind.ONCE, "complete"): self._complete,
            (Kind.ONCE, "fail"): self._fail,
            (Kind.ONCE, "wait"): self._wait,
        }
        """The handlers, by kind and the last segment of the path. The empty verb returns the object's status."""

    def held(self, body: Body) -> Document:
        """Return all leases of the pod, lost ones included."""
        body.done()
        self._pod_leases.note_expiries()
        documents = []
        for held in self._pod_leases.entries:
            # A lease that the keeper was to renew can be past its expiry too, as after a release that has failed.
            state = LOST if held.has_expired else held.state
            documents.append(self._describe(held) | {"state": state})
        return {"held": documents}

    async def _acquire(self, ref: ObjectRef, body: Body) -> Document:
        permits = _amount(ref, body)
        holder = body.text("holder")
        ttl = body.ttl()
        priority = None if ref.kind is Kind.ONCE else body.whole("priority")
        timeout = body.timeout("0")
        renew = body.flag("renew")
        body.done()
        # A grant is `shown` if the pod's annotations asked for it.
        held_through_api = sum(not entry.grant.shown for entry in self._pod_leases.held)
        if held_through_api >= MAX_LEASES:
            what = f"this pod holds {MAX_LEASES} leases already"
            raise Refusal(HTTPStatus.TOO_MANY_REQUESTS, what, hint="release some first")
        try:
            held = await self._pod_leases.acquire(
                ref.id, permits, holder=holder, renew=renew, ttl=ttl, timeout=timeout, priority=priority or 0
            )
        except (WouldBlock, WaitTimeout) as error:
            with suppress(KonductorError):
                await self._name_own_holders(ref, holder, error)
            raise
        return self._describe(held)

    async def _name_own_holders(self, ref: ObjectRef, holder: str | None, error: KonductorError) -> None:
        """Add to a refusal under which other holders the pod has the object, as after a crash of its app.

        Redis is asked, because the keeper's own list does not outlast a restart of the node.
        """
        snapshot = await handle(self._pod_leases.client_for(ref), ref).status()
        uid, asking_holder = owner(os.environ).uid, self._pod_leases.holder(ref.id, holder)
        is_rate_limit = bool(getattr(snapshot.spec, "window_ms", None))
        own_holders = [lease.holder for lease in snapshot.holders if lease.uid == uid and lease.holder != asking_holder]
        if uid and own_holders and not is_rate_limit:
            error.message += f"; this pod holds it as {', '.join(own_holders)}"
            advice = "if that is left from a crash, acquire again with that holder, and let your app pass a fixed one"
            error.hint = f"{advice}; otherwise {error.hint}" if error.hint else advice

    async def _renew(self, ref: ObjectRef, body: Body) -> Document:
        ttl = body.ttl()
        held = await self._find(ref, body)
        body.done()
        await self._pod_leases.renew(held, ttl)
        return self._describe(held)

    async def _release(self, ref: ObjectRef, body: Body) -> Document:
        held = await self._find(ref, body, "release")
        body.done()
        outcome = await self._pod_leases.release(held)
        if outcome.was_lost:
            raise LeaseLost(
                f"the lease of {held.grant.holder} on {held.grant.object} had already ended",
                hint="others may have held it meanwhile: choose a longer ttl",
            )
        return self._ref(held).to_dict() | {"holder": held.grant.holder, "outcome": str(outcome)}

    async def _pause(self, ref: ObjectRef, body: Body) -> Document:
        duration = body.text("for")
        reason = body.text("reason")
        host = self._pod_leases.host
        slot = body.words("slot")
        body.done()
        paused: Paused = await handle(host, ref).pause(duration, reason or "", slot=slot)
        return ref._replace(namespace=host.namespace).to_dict() | paused.to_dict()

    async def _resume(self, ref: ObjectRef, body: Body) -> Document:
        slot = body.words("slot")
        body.done()
        resumed: Paused = await handle(self._pod_leases.host, ref).resume(slot=slot)
        return ref._replace(namespace=self._pod_leases.host.namespace).to_dict() | resumed.to_dict()

    async def _complete(self, ref: ObjectRef, body: Body) -> Document:
        result = check_text(body.text("result") or "", "result")
        done = await self._completed(ref, body, result)
        return ref.to_dict() | {"phase": "Done", "executor": done.executor, "counted": done.counted}

    async def _completed(self, ref: ObjectRef, body: Body, result: str) -> Completed:
        """Complete the pod's run of a once.

        A client that lost the first reply may repeat the request. The keeper has forgotten the run by then, so such a
        request must name its holder, and goes straight to Redis.
        """
        holder = body.text("holder")
        token = body.whole("token")
        try:
            held = await self._find(ref, body, "complete")
        except NotHolder:
            if holder is None:
                raise
            body.done()
            done: Completed = await handle(self._k, ref).complete(holder, token, result=result)
            return done
        body.done()
        return await self._pod_leases.finish(held, "complete", lambda run: run.complete(result))

    async def _fail(self, ref: ObjectRef, body: Body) -> Document:
        reason = check_text(body.text("reason") or "", "reason")
        held = await self._find(ref, body, "fail")
        body.done()
        await self._pod_leases.finish(held, "fail", lambda run: run.fail(reason))
        return ref.to_dict() | {"phase": "Pending", "failedBy": held.grant.holder}

    async def _wait(self, ref: ObjectRef, body: Body) -> Document:
        timeout = body.timeout("30s")
        body.done()
        done = await handle(self._k, ref).wait(timeout)
        return ref.to_dict() | {"phase": "Done", "executor": done.executor}

    async def _find(self, ref: ObjectRef, body: Body, verb: str = "") -> AsyncHeldLease:
        """Return the lease that a request names by `holder` or `token`, or the only one of the object.

        With the `verb` of a request that ends a lease, a lease that such a request has ended late is the last choice.
        Raises `InvalidInput` if several match, `NotHolder` if none does, and `Unavailable` if a lease is in doubt.
        """
        await self._pod_leases.settle_doubts(ref.id)
        holder = self._pod_leases.holder(ref.id, body.text("holder"))
        token = body.whole("token")

        def matching(entries: list[AsyncHeldLease]) -> list[AsyncHeldLease]:
            return [
                entry
                for entry in entries
                if entry.grant.object == ref.id
                and holder in {None, entry.grant.holder}
                and token in {None, entry.grant.token}
            ]

        matches = matching(self._pod_leases.held) or matching(self._pod_leases.ended_late(verb))
        if len(matches) > 1:
            holders = ", ".join(entry.grant.holder for entry in matches)
            raise InvalidInput(f"this pod has several leases of {ref.id}", hint=f"say which as holder: {holders}")
        if not matches:
            raise NotHolder(f"this pod has no such lease of {ref.id}", hint="GET /v1/held shows its leases")
        return matches[0]

    def _ref(self, held: AsyncHeldLease) -> ObjectRef:
        """Return the reference of a lease's object, with its namespace."""
        return held.grant.ref._replace(namespace=self._pod_leases.client_for(held.grant.ref).namespace)

    def _describe(self, held: AsyncHeldLease) -> Document:
        """Return the fields of a lease in replies."""
        lease, grant = held.lease, held.grant
        ref = self._ref(held)
        document: Document = {**ref.to_dict(), "holder": grant.holder}
        if ref.kind is Kind.SEMAPHORE:
            document["permits"] = grant.permits
        if grant.slots:
            document["slots"] = grant.slots.split()
        if ref.kind is Kind.RWMUTEX:
            document["mode"] = mode_of(grant.permits)
        document |= {"token": grant.token, "ttl": to_text(lease.ttl_ms)}
        if lease.expires_in < inf:
            document["expiresIn"] = to_text(int(lease.expires_in * 1000))
        if lease.superseded_by:
            document["supersededBy"] = lease.superseded_by
        if lease.exceeded_ms:  # held for longer than `maxHold`
            document["overdue"] = True
        return document


def _amount(ref: ObjectRef, body: Body) -> int:
    """Return the permits that a request asks for: `permits` of a semaphore, the `mode` of an RWMutex."""
    if ref.kind is Kind.SEMAPHORE:
        permits = body.whole("permits")
        return amount_of(ref.kind, 1 if permits is None else permits, ref.id)
    if ref.kind is Kind.RWMUTEX:
        mode = body.text("mode")
        return MODE_PERMITS["write"] if mode is None else amount_of(ref.kind, mode, ref.id)
    return 1
