"""Whichever call of the controller to the API or to Redis meets a fault, all pods end as they do without it.

Each story is played once to list its calls, and then again for each call. `make test-sweep` takes all calls, and
`make test` a seeded sample of call sites. `test_call_sites.py` has a call of every site.
"""

import itertools
import os
import random
import re

import pytest

from tests.controller.wiring.fault_sweep import stories
from tests.controller.wiring.fault_sweep.playing import VARIANTS, name_of, sweep
from tests.controller.wiring.fault_sweep.replicas import Fault

IS_COMPLETE = os.environ.get("KONDUCTOR_SWEEP") == "all"
SEED = 1
SAMPLE_SIZE = 2

pytestmark = [pytest.mark.usefixtures("_no_pod"), *([pytest.mark.timeout(3600)] if IS_COMPLETE else [])]


def cases():
    """Return each story, with and without keys, with all faults; for the sample, with the faults in turn."""
    pairs = itertools.product(VARIANTS, Fault) if IS_COMPLETE else zip(VARIANTS, itertools.cycle(Fault))
    return [
        pytest.param(story, is_keyed, fault, id=f"{name_of(story, is_keyed)}-{fault.name}")
        for (story, is_keyed), fault in pairs
    ]


@pytest.mark.parametrize("story, is_keyed, fault", cases())
def test_all_pods_end_as_they_do_without_the_fault(story, is_keyed, fault, caplog):
    def choose(calls):
        if IS_COMPLETE:
            return calls
        chance = random.Random(SEED)
        sites = chance.sample(sorted({call.site for call in calls}), SAMPLE_SIZE)
        return [chance.choice([call for call in calls if call.site == site]) for site in sites]

    sweep(story, caplog, fault, choose, is_keyed=is_keyed)


@pytest.mark.parametrize(
    "story, fault, site",
    [
        (stories.long_queue, Fault.OUTAGE, r"create Event .*parked_requests"),
        (stories.pods_that_cannot_start, Fault.FAILURE, r"permit_cancel < parked_requests\S*_start_timeouts"),
        (stories.data_loss, Fault.LOST_REPLY, r"(\w+_import|SET|SADD) < restore"),
        (stories.passed_waits, Fault.RESTART, r"permit_bind"),
    ],
)
def test_a_step_of_several_calls_is_finished_whichever_of_them_meets_the_fault(story, fault, site, caplog):
    sweep(story, caplog, fault, lambda calls: [call for call in calls if re.match(site, call.site)], is_keyed=False)
