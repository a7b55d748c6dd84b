"""The keeper: takes over, renews, loses and releases leases, in all states of its pod and of Redis."""

import json
import os
import signal
import subprocess
import sys
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from koncli.terminated import TerminatedError
from konductor_core.flows.maintenance import presence
from konductor_core.pods.annotations import RUN_DIRECTORY
from konductor_core.values.durations import HOUR
from konductor_core.values.process import Owner
from konductor_sidecar import ready
from konductor_sidecar._sync.pod_leases import PodLeases
from konductor_sidecar.keeper import RELEASE_TIMEOUT
from konductor_sidecar.volume import HELD, Volume, as_grant
from tests.sidecar.client import Api
from tests.sidecar.running import UID, as_first_process, children
from tests.support.servers import PATIENCE, Stopwatch, full_of_threads, until

if TYPE_CHECKING:
    from types import FrameType

    from tests.sidecar.running import Pod
    from tests.support.servers import Server

TTL_SECONDS = 2
TTL = f"{TTL_SECONDS}s"


def in_pod(pod):
    return pod.k.as_pod(owner=Owner("load-1", UID, "node-1"))


def acquired(pod: Pod, ttl: str = TTL, **amounts: int) -> None:
    """Leave in the volume what the acquire container leaves there.

    The leases last an hour until their first renewal, so a keeper may take any time to start.
    """
    wanted = {f"semaphore/{name}": amount for name, amount in (amounts or {"load": 1}).items()}
    leases = in_pod(pod).acquire_all(wanted, ttl, holder="load-1")
    with pod.server.client() as client:
        for name in wanted:
            keys = f"konductor:{{{pod.k.namespace}}}:{name.replace('/', ':')}"
            client.zincrby(f"{keys}:leases", HOUR, "load-1")
            client.pexpire(f"{keys}:lease:load-1", HOUR)
    volume = Volume(str(pod.volume))
    grants = [as_grant(*each) for each in zip(sorted(wanted), leases, strict=True)]
    for grant in grants:
        volume.show(grant, HELD)
    volume.write_grants(grants)


@contextmanager
def outage(server):
    """Pause Redis for at least a TTL. It expires a lease later than the keeper, which would otherwise keep it again."""
    server.pause()
    paused = Stopwatch()
    yield
    until(lambda: paused.seconds > TTL_SECONDS, "the lease has expired in Redis")
    server.resume()


def renewals(pod: Pod, name: str = "load") -> int:
    return pod.k.semaphore(name).status().counters["renewals"]


def is_held(pod: Pod, name: str = "load") -> bool:
    return pod.k.semaphore(name).status().in_use > 0


def test_it_renews_what_was_acquired_under_the_same_token(pod: Pod) -> None:
    acquired(pod)
    token, end = pod.token("load"), pod.grant("load", "expires-at")
    keeper = pod.keep()
    before = renewals(pod)
    until(lambda: renewals(pod) >= before + 2, "it is renewed again and again")
    assert pod.token("load") == token
    assert pod.grant("load", "state") == "held"
    until(lambda: pod.grant("load", "expires-at") > end, "the keeper's next check has written the new expiry")
    assert pod.run("ready", "--wait").code == 0
    assert keeper.end(signal.SIGTERM).code == 0


def test_a_hook_that_comes_before_the_keeper_is_ready_waits_for_it(pod: Pod) -> None:
    hook = pod.start("ready", "--wait")
    pod.keep()
    assert hook.end().code == 0


def test_on_term_it_gives_everything_back(pod: Pod) -> None:
    acquired(pod, ttl="30s", load=1, gpu=3)
    keeper = pod.keep()
    keeper.process.send_signal(signal.SIGTERM)
    assert keeper.end().code == 0
    assert not is_held(pod)
    assert not is_held(pod, "gpu")
    assert pod.grant("gpu", "state") == "released"
    assert not (pod.volume / "ready").exists()


@pytest.mark.parametrize("delay", [0.03, 0.12, 0.25])
def test_a_term_that_comes_before_it_is_ready_gives_everything_back_too(pod: Pod, delay: float) -> None:
    acquired(pod, ttl="30s")
    keeper = pod.start("keep", cold=True)
    # Not before Python handles signals at all: until then the kernel ends the process, or as PID 1 keeps it.
    until(lambda: keeper.handles(signal.SIGTERM), "it handles TERM")
    keeper.over(delay)
    assert keeper.end(signal.SIGTERM).code == 0
    assert not is_held(pod)


