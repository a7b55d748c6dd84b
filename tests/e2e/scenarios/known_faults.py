"""The faults that Konductor is known to have. Their findings are expected failures.

A fault's example must show it, so the change that repairs a fault moves the example to `REPAIRED`.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from tests.e2e.scenarios.scenario import Scenario
    from tests.e2e.scenarios.timeline import Finding


class Fault(NamedTuple):
    """It explains the findings that match `finding`, in scenarios with the values of `where`. `|` separates choices."""

    description: str
    finding: str
    where: str
    example: str
    is_race: bool = False
    """Its example shows it only sometimes."""

    def explains(self, scenario: Scenario, finding: Finding) -> bool:
        conditions = (word.split("=") for word in self.where.split())
        is_here = all(scenario[dimension] in choices.split("|") for dimension, choices in conditions)
        return is_here and bool(re.match(self.finding, f"{finding.check}: {finding.text}"))


_CONFLICT: Final = "lock=Skip|KeepNewest|Replace"
_NEWEST_WINS: Final = "lock=KeepNewest|Replace"

KNOWN_FAULTS: Final = {
    "task-is-as-new-as-its-pod": Fault(
        "A retry or a later pod of an old run, without a Job, supersedes a newer run.",
        "(newest-dropped|older-runs-last|older-goes-on|superseded-runs):",
        where=f"{_NEWEST_WINS} work=tool",
        example="work=tool lock=Replace",
    ),
    "rollback-loses": Fault(
        "A superseded run loses at a free mutex even after a reset.",
        r"newest-dropped: \w+-v2",
        where=f"{_CONFLICT} hold=barrier event=run-repeated",
        example="lock=Replace restart=FailJob hold=barrier event=run-repeated",
    ),
    "run-supersedes-itself": Fault(
        "The Jobs of one run have different ages, so the later one supersedes its own hold.",
        r"newest-dropped: \w+-v2",
        where=f"{_NEWEST_WINS} hold=barrier several=yes",
        example="lock=KeepNewest rivals=older-and-newer hold=barrier several=yes behind=nothing",
    ),
    "skipped-work-runs-later": Fault(
        "Work that was reported as skipped runs when it gets a node, or in its next attempt.",
        "superseded-runs:",
        where="lock=Skip",
        example="lock=Skip behind=nothing wait-mode=schedule room=full-node",
    ),
    "pause-defeats-skip": Fault(
        "Requests that pile up in a pause all run after it.",
        "not-skipped:",
        where="lock=Skip event=paused-first|paused",
        example="lock=Skip rivals=two-newer behind=nothing event=paused-first",
        is_race=True,  # with the heartbeats of the waiters
    ),
    "superseded-job-opens-gate": Fault(
        "A Job that Replace has stopped, and that exits with 0, opens a gate.",
        "superseded-opens-gate:",
        where="lock=Replace on-term=exits-0",
        example="lock=Replace restart=FailJob behind=gate on-term=exits-0",
    ),
    "stopped-job-opens-gate": Fault(
        "A Job that on-lost has stopped, and that exits with 0, opens a gate.",
        "stopped-opens-gate:",
        where="event=lease-lost on-term=exits-0",
        example="restart=FailJob behind=gate on-term=exits-0 event=lease-lost on-lost=delete-pod",
    ),
    "superseded-needs-action": Fault(
        "explain lists superseded work, and what has ended because of it, as causes that need action.",
        "superseded-needs-action:",
        where=_CONFLICT,
        example="lock=Replace restart=FailJob hold=job arrive-on=completion",
    ),
    "superseded-alerts": Fault(
        "Superseded work meets the conditions of alerts about failures.",
        "alert-after-superseded: .* Konductor(CannotOpen|BarrierFailed|GateFailed)",
        where=_CONFLICT,
        example="lock=Replace restart=FailJob hold=job arrive-on=completion",
    ),
}

REPAIRED: Final = {
    "replacement-joins-hold": "hold=job on-term=lingers event=eviction",
    "rerun-continues-after-rival": "hold=barrier on-failure=Fail step=test app=fails",
    "finished-hold-is-shared": "hold=barrier behind=nothing event=run-repeated",
    "hold-defeats-start-timeout": "hold=job app=no-image",
    "hold-lacks-room": "hold=job app=fails-once room=full-node",
    "deleted-run-keeps-hold": "hold=barrier event=run-deleted",
    "advice-stops-a-barrier": "hold=barrier created=in-turn step=test room=quota",
    "task-cannot-renew-hold": "work=tool hold=barrier event=lease-lost",
    "lost-hold-is-not-named": "work=tool hold=barrier event=lease-lost",
    "repair-leaves-hold-failed": "hold=barrier created=in-turn app=fails event=barrier-failed",
    "rerun-refuses-the-advice": "event=job-deleted",
}
"""The examples of former faults. Nothing excuses their findings."""

EXAMPLES: Final = REPAIRED | {name: fault.example for name, fault in KNOWN_FAULTS.items()}


def fault_of(scenario: Scenario, finding: Finding) -> str:
    """Return the name of the first fault that explains a finding, or nothing."""
    return next((name for name, fault in KNOWN_FAULTS.items() if fault.explains(scenario, finding)), "")
