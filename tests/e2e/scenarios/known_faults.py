"""The faults that Konductor is known to have. Their findings are expected failures.

A fault's example must show it, so the change that repairs a fault also removes its entry.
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


_HOLD: Final = "hold=job|barrier"
_CONFLICT: Final = "lock=Skip|KeepNewest|Replace"
_NEWEST_WINS: Final = "lock=KeepNewest|Replace"

OF_HOLDS: Final = {
    "replacement-joins-hold": Fault(
        "A replacement works beside the pod that it replaces, under one lease.",
        "two-attempts:",
        where=f"{_HOLD} on-term=lingers",
        example="hold=job on-term=lingers event=eviction",
    ),
    "rerun-continues-after-rival": Fault(
        "A rerun continues a run although another run has had the lock since.",
        "repair-splits-hold:",
        where="hold=barrier",
        example="hold=barrier on-failure=Fail step=test app=fails",
    ),
    "finished-hold-is-shared": Fault(
        "Pods that come after a finished hold do not exclude each other.",
        "(limit-exceeded|slot-shared)-after-hold:",
        where="hold=barrier",
        example="hold=barrier behind=nothing event=run-repeated",
    ),
    "hold-defeats-start-timeout": Fault(
        "A hold whose pods have never run keeps the lock from those for which they are deleted.",
        "no-way-given:",
        where=f"{_HOLD} app=no-image",
        example="hold=job app=no-image",
    ),
    "hold-lacks-room": Fault(
        "A waiter has the node or the quota that the hold's next pod needs, and nothing says so.",
        "unnamed-room:",
        where=f"{_HOLD} room=full-node|quota",
        example="hold=job app=fails-once room=full-node",
    ),
    "deleted-run-keeps-hold": Fault(
        "Deleting the key of a run does not end its hold.",
        "(stuck|held-at-end):",
        where="hold=barrier event=run-deleted",
        example="hold=barrier event=run-deleted",
    ),
    "advice-stops-a-barrier": Fault(
        "explain takes an idle hold for a process, and advises to stop its barrier.",
        r"repair-impossible: .* stop \S*barrier/",
        where="hold=barrier",
        example="hold=barrier created=in-turn step=test room=quota",
    ),
    "task-cannot-renew-hold": Fault(
        "Pods without a Job cannot start a lost hold again.",
        "repair-in-vain:",
        where="work=tool hold=barrier event=lease-lost",
        example="work=tool hold=barrier event=lease-lost",
    ),
    "lost-hold-is-not-named": Fault(
        "explain blames the barrier for the lock that a hold has lost.",
        "unnamed-lost-hold:|repair-in-vain: .* start the work that is missing",
        where=f"{_HOLD} event=lease-lost",
        example="work=tool hold=barrier event=lease-lost",
    ),
    "repair-leaves-hold-failed": Fault(
        "A rerun leaves the barrier of the hold failed, and fails with the hint to rerun.",
        "repair-in-vain:",
        where="hold=barrier event=barrier-failed",
        example="hold=barrier created=in-turn app=fails event=barrier-failed",
    ),
    "rerun-refuses-the-advice": Fault(
        "explain offers a rerun of a Job that is deleted, complete or overtaken, which rerun does not start.",
        "repair-refused: `koncli rerun .*(apply its manifest again|create it anew|was superseded)",
        where="",
        example="event=job-deleted",
    ),
}

OF_SUPERSEDED_WORK: Final = {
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

KNOWN_FAULTS: Final = OF_HOLDS | OF_SUPERSEDED_WORK


def fault_of(scenario: Scenario, finding: Finding) -> str:
    """Return the name of the first fault that explains a finding, or nothing."""
    return next((name for name, fault in KNOWN_FAULTS.items() if fault.explains(scenario, finding)), "")
