"""Results can be pickled, so that a process pool or a task queue can pass them to another process of this release."""

import pickle
from concurrent.futures import ThreadPoolExecutor

import pytest

from konductor_core import Kind
from tests.support.servers import until


def unpickled(result):
    return pickle.loads(pickle.dumps(result))


DEFINITIONS = {
    Kind.BARRIER: {"expected": 2},
    Kind.GATE: {"conditions": ["job/migrate"]},
    Kind.SEMAPHORE: {"permits": 2},
}


@pytest.mark.parametrize("kind", Kind)
def test_the_results_of_define_and_status_survive_a_pickle(k, kind):
    handle = getattr(k, kind.key)("nightly")
    results = handle.define(**DEFINITIONS.get(kind, {})), handle.status()
    assert unpickled(results) == results


def test_the_results_about_a_failed_barrier_survive_a_pickle(k):
    barrier = k.barrier("extracted")
    barrier.define(expected=2)
    results = barrier.arrive("first"), barrier.fail("no input"), barrier.status(), k.explain("barrier/extracted")
    assert unpickled(results) == results


def test_the_explanations_of_a_wait_survive_a_pickle(k):
    mutex = k.mutex("schema")
    mutex.define()
    with ThreadPoolExecutor() as threads, mutex.lock(holder="first"):
        threads.submit(k.mutex("schema").lock, holder="second", timeout="1m", renew=False)
        until(lambda: mutex.status().waiters, "the second holder waits")
        results = k.explain("second"), k.stuck(), mutex.status()

    copies = unpickled(results)
    assert copies == results
    assert [copy.to_dict() for copy in copies] == [result.to_dict() for result in results]
    explanation, overview, _ = copies
    assert explanation.causes
    assert overview.stuck
