"""`koncli top`: what it reads, and how that fits the screen."""

import re
from dataclasses import replace
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from koncli.follow import FINISH_AGAIN_SECONDS, Follower
from koncli.output.events import ObjectEvent
from koncli.output.formats import width
from koncli.screen.board import Board, Frame, Seen
from koncli.screen.layout import Column, cut, fit, page, plain, share
from koncli.screen.sections import head, sections
from konductor_core.conditions.wait_for import Unmet
from konductor_core.explain.live.overview import overview
from konductor_core.flows.reading import gated_pods
from konductor_core.flows.reading.gated_pods import GatedPod
from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes
from konductor_core.models import Event, SemaphoreSpec, SemaphoreStatus
from konductor_core.models.permits import Holder, Waiter
from konductor_core.values.identity import Kind, ObjectRef
from tests.cli.reports import modules
from tests.core.explain.live.given import check
from tests.support.snapshots import barrier, group, listener, mutex, permits

if TYPE_CHECKING:
    from tests.cli.running import Cli


def semaphore(name: str, holders: int = 2, waiters: int = 1) -> SemaphoreStatus:
    """A full semaphore at the server's second 100; holders since 90 until 130, waiters since 95."""
    return SemaphoreStatus(
        namespace="etl",
        name=name,
        epoch="e",
        owner="cli",
        created_ms=0,
        now_ms=100_000,
        next_change_ms=-1,
        spec=SemaphoreSpec(permits=holders),
        in_use=holders,
        waiting=waiters,
        holders_total=holders,
        holders=tuple(
            Holder(holder=f"worker-pod-{i:05}", permits=1, token=i, since_ms=90_000, expires_ms=130_000)
            for i in range(holders)
        ),
        waiters=tuple(
            Waiter(holder=f"waiting-pod-{i:05}", permits=1, position=i + 1, since_ms=95_000, request=str(i))
            for i in range(waiters)
        ),
    )


def frame(*statuses: SemaphoreStatus, events: int = 2, outage: str = "") -> Frame:
    """A picture of semaphores, all read at our second 50."""
    objects = tuple(Seen(status, 50.0) for status in statuses)
    happened = tuple(
        ObjectEvent(
            ObjectRef(Kind.SEMAPHORE, "etl", "s"),
            Event(at_ms=99_000 - i, id=f"{i}-0", type="granted", holder="a", token=1),
        )
        for i in range(events)
    )
    return Frame("etl", "redis://there", objects, happened, outage, 45.0 if outage else 0.0)


def screen(shown: Frame, columns: int, lines: int | None, now: float = 50.0) -> list[str]:
    return plain(page(head(shown, now), sections(shown, now), columns, lines)).split("\n")


def test_it_shows_objects_holders_waiters_and_events() -> None:
    text = "\n".join(screen(frame(semaphore("load")), 120, 40))
    assert re.search(r"^etl  1 object, 2 holders, 1 waiter  00:01:40 UTC  redis://there$", text, re.MULTILINE)
    assert re.search(r"^semaphore/load +Full +permits 2, in-use 2, waiting 1 +1m40s$", text, re.MULTILINE)
    assert re.search(r"^worker-pod-00000 +semaphore/load +1 +10s +30s$", text, re.MULTILINE)
    assert re.search(r"^waiting-pod-00000 +semaphore/load +1 +1 +0 +5s$", text, re.MULTILINE)
    assert re.search(r"^00:01:39 +granted +semaphore/s +a$", text, re.MULTILINE)


def test_waiters_of_latches_are_shown_next_to_those_in_queues() -> None:
    statuses = (
        barrier("extract", 3, ("a",), ("loader",)),
        group(("m",), 0, ("joiner",)),
        permits(Kind.ONCE, "o", (), (), listeners=(listener("reader"),), listening=1),
        mutex("m", "holder", "locker"),
    )
    shown = Frame("etl", "redis://there", tuple(Seen(each, 50.0) for each in statuses))
    lines = screen(shown, 120, None)
    assert "4 objects, 1 holder, 4 waiters" in lines[0]
    assert [line.split() for line in lines if line.startswith(("loader", "joiner", "reader", "locker"))] == [
        ["locker", "mutex/m", "1", "1", "0", "3s"],
        ["loader", "barrier/extract", "-", "-", "-", "2s"],
        ["joiner", "waitgroup/g", "-", "-", "-", "2s"],
        ["reader", "once/o", "-", "-", "-", "2s"],
    ]


def test_objects_that_are_full_and_waited_for_come_first() -> None:
    idle, busy, waited = semaphore("a", 0, 0), semaphore("b", 2, 0), semaphore("z", 2, 3)
    idle = replace(idle, spec=SemaphoreSpec(permits=5))
    drawn = screen(frame(idle, busy, waited, events=0), 120, 40)
    shown = [line.split()[0] for line in drawn if line.startswith("semaphore/")]
    assert shown == ["semaphore/z", "semaphore/b", "semaphore/a"]


