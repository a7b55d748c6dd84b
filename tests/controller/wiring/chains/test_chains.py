"""Whichever way the stages of a pipeline are linked, the tools name the Job that has failed, and no other.

`KONDUCTOR_CHAINS=500` plays more chains than `make test` does.
"""

import pytest

from tests.controller.wiring.chains.night import SEEDS, Night
from tests.support.chains import BY_LINK, ON_CLUSTER, Chain, Link

CHAINS = {f"seed {seed}": Chain.random(seed) for seed in SEEDS} | ON_CLUSTER | BY_LINK

pytestmark = pytest.mark.skipping_loop


@pytest.mark.parametrize("chain", CHAINS.values(), ids=CHAINS)
async def test_the_tools_name_the_broken_stage_and_nothing_else(world, monkeypatch, chain):
    night = Night(world, monkeypatch)
    await night.install(chain)
    night.start(chain)
    await night.judge(chain)


def test_the_chains_have_each_link_behind_a_failure_with_and_without_runs_and_cron_jobs():
    cases = set()
    for chain in map(Chain.random, SEEDS):
        behind_failure = chain.links[chain.stages.index(chain.broken) :] if chain.broken else ()
        cases |= {(link, "run", chain.has_run) for link in behind_failure}
        cases |= {(link, "cron", chain.has_cron_jobs) for link in behind_failure}
    assert len(cases) == 4 * len(Link)
