"""The judge of `make scenarios` finds each broken rule in a timeline, and allows what the guarantees allow."""

import pytest

from tests.e2e.scenarios import timeline
from tests.e2e.scenarios.safety import judge
from tests.e2e.scenarios.scenario import Scenario, parse


class Story:
    """Reads `start deploy.1 a; end deploy.1 0`. The number tells pods apart, and all steps exist at the beginning."""

    def __init__(self, scenario, text):
        self.scenario, self.jobs, self.apps = scenario, {}, {}
        self.steps = {"deploy": scenario.deploy, "test": scenario.test} | {step.run: step for step in scenario.newer}
        self.facts = [self.create(name) for name in self.steps]
        self.facts += [getattr(self, verb)(*words) for verb, *words in map(str.split, text.split(";"))]

    def create(self, name, by_repair=""):
        self.jobs[name] = timeline.Submission(self.steps[name], name, bool(by_repair), is_copy=by_repair == "rerun")
        return self.jobs[name]

    def admit(self, name):
        return timeline.Admitted(self.jobs[name])

    def start(self, pod, slots=""):
        name, _, number = pod.partition(".")
        index = number[:1] if self.scenario["work"] == "indexed" else "-"
        self.apps[pod] = timeline.Attempt(self.jobs[name], pod, index, tuple(slots), token=name)
        return self.apps[pod]

    def end(self, pod, code=0):
        return timeline.Ended(self.apps[pod], int(code))

    def ready(self, pod):
        return timeline.Ready(self.apps[pod])

    def held_by(self, *holders):
        return timeline.Rest(holders=list(holders))

    def term(self, pod):
        return timeline.Signalled(self.apps[pod])

    def evict(self):
        return timeline.Interference("evicts")

    def revoke(self, pod):
        return timeline.Revoked({pod})

    def supersede(self, name):
        return timeline.Superseded(self.jobs[name])

    def suspend(self, name):
        return timeline.Suspended(self.jobs[name])

    def timeout(self, name):
        return timeline.StartTimedOut(self.jobs[name])

    def change(self):
        return timeline.SpecChanged(self.scenario.traits.changed_spec)

    def pause(self, *holders):
        return timeline.Rest(is_paused=True, tokens=set(holders))

    def pause_slot(self, slot, *holders):
        return timeline.Rest(paused_slots={slot}, tokens=set(holders))

    def resume(self):
        return timeline.Resumed()

    def reset(self):
        return timeline.Reset()

    def rest(self, *words):
        deploy = self.jobs["deploy"]
        return timeline.Rest(
            opened={word for word in words if "/" in word},
            queued=[self.jobs[word] for word in words if word in self.jobs],
            requesting={self.jobs[word] for word in words if word in self.jobs},
            is_paused="paused" in words,
            counted={deploy: words.count("counted")},
            granted={deploy: words.count("granted")},
            over={deploy} if "over" in words else set(),
        )


DEPLOY, TEST, RIVAL = "start deploy; end deploy", "start test; end test", "start v3; end v3"
FAILURE, STOP = "start deploy; end deploy 1", "evict; term deploy; end deploy 0"
OPEN = "barrier/deployed/v2"
UNTIL_READY = "sidecar=not-in-run early-release=ready"


