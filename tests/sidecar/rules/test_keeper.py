"""The keeper continues the pod's own leases, and ends them only when no app can rely on them."""

import errno
import signal
import threading
from types import SimpleNamespace

import fakeredis
import pytest

from koncli.terminated import TerminatedError
from konductor_core.flows.acquisition.leases import ENDED, lost_detail
from konductor_core.flows.maintenance import presence
from konductor_core.flows.maintenance.restore import restore
from konductor_core.storage import keys
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.durations import HEARTBEAT
from konductor_core.values.identity import Kind
from konductor_sidecar import app_exit, hand_over, keeper
from konductor_sidecar._sync import pod_leases as pod_leases_module
from konductor_sidecar.init_end import end_init
from konductor_sidecar.volume import as_grant
from tests.lua.restoring import remains
from tests.sidecar.rules.keeping import _patient, keeping, lose, reports, restarted
from tests.sidecar.rules.sandbox import GPU, LOAD, TTL
from tests.sidecar.running import UID
from tests.support.servers import PATIENCE

__all__ = ["_patient"]

UNANSWERED = "Redis did not answer in time"


def listed(sandbox):
    return [(grant.object, grant.lost) for grant in sandbox.volume.read_grants()]


def through_api(sandbox, pod_leases, name=GPU, *, renewing=True, holder="own"):
    """Add a lease as the local API does."""
    held = pod_leases_module.HeldLease(renewing=renewing)
    held.lease = pod_leases.k.permits(name).take(1, None, 0, holder=holder)
    held.grant = as_grant(name, held.lease)._replace(shown=False)
    pod_leases.entries.append(held)
    pod_leases.save()
    return held


def is_alive(sandbox, namespace="etl"):
    return sandbox.k.driver.run(presence.lives_for(namespace, UID))


# ---- beginnings


def test_a_lease_is_continued_under_its_token_and_for_its_ttl(sandbox):
    sandbox.k.semaphore("gpu").define(4, ttl="1h")
    sandbox.acquire(LOAD, GPU, ttl="48s")
    token = sandbox.lease().token
    sandbox.advance(20)
    pod_leases = restarted(sandbox)
    status, lease = sandbox.k.semaphore("load").status(), pod_leases.held[1].lease
    assert (status.holders[0].token, status.holders[0].expires_ms - status.now_ms) == (token, 48_000)
    assert (lease.holder, lease.token, lease.permits, lease.ttl_ms) == ("load-1", token, 1, 48_000)
    assert (lease.expires_in, pod_leases.interval) == (pytest.approx(48, abs=0.1), 4)
    assert (sandbox.volume.has("ready"), sandbox.volume.has("started")) == (True, True)
    assert (sandbox.said(), listed(sandbox)) == ([f"keeping {GPU}, {LOAD}"], [(GPU, False), (LOAD, False)])


def test_a_member_renews_for_its_own_ttl(sandbox):
    sandbox.k.semaphore("load").acquire(holder="load-1", ttl="5s")
    pod_leases = keeping(sandbox, ttl="1h")
    assert (pod_leases.held[0].lease.expires_in, pod_leases.interval) == (
        pytest.approx(3600, abs=1),
        pod_leases_module.MAX_INTERVAL,
    )


def test_the_lease_of_a_key_in_a_shared_namespace_is_kept_and_released_there(sandbox):
    host = sandbox.k.in_namespace("warehouse")
    host.mutex("m").define(keyed=True)
    sandbox.acquire("mutex/m/orders", namespace="warehouse")
    pod_leases = sandbox.pod_leases()
    keeper.KeeperOptions("continue", "warehouse", takes_offers=False, release_after=()).assign(pod_leases, UID, None)
    pod_leases.adopt_all()
    pod_leases.check()
    assert (is_alive(sandbox, "warehouse"), is_alive(sandbox), pod_leases.held[0].lease.expires_in > 0) == (15, 0, True)
    pod_leases.stop(PATIENCE)
    assert (host.mutex("m", key="orders").status().holders, is_alive(sandbox, "warehouse")) == ((), 0)


