"""Verbs raise only Konductor's errors, whatever another program has written into their objects."""

import asyncio
import inspect
from contextlib import suppress

import pytest

from konductor_core import AsyncKonductor, Konductor, KonductorError, Unreadable

VERBS = {
    "semaphore": ({"permits": 9}, lambda each: each.acquire(timeout=0, ttl="1s")),
    "barrier": ({"expected": 9}, lambda each: each.arrive("x", exist_timeout=0)),
    "waitgroup": ({}, lambda each: each.add("x", exist_timeout=0)),
    "once": ({}, lambda each: each.begin(timeout=0)),
}


@pytest.mark.parametrize("kind", VERBS)
@pytest.mark.parametrize("text", ["barrier/b", "", "1e999", "nan", "-1.5"])
def test_a_verb_raises_no_other_error_for_any_overwritten_field(any_server, kind, text):
    spec, verb = VERBS[kind]
    with Konductor(any_server.url, namespace="content") as k, any_server.client(decode_responses=True) as client:
        getattr(k, kind)("model").define(**spec)
        fields = client.hkeys(f"konductor:{{content}}:{kind}:model")
        assert fields
        for number, field in enumerate(fields):
            handle = getattr(k, kind)(f"o{number}")
            handle.define(**spec)
            client.hset(f"konductor:{{content}}:{kind}:o{number}", field, text)
            with suppress(KonductorError):
                verb(handle)
        client.unlink(*client.keys("konductor:{content}:*"))


@pytest.mark.parametrize("field", ["cap", "shares", "queued", "shared", "several", "extra"])
@pytest.mark.parametrize("text", ["", "junk", "1e999", "nan", "-1.5", "1 a=1 =2 b=", "a=1 " * 100_000], ids=len)
def test_verbs_under_a_cap_raise_no_other_error_for_an_overwritten_field(any_server, field, text):
    with Konductor(any_server.url, namespace="team") as k, any_server.client() as client:
        semaphore = k.semaphore("s")
        semaphore.define(9, max_per_namespace=2)
        for verb in (
            lambda: semaphore.acquire(2, holder="@a/first", timeout=0),
            lambda: semaphore.acquire(holder="@a/second", timeout=0),
            lambda: semaphore.acquire(holder="@a/second", timeout="10ms"),
            semaphore.status,
            lambda: semaphore.release("@a/first"),
        ):
            client.hset("konductor:{team}:semaphore:s", field, text)
            with suppress(KonductorError):
                verb()


@pytest.mark.parametrize("command", [("RPUSH", "b"), ("SET", "b " * 500_000)], ids=["list", "long"])
def test_foreign_content_in_place_of_the_guests_counts_as_no_note(any_server, command):
    with Konductor(any_server.url, namespace="team") as k, any_server.client() as client:
        k.mutex("m").define()
        client.execute_command(command[0], "konductor:{team}:guests", command[1])
        assert k.mutex("m").lock(holder="@a/pod", timeout=0).release() == "released"


@pytest.mark.parametrize("client_class", [Konductor, AsyncKonductor])
def test_an_unreadable_reply_says_what_to_do(fresh_server, client_class):
    server = fresh_server()
    with Konductor(server.url, namespace="ns") as k, server.client() as client:
        k.waitgroup("w").define()
        client.hset("konductor:{ns}:waitgroup:w", "cycle", "barrier/b")

    async def add():
        k = client_class(server.url, namespace="ns")
        try:
            await k.waitgroup("w").add("x")
        finally:
            if inspect.isawaitable(closing := k.close()):
                await closing

    with pytest.raises(Unreadable, match="barrier/b") as caught:
        asyncio.run(add())
    assert "docs/redis.md" in caught.value.hint


def test_an_error_of_the_callers_own_function_stays_its_own(fresh_server):
    with Konductor(fresh_server().url) as k:
        k.mutex("m").define()
        k.mutex("m").lock(holder="first")
        with pytest.raises(ValueError, match="mine"):
            k.mutex("m").lock(holder="second", timeout="30s", on_progress=lambda _: int("mine"))
