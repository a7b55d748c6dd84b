"""Chooses the *holder*, the name under which a command acquires, renews or releases a lease (a granted lock).

Outside pods, the default holder is the process that called koncli, written `HOST/PROCESS`. So two scripts on one
machine are two holders, and exclude each other. That can surprise a user who locks in one shell and unlocks in another,
so the error of a refused command names the present holders.

`settings.holder_is_shared` is true in that case: the settings have only the host's name, which all its processes share.
"""

from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from koncli.output.formats import message
from konductor_core.errors import LeaseLost, NotFound, NotHolder, Unavailable, WaitTimeout, WouldBlock
from konductor_core.settings.callers import has_ended, this
from konductor_core.settings.exec_holders import ExecHolders
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from koncli.app import App
    from koncli.output.progress import Step, Waiting
    from konductor_core.handles._sync.permits import AcquireOptions
    from konductor_core.models import Holder
    from konductor_core.values.identity import ObjectRef

MAX_HOLDERS_SHOWN = 3
"""The most holders of one object that a message names."""


@contextmanager
def asking(app: App, refs: Sequence[ObjectRef], holder: str | None, progress: Waiting) -> Iterator[AcquireOptions]:
    """Yield the arguments `holder`, `renew` and `on_progress` for a call that acquires the objects.

    If the default holder is a process, print the present holders once, when the call begins to wait. If the call is
    refused or times out, put them into the error's hint.
    """
    holder = holder or _holder_of_exec(app, refs)
    holder_is_process = holder is None and app.settings.holder_is_shared
    program = "koncli once run" if refs[0].kind is Kind.ONCE else "koncli exec"
    printed = ""  # the description of the holders, once it has been printed

    def tell(step: Step) -> None:
        nonlocal printed
        if not printed:
            printed = _describe_present_holders(app, refs)
            if printed:
                message(f"{printed}: {program} holds for one command, --holder names one holder for several processes")
        progress(step)

    try:
        yield {"holder": holder or app.holder, "renew": False, "on_progress": tell if holder_is_process else progress}
    except (WouldBlock, WaitTimeout) as error:
        remedies = []
        if isinstance(error, WouldBlock):
            wait_hint = "wait with --wait or --timeout"
            error.hint = f"{error.retry_hint}, or {wait_hint}" if error.retry_hint else wait_hint
            remedies.append(error.hint)
        present_holders = _describe_present_holders(app, refs) if holder_is_process else ""
        if present_holders:
            remedies += [f"hold for one command with {program}", "or name one holder with --holder"]
            error.hint = f"{present_holders}: {', '.join(remedies)}"
        raise


@contextmanager
def acting(app: App, ref: ObjectRef, holder: str | None) -> Iterator[str]:
    """Yield the holder whose lease of an object a command renews or ends: `holder` if given, else the default one.

    Outside pods, if the calling process has no lease, the command acts for an ended process of this host that has one.
    A shell that replaced itself by koncli, as `sh -c 'koncli …; koncli …'` does for its last command, counts as the
    calling process, too.
    """
    holder = holder or _holder_of_exec(app, [ref])
    if holder is not None or not app.settings.holder_is_shared:
        yield app.permits(ref).holder_name(holder or app.holder)
        return
    leases = _read_holders(app, ref)
    holders = [lease.holder for lease in leases]
    chosen = _choose_holder(app, holders)
    try:
        yield chosen
    except (NotHolder, LeaseLost) as error:
        if holders and chosen not in holders:
            error.hint = f"{_describe_holders(ref, leases)}: --holder {holders[0]} acts for it"
        raise


def _choose_holder(app: App, holders: Sequence[str]) -> str:
    """Return the one of an object's present `holders` for which this process acts, else the default holder."""
    # The candidates, best first. A shell that has replaced itself by koncli is now this very process.
    candidates: list[str] = []
    for process in (this(), _process_of(app.holder)):
        candidates += [name for name in holders if _process_of(name) == process]
    # A script within koncli exec may have acquired the object with --holder "$KONDUCTOR_HOLDER".
    candidates += [name for name in ExecHolders.read(app.env).names if name in holders]
    candidates += [name for name in holders if _has_ended(name)]
    return candidates[0] if candidates else app.holder


def _holder_of_exec(app: App, refs: Sequence[ObjectRef]) -> str | None:
    """Return the holder name that an enclosing `koncli exec` has made up, if it holds one of the objects."""
    exec_holders = ExecHolders.read(app.env)
    for ref in refs:
        if holder := exec_holders.of(ref.namespace, ref.id):
            return holder
    return None


def _read_holders(app: App, ref: ObjectRef) -> Sequence[Holder]:
    """Return the holders of an object, oldest first; none if it is absent, or has more than its status lists."""
    try:
        status = app.permits(ref).status()
    except NotFound:
        return ()
    if len(status.holders) != status.holders_total:
        return ()
    return sorted(status.holders, key=lambda lease: lease.since_ms)


def _describe_present_holders(app: App, refs: Sequence[ObjectRef]) -> str:
    """Read the holders of each object, and return them as text. Return "" if there are none, or Redis is away."""
    with suppress(Unavailable):
        descriptions = []
        for ref in refs:
            leases = _read_holders(app, ref)
            if leases:
                descriptions.append(_describe_holders(ref, leases))
        return "; ".join(descriptions)
    return ""


def _describe_holders(ref: ObjectRef, leases: Sequence[Holder]) -> str:
    """Return a text such as "mutex/db is held by HOST/PROCESS (ended) since 2026-01-02T03:04:05.678Z"."""
    names = []
    for lease in leases[:MAX_HOLDERS_SHOWN]:
        ended_remark = " (ended)" if _has_ended(lease.holder) else ""
        names.append(f"{lease.holder}{ended_remark} since {rfc3339(lease.since_ms)}")
    more = f" and {len(leases) - MAX_HOLDERS_SHOWN} more" if len(leases) > MAX_HOLDERS_SHOWN else ""
    return f"{ref.id} is held by {', '.join(names)}{more}"


def _process_of(holder: str) -> str:
    """Return the process part of a default holder. The host part may differ for one host, for example under sudo."""
    return holder.rpartition("/")[2]


def _has_ended(holder: str) -> bool:
    """Return whether a holder of the form `HOST/PROCESS` names a process that has exited."""
    return has_ended(_process_of(holder))
