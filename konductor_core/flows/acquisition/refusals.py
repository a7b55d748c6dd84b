"""The errors for requests that get neither permits nor a place in the queue.

A *guest* is a namespace that uses the locks of another namespace, its *host*. Work is *superseded* if it is skipped or
cancelled in favour of other work, because of a mutex's `onConflict`.
"""

from typing import TYPE_CHECKING

from konductor_core.errors import (
    AlreadyDone,
    AlreadyWaiting,
    Denied,
    Impossible,
    InvalidInput,
    KonductorError,
    LeaseLost,
    Superseded,
    Unavailable,
    WouldBlock,
)
from konductor_core.flows.protocol.objects import absent
from konductor_core.settings.scripts import Script
from konductor_core.storage.reply_codes import Code
from konductor_core.values import durations
from konductor_core.values.guests import guest_of, not_shared
from konductor_core.values.holds import rerun_command
from konductor_core.values.identity import Kind
from konductor_core.values.members import MEMBERS_LIMIT

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.requests import AcquireReply, AcquireRequest
    from konductor_core.flows.protocol.steps import Eviction

__all__ = ["evicted", "exceeded", "refusal", "refuse_second_script", "superseded"]


def evicted(what: str, eviction: Eviction) -> Unavailable:
    """Return the error for a grant of `what` that was given back, because the server has evicted keys."""
    return Unavailable(
        f"{what} is not granted: Redis has evicted keys (maxmemory-policy {eviction.policy}), "
        "and may have forgotten a holder",
        hint="set maxmemory-policy to noeviction once forgotten holders have stopped, and free some memory; "
        "to accept the risk of two holders, set KONDUCTOR_ALLOW_EVICTION=true",
    )


def refusal(request: AcquireRequest, reply: AcquireReply) -> KonductorError:
    """Return the error for a reply that is neither a grant nor a place in the queue."""
    name = reply.object
    if reply.code == Code.ABSENT:
        return absent(request.named(name))
    if reply.code == Code.DONE:
        return AlreadyDone(f"{name} is done already", hint=f"koncli {name.replace('/', ' status ', 1)} says by whom")
    if reply.code == Code.IMPOSSIBLE:
        return _impossible(request, reply)
    if reply.code in {Code.DUPLICATE, Code.CROWDED, Code.LOST}:
        return _cannot_join(request, reply)
    if reply.code == Code.FIXED:
        return _unchangeable_lease(request, name)
    if reply.code == Code.ENDLESS:
        return InvalidInput(
            f"{name} has leases with ttl 0, and no pod is known whose end releases them",
            hint="give a ttl, or insist with --force (force=True)",
        )
    return _denial(request, reply)


def _denial(request: AcquireRequest, reply: AcquireReply) -> KonductorError:
    """Return the error for a valid request that gets no permits now."""
    name, usage = reply.object, f"{reply.usage}, {reply.waiting} waiting"
    if reply.code == Code.UNINVITED:
        host = request.objects[0].namespace
        return not_shared(host, guest_of(request.holder, host))
    if reply.code == Code.SUPERSEDED:
        return _lost_conflict(request, reply)
    if reply.code == Code.CANCELLED:
        return Denied(f"the request for {name} was cancelled")
    if reply.paused:
        usage = f"{reply.paused}, {reply.waiting} waiting"
    error = WouldBlock(f"{name} would block: {usage}")
    # If the request waits for an earlier pod, lease or hold of its own, resuming a paused slot would not help.
    is_behind_itself = reply.predecessor or reply.overdue or reply.own_hold
    if reply.retry_after_ms >= 0:
        error.retry_after = reply.retry_after_ms / 1000
        error.retry_hint = f"try again in {durations.about(reply.retry_after_ms)}"
    elif reply.pause or (reply.slot_pauses and reply.in_use < reply.permits and not is_behind_itself):
        error.retry_hint = f"try again after {_resume_command(request, reply)}"
    error.hint = ", or ".join(filter(None, (error.retry_hint, "wait with a timeout above 0")))
    return error


def _resume_command(request: AcquireRequest, reply: AcquireReply) -> str:
    """Return the command that ends the pause in a reply: of the object or key, of all keys, or of a slot."""
    import shlex

    paused = request.named(reply.object)
    if reply.inherits_pause:
        paused = paused.parent
    slot = () if reply.pause else ("--slot", reply.slot_pauses[0].slot)
    return shlex.join(["koncli", paused.kind.key, "resume", paused.id.partition("/")[2], *slot, "-n", paused.namespace])


