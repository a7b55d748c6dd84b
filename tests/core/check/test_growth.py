"""Four times the manifests take four times the work, whatever their shape."""

import sys

import pytest

from konductor_core.check.check import check
from konductor_core.check.documents import Document
from konductor_core.check.reader import read_pipeline
from tests.core.check.documents import cron_job, job, report_of, said, server, service
from tests.support.calls import calls_of

DAY = "$(scheduled:%Y-%m-%d)"


def thing(kind, name, **spec):
    return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def labelled(body, **labels):
    return body | {"metadata": body["metadata"] | {"labels": labels}}


def services(count):
    for n in range(count):
        yield from (
            server(f"a{n}", wait_for=f"service/a{n // 2 - 1}:1") if n > 1 else server(f"a{n}"),
            service(f"a{n}"),
        )


def stages(count):
    for n in range(count):
        yield labelled(job(f"e{n}", own={"helm.sh/hook": "pre-install,pre-upgrade"}), stage="e")
        yield server(f"l{n}", wait_for=f"job[stage=e]:{count}")


def runs_of_one_selector(count):
    for n in range(count):
        yield from (labelled(job(f"e{n}", run=f"r{n}"), stage="e"), job(f"l{n}", run=f"r{n}", wait_for="job[stage=e]"))


def unmet_selectors(count):
    return (job(f"l{n}", wait_for=f"job[stage=s{n}]:1") for n in range(count))


def missing_jobs(count):
    return (job(f"l{n}", wait_for=f"job/x{n}, statefulset/s{n}") for n in range(count))


def counted_arrivals(count):
    yield thing("Barrier", "b", expected=count)
    for n in range(count):
        yield from (job(f"a{n}", arrive_barrier="b"), job(f"w{n}", wait_for="barrier/b:2"))


def wrong_keys(count):
    yield thing("Barrier", "b", expected=1, keyed=True)
    for n in range(count):
        yield from (job(f"a{n}", arrive_barrier="b", run=f"r{n}"), job(f"w{n}", wait_barrier="b", run=f"x{n}"))


def staggered_cron_jobs(count):
    yield thing("Barrier", "b", expected=count // 4, keyed=True)
    for n in range(count // 4):
        for hour, step in ((1, "arrive_barrier"), (5, "wait_barrier")):
            body = cron_job(f"c{hour}-{n}", run=DAY, **{step: "b"})
            yield body | {"spec": body["spec"] | {"schedule": f"{n} {hour} * * *"}}


def locks_of_apps(count):
    for n in range(count):
        yield from (thing("Mutex", f"m{n}"), server(f"a{n}", replicas=1, acquire_mutex=f"m{n}"))


def starts_in_turn(count):
    yield thing("Semaphore", "s", permits=4 * count, maxHold="5m")
    for n in range(count):
        waits = {"wait_for": f"deployment/a{n - 1}"} if n else {}
        yield server(f"a{n}", acquire_semaphore="s", early_release="ready", **waits)


def holds_of_one_lock(count):
    yield from (thing("Mutex", "m"), thing("Barrier", "b", expected=1, keyed=True, timeout="1h"))
    for n in range(count):
        yield job(f"a{n}", acquire_mutex="m", hold_until="barrier/b", run=f"r{n}", arrive_barrier="b")


@pytest.mark.parametrize(
    "shape",
    [
        services,
        stages,
        runs_of_one_selector,
        unmet_selectors,
        missing_jobs,
        counted_arrivals,
        wrong_keys,
        staggered_cron_jobs,
        locks_of_apps,
        starts_in_turn,
        holds_of_one_lock,
    ],
)
@pytest.mark.extended(after=2)
def test_the_calls_of_a_check_grow_with_the_manifests(shape):
    def calls(count):
        documents = [Document(body, "f", line) for line, body in enumerate(shape(count), 1)]
        return calls_of(lambda: check(read_pipeline(documents)))

    calls(4)  # imports, and caches
    assert calls(160) < 4.2 * calls(40)


def test_a_chain_of_gates_is_not_walked_for_each_gate():
    def calls(count):
        gates = [thing("Gate", f"g{n}", conditions=[{"type": "Gate", "name": f"g{n - 1}"}]) for n in range(1, count)]
        return calls_of(lambda: report_of([thing("Gate", "g0"), *gates]))

    calls(4)
    assert calls(160) < 4.2 * calls(40)


@pytest.mark.extended
def test_a_cycle_may_be_longer_than_the_stack_is_deep():
    count = sys.getrecursionlimit() + 100
    (finding,) = report_of([job(f"j{n}", wait_for=f"job/j{(n + 1) % count}") for n in range(count)]).findings
    assert finding.text.count("waits for") == count


def test_a_cycle_through_a_shared_selector_names_the_job_that_is_stuck():
    stage = [labelled(job("free"), stage="e"), labelled(job("stuck", wait_for="job/load"), stage="e")]
    loads = [job(name, wait_for="job[stage=e]:2") for name in ("other", "load")]
    assert said([*loads, *stage])[0] == "f:2: never: job/load waits for job/stuck, which waits for job/load"
