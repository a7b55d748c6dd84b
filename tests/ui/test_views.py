"""The views of the page in the browser, without a server: links, filters and the graph."""

import random
import re
import sys
from dataclasses import replace
from itertools import pairwise
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from koncli.ui.links import Linker, url
from koncli.ui.state import State
from koncli.ui.uses import Use
from koncli.ui.views import objects, overview
from koncli.ui.views.graph import draw
from koncli.ui.views.pipeline import view as pipeline_view
from koncli.ui.views.shares import share_of
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot
from konductor_core.models import BarrierSpec, SemaphoreSpec
from konductor_core.values.identity import Kind, ObjectRef
from tests.support.snapshots import NOW, barrier, lease, mutex, permits, waiter
from tests.ui.pages import state

if TYPE_CHECKING:
    from collections.abc import Iterable

ETL = [
    *(Use(f"extract-{name}", "barrier/extracted", "arrives") for name in ("orders", "customers")),
    Use("transform", "barrier/extracted", "waits"),
    Use("transform", "barrier/transformed", "arrives"),
    Use("load", "barrier/transformed", "waits"),
    Use("load", "semaphore/warehouse", "holds"),
]


def rows(*statuses: Any, **query: str) -> list[str]:
    return [row.ref.id for row in overview.view(state(*statuses), query)["rows"]]


@pytest.mark.parametrize(
    "name, address",
    [
        ("mutex/orders", "/etl/mutex/orders"),
        ("mutex/table/a%2Cb/../c", "/etl/mutex/table?key=a%2Cb%2F..%2Fc"),
        ("load-x7k2p", "/etl/holder?name=load-x7k2p"),
        ("..", "/etl/holder?name=.."),
        ("mutex/..", "/etl/holder?name=mutex%2F.."),
        ("javascript:alert(1)", "/etl/holder?name=javascript%3Aalert%281%29"),
    ],
)
def test_an_address_survives_what_browsers_do_to_paths(name: str, address: str) -> None:
    assert url("etl", name) == address


def test_the_fields_of_a_sentence_are_links_and_its_words_are_not() -> None:
    linked = Linker("etl", {"mutex/orders", "use", "report b"}, {"mutex/orders"}).linked
    text = linked("report b waits for mutex/orders: it is in use", "report b", "mutex/orders")
    assert re.findall(r">([^<]*)</a>", text) == ["report b", "mutex/orders"]
    assert linked("use waits: 1 of 1 in use", "use").endswith("use</a> waits: 1 of 1 in use")


@given(st.text(max_size=40), st.text(max_size=20))
def test_a_sentence_is_text_whatever_is_in_it(text: str, name: str) -> None:
    linked = Linker("etl", {name}, ()).linked(text, name)
    assert re.sub(r"<a href=\"[^\"<>]*\">|</a>", "", linked).count("<") == 0
    assert linked.striptags().replace("\xa0", " ").split() == _plain(text).split()


def _plain(text: str) -> str:
    from markupsafe import escape

    return escape(text).striptags()


def test_the_filter_finds_names_holders_labels_kinds_and_what_is_awaited() -> None:
    orders, customers = mutex("orders", "report-a", "report-b"), mutex("customers")
    gpu = permits(Kind.SEMAPHORE, "gpu", labels={"team": "ml"})
    every = (customers, orders, gpu)
    assert rows(*every) == ["mutex/customers", "mutex/orders", "semaphore/gpu"]
    assert rows(*every, text="ORD") == rows(*every, text="report-b") == rows(*every, waiting="1") == ["mutex/orders"]
    assert rows(*every, label="team in (ml,data)") == rows(*every, kind="semaphore") == ["semaphore/gpu"]


def test_a_filter_that_cannot_be_read_says_so() -> None:
    assert "selector" in overview.view(state(mutex("orders")), {"label": "(("})["problem"]


def test_the_longest_wait_of_an_object_counts() -> None:
    waiters = (waiter("young", 1, age=1_000), waiter("old", 2, age=9_000))
    (row,) = overview.view(state(permits(Kind.SEMAPHORE, "gpu", (lease("a", 2),), waiters)), {})["rows"]
    assert (row.waiting, row.since_ms, row.share.text) == (2, NOW - 9_000, "2 of 2 in use")


def test_the_time_until_the_next_start_counts_down_between_two_reads() -> None:
    api = permits(Kind.SEMAPHORE, "api", (), (waiter("w"),), spec=SemaphoreSpec(1, window_ms=60_000))
    later = State.at(NOW + 20_000, NamespaceSnapshot("etl", (replace(api, in_use=1, next_change_ms=50_000),)))
    assert later.causes[0].text.endswith("the next may start in 30s")


def test_a_keyed_object_shows_how_many_of_its_keys_are_in_use() -> None:
    free, held = mutex("table"), mutex("table", "load")
    spec = replace(free.spec, keyed=True)
    statuses = replace(free, spec=spec), replace(held, spec=spec, key="orders")
    first, second = overview.view(State.at(NOW, NamespaceSnapshot("etl", statuses, busy_keys={free.ref: 1})), {})[
        "rows"
    ]
    assert (first.phase, first.share.text) == ("Keyed", "1 key in use")
    assert (second.phase, second.share.text) == ("Locked", "held by load")


def test_a_keyed_object_has_no_explanation_as_its_keys_have() -> None:
    keyed = barrier("extracted", 3, spec=BarrierSpec(3, keyed=True))
    monday = replace(keyed, key="monday")
    found = state(keyed, monday, mutex("orders", "load", "report"))
    assert [objects.view(found, each.ref, None)["is_explained"] for each in (keyed, monday)] == [False, True]


