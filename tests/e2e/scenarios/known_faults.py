"""The faults that Konductor is known to have. Their findings are expected failures.

A fault's example must show it, so the change that repairs a fault moves the example to `REPAIRED`.
"""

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


KNOWN_FAULTS: Final[dict[str, Fault]] = {}

REPAIRED: Final = {
    "idle-key-counts-as-unused": "behind=gate on-failure=Fail acquire-for=init arrive-on=start event=job-deleted",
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
    "task-is-as-new-as-its-pod": "work=tool lock=Replace",
    "rerun-at-an-idle-key": "lock=KeepNewest keyed=yes hold=job app=fails",
    "rollback-loses": "lock=Replace restart=FailJob hold=barrier event=run-repeated",
    "run-supersedes-itself": "lock=KeepNewest rivals=older-and-newer hold=barrier several=yes behind=nothing",
    "skipped-work-runs-later": "lock=Skip behind=nothing wait-mode=schedule room=full-node",
    "pause-defeats-skip": "lock=Skip rivals=two-newer behind=nothing event=paused-first",
    "superseded-job-opens-gate": "lock=Replace restart=FailJob behind=gate on-term=exits-0",
    "stopped-job-opens-gate": "restart=FailJob behind=gate on-term=exits-0 event=lease-lost on-lost=delete-pod",
    "superseded-needs-action": "lock=Replace restart=FailJob hold=job arrive-on=completion",
    "superseded-alerts": "lock=Replace restart=FailJob hold=job arrive-on=completion",
    "quota-of-a-task-is-not-named": "work=tool hold=barrier created=in-turn step=test room=quota",
    "arrived-pod-hides-its-image": "work=parallel arrive-on=start app=no-image room=full-node",
    "advised-rerun-lacks-order": "hold=barrier created=in-turn behind=nothing on-failure=Fail step=test app=fails",
    "advised-rerun-lacks-a-job": "hold=barrier on-failure=Fail step=test event=job-deleted outage=new-leader",
    "deleted-waiter-of-superseded-job": "restart=OnFailure lock=Replace keyed=yes several=yes "
    "behind=wait-for wait-mode=schedule hold=job app=no-image on-term=exits-0 event=spec-changed outage=new-leader",
    "keeper-misses-term": "work=parallel lock=Replace restart=OnFailure",
    "failed-barrier-hides-superseded-hold": "created=in-turn rivals=two-newer lock=KeepNewest behind=nothing "
    "wait-mode=schedule hold=barrier app=fails-once event=barrier-failed",
    "repeated-job-skips-itself": "work=parallel restart=FailJob lock=Skip wait-mode=schedule hold=barrier "
    "event=run-repeated",
    "deleted-waiter-of-superseded-selection": "restart=FailJob lock=Replace behind=selector hold=barrier "
    "event=paused-first",
}
"""The examples of former faults. Nothing excuses their findings."""

EXAMPLES: Final = REPAIRED | {name: fault.example for name, fault in KNOWN_FAULTS.items()}


def fault_of(scenario: Scenario, finding: Finding) -> str:
    """Return the name of the first fault that explains a finding, or nothing."""
    return next((name for name, fault in KNOWN_FAULTS.items() if fault.explains(scenario, finding)), "")
