"""Each place in the controller that calls the API or Redis meets the faults, in one of the stories that reach it.

Most calls are the frequent reads and patches of a few places. A sample of calls would miss the rare steps, such as the
deletion of a pod or a restore, in which a fault does the harm.
"""

import itertools
import random
from collections import defaultdict

import pytest

from tests.controller.wiring.fault_sweep.playing import VARIANTS, disturb, name_of, play
from tests.controller.wiring.fault_sweep.replicas import Fault

SEED = 1

pytestmark = [pytest.mark.extended, pytest.mark.weekly, pytest.mark.usefixtures("_no_pod"), pytest.mark.timeout(600)]


def trials_at(site, calls_by_variant, usual):
    """Return the stories, faults and calls for a site. No takeover is among them: its standby changes the calls."""
    chance = random.Random(f"{SEED} {site.partition(':')[0]}")
    variants = chance.sample(list(calls_by_variant), len(calls_by_variant))
    if calls_by_variant[variants[0]][0].is_read:
        faults = [chance.choice([Fault.FAILURE, Fault.OUTAGE])]
    else:
        faults = [Fault.FAILURE, Fault.OUTAGE, Fault.LOST_REPLY, chance.choice([Fault.RE_ELECTION, Fault.RESTART])]
    # Each fault gets another story, as far as the stories go.
    trials = [
        (variant, fault, chance.choice(calls_by_variant[variant]))
        for variant, fault in zip(itertools.cycle(variants), faults)
    ]
    # Later calls often make up for a dropped step. So a write also fails at its last call in the quietest story.
    quietest = min(variants, key=lambda variant: len(usual[variant].calls))
    last_call = calls_by_variant[quietest][-1]
    return trials if last_call.is_read else [*trials, (quietest, Fault.FAILURE, last_call)]


@pytest.mark.parametrize("sites", ["reads", "writes to the API", "writes to Redis"])
def test_all_pods_end_as_they_do_without_the_fault(sites, caplog):
    def is_chosen(call):
        is_to_api = " " in call.site.partition(" < ")[0]  # such as `patch Pod`
        return sites == ("reads" if call.is_read else "writes to the API" if is_to_api else "writes to Redis")

    usual = {(story, is_keyed): play(story, caplog, Fault.FAILURE, is_keyed=is_keyed) for story, is_keyed in VARIANTS}
    assert [problem for played in usual.values() for problem in played.problems] == []
    calls_by_site = defaultdict(lambda: defaultdict(list))
    for variant, played in usual.items():
        for call in filter(is_chosen, played.calls):
            calls_by_site[call.site][variant].append(call)
    assert calls_by_site

    failures = []
    for site, calls_by_variant in calls_by_site.items():
        for variant, fault, call in trials_at(site, calls_by_variant, usual):
            story, is_keyed = variant
            outcome = disturb(story, caplog, usual[variant], fault, call, is_keyed=is_keyed)
            failures += [f"{name_of(story, is_keyed)}: {failure}" for failure in outcome]
    assert not failures, "\n".join(failures)
