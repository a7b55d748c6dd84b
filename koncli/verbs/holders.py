"""Chooses the *holder*, the name under which a command acquires, renews or releases a lease (a granted lock).

Outside pods, the default holder is the process that called koncli, written `HOST/PROCESS`. So two scripts on one
machine are two holders, and exclude each other. That can surprise a user who locks in one shell and unlocks in another,
so the error of a refused command names the present holders.

`settings.holder_is_shared` is true in that case: the settings have only the host's name, which all its processes share.
"""

from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from koncli.output.ended_scripts import describe_ended_scripts
from koncli.output.formats import message
from konductor_core.errors import Denied, LeaseLost, NotFound, NotHolder, Unavailable, WaitTimeout, WouldBlock
from konductor_core.settings.callers import has_ended
from konductor_core.settings.exec_holders import ExecHolders
from konductor_core.settings.scripts import Script, scripts_of
from konductor_core.values import process
from konductor_core.values.durations import rfc3339
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from koncli.app import App
    from koncli.output.progress import Step, Waiting
    from konductor_core.client import Konductor
    from konductor_core.flows.acquisition.permits import Releaser
    from konductor_core.handles._sync.permits import AcquireOptions
    from konductor_core.models import Holder
    from konductor_core.values.identity import ObjectRef

MAX_HOLDERS_SHOWN = 3
"""The most holders of one object that a message names."""


@contextmanager
def asking(app: App, refs: Sequence[ObjectRef], holder: str | None, progress: Waiting) -> Iterator[AcquireOptions]:
    """Yield the arguments `holder`, `renew` and `on_progress` for a call that acquires the objects.

    If the default holder is a process, print the present holders once, when the call begins to wait. If the call is
    refused or times out, put them into the error's hint. Where a holder's script has ended, say how to release instead.
    """
    holder = holder or _holder_of_exec(app, refs)
    holder_is_process = holder is None and app.settings.holder_is_shared
    program = "koncli once run" if refs[0].kind is Kind.ONCE else "koncli exec"
    has_printed = False

    def tell(step: Step) -> None:
        nonlocal has_printed
        if not has_printed:
            present_holders, ended_scripts = _describe_present_holders(app, refs)
            if has_printed := bool(present_holders):
                advice = f"{program} holds for one command, --holder names one holder for several processes"
                message(ended_scripts or f"{present_holders}: {advice}")
        progress(step)

    try:
        yield {"holder": holder or app.holder, "renew": False, "on_progress": tell if holder_is_process else progress}
    except (WouldBlock, WaitTimeout) as error:
        remedies = []
        if isinstance(error, WouldBlock):
            wait_hint = "wait with --wait or --timeout"
            error.hint = f"{error.retry_hint}, or {wait_hint}" if error.retry_hint else wait_hint
            remedies.append(error.hint)
        present_holders, ended_scripts = _describe_present_holders(app, refs) if holder_is_process else ("", "")
        if present_holders:
            remedies += [f"hold for one command with {program}", "or name one holder with --holder"]
            error.hint = ended_scripts or f"{present_holders}: {', '.join(remedies)}"
        raise
    except Denied as error:
        if type(error) is Denied:  # as for the second script of a pod
            _, ended_scripts = _describe_present_holders(app, refs)
            error.hint = "; ".join(filter(None, [error.hint, ended_scripts]))
        raise


@contextmanager
def acting(app: App, ref: ObjectRef, holder: str | None) -> Iterator[str]:
    """Yield the holder whose lease of an object a command renews or ends: `holder` if given, else the default one.

    Outside pods, if the calling process has no lease, the command acts for an ended process of this host that has one.
    """
    if known_holder := holder_without_leases(app, ref, holder):
        yield app.permits(ref).holder_name(known_holder)
        return
    leases = _read_holders(app, ref)
    holders = [lease.holder for lease in leases]
    chosen = choose_holder(app, ref, leases, Script.calling(app.env))
    try:
        yield chosen
    except (NotHolder, LeaseLost) as error:
        if holders and chosen not in holders:
            error.hint = f"{_describe_holders(ref, leases)}: --holder {holders[0]} acts for it"
        raise


