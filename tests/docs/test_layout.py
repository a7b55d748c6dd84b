"""The docstring of `storage/keys.py` has what a server holds, and docs/redis.md shows a part of that."""

import re
import threading
from typing import TYPE_CHECKING, NamedTuple

from konductor_core import Konductor
from konductor_core.flows.acquisition import binding
from konductor_core.flows.acquisition.permits import AcquireRequest, acquire
from konductor_core.flows.maintenance import presence
from konductor_core.flows.maintenance.pod_arrivals import exclude, expect
from konductor_core.storage import keys
from konductor_core.values.identity import Kind
from konductor_core.values.members import JobStamp
from konductor_core.values.process import Owner
from tests.docs.tables import LUA, REDIS, rows, words
from tests.support.looking import look
from tests.support.servers import until

if TYPE_CHECKING:
    import redis

    from tests.support.servers import Server


class Entry(NamedTuple):
    """A key of the docstring, with its description and the fields that are listed below it."""

    pattern: str
    type: str
    text: str
    fields: set[str]


_ENTRY = r"^    (konductor:\S+|o\S*) +(set|zset|string|hash|list|channel|stream) (.*\n(?: {8}.*\n)*)"
LAYOUT = [
    Entry(pattern, kind, text, set(" ".join(re.findall(r"^ {8}(\w+(?: \w+)*)", text, re.MULTILINE)).split()))
    for pattern, kind, text in re.findall(_ENTRY, keys.__doc__ or "", re.MULTILINE)
]
MARKS = {
    "semaphore": "permits",
    "mutex": "permits",
    "barrier": "expected",
    "waitgroup": "anonymous",
    "gate": "conditions",
}
"""Kind → a field that only its hash has: the hashes of all are called o."""

(OF_KEYED,) = (entry.fields for entry in LAYOUT if "keyed" in entry.fields)
"""Further fields in the hashes of keyed objects and of keys."""


def _entry_of(key: str) -> Entry:
    """Return the entry that describes a key found on a server."""
    for entry in LAYOUT:
        for kind in MARKS if entry.pattern.startswith("o") else ("",):
            shape = re.escape(re.sub(r"^o", f"konductor:{{ns}}:{kind}:<name>", entry.pattern))
            is_of_kind = entry.pattern != "o" or MARKS[kind] in entry.fields
            if is_of_kind and re.fullmatch(re.sub(r"<\w+>", "[^:]+", shape), key):
                return entry
    raise AssertionError(f"no entry for {key}")


BRIEF = {"konductor:{ns}:wake:<request>", "o:guard"}
"""Lists on which clients block, so that they exist for no moment."""

CONTROLLERS = (
    "restoring:<token>",
    "origins",
    "functions",
    "users",
    "guests",
    "hosts",
    "marker",
    "mirrors",
    "namespaces",
    "obstacles",
    "refused",
    "denied",
    "shortages",
    "idle",
    "gated",
    "evaluated",
    "pulse",
    "written",
)
"""Keys that only the controller writes."""
MARKED = Owner("p", "uid", installation="blue")
OF_POD = AcquireRequest((keys.ObjectKeys("ns", Kind.SEMAPHORE, "keyed", "b"),), (1,), "p", owner=MARKED, is_hold=True)


def _look(client: redis.Redis) -> set[str]:
    """Compare all that is in Redis with the docstring; return the keys of the docstring that were there."""
    found = set()
    for key in client.scan_iter():
        entry = _entry_of(key)
        found.add(entry.pattern)
        kind = str(client.type(key))
        if kind == "none":
            continue  # gone since
        assert entry.type == kind, key
        if entry.fields:  # other hashes have holders as fields
            assert {field.split()[0] for field in client.hkeys(key)} <= entry.fields | OF_KEYED, key
    return found


def _delete_bound_key(k: Konductor) -> None:
    """Leave the bound lease of a key whose custom resource is deleted."""
    key = keys.ObjectKeys("ns", Kind.MUTEX, "deleted", "a")
    k.mutex("deleted").define(keyed=True, owner="cr/1")
    k.driver.call(AcquireRequest((key,), (1,), "p", owner=MARKED).call("try"))
    k.driver.run(binding.bind([key], "p", MARKED, 30_000))
    k.mutex("deleted").delete("cr/1")