def test_its_own_restart_changes_nothing(pod: Pod) -> None:
    acquired(pod, ttl="1m")
    token = pod.token("load")
    pod.keep().end(signal.SIGKILL)
    (pod.volume / "ready").unlink()
    before = renewals(pod)
    second = pod.keep()
    assert pod.token("load") == token
    until(lambda: renewals(pod) > before, "the second one renews")
    assert second.end(signal.SIGTERM).code == 0
    assert not is_held(pod)


def test_it_renews_through_a_restart_of_redis(fragile: Pod, fragile_server: Server) -> None:
    acquired(fragile, ttl="6s")
    token = fragile.token("load")
    keeper = fragile.keep()
    fragile_server.kill()
    keeper.over(2.5)  # longer than a third of the TTL: a renewal has failed
    fragile_server.start()
    until(lambda: fragile.token("load") == token, "Redis is back")
    before = renewals(fragile)
    until(lambda: renewals(fragile) > before, "it is renewed again")
    assert fragile.grant("load", "state") == "held"
    assert keeper.end(signal.SIGTERM).code == 0
    assert not is_held(fragile)


def test_a_keeper_that_starts_while_redis_is_away_goes_on_until_the_lease_ends(
    fragile: Pod, fragile_server: Server
) -> None:
    acquired(fragile, ttl="1m")
    token = fragile.token("load")
    before = renewals(fragile)
    fragile_server.kill()
    keeper = fragile.start("keep", KONDUCTOR_RETRIES="0")
    keeper.said("trying again until the lease ends")
    fragile_server.start()
    until(lambda: renewals(fragile) > before, "it is renewed")
    assert fragile.token("load") == token


def test_redis_says_that_the_lease_is_lost(pod: Pod) -> None:
    acquired(pod)
    token = pod.token("load")
    keeper = pod.keep()
    pod.k.semaphore("load").force_release("load-1")
    keeper.said("semaphore/load: the lease of load-1 is lost: Redis says that it has ended or was given to another")
    until(lambda: pod.grant("load", "state") == "lost", "the pod's containers can read it")
    until(lambda: pod.k.semaphore("load").events()[-1].type == "lost", "the history has it")
    event = pod.k.semaphore("load").events()[-1]
    assert (event.holder, event.token) == ("load-1", token)
    assert UID in (event.detail or "")
    assert keeper.process.poll() is None  # the pod's containers go on, and it with them
    assert keeper.end(signal.SIGTERM).code == 0
    assert pod.grant("load", "state") == "lost"


def test_a_lease_that_could_not_be_renewed_in_time_is_lost_and_reported_once_redis_is_back(
    fragile: Pod, fragile_server: Server
) -> None:
    acquired(fragile)
    keeper = fragile.keep(KONDUCTOR_SOCKET_TIMEOUT="500ms")
    with outage(fragile_server):
        keeper.said("is in doubt until Redis answers: its TTL passed before it could be renewed")
        assert fragile.grant("load", "state") == "unknown"
    until(lambda: fragile.k.semaphore("load").events()[-1].type == "lost", "the history has it")
    # A restart of the keeper does not bring it back.
    keeper.end(signal.SIGKILL)
    (fragile.volume / "ready").unlink()
    fragile.keep()
    assert fragile.grant("load", "state") == "lost"
    assert not is_held(fragile), "a renewal that came too late was given back"


def test_a_stopped_keeper_notices_the_loss_before_it_renews(pod: Pod) -> None:
    acquired(pod)
    keeper = pod.keep()
    keeper.process.send_signal(signal.SIGSTOP)
    until(lambda: not is_held(pod), "the lease has ended")
    other = pod.k.semaphore("load").acquire(holder="another", ttl="30s")
    before = renewals(pod)
    keeper.process.send_signal(signal.SIGCONT)
    keeper.said("is lost: its TTL passed before it could be renewed")
    assert pod.grant("load", "state") == "lost"
    assert renewals(pod) == before
    assert keeper.end(signal.SIGTERM).code == 0
    assert pod.token("load") == other.token


def test_a_term_ends_it_although_redis_never_answers(fragile: Pod, fragile_server: Server) -> None:
    acquired(fragile, "1h")
    keeper = fragile.keep(KONDUCTOR_SOCKET_TIMEOUT="1h")
    fragile_server.pause()
    assert "could not be released" in keeper.end(signal.SIGTERM).err
    fragile_server.resume()


