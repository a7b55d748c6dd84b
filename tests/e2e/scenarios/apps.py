"""Decides when each app becomes ready or exits, and with which code. Until its exit, an app works."""

from typing import TYPE_CHECKING, Final

from tests.e2e.scenarios.timeline import Attempt, Ended, Ready, Signalled

if TYPE_CHECKING:
    from tests.e2e.scenarios.recorder import Recorder
    from tests.e2e.scenarios.stage import Stage

TERMINATED: Final = 143


class Apps:
    def __init__(self, stage: Stage, recorder: Recorder) -> None:
        self._stage, self._recorder = stage, recorder
        self._numbers: dict[Attempt, str] = {}
        self._failures_left = stage.scenario.traits.failures
        self.signalled: set[Attempt] = set()
        self.ready: set[Attempt] = set()
        """The apps that were told to become ready."""
        self.exiting: set[Attempt] = set()
        self.hanging: set[Attempt] = set()
        self.is_fixed = False

    @property
    def working(self) -> list[Attempt]:
        return list(self._numbers)

    def hear(self, number: str, words: list[str]) -> None:
        stage, scenario = self._stage, self._stage.scenario
        attempt = next((known for known in self._numbers if self._numbers[known] == number), None)
        match words:
            case ["start", pod, submission, index, token, *slots]:
                attempt = Attempt(stage.submissions[submission], pod, index, tuple(slots), token)
                self._numbers[attempt] = number
                if attempt.step == scenario.chosen and scenario["app"] == "hangs" and not self.is_fixed:
                    self.hanging.add(attempt)
                stage.record(attempt)
            case ["ready"] if attempt:
                stage.record(Ready(attempt))
            case ["term"] if attempt and attempt not in self.signalled:
                self.signal(attempt)
            case ["end" | "closed", *code] if attempt:
                del self._numbers[attempt]
                self.hanging.discard(attempt)
                stage.record(Ended(attempt, int(code[0]) if code else None))

    def signal(self, attempt: Attempt) -> None:
        """Record that an app has got SIGTERM, and let it react as the scenario says."""
        self.signalled.add(attempt)
        self._stage.record(Signalled(attempt))
        exit_code = self._stage.scenario.traits.on_term
        if exit_code is not None:
            self._exit(attempt, exit_code)

    def fix(self) -> None:
        """Remove the planted fault of the app for all attempts that start from now on."""
        if not self.is_fixed:
            self._stage.record("user fixes the app")
        self.is_fixed, self._failures_left = True, 0

    def next_exits(self) -> dict[Attempt, int]:
        """Return the apps that end next, with their codes: those that had TERM, else the oldest and its siblings."""
        if lingering := self.signalled.intersection(self.working):
            return dict.fromkeys(lingering, TERMINATED)
        able = [attempt for attempt in self.working if attempt not in self.hanging]
        # Ready apps end last, so that they run beside the next holders, and through the event and the outage.
        due = [attempt for attempt in able if attempt not in self.ready] or able
        if due and due[0].step == self._stage.scenario.chosen and self._failures_left:
            return {due[0]: 1}
        return {attempt: 0 for attempt in due if attempt.submission is due[0].submission}

    def act(self) -> bool:
        """End the next apps, or make them ready first; return False if there are none."""
        exits = self.next_exits()
        for attempt, code in exits.items():
            if code == 1:
                self._failures_left -= 1
            if code == 0 and self._stage.scenario.releases_when_ready(attempt.step) and attempt not in self.ready:
                self.ready.add(attempt)
                self._recorder.make_ready(self._numbers[attempt])
            else:
                self._exit(attempt, code)
        return bool(exits)

    def _exit(self, attempt: Attempt, code: int) -> None:
        self.exiting.add(attempt)
        self._recorder.end(self._numbers[attempt], code)
