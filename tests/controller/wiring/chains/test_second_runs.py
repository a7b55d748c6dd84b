"""Generated chains that are started over halfway: no stage of the second run starts on the work of the first."""

import random

import pytest

from tests.controller.wiring.chains.night import SEEDS, WORK_SECONDS, Night
from tests.support.chains import Chain

CHAINS = {seed: Chain.random(seed)._replace(broken="", calls_koncli=True) for seed in SEEDS}
COUNTING_SEEDS = [seed for seed, chain in CHAINS.items() if any(link.is_counted for link in chain.links)]
STOP_SECONDS = (1.9, WORK_SECONDS / 2)
"""An old pod finishes between the reset and the creation of the new Jobs, or before their first program ends."""

pytestmark = pytest.mark.skipping_loop


@pytest.mark.parametrize("seed", COUNTING_SEEDS[: len(SEEDS) // 3])
async def test_no_stage_of_a_second_run_starts_early(world, monkeypatch, seed):
    chain, choose = CHAINS[seed], random.Random(f"second run {seed}")
    slow = choose.choice([stage for stage, link in zip(chain.stages, chain.links, strict=False) if link.is_counted])
    night = Night(world, monkeypatch)
    kubernetes = night.kubernetes

    # The first run gets as far as the slow stage.
    await night.install(chain)
    night.start(chain, slow=slow)
    await night.until(lambda: kubernetes.working[chain.job_name(slow)], WORK_SECONDS)

    # The user starts over.
    await night.clear(chain, choose.choice(STOP_SECONDS))
    night.start(chain)

    await night.until(lambda: len(kubernetes.outcomes) == len(chain.stages), 0)
    assert (chain.early_starts(kubernetes.starts), set(kubernetes.outcomes.values())) == ([], {"Complete"}), chain