def holder_without_leases(app: App, ref: ObjectRef, holder: str | None) -> str | None:
    """Return the holder for which a command acts, or None if `choose_holder` must find it among the leases."""
    return holder or _holder_of_exec(app, [ref]) or (None if app.settings.holder_is_shared else app.holder)


def releaser_of(app: App, ref: ObjectRef, holder: str | None, token: int | None) -> Releaser:
    """Return who ends a lease. Without `--holder` and `--token`, a command ends only the shares that are its own."""
    from konductor_core.flows.acquisition.permits import Releaser

    pod = process.owner(app.env)
    if holder is not None or token is not None:
        return Releaser(pod)
    script = Script.calling(app.env) if app.settings.holder_is_default else None
    return Releaser(pod, "share" if _may_be_held_by_exec(app, ref) else "own", script)


def _may_be_held_by_exec(app: App, ref: ObjectRef) -> bool:
    """Return whether a `koncli exec` around this process may hold an object. Pods have no record of that."""
    outermost_holder = app.env.get("KONDUCTOR_WITHIN")
    if outermost_holder in ExecHolders.read(app.env).names:
        return bool(_holder_of_exec(app, [ref]))
    return bool(outermost_holder)


def ending_client(app: App, ref: ObjectRef, holder: str | None, token: int | None) -> Konductor:
    """Return the client that ends a Once's run. Without a holder or a token, it spares other scripts that work."""
    client = app.client(ref.namespace)
    script = releaser_of(app, ref, holder, token).script
    return client.as_pod(sharing=script) if script else client


def choose_holder(app: App, ref: ObjectRef, leases: Sequence[Holder], calling_script: Script) -> str:
    """Return the holder of the one of an object's `leases` for which a script acts, else the default holder."""
    holders = [lease.holder for lease in leases]
    # A shell that has replaced itself by koncli, as `sh -c 'koncli …; koncli …'` does, is now this very process.
    callers = (*calling_script.lineage[:1], _process_of(app.holder))
    own = [name for caller in callers for name in holders if _process_of(name) == caller]
    # A script within koncli exec may have acquired the object with --holder "$KONDUCTOR_HOLDER".
    own += [name for name in ExecHolders.read(app.env).names if name in holders]
    if own:
        return own[0]
    of_helpers = _of_nearest_helpers(calling_script, leases)
    if len({(lease.permits, lease.slots) for lease in of_helpers}) > 1:
        raise NotHolder(
            f"several helpers of this script have acquired different permits: {_describe_holders(ref, of_helpers)}",
            hint="name one with --holder, or hold for one command with koncli exec",
        )
    # Those whose sessions have ended too come first: a release for any other is refused.
    ended = [lease for lease in leases if _has_ended(lease.holder)]
    ended.sort(key=lambda lease: not all(script.has_ended() for script in scripts_of(lease.users)))
    return next((lease.holder for lease in (*of_helpers, *ended)), app.holder)


def _of_nearest_helpers(calling_script: Script, leases: Sequence[Holder]) -> list[Holder]:
    """Return the leases that ended helpers have acquired for the nearest ancestor in this work that has any."""
    ancestors = calling_script.lineage
    by_distance: dict[int, list[Holder]] = {}
    for lease in leases:
        for script in scripts_of(lease.users):
            is_ended_helper = has_ended(script.process) and calling_script.is_same_work(script)
            if is_ended_helper and not script.caller_beside(ancestors):
                distances = [ancestors.index(caller) for caller in script.running_callers() if caller in ancestors]
                by_distance.setdefault(min(distances, default=len(ancestors)), []).append(lease)
    return by_distance[min(by_distance)] if by_distance else []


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


def _describe_present_holders(app: App, refs: Sequence[ObjectRef]) -> tuple[str, str]:
    """Read the holders of each object. Return a text about all of them, and one about those whose scripts have ended.

    Both are empty if there are no holders, or Redis is away.
    """
    descriptions, ended_scripts = [], []
    with suppress(Unavailable):
        for ref in refs:
            if leases := _read_holders(app, ref):
                descriptions.append(_describe_holders(ref, leases))
                ended_scripts += describe_ended_scripts(ref, leases, app.flags)
    return "; ".join(descriptions), "; ".join(ended_scripts[:MAX_HOLDERS_SHOWN])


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
