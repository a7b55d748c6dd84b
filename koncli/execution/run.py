"""Runs a command under leases (granted locks and permits): `koncli exec` and `koncli once run`.

The steps are: fork the guardian, acquire, run the command, release, and exit as the command did. The *guardian* is the
process that ends the command before its leases end. It is forked first, because it must not share threads and
connections, and so that it starts while redis-py is imported.
"""

import os
import signal
import sys
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn

import koncli.output.failures  # noqa: F401 - main needs it at the end, when this process may be unable to open a file
from koncli.execution.program import find_program, not_started
from koncli.execution.supervisor import Supervisor
from koncli.output.formats import message, print_error
from koncli.output.progress import Waiting
from konductor_core.errors import Denied, InvalidInput, KonductorError, LeaseLost, Superseded
from konductor_core.settings.exec_holders import MADE_UP_HOLDER, ExecHolders
from konductor_core.values.amounts import mode_of
from konductor_core.values.durations import to_ms, to_text
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from koncli.app import App
    from koncli.execution.release import FinalCall
    from koncli.execution.supervisor import Ended
    from konductor_core.handles._sync.leases import Leases

GRACE_MS = 10_000
"""The default time between TERM and KILL. A third of the TTL is used if that is shorter."""


def run_holding(
    app: App,
    amounts: Mapping[str, int],
    *,
    command: tuple[str, ...],
    ttl: str | None,
    grace: str | None,
    conflict_exit_code: int | None,
    timeout: str | None,
    **ask: Any,  # noqa: ANN401 - the other options have the names of acquire_all's parameters
) -> NoReturn:
    """Run the command while holding all of `amounts` (object → number of permits), and exit as it did."""
    label = ", ".join(sorted(amounts))
    path = _check_and_find_program(app, command, grace, ttl)
    with Supervisor.of(path, command, lambda text: message(f"{label}: {text}")) as supervisor:
        from koncli.execution.release import Release

        ask |= {"amounts": amounts, "ttl": ttl, "timeout": app.limit(timeout)}
        try:
            release = _acquire(app, label, supervisor, partial(app.client().acquire_all, **ask), Release)
        except (Denied, Superseded) as error:
            if conflict_exit_code is None:
                raise
            print_error(error, as_json=app.out.mode == "json")
            sys.exit(conflict_exit_code)
        leases = release.leases
        try:
            variables = variables_of(app, leases, ask["holder"])
            ended = supervisor.run(leases, variables, grace_of(grace, leases, label), kill_replaced=grace is not None)
            release.note_result(ended)
        finally:
            supervisor.close()
            release.perform(app)
    _exit_as(app, ended, release, path)


def run_once(
    app: App,
    name: str,
    *,
    command: tuple[str, ...],
    ttl: str | None,
    grace: str | None,
    result: str | None,
    timeout: str | None,
    **ask: Any,  # noqa: ANN401 - the other options have the names of begin's parameters
) -> NoReturn:
    """Run the command of a once, and exit as it did. Raises `AlreadyDone` if another process has completed it."""
    ref = app.target(Kind.ONCE, name)
    label = ref.id
    path = _check_and_find_program(app, command, grace, ttl)
    with Supervisor.of(path, command, lambda text: message(f"{label}: {text}")) as supervisor:
        from koncli.execution.release import Completion

        ask |= {"ttl": ttl, "timeout": app.limit(timeout)}
        begin = partial(app.client().once(**app.named(ref)).begin, **ask)
        completion = _acquire(app, label, supervisor, begin, partial(Completion, result=result))
        leases = completion.leases
        try:
            variables = variables_of(app, leases, ask["holder"])
            completion.ended = supervisor.run(leases, variables, grace_of(grace, leases, label))
        finally:
            supervisor.close()
            completion.perform(app)
    completion.check()
    _exit_as(app, completion.ended, completion, path)