def test_an_unreported_loss_is_reported_by_the_next_keeper(fragile: Pod, fragile_server: Server) -> None:
    acquired(fragile)
    keeper = fragile.keep(KONDUCTOR_SOCKET_TIMEOUT="300ms")
    with outage(fragile_server):
        keeper.said("is in doubt")
        keeper.end(signal.SIGKILL)
    (fragile.volume / "ready").unlink()
    fragile.keep()
    until(lambda: fragile.k.semaphore("load").events()[-1].type == "lost", "the history has it")


def test_a_lease_that_is_lost_while_the_keeper_takes_it_over_is_noticed(pod: Pod) -> None:
    acquired(pod)
    pod.k.semaphore("load").release("load-1")
    volume, lost = Volume(str(pod.volume)), list[str]()
    volume.write("", "started")
    pod_leases = PodLeases(in_pod(pod), volume, UID, lambda grant, _: lost.append(grant.object), lambda: None)

    def pause(frame: FrameType, event: str, _: object) -> None:
        """Let the loss come first, as on a busy node."""
        if event == "return" and frame.f_code.co_name == "adopt":
            until(lambda: pod.grant("load", "state") != "held", "the loss is noticed")

    sys.setprofile(pause)
    try:
        pod_leases.adopt_all()
    finally:
        sys.setprofile(None)
    pod_leases.check()
    assert lost == ["semaphore/load"]
    assert pod.grant("load", "state") == "lost"


def test_leases_that_end_together_leave_a_whole_file_to_the_next_keeper(pod: Pod) -> None:
    acquired(pod, load=1, gpu=1)
    volume = Volume(str(pod.volume))
    grants, threads = volume.read_grants(), 8
    begin = threading.Barrier(threads, timeout=PATIENCE)

    def save(number: int) -> None:
        for _ in range(50):
            begin.wait()
            volume.write_grants(grants[: 1 + number % 2])
            begin.wait()
            assert volume.read_grants()

    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(save, range(threads)))


@pytest.mark.parametrize("during", ["adopt", "save", "message"])
def test_a_keeper_that_is_stopped_while_it_resumes_a_lease_gives_it_back(pod, during):
    acquired(pod, "1h")
    volume = Volume(str(pod.volume))
    volume.write_grants([grant._replace(lost=True) for grant in volume.read_grants()])
    pod_leases = PodLeases(in_pod(pod), volume, UID, lambda *_: None, lambda: None)
    pod_leases.adopt_all()

    def stop(frame, event, _):
        if event == "call" and frame.f_code.co_name == during:
            raise TerminatedError(signal.SIGTERM)

    sys.setprofile(stop)
    try:
        with pytest.raises(TerminatedError):
            pod_leases.check()
    finally:
        sys.setprofile(None)
    pod_leases.stop(PATIENCE)
    assert not is_held(pod)


def test_without_a_further_thread_the_keeper_gives_everything_back(pod: Pod) -> None:
    acquired(pod, "30s", load=1, gpu=2)
    pod_leases = PodLeases(in_pod(pod), Volume(str(pod.volume)), UID, lambda *_: None, lambda: None)
    pod_leases.adopt_all()
    with full_of_threads():
        pod_leases.release_all(RELEASE_TIMEOUT)
    assert not is_held(pod, "load")
    assert not is_held(pod, "gpu")


def test_a_lease_without_an_end_is_confirmed_only_once_in_a_heartbeat(pod):
    pod.k.semaphore("load").define(permits=1, ttl="0")
    assert pod.run("acquire", "semaphore/load=1").code == 0
    pod_leases = PodLeases(in_pod(pod), Volume(str(pod.volume)), UID, lambda *_: None, lambda: None)
    pod_leases.adopt_all()
    pod_leases.held[0].checked_ms += HOUR
    before = renewals(pod)
    pod_leases.check()
    assert (renewals(pod), len(pod_leases.held)) == (before, 1)


def test_a_lease_without_an_end_is_kept_and_given_back(pod: Pod) -> None:
    pod.k.semaphore("load").define(permits=1, ttl="0")
    assert pod.run("acquire", "semaphore/load=1").code == 0
    assert pod.grant("load", "expires-at") == "never"
    keeper = pod.keep()
    assert is_held(pod)
    assert keeper.end(signal.SIGTERM).code == 0
    assert not is_held(pod)


