"""The page tells the past: earlier runs, pods that have ended, and the load of a semaphore."""

import re
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from koncli.ui.state import State
from koncli.ui.views import holder, pipeline, timeline
from koncli.ui.views.load import chart
from konductor_core import Konductor
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, read_namespace_snapshot
from konductor_core.values.identity import ObjectRef
from tests.core.explain.past.events import EVENTS, OBJECTS
from tests.support.past import histories_of, remember
from tests.support.snapshots import MINUTE, NOW, barrier, mutex
from tests.ui.serving import expect, queue, serve

if TYPE_CHECKING:
    from collections.abc import Iterator

    import redis
    from playwright.sync_api import Page

    from konductor_core.models import Event
    from tests.cli.running import Cli
    from tests.support.servers import Server


@pytest.fixture
def k(valkey_server: Server) -> Iterator[Konductor]:
    with Konductor(valkey_server.url, namespace="etl") as made:
        yield made


def boxes(state: State, **query: str) -> dict[str, str]:
    """Return the state of each box of the graph."""
    return {box.name: box.state for box in pipeline.view(state, query)["drawing"].boxes}


def reads(client: redis.Redis) -> int:
    """Return how many histories were read."""
    found: Any = client.info("commandstats")
    return sum(found.get(f"cmdstat_{name}", {}).get("calls", 0) for name in ("xrange", "xrevrange"))


def test_a_finished_job_keeps_its_place_and_state_in_the_graph(k: Konductor) -> None:
    k.semaphore("slots").define(2)
    k.barrier("loaded").define(1)
    k.semaphore("slots").acquire(holder="load-x7k2p")
    k.semaphore("slots").release("load-x7k2p")
    k.semaphore("slots").acquire(holder="report-7bx2k", ttl="10s")
    k.barrier("loaded").arrive("import")
    assert boxes(remember(k)) == {
        "load": "ended",
        "report": "works",
        "import": "arrived",
        "semaphore/slots": "1 of 2 in use",
        "barrier/loaded": "1 of 1 arrived",
    }


def test_a_run_is_over_when_its_jobs_are_or_nothing_has_happened_for_minutes(k: Konductor) -> None:
    k.barrier("extracted").define(1)
    k.barrier("extracted").arrive("orders")
    state = remember(k)
    late = State.at(state.read_ms + 6 * MINUTE, NamespaceSnapshot("etl", state.snapshot.statuses))
    assert not pipeline.view(state, {})["is_over"]
    assert pipeline.view(state, {}, (), {"orders": "Complete"})["is_over"]
    assert pipeline.view(replace(late, histories=state.histories), {})["is_over"]


def test_the_graph_of_an_earlier_run_has_only_what_took_place_in_it(k: Konductor) -> None:
    k.barrier("extracted").define(1, keyed=True)
    k.mutex("totals").define()
    for night in ("monday", "tuesday"):
        k.barrier("extracted", key=night).arrive(f"orders-{night}")
    k.mutex("totals").lock(holder="unrelated")
    assert boxes(remember(k), run="monday") == {"orders-monday": "arrived", "barrier/extracted/monday": "1 arrived"}


def test_keys_that_were_used_last_are_remembered_when_they_are_free(k: Konductor) -> None:
    k.mutex("table").define(keyed=True)
    k.mutex("table", key="orders").lock(holder="load-x7k2p")
    k.mutex("table", key="orders").unlock("load-x7k2p")
    assert [each.ref.id for each in remember(k).past.of("load")] == ["mutex/table/orders"]


def test_the_history_of_an_object_is_read_only_after_a_change(k: Konductor, valkey_server: Server) -> None:
    for name in ("a", "b", "unused"):
        k.mutex(name).define()
    for name in ("a", "b"):
        k.mutex(name).lock(holder="worker")
    histories, statuses = histories_of(k), k.driver.run(read_namespace_snapshot("etl")).statuses
    with valkey_server.client() as client:
        before = reads(client)
        first = histories.recent(statuses)
        assert histories.recent(statuses) == first
        assert reads(client) == before + 2

        k.mutex("a").unlock("worker")
        histories.changed("Mutex", "a")
        found = histories.recent(statuses)
        assert reads(client) == before + 3
    assert [event.type for event in found[ObjectRef("Mutex", "etl", "a")]] == ["created", "granted", "released"]


def test_a_history_that_has_moved_on_far_is_read_without_a_gap(k: Konductor) -> None:
    k.mutex("busy").define()
    ref, histories = ObjectRef("Mutex", "etl", "busy"), histories_of(k)
    assert len(histories.of([ref], 4)[ref]) == 1
    for name in ("a", "b", "c"):
        k.mutex("busy").lock(holder=name)
        k.mutex("busy").unlock(name)
    histories.changed("Mutex", "busy")
    assert [event.holder for event in histories.of([ref], 4)[ref]] == ["b", "b", "c", "c"]


def test_the_timeline_tells_how_often_and_how_a_pod_has_failed(k: Konductor) -> None:
    k.once("migrate").define()
    for _ in range(2):
        k.once("migrate").begin(holder="migrate-x7k2p").fail("the table is locked")
    (row,) = timeline.view(remember(k), {})["rows"]
    assert re.fullmatch(r"held once/migrate for \d+m?s \(2 times, failed\)", row.facts[0])


def test_the_load_of_a_semaphore_is_drawn_and_told(k: Konductor) -> None:
    k.semaphore("slots").define(2)
    k.semaphore("slots").acquire(2, holder="a")
    queue(k, "semaphore/slots", "b", "c")
    state = remember(k)
    status: Any = state.snapshot.statuses[0]
    found = chart(status, state.histories[status.ref], state.graph)
    assert found
    assert found.text == "At most 2 permits were in use, and at most 2 requests waited."


@given(st.dictionaries(st.sampled_from(OBJECTS), EVENTS, max_size=4))
@pytest.mark.extended
def test_any_history_can_be_shown(written: dict[str, list[Event]]) -> None:
    """Users can write anything under the keys of their namespace."""
    histories = {ObjectRef.parse(name, "etl"): events for name, events in written.items()}
    state = replace(
        State.at(NOW, NamespaceSnapshot("etl", (mutex("m", "a", "b"), barrier("b", 2, ("load",))))), histories=histories
    )
    for run in pipeline.view(state, {})["runs"]:
        assert boxes(state, run=run)
    for name in state.past.names():
        assert holder.view(state, name)["past"]


def test_a_pod_that_has_ended_has_a_page_with_what_it_did(cli: Cli, page: Page) -> None:
    cli.k.mutex("orders").define()
    cli.k.mutex("orders").lock(holder="load-x7k2p")
    queue(cli.k, "mutex/orders", "report-7bx2k")
    cli.k.mutex("orders").unlock("load-x7k2p")
    cli.k.mutex("orders").unlock("report-7bx2k")
    page.goto(serve(cli).page("/etl/pipeline"))
    graph = page.get_by_role("group", name=re.compile("Graph"))
    graph.get_by_role("link", name="report").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("report")
    expect(page.locator("main")).to_contain_text("It holds nothing and waits for nothing now.")
    expect(page.locator("tbody tr")).to_contain_text(
        [re.compile("report-7bx2k held mutex/orders for"), re.compile("waited .* until load-x7k2p released it")]
    )
    page.get_by_role("link", name="load-x7k2p").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("load-x7k2p")
    expect(page.locator("tbody tr")).to_contain_text(["held mutex/orders for"])
