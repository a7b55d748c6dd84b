"""The shortcuts of acquire and release do exactly what the whole operations do."""

import random

import fakeredis
import pytest
import redis

from konductor_core.flows.protocol.named_fields import to_record, to_words
from tests.support.clocks import FakeClock
from tools.lua_library import FILES, build

WITHOUT = {**FILES, "lib/operations": FILES["lib/operations"].replace("if shortcut and key then", "if false then")}
OBJECTS = ("semaphore:a", "semaphore:b", "mutex:m", "lease:l", "once:o", "semaphore:keyed", "semaphore:keyed/k")
READERS = {"string": "get", "hash": "hgetall", "set": "smembers"}


class Server:
    """A fakeredis with one version of the library."""

    def __init__(self, files):
        self.client = fakeredis.FakeRedis(server=fakeredis.FakeServer(server_type="redis"), decode_responses=True)
        self.name, source = build(files)
        self.client.function_load(source)

    def call(self, operation, target, *args):
        try:
            reply = self.client.fcall(f"{self.name}_{operation}", 1, f"konductor:{{ns}}:{target}", *args)
        except redis.ResponseError as error:
            return str(error).replace(self.name, "library")
        is_named = operation == "permit_acquire" and reply[0] != "granted"  # its fields come in any order
        return [*reply[:2], to_record(reply, 2)] if is_named else reply

    def contents(self):
        return {key: (self._read(key), self.client.pttl(key)) for key in self.client.scan_iter(count=10_000)}

    def _read(self, key):
        kind = self.client.type(key)
        if kind in READERS:
            return getattr(self.client, READERS[kind])(key)
        if kind == "zset":
            return self.client.zrange(key, 0, -1, withscores=True)
        return self.client.xrange(key) if kind == "stream" else self.client.lrange(key, 0, -1)


def step(chance, tokens):
    """Return a random call. Most are plain ones, and the rest differ from those in one respect."""

    def mostly(usual, *others):
        return usual if chance.random() < 0.85 else chance.choice(others)

    target, request = chance.choice(OBJECTS[:3] * 3 + OBJECTS), f"r{chance.randrange(400)}"
    holder = mostly(chance.choice("xyz"), "@guest/x")
    verb = chance.choices(("acquire", "release", "renew", "cancel", "define", "delete"), (40, 45, 4, 3, 6, 1))[0]
    if verb == "acquire":
        owner = mostly(("", "", ""), ("pod", "uid", "node"), ("pod", "", ""))
        request, mode = mostly((request, "try"), (request, "wait"), ("pod/uid", "wait"))
        terms = mode, mostly(0, 5, 2000), mostly(-1, -2, 0, 300, "1e3", "1.5"), *owner, mostly(1, 2)
        return "permit_acquire", target, request, holder, *terms, *(("installation", "blue") if owner[0] else ())
    token = mostly(tokens.get((target, holder), ""), "", "7")
    if verb == "release":
        return "permit_release", target, request, holder, token, mostly("released", "force-released"), mostly("", "by")
    if verb == "define":
        return definition(target.partition("/")[0], mostly(2_000, 0), mostly(0, 1_000), mostly(0, 2))
    rest = {"renew": (holder, token, -1), "cancel": (request, holder, "cancelled"), "delete": (request, "cr/1")}
    return f"permit_{verb}", target, *rest[verb]


def definition(target, ttl=2_000, window=0, cap=0):
    permits, keyttl = 3 if target.startswith("semaphore") else 1, 60_000 * ("keyed" in target)
    spec = {"permits": permits, "ttl": ttl, "policy": "Strict", "bypass": 60_000}
    features = {"keyttl": keyttl or "", "window": window or "", "cap": cap or ""}
    return "permit_define", target, "cr/1", "{}", *to_words(spec | features)


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.extended(after=1)
def test_replies_and_data_are_the_same_with_and_without_them(monkeypatch, seed):
    clock, chance, tokens = FakeClock(monkeypatch), random.Random(seed), {}
    assert WITHOUT != FILES
    short, whole = Server(FILES), Server(WITHOUT)
    calls = [definition(target) for target in OBJECTS if "/" not in target]
    for number in range(400):
        call = calls.pop() if calls else step(chance, tokens)
        reply = short.call(*call)
        assert reply == whole.call(*call), call
        if reply[0] == "granted":
            tokens[call[1], call[3]] = reply[2]
        if number % 10 == 9:
            assert short.contents() == whole.contents(), call
        clock.advance(chance.choice((0, 1, 1, 20, 20, 150)) if chance.random() < 0.99 else chance.choice((-50, 70_000)))
    assert len(tokens) > 8


def test_a_plain_pair_takes_the_shortcuts(real):
    """The whole operations begin with a GET each, and the release has one more."""
    semaphore = real.semaphore(2)
    semaphore.acquire().release()
    real.client.config_resetstat()
    semaphore.acquire().release()
    assert real.client.info("commandstats")["cmdstat_get"]["calls"] == 1