def test_a_once_whose_run_has_failed_is_not_called_new() -> None:
    new = permits(Kind.ONCE, "migrate")
    assert [share_of(each).text for each in (new, replace(new, failures=2))] == ["not run yet", "2 runs failed"]


# ------------------------------------------------------------------------ the graph


def columns(uses: Iterable[Use]) -> list[set[str]]:
    """Return the names of each column, from left to right."""
    boxes = draw(uses, {}).boxes
    return [{box.name for box in boxes if box.x == x} for x in sorted({box.x for box in boxes})]


def test_a_pipeline_is_drawn_in_the_order_of_its_waits() -> None:
    assert columns(ETL) == [
        {"extract-orders", "extract-customers"},
        {"barrier/extracted"},
        {"transform"},
        {"barrier/transformed", "semaphore/warehouse"},
        {"load"},
    ]


def test_a_graph_is_the_same_in_any_order_of_what_is_known() -> None:
    assert draw(ETL, {}) == draw(reversed(ETL), {})


def test_boxes_do_not_overlap() -> None:
    many = [Use(f"job-{i}", f"barrier/b{i % 3}", "arrives" if i % 2 else "waits") for i in range(6)]
    drawing = draw([*ETL, *many], {})
    for x in {box.x for box in drawing.boxes}:
        heights = sorted(box.y for box in drawing.boxes if box.x == x)
        assert all(below - above > drawing.box_height for above, below in pairwise(heights))


def test_a_deadlock_is_a_cycle_of_arrows() -> None:
    found = pipeline_view(state(mutex("m", "a", "b"), mutex("n", "b", "a")), {})["drawing"]
    assert {line.text for line in found.lines if line.now} == {
        "a holds mutex/m",
        "b waits for mutex/m",
        "b holds mutex/n",
        "a waits for mutex/n",
    }


@pytest.mark.parametrize("seed", range(20))
def test_without_the_layout_package_the_graph_has_all_boxes_and_arrows(monkeypatch, seed):
    chance = random.Random(seed)
    verbs = ("waits", "holds", "arrives")
    uses = {Use(f"job/{chance.randrange(6)}", f"mutex/{chance.randrange(6)}", chance.choice(verbs)) for _ in range(12)}
    usual = draw(uses, {})
    monkeypatch.setitem(sys.modules, "fast_sugiyama", None)
    plain = draw(uses, {})
    assert ([box.name for box in plain.boxes], len(plain.lines)) == (
        [box.name for box in usual.boxes],
        len(usual.lines),
    )
    assert len({(box.x, box.y) for box in plain.boxes}) == len(plain.boxes)


def test_a_holder_that_is_called_like_its_object_breaks_nothing() -> None:
    drawing = draw([Use("mutex/orders", "mutex/orders", "holds", now=True), *ETL], {})
    assert drawing.boxes == draw(ETL, {}).boxes


def test_the_pods_of_an_indexed_job_are_one_box_if_manifests_name_the_job() -> None:
    warehouse = permits(Kind.SEMAPHORE, "warehouse", (lease("load-0-x7k2p"),), (waiter("load-1-7bx2k"),))
    planned = [Use("load", "semaphore/warehouse", "holds"), Use("report", "barrier/loaded", "waits")]
    found = pipeline_view(state(warehouse), {}, planned)["drawing"].boxes
    assert {box.name: box.state for box in found if not box.is_object} == {"load": "waits", "report": ""}


def test_a_job_that_has_failed_is_shown_so_where_that_is_known() -> None:
    extracted = barrier("extracted", 2, ("orders",))
    planned = [Use(name, "barrier/extracted", "arrives") for name in ("orders", "customers")]
    found = pipeline_view(state(extracted), {}, planned, {"customers": "Failed"})["drawing"].boxes
    assert {box.name: box.state for box in found if not box.is_object} == {"orders": "arrived", "customers": "failed"}


def test_many_jobs_that_do_the_same_are_one_box() -> None:
    drawing = draw([Use(f"load-{i}", "barrier/loaded", "arrives") for i in range(30)], {})
    assert {box.name: box.count for box in drawing.boxes} == {"load-0": 30, "barrier/loaded": 1}


def test_texts_fit_into_their_boxes() -> None:
    name = "extract-customer-lifetime-value-prediction"
    uses = [Use(f"{name}-{i}", "mutex/m", "holds") for i in range(30)]
    states = {"mutex/m": (f"held by {name}", ""), **{use.actor: ("works", "") for use in uses}}
    lines = {line for box in draw(uses, states).boxes for line in box.lines()}
    assert {"mutex", "m", "and 29 more: works", f"{name}-0"} < lines
    boxes = sorted(draw(uses, states).boxes, key=lambda box: box.x)
    assert all(7 * len(line) < box.width for box in boxes for line in box.lines())
    assert boxes[0].x + boxes[0].width / 2 < boxes[1].x - boxes[1].width / 2


def test_an_expected_pod_is_not_shown_as_arrived() -> None:
    from konductor_core.models.objects import Missing

    extracted = barrier("extracted", 2, ("orders",), missing=(Missing("uid", "customers"),))
    boxes = pipeline_view(state(extracted), {})["drawing"].boxes
    assert {box.name: box.state for box in boxes if not box.is_object} == {"orders": "arrived", "customers": "expected"}
    assert ObjectRef(Kind.BARRIER, "etl", "extracted").id in {box.name for box in boxes}
