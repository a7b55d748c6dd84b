"""Ends the leases (granted locks and permits) of a command after the command has ended.

`koncli exec` releases them. `koncli once run` holds one lease, called the *run*: the right to do the work of a Once,
which must succeed only once. It completes or fails that run.
"""

import threading
from abc import ABC, abstractmethod
from math import inf
from typing import TYPE_CHECKING

from koncli.output.formats import message
from konductor_core.errors import AlreadyDone, KonductorError, LeaseLost, Unavailable
from konductor_core.flows.acquisition.release_retries import is_worth_retrying
from konductor_core.handles._sync.leases import Leases
from konductor_core.values.clock import boottime
from konductor_core.values.names import TEXT_MAX
from konductor_core.values.results import FAILED, STOPPED, SUCCEEDED, Result

if TYPE_CHECKING:
    from koncli.app import App
    from koncli.execution.supervisor import Ended
    from konductor_core.handles._sync.once import Run

TIMEOUT = 10.0
"""Seconds after which a release without an answer is left to a background process, unless one call may take longer."""
MIN_TIMEOUT = 1.0
"""Seconds for the answer even if the leases end sooner: the exit code may depend on it."""
MAX_TIMEOUT = 3600.0
"""Seconds for the answer at most, even if the leases have no end."""
RELEASED = "released"


class FinalCall(ABC):
    """The last call to Redis, in a thread, so that koncli can end while Redis does not answer."""

    def __init__(self, leases: Leases) -> None:
        self.leases = leases
        self.label = ", ".join(lease.ref for lease in leases)
        self.outcome: str | KonductorError = "no answer in time"
        """`RELEASED` once the call has succeeded. Otherwise the reason why the leases may still be held."""
        self.gone: list[str] = []
        """The objects whose lease had ended before the call."""
        self._gives_up_at = inf
        """The moment of the boot clock at which koncli stops waiting for Redis."""
        self._thread = threading.Thread(target=self._run, name="koncli-release", daemon=True)

    @property
    def lost(self) -> bool:
        """True if any of the leases was lost."""
        return bool(self.gone) or self.leases.lost.is_set()

    @property
    def what_was_lost(self) -> str:
        """The objects whose leases are known to be lost, or all of them."""
        lost_refs = [lease.ref for lease in self.leases if lease.lost.is_set() or lease.ref in self.gone]
        return ", ".join(lost_refs) or self.label

    @property
    def hangs(self) -> bool:
        """True while the thread waits for Redis."""
        return self._thread.is_alive()

    @property
    def timeout(self) -> float:
        """Seconds to wait for an answer: at least as long as one call may take."""
        driver = self.leases[0]._driver  # noqa: SLF001 - our own
        # Calls through kubectl have no limit: ignore that infinity, or koncli would wait until the leases end. Behind
        # Sentinels, a call also waits for a failover.
        call_timeout = driver.call_timeout if driver.call_timeout < inf else 0.0
        return max(TIMEOUT, call_timeout, driver.servers.failover_timeout)

    def perform(self, app: App) -> None:
        """Make the call, and wait a limited time for it. If Redis does not answer, go on in the background."""
        # Compute the wait before the thread starts. Redis' answer sets `expires_in` to 0 before the thread has set
        # `outcome`, so a later computation could cut the wait short.
        seconds = max(MIN_TIMEOUT, min(self.timeout, self._seconds_until_last_expiry(), MAX_TIMEOUT))
        self._gives_up_at = boottime() + seconds
        try:
            self._thread.start()
        except RuntimeError:  # there are too many threads
            self._run()
        else:
            self._thread.join(seconds)
        seconds_left = self._seconds_until_last_expiry()
        if self.outcome != RELEASED and not self.lost and seconds_left > 1:
            advice = "release it by hand" if seconds_left == inf else f"the lease ends by itself in {seconds_left:.0f}s"
            if self._is_unanswered and self._go_on_in_background(app):
                advice = "a background process goes on trying"
            action = "released" if self._stored_result is None else "completed"
            message(f"{self.label}: could not be {action} ({self.outcome}); {advice}")

    @property
    def _is_unanswered(self) -> bool:
        """True if the call hangs, or has failed for a reason that may pass."""
        return self.hangs or (isinstance(self.outcome, KonductorError) and is_worth_retrying(self.outcome))

    @property
    def _stored_result(self) -> str | None:
        """The result with which the call completes the run of a Once. None for any other call."""
        return None

    def _go_on_in_background(self, app: App) -> bool:
        """Leave a process behind for each lease that is still held, and return whether all have started."""
        from koncli.owners.pending_releases import release_in_background

        held = [lease for lease in self.leases if lease.expires_in]
        started = [release_in_background(app, lease, lease.expires_in, result=self._stored_result) for lease in held]
        return all(started)

    def _seconds_until_last_expiry(self) -> float:
        """Return the seconds until the last of the leases ends."""
        return max(lease.expires_in for lease in self.leases)

    def _retry(self) -> None:
        """After a call without an answer, keep releasing until koncli gives up.

        The library would retry in the background, but koncli's exit would end that.
        """
        answers = []
        for lease in self.leases:
            if retry := lease._retry:  # noqa: SLF001 - our own
                answer = lease._driver.run(retry.persist(self._gives_up_at))  # noqa: SLF001 - our own
                answers.append(answer)
                self.outcome = retry.refusal or self.outcome
        # Any answer counts as a release, even "not held": the call without an answer may itself have ended the lease.
        if answers and all(answers):
            self.outcome = RELEASED

    @abstractmethod
    def _run(self) -> None:
        """In the thread: set `outcome` and `gone`."""


