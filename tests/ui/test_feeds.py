"""The feed of a namespace follows Redis."""

from typing import TYPE_CHECKING

import pytest

from koncli.screen.board import Board
from koncli.ui.feeds import Feed
from konductor_core import Konductor
from konductor_core.values.process import Owner
from tests.support.servers import until
from tests.ui.serving import queue

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.conftest import FreshServer
    from tests.support.servers import Server


@pytest.fixture
def server(fresh_server: FreshServer) -> Server:
    return fresh_server()


@pytest.fixture
def k(server: Server) -> Iterator[Konductor]:
    with Konductor(server.url, namespace="etl") as made:
        yield made


@pytest.fixture
def feed(server: Server, monkeypatch: pytest.MonkeyPatch) -> Iterator[Feed]:
    """Yield a feed that lists the objects every 0.1 s."""
    monkeypatch.setattr("koncli.follow.HEARTBEAT", 100)
    made = Feed(Konductor(server.url, namespace="etl"), lambda: None)
    yield made
    made.stop()


def shown(feed: Feed) -> list[str]:
    return [status.ref.id for status in feed.state().snapshot.statuses]


def test_objects_are_gone_when_redis_was_emptied(k: Konductor, server: Server, feed: Feed) -> None:
    for number in range(20):
        k.mutex(f"m{number}").define()
    feed.start()
    until(lambda: len(shown(feed)) == 20, "all objects are known")
    with server.client() as client:
        client.flushall()
    until(lambda: not shown(feed), "no object is known")


def test_keys_are_in_the_order_of_their_names_and_not_of_their_use(k: Konductor, feed: Feed) -> None:
    k.semaphore("table").define(9, keyed=True)
    for key, use in (("a", 1), ("c", 3), ("b", 2)):
        k.semaphore("table", key=key).acquire(use, holder="worker")
    feed.start()
    until(lambda: len(shown(feed)) == 4, "all keys are known")
    assert shown(feed) == ["semaphore/table", "semaphore/table/a", "semaphore/table/b", "semaphore/table/c"]


def test_an_object_beyond_the_limit_is_read_when_it_is_named_or_changes(
    k: Konductor, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("koncli.ui.feeds.OBJECTS", 1)
    feed = request.getfixturevalue("feed")
    for name in "abc":
        k.mutex(name).define()
    feed.start()
    until(lambda: not feed.is_partial, "the first object is known")
    last = k.mutex("c").status().ref
    assert last in feed.state(last).graph.statuses
    k.mutex("b").lock(holder="worker")
    until(lambda: shown(feed) == ["mutex/a", "mutex/b"], "the changed one is known")
    assert feed.state().snapshot.unread == 1


def test_the_page_and_top_follow_an_idle_hold_to_its_barrier(k: Konductor, feed: Feed) -> None:
    k.mutex("staging").define()
    k.barrier("tested").define(2, keyed=True, timeout="1h")
    for run in range(1, 30):
        k.barrier("tested", key=f"v{run}").arrive("deploy")
    pod = k.as_pod(is_hold=True, owner=Owner("deploy", "uid", "node"))
    pod.mutex("staging").lock(holder="barrier/tested/v1", timeout=0).release()
    queue(k, "mutex/staging", "next")
    board = Board(k)
    board.follower.read_all()
    feed.start()
    until(lambda: not feed.is_partial, "the first read")
    for causes in (k.stuck().causes, board.frame().causes, feed.state().causes):
        assert [cause.object for cause in causes] == ["barrier/tested/v1"]
    k.barrier("tested", key="v1").arrive("test")
    until(lambda: [cause.type for cause in feed.state().causes] == ["held"], "the opening")
