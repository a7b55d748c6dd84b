"""Keyed objects: each key has a state of its own under the object's spec, and is forgotten when it is unused."""

from typing import TYPE_CHECKING

import pytest

from konductor_core import Konductor
from konductor_core.errors import (
    AlreadyDone,
    BarrierFailed,
    BelowZero,
    InvalidInput,
    KeyNeeded,
    NotFound,
    WaitTimeout,
    WouldBlock,
)
from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.flows.maintenance.dirty_set import changed
from konductor_core.flows.maintenance.object_metadata import keep_key
from konductor_core.flows.reading import snapshots
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner
from tests.lua.audit import assert_only_passing_keys, keys_without_ttl
from tests.lua.bench import NAMESPACE, ODD_NAMES, Request
from tests.lua.keyed import USES, define, parts, read_keys

if TYPE_CHECKING:
    from konductor_core.flows.protocol.steps import Progress
    from tests.lua.bench import Bench

SECOND = 1_000
HOUR = 3_600 * SECOND
DAY = 24 * HOUR

WAITS = ("barrier", "waitgroup", "gate", "once")


def ask(bench: Bench, holder: str, *refs: str, ttl_ms: int | None = None) -> Request:
    """Return a request for one permit of each key, like `semaphore/x/new`."""
    objects = tuple(
        ObjectKeys(NAMESPACE, Kind.parse(kind), name, key) for kind, name, key in (r.split("/") for r in refs)
    )
    return Request(bench, AcquireRequest(objects, (1,) * len(refs), holder, ttl_ms=ttl_ms, owner=Owner()))


# -------------------------------------------------------------- first use


def test_each_key_of_a_mutex_is_a_lock_of_its_own(bench: Bench) -> None:
    define(bench, "mutex")
    orders, customers = (bench.k.mutex("x", key=key) for key in ("orders", "customers"))
    first = orders.lock(timeout=0, holder="a")
    assert customers.lock(timeout=0, holder="b").ref == "mutex/x/customers"
    with pytest.raises(WouldBlock):
        orders.lock(timeout=0, holder="b")
    first.release()
    assert orders.lock(timeout=0, holder="b").token > first.token


@pytest.mark.parametrize("kind", USES)
def test_the_first_use_makes_a_key_with_the_spec_of_its_object(bench: Bench, kind: str) -> None:
    handle = define(bench, kind, labels={"team": "etl"})
    USES[kind](bench.k)
    status = getattr(bench.k, kind)("x", key="new").status()
    assert (status.name, status.key, status.owner) == ("x", "new", "cli")
    assert (status.spec, status.labels) == (handle.status().spec, {"team": "etl"})


@pytest.mark.parametrize("kind", WAITS)
def test_a_wait_makes_a_key_too(bench: Bench, kind: str) -> None:
    define(bench, kind)
    with pytest.raises(WaitTimeout):
        getattr(bench.k, kind)("x", key="new").wait(timeout=0)
    assert parts(bench)


@pytest.mark.parametrize("kind", USES)
def test_reading_a_key_that_was_not_used_says_so_and_makes_none(bench: Bench, kind: str) -> None:
    define(bench, kind)
    with pytest.raises(NotFound) as missing:
        getattr(bench.k, kind)("x", key="new").status()
    assert missing.value.message == f"{kind}/x/new does not exist in namespace team"
    assert missing.value.hint == "its first use creates it, and it is forgotten after its last"
    assert not parts(bench)


def test_what_ends_something_makes_no_key(bench: Bench) -> None:
    define(bench, "mutex")
    with pytest.raises(NotFound):
        bench.k.mutex("x", key="new").unlock("a")
    define(bench, "waitgroup")
    with pytest.raises(NotFound):
        bench.k.waitgroup("x", key="new").done("a", exist_timeout=0)
    assert not parts(bench)


