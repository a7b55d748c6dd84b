"""A program that names no holder has one name on all pages and in all commands, and a history of its own."""

import re

import pytest

from konductor_core.flows.acquisition.permits import AcquireRequest
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from konductor_core.values.process import Owner, random_suffix
from tests.ui.rendering import site, text_of

PROCESSES = ("laptop/7-100-5d0c", "laptop/8-200-5d0c")
PROGRAMS = {
    "processes": {name: (name, Owner(process=name)) for name in PROCESSES},
    "processes of 0.9.0": {name: ("laptop", Owner(process=name)) for name in PROCESSES},
    "pods": {name: (name, Owner(name)) for name in ("laptop-1", "laptop-2")},
}
"""The name of each program, with the beginning of its holders and what Redis records as their owner."""


def ask(k, mutex, prefix, owner):
    """Take a mutex or queue for it under a generated holder, and return that holder."""
    holder = f"{prefix}/{random_suffix()}"
    keys = ObjectKeys(k.namespace, Kind.MUTEX, mutex)
    k.driver.call(AcquireRequest((keys,), (1,), holder, ttl_ms=600_000, owner=owner).call("wait"))
    return holder


def names_in(text):
    """Return the names of programs and holders in a text, except the holder that `force-release` needs."""
    return set(re.findall(r"laptop[-/][-/\w]+", re.sub(r"force-release \w+ \S+", "", text)))


@pytest.mark.parametrize("kind", PROGRAMS)
def test_deadlocked_programs_have_one_name_and_their_own_pages(cli, kind):
    (first, first_asks), (second, second_asks) = PROGRAMS[kind].items()
    for mutex in "ab":
        cli.k.mutex(mutex).define()
    holder = ask(cli.k, "a", *first_asks)
    ask(cli.k, "b", *second_asks)
    ask(cli.k, "b", *first_asks)
    ask(cli.k, "a", *second_asks)
    explanation = cli.k.explain(holder)
    assert explanation.deadlock
    assert names_in(" ".join(link.text for link in explanation.chain)) == {first, second}
    assert names_in(cli("history", "mutex/a").out) == {first}
    assert names_in(cli("top", "--once").out.partition("TIME (UTC)")[0]) == {first, second}
    with site(cli.k) as pages:
        for path in ("/etl", "/etl/mutex/a"):
            assert names_in(text_of(pages.render(path, {}))) == {first, second}, path
        for name in (first, holder):
            text = text_of(pages.render("/etl/holder", {"name": name}))
            assert ("likely a deadlock" in text, "waits for nothing" in text) == (True, False)
            assert names_in(text) == {first, second}
            past = re.findall(r"has (held|waited) (?:\w+ for )?(mutex/\w)", text.partition("What it did")[2])
            assert sorted(past) == [("held", "mutex/a"), ("waited", "mutex/b")]
