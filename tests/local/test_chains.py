"""The generated chains in `koncli local run --ui`: the terminal, `explain` and the web UI name the same culprit.

No step depends on time. The first stage waits for a file, and only the stages behind a broken one can time out.
"""

import re
from typing import TYPE_CHECKING
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

import pytest

from konductor_core.client import Konductor
from konductor_core.explain.past.lease_history import read_lease_history
from konductor_core.flows.reading import origins
from konductor_core.values.durations import about
from konductor_core.values.identity import Kind, ObjectRef
from tests.local.running import PATIENCE, pod_spec, wait_until
from tests.support.chains import BY_LINK, EXIT_CODE, ON_CLUSTER, UNRELATED, Chain

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from tests.local.running import Local

pytestmark = [pytest.mark.server, pytest.mark.extended]

NEVER_S = 3_600
BROKEN = {name: chain for name, chain in BY_LINK.items() if chain.broken}
COMPLETE = {name: chain for name, chain in BY_LINK.items() if not chain.broken}


class LocalChain:
    """A chain in a local run, beside an unrelated Job. The stages behind a broken one time out after `timeout_s`."""

    def __init__(self, local: Local, chain: Chain, timeout_s: int) -> None:
        last_patient_link = chain.stages.index(chain.broken) if chain.broken else len(chain.links)
        timeouts = tuple(NEVER_S if number < last_patient_link else timeout_s for number in range(len(chain.links)))
        # The names of a CronJob's Jobs would depend on the clock.
        self.chain = chain = chain._replace(timeouts=timeouts, has_cron_jobs=False, latch_timeout=0, adds_late=False)
        self._folder = local.folder
        jobs = []
        for stage in chain.stages:
            script = chain.script(stage, is_first_try='mkdir "$HOME/tried" 2>/dev/null')
            jobs.append(chain.job(stage, pod_spec(_after("start", script) if stage == chain.stages[0] else script)))
        unrelated = chain.unrelated(pod_spec(_after(UNRELATED, "true")))
        self.run = local.start(*chain.resources(), *jobs, *unrelated, args=("--ui",))
        self.k = Konductor(self.run.wait_for("--redis-url").split()[-4], namespace="default")
        self._address = self.run.wait_for("watch the run at ").split()[-1]
        self._browser = build_opener(ProxyHandler({}), HTTPCookieProcessor())
        self.run.wait_for(f"semaphore/{UNRELATED} created")
        for name, size, _ in chain.waitgroups():
            waitgroup, _, key = name.partition("/")
            self.k.waitgroup(waitgroup, key=key or None).add(count=size)
        assert wait_until(lambda: bool(self.k.semaphore(UNRELATED).status().in_use))

    def let_run(self, what: str) -> None:
        """Let the first stage `start`, or the unrelated Job end."""
        (self._folder / what).touch()

    def until_all_wait(self) -> None:
        """Wait until each pod of the later stages waits."""
        pod_count = sum(map(self.chain.size, self.chain.stages[1:]))
        assert wait_until(lambda: len(self.k.stuck().pods) == pod_count), self.k.stuck()

    def until_failed(self, stage: str) -> None:
        """Wait until the last try of a stage's Job has failed."""
        tries = 2 if stage == self.chain.indexed else self.chain.tries
        if stage != self.chain.broken and "activeDeadlineSeconds" in self.chain.job(stage, {})["spec"]:
            tries = 1  # the deadline ends the Job with its first pod
        prefix = self.chain.culprit() if stage == self.chain.broken else self.chain.job_name(stage)

        def failure_count() -> int:
            pods = self.k.driver.run(origins.read(self.k.namespace))
            return sum(pod.startswith(prefix) and origin.result.is_bad for pod, origin in pods.items())

        assert wait_until(lambda: failure_count() == tries), stage

    def page(self) -> str:
        """Return the web UI's page of the pipeline."""
        with self._browser.open(self._address, timeout=PATIENCE) as answer:
            return str(answer.read().decode())

    def culprit_complaints(self) -> list[str]:
        """Return what `explain` and the web UI get wrong about the broken stage."""
        causes = [cause.to_dict() for cause in self.k.stuck().causes]
        page = self.page()
        shown = re.findall(r'(?s)<article class="cause.*?<strong>(.*?)</strong>', page)
        page_complaints = self.chain.graph_complaints(page) + self.chain.path_complaints(page)
        differences = [] if shown == [cause["text"] for cause in causes] else [f"the web UI shows {shown}"]
        return [*self.chain.culprit_complaints(causes), *page_complaints, *differences]


def _after(file: str, script: str) -> str:
    return f'until [ -e "$HOME/{file}" ]; do sleep 0.05; done; {script}'


def settled(complaints: Callable[[], list[str]]) -> list[str]:
    """Return the complaints that remain once the web UI, which follows Redis in a thread, has caught up."""
    return [] if wait_until(lambda: not complaints()) else complaints()


@pytest.fixture
def start(local: Local) -> Iterator[Callable[..., LocalChain]]:
    started = []

    def start_chain(chain: Chain, timeout_s: int = NEVER_S) -> LocalChain:
        started.append(LocalChain(local, chain, timeout_s))
        return started[-1]

    yield start_chain
    for played in started:
        played.k.close()


@pytest.mark.parametrize("chain", BROKEN.values(), ids=BROKEN)
def test_the_broken_index_is_the_cause_while_the_later_stages_wait(start, chain):
    played = start(chain)
    played.until_all_wait()
    played.let_run("start")
    culprit = played.chain.culprit()
    assert re.search(
        rf"FAILED job/{chain.broken}-\w+: .*pod {culprit}-\w+, .* {EXIT_CODE};", played.run.wait_for("FAILED")
    )
    assert settled(played.culprit_complaints) == []


@pytest.mark.parametrize("chain", ON_CLUSTER.values(), ids=ON_CLUSTER)
def test_the_broken_stage_is_the_cause_after_the_later_stages_have_timed_out(start, chain):
    played = start(chain, timeout_s=1)
    for stage in chain.stages[chain.stages.index(chain.broken) + 1 :]:
        played.until_failed(stage)
    played.let_run("start")
    played.until_failed(chain.broken)
    assert settled(played.culprit_complaints) == []


@pytest.mark.parametrize("chain", COMPLETE.values(), ids=COMPLETE)
def test_the_critical_path_ends_at_the_last_job_before_and_after_the_end_of_an_unrelated_one(start, chain):
    played = start(chain)
    played.until_all_wait()
    played.let_run("start")
    assert settled(lambda: played.chain.path_complaints(played.page())) == []

    played.let_run(UNRELATED)
    played.run.wait_for("complete: ")
    # The timeline has the lease that `koncli history` lists, although it is not on the path.
    (lease,) = played.k.driver.run(read_lease_history(ObjectRef(Kind.SEMAPHORE, "default", UNRELATED), None)).leases
    held = f"held semaphore/{UNRELATED} for {about(lease.ended_ms - lease.granted_ms)}"
    assert wait_until(lambda: held in played.page()), held
    assert played.chain.path_complaints(played.page()) == []
