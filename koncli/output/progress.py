"""Shows the progress of a wait on stderr: as one line that is rewritten on a terminal, and line by line in a log.

extract-complete: 2/5 arrived, waiting for 3 more, 1h58m left
"""

import os
import sys
import threading
import time
from typing import TYPE_CHECKING, Protocol, Self

from konductor_core.errors import one_line
from konductor_core.values.durations import about

if TYPE_CHECKING:
    from types import TracebackType

REWRITE_SECONDS = 1.0
"""The time between two rewrites of the line on a terminal, so that its countdown moves."""

_ERASE_LINE = "\r\x1b[K"


class Step(Protocol):
    """One report about a wait, as the library passes it to `on_progress`."""

    @property
    def text(self) -> str:
        """The object, and the state of the wait."""

    @property
    def deadline_in(self) -> float | None:
        """Seconds until the wait times out, None for no limit."""


def _is_terminal() -> bool:
    return sys.stderr is not None and sys.stderr.isatty() and os.environ.get("TERM") != "dumb"


class Waiting:
    """Prints the progress of one wait. Use it as a context manager, and pass it as the wait's `on_progress`.

    It prints nothing before the first step, so a wait that ends immediately prints only its result.
    """

    def __init__(self, label: str) -> None:
        self._label = label
        self._text = ""
        self._deadline: float | None = None
        self._rewrites_line = _is_terminal()
        self._stop = threading.Event()
        self._ticker: threading.Thread | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._stop.set()
        if self._ticker is not None:
            if self._ticker.is_alive():  # an interrupt may have come before it started
                self._ticker.join()
            self._write(_ERASE_LINE)

    def __call__(self, step: Step) -> None:
        """Show a step of the wait; in a log only if its text has changed."""
        text = one_line(step.text)  # parts of it come from Redis
        changed = text != self._text
        self._text = text
        self._deadline = None if step.deadline_in is None else time.monotonic() + step.deadline_in
        if self._rewrites_line:
            self._rewrite()
            self._start_ticker()
        elif changed:
            self._write(self._line() + "\n")

    def _line(self) -> str:
        """Return the last step's text with the time until the timeout: "extract-complete: 2/5 arrived, 1h58m left"."""
        line = self._text if self._label in self._text else f"{self._label}: {self._text}"
        if self._deadline is not None:
            left = max(0.0, self._deadline - time.monotonic())
            line += f", {about(round(left * 1000))} left"
        return line

    def _rewrite(self) -> None:
        """Replace the terminal's present line. A line that wrapped could not be erased, so the text is cut."""
        try:
            columns = os.get_terminal_size(sys.stderr.fileno()).columns or 80
        except OSError, ValueError:
            columns = 80
        self._write(_ERASE_LINE + self._line()[: max(1, columns - 1)])

    def _start_ticker(self) -> None:
        """Start the thread that updates the countdown between steps."""
        if self._ticker is None:
            self._ticker = threading.Thread(target=self._run, name="koncli-progress", daemon=True)
            self._ticker.start()

    def _run(self) -> None:
        while not self._stop.wait(REWRITE_SECONDS):
            self._rewrite()

    def _write(self, text: str) -> None:
        # A closed log must not end the wait.
        if sys.stderr is None:
            return
        try:
            sys.stderr.write(text)
            sys.stderr.flush()
        except OSError:
            pass