def test_durations_count_on_between_readings() -> None:
    shown = frame(semaphore("load"))
    assert any(re.search(r" 18s +22s$", line) for line in screen(shown, 120, 40, 58.0))
    assert any(re.search(r" 1m30s +due$", line) for line in screen(shown, 120, 40, 130.0))


def test_no_line_is_wider_and_no_page_longer_than_the_screen() -> None:
    shown = frame(*(semaphore(f"s{i}-資料庫", 7, 5) for i in range(9)), events=30, outage="gone")
    for columns in (1, 2, 5, 11, 20, 33, 47, 60, 80, 119, 200):
        for lines in (1, 2, 3, 5, 8, 10, 13, 24, 50, 200):
            drawn = screen(shown, columns, lines)
            assert len(drawn) <= lines
            assert max(map(width, drawn)) <= columns, (columns, lines)


def test_a_narrow_screen_drops_the_least_important_columns() -> None:
    shown = frame(semaphore("load-concurrency-of-the-night"))
    row = "worker-pod-00000  semaphore/load-concurrency-of-the-night  1        10s    30s"
    assert row in screen(shown, 120, 40)
    narrow = "\n".join(screen(shown, 60, 40))
    assert "EXPIRES IN" in narrow
    assert "POSITION" in narrow
    assert "PRIORITY" not in narrow
    assert "worker-pod-00000  semaphore/load-concu…  1        30s" in narrow


def test_a_low_screen_says_how_much_more_there_is_and_still_shows_every_list() -> None:
    drawn = screen(frame(semaphore("load", 40, 30), events=20), 100, 24)
    assert [line.split()[0] for line in drawn if line[:1].isupper()] == ["OBJECT", "HOLDER", "WAITER", "TIME"]
    assert "… 36 more" in drawn
    assert "… 26 more" in drawn
    assert "… 17 earlier" in drawn


def test_a_snapshot_that_lists_some_holders_only_says_so_too() -> None:
    listed = replace(semaphore("load", 3), holders_total=1000)
    assert "… 997 more" in screen(frame(listed), 100, None)


def test_an_outage_is_shown_in_the_header_above_the_last_known_state() -> None:
    drawn = screen(frame(semaphore("load"), outage="no answer"), 120, 40)
    assert drawn[1] == "NO CONNECTION for 5s, showing the last known state: no answer"
    assert any(line.startswith("semaphore/load") for line in drawn)


def test_control_characters_are_made_visible() -> None:
    assert cut("a\x1b[2Jb\r", 20) == r"a\x1b[2Jb"


def test_rows_and_columns_are_shared_out() -> None:
    assert share([2, 100, 3], 12) == [2, 7, 3]
    assert share([5, 5], 3) == [2, 1]
    assert share([], 5) == []
    columns = (Column("A", flexible=True), Column("B", drop=1), Column("C"))
    assert fit(columns, (30, 8, 6), 60) == {0: 30, 1: 8, 2: 6}
    assert fit(columns, (30, 8, 6), 40) == {0: 22, 1: 8, 2: 6}
    assert fit(columns, (30, 8, 6), 30) == {0: 22, 2: 6}


@pytest.fixture
def now(monkeypatch):
    """The follower's clock, which stands still until a test adds to `seconds`."""
    clock = SimpleNamespace(seconds=1_000.0, monotonic=lambda: clock.seconds)
    monkeypatch.setattr("koncli.follow.time", clock)
    monkeypatch.setattr("koncli.follow.HEARTBEAT", 3_600_000)
    return clock


def test_an_object_is_read_again_when_it_was_named_or_changes_by_itself_and_else_not(cli, now):
    handle = cli.k.semaphore("s")
    handle.define(1)
    board = Board(cli.k)
    board.follower.read_all()
    assert not board.follower.read_due()
    lease = handle.acquire(ttl="1m")
    assert not board.follower.read_due()
    board.follower.nudged((Kind.SEMAPHORE, "s"))
    now.seconds += 1
    assert board.follower.read_due()

    def in_use() -> int:
        (seen,) = board.frame().objects
        assert isinstance(seen.status, SemaphoreStatus)
        return seen.status.in_use

    assert in_use() == 1
    lease.release()
    now.seconds += 10
    board.follower.read_due()
    assert in_use() == 1
    now.seconds += 60
    assert (board.follower.read_due(), in_use()) == (True, 0), "it is read at the lease's end without a nudge"


def test_an_object_that_is_named_all_the_time_is_read_now_and_then(cli, now):
    cli.k.barrier("b").define(1)
    board = Board(cli.k)
    board.follower.read_all()
    for _ in range(1000):
        board.follower.nudged((Kind.BARRIER, "b"))
    assert not board.follower.read_due()
    now.seconds += 1
    assert board.follower.read_due()
    assert not board.follower.read_due()