def _compete(k: Konductor) -> None:
    """Leave a holder, a loser and a waiter at a mutex with `onConflict`."""
    k.mutex("m").define(on_conflict="KeepNewest")
    mutex = keys.ObjectKeys("ns", Kind.MUTEX, "m")
    for job in "abc":
        k.driver.call(AcquireRequest((mutex,), (1,), job, owner=Owner(), job=JobStamp(job)).call("wait"))
    k.mutex("env").define(on_conflict="KeepNewest", keyed=True)
    k.mutex("env", key="production").lock().release()
    k.mutex("crowded").define()
    for number in range(101):
        crowded = keys.ObjectKeys("ns", Kind.MUTEX, "crowded")
        k.driver.call(AcquireRequest((crowded,), (1,), f"w{number}", owner=Owner()).call("wait"))


def _note_ended_pods(k: Konductor) -> None:
    k.driver.run(presence.note_gone("ns", "uid"))
    k.driver.run(exclude(keys.ObjectKeys("ns", Kind.BARRIER, "b"), {"uid": None}))


def test_what_is_in_redis_is_what_the_docstring_says(valkey_server: Server) -> None:
    seen = set()
    with Konductor(valkey_server.url, namespace="ns") as k, valkey_server.client(decode_responses=True) as client:
        semaphore, barrier, rounds = k.semaphore("s"), k.barrier("b"), k.barrier("rounds")
        group, gate = k.waitgroup("g"), k.gate("ready")
        semaphore.define(permits=3)
        k.semaphore("keyed").define(permits=1, keyed=True)
        k.semaphore("keyed", key="a").acquire(ttl="1h")
        barrier.define(expected=2, timeout="1h", quorum=1)
        rounds.define(expected=1, cyclic=True)
        group.define()
        group.add("a")
        group.add(count=2)
        gate.define(["job/migrate"], timeout="1h")
        look(k, "ready", migrate="Running")
        lease = semaphore.acquire(permits=2, holder="twice")
        semaphore.acquire(permits=2, holder="twice")
        k.driver.run(presence.show("ns", "uid"))
        k.semaphore("keyed", key="b").renew("p", k.driver.run(acquire(OF_POD, 0))[0].token)
        _note_ended_pods(k)
        both = keys.ObjectKeys("ns", Kind.SEMAPHORE, "keyed", "a"), keys.ObjectKeys("ns", Kind.SEMAPHORE, "s")
        k.driver.call(AcquireRequest(both, (1, 1), "both", owner=Owner()).call("wait"))
        _compete(k)
        _delete_bound_key(k)
        waiters = [
            threading.Thread(target=lambda: semaphore.acquire(permits=3, holder="a").release()),
            threading.Thread(target=lambda: semaphore.acquire(permits=3, holder="b").release()),
            threading.Thread(target=barrier.wait),
            threading.Thread(target=group.wait),
            threading.Thread(target=gate.wait),
            threading.Thread(target=k.barrier("later").wait),
        ]
        for waiter in waiters:
            waiter.start()
        until(
            lambda: semaphore.status().waiting == 2 and barrier.status().waiting and group.status().waiting, "all wait"
        )
        until(lambda: client.exists(keys.awaited("ns")), "one waits for what does not exist")
        seen |= _look(client)
        k.driver.run(expect(keys.ObjectKeys("ns", Kind.BARRIER, "b"), {"y": "load"}))
        barrier.arrive("x", name="extract")
        rounds.arrive("x")
        k.barrier("later").define(expected=1)
        k.barrier("later").arrive("x")
        group.done("a")
        group.done(count=2)
        gate.close()
        look(k, "ready", migrate="Complete")
        gate.auto()
        lease.renew()
        lease.release()
        seen |= _look(client)
        for waiter in waiters:
            waiter.join()
        semaphore.acquire(timeout=0, ttl="100ms")
        until(lambda: not semaphore.status().in_use, "the lease has expired")
        seen |= _look(client)
        semaphore.delete()
        barrier.reset()
        seen |= _look(client)
    wanted = {entry.pattern for entry in LAYOUT if entry.type != "channel"}
    assert seen >= wanted - BRIEF - {keys.INSTALLATION, keys.ELECTION} - {
        f"konductor:{{ns}}:{part}" for part in CONTROLLERS
    }


def test_the_docstring_names_every_word_that_wakes_a_waiter() -> None:
    (entry,) = (entry for entry in LAYOUT if "wake" in entry.pattern)
    sent = set(re.findall(r"(?:wake|dismiss_queue)\([^,()]+, '([a-z]+)", LUA)) | set(
        re.findall(r"tell_to_look\(\w+, \w+, '(\w+)'", LUA)
    )
    assert {word.partition(" ")[0] for word in words(entry.text)} == sent


def test_the_keys_and_fields_of_the_page_are_in_the_docstring() -> None:
    for key, kind, content in rows(REDIS, "Keys"):
        entry = next(entry for entry in LAYOUT if [entry.pattern] == words(key))
        assert entry.type == kind, key
        assert not entry.fields or set(words(content)) <= entry.fields, key
