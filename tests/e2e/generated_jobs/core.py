"""Picks the dozen scenarios that CI runs. Each is the first generated Job that fits a situation, with one event."""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from tests.e2e.generated_jobs.scenarios import Action, Arrival, Event, Shape, Shutdown, generate

if TYPE_CHECKING:
    from tests.e2e.generated_jobs.scenarios import Scenario


@dataclass(frozen=True)
class Situation:
    arrival: Arrival
    action: Action
    traits: dict[str, Any]
    """What the scenario or its Job's spec must have. None is an absent field."""
    after_call: bool = False

    def fits(self, scenario: Scenario) -> bool:
        template = scenario.spec["template"]
        traits = vars(scenario) | scenario.spec | template["spec"] | template["metadata"]["annotations"]
        wanted = _PLAIN | self.traits | {"arrival": self.arrival}
        return all(traits.get(name) == value for name, value in wanted.items())

    def applied_to(self, scenario: Scenario) -> Scenario:
        event = Event(self.action, pod=0, exit_code=1, after_call=self.after_call, with_next=False)
        return replace(scenario, script=(event,), shutdown=Shutdown.LATE, exit_code_on_term=0, backs_off=False)


_PLAIN: Final = {"participants": 1, "successPolicy": None, "konductor.io/arrival-id": None}
_RETRIES: Final = {"restartPolicy": "Never", "backoffLimit": 1, "backoffLimitPerIndex": None}
_GIVES_UP: Final = {"backoffLimit": 0}
_TWO_INDEXES: Final = {"shape": Shape.INDEXED, "participants": 2}
_SITUATIONS: Final = {
    "a Job without completions arrives twice": Situation(
        Arrival.KONCLI, Action.FAIL, _RETRIES | {"expected": 2, "completions": None, "parallelism": 1}, after_call=True
    ),
    "a Job with its own selector arrives twice": Situation(
        Arrival.KONCLI, Action.FAIL, _RETRIES | {"expected": 2, "manualSelector": True}, after_call=True
    ),
    "a suspended Job starts twice": Situation(Arrival.START, Action.SUSPEND, {"expected": 2}),
    "a failed pod is retried": Situation(Arrival.COMPLETION, Action.FAIL, _RETRIES),
    "a container restarts": Situation(
        Arrival.COMPLETION, Action.FAIL, {"restartPolicy": "OnFailure", "backoffLimit": 2}
    ),
    "an index gets no pod": Situation(Arrival.COMPLETION, Action.FAIL, _TWO_INDEXES | _GIVES_UP | {"parallelism": 1}),
    "an index fails alone": Situation(
        Arrival.SUCCESS, Action.FAIL, _TWO_INDEXES | {"backoffLimitPerIndex": 0, "backoffLimit": None}
    ),
    "a Job without indexes fails": Situation(
        Arrival.SUCCESS, Action.FAIL, _GIVES_UP | {"shape": Shape.FIXED_COUNT, "participants": 2, "on_failure": "Fail"}
    ),
    "a success policy ends a Job": Situation(
        Arrival.SUCCESS, Action.SUCCEED, _TWO_INDEXES | {"successPolicy": {"rules": [{"succeededCount": 1}]}}
    ),
    "a Job is deleted in mid-work": Situation(Arrival.SUCCESS, Action.DELETE_JOB, {}),
    "an evicted pod's exit with 0 does not count": Situation(
        Arrival.SUCCESS, Action.EVICT, {"podFailurePolicy": None, "podReplacementPolicy": None, "backoffLimit": 1}
    ),
    "an evicted pod's exit with 0 counts": Situation(Arrival.SUCCESS, Action.EVICT, {"podReplacementPolicy": "Failed"}),
}


def pick(seed: int) -> list[Scenario]:
    missing, picked = dict(_SITUATIONS), []
    for number in range(100_000):
        scenario = generate(seed, number)
        if name := next((name for name, situation in missing.items() if situation.fits(scenario)), None):
            picked.append(missing.pop(name).applied_to(scenario))
        if not missing:
            return picked
    raise AssertionError(f"no generated Job fits these situations: {', '.join(missing)}")