class Release(FinalCall):
    """Releases all leases."""

    def note_result(self, ended: Ended) -> None:
        """Set the result (succeeded, failed or stopped, and the exit code) that the release records in Redis."""
        if ended.failed:  # it never started, and has no exit code
            result = Result(FAILED)
        elif ended.winner or ended.overdue or ended.lost or ended.interrupted:
            # It was ended from outside: for a newer holder, for `maxHold`, by the loss of a lease, or by Ctrl-C.
            result = Result(STOPPED, ended.code)
        else:
            result = Result(FAILED if ended.code else SUCCEEDED, ended.code)
        for lease in self.leases:
            lease._state.result = result  # noqa: SLF001 - the library's own users have no exit codes

    def _run(self) -> None:
        try:
            outcomes = self.leases.release()
        except KonductorError as error:
            self.outcome = error
            self._retry()
            return
        self.gone = [lease.ref for lease, outcome in zip(self.leases, outcomes, strict=True) if outcome.was_lost]
        self.outcome = RELEASED


class Completion(FinalCall):
    """Completes the run of a once, or fails it if the command failed, did not end, or never started."""

    def __init__(self, run: Run, result: str | None) -> None:
        super().__init__(Leases([run], run.lost))
        self.run = run
        self.result = result
        """The text to store as the Once's result after a success. Without it, the text says how the command ended."""
        self.ended: Ended | None = None
        """How the command ended. The caller sets it; it stays None if an error came first."""

    @property
    def succeeded(self) -> bool:
        """True if the command ended with exit code 0 while the lease was held."""
        return self.ended is not None and not (self.ended.failed or self.ended.lost or self.ended.code)

    @property
    def timeout(self) -> float:
        """Seconds to wait for an answer. After a success, the rest of the lease: unrecorded work would run again."""
        return self.run.expires_in if self.succeeded else super().timeout

    @property
    def _stored_result(self) -> str | None:
        return (self.result or str(self.ended)) if self.succeeded else None

    def check(self) -> None:
        """Raise `Unavailable` if the command succeeded, and that could not be recorded."""
        if self.succeeded and self.outcome != RELEASED and not self.lost:
            raise Unavailable(
                f"{self.label}: the command has succeeded, but that could not be noted ({self.outcome})",
                hint="another process may run it again; unless it is Done by now, note it with koncli once complete",
            )

    def _run(self) -> None:
        try:
            if self._stored_result is not None:
                self.run.complete(self._stored_result)
            else:
                self.run.fail(str(self.ended or "the run was given up")[:TEXT_MAX])
        except AlreadyDone, LeaseLost:
            self.gone = [self.run.ref]
        except KonductorError as error:
            self.outcome = error
            self._retry()
        else:
            self.outcome = RELEASED
