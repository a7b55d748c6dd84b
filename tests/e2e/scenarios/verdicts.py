"""What the judge has found in one scenario, and its report."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

import yaml

from tests.e2e.scenarios.known_faults import KNOWN_FAULTS, fault_of
from tests.e2e.scenarios.scenario import DEFAULTS, parse

if TYPE_CHECKING:
    from tests.e2e.cluster import Document
    from tests.e2e.scenarios.scenario import Scenario
    from tests.e2e.scenarios.timeline import Finding, Timeline


@dataclass
class Verdict:
    number: int
    scenario: Scenario
    findings: list[Finding]
    timeline: Timeline
    manifests: list[Document]
    has_missed_event: bool

    @property
    def known_faults(self) -> set[str]:
        return {fault_of(self.scenario, finding) for finding in self.findings} - {""}

    @property
    def unexpected(self) -> list[Finding]:
        return [finding for finding in self.findings if not fault_of(self.scenario, finding)]

    @property
    def missing_faults(self) -> list[str]:
        """The known faults of which this scenario is the example, and that it does not show."""
        due = [name for name, fault in KNOWN_FAULTS.items() if DEFAULTS | parse(fault.example) == self.scenario.values]
        return [name for name in due if name not in self.known_faults and not KNOWN_FAULTS[name].is_race]

    @property
    def has_failed(self) -> bool:
        return bool(self.unexpected or self.missing_faults)

    def __str__(self) -> str:
        if self.unexpected:
            return f"FAILED ({', '.join(sorted({finding.check for finding in self.unexpected}))})"
        if self.missing_faults:
            return f"FAILED (no {', '.join(self.missing_faults)}: if that is fixed, move its example to REPAIRED)"
        return f"expected failure ({', '.join(sorted(self.known_faults))})" if self.findings else "passed"

    def report(self, origin: str, options: str = "") -> str:
        """`origin` says where the scenario comes from, and `options` are those of make that choose the cluster."""
        findings = [f"{finding} [{fault_of(self.scenario, finding) or 'unexpected'}]" for finding in self.findings]
        manifests = yaml.safe_dump_all(self.manifests, default_flow_style=None, sort_keys=False, width=120)
        return "\n".join(
            [
                f"===== scenario {self.number} ({origin}): {self}",
                *findings,
                *(f"[{name}] {KNOWN_FAULTS[name].description}" for name in sorted(self.known_faults)),
                f"To repeat it: make scenarios ONLY='{self.scenario}' {options}".rstrip(),
                "----- timeline, in seconds",
                str(self.timeline),
                "----- manifests",
                manifests,
            ]
        )
