"""The keys of a keyed object: idle ones make room at the limit, its lists end with them, and they are read in pages."""

import pytest

from konductor_core.errors import Denied
from konductor_core.flows.maintenance import gated_waiters
from konductor_core.flows.reading import snapshots
from konductor_core.storage.keys import keys_limit
from konductor_core.storage.reply_codes import Code
from konductor_core.values.identity import Kind
from tests.lua.keyed import USES, define, parts, read_keys

SECOND = 1_000
HOUR = 3_600 * SECOND
LIMIT = 10_000


def meta(kind):
    return f"konductor:{{team}}:{kind}:x"


def fill(bench, kind, count=0):
    """Bring the object to its limit, or to `count`, with keys that cannot make room."""
    count = count or keys_limit(Kind.parse(kind))
    listed, later = f"{meta(kind)}:keys", bench.clock.now_ms() + 1_000 * HOUR
    names = [f"full-{number}" for number in range(count - bench.client.zcard(listed))]
    bench.client.zadd(listed, {name: later + number for number, name in enumerate(names)})
    for name in names[:25]:  # those that are looked at
        bench.client.hset(f"{meta(kind)}/{name}", "done", 1)


def test_the_key_that_has_been_idle_for_longest_makes_room(bench):
    define(bench, "mutex")
    for key in ("b", "a", "c"):
        bench.k.mutex("x", key=key).lock(timeout=0).release()
        bench.clock.advance(SECOND)
    fill(bench, "mutex")
    bench.k.mutex("x", key="new").lock(timeout=0)
    assert [bool(bench.client.exists(f"{meta('mutex')}/{key}")) for key in "abc"] == [True, False, True]
    assert all(":did:" in each for each in bench.client.keys(f"{meta('mutex')}/b*"))
    assert bench.client.zcard(f"{meta('mutex')}:keys") == LIMIT


def test_an_idle_key_of_an_earlier_release_makes_room(bench):
    define(bench, "mutex")
    bench.k.mutex("x", key="old").lock(timeout=0).release()
    bench.client.delete(f"{meta('mutex')}:ends")
    fill(bench, "mutex")
    bench.k.mutex("x", key="new").lock(timeout=0)
    assert not bench.client.exists(f"{meta('mutex')}/old")


@pytest.mark.parametrize("spec", [{"window": "10m"}, {"ttl": "10m"}], ids=["start", "lease"])
def test_a_key_makes_room_once_its_use_has_ended_by_itself(bench, spec):
    define(bench, "semaphore", key_ttl="1h", **spec)
    bench.ask("a", name="x/used").attempt()
    fill(bench, "semaphore")
    with pytest.raises(Denied, match=r"^semaphore/x has 10,000 keys, the limit, and none can make room$"):
        bench.k.semaphore("x", key="new").acquire(timeout=0)
    assert not parts(bench)
    bench.clock.advance(601 * SECOND)
    bench.k.semaphore("x", key="new").acquire(timeout=0)


@pytest.mark.parametrize("end", ["granted", "cancelled", "died"])
def test_a_key_stays_while_a_request_that_names_it_waits_for_another_object(bench, end):
    define(bench, "semaphore", key_ttl="1h")
    bench.semaphore(1, name="y")
    holder = bench.k.semaphore("y").acquire(timeout=0, ttl="1h")
    request = bench.ask("a", several={"x/wanted": 1, "y": 1})
    assert request.wait().code == Code.QUEUED
    bench.k.semaphore("x", key="wanted").acquire(timeout=0).release()
    fill(bench, "semaphore")
    with pytest.raises(Denied):
        bench.k.semaphore("x", key="new").acquire(timeout=0)
    if end == "granted":
        holder.release()
        assert request.wait().granted
        bench.k.semaphore("x", key="wanted").release("a")
    elif end == "cancelled":
        request.cancel()
    else:
        bench.clock.advance(61 * SECOND)
    bench.k.semaphore("x", key="new").acquire(timeout=0)


def test_a_key_with_a_short_ttl_is_kept_for_a_request_that_waits_for_another_object(bench):
    define(bench, "semaphore", key_ttl="1s")
    bench.semaphore(1, name="y")
    holder = bench.k.semaphore("y").acquire(timeout=0, ttl="1h")
    request = bench.ask("a", several={"x/wanted": 1, "y": 1})
    request.wait()
    bench.clock.advance(20 * SECOND)
    holder.release()
    assert request.messages()[-1].startswith("granted ")


def test_no_key_makes_room_for_another_of_the_same_request(bench):
    define(bench, "semaphore")
    bench.k.semaphore("x", key="idle").acquire(timeout=0).release()
    fill(bench, "semaphore")
    with pytest.raises(Denied):
        bench.ask("a", several={"x/idle": 1, "x/new": 1}).attempt()


