"""A chain of waits may be far longer than Python's stack is deep."""

import json
from dataclasses import replace

import pytest

from koncli.screen.board import Frame
from koncli.screen.layout import page, plain
from koncli.screen.sections import head, sections
from koncli.ui.state import State
from koncli.ui.views import holder, objects, pipeline
from koncli.ui.views import overview as overview_page
from konductor_core.conditions.wait_for import Unmet
from konductor_core.errors import NotFound
from konductor_core.explain.live.chain import LINKS_MOST
from konductor_core.explain.live.explanation import explain
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.models.objects import Missing
from konductor_core.values.origins import Origin
from konductor_core.values.results import Result
from tests.core.explain.live import ended_jobs
from tests.core.explain.live.given import check, gate
from tests.support.snapshots import NOW, barrier, listener, mutex
from tests.support.tiers import extended


def namespace(statuses):
    return NamespaceSnapshot("etl", tuple(statuses), WaitNotes(NOW))


def locks(length):
    """Each worker holds a mutex, and waits for that of the one before."""
    return namespace(mutex(f"m{n}", f"w{n}", f"w{n + 1}") for n in range(length))


def circle_of_locks(length):
    return namespace(mutex(f"m{n}", f"w{n}", f"w{(n + 1) % (length + 1)}") for n in range(length + 1))


def barriers(length):
    """Each worker waits at the barrier at which the one before has yet to arrive."""
    return namespace(
        barrier(f"b{n}", 1, waiters=(f"w{n + 1}",), missing=(Missing(name=f"w{n}", id=f"w{n}"),)) for n in range(length)
    )


def gates(length):
    """Each gate has a waiter, and needs the gate before it. The first needs a mutex."""
    checks = [check("Mutex", "m", "Unlocked"), *(check("Gate", f"g{n}", "Open") for n in range(length - 1))]
    chain = [gate(f"g{n}", needed, waiters=(listener(f"w{n + 1}"),)) for n, needed in enumerate(checks)]
    return namespace([mutex("m", "w0"), *chain])


def jobs(length):
    """The pod of each Job has `wait-for` on the Job before."""
    conditions = [Unmet(check("Job", f"w{n}", "Complete", "Running"), "pending", "Running") for n in range(length)]
    gated = tuple(GatedPod(f"w{n + 1}-x", NOW - 1, (condition,)) for n, condition in enumerate(conditions))
    origins = {f"w{n}-x": Origin("Job", f"w{n}", created_ms=NOW - 2) for n in range(length + 1)}
    return replace(namespace(()), notes=WaitNotes(NOW, gated=gated), origins=origins)


def failed_jobs(length):
    """Each Job has timed out in its wait for the Job before."""
    first = Origin("Job", "w0", created_ms=1, run="monday", result=Result("failed", 4))
    return ended_jobs.snapshot(first, *(ended_jobs.timed_out(f"w{n + 1}", f"job/w{n}") for n in range(length)))


SHAPES = pytest.mark.parametrize("shape", [locks, circle_of_locks, barriers, gates, jobs, failed_jobs])
LENGTHS = pytest.mark.parametrize("length", [260, extended(5_000)])
WEEKLY_LENGTHS = pytest.mark.parametrize(
    "length", [260, pytest.param(5_000, marks=[pytest.mark.extended, pytest.mark.weekly])]
)


@SHAPES
@LENGTHS
def test_explain_names_the_head_of_a_long_chain_and_cuts_the_chain_short(shape, length):
    found = explain(shape(length), f"w{length}")
    (cause,) = found.causes
    assert "w0" in cause.text or cause.type == "deadlock"
    assert len(found.chain) <= LINKS_MOST + 1
    assert json.loads(json.dumps(found.to_dict()))["causes"]


@SHAPES
@WEEKLY_LENGTHS
def test_the_overview_and_top_show_one_cause_for_a_long_chain(shape, length):
    found = overview(shape(length))
    assert len(json.loads(json.dumps(found.to_dict()))["causes"]) == 1
    frame = Frame("etl", "redis", causes=found.causes)
    screen = plain(page(head(frame, 0), sections(frame, 0), 120, 40))
    assert ("Cause" in screen) == found.causes[0].needs_action


@SHAPES
@WEEKLY_LENGTHS
def test_the_web_ui_has_pages_for_a_long_chain(shape, length):
    state = State.at(NOW, shape(length))
    assert len(state.causes) == 1
    assert overview_page.view(state, {})
    assert holder.view(state, f"w{length}")
    assert pipeline.view(state, {}, (), {})
    for status in state.snapshot.statuses[-1:]:
        assert objects.view(state, status.ref, None)


def test_a_name_is_not_called_unknown_while_objects_were_not_read():
    with pytest.raises(NotFound, match="not among the holders, waiters and arrivals that were read") as raised:
        explain(replace(locks(2), unread=7), "w9")
    assert raised.value.hint.startswith("7 objects or keys were not read")