@pytest.mark.parametrize("away,left", [(10, TTL - 10), (TTL, 0)])
def test_while_redis_is_away_a_lease_lasts_as_long_as_the_volume_says(sandbox, away, left):
    keeping(sandbox)
    sandbox.advance(away)
    sandbox.server.connected = False
    assert restarted(sandbox).held[0].lease.expires_in == pytest.approx(left, abs=0.1)
    assert sandbox.said()[0].endswith("; trying again until the lease ends")


@pytest.mark.parametrize("takes_offers", [False, True])
def test_an_ended_lease_is_not_acquired_again(sandbox, takes_offers):
    sandbox.acquire(ttl="45s")
    token = sandbox.lease().token
    sandbox.advance(45)
    lease = restarted(sandbox, takes_offers=takes_offers).held[0].lease
    assert (sandbox.holders(), lease.expires_in, lease.token) == ([], 0, token)


def test_a_later_lease_of_the_same_holder_is_not_taken_over(sandbox):
    keeping(sandbox)
    sandbox.k.semaphore("load").force_release("load-1")
    sandbox.k.semaphore("load").acquire(holder="load-1")
    pod_leases = restarted(sandbox)
    assert pod_leases.held[0].lease.expires_in == 0
    lose(pod_leases)
    pod_leases.check()
    pod_leases.stop(PATIENCE)
    assert sandbox.holders() == ["load-1"]


def offered(sandbox, pod_leases, *names):
    sandbox.meanwhile = pod_leases.check
    sandbox.acquire(*names, hands_over=True)


def test_an_offer_is_taken_and_kept(sandbox):
    pod_leases = restarted(sandbox, takes_offers=True)
    through_api(sandbox, pod_leases)
    assert (sandbox.said(), pod_leases.interval) == ([], hand_over.LOOK_INTERVAL)
    offered(sandbox, pod_leases)
    assert (pod_leases.held[1].lease.token, pod_leases.interval) == (sandbox.lease().token, TTL / 12)
    assert (listed(sandbox), sandbox.said()[0]) == ([(GPU, False), (LOAD, False)], f"keeping {GPU}, {LOAD}")


@pytest.mark.parametrize("before", ["held", "ended", "lost"])
def test_a_second_offer_replaces_only_a_lease_that_has_ended(sandbox, before):
    pod_leases = restarted(sandbox, takes_offers=True)
    own = through_api(sandbox, pod_leases)
    offered(sandbox, pod_leases, GPU, LOAD)
    first = list(pod_leases.entries)
    if before != "held":
        sandbox.k.semaphore("load").force_release("load-1")
    if before == "lost":
        lose(pod_leases)
    offered(sandbox, pod_leases, GPU, LOAD)
    assert [held.grant.token for held in pod_leases.entries[1:]] == [
        int(sandbox.shown("token", name)) for name in (GPU, LOAD)
    ]
    assert (pod_leases.entries == first, pod_leases.held[0], sandbox.shown()) == (before == "held", own, "held")
    if before == "ended":
        first[2].lease._on_lost(first[2].lease)
    pod_leases.check()
    assert (len(sandbox.losses), reports(sandbox), sandbox.shown()) == (before == "lost", [], "held")


# ---- while it is held


def test_a_renewal_reaches_the_volume(sandbox):
    pod_leases, before = keeping(sandbox), sandbox.shown("expires-at")
    own = through_api(sandbox, pod_leases)
    sandbox.advance(10)
    own.lease.renew()
    pod_leases.held[0].lease.renew("1m")
    pod_leases.check()
    grants = sandbox.volume.read_grants()
    assert [round(grant.seconds_left()) for grant in grants] == [60, TTL]
    assert (grants[0].ttl_ms, sandbox.shown("expires-at") > before, sandbox.shown("expires-at", GPU)) == (
        60_000,
        True,
        "",
    )


def test_a_check_without_news_writes_nothing(sandbox):
    pod_leases = keeping(sandbox)
    sandbox.volume.write_grants([])
    sandbox.advance(1)
    pod_leases.check()
    assert listed(sandbox) == []


def test_a_lease_that_its_container_must_renew_is_lost_at_its_end_and_few_such_are_remembered(sandbox, monkeypatch):
    monkeypatch.setattr(pod_leases_module, "MAX_LOST", 1)
    pod_leases = keeping(sandbox, ttl="1h")
    lose(pod_leases)
    own = [through_api(sandbox, pod_leases, renewing=False, holder=name) for name in "abc"]
    sandbox.advance(TTL - 0.5)
    pod_leases.check()
    assert pod_leases.held == own
    sandbox.advance(0.5)
    pod_leases.check()
    assert [(held.grant.holder, held.state) for held in pod_leases.entries] == [("load-1", "lost"), ("c", "lost")]