def _unchangeable_lease(request: AcquireRequest, name: str) -> Denied:
    """Return the error for a holder that already has a lease of another size, which its kind cannot change."""
    if len(request.objects) == 1 and request.objects[0].kind is Kind.RWMUTEX:
        # A reader asks for one permit, and a writer for all.
        held_mode, asked_mode = ("reads", "write") if request.permits[0] > 1 else ("writes", "read")
        return Denied(
            f"holder {request.holder} {held_mode} {name} and asks to {asked_mode}: the mode of a lock cannot change",
            hint="unlock it first, and check again afterwards: another holder may write in between",
        )
    if len(request.objects) == 1 and request.objects[0].kind is Kind.SEMAPHORE:
        text = f"holder {request.holder} already holds another number of permits of {name}, and that cannot change"
        return Denied(text, hint="ask for the most in the first request, or release it first")
    return Denied(f"holder {request.holder} already holds {name} in another way", hint="release it first")


def _impossible(request: AcquireRequest, reply: AcquireReply) -> Impossible:
    """Return the error for a request that exceeds the permits of an object, or those of each namespace."""
    asked = max(
        permits for keys, permits in zip(request.objects, request.permits, strict=True) if keys.id == reply.object
    )
    limit, scope = (reply.cap, " for each namespace") if 0 < reply.cap < reply.permits else (reply.permits, "")
    return Impossible(
        f"{reply.object} has {limit} permit{'s' if limit > 1 else ''}{scope}: {asked} can never be granted"
    )


def superseded(what: str, holder: str, winner: str) -> Superseded:
    """Return the error for a holder that has lost to another at a mutex with `onConflict`."""
    return Superseded(
        f"{holder} is superseded at {what} by {winner or 'a newer request'}",
        hint="the mutex's onConflict asks for this, so there is no need to try again",
        winner=winner,
    )


def _lost_conflict(request: AcquireRequest, reply: AcquireReply) -> Superseded:
    """Return the error for a superseded request. If its work stays superseded, the hint names the way back."""
    import shlex

    error, mutex = superseded(reply.object, request.holder, reply.winner), request.named(reply.object)
    if request.job.uid:
        reset = shlex.join(["koncli", "mutex", "reset", mutex.id.partition("/")[2], "-n", mutex.namespace])
        error.hint = (
            f"{error.hint}; to do this work anyway, create it anew as another run; to keep the run's name, "
            f"wait until the mutex is free, then reset the run's barriers and run {reset}"
        )
    return error


def _cannot_join(request: AcquireRequest, reply: AcquireReply) -> KonductorError:
    """Return the error for a request that cannot join the other members of its holder."""
    name, holder = reply.object, request.holder
    if reply.code == Code.DUPLICATE:
        what = name if request.objects[0].kind is Kind.ONCE else f"{name} with another request"
        return AlreadyWaiting(
            f"holder {holder} is already waiting for {what} in another process",
            hint="give this one a holder of its own, or wait for the other",
        )
    if reply.code == Code.CROWDED:
        return Denied(
            f"holder {holder} has {MEMBERS_LIMIT} pods and clients at {name}, which is the limit",
            hint="run fewer pods or processes under one holder at a time",
        )
    # The code is `lost`: the holder is a *hold*, a lease of a whole Job or pipeline run, and no longer has the object.
    rerun = rerun_command(holder, request.objects[0].namespace)
    if reply.overtaken_by:
        return LeaseLost(
            f"{name} went to {reply.overtaken_by} after the hold {holder} had ended, so this step cannot continue it",
            hint=f"{rerun} --from-start; that repeats the run from its first step, and --force continues it anyway",
        )
    return LeaseLost(
        f"{name} was lost by the hold {holder}: its lease has expired or was released, or the object was reset",
        hint=f"start the hold again with {rerun}",
    )


def refuse_second_script(request: AcquireRequest, clients: str) -> None:
    """Raise `Denied` for the request of a script if one of its holder's other scripts, one on each line, may work."""
    if not isinstance(request.sharing, Script):
        return
    target = request.objects[0]
    program = "koncli once run" if target.kind is Kind.ONCE else "koncli exec"
    renew = "koncli renew" if len(request.objects) > 1 else f"koncli {target.kind.key} renew"
    for client in clients.split("\n"):
        if rival := request.sharing.describe_rival(client):
            raise Denied(
                f"{request.holder} already holds {request.what}, acquired by {rival}: "
                "a second task would work under the same lease",
                hint=f"to let tasks take turns, run each with {program}; to go on under that lease, "
                f"do not acquire again, and check or extend it with {renew}",
            )


def exceeded(what: str, holder: str, limit_ms: int) -> LeaseLost:
    """Return the error for work that has ended after its lease became overdue."""
    return LeaseLost(
        f"{holder} has held {what} for longer than its maxHold of {durations.to_text(limit_ms)}, and was asked to stop",
        hint="find out why the work takes so long, or raise the object's maxHold (--max-hold)",
    )
