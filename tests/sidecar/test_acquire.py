"""The acquire container: its grants in the volume, and the state of Redis after an error."""

import os
import signal
import stat
from typing import TYPE_CHECKING

import pytest

from konductor_core.values.names import join_key
from tests.support.servers import until

if TYPE_CHECKING:
    from tests.sidecar.running import Pod


def test_the_grant_is_written_for_every_user_of_the_pod(pod: Pod) -> None:
    before = os.umask(0o077)
    try:
        done = pod.run("acquire", "semaphore/load=1", "--ttl", "20s")
    finally:
        os.umask(before)
    assert done.code == 0, done
    assert pod.grant("load", "token") == str(pod.token("load"))
    assert pod.grant("load", "holder") == "load-1"
    assert pod.grant("load", "state") == "held"
    assert pod.grant("load", "expires-at").endswith("Z")
    folder = pod.volume / "grants" / "semaphore-load"
    assert stat.S_IMODE(folder.stat().st_mode) == 0o755
    assert {stat.S_IMODE(file.stat().st_mode) for file in folder.iterdir()} == {0o644}
    assert sorted(file.name for file in folder.iterdir()) == ["expires-at", "holder", "state", "token"]


@pytest.mark.parametrize(
    "key, folder",
    [("orders", "orders"), ("feature/a, b", "feature%2Fa%2C%20b"), ("..", "%2E%2E"), ("é" * 126, None)],
)
def test_the_grant_of_a_key_has_a_folder_of_its_own(pod: Pod, key: str, folder: str | None) -> None:
    pod.k.mutex("table").define(keyed=True)
    assert pod.run("acquire", f"mutex/{join_key('table', key)}", "--ttl", "20s").code == 0
    (holder,) = pod.k.mutex("table", key=key).status().holders
    (found,) = (pod.volume / "grants" / "mutex-table").iterdir()
    assert folder in {None, found.name}
    assert (found / "token").read_text().strip() == str(holder.token)
    keeper = pod.keep()
    assert keeper.said("keeping") == f"keeping mutex/{join_key('table', key)}"
    keeper.end(signal.SIGTERM)
    assert (found / "state").read_text().strip() == "released"
    assert pod.k.mutex("table", key=key).status().phase == "Unlocked"


def test_several_objects_are_acquired_all_or_none(pod: Pod) -> None:
    pod.k.semaphore("load").acquire(holder="another")
    refused = pod.run("acquire", "semaphore/gpu=2", "semaphore/load=1", "--timeout", "0")
    assert refused.code == 4
    assert pod.k.semaphore("gpu").status().in_use == 0
    pod.k.semaphore("load").release("another")
    assert pod.run("acquire", "semaphore/load=1", "semaphore/gpu=2").code == 0
    assert pod.k.semaphore("gpu").status().in_use == 2
    assert pod.grant("gpu", "token") == str(pod.token("gpu"))


def test_a_container_that_is_started_again_goes_on_with_the_same_grant(pod: Pod) -> None:
    assert pod.run("acquire", "semaphore/load=1", "semaphore/gpu=2").code == 0
    tokens = pod.token("load"), pod.token("gpu")
    assert pod.run("acquire", "semaphore/load=1", "semaphore/gpu=2").code == 0
    assert (pod.token("load"), pod.token("gpu")) == tokens


def test_a_container_that_lost_a_part_of_its_grant_gets_all_of_it_again(pod: Pod) -> None:
    assert pod.run("acquire", "semaphore/load=1", "semaphore/gpu=2").code == 0
    pod.k.semaphore("load").force_release("load-1")
    assert pod.run("acquire", "semaphore/load=1", "semaphore/gpu=2").code == 0
    assert pod.k.semaphore("gpu").status().in_use == 2
    assert pod.grant("load", "token") == str(pod.token("load"))


def test_leases_and_locks_are_acquired_in_the_same_way(pod: Pod) -> None:
    for kind in ("lease", "mutex", "rwmutex"):
        getattr(pod.k, kind)("x").define(ttl="30s")
    done = pod.run("acquire", "lease/x", "mutex/x", "rwmutex/x=read")
    assert done.code == 0, done
    for kind in ("lease", "mutex", "rwmutex"):
        (holder,) = getattr(pod.k, kind)("x").status().holders
        assert (pod.volume / "grants" / f"{kind}-x" / "token").read_text().strip() == str(holder.token)
    keeper = pod.keep()
    assert keeper.end(signal.SIGTERM).code == 0
    assert [getattr(pod.k, kind)("x").status().phase for kind in ("lease", "mutex", "rwmutex")] == [
        *("Available", "Unlocked", "Unlocked")
    ]