def test_a_lease_without_an_end_is_confirmed_once_in_a_heartbeat(sandbox):
    pod_leases = keeping(sandbox, GPU, LOAD, ttl="0")
    assert pod_leases.interval == pod_leases_module.MAX_INTERVAL
    for _ in range(2):
        sandbox.advance(HEARTBEAT / 1000)
        sandbox.server.connected = False
        pod_leases.check()
    sandbox.server.connected = True
    sandbox.k.semaphore("load").force_release("load-1")
    sandbox.advance(HEARTBEAT / 1000 - 0.001)
    pod_leases.check()
    assert sandbox.losses == []
    sandbox.advance(0.001)
    pod_leases.check()
    assert sandbox.losses == [(LOAD, ENDED)]


@pytest.mark.parametrize("uid", [UID, ""], ids=["in a pod", "outside"])
def test_a_keeper_that_holds_shows_that_it_runs(sandbox, uid):
    pod_leases = keeping(sandbox, uid=uid)
    for seconds, left in ((0, 15), (3.5, 11.5), (0.5, 15)):
        sandbox.advance(seconds)
        pod_leases.check()
        assert sandbox.redis.pttl(keys.alive("etl", uid)) == (left * 1000 if uid else -2)


# ---- losses


def test_a_loss_is_shown_reacted_to_and_reported_once(sandbox):
    pod_leases = keeping(sandbox, GPU, LOAD)
    token = sandbox.lease().token
    for _ in range(2):
        lose(pod_leases)
    assert (sandbox.shown(), sandbox.losses, sandbox.wakes) == ("lost", [(LOAD, ENDED)], 1)
    assert listed(sandbox) == [(GPU, False), (LOAD, True)]
    for _ in range(2):
        pod_leases.check()
    assert (reports(sandbox), sandbox.holders()) == ([("load-1", token, lost_detail(ENDED, UID))], [])
    assert (listed(sandbox), sandbox.shown(name=GPU), sandbox.holders(GPU)) == ([(GPU, False)], "held", ["load-1"])


@pytest.mark.parametrize("by", ["a check", "the stop", "the next keeper", "the next keeper, by the grant's state"])
def test_a_loss_is_reported_once_redis_is_back(sandbox, by):
    pod_leases = keeping(sandbox)
    grants = sandbox.volume.read_grants()
    sandbox.advance(TTL)
    sandbox.server.connected = False
    lose(pod_leases, UNANSWERED)
    pod_leases.check()
    sandbox.server.connected = True
    if "state" in by:
        sandbox.volume.write_grants(grants)
    if "next" in by:
        pod_leases = restarted(sandbox)
    if by == "the stop":
        pod_leases.stop(PATIENCE)
    else:
        pod_leases.check()
    reason = "found by a keeper that has ended since" if "next" in by else UNANSWERED
    assert (reports(sandbox), listed(sandbox)) == ([("load-1", grants[0].token, lost_detail(reason, UID))], [])
    assert (sandbox.shown(), len(sandbox.losses), pod_leases.held) == ("lost", 0 if by == "the stop" else 1, [])


@pytest.mark.parametrize("by", ["the keeper", "the next keeper"])
@pytest.mark.parametrize("is_final", [False, True])
def test_a_lease_is_not_given_away_while_its_object_may_still_be_restored(sandbox, by, is_final):
    pod_leases = keeping(sandbox, is_loss_final=is_final)
    status = sandbox.k.semaphore("load").status()
    lose(pod_leases, UNANSWERED)
    fakeredis.FakeRedis(server=sandbox.server).flushall()
    if by == "the next keeper":
        pod_leases = restarted(sandbox, is_loss_final=is_final)
    for _ in range(3):
        pod_leases.check()
        sandbox.advance(5)
    load = ObjectKeys("etl", Kind.SEMAPHORE, "load")
    sandbox.k.driver.run(restore(load, status.spec, {}, "cli", remains(status)))
    assert sandbox.holders() == ["load-1"]
    pod_leases.check()
    assert [held.grant.token for held in pod_leases.held] == [status.holders[0].token]
    assert (sandbox.shown(), listed(sandbox)) == ("lost" if is_final else "held", [(LOAD, False)])