def test_a_lost_lease_ends_the_processes_of_the_pod_and_no_other(pod: Pod) -> None:
    acquired(pod)
    keeper = pod.keep("--on-lost", "signal")
    quiet = [sys.executable, "-c", "import signal; signal.pause()"]
    app = subprocess.Popen(quiet, env=pod.env)
    stranger = subprocess.Popen(quiet, env=pod.env | {"KONDUCTOR_POD_UID": "another"})
    try:
        until(lambda: _has_begun(app.pid) and _has_begun(stranger.pid), "both run")
        pod.k.semaphore("load").force_release("load-1")
        keeper.said("sent TERM to 1 of the pod's processes")
        assert app.wait(PATIENCE) == -signal.SIGTERM
        assert (stranger.poll(), keeper.process.poll()) == (None, None)
    finally:
        for each in (app, stranger):
            each.kill()
            each.wait()


def container(tmp_path, start, uid):
    """Start a process with an empty environment, and with the mount that a kubelet gives each start of a container."""
    as_first_process()  # skips where namespaces cannot be made
    log, target = tmp_path / "pods" / uid / "containers" / "app" / start, tmp_path / "termination-log"
    log.parent.mkdir(parents=True, exist_ok=True)
    log.touch()
    target.touch()
    script = 'mount --bind "$1" "$2" && exec env -i "$3" -c "import signal; signal.pause()"'
    command = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", script, "sh", log, target, sys.executable]
    return subprocess.Popen(command)


def test_a_lost_lease_ends_processes_without_the_environment_and_each_container_that_starts_later(pod, tmp_path):
    acquired(pod)
    uid = str(uuid.uuid4())
    keeper = pod.start("keep", "--on-lost", "signal", KONDUCTOR_POD_UID=uid)
    keeper.said("keeping")
    started = [container(tmp_path, "1", uid), container(tmp_path, "1", "another")]
    try:
        app, stranger = started
        until(lambda: all(Path(f"/proc/{each.pid}/environ").read_bytes() == b"" for each in started), "both run")
        pod.k.semaphore("load").force_release("load-1")
        assert app.wait(PATIENCE) == -signal.SIGTERM
        started.append(container(tmp_path, "2", uid))
        assert started[-1].wait(PATIENCE) == -signal.SIGKILL
        keeper.said("killed container app, which has started without the lease")
        assert stranger.poll() is None
    finally:
        for each in started:
            each.kill()
            each.wait()


@pytest.mark.parametrize("options", [(), ("--api", "--no-loopback")])
def test_it_shows_that_it_runs_until_it_stops(pod, options):
    acquired(pod)
    keeper = pod.keep(*options)
    until(lambda: pod.k.driver.run(presence.lives_for(pod.k.namespace, UID)) > 0, "it shows itself")
    assert keeper.end(signal.SIGTERM).code == 0
    assert pod.k.driver.run(presence.lives_for(pod.k.namespace, UID)) == 0


@pytest.mark.parametrize("options", [(), ("--api", "--no-loopback")])
def test_in_a_pod_that_was_deleted_by_force_it_leaves_the_release_to_the_controller(pod, options):
    """The kubelet stops it together with the app."""
    acquired(pod, "1h")
    keeper, run, namespace = pod.keep(*options), pod.k.driver.run, pod.k.namespace
    until(lambda: run(presence.lives_for(namespace, UID)) > 0, "it shows itself")
    run(presence.note_gone(namespace, UID))
    ended = keeper.end(signal.SIGTERM)
    assert (ended.code, pod.k.semaphore("load").status().in_use) == (0, 1)
    assert "deleted by force" in ended.err
    assert 0 < run(presence.lives_for(namespace, UID)) <= presence.LINGER / 1000


def _has_begun(pid: int) -> bool:
    with open(f"/proc/{pid}/cmdline", "rb") as cmdline:  # noqa: PTH123
        return b"pause" in cmdline.read()


def test_without_a_grant_it_has_nothing_to_do_and_says_so(pod: Pod) -> None:
    keeper = pod.keep()
    keeper.said("keeping nothing yet")
    assert keeper.end(signal.SIGTERM).code == 0


def test_a_malformed_file_of_grants_is_ignored(pod: Pod) -> None:
    (pod.volume / "leases.json").write_text(json.dumps([{"object": "semaphore/load"}]))
    pod.keep().said("keeping nothing yet")


def modules(pod: Pod, *arguments: str) -> set[str]:
    """Return the modules that a verb imports, without those of a bare Python."""

    def imported(*command: str) -> set[str]:
        trace = [sys.executable, "-X", "importtime", *command]
        done = subprocess.run(trace, env=pod.env, capture_output=True, text=True, check=False)
        return {line.rpartition("|")[2].strip() for line in done.stderr.splitlines() if line.startswith("import time:")}

    run = f"import sys; sys.argv = {['konductor-sidecar', *arguments]}; from konductor_sidecar.main import main; main()"
    return imported("-c", run) - imported("-c", "pass")