@pytest.mark.parametrize("kind", USES)
def test_a_keyed_object_without_a_key_is_refused_with_the_ways_out(bench: Bench, kind: str) -> None:
    define(bench, kind)
    verbs = {"gate": "wait", "barrier": "arrive", "waitgroup": "add", "once": "wait", "rwmutex": "read"}
    before = bench.dump()
    with pytest.raises(KeyNeeded) as refusal:
        getattr(getattr(bench.k, kind)("x"), verbs.get(kind, "acquire"))()
    assert refusal.value.message == f"{kind}/x is keyed, and no key was named"
    run = ", or a run with --run, KONDUCTOR_RUN or run=" if Kind.parse(kind).opens else ""
    assert refusal.value.hint == f"name one, like {kind}/x/KEY{run}"
    assert bench.dump() == before


def test_a_key_of_an_object_that_is_not_keyed_is_refused(bench: Bench) -> None:
    bench.semaphore(1)
    with pytest.raises(InvalidInput, match=r"^semaphore/x is not keyed$"):
        bench.k.semaphore("x", key="new").acquire(timeout=0)
    assert not parts(bench)


@pytest.mark.parametrize("key", ODD_NAMES)
def test_any_printable_text_can_be_a_key(bench: Bench, key: str) -> None:
    define(bench, "semaphore")
    bench.k.semaphore("x", key=key).acquire(timeout=0, holder="a")
    (status,) = read_keys(bench, "semaphore").statuses
    assert (status.key, status.holders[0].holder) == (key, "a")  # type: ignore[attr-defined]


# ------------------------------------------------------------- forgetting


