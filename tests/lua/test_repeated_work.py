"""A hand-over, and the use of a key, ask Redis for nothing twice, and for nothing that the call knows."""

from collections import Counter
from contextlib import contextmanager

import pytest

from tests.lua.keyed import define

END = "end of the recording"


@contextmanager
def recording(bench):
    """Yield a list that gets, for each function that is called in the block, the words of its commands."""
    calls = []
    with bench.client.monitor() as monitor:
        yield calls
        bench.client.echo(END)
        while END not in (seen := monitor.next_command())["command"]:
            words = seen["command"].split()
            if seen["client_type"] == "lua":
                calls[-1].append(words)
            elif words[0] == "FCALL":
                calls.append([])


def fields_read_twice(commands):
    reads = Counter((key, field) for name, key, *fields in with_keys(commands) if name == "HMGET" for field in fields)
    return [read for read, count in reads.items() if count > 1]


def with_keys(commands):
    return [words for words in commands if len(words) > 1]


def hand_over(bench, holder, token, name):
    """Queue a request, release the holder's lease, and confirm the grant. Return the new holder and its token."""
    (waiter,) = bench.queue(name)
    holder.leave(token)
    (message,) = waiter.messages()
    token = int(message.split()[2])
    assert waiter.renew(token) == "renewed"
    return waiter, token


@pytest.fixture
def second_hand_over(real):
    real.semaphore()
    holder = real.ask("first")
    holder, token = hand_over(real, holder, holder.wait().token, "second")
    with recording(real) as calls:
        hand_over(real, holder, token, "third")
    return calls


def test_a_hand_over_reads_no_field_twice_in_a_call(second_hand_over):
    assert [fields_read_twice(commands) for commands in second_hand_over] == [[], [], []]


def test_a_hand_over_after_another_checks_no_types(second_hand_over):
    assert [words for commands in second_hand_over for words in commands if words[0] == "TYPE"] == []


def test_a_new_request_is_not_read_before_it_is_stored(second_hand_over):
    acquire, _release, _confirmation = second_hand_over
    assert [words[2:] for words in acquire if words[0] == "HMGET" and ":request:" in words[1]] == [
        ["cancelled", "holder"]
    ]


def test_a_pair_at_a_used_key_reads_no_field_twice_and_gives_only_the_new_list_a_ttl(real):
    define(real, "mutex")
    key = real.k.mutex("x", key="orders")
    key.lock().release()
    with recording(real) as calls:
        key.lock().release()
    assert [fields_read_twice(commands) for commands in calls] == [[], []]
    expired = {words[1].rpartition(":")[2] for commands in calls for words in commands if words[0] == "PEXPIREAT"}
    assert expired & {"keys", "busy", "ends"} == {"busy"}
