"""Tables of the pages name what the code has, no less and no more."""

import re
import threading
from typing import TYPE_CHECKING

from konductor_core import Konductor, errors
from konductor_core.errors import KonductorError
from konductor_core.flows.acquisition import binding
from konductor_core.flows.acquisition.permits import AcquireRequest, acquire
from konductor_core.flows.maintenance import presence
from konductor_core.flows.maintenance.pod_arrivals import expect
from konductor_core.settings.config import DEFAULT_URL, IN_CLUSTER_URL, SOURCES, Settings
from konductor_core.settings.redis_url import IGNORED, OPTIONS
from konductor_core.storage import keys
from konductor_core.values.durations import to_text
from konductor_core.values.identity import Kind
from konductor_core.values.members import JobStamp
from konductor_core.values.process import Owner
from tests.docs.blocks import ROOT
from tests.support.looking import look
from tests.support.servers import until

if TYPE_CHECKING:
    import redis

    from tests.support.servers import Server

LIBRARY = (ROOT / "docs/library.md").read_text(encoding="utf-8")
REDIS = (ROOT / "docs/redis.md").read_text(encoding="utf-8")
LUA = "\n".join(path.read_text(encoding="utf-8") for path in sorted((ROOT / "lua").rglob("*.lua")))


def rows(text: str, heading: str) -> list[list[str]]:
    """Return the cells of every table row of a section, without headers."""
    section = text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    found = [re.split(r"(?<!\\) \| ", line.strip("| ")) for line in section.splitlines() if line.startswith("| `")]
    assert found, f"no table below {heading}"
    return found


def words(cell: str) -> list[str]:
    """Return what stands in backquotes."""
    return re.findall(r"`([^`]+)`", cell)


def test_each_error_has_a_base_on_the_page_with_its_exit_code() -> None:
    shown = {getattr(errors, words(row[0])[0]): int(row[2]) for row in rows(LIBRARY, "Errors")}
    classes = [each for each in vars(errors).values() if isinstance(each, type) and issubclass(each, KonductorError)]
    for error in set(classes) - {KonductorError, errors.Unreadable}:
        assert {code for base, code in shown.items() if issubclass(error, base)} == {error.exit_code}, error


def test_the_settings_are_all_there_with_their_variables_and_defaults() -> None:
    shown = {words(row[0])[0]: (words(row[1]), row[2]) for row in rows(LIBRARY, "Settings")}
    dashed = {name.removesuffix("_ms").replace("_", "-"): name for name in SOURCES}
    assert {name: variables for name, (variables, _) in shown.items()} == {
        name: SOURCES[field][0].split() for name, field in dashed.items()
    }
    for name, field in dashed.items():
        default = Settings._field_defaults.get(field)
        if isinstance(default, (int, str)) and not isinstance(default, bool):
            assert f"`{to_text(default) if field.endswith('_ms') else default}`" in shown[name][1], name  # type: ignore[arg-type]
    assert f"`{DEFAULT_URL}`; inside a cluster `{IN_CLUSTER_URL}`" in shown["redis-url"][1]


def test_every_key_of_the_layout_is_on_the_page_and_no_other() -> None:
    shown = [words(row[0])[0] for row in rows(REDIS, "Keys")]
    documented = re.findall(
        r"^    (konductor:\S+|o\S*) +(?:set|zset|string|hash|list|channel|stream) ", keys.__doc__ or "", re.MULTILINE
    )
    assert shown == documented


def _row_of(key: str) -> list[str]:
    """Return the row of the page that describes a key found on a server."""
    for row in rows(REDIS, "Keys"):
        pattern = words(row[0])[0]
        for kind in MARKS if pattern.startswith("o") else ("",):
            shape = re.escape(re.sub(r"^o", f"konductor:{{ns}}:{kind}:<name>", pattern))
            if re.fullmatch(re.sub(r"<\w+>", "[^:]+", shape), key) and _is_of(row, kind):
                return row
    raise AssertionError(f"no row for {key}")


MARKS = {
    "semaphore": "permits",
    "mutex": "permits",
    "barrier": "expected",
    "waitgroup": "anonymous",
    "gate": "conditions",
}
"""Kind → a field that only its hash has: the hashes of all are called o."""


def _is_of(row: list[str], kind: str) -> bool:
    """Tell whether a row is of this kind."""
    return words(row[0]) != ["o"] or MARKS[kind] in row[2].split(" ") or f"`{MARKS[kind]}" in row[2]


OF_KEYED = ("keyed", "keyttl", "defaultkeyttl", "newest", "reach", "resumes", "former", "kept", "wanted")
"""Further fields in the hashes of keyed objects and of keys."""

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
    """Compare all that is in Redis with the page; return the keys of the page that were there."""
    found = set()
    for key in client.scan_iter():
        row = _row_of(key)
        found.add(words(row[0])[0])
        kind = str(client.type(key))
        if kind == "none":
            continue  # gone since
        assert row[1] == kind, key
        if kind == "hash" and (listed := words(row[2])):  # other hashes have holders as fields
            if listed == ["permits"]:
                listed = [words(fields)[0] for fields, *_ in rows(REDIS, "Fields of a semaphore or lock")]
            assert {field.split()[0] for field in client.hkeys(key)} <= {*" ".join(listed).split(), *OF_KEYED}, key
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


def test_what_is_in_redis_is_what_the_page_says(valkey_server: Server) -> None:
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
        k.driver.run(presence.note_gone("ns", "uid"))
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
    wanted = {words(row[0])[0] for row in rows(REDIS, "Keys") if row[1] != "channel"}
    assert seen >= wanted - BRIEF - {keys.INSTALLATION, keys.ELECTION} - {
        f"konductor:{{ns}}:{part}" for part in CONTROLLERS
    }


def test_the_page_names_every_word_that_wakes_a_waiter() -> None:
    row = next(row for row in rows(REDIS, "Keys") if "wake" in row[0])
    sent = set(re.findall(r"(?:wake|dismiss_queue)\([^,()]+, '([a-z]+)", LUA)) | set(
        re.findall(r"tell_to_look\(\w+, \w+, '(\w+)'", LUA)
    )
    assert {word.partition(" ")[0] for word in words(row[2])} == sent


def test_the_page_names_every_kind_of_event_that_scripts_record() -> None:
    shown = {word for row in rows(REDIS, "History") for word in words(row[0])}
    literal = set(re.findall(r"record\([\w.]+, '([a-z-]+)'", LUA)) | set(re.findall(r"write\(.*, '([a-z]+)'\)", LUA))
    by_argument = {"released", "force-released", "timeout", "cancelled", "closed", "waiting", "abandoned"}
    assert shown == literal | by_argument


def test_every_option_of_a_url_is_on_the_page_and_no_other():
    page = (ROOT / "docs/deployments.md").read_text(encoding="utf-8")
    shown = [word for row in rows(page, "Options in a URL") for word in words(row[0])]
    assert sorted(shown) == sorted([*OPTIONS, *IGNORED])