def _check_and_find_program(app: App, command: tuple[str, ...], grace: str | None, ttl: str | None) -> str:
    """Return the path of the program. Raises `InvalidInput` for a grace that leaves no time to renew."""
    if grace is not None and ttl is not None and 0 < to_ms(ttl) < 2 * to_ms(grace):
        raise InvalidInput(f"--grace {grace} is more than half of --ttl {ttl}: no time would be left to renew")
    return find_program(command[0], app.env)


def _acquire[H, F: FinalCall](
    app: App, label: str, supervisor: Supervisor, acquire: Callable[..., H], end: Callable[[H], F]
) -> F:
    """Call `acquire`, and return the `FinalCall` that `end` makes for releasing what is now held.

    `H` is what an acquisition returns: the leases, or the run (the lease) of a Once.

    If a signal or an error comes between the grant and the return, the leases are released here. On a terminal, Ctrl-C
    ends koncli by the signal itself.
    """
    held: H | None = None
    try:
        with Waiting(label) as progress:
            held = acquire(renew=True, on_progress=progress, on_lost=supervisor.note_loss)
        return end(held)
    except BaseException as error:
        if held is not None:
            end(held).perform(app)
        if isinstance(error, KeyboardInterrupt) and supervisor.has_terminal:
            message("interrupted")
            _die_of_interrupt()
        raise


def grace_of(grace: str | None, leases: Leases, label: str) -> float:
    """Return the seconds between TERM and KILL: `--grace`, cut to half of the TTL, or else the default."""
    ttl_ms = leases.ttl_ms
    if grace is None:
        return min(GRACE_MS, ttl_ms / 3 if ttl_ms else GRACE_MS) / 1000
    grace_ms = to_ms(grace)
    if ttl_ms and grace_ms > ttl_ms / 2:
        message(f"{label}: its TTL is {to_text(ttl_ms)}, so --grace is cut to half of that")
        grace_ms = ttl_ms // 2
    return grace_ms / 1000


def variables_of(app: App, leases: Leases, given_holder: str | None) -> dict[str, str]:
    """Return the command's variables: the leases, and the server, namespace and holder for koncli within it.

    Several objects of a kind are listed in order of their names, separated by spaces. With several objects
    KONDUCTOR_TOKEN is empty, so that the token of an outer `koncli exec` is not taken for theirs.
    """
    variables = {
        "KONDUCTOR_TOKEN": str(leases[0].token) if len(leases) == 1 else "",
        "KONDUCTOR_TOKENS": " ".join(f"{lease.ref}={lease.token}" for lease in leases),
        "KONDUCTOR_HOLDER": leases[0].holder,
        # The holder of the outermost of several nested `koncli exec`. Outside pods, `explain` needs it to find
        # deadlocks between commands.
        "KONDUCTOR_WITHIN": app.env.get("KONDUCTOR_WITHIN") or leases[0].holder,
        # The name under which a barrier counts the command. Unlike the holder, it must stay the same in a retry.
        "KONDUCTOR_ARRIVAL_ID": app.arrival_id,
        "KONDUCTOR_NAMESPACE": app.settings.namespace,
        "KONDUCTOR_LEASE_TTL": to_text(leases.ttl_ms),
    }
    variables |= _made_up_holder_variables(app, leases, given_holder)
    if app.flags.redis_url is not None:
        variables["KONDUCTOR_REDIS_URL"] = app.flags.redis_url
    elif app.cluster and app.cluster.has_redis:
        # Pin the context: the user may choose another one while the command runs.
        variables |= {"KONDUCTOR_CONTEXT": app.cluster.context, "KONDUCTOR_REDIS_URL": ""}
        if app.flags.kubeconfig:
            variables["KUBECONFIG"] = os.path.abspath(app.flags.kubeconfig)  # noqa: PTH100 - pathlib is slow to import
    if app.settings.run:  # the name of one execution of a pipeline, such as tonight's date
        variables["KONDUCTOR_RUN"] = app.settings.run
    # A slot is a permit with a name, such as that of a test database.
    if leases_with_slots := [lease for lease in leases if lease.slots]:
        variables["KONDUCTOR_SLOT"] = " ".join(slot for lease in leases_with_slots for slot in lease.slots)
        variables["KONDUCTOR_SLOTS"] = " ".join(f"{lease.ref}={','.join(lease.slots)}" for lease in leases_with_slots)
    # One variable for each kind, such as KONDUCTOR_LEASE_MUTEX=db, and for the permits and modes.
    values_by_suffix: dict[str, list[str]] = {}
    for lease in leases:
        kind, _, name = lease.ref.partition("/")
        values_by_suffix.setdefault(kind.upper(), []).append(name)
        if kind == Kind.SEMAPHORE.key:
            values_by_suffix.setdefault("PERMITS", []).append(str(lease.permits))
        elif kind == Kind.RWMUTEX.key:
            values_by_suffix.setdefault("MODE", []).append(mode_of(lease.permits))
    return variables | {f"KONDUCTOR_LEASE_{suffix}": " ".join(values) for suffix, values in values_by_suffix.items()}