def test_a_deleted_object_goes_and_its_events_stay(cli: Cli) -> None:
    cli.k.barrier("b").define(1)
    board = Board(cli.k)
    board.follower.read_all()
    cli.k.barrier("b").delete()
    board.follower.read_all()
    shown = board.frame()
    assert shown.objects == ()
    assert shown.events


def test_once_prints_plain_text_and_needs_no_rich(cli: Cli) -> None:
    cli.k.semaphore("s").define(1)
    cli.k.semaphore("s").acquire(holder="worker-7")
    for arguments in (("top", "--once"), ("top",)):
        printed = cli.ok(*arguments).out
        assert "\x1b" not in printed
        assert re.search(r"^worker-7 +semaphore/s ", printed, re.MULTILINE)
        assert re.search(r"granted +semaphore/s +worker-7 ", printed, re.MULTILINE)
    assert cli.ok("top", "-o", "name").out == "semaphore/s\n"
    document = cli.ok("top", "-o", "json").json
    assert [(each["kind"], each["inUse"]) for each in document["objects"]] == [("Semaphore", 1)]
    assert document["events"][-1]["type"] == "granted"
    loaded = modules(
        "import sys; sys.argv = 'koncli top --once'.split(); from koncli.main import main; main()",
        cli,
    )
    assert "koncli.screen.layout" in loaded
    assert not loaded & {"rich", "koncli.screen.live"}


def test_a_server_that_is_away_at_the_start_is_an_error(cli: Cli) -> None:
    failed = cli("top", KONDUCTOR_REDIS_URL="redis://127.0.0.1:1", KONDUCTOR_RETRIES="0")
    assert failed.code == 5
    assert "cannot be reached" in failed.error


def test_a_pod_with_wait_for_appears_without_a_nudge_and_counts_as_a_waiter(cli, now):
    unmet = Unmet(check("Job", "import", "Complete", "Running"), "pending", "Running")
    board = Board(cli.k)
    board.follower.read_all()
    cli.k.driver.run(gated_pods.publish(cli.k.namespace, [GatedPod("report-x", 1, (unmet,))]))
    now.seconds += FINISH_AGAIN_SECONDS
    assert board.follower.read_due()
    assert "1 waiter" in plain(head(board.frame(), 0))


@pytest.mark.parametrize("rest, times", [(0, [0, 3, 6, 9]), (5, [0, 5, 10])])
def test_an_idle_namespace_is_read_no_more_often_than_the_rest_allows(now, rest, times):
    finished = []
    began = now.seconds
    follower = Follower(None, list, lambda _: -1, rest=rest, finish=lambda: finished.append(now.seconds - began))
    for _ in range(11):
        follower.read_due()
        now.seconds += 1
    assert finished == times


def test_a_lease_that_is_bound_to_a_pod_does_not_last_for_ever() -> None:
    holder = Holder(holder="p", permits=1, token=1, since_ms=0, expires_ms=None, grace_ms=30_000)
    shown = sections(frame(replace(semaphore("s", 1, 0), holders=(holder,))), 50.0)
    assert "with its pod" in [span.text for section in shown for row in section.rows for span in row]


@pytest.mark.parametrize("room, height", [(120, None), (80, 24), (60, 24)])
def test_no_command_is_cut_off(room, height):
    job = "migrate-the-orders-of-all-regions-1-4-0"
    pod = GatedPod("web", 1, (Unmet(check("Job", job, "Complete", "Failed"), "failed", "Failed"),))
    shown = Frame("etl", "redis", causes=overview(NamespaceSnapshot("etl", (), WaitNotes(2, gated=(pod,)))).causes)
    text = plain(page(head(shown, 0), sections(shown, 0), room, height))
    assert f"kubectl -n etl describe job/{job}" in re.sub(r" \\\n +", " ", text)
    assert f"koncli rerun job/{job} -n etl" in " ".join(text.split())
    assert height is None or max(map(len, text.splitlines())) <= room


def test_a_name_in_a_command_is_never_split_into_two_arguments():
    pod = GatedPod("web", 1, (Unmet(check("Job", "x" * 60, "Complete", "Failed"), "failed", "Failed"),))
    shown = Frame("etl", "redis", causes=overview(NamespaceSnapshot("etl", (), WaitNotes(2, gated=(pod,)))).causes)
    text = plain(page(head(shown, 0), sections(shown, 0), 60, 24))
    assert ("x \\" in text, "koncli explain" in text) == (False, True)


def test_an_object_that_is_slow_to_read_is_not_read_again_for_each_nudge(now):
    def slow(_key):
        now.seconds += 1
        return -1

    key = (Kind.MUTEX, "table")
    follower = Follower(None, lambda: [key], slow)
    follower.read_all()
    follower.nudged(key)
    assert not follower.read_due()
    now.seconds += 1
    assert follower.read_due()