@pytest.mark.parametrize("use", ["done", "failed", "barrier", "waitgroup", "gate"])
def test_a_key_that_remembers_something_makes_no_room(bench, use):
    kind = "once" if use in {"done", "failed"} else use
    define(bench, kind)
    used = USES[kind](bench.k)
    if use == "done":
        used.complete()
    elif use == "failed":
        used.fail("no")
    fill(bench, kind)
    with pytest.raises(Denied, match="20,000 keys"):
        getattr(bench.k, kind)("x", key="another").wait(timeout=0)
    assert parts(bench)


def test_tokens_grow_over_the_removal_of_a_key_while_the_clock_is_behind(fake):
    define(fake, "mutex")
    with fake.k.mutex("x", key="a").lock(timeout=0) as first:
        pass
    fill(fake, "mutex")
    fake.k.mutex("x", key="b").lock(timeout=0).release()
    assert not fake.client.exists(f"{meta('mutex')}/a")
    fake.clock.advance(-HOUR)
    assert fake.k.mutex("x", key="a").lock(timeout=0).token > first.token


@pytest.mark.parametrize("kind", [*USES, "mutex", "lease", "window", "waiter"])
def test_nothing_is_left_of_keys_that_have_expired(bench, kind):
    """Nobody releases and nobody reads."""
    spec = {"window": "1m"} if kind == "window" else {}
    actual = "semaphore" if kind in {"window", "waiter"} else kind
    define(bench, actual, key_ttl="30m", **spec)
    bench.clock.advance(HOUR)
    before = set(bench.all_keys())
    if kind in USES:
        USES[kind](bench.k)
    elif kind in {"mutex", "lease"}:
        bench.k.acquire_all({f"{kind}/x/new": 1}, timeout=0)
    else:
        bench.ask("a", name="x/new").wait()
        bench.ask("b", several={"x/new": 1, "x/other": 1}).wait()
    bench.clock.advance(2 * HOUR)
    assert set(bench.all_keys()) - {"konductor:{team}:dirty"} <= before


def test_starts_that_have_left_their_window_are_not_counted_as_in_use(bench):
    define(bench, "semaphore", window="1m", key_ttl="1h")
    for number in range(30):
        bench.ask("a", name=f"x/{number}").attempt()
        bench.requests.clear()
    bench.clock.advance(61 * SECOND)
    bench.ask("a", name="x/new").attempt()
    keys = bench.k.semaphore("x").keys(2)
    assert (keys.total, keys.busy) == (31, 1)


def test_more_keys_than_a_page_has_are_read_in_several_calls(bench):
    define(bench, "mutex")
    for number in range(130):
        lock = bench.k.mutex("x", key=number).lock(timeout=0)
        if number % 2:
            lock.release()
    keys = bench.keys("x", Kind.MUTEX)
    assert len(bench.fcall("keys_read", keys.meta, "busy", 0, 1_000, 1, 0)[7:]) // 2 == 20
    busy = bench.k.driver.run(snapshots.read_keys(keys, 1_000))
    assert sorted(int(each.key) for each in busy.statuses) == list(range(0, 130, 2))
    assert len(bench.k.driver.run(snapshots.read_keys(keys, 50, skip=20)).statuses) == 45
    assert len(bench.k.mutex("x").keys(1_000).statuses) == 130
    assert read_keys(bench, "mutex").total == 130


@pytest.mark.parametrize("kind", ["barrier", "waitgroup", "gate"])
def test_a_key_knows_whether_one_that_began_later_has_opened(bench, kind):
    define(bench, kind)
    runs = [getattr(bench.k, kind)("x", key=key) for key in "abcd"]
    for run in runs:
        bench.k.driver.run(gated_waiters.count_waiter(run._keys, "pod", "uid"))
        bench.clock.advance(SECOND)
    for run in (runs[2], runs[0]):
        if kind == "barrier":
            for number in range(run.status().spec.expected):
                run.arrive(f"worker-{number}")
        elif kind == "waitgroup":
            run.add("a")
            run.done("a")
        else:
            run.open()
    assert [run.status().has_later_success for run in runs] == [True, True, False, False]


@pytest.mark.parametrize("kind", ["barrier", "waitgroup", "gate", "once"])
def test_the_default_key_ttl_has_room_for_a_run_a_minute(bench, kind):
    define(bench, kind)
    fill(bench, kind, 12_600)  # a key may last for a week and a quarter
    USES[kind](bench.k)


@pytest.mark.parametrize("end", ["reset", "recreation", "replacement"])
def test_a_key_that_is_held_again_after_its_object_has_ended_is_listed(bench, end):
    table = define(bench, "semaphore", owner="cr/1" if end == "replacement" else "cli")
    for key in ("orders", "users"):
        bench.k.semaphore("x", key=key).acquire(timeout=0).release()
    if end == "reset":
        table.reset()
    elif end == "recreation":
        table.delete()
        define(bench, "semaphore")
    else:
        define(bench, "semaphore", window="1m", owner="cr/2")
    for key in ("orders", "users"):
        bench.k.semaphore("x", key=key).acquire(timeout=0)
    listed = table.keys()
    assert (listed.total, listed.busy) == (2, 2)
    assert sorted(status.key for status in listed.statuses) == ["orders", "users"]