@pytest.mark.parametrize("then", ["is created again", "the pod stops"])
def test_the_loss_of_a_deleted_object_is_reported_only_if_that_returns(sandbox, then):
    pod_leases = keeping(sandbox)
    sandbox.k.semaphore("load").delete()
    lose(pod_leases, UNANSWERED)
    pod_leases.check()
    if then == "the pod stops":
        pod_leases.stop(PATIENCE)
    sandbox.k.semaphore("load").define(1)
    pod_leases.check()
    assert (listed(sandbox), len(reports(sandbox))) == ([], then == "is created again")


@pytest.mark.parametrize("is_final", [False, True])
def test_a_lease_that_has_outlasted_an_outage_is_kept_again_but_a_signalled_app_stays_stopped(sandbox, is_final):
    pod_leases = keeping(sandbox, GPU, LOAD, is_loss_final=is_final)
    token = sandbox.lease().token
    lose(pod_leases, UNANSWERED)
    pod_leases = restarted(sandbox, is_loss_final=True) if is_final else pod_leases
    pod_leases.check()
    assert (sandbox.holders(), sandbox.shown()) == (["load-1"], "lost" if is_final else "held")
    assert [(held.state, round(held.lease.expires_in)) for held in pod_leases.entries] == [("held", TTL)] * 2
    assert listed(sandbox) == [(GPU, False), (LOAD, False)]
    assert (
        reports(sandbox) == [("load-1", token, lost_detail("found by a keeper that has ended since", UID))] * is_final
    )
    assert sandbox.said()[-1] == f"{LOAD}: the lease of load-1 has outlasted the outage, and is kept again"


@pytest.mark.parametrize("is_final", [False, True])
def test_a_lease_of_the_api_is_kept_again_unless_the_app_was_signalled(sandbox, is_final):
    pod_leases = restarted(sandbox)
    pod_leases.is_loss_final = is_final
    held = through_api(sandbox, pod_leases, LOAD)
    held.lease._lose(UNANSWERED)
    pod_leases._note_lost(held, held.lease)
    pod_leases.check()
    kept = [] if is_final else ["own"]
    assert (sandbox.holders(), [entry.grant.holder for entry in pod_leases.held], sandbox.shown()) == (kept, kept, "")
    assert len(reports(sandbox)) == len(sandbox.losses) == is_final


def test_an_unanswered_renewal_is_no_loss_and_fails_no_init_container(sandbox):
    pod_leases = keeping(sandbox)
    sandbox.server.connected = False
    lose(pod_leases, UNANSWERED)
    pod_leases.check()
    assert (sandbox.shown(), sandbox.losses) == ("unknown", [])
    end_init(unless_lost=True)
    sandbox.server.connected = True
    pod_leases.check()
    assert (sandbox.shown(), sandbox.losses, reports(sandbox), sandbox.holders()) == ("held", [], [], ["load-1"])


def test_a_check_that_runs_while_a_doubt_is_noted_does_not_hide_the_loss(sandbox, monkeypatch):
    pod_leases = keeping(sandbox)
    sandbox.k.semaphore("load").force_release("load-1")
    show_state = sandbox.volume.show_state

    def check_and_show(grant, state):
        if state == "unknown":
            pod_leases.check()
        show_state(grant, state)

    monkeypatch.setattr(sandbox.volume, "show_state", check_and_show)
    lose(pod_leases, UNANSWERED)
    pod_leases.check()
    assert (sandbox.shown(), sandbox.losses, len(reports(sandbox))) == ("lost", [(LOAD, UNANSWERED)], 1)


def test_a_pod_that_ends_just_after_an_outage_releases_and_reports_no_loss(sandbox):
    pod_leases = keeping(sandbox)
    lose(pod_leases, UNANSWERED)
    pod_leases.stop(PATIENCE)
    assert (sandbox.shown(), reports(sandbox), sandbox.holders()) == ("released", [], [])


