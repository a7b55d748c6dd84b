"""The entry point of `koncli`: it turns signals and exceptions into one line on stderr and an exit code.

This module imports only small modules, and `main` sets the signal handlers before it imports the commands. A Ctrl-C
during those slow imports therefore ends the program without a traceback.
"""

import gc
import os
import signal
import sys
from typing import TYPE_CHECKING

from koncli.environment import restore_locale
from koncli.lazy_imports import defer_imports
from koncli.terminated import TerminatedError, end_on

if TYPE_CHECKING:
    from types import FrameType


def _terminate(signum: int, _frame: FrameType | None) -> None:
    # A second signal must not interrupt a wait that withdraws its request.
    signal.signal(signum, signal.SIG_IGN)
    raise TerminatedError(signum)


def _interrupt(_signum: int, _frame: FrameType | None) -> None:
    # A second Ctrl-C ends the program immediately.
    signal.signal(signal.SIGINT, lambda *_: os._exit(130))
    raise KeyboardInterrupt


def _listen_to_signals() -> None:
    """Let signals end waits cleanly. Ignored signals (`nohup`, `&` in a script) stay ignored."""
    handlers = {signal.SIGINT: _interrupt, signal.SIGTERM: _terminate, signal.SIGHUP: _terminate}
    ignored = {signum for signum in handlers if signal.getsignal(signum) is signal.SIG_IGN}
    end_on({signum: handler for signum, handler in handlers.items() if signum not in ignored})


def _silence_stdout() -> None:
    """Point stdout at /dev/null, so that Python's last flush at exit cannot fail with a traceback."""
    sink = os.open(os.devnull, os.O_WRONLY)
    os.dup2(sink, 1)
    os.close(sink)


def _flush(code: int) -> int:
    """Flush stdout, and return the exit code: `code`, unless that is 0 and the flush fails."""
    try:
        if sys.stdout is not None:
            sys.stdout.flush()
    except BrokenPipeError:
        _silence_stdout()
        return code or 128 + signal.SIGPIPE
    except OSError as error:
        _silence_stdout()
        if code == 0:
            sys.stderr.write(f"error: cannot write the output: {error.strerror}\n")
        return code or 1
    return code


def _ended(how: str, code: int) -> int:
    """Print on stderr how the program has ended, and return `code`."""
    try:
        sys.stderr.write(how + "\n")
        sys.stderr.flush()
    except OSError, AttributeError:
        pass  # stderr is closed
    return code


def main() -> int:
    """Run `koncli` with the program's arguments; returns its exit code, never raises."""
    if sys.platform == "win32":
        return _ended("error: koncli needs Linux or macOS; on Windows, run it in WSL", 1)
    arguments = sys.argv[1:]
    # Garbage collection while hundreds of modules load, and again at the end, took a fifth of the run time.
    gc.set_threshold(100_000)
    defer_imports()
    try:
        _listen_to_signals()
        restore_locale()
        # kubectl calls this name for the completions of its plugin.
        if sys.argv[0].endswith("kubectl_complete-konductor"):
            from koncli.root import complete

            code = complete(arguments)
        else:
            from koncli.root import run

            code = run(arguments)
    except SystemExit as error:
        code = error.code if isinstance(error.code, int) else 1
    except KeyboardInterrupt:
        code = _ended("interrupted", 130)
    except TerminatedError as error:
        code = _ended("terminated", 128 + error.signum)
    except BrokenPipeError:
        _silence_stdout()
        code = 128 + signal.SIGPIPE
    except BaseException as error:  # noqa: BLE001 - the outermost frame: every error becomes one line and an exit code
        from koncli.output.failures import report

        code = report(error, arguments)
    gc.freeze()  # the collection at exit then skips all objects
    return _flush(code)


if __name__ == "__main__":
    sys.exit(main())