def test_the_hook_imports_nothing(pod: Pod) -> None:
    (pod.volume / "ready").touch()
    assert modules(pod, "ready", "--wait") == {"konductor_sidecar", "konductor_sidecar.main", "konductor_sidecar.ready"}


def test_a_container_imports_neither_the_api_nor_the_models(pod: Pod) -> None:
    found = modules(pod, "acquire", "semaphore/load")
    assert "redis" in found
    assert not found & {"konductor_sidecar.api", "konductor_core.models.semaphore"}


def test_the_hook_looks_where_the_webhook_mounts_the_volume() -> None:
    assert ready.RUN_DIRECTORY == RUN_DIRECTORY


def test_as_the_first_process_of_a_container_it_collects_orphans_and_ends_on_term(pod: Pod) -> None:
    command = as_first_process("keep")
    acquired(pod)
    outer = subprocess.Popen(command, env=pod.env, stderr=subprocess.DEVNULL)
    try:
        until((pod.volume / "ready").exists, "the keeper is ready")
        (first,) = children(outer.pid)
        enter = ["nsenter", "--target", str(first), "--user", "--preserve-credentials", "--pid", "--mount"]
        subprocess.run([*enter, "sh", "-c", "sleep 1 & exit"], check=True)
        until(lambda: children(first), "the orphan is the keeper's")
        until(lambda: not children(first), "the keeper has collected it")
        os.kill(first, signal.SIGTERM)
        assert outer.wait(PATIENCE) == 0
        assert not is_held(pod)
    finally:
        outer.kill()
        outer.wait()


def test_with_no_wait_a_keeper_that_cannot_start_fails_its_hook_and_waits_for_the_kubelet(pod):
    command = ("keep", "--no-wait", "--api", "--no-loopback")
    keeper = pod.start(*command, KONDUCTOR_RETRIES="many")
    assert (pod.run("ready", "--wait").code, keeper.process.poll()) == (1, None)
    keeper.process.terminate()  # as the kubelet does after a failed hook
    assert keeper.end().code == 64
    hook = pod.start("ready", "--wait")
    pod.start(*command)
    assert hook.end().code == 0


def test_a_request_for_a_lease_in_doubt_is_told_to_try_again_and_then_works(fragile, fragile_server):
    acquired(fragile, "3s")
    keeper = fragile.keep("--api", "--no-loopback", KONDUCTOR_RETRIES="0")
    with closing(Api(fragile.volume)) as api, fragile_server.client() as client:
        leases = f"konductor:{{{fragile.k.namespace}}}:semaphore:load"
        grace = client.pipeline().zadd(f"{leases}:leases", {"load-1": 2**42}).persist(f"{leases}:lease:load-1")
        grace.config_set("min-replicas-to-write", 1).execute()
        keeper.said("is in doubt")
        assert [lease["state"] for lease in api.get("/v1/held").document["held"]] == ["unknown"]
        assert api.post("/v1/semaphores/load/release").status == 503
        client.config_set("min-replicas-to-write", 0)
        assert api.post("/v1/semaphores/load/release").status == 200
    assert not is_held(fragile)
    assert "lost" not in [event.type for event in fragile.k.semaphore("load").events()]


@pytest.mark.parametrize("on_lost,state", [("continue", "held"), ("delete-pod", "held"), ("signal", "lost")])
@pytest.mark.parametrize("api", [(), ("--api", "--no-loopback")])
def test_a_lease_that_redis_has_kept_through_an_outage_is_held_until_the_pod_ends(
    fragile, fragile_server, on_lost, state, api
):
    acquired(fragile, "3s")
    token = fragile.token("load")
    keeper = fragile.keep("--on-lost", on_lost, *api)
    with fragile_server.client() as client:
        leases = f"konductor:{{{fragile.k.namespace}}}:semaphore:load"
        grace = client.pipeline().zadd(f"{leases}:leases", {"load-1": 2**42}).persist(f"{leases}:lease:load-1")
        grace.config_set("min-replicas-to-write", 1).execute()
        keeper.said("is lost" if on_lost == "signal" else "is in doubt")
        client.config_set("min-replicas-to-write", 0)
    keeper.said("is kept again")
    assert (fragile.token("load"), fragile.grant("load", "state")) == (token, state)
    assert any(each.type == "lost" for each in fragile.k.semaphore("load").events()) == (state == "lost")
    assert keeper.end(signal.SIGTERM).code == 0
    assert not is_held(fragile)