@pytest.mark.parametrize("work", ["init containers", "the app"])
def test_a_lease_in_doubt_that_the_controller_has_released_after_the_work_is_no_loss(sandbox, work):
    pod_leases = keeping(sandbox)
    lose(pod_leases, UNANSWERED)
    pod_leases.releases_after_init, pod_leases.app_has_exited = work != "the app", work == "the app"
    end_init(unless_lost=True)
    sandbox.k.semaphore("load").force_release("load-1")
    pod_leases.check()
    assert (sandbox.shown(), reports(sandbox), sandbox.losses, listed(sandbox)) == ("released", [], [], [])


# ---- ends


def test_a_stop_releases_the_leases_and_ends_the_sign_of_life(sandbox):
    pod_leases = keeping(sandbox)
    through_api(sandbox, pod_leases)
    pod_leases.check()
    sandbox.said()
    pod_leases.stop(PATIENCE)
    assert (sandbox.holders(), sandbox.holders(GPU), is_alive(sandbox), listed(sandbox)) == ([], [], 0, [])
    assert (sandbox.shown(), sandbox.shown(name=GPU), len(pod_leases.entries)) == ("released", "", 1)
    assert [line.partition(": ")[0] for line in sandbox.said() if "released" in line] == [LOAD, GPU]


def test_a_release_that_comes_too_late_shows_the_loss(sandbox):
    pod_leases = keeping(sandbox)
    own = through_api(sandbox, pod_leases)
    sandbox.advance(TTL)
    pod_leases.stop(PATIENCE)
    assert (sandbox.shown(), own in pod_leases.entries) == ("lost", True)


@pytest.mark.parametrize("successor", [False, True])
def test_a_stop_before_the_take_over_releases_the_grants_by_their_tokens(sandbox, successor):
    sandbox.acquire()
    if successor:
        sandbox.k.semaphore("load").force_release("load-1")
        sandbox.k.semaphore("load").acquire(holder="load-1")
    sandbox.said()
    sandbox.pod_leases().stop(PATIENCE)
    assert (sandbox.holders(), sandbox.shown()) == (["load-1"] * successor, "released")
    assert [line.partition(": ")[0] for line in sandbox.said()] == [LOAD]


def test_a_pod_that_was_deleted_by_force_keeps_its_leases_while_its_app_may_run(sandbox):
    pod_leases = keeping(sandbox)
    pod_leases.check()
    sandbox.k.driver.run(presence.note_gone("etl", UID))
    pod_leases.stop(PATIENCE)
    assert (sandbox.holders(), is_alive(sandbox)) == (["load-1"], presence.LINGER / 1000)
    assert sandbox.said()[-1].startswith("the pod was deleted by force")


@pytest.mark.parametrize("on_lost,is_final", [("signal", True), ("delete-pod", False), ("continue", False)])
def test_only_a_signal_makes_a_loss_final(sandbox, on_lost, is_final):
    pod_leases = sandbox.pod_leases()
    keeper.KeeperOptions(on_lost, None, takes_offers=True, release_after=()).assign(pod_leases, UID, None)
    assert (pod_leases.is_loss_final, pod_leases.takes_offers, pod_leases.host.namespace) == (is_final, True, "etl")


@pytest.fixture
def run_keeper(sandbox, monkeypatch):
    """Run `keep` with an action for each of its pauses, after which it gets SIGTERM. The app exits when it is told."""

    def run(*actions, release_after=(), on_lost="continue"):
        left = list(actions)

        def pause(timeout):
            assert 0 < timeout <= pod_leases_module.MAX_INTERVAL
            if not left:
                raise TerminatedError(signal.SIGTERM)
            left.pop(0)()
            raise keeper.Empty

        monkeypatch.setattr(keeper, "SimpleQueue", lambda: SimpleNamespace(put=run.wakes.append, get=pause))
        monkeypatch.setattr(app_exit, "watch", lambda *watch: run.watches.append(watch))
        keeper.keep(keeper.KeeperOptions(on_lost, None, takes_offers=False, release_after=release_after))

    run.wakes, run.watches = [], []
    return run


def test_the_keeper_is_ready_and_holds_until_it_is_stopped(sandbox, run_keeper):
    seen = []
    sandbox.acquire()
    run_keeper(lambda: seen.extend([sandbox.volume.has("ready"), sandbox.holders(), is_alive(sandbox)]))
    assert (seen, run_keeper.watches) == ([True, ["load-1"], 15], [])
    assert (sandbox.volume.has("ready"), sandbox.holders()) == (False, [])


