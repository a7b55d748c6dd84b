"""`koncli explain`, `koncli top` and the web UI give the same causes and remedies."""

import html
from types import SimpleNamespace

import pytest

from koncli.screen.board import Board
from koncli.ui.feeds import Feeds
from koncli.ui.pages import Pages
from konductor_core import Konductor
from konductor_core.errors import NotFound
from konductor_core.flows.protocol.steps import Command
from konductor_core.flows.reading import namespace_snapshots, origins
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.storage import keys as layout
from tests.core.explain.live.incidents import INCIDENTS
from tests.support.servers import until
from tests.ui.serving import hold, listen, queue


@pytest.fixture
def k(fresh_server):
    with Konductor(fresh_server().url, namespace="etl") as client:
        yield client


def send(k, *words):
    def flow():
        yield Command(words)

    k.driver.run(flow())


def agreed(k):
    """Return the causes of explain, after a check that top and the web UI have the same ones."""
    board, feeds = Board(k), Feeds(lambda _: k, lambda _: None)
    board.follower.read_all()
    try:
        feed = feeds.get("etl")
        until(lambda: not feed.is_partial, "the first read")
        in_feed = feed.state().causes
        page = html.unescape(
            Pages(SimpleNamespace(where="", restart_command="", runnable=str), feeds).render("/etl", {}).html
        )
    finally:
        feeds.close()
    explained = k.stuck().causes
    for causes in (board.frame().causes, in_feed):
        assert list(map(timeless, causes)) == list(map(timeless, explained))
    for remedy in explained[0].remedies:
        assert remedy.text in page
        assert remedy.command in page
    return explained


def timeless(cause):
    """Return a cause without its sentence, which may have a duration."""
    return cause.type, cause.object, cause.needs_action, cause.blocks, cause.remedies


def store(monkeypatch, snapshot):
    """Let the flows that read one thing from Redis answer from a snapshot. The code that collects stays real."""
    places = {place.namespace: place for place in (snapshot, *snapshot.hosts)}

    def names(namespace, _kind=None):
        return sorted({(status.kind, status.name) for status in places[namespace].statuses})

    def statuses(ref, _key=""):
        return [status for status in places[ref.namespace].statuses if status.ref.parent == ref], 0

    def answer(name, result, module=namespace_snapshots):
        def flow(*arguments):
            yield from ()
            return result(*arguments)

        monkeypatch.setattr(module, name, flow)

    monkeypatch.setattr(Konductor, "objects", lambda client: names(client.namespace))
    answer("list_objects", names)
    answer("read_object", statuses)
    answer("hosts", lambda _: [host.namespace for host in snapshot.hosts])
    answer("read_wait_notes", lambda namespace: places[namespace].notes)
    answer("read", lambda namespace: places[namespace].origins, origins)
    answer("read_failed_waits", lambda _: snapshot.failed_waits)


@pytest.mark.parametrize("incident", INCIDENTS)
def test_all_three_diagnose_each_incident(k, monkeypatch, incident):
    snapshot, _, cause, repair = INCIDENTS[incident]
    store(monkeypatch, snapshot)
    first = agreed(k)[0]
    assert first.text == cause
    assert repair in [remedy.command or remedy.text for remedy in first.remedies]


@pytest.mark.parametrize("key", ["", "/eu"])
def test_none_advises_deleting_a_pod_of_another_cluster(k, key):
    send(k, "SET", layout.INSTALLATION, "this-cluster")
    k.mutex("deploy").define(keyed=bool(key))
    hold(k, f"mutex/deploy{key}", "runner-0")
    queue(k, f"mutex/deploy{key}", "next")
    assert not [remedy for remedy in agreed(k)[0].remedies if "kubectl" in remedy.command]


def test_all_three_find_a_failed_run_behind_many_later_ones(k):
    k.barrier("loaded").define(2, keyed=True)
    k.barrier("loaded", key="run-00").fail("the export is empty")
    for run in range(1, 40):
        k.barrier("loaded", key=f"run-{run:02}").arrive("extract")
    assert [cause.object for cause in agreed(k)] == ["barrier/loaded/run-00"]


def test_all_three_say_that_no_controller_runs(k):
    k.barrier("extracted").define(1)
    listen(k, "extracted", "load")
    assert [cause.type for cause in agreed(k)] == ["unknown"], "a Redis without a cluster needs no controller"
    send(k, "SET", "konductor:election", "system")
    (cause,) = agreed(k)
    assert (cause.type, cause.needs_action, cause.stages) == ("controller", True, "load")
    assert cause.remedies[0].command == "kubectl -n system get deployments,pods"
    with Konductor(settings=k.settings._replace(namespace="system")) as system:
        system.semaphore(CONTROLLER).define(1)
        system.semaphore(CONTROLLER).acquire()
    assert [cause.type for cause in agreed(k)] == ["unknown"]


def test_a_missing_controller_is_named_although_only_it_would_know_the_waiters(k):
    send(k, "SET", "konductor:election", "system")
    assert [cause.type for cause in agreed(k)] == ["controller"]
    with pytest.raises(NotFound) as error:
        k.explain("job/load")
    assert "no controller" in error.value.hint


def test_the_web_ui_counts_the_causes_that_it_leaves_out(k):
    for number in range(53):
        k.barrier(f"b{number}").define(1)
        k.barrier(f"b{number}").fail("broken")
    feeds = Feeds(lambda _: k, lambda _: None)
    try:
        feed = feeds.get("etl")
        until(lambda: not feed.is_partial, "the first read")
        source = SimpleNamespace(where="", restart_command="", runnable=str, planned=lambda _: (), phases=lambda _: {})
        pages = Pages(source, feeds)
        assert "43 more causes are not shown" in pages.render("/etl", {}).html
        assert "50 more causes are not shown" in pages.render("/etl/pipeline", {}).html
    finally:
        feeds.close()
