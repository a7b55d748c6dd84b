"""The shell completes the names of objects in every command that takes some."""

import pytest

from konductor_core.values.identity import Kind
from tests.cli.kinds.keyed import keyed, numbered

LOCKS = ["mutex/index", "mutex/x", "semaphore/api"]
COMPLETIONS = {
    "get ": ["barrier/loaded", *LOCKS],
    "get mutex ": ["index", "x"],
    "get mutexes index x/o": ["x/orders"],
    "get barriers,semaphores ": ["api", "loaded"],
    "get mutexes/i": ["mutexes/index"],
    "get mutex/index sem": ["semaphore/api"],
    "get mutex/x/": ["mutex/x/orders"],
    "get nonsense ": [],
    "get nonsense/": [],
    "status barrier l": ["loaded"],
    "status barrier/": ["barrier/loaded"],
    "history ": LOCKS,
    "history barrier ": [],
    "history mutex/x/o": ["mutex/x/orders"],
    "events mutex/i": ["mutex/index"],
    "delete mutex i": ["index"],
    "acquire ": LOCKS,
    "acquire semaphore/api=2 mutex/i": ["mutex/index"],
    "renew semaphore/api mutex/i": ["mutex/index"],
    "release sem": ["semaphore/api"],
    "ui barr": ["barrier/loaded"],
    "mutex get index ": ["index", "x"],
    "mutex watch x/": ["x/orders"],
    "exec --semaphore ": ["api"],
    "exec --semaphore api=2 --mutex x/": ["x/orders"],
}


def completed(cli, line):
    words = line.split(" ")
    shell = cli(_KONCLI_COMPLETE="bash_complete", COMP_WORDS=f"koncli {line}", COMP_CWORD=str(len(words)))
    assert shell.err == ""
    return sorted(item.removeprefix("plain,") for item in shell.out.split())


@pytest.mark.parametrize("line", COMPLETIONS)
def test_names_are_completed(cli, line):
    keyed(cli, Kind.MUTEX, "orders")
    cli.k.mutex("index").define()
    cli.k.semaphore("api").define(2)
    cli.k.barrier("loaded").define(1)
    assert completed(cli, line) == COMPLETIONS[line]


@pytest.mark.parametrize("kind", [Kind.SEMAPHORE, Kind.LEASE, Kind.MUTEX, Kind.RWMUTEX])
def test_each_lock_option_of_exec_offers_its_own_kind(cli, kind):
    keyed(cli, kind)
    cli.k.barrier("other").define(1)
    assert completed(cli, f"exec --{kind.key} ") == ["x"]


def test_the_oldest_of_many_keys_is_completed(cli):
    keyed(cli, Kind.BARRIER, "first", *numbered(120))
    assert completed(cli, "barrier wait x/f") == ["x/first"]