@pytest.mark.parametrize("kind", USES)
def test_a_key_vanishes_without_a_trace_after_its_last_use(bench: Bench, kind: str) -> None:
    define(bench, kind, key_ttl="30m")
    used = USES[kind](bench.k)
    if kind in {"semaphore", "rwmutex", "once"}:
        used.release()  # type: ignore[attr-defined]
    assert parts(bench)
    bench.clock.advance(HOUR // 2 - SECOND)
    assert parts(bench)
    bench.clock.advance(HOUR // 8 + 2 * SECOND)
    assert not parts(bench)
    assert read_keys(bench, kind).total == 0
    getattr(bench.k, kind)("x").delete()
    assert_only_passing_keys(bench.client)


def test_a_key_is_kept_while_a_lease_lives_that_is_longer_than_its_ttl(bench: Bench) -> None:
    define(bench, "semaphore", key_ttl="1m", permits=2)
    long = bench.k.semaphore("x", key="new").acquire(timeout=0, ttl="2h", holder="long")
    short = bench.k.semaphore("x", key="new").acquire(timeout=0, ttl="1s", permits=1, holder="short")
    short.release()
    bench.clock.advance(HOUR)
    assert [each.holder for each in bench.k.semaphore("x", key="new").status().holders] == ["long"]
    long.release()
    bench.clock.advance(75 * SECOND + 1)
    assert not parts(bench)


def test_a_key_is_kept_while_a_pod_holds_it_without_an_end(bench: Bench) -> None:
    define(bench, "mutex", key_ttl="1m")
    lease = bench.k.mutex("x", key="new").lock(timeout=0, ttl=0, force=True)
    bench.clock.advance(30 * DAY)
    assert bench.k.mutex("x", key="new").status().phase == "Locked"
    lease.release()
    assert not [each for each in keys_without_ttl(bench.client) if "/new" in each]
    bench.clock.advance(75 * SECOND + 1)
    assert not parts(bench)


def test_a_key_is_kept_while_a_request_waits_for_it(bench: Bench) -> None:
    define(bench, "semaphore", key_ttl="1s", permits=0)
    request = ask(bench, "a", "semaphore/x/new")
    assert request.wait().code == Code.QUEUED
    for _ in range(3):
        bench.clock.advance(25 * SECOND)
        assert request.wait().position == 1
    request.cancel()
    bench.clock.advance(2 * SECOND)
    assert not parts(bench)


def test_a_once_that_is_done_stays_done_for_a_week(bench: Bench) -> None:
    define(bench, "once")
    bench.k.once("x", key="new").run(lambda: "42", holder="a")
    bench.clock.advance(7 * DAY - HOUR)
    with pytest.raises(AlreadyDone):
        bench.k.once("x", key="new").begin(timeout=0)
    assert bench.k.once("x", key="new").status().result == "42"


# ------------------------------------------------------- changes of the object


def test_a_change_of_the_spec_holds_from_the_next_use_of_each_key(bench: Bench) -> None:
    semaphore = define(bench, "semaphore")
    bench.k.semaphore("x", key="new").acquire(timeout=0, holder="a")
    waiter = ask(bench, "b", "semaphore/x/new")
    assert waiter.wait().code == Code.QUEUED
    semaphore.define(2, keyed=True)
    assert waiter.wait().granted
    semaphore.define(1, keyed=True)
    assert bench.k.semaphore("x", key="new").status().spec.permits == 1


def test_lowering_what_a_barrier_expects_opens_its_keys_at_their_next_use(bench: Bench) -> None:
    barrier = define(bench, "barrier")
    bench.k.barrier("x", key="new").arrive("a")
    barrier.define(1, keyed=True)
    assert bench.k.barrier("x", key="new").wait(timeout=0).arrived == 1


@pytest.mark.parametrize("end", ["delete", "reset"])
def test_the_end_of_an_objects_epoch_ends_that_of_its_keys(bench: Bench, end: str) -> None:
    mutex = define(bench, "mutex")
    lease = bench.k.mutex("x", key="new").lock(timeout=0, holder="a")
    getattr(mutex, end)()
    define(bench, "mutex")
    with pytest.raises(NotFound):
        lease.renew()
    assert bench.k.mutex("x", key="new").lock(timeout=0, holder="b").token > lease.token
    barrier = define(bench, "barrier")
    bench.k.barrier("x", key="new").arrive("a")
    getattr(barrier, end)()
    define(bench, "barrier")
    assert bench.k.barrier("x", key="new").arrive("b").arrived == 1


def test_a_custom_resource_that_replaces_another_takes_over_the_living_leases_of_its_keys(bench: Bench) -> None:
    mutex = define(bench, "mutex", owner="cr/1")
    key = bench.k.mutex("x", key="new")
    lease = key.lock(timeout=0, holder="a")
    for former, present in (("cr/1", "cr/2"), ("cr/2", "cr/3")):
        mutex.delete(owner=former)
        with pytest.raises(WouldBlock):
            key.lock(timeout=0, holder="b")
        define(bench, "mutex", owner=present)
    assert lease.renew().token == lease.token
    assert [each.key for each in read_keys(bench, "mutex").statuses] == ["new"]
    with pytest.raises(WouldBlock):
        key.lock(timeout=0, holder="b")
    lease.release()
    assert key.lock(timeout=0, holder="b").token > lease.token


@pytest.mark.parametrize("seconds, holders", [(1, [["a"]]), (61, [])])
def test_a_successor_lists_the_keys_that_it_takes_over_before_their_next_use(bench, seconds, holders):
    """A restore knows only the leases that the status has listed."""
    mutex = define(bench, "mutex", owner="cr/1")
    bench.k.mutex("x", key="new").lock(timeout=0, holder="a", ttl="1h")
    ask(bench, "b", "mutex/x/endless", ttl_ms=0).attempt()
    mutex.delete(owner="cr/1")
    assert not [key for key in keys_without_ttl(bench.client) if "mutex/x" in key or "mutex:x" in key]
    bench.clock.advance(seconds * 1000)
    define(bench, "mutex", owner="cr/2")
    listed = read_keys(bench, "mutex").statuses
    assert [[lease.holder for lease in key.holders] for key in listed if key.holders] == holders


@pytest.mark.parametrize("end", ["delete", "reset"])
@pytest.mark.extended(after=1)
def test_keys_that_are_held_without_an_end_vanish_after_their_object_has_ended(bench: Bench, end: str) -> None:
    semaphore = define(bench, "semaphore", permits=110)
    for holder in range(110):
        ask(bench, f"pod-{holder}", "semaphore/x/new", ttl_ms=0).attempt()
    ask(bench, "b", "semaphore/x/other", ttl_ms=0).attempt()
    getattr(semaphore, end)()
    assert not [each for each in keys_without_ttl(bench.client) if "/new" in each or "/other" in each]
    if end == "reset":
        assert ask(bench, "pod-1", "semaphore/x/new").attempt().granted
        assert bench.k.semaphore("x", key="new").status().in_use == 1


def test_an_object_cannot_become_keyed_or_stop_being_it(bench: Bench) -> None:
    bench.semaphore(1)
    with pytest.raises(InvalidInput, match=r"^semaphore/x is not keyed, and that cannot change$"):
        bench.semaphore(1, keyed=True)
    barrier = define(bench, "barrier")
    with pytest.raises(InvalidInput, match=r"^barrier/x is keyed, and that cannot change$"):
        barrier.define(2)
    for keyed, kind in ((True, "semaphore"), (False, "barrier")):  # but another resource of the name may differ
        getattr(bench.k, kind)("y").define(2, keyed=not keyed, owner="cr/1")
        getattr(bench.k, kind)("y").define(2, keyed=keyed, owner="cr/2")
        assert getattr(bench.k, kind)("y").status().spec.keyed is keyed


def test_a_key_has_no_spec_of_its_own(bench: Bench) -> None:
    with pytest.raises(InvalidInput, match=r"^mutex/x/new is a key of mutex/x, and has its spec: define that$"):
        bench.k.mutex("x", key="new").define()


@pytest.mark.parametrize("kind", ["semaphore", "barrier"])
def test_a_key_can_be_deleted_though_a_custom_resource_owns_its_object(bench: Bench, kind: str) -> None:
    define(bench, kind, owner="cr/1")
    USES[kind](bench.k)
    assert getattr(bench.k, kind)("x", key="new").delete()
    assert read_keys(bench, kind).total == 0
    assert not [each for each in keys_without_ttl(bench.client) if "/new" in each]


def test_who_waits_for_keys_of_an_absent_object_is_called_when_it_is_created(bench: Bench) -> None:
    waiter = ask(bench, "a", "semaphore/x/new")
    assert waiter.wait().code == Code.ABSENT
    define(bench, "semaphore")
    assert waiter.messages() == ["look"]
    assert waiter.wait().granted


# ------------------------------------------------------------ like any object


def test_a_timeout_begins_with_the_key(bench: Bench) -> None:
    define(bench, "barrier", timeout="1h")
    bench.clock.advance(2 * HOUR)
    bench.k.barrier("x", key="new").arrive("a")
    bench.clock.advance(HOUR + SECOND)
    with pytest.raises(BarrierFailed, match="timeout with 1/2 arrived"):
        bench.k.barrier("x", key="new").arrive("b")
    assert bench.k.barrier("x", key="later").arrive("b").arrived == 1


def test_each_key_of_a_cyclic_barrier_has_cycles_of_its_own(bench: Bench) -> None:
    define(bench, "barrier", cyclic=True)
    for holder in "ab":
        bench.k.barrier("x", key="new").arrive(holder)
    assert bench.k.barrier("x", key="new").arrive("a").cycle == 2
    assert bench.k.barrier("x", key="other").arrive("a").cycle == 1


def test_a_request_for_several_keys_gets_all_or_none(bench: Bench) -> None:
    define(bench, "mutex")
    with bench.k.mutex("x", key="b").lock(timeout=0, holder="other"):
        both = ask(bench, "me", "mutex/x/a", "mutex/x/b")
        assert both.wait().code == Code.QUEUED
        assert bench.k.mutex("x", key="a").status().phase == "Unlocked"
    assert both.wait().granted
    assert bench.k.mutex("x", key="a").status().phase == "Locked"


def test_members_count_by_key(bench: Bench) -> None:
    define(bench, "waitgroup")
    bench.k.waitgroup("x", key="a").add("m")
    bench.k.waitgroup("x", key="b").add("n")
    with pytest.raises(BelowZero):
        bench.k.waitgroup("x", key="b").done("m")
    assert bench.k.waitgroup("x", key="a").done("m").phase == "Done"


# ------------------------------------------------------------- what it shows


def test_a_change_of_a_key_is_announced_as_one_of_its_object(bench: Bench) -> None:
    define(bench, "mutex")
    bench.client.delete(f"konductor:{{{NAMESPACE}}}:dirty")
    for key in "abc":
        bench.k.mutex("x", key=key).lock(timeout=0)
    assert bench.k.driver.run(changed(NAMESPACE)) == ["mutex/x"]


def test_the_history_of_an_object_has_what_happened_to_its_keys(bench: Bench) -> None:
    define(bench, "barrier", expected=1)
    bench.k.barrier("x", key="new").arrive("a")
    *_, event = bench.k.barrier("x").events()
    assert (event.type, event.key, event.permits) == ("opened", "new", 1)
    assert [each.type for each in bench.k.barrier("x", key="new").events()] == ["created", "arrived", "opened"]


def test_the_busiest_and_the_newest_keys_are_listed_with_totals(bench: Bench) -> None:
    define(bench, "semaphore", permits=3)
    for key, number in (("idle", 1), ("two", 2), ("one", 1), ("three", 3), ("free", 1)):
        for holder in range(number):
            bench.k.semaphore("x", key=key).acquire(timeout=0, holder=f"h{holder}", ttl="10m")
        if key in {"idle", "free"}:
            bench.k.semaphore("x", key=key).release("h0")
    found = read_keys(bench, "semaphore", busiest=2, latest=1)
    assert (found.total, found.busy, found.longest_ms) == (5, 3, 600_000)
    assert [status.key for status in found.statuses] == ["three", "two", "free"]
    assert [status.key for status in read_keys(bench, "semaphore", busiest=2, latest=0, skip=2).statuses] == ["one"]


def test_a_lease_that_ended_unseen_does_not_count_as_busy_once_its_key_is_read(bench: Bench) -> None:
    define(bench, "mutex")
    bench.k.mutex("x", key="new").lock(timeout=0, ttl="10s")
    assert 9 * SECOND < read_keys(bench, "mutex").next_change_ms <= 10 * SECOND
    bench.clock.advance(11 * SECOND)
    assert read_keys(bench, "mutex").statuses[0].phase == "Unlocked"  # type: ignore[attr-defined]
    assert read_keys(bench, "mutex").busy == 0


# ----------------------------------------------------------------------- runs


def with_run(bench: Bench) -> Konductor:
    """Return a client with a run, on the same backend."""
    k = Konductor("redis://nowhere", namespace=NAMESPACE, run="2026-12-17")
    k.driver = bench.k.driver
    return k


@pytest.fixture
def night(bench: Bench) -> Konductor:
    return with_run(bench)


def test_a_run_is_the_key_of_keyed_objects_that_open(bench: Bench, night: Konductor) -> None:
    for kind in WAITS:
        define(bench, kind)
    night.barrier("x").arrive("a")
    night.waitgroup("x").add("m")
    night.gate("x").open()
    night.once("x").run(lambda: None)
    for kind in WAITS:
        assert getattr(night, kind)("x").status().key == "2026-12-17"
        assert [status.key for status in read_keys(bench, kind).statuses] == ["2026-12-17"]
    night.barrier("x").reset()
    night.barrier("x", key="2026-12-16").arrive("a")
    assert night.barrier("x", key="2026-12-16").status().arrived == 1
    assert night.barrier("x").status().arrived == 0
    assert night.barrier("x").delete()
    assert bench.k.barrier("x").status().key == "", "the barrier itself stays"


def test_a_run_changes_nothing_for_objects_that_are_not_keyed(bench: Bench, night: Konductor) -> None:
    bench.barrier(2)
    barrier = night.barrier("b")
    assert (barrier.arrive("a").arrived, barrier.arrive("b").phase, barrier.wait(timeout=0).arrived) == (1, "Open", 2)


def test_a_run_is_no_key_of_what_grants_permits(bench: Bench, night: Konductor) -> None:
    define(bench, "mutex")
    with pytest.raises(KeyNeeded):
        night.mutex("x").lock(timeout=0)


def test_a_run_is_used_for_an_object_that_is_created_as_keyed_during_the_call(real: Bench) -> None:
    night, reports = with_run(real), list[str]()

    def create(progress: Progress) -> None:
        if not reports:
            define(real, "barrier", expected=1)
            define(real, "once")
        reports.append(progress.text)

    assert night.barrier("x").arrive("a", on_progress=create).phase == "Open"
    assert night.barrier("x").wait(timeout=0).arrived == 1
    reports.clear()
    real.k.once("x").delete()
    with night.once("x").begin(on_progress=create) as run:
        assert run.ref == "once/x/2026-12-17"
    reports.clear()
    real.k.barrier("x").delete()
    with pytest.raises(WaitTimeout, match=r"waiting for barrier/x: 0/1 arrived"):
        night.barrier("x").wait(timeout=1, on_progress=create)
    assert read_keys(real, "barrier").total == 1


@pytest.mark.parametrize("second", ["mutex/keyed", "mutex/plain/x"])
def test_a_request_that_is_refused_for_its_second_object_leaves_no_key_without_a_ttl(bench, second):
    for name in ("first", "keyed", "plain"):
        bench.k.mutex(name).define(keyed=name != "plain")
    with pytest.raises(InvalidInput):
        bench.k.acquire_all({"mutex/first/new": 1, second: 1}, timeout=0)
    assert -1 not in {bench.client.pttl(key) for key in bench.client.keys("*first/new*")}


@pytest.mark.parametrize("kind,spec", [("barrier", 1), ("gate", ["job/migrate"])])
def test_the_timeout_of_a_keyed_object_is_that_of_each_key_alone(bench, kind, spec):
    whole = getattr(bench.k, kind)("x")
    whole.define(spec, timeout="10s", keyed=True)
    bench.clock.advance(11_000)
    status = bench.k.driver.run(snapshots.read_summary(bench.keys("x", Kind.parse(kind))))
    assert (status.phase, status.deadline_ms, status.next_change_ms) == ("Waiting", None, -1)


@pytest.mark.parametrize("kind", [kind for kind in Kind if kind.opens])
def test_keeping_a_key_prolongs_it_and_makes_none(bench, kind):
    handle = getattr(bench.k, kind.key)
    handle("x").define(*{Kind.BARRIER: [1], Kind.GATE: [[]]}.get(kind, []), keyed=True, key_ttl="1m")
    key, meta = handle("x", key="a"), f"{bench.keys('x', kind).meta}/a"
    bench.k.driver.run(keep_key(key._keys))
    assert not bench.client.exists(meta)
    {
        Kind.BARRIER: lambda: key.arrive("one"),
        Kind.GATE: lambda: key.open(),  # noqa: PLW0108 - only a gate has the method
        Kind.ONCE: lambda: key.begin(ttl="10s").complete(),
        Kind.WAITGROUP: lambda: (key.add("one"), key.done("one")),
    }[kind]()
    parts = set(bench.client.keys(f"{meta}*")) - set(bench.client.keys(f"{meta}:did:*"))
    for _ in range(4):
        bench.clock.advance(40_000)
        bench.k.driver.run(keep_key(key._keys))
    assert key.status().phase in {"Open", "Done"}
    assert bench.client.exists(*parts) == len(parts)
    bench.clock.advance(80_000)
    assert not bench.client.exists(*parts)


@pytest.mark.parametrize("ttl", ["10s", 0])
def test_the_longest_ttl_covers_the_leases_from_before_a_change_of_the_ttl(bench, ttl):
    bench.semaphore(1, keyed=True, ttl="1h")
    assert bench.ask("a", name="x/new").attempt().granted
    bench.semaphore(1, keyed=True, ttl=ttl)
    assert read_keys(bench, "semaphore").longest_ms == 3_600_000
    bench.semaphore(1, keyed=True, ttl="2h")
    assert bench.ask("a", name="x/other").attempt().granted
    assert read_keys(bench, "semaphore").longest_ms == 7_200_000