def test_a_timeout_fails_and_leaves_nothing(pod: Pod) -> None:
    pod.k.semaphore("load").acquire(holder="another")
    done = pod.run("acquire", "semaphore/load=1", "semaphore/gpu=2", "--timeout", "300ms")
    assert done.code == 3
    assert "timed out after 300ms waiting for semaphore/gpu, semaphore/load" in done.err
    for name in ("load", "gpu"):
        status = pod.k.semaphore(name).status()
        assert (status.waiting, [each.holder for each in status.holders if each.holder == "load-1"]) == (0, [])
    assert not (pod.volume / "grants").exists()
    assert not (pod.volume / "leases.json").exists()


def test_after_a_timeout_another_start_waits_as_long_again(pod: Pod) -> None:
    pod.k.semaphore("load").acquire(holder="another")
    assert pod.run("acquire", "semaphore/load=1", "--timeout", "100ms").code == 3
    again = pod.start("acquire", "semaphore/load=1", "--timeout", "1m")
    again.said("1m left")


@pytest.mark.parametrize("signum", [signal.SIGTERM, signal.SIGINT])
def test_a_pod_that_ends_while_it_waits_leaves_nothing_behind(pod: Pod, signum: int) -> None:
    pod.k.semaphore("load").acquire(holder="another")
    waiting = pod.start("acquire", "semaphore/load=1", "semaphore/gpu=1")
    until(lambda: pod.k.semaphore("load").status().waiting == 1, "it waits")
    waiting.process.send_signal(signum)
    assert waiting.end().code == 128 + signum
    assert [pod.k.semaphore(name).status().waiting for name in ("load", "gpu")] == [0, 0]


def test_a_volume_that_cannot_be_written_fails_the_container_and_gives_the_permits_back(pod: Pod) -> None:
    (pod.volume / "grants").write_text("in the way")
    done = pod.run("acquire", "semaphore/load=1")
    assert done.code == 1
    assert f"the grants cannot be written to {pod.volume}" in done.err
    assert pod.k.semaphore("load").status().in_use == 0


@pytest.mark.parametrize(
    "arguments,text",
    [
        (("acquire", "semaphore/load=x"), "'x' is not a number of permits"),
        (("acquire", "barrier/b"), "'barrier/b' grants no permits"),
        (("acquire", "load"), "'load' grants no permits"),
        (("acquire", "semaphore/load", "semaphore/load=2"), "an object is named twice"),
        (("acquire", "semaphore/load", "--ttl", "20"), "has no unit"),
        (("acquire", "semaphore/load", "--priority", "high"), "is not a whole number"),
        (("wait", "semaphore/load"), "can't be used here: use barrier/NAME"),
        (("wait", "barrier/UPPER"), "is not valid: use lower-case letters"),
        (("keep", "--on-lost", "panic"), "'panic' can't be used here: --on-lost is continue, signal or delete-pod"),
        (("hold",), "'hold' is no command"),
    ],
)
def test_bad_input_is_one_sentence_and_exit_64(pod: Pod, arguments: tuple[str, ...], text: str) -> None:
    done = pod.run(*arguments)
    assert done.code == 64, done
    assert text in done.error


def test_it_queues_only_after_its_waits_and_a_restart_does_not_repeat_them(pod):
    barrier, load = pod.k.barrier("b"), pod.k.semaphore("load")
    barrier.define(1)
    other = load.acquire()
    words = ("acquire", "semaphore/load", "--timeout", "300ms", "--after", "barrier/b", "forever")
    first = pod.start(*words)
    until(lambda: barrier.status().waiting, "it waits")
    assert load.status().waiting == 0
    barrier.arrive()
    assert first.end().code == 3
    barrier.reset()
    other.release()
    assert pod.run(*words).code == 0
    assert pod.grant("load", "state") == "held"


def test_a_wait_that_times_out_fails_it_with_nothing_held(pod):
    pod.k.barrier("b").define(1)
    ended = pod.run("acquire", "semaphore/load", "--after", "barrier/b", "100ms")
    assert (ended.code, pod.k.semaphore("load").status().in_use) == (3, 0)
    assert "timed out after 100ms waiting for barrier/b" in ended.err


@pytest.mark.parametrize(
    "target, holders, state",
    [
        ("mutex/x", "a", "it is held by a, "),
        ("semaphore/x", "ba", "in use (held by a, b), "),
        ("semaphore/x", "abcd", "in use, "),
    ],
)
def test_the_log_names_up_to_three_holders(pod: Pod, target: str, holders: str, state: str) -> None:
    pod.k.mutex("x").define()
    pod.k.semaphore("x").define(len(holders))
    for holder in holders:
        pod.k.acquire_all({target: 1}, holder=holder)
    assert state in pod.start("acquire", target, "--timeout", "1m").said("position 1")