def test_a_keeper_that_fails_is_not_ready_and_releases_nothing(sandbox, run_keeper):
    sandbox.acquire()
    with pytest.raises(ZeroDivisionError):
        run_keeper(lambda: 1 / 0)
    assert (sandbox.volume.has("ready"), sandbox.holders()) == (False, ["load-1"])


def test_early_release_frees_the_permits_when_the_app_has_exited_and_before_the_keeper_is_stopped(sandbox, run_keeper):
    def app_exits():
        ((processes, on_exit),) = run_keeper.watches
        assert (processes._pod_uid, processes._names, sandbox.holders()) == (UID, {"app", "second"}, ["load-1"])
        on_exit()
        assert len(run_keeper.wakes) == 1

    seen = []
    sandbox.acquire()
    run_keeper(app_exits, lambda: seen.extend([sandbox.holders(), sandbox.shown()]), release_after=["app", "second"])
    assert seen == [[], "released"]
    assert sandbox.said().count("the pod's own containers have exited") == 1


def test_the_watch_reports_the_exit_of_the_app_once_and_not_before(monkeypatch):
    monkeypatch.setattr(app_exit, "INTERVAL", 0.0)
    verdicts, exited = [False, False, True], threading.Event()
    app_exit.watch(SimpleNamespace(have_exited=lambda: verdicts.pop(0)), exited.set)
    assert (exited.wait(PATIENCE), verdicts) == (True, [])


def test_the_keeper_reacts_to_a_loss_as_its_pod_asks_and_is_not_ready_while_it_stops(sandbox, run_keeper, monkeypatch):
    def stop(pod_leases, _seconds):
        seen.append((sandbox.volume.has("ready"), pod_leases.k.driver.claims))

    seen = []
    monkeypatch.setattr(keeper, "react", lambda on_lost, uid, grant, _: seen.append((on_lost, uid, grant.object)))
    monkeypatch.setattr(
        pod_leases_module.PodLeases, "begin", lambda pod_leases: (sandbox.volume.write("", "ready"), lose(pod_leases))
    )
    monkeypatch.setattr(pod_leases_module.PodLeases, "stop", stop)
    sandbox.acquire()
    run_keeper(on_lost="signal")
    assert seen == [("signal", UID, LOAD), (False, False)]


def test_a_restarted_keeper_is_not_ready_before_it_has_its_leases(sandbox, run_keeper, monkeypatch):
    seen = []
    monkeypatch.setattr(pod_leases_module.PodLeases, "adopt_all", lambda _: seen.append(sandbox.volume.has("ready")))
    sandbox.volume.write("", "ready")
    run_keeper()
    assert seen == [False]


# ---- several leases, full volumes and silent servers


def test_a_second_offer_replaces_an_ended_lease_behind_a_kept_one_and_forgets_only_its_loss(sandbox):
    pod_leases = keeping(sandbox, GPU, LOAD, takes_offers=True)
    sandbox.k.mutex("m").define()
    other = through_api(sandbox, pod_leases, "mutex/m")
    pod_leases._note_lost(other, other.lease)
    sandbox.k.semaphore("load").force_release("load-1")
    lose(pod_leases)
    kept = sandbox.volume.read_grants()[0]
    again = as_grant(LOAD, pod_leases.k.semaphore("load").take(1, None, 0, holder="load-1"))
    sandbox.volume.write_grants([kept, again], hand_over.OFFER)
    pod_leases._take_offer()
    assert listed(sandbox) == [(GPU, False), (LOAD, False), ("mutex/m", True)]


@pytest.mark.parametrize("end", ["report of a loss", "stop before the take-over"])
def test_an_old_grant_does_not_end_a_later_lease_of_the_same_pod(sandbox, end):
    sandbox.acquire()
    pod_leases = restarted(sandbox) if end == "report of a loss" else sandbox.pod_leases()
    sandbox.k.semaphore("load").force_release("load-1")
    later = pod_leases.k.semaphore("load").take(1, None, 0, holder="load-1")
    if end == "report of a loss":
        lose(pod_leases)
        pod_leases.check()
    else:
        pod_leases.stop(PATIENCE)
    assert sandbox.lease().token == later.token


