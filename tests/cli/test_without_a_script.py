"""koncli as the own command of a systemd unit or a container takes no lock that would expire under the work."""

import pytest

from konductor_core.storage import keys
from tests.cli.scripts import VERBS, holders
from tests.support import needs

pytestmark = pytest.mark.extended


def start(cli, line, **env):
    """Start koncli as the child of a process whose name is `systemd`."""
    systemd = cli.cwd / "systemd"
    if not systemd.exists():
        systemd.symlink_to(needs.program("bash"))
    return cli.start(*line.split(), under=[str(systemd), "-c", '"$@"; exit', "systemd"], **env)


def run(cli, line, **env):
    return start(cli, line, **env).end()


def is_refused(done):
    return done.code == 4 and "would expire" in done.err and "--ttl" in done.err


@pytest.mark.parametrize("ref", [*VERBS, "rwmutex/r to write"])
def test_every_verb_is_refused_unless_it_has_a_ttl_or_its_pod_owns_the_lock(ref, pod):
    line = VERBS[ref][0] if ref in VERBS else "rwmutex lock r"
    ref = ref.split()[0]
    outside = {"KONDUCTOR_POD_UID": "", "KONDUCTOR_POD_NAME": ""}
    assert is_refused(run(pod, line, **outside))
    assert is_refused(run(pod, line, KONDUCTOR_INSTALLATION="theirs"))
    assert run(pod, f"{line} --holder a --ttl 1h", **outside).code == 0
    assert [lease.holder for lease in holders(pod, ref)] == ["a"]
    pod.ok(*VERBS[ref][1].split(), "--holder", "a")
    assert "held until pod web-0 ends" in run(pod, line).out


def test_the_hint_names_the_command_that_runs_the_work(host):
    assert "koncli exec" in run(host, "mutex lock m").err
    assert "koncli once run" in run(host, "once begin o").err


def test_a_refusal_neither_queues_nor_asks_the_holder_to_stop(host):
    host.k.mutex("m").define(on_conflict="Replace")
    with host.k.mutex("m").lock():
        assert is_refused(run(host, "mutex lock m --timeout 1s"))
        assert holders(host)[0].superseded_by == ""


def test_a_refusal_spares_the_earlier_lease_of_a_named_holder(host):
    host.ok("mutex", "lock", "m", "--holder", "nightly", "--ttl", "8h")
    before = holders(host)
    assert is_refused(run(host, "mutex lock m --holder nightly"))
    assert holders(host) == before


@pytest.mark.parametrize("key", ["", "/a"])
def test_a_window_and_a_ttl_of_0_need_no_owner(key, host):
    host.k.semaphore("rate").define(9, window="1h", keyed=bool(key))
    host.k.mutex("endless").define(ttl=0, keyed=bool(key))
    assert run(host, f"semaphore acquire rate{key}").code == 0
    assert is_refused(run(host, f"acquire semaphore/rate{key} semaphore/s"))
    assert run(host, f"mutex lock endless{key} --force").code == 0
    assert holders(host, f"mutex/endless{key}")[0].expires_ms is None


def test_the_key_of_a_run_is_judged_by_its_resource(host):
    host.k.once("nightly").define(keyed=True)
    host.k.once("endless").define(ttl=0, keyed=True)
    assert is_refused(run(host, "once begin nightly", KONDUCTOR_RUN="monday"))
    assert run(host, "once begin endless --force", KONDUCTOR_RUN="monday").code == 0


def test_exec_and_once_run_need_no_script(host):
    assert run(host, "exec --mutex m -- koncli semaphore acquire s").code == 0
    assert run(host, "once run o -- true").code == 0


@pytest.mark.parametrize("options", ["--timeout 0", "--wait --must-exist", "--timeout 200ms"])
def test_a_missing_resource_gives_the_error_that_it_gives_with_a_ttl(options, host):
    line = f"semaphore acquire absent {options}"
    done, with_ttl = run(host, line), run(host, f"{line} --ttl 1m")
    assert (done.code, "does not exist" in done.err) == (with_ttl.code, True)


@pytest.mark.parametrize("window, code", [("1h", 0), (None, 4)])
def test_a_wait_is_judged_when_its_resource_exists(window, code, host):
    waiting = start(host, "semaphore acquire later --wait --timeout 1h")
    waiting.said("does not exist yet")
    host.k.semaphore("later").define(1, window=window)
    assert waiting.end().code == code
    assert host.k.semaphore("later").status().in_use == (0 if code else 1)


def test_a_pod_waits_until_redis_is_back_and_the_controller_has_restored_it(fresh_server, pod):
    server = fresh_server()
    server.kill()
    waiting = start(pod, f"mutex lock m --redis-url {server.url}")
    waiting.said("trying again")
    server.start()
    waiting.said("does not exist yet")
    with server.client() as admin:
        admin.mset({keys.INSTALLATION: "ours", keys.marker("etl"): "1"})
    pod.ok("mutex", "create", "m", "--redis-url", server.url)
    assert "held until pod web-0 ends" in waiting.end().out


def test_a_pod_that_has_lost_its_controller_during_the_wait_is_refused(pod, valkey_server):
    first = pod.k.mutex("m").lock()
    waiting = start(pod, "mutex lock m")
    waiting.said("position 1")
    with valkey_server.client() as admin:
        admin.set(keys.INSTALLATION, "theirs")
    first.release()
    assert is_refused(waiting.end())
