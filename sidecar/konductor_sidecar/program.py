"""Runs a command of `konductor-sidecar`: handles signals, and turns errors into one line and an exit code.

The program runs as process 1 of its container, where the kernel drops signals that have no handler. So the handlers are
set before anything else is imported. Even importing `signal` would take as long as Python's own start. Until the
handlers are set, the hook in `signal_hook` keeps the kubelet from sending SIGTERM to a *keeper*: the sidecar
that runs the command `keep`, and renews the pod's locks.
"""

import _signal  # type: ignore[import-not-found,unused-ignore]
import gc
import sys

from koncli.lazy_imports import defer_imports
from koncli.terminated import TerminatedError, end_on

SIGNALS = (_signal.SIGINT, _signal.SIGTERM)


def _terminate(signum: int, _frame: object) -> None:
    for number in SIGNALS:  # a second signal must not interrupt the clean-up of a wait
        _signal.signal(number, _signal.SIG_IGN)
    raise TerminatedError(signum)


def _handle_signals(arguments: list[str]) -> None:
    """Make SIGINT and SIGTERM raise `TerminatedError`. For the keeper, also block them until it unblocks them."""
    if arguments[:1] == ["keep"]:
        _signal.pthread_sigmask(_signal.SIG_BLOCK, SIGNALS)  # they stay pending until the keeper can release its leases
    end_on(dict.fromkeys(SIGNALS, _terminate))


def _relay(arguments: list[str]) -> int | None:
    """Return the exit code of an acquire that the keeper has run, or None if this process must run the command."""
    if arguments[:1] != ["acquire"] or "--hand-over" not in arguments:
        return None
    from konductor_sidecar import relay

    return relay.relay(arguments) if relay.is_wanted() else None


def run(arguments: list[str]) -> int:
    """Run a command line, and return its exit code. Never raises."""
    try:
        _handle_signals(arguments)
        if arguments in (["end-init"], ["end-init", "--unless-lost"]):  # answer before the slow import of click
            from konductor_sidecar.init_end import end_init

            end_init(unless_lost=len(arguments) > 1)
            return 0
        code = _relay(arguments)
        if code is not None:
            return code
        defer_imports()
        gc.disable()  # garbage collection while modules load would take a third of the time
        from konductor_sidecar.cli import perform

        gc.freeze()
        gc.enable()
        return perform(arguments)
    except TerminatedError as error:
        sys.stderr.write("terminated\n")
        return 128 + error.signum
    except BaseException as error:  # noqa: BLE001 - the outermost frame: everything becomes one line and a code
        from konductor_sidecar.cli import report

        return report(error)
