"""The order in which a rerun creates its Jobs."""

import random

import pytest

from koncli.rerun.order import creation_order
from tests.cli.rerun.given import gate, job_of, spec_of
from tests.cli.rerun.namespaces import Namespace
from tests.support.calls import calls_of


def order_of(jobs):
    return creation_order(Namespace(*jobs, gate("g", "Barrier", "b")).graph, jobs)


def names_in_order(**annotations_by_job):
    jobs = [
        job_of(name, spec_of(**annotations), labels={"app": name}) for name, annotations in annotations_by_job.items()
    ]
    return [jobs[position].name for position in order_of(jobs)]


@pytest.mark.parametrize(
    "waiter, first",
    [
        ({"wait_for": "job/first"}, {}),
        ({"wait_for": "job[app=first]"}, {}),
        ({"wait_barrier": "b"}, {"arrive_barrier": "b"}),
        ({"wait_gate": "g"}, {"arrive_barrier": "b"}),
        ({"wait_waitgroup": "w"}, {"script": "koncli waitgroup add w"}),
    ],
    ids=["name", "selector", "barrier", "gate", "addition"],
)
def test_a_waiter_follows_what_it_waits_for_and_the_rest_keeps_its_order(waiter, first):
    assert names_in_order(waiter=waiter, other={}, first=first) == ["other", "first", "waiter"]


def test_jobs_that_meet_at_a_barrier_still_follow_their_wait_for():
    meets = {"arrive_barrier": "b", "wait_barrier": "b", "arrive_on": "start"}
    assert names_in_order(late=meets | {"wait_for": "job/early"}, early=meets) == ["early", "late"]


def test_jobs_that_await_each_other_keep_their_order():
    order = names_in_order(b={"wait_for": "job/a"}, a={"wait_for": "job/b"}, free={})
    assert order == ["free", "b", "a"]


@pytest.mark.parametrize("link", ["wait_for", "selector", "barrier"])
def test_a_chain_takes_work_in_proportion_to_its_length(link):
    def calls(length):
        def links(number):
            if link == "barrier":
                return {"wait_barrier": f"b{number}", "arrive_barrier": f"b{number + 1}"}
            target = f"job[app=shop,step=s{number - 1}]" if link == "selector" else f"job/j{number - 1}"
            return {"wait_for": target} if number else {}

        numbers = random.Random(1).sample(range(length), length)
        jobs = [
            job_of(f"j{number}", spec_of(**links(number)), labels={"app": "shop", "step": f"s{number}"})
            for number in numbers
        ]
        assert [numbers[position] for position in order_of(jobs)] == list(range(length))
        return calls_of(lambda: order_of(jobs))

    assert calls(200) < 11 * calls(20)