def _made_up_holder_variables(app: App, leases: Leases, given_holder: str | None) -> dict[str, str]:
    """Return the variables that say that koncli has made up the holder of the leases, or none if the user named it."""
    outer = ExecHolders.read(app.env)  # the holder names that enclosing `koncli exec` calls have made up
    if given_holder is not None and given_holder not in outer.names:
        return {}
    holder = leases[0].holder
    # Outside pods (`holder_is_shared`), limit the made-up name to the objects that this exec holds.
    # In a pod, or under the user's KONDUCTOR_HOLDER, all processes are one holder. There the made-up name stays the
    # default for all objects: without it, the commands of two execs would hold a lock together.
    if not app.settings.holder_is_shared:
        return {MADE_UP_HOLDER: holder}
    refs = [lease.ref for lease in leases]
    return {MADE_UP_HOLDER: holder, **outer.variables_with(app.settings.namespace, refs, holder)}


def _exit_as(app: App, ended: Ended, final: FinalCall, path: str) -> NoReturn:
    """Exit as the command did, or with the error that prevented it."""
    try:
        code = _exit_code(ended, final, path)
    except KonductorError as error:
        if not final.hangs:
            raise
        print_error(error, as_json=app.out.mode == "json")
        code = error.exit_code
    if final.hangs:
        os._exit(code)  # a normal exit would close the connection that the thread reads from, with a traceback
    sys.exit(code)


def _exit_code(ended: Ended, final: FinalCall, path: str) -> int:
    """Return the command's exit code. Raises `KonductorError` if it did not start, was superseded or lost a lease."""
    if ended.failed:  # the errno of a program that could not be executed
        raise not_started(path, ended.failed)
    if ended.winner:  # the newer holder, for which a mutex's `onConflict` has stopped the command
        from konductor_core.flows.acquisition.refusals import superseded

        raise superseded(final.label, final.leases[0].holder, ended.winner)
    if ended.overdue:  # the lease that was held for longer than its `maxHold`
        from konductor_core.flows.acquisition.refusals import exceeded

        raise exceeded(ended.overdue.ref, ended.overdue.holder, ended.overdue.exceeded_ms)
    if ended.lost or final.lost:
        raise LeaseLost(
            f"lost the lease on {final.what_was_lost} while the command ran: {ended}",
            hint="others may have held it meanwhile; what the command writes to can refuse its KONDUCTOR_TOKEN",
        )
    if ended.left:  # the number of the command's processes that still run
        noun, verb = ("process", "goes") if ended.left == 1 else ("processes", "go")
        message(f"{final.label}: released; {ended.left} {noun} that the command left behind {verb} on without it")
    if ended.interrupted and ended.signal == signal.SIGINT:
        _die_of_interrupt()
    return ended.code


def _die_of_interrupt() -> None:
    """End by SIGINT itself: only then a shell script that runs koncli ends, too."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    os.kill(os.getpid(), signal.SIGINT)