def test_a_stop_before_the_take_over_releases_under_the_holder_of_the_grant(sandbox):
    sandbox.acquire(holder="named")
    sandbox.pod_leases().stop(PATIENCE)
    assert sandbox.holders() == []


def test_a_full_volume_keeps_no_lease_from_being_renewed_lost_resumed_or_released(sandbox, monkeypatch):
    def fail(*_, **__):
        raise OSError(errno.ENOSPC, "No space left on device")

    pod_leases = keeping(sandbox, GPU, LOAD)
    monkeypatch.setattr(sandbox.volume, "write", fail)
    sandbox.advance(10)
    pod_leases.held[0].lease.renew()
    pod_leases.check()
    lose(pod_leases, UNANSWERED)
    pod_leases.check()
    assert (sandbox.losses, len(pod_leases.held)) == ([], 2)
    assert [pod_leases.release(held).was_lost for held in pod_leases.held] == [False, False]
    assert sandbox.holders() == sandbox.holders(GPU) == []


@pytest.mark.parametrize("reason", [ENDED, UNANSWERED])
def test_a_silent_server_ends_no_check_and_loses_no_report(sandbox, monkeypatch, reason):
    def stay_silent(*_):
        raise TimeoutError

    sandbox.k.semaphore("gpu").define(4, ttl=0)
    pod_leases = keeping(sandbox, GPU, LOAD)
    lose(pod_leases, reason)
    sandbox.advance(HEARTBEAT / 1000)
    monkeypatch.setattr(pod_leases_module, "in_time", stay_silent)
    pod_leases.check()
    assert listed(sandbox) == [(GPU, False), (LOAD, True)]


def test_a_take_over_renews_for_the_pods_own_ttl_and_not_for_that_of_a_later_member(sandbox):
    sandbox.acquire(ttl="1h")
    sandbox.k.semaphore("load").acquire(holder="load-1", ttl="5s")
    sandbox.advance(60)
    assert restarted(sandbox).held[0].lease.expires_in == pytest.approx(3600, abs=1)


def test_a_lease_with_a_moment_left_is_not_acquired_again_while_redis_is_away(sandbox):
    sandbox.acquire()
    (grant,) = sandbox.volume.read_grants()
    sandbox.advance(grant.seconds_left() - 0.5)
    sandbox.server.connected = False
    assert [held.grant.token for held in restarted(sandbox).held] == [grant.token]


@pytest.mark.parametrize("holds", [True, False])
def test_only_a_keeper_that_holds_spends_time_of_its_stop_on_asking_for_its_pod(sandbox, monkeypatch, holds):
    pod_leases, limits = keeping(sandbox), []
    pod_leases.check()
    if not holds:
        pod_leases.release(pod_leases.held[0])
    monkeypatch.setattr(pod_leases, "release_all", limits.append)
    pod_leases.stop(2 * PATIENCE)
    assert limits == [2 * PATIENCE - holds * pod_leases_module.GONE_TIMEOUT]


def test_no_released_lease_stays_listed_when_the_first_release_writes_last(sandbox, monkeypatch):
    def write_late(grants):
        if grants:
            is_first_released.set()
            assert is_second_written.wait(PATIENCE)
        write(grants)
        is_second_written.set()

    def release_second():
        assert is_first_released.wait(PATIENCE)
        return release()

    pod_leases, is_first_released, is_second_written = keeping(sandbox, GPU, LOAD), threading.Event(), threading.Event()
    write, release = sandbox.volume.write_grants, pod_leases.held[1].lease.release
    monkeypatch.setattr(sandbox.volume, "write_grants", write_late)
    pod_leases.held[1].lease = SimpleNamespace(release=release_second)
    pod_leases.release_all(PATIENCE)
    assert listed(sandbox) == []


@pytest.mark.parametrize("when", ["before the take-over", "while it keeps them", "after their loss"])
def test_a_stop_releases_every_key(sandbox, when):
    sandbox.k.mutex("m").define(keyed=True)
    names = ("mutex/m/a", "mutex/m/b")
    sandbox.acquire(*names)
    pod_leases = sandbox.pod_leases() if when == "before the take-over" else restarted(sandbox)
    if when == "after their loss":
        for name in names:
            lose(pod_leases, name=name)
    pod_leases.stop(PATIENCE)
    assert [sandbox.holders(name) for name in names] == [[], []]
