"""The functions of the previous release serve the waiters that share a client's connections, in order."""

import threading

import pytest

from tests.releases.programs import k, old
from tests.support.servers import until
from tests.support.waiters import Tasks, all_share, await_listening, both

__all__ = ["all_share", "k", "old"]

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("no_heartbeat", "all_share")]


@both
def test_a_waiter_of_the_release_has_its_turn_between_waiters_that_share_connections(old, server, client, k, runtime):
    mutex = k.mutex("m")
    mutex.define("1h")
    held = mutex.lock()
    with runtime(server.url) as crowd:
        crowd.start(20, lambda k, _: k.mutex("m"))
        await_listening(client, 20)
        old("import_module('threading').Thread(target=lambda: mutex.lock().release(), daemon=True).start()")
        until(lambda: mutex.status().waiting == 21, "it waits")
        crowd.start(20, lambda k, _: k.mutex("m"))
        await_listening(client, 40)
        queued = [waiter.holder for waiter in mutex.status().waiters]
        held.release()
        crowd.finish()
    granted = [event.holder for event in mutex.events() if event.type == "granted"]
    # The waiter of the release may be skipped if this machine stalls it, and is then granted twice.
    assert list(dict.fromkeys(granted))[-41:] == queued


def test_the_release_skips_no_waiter_whose_listener_has_yet_to_read_its_message(old, server, client, k):
    semaphore, resume = k.semaphore("s"), threading.Event()
    semaphore.define(5)
    old("k.semaphore('s').acquire(5)")
    with Tasks(server.url) as crowd:
        crowd.start(8, lambda k, _: k.semaphore("s"))
        await_listening(client, 8)
        crowd.loop.call_soon_threadsafe(resume.wait)
        old("k.semaphore('s').release(), import_module('time').sleep(0.2), k.semaphore('s').define(6)")
        resume.set()
        crowd.finish()
    assert "returned" not in {event.type for event in semaphore.events()}
