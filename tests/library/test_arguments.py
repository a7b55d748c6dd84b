"""Specs as mappings, numbers and UUIDs as keys, and the time until a window has room."""

from datetime import date
from uuid import UUID

import pytest

from konductor_core import AsyncKonductor, InvalidInput, Kind, Konductor, WouldBlock
from konductor_core.models import BarrierSpec
from konductor_core.values.amounts import MODE_PERMITS

pytestmark = pytest.mark.connections


SPECS = {
    Kind.SEMAPHORE: {"permits": 3, "ttl": "30s"},
    Kind.BARRIER: {"expected": 2},
    Kind.GATE: {"conditions": [{"type": "Job", "name": "migrate", "state": "Complete"}]},
    Kind.WAITGROUP: {},
    **{kind: {"ttl": "30s"} for kind in (Kind.MUTEX, Kind.RWMUTEX, Kind.LEASE, Kind.ONCE)},
}


@pytest.mark.parametrize("kind", Kind)
def test_define_spec_takes_the_spec_of_a_manifest(k, kind):
    handle = getattr(k, kind.key)("x")
    assert handle.define_spec(SPECS[kind]).action == "created"
    assert SPECS[kind].items() <= handle.status().spec.to_dict().items()
    assert handle.define_spec(handle.status().spec).action == "unchanged"


@pytest.mark.parametrize(
    "spec,problem",
    [({"permit": 2}, "did you mean permits"), (2, "not a mapping"), (BarrierSpec(2), "takes a SemaphoreSpec")],
)
def test_a_wrong_spec_is_refused_with_the_reason(k, spec, problem):
    with pytest.raises(InvalidInput, match=problem):
        k.semaphore("x").define_spec(spec)


@pytest.mark.parametrize("number", [42, 0, -1])
def test_a_whole_number_is_the_key_of_its_digits(k, any_server, number):
    k.mutex("m").define(keyed=True)
    with k.mutex("m", key=number) as lease, pytest.raises(WouldBlock):
        k.mutex("m", key=str(number)).lock(timeout=0)
    assert lease.ref == f"mutex/m/{number}"
    assert Konductor(any_server.url, run=number).settings.run == str(number)


ORDER = "0f8fad5b-d9cb-469f-a165-70867728950e"


@pytest.mark.parametrize("kind", Kind)
def test_a_uuid_is_the_key_of_its_text(k, kind):
    assert f" {kind.key}/x/{ORDER} " in repr(getattr(k, kind.key)("x", key=UUID(ORDER.upper())))


def test_a_uuid_and_its_text_exclude_each_other(k):
    k.mutex("m").define(keyed=True)
    with k.mutex("m", key=UUID(ORDER)), k.mutex("m", key=UUID(int=1)), pytest.raises(WouldBlock):
        k.mutex("m", key=ORDER).lock(timeout=0)


@pytest.mark.parametrize("client", [Konductor, AsyncKonductor])
def test_a_uuid_is_the_run_of_its_text(any_server, client):
    assert client(any_server.url, run=UUID(ORDER)).settings.run == ORDER


@pytest.mark.parametrize("key", [UUID(ORDER), 42])
def test_a_key_of_any_type_has_its_override(k, key):
    k.semaphore("s").define(permits=1, keyed=True, overrides={key: 3})
    with k.semaphore("s", key=key).acquire(3, timeout=0) as lease:
        assert lease.permits == 3


def test_two_spellings_of_a_key_cannot_both_have_an_override(k):
    with pytest.raises(InvalidInput, match="twice"):
        k.semaphore("s").define(permits=1, keyed=True, overrides={UUID(ORDER): 3, ORDER: 2})


@pytest.mark.parametrize("key", [True, 4.2, b"42", date(2026, 12, 24)])
def test_other_types_are_no_keys(k, key):
    with pytest.raises(InvalidInput, match=f"has the type {type(key).__name__}: pass a str, an int or a UUID"):
        k.mutex("m", key=key)


@pytest.mark.parametrize(
    "call",
    [
        lambda k, value: k.semaphore("two").acquire(holder=value),
        lambda k, value: k.acquire_all({value: 1}),
        lambda k, value: k.explain(value),
        lambda k, value: Konductor(k.settings.redis_url, namespace=value),
    ],
    ids=["holder", "acquire_all", "explain", "namespace"],
)
def test_an_object_in_place_of_text_gets_advice_for_python(k, call):
    with pytest.raises(InvalidInput, match="is not text: pass it as a str"):
        call(k, UUID(ORDER))


def test_a_refusal_without_a_window_has_no_retry_after(k):
    with k.semaphore("two").acquire(2), pytest.raises(WouldBlock) as caught:
        k.semaphore("two").acquire(timeout=0)
    assert caught.value.retry_after is None


LOCKING = [("mutex", "lock"), ("rwmutex", "read"), ("rwmutex", "write"), ("lease", "acquire"), ("once", "begin")]


@pytest.mark.parametrize("kind,method", LOCKING)
def test_every_lock_takes_a_priority(k, kind, method):
    handle, priorities = getattr(k, kind)("x"), []
    handle.define()
    holder = handle.take(MODE_PERMITS["write"] if kind == "rwmutex" else 1, holder="first")

    def note_and_release(_progress):
        priorities.extend(waiter.priority for waiter in handle.status().waiters)
        holder.release()

    getattr(handle, method)(priority=5, holder="second", on_progress=note_and_release).release()
    assert priorities == [5]


def test_the_run_of_a_once_takes_a_priority(k):
    once, priorities = k.once("x"), []
    once.define()
    first = once.begin(holder="first")

    def note_and_fail(_progress):
        priorities.extend(waiter.priority for waiter in once.status().waiters)
        first.fail()

    assert once.run(lambda: "done", priority=5, holder="second", on_progress=note_and_fail) == "done"
    assert priorities == [5]


@pytest.mark.parametrize("kind,method", LOCKING)
def test_a_lock_takes_no_number_of_permits(k, kind, method):
    with pytest.raises(TypeError, match=r"^got an unexpected keyword argument 'permits'$"):
        getattr(getattr(k, kind)("x"), method)(permits=2)
