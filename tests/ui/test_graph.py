"""The graph of a pipeline has one arrow for each link, and each box has the state of its Job."""

import re
import sys
from dataclasses import replace
from itertools import combinations

import pytest

from koncli.ui.uses import Use
from koncli.ui.views import pipeline
from koncli.ui.views.graph import MAX_UNTANGLED_BOXES, draw
from tests.support.snapshots import barrier, group
from tests.ui.pages import state

WAITS_NOW = Use("load", "mutex/db", "waits", now=True)
HOLDS_NOW = Use("load", "mutex/db", "holds", now=True)
USES_OF_A_LOCK = [WAITS_NOW, HOLDS_NOW, Use("load", "mutex/db", "holds"), Use("load", "mutex/db", "waits")]
"""The use that says most comes first."""


@pytest.mark.parametrize("uses", [uses for count in (2, 3, 4) for uses in combinations(USES_OF_A_LOCK, count)])
def test_all_uses_of_a_lock_by_one_job_are_one_arrow(uses):
    assert draw(uses, {}).lines == draw(uses[:1], {}).lines


def test_a_job_that_opens_a_gate_in_two_ways_has_one_arrow():
    assert len(draw([Use("load", "gate/g", "arrives"), Use("load", "gate/g", "unblocks")], {}).lines) == 1


def test_a_job_that_arrives_at_a_barrier_and_waits_there_has_an_arrow_each_way():
    drawing = draw([Use("load", "barrier/b", "arrives"), Use("load", "barrier/b", "waits", now=True)], {})
    assert {line.text for line in drawing.lines} == {"load arrives at barrier/b", "load waits for barrier/b"}


def test_an_arrow_that_passes_other_boxes_stays_in_the_picture():
    links = ("ac", "ad", "bc", "bd", "be", "de")
    drawing = draw([Use(waiter, awaited, "follows") for awaited, waiter in map(tuple, links)], {})
    heights = [float(y) for line in drawing.lines for y in re.findall(r",([\d.]+)", line.path)]
    assert max(heights) < drawing.height


def boxes(*statuses):
    drawing = pipeline.view(state(*statuses), {})["drawing"]
    return {box.name: (box.state, box.tone) for box in drawing.boxes if not box.is_object}


@pytest.mark.parametrize("key", ["", "monday"])
@pytest.mark.parametrize("phase", ["Waiting", "Failed"])
def test_the_unfinished_members_of_a_wait_group_work(phase, key):
    members = replace(group(("eu", "us")), phase=phase, key=key)
    assert boxes(members) == {"eu": ("works", "works"), "us": ("works", "works")}


def test_a_member_works_although_it_has_arrived_at_a_barrier_unless_it_waits():
    shown = boxes(group(("eu", "us")), barrier("b", 4, arrived=("eu", "us", "asia"), waiters=("us",)))
    assert shown == {"eu": ("works", "works"), "us": ("waits", "waits"), "asia": ("arrived", "arrived")}


def test_a_graph_with_very_many_boxes_is_not_given_to_the_layout_package(monkeypatch):
    monkeypatch.setitem(sys.modules, "fast_sugiyama", object())
    uses = [Use(f"job/{n + 1}", f"job/{n}", "waits") for n in range(MAX_UNTANGLED_BOXES)]
    assert len({box.x for box in draw(uses, {}).boxes}) == len(uses) + 1
