"""The scenarios that CI runs. `make scenarios` runs all pairs."""

import pytest

from tests.e2e.scenarios.runner import play
from tests.e2e.scenarios.scenario import Scenario, parse

HANDFUL = [
    "lock=Replace restart=FailJob hold=job arrive-on=completion",
    "lock=KeepNewest rivals=two-newer hold=barrier wait-mode=schedule early-release=yes",
    "work=indexed lock=slots shared=yes hold=barrier wait-mode=schedule event=paused",
    "lock=rwmutex behind=gate created=in-turn step=test app=fails",
    "work=tool lock=semaphore keyed=yes several=yes on-term=exits-0 event=lease-lost",
    "behind=wait-for hold=job on-term=lingers event=eviction",
    "acquire-for=default event=holder-cut-off",
    "locked-by=api event=holder-cut-off",
    "locked-by=script lock=slots work=tool event=paused-first",
]


@pytest.mark.core
def test_a_handful_of_scenarios_break_no_rule_but_by_known_faults():
    verdicts = play([Scenario(parse(text)) for text in HANDFUL], lambda _: None)
    if reports := [verdict.report("CI") for verdict in verdicts if verdict.has_failed or verdict.has_missed_event]:
        pytest.fail("\n".join(reports), pytrace=False)
