"""Random histories of Jobs, releases and controllers: no pod starts early, none is stuck, and no record is left.

`make test-histories` plays thousands of other histories; Hypothesis prints the shortest that fails.
"""

import asyncio
import os

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from tests.controller.wiring.replica import _without_sockets
from tests.controller.wiring.waiting.histories.history import CALM, History
from tests.support.clocks import SkippingLoop

__all__ = ["_without_sockets"]

MORE = int(os.environ.get("KONDUCTOR_HISTORIES", "0"))
CONDITIONS = ["job/a", "job/a, job/b", "job/a=Finished", "job[stage=x]", "job[stage=x]:2", "job[stage=x]=Finished:2"]
RUNS = ["the app's"] * 5 + ["v1", "v2", ""]
ENDS = ["Complete"] * 4 + ["Failed", "Stopped"]
WATCHES = ["Job", "WaitRecord", "Pod", "workload"]


def step(*choices):
    return st.tuples(*map(st.sampled_from, choices))


STEPS = st.one_of(
    step(["run_job"], "aab", RUNS, ENDS),
    step(["run_hook"], "aab", RUNS, ENDS),
    step(["start_job"], "aab", RUNS),
    step(["end_job"], "aab", ENDS),
    step(["delete_job"], "aab"),
    step(["add_pod"]),
    step(["make_revision", "delete_pods", "restart_app", "reinstall"]),
    step(["release"], ["v1", "v2"], [1, 2]),
    step(["set_database"], [True, False]),
    st.sampled_from(
        [("restart", "leader", "standby"), ("stop", "leader", "standby"), ("restart", "leader"), ("restart", "standby")]
    ),
    st.sampled_from([("lag", role, kind, lag) for role, lag in (("leader", 3), ("standby", 90)) for kind in WATCHES]),
)
PAUSES = st.sampled_from([CALM, CALM, CALM, 0, 0.05, 2, 2 * CALM])
STORY = [
    ("run_job", "a", "the app's", "Complete"),
    ("delete_job", "a"),
    ("run_job", "b", "the app's", "Complete"),
    ("delete_job", "b"),
    ("add_pod",),
    ("set_database", True),
    ("add_pod",),
]
"""Random steps alone seldom meet all conditions, so they are put between these."""


def story_with_repeat(run):
    """Return a story in which an unfinished repeat voids the success of `a`, until that Job succeeds again."""
    return [
        ("add_pod",),
        ("run_job", "b", "the app's", "Complete"),
        ("run_job", "a", "the app's", "Complete"),
        ("start_job", "a", run),
        ("delete_job", "a"),
        ("set_database", True),
        ("run_job", "a", "the app's", "Complete"),
    ]


STORIES = st.sampled_from([STORY] * 4 + [story_with_repeat("the app's"), story_with_repeat("")])
"""For long runs. A repeat takes time, so the usual run has it only in two fixed examples."""


@st.composite
def histories(draw):
    steps = [(("add_pod",), CALM)] * draw(st.booleans())
    for usual in draw(STORIES) if MORE else STORY:
        steps += draw(st.lists(st.tuples(STEPS, PAUSES), max_size=5))
        steps.append((usual, draw(PAUSES)))
    return [*steps, (("restart", "leader"), CALM)]


def undisturbed(story):
    """Return the steps of a story alone. After a pause, the deletion of a void outcome would hide a wrong rule."""
    return [(usual, 0 if usual[0] == "delete_job" else CALM) for usual in story]


async def play(world, steps, **app):
    history = History(world, **app)
    history.reinstall()
    history.restart("leader", "standby")
    for (name, *arguments), pause in steps:
        getattr(history, name)(*arguments)
        await history.wait(pause)
        assert history.faults == []
    history.uninstall()
    history.restart("leader", "standby")
    await history.wait(CALM)
    assert [key.name for key in history.etcd.objects if key.kind == "WaitRecord"] == []


@pytest.mark.timeout(0 if MORE else None)
@settings(max_examples=MORE or 60, derandomize=not MORE, database=None, suppress_health_check=list(HealthCheck))
@given(
    kind=st.sampled_from(["Deployment", "DaemonSet"]),
    wait_for=st.sampled_from(CONDITIONS),
    has_run=st.sampled_from([True, True, False]),
    steps=histories(),
)
@example(kind="Deployment", wait_for="job/a", has_run=True, steps=undisturbed(story_with_repeat("the app's")))
@example(kind="Deployment", wait_for="job[stage=x]:2", has_run=True, steps=undisturbed(story_with_repeat("")))
def test_a_pod_starts_only_when_it_may_and_always_when_it_must(world, caplog, *, kind, wait_for, has_run, steps):
    caplog.clear()
    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        runner.run(play(world, steps, kind=kind, wait_for=wait_for, has_run=has_run))


SUCCESS = ("run_job", "a", "the app's", "Complete")
REPEAT = [(("start_job", "a", "the app's"), CALM), (("delete_job", "a"), 0)]
BLIND = [(("lag", "standby", kind, 90), 0) for kind in ("Job", "WaitRecord")]
RARE = {
    "the standby has yet to see the repeat": [(SUCCESS, CALM), (("delete_job", "a"), CALM), *BLIND, *REPEAT],
    "the standby sees the success after the repeat": [
        (("start_job", "a", "the app's"), CALM),
        *BLIND,
        (SUCCESS, CALM),
        *REPEAT,
        (("add_pod",), 20),
    ],
    "the watch still shows the Job of the last installation": [
        (SUCCESS, CALM),
        *BLIND,
        (("delete_job", "a"), 0),
        (("reinstall",), 0),
    ],
    "the reinstall is in the second of the Job's end": [
        (("add_pod",), CALM),
        (SUCCESS, 0.05),
        (("delete_job", "a"), 0),
        (("reinstall",), 0),
    ],
}


@pytest.mark.skipping_loop
@pytest.mark.parametrize("wait_for", ["job/a", "job[stage=x]"])
@pytest.mark.parametrize("case", RARE)
async def test_no_pod_starts_early_in_histories_that_chance_seldom_finds(world, wait_for, case):
    steps = [*RARE[case], (("add_pod",), 0), (("set_database", True), 4 * CALM)]
    await play(world, steps, kind="Deployment", wait_for=wait_for, has_run=True)