@pytest.mark.parametrize(
    "values, text, check",
    [
        # rule 1
        ("", f"{DEPLOY}; {RIVAL}; {TEST}; rest {OPEN}", ""),
        ("", "start deploy; start v3", "limit-exceeded"),
        ("", "start deploy; evict; term deploy; start deploy.2", "limit-exceeded"),
        ("", "start deploy; revoke deploy; start v3", ""),
        ("hold=barrier", "start deploy; start v3", "limit-exceeded"),
        ("locked-by=api", "start deploy; start v3", "limit-exceeded"),
        ("locked-by=script", "start v3; start deploy", "limit-exceeded"),
        ("lock=semaphore", "start deploy; start deploy.2", ""),
        ("lock=semaphore", "start deploy; start v3", "limit-exceeded"),
        ("lock=semaphore", "start deploy; change; start v3", ""),
        ("lock=rwmutex", "start v3; start deploy", "limit-exceeded"),
        ("lock=rwmutex rivals=two-newer", "start v3; start v4", ""),
        ("lock=rwmutex rivals=two-newer several=yes", "start v3; start v4", "limit-exceeded"),
        ("lock=slots rivals=two-newer", "start deploy a; start v4 b", ""),
        ("lock=slots rivals=two-newer", "start deploy a; start v4 a", "slot-shared"),
        ("lock=slots", "start deploy", "slot-missing"),
        ("lock=slots", "start deploy z", "slot-missing"),
        ("lock=slots", "start v3 aa", "slot-missing"),
        ("hold=job", "start deploy; start deploy.2", "two-attempts"),
        ("hold=job sidecar=not-in-rivals", "start v3; start v3.2", "limit-exceeded"),
        ("hold=barrier sidecar=not-in-rivals", "start v3; start v3.2", "limit-exceeded"),
        ("hold=job work=parallel", "start deploy.1; start deploy.2", ""),
        ("hold=job work=parallel", "start deploy.1; start deploy.2; start deploy.3", "two-attempts"),
        ("hold=job work=indexed", "start deploy.0; start deploy.1", ""),
        ("hold=job work=indexed", "start deploy.0; start deploy.0b", "two-attempts"),
        (
            "hold=barrier",
            f"{DEPLOY}; {TEST}; rest barrier/tested/v2; start deploy; start test",
            "limit-exceeded-after-hold",
        ),
        ("", "pause; start deploy", "granted-in-pause"),
        ("", "pause; rest; start deploy", "granted-in-pause"),
        ("", "pause; pause deploy; start deploy", "granted-in-pause"),
        ("", "pause; resume; start deploy", ""),
        ("", "pause deploy; start deploy", ""),
        ("", "start deploy; pause deploy; end deploy; start v3", "granted-in-pause"),
        ("lock=slots", "pause_slot a; start deploy b", ""),
        ("lock=slots", "pause_slot a deploy; start deploy a", ""),
        ("lock=slots", "pause_slot b; start v3 ab", "granted-in-pause"),
        (UNTIL_READY, "start deploy; ready deploy; start v3", ""),
        (UNTIL_READY, "start deploy; start v3; ready deploy", "limit-exceeded"),
        (UNTIL_READY, "start deploy; ready deploy; start deploy.2; start v3", "limit-exceeded"),
        # rule 2
        (UNTIL_READY, f"start deploy; ready deploy; rest granted {OPEN}", "early-barrier"),
        ("", f"{FAILURE}; start test; rest over", "early-barrier"),
        ("", f"start deploy; rest granted {OPEN}", "early-barrier"),
        ("", "rest barrier/patched/v3", "early-barrier"),
        ("behind=gate", "rest gate/deployed", "early-gate"),
        ("behind=wait-for", f"{DEPLOY}; start test; rest counted", ""),
        ("behind=wait-for", f"{FAILURE}; start test; rest over", "early-job"),
        ("behind=wait-for", f"{FAILURE}; rest over; create deploy again; {DEPLOY}; start test; rest counted", ""),
        ("behind=wait-for work=parallel", f"{DEPLOY}; start test; rest counted", "early-job"),
        ("behind=wait-for", f"{DEPLOY}; rest counted; create deploy; create test; start test; rest", "early-job"),
        ("behind=wait-for", f"{DEPLOY}; rest counted; create deploy rerun; create test; start test; rest", "early-job"),
        (
            "behind=wait-for on-lost=signal",
            f"start deploy; revoke deploy; {STOP}; start test; rest counted",
            "stopped-opens-job",
        ),
        ("work=parallel", f"{DEPLOY}; rest counted {OPEN}", "early-barrier"),
        ("work=parallel", f"{DEPLOY}; create deploy; start deploy.2; end deploy.2; rest {OPEN}", "early-barrier"),
        ("", f"start deploy; {STOP}; rest {OPEN}", "early-barrier"),
        ("", f"start deploy; {STOP}; rest counted {OPEN}", ""),
        ("on-lost=signal", f"start deploy; revoke deploy; {STOP}; rest counted {OPEN}", "stopped-opens-barrier"),
        (
            "lock=Replace",
            f"start deploy; {STOP}; supersede deploy; rest counted gate/deployed",
            "superseded-opens-gate",
        ),
        ("", f"start deploy; revoke deploy; {STOP}; rest counted {OPEN}", "stopped-opens-barrier"),
        ("locked-by=script", f"start deploy; revoke deploy; {STOP}; rest counted {OPEN}", ""),
        ("arrive-on=completion", f"{FAILURE}; rest {OPEN}", "early-barrier"),
        ("arrive-on=completion", f"{FAILURE}; rest over {OPEN}", ""),
        ("arrive-on=completion lock=Replace", f"supersede deploy; rest over {OPEN}", "superseded-opens-barrier"),
        ("arrive-on=start", f"rest {OPEN}", "early-barrier"),
        ("arrive-on=start", f"rest granted {OPEN}", ""),
        ("", f"{DEPLOY}; rest {OPEN}; reset; rest {OPEN}", "early-barrier"),
        # rule 3
        ("hold=barrier behind=nothing", f"{DEPLOY}; {RIVAL}; create test again; start test", "repair-splits-hold"),
        ("hold=barrier behind=nothing", f"{DEPLOY}; {RIVAL}; create deploy again; create test again; start test", ""),
        (
            "hold=barrier",
            f"{DEPLOY}; {RIVAL}; create deploy again; create test again; start test",
            "repair-splits-hold",
        ),
        ("hold=barrier", f"{DEPLOY}; {RIVAL}; start test", "hold-split"),
        ("hold=barrier", f"{DEPLOY}; {RIVAL}; create test rerun; start test", "repair-splits-hold"),
        ("hold=barrier", f"{DEPLOY}; {RIVAL}; create deploy rerun; {DEPLOY}; start test", ""),
        ("hold=barrier lock=semaphore rivals=two-newer", f"{DEPLOY}; start v4; start test", ""),
        ("hold=job", f"{DEPLOY}; {RIVAL}; start test", ""),
        ("hold=job", f"{FAILURE}; {RIVAL}; start deploy.2", "hold-split"),
        ("hold=job", f"start deploy; suspend deploy; {STOP}; {RIVAL}; start deploy.2", ""),
        ("lock=Skip", "supersede v3; start v3", "superseded-runs"),
        ("lock=Skip", "start deploy; rest v3; end deploy; start v3", "not-skipped"),
        ("lock=Skip work=parallel", "start deploy; rest deploy; end deploy; start deploy.2", ""),
        ("lock=Replace hold=barrier", "supersede deploy; start test", "superseded-runs"),
        ("lock=Replace hold=barrier", "supersede deploy; reset; create deploy; start deploy", ""),
        ("lock=Replace hold=barrier", "supersede deploy; reset; create deploy; supersede deploy", "newest-dropped"),
        ("lock=KeepNewest", "supersede v3", "newest-dropped"),
        ("lock=KeepNewest work=tool", f"{RIVAL}; admit deploy; start deploy", ""),
        ("lock=KeepNewest work=tool", "admit deploy; supersede v3", ""),
        ("lock=KeepNewest work=tool", "admit deploy; supersede deploy", "newest-dropped"),
        ("lock=KeepNewest work=tool hold=barrier", "admit test; supersede v3", "newest-dropped"),
        ("lock=KeepNewest", f"{RIVAL}; start deploy", "older-runs-last"),
        ("lock=KeepNewest", f"{RIVAL}; create deploy; start deploy", ""),
        ("lock=KeepNewest", f"{FAILURE}; {RIVAL}; create deploy again; start deploy.2", ""),
        ("lock=KeepNewest", f"{FAILURE}; {RIVAL}; create deploy again; supersede deploy", "newest-dropped"),
        ("lock=KeepNewest", f"{FAILURE}; {RIVAL}; create deploy rerun; supersede deploy", ""),
        ("lock=KeepNewest", f"{FAILURE}; {RIVAL}; create deploy rerun; start deploy.2", "older-runs-last"),
        ("lock=KeepNewest", f"{RIVAL}; create deploy rerun; create deploy rerun; start deploy", "older-runs-last"),
        ("lock=KeepNewest", f"{FAILURE}; create deploy rerun; supersede v3", "newest-dropped"),
        ("lock=Replace hold=barrier", f"{FAILURE}; {RIVAL}; create deploy rerun; start deploy.2", "older-runs-last"),
        ("lock=KeepNewest work=tool", f"{FAILURE}; {RIVAL}; create deploy; start deploy.2", "older-runs-last"),
        (
            "lock=KeepNewest work=tool",
            f"rest deploy; {RIVAL}; create deploy; admit deploy; {DEPLOY}",
            "older-runs-last",
        ),
        ("lock=KeepNewest work=tool", f"{RIVAL}; create deploy; start deploy", ""),  # its first try has never asked
        ("lock=KeepNewest work=tool", f"{FAILURE}; {RIVAL}; reset; create deploy; start deploy.2", ""),
        ("lock=KeepNewest work=tool", "start v3; end v3 1; create v3; supersede v3", "newest-dropped"),
        ("lock=Replace", f"{FAILURE}; create deploy rerun; start deploy.2; rest v3; end deploy.2", "older-goes-on"),
        ("lock=Replace", "start deploy; rest paused v3; end deploy", ""),
        ("lock=Replace", "start deploy; rest paused v3; resume; rest v3; end deploy", "older-goes-on"),
        ("lock=Skip", "supersede deploy; supersede test; supersede v3", "newest-dropped"),
        ("lock=Replace", "start deploy; rest v3; end deploy", "older-goes-on"),
        ("lock=Replace", "start deploy; term deploy; rest v3; end deploy 143", ""),
        ("lock=KeepNewest", "start deploy; rest v3; end deploy", ""),
        ("lock=KeepNewest rivals=two-newer", "rest v3 v4; start v3", "older-goes-on"),
        (f"{UNTIL_READY} lock=Replace", "start deploy; ready deploy; rest v3; end deploy", ""),
        # rules 4 and 6
        (UNTIL_READY, "start deploy; held_by deploy; ready deploy; held_by v3", ""),
        (UNTIL_READY, "start deploy; ready deploy; held_by deploy", "held-after-ready"),
        (f"{UNTIL_READY} shared=yes", "start deploy; ready deploy; held_by @team/deploy", "held-after-ready"),
        (UNTIL_READY, "start deploy; ready deploy; term deploy", "needless-stop"),
        ("", "start deploy; term deploy", "needless-stop"),
        ("lock=KeepNewest", "start deploy; supersede deploy; term deploy", "needless-stop"),
        ("hold=job", "timeout deploy; timeout deploy", "no-way-given"),
        ("work=indexed hold=job", "timeout deploy; timeout deploy; timeout deploy", "no-way-given"),
        ("room=full-node", "timeout deploy; timeout deploy", "no-way-given"),
        ("room=full-node", "timeout deploy; timeout v3; timeout deploy", ""),
        ("", "timeout deploy; timeout v3; timeout deploy", "no-way-given"),
        ("work=indexed", "timeout deploy; timeout deploy; timeout deploy", ""),
        ("hold=job", f"timeout deploy; {RIVAL}; timeout deploy", ""),
        ("hold=barrier", f"{DEPLOY}; timeout test; timeout test", ""),
    ],
)
def test_a_timeline_breaks_this_check_and_no_other(values, text, check):
    scenario = Scenario(parse(values))
    assert {finding.check for finding in judge(scenario, Story(scenario, text).facts)} == {check} - {""}
