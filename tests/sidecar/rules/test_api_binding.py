"""The locks of the local API last as long as their pod, where the pod's controller serves them."""

import asyncio
from functools import partial

import pytest

from konductor_core.errors import LeaseLost, Unavailable, WouldBlock
from konductor_core.flows.acquisition import binding, leases
from konductor_core.flows.protocol.steps import Sleep
from konductor_core.storage import keys
from konductor_core.values import process
from konductor_core.values.durations import HEARTBEAT, SECOND
from konductor_core.values.identity import ObjectRef
from konductor_sidecar.api.documents import handle
from tests.sidecar.rules.api_keeper import keeper  # noqa: F401 - a fixture
from tests.sidecar.rules.sandbox import GPU, LOAD, TTL
from tests.support.servers import PATIENCE

# ruff: noqa: F811 - the tests use that fixture

BEAT = HEARTBEAT // SECOND
HOUR = 3600


@pytest.fixture(autouse=True)
def served(sandbox, monkeypatch):
    monkeypatch.setenv(process.INSTALLATION, "blue")
    sandbox.redis.set(keys.INSTALLATION, "blue")
    sandbox.redis.set(keys.marker("etl"), "1")


def is_bound(sandbox, name=LOAD):
    (lease,) = handle(sandbox.k, ObjectRef.parse(name)).status().holders
    return (lease.expires_ms, lease.grace_ms, lease.installation) == (None, binding.DEFAULT_GRACE_MS, "blue")


def work(sandbox, keeper, seconds):
    """Let time pass while the keeper runs."""
    for _ in range(seconds // 5):
        sandbox.advance(5)
        keeper.run(asyncio.sleep(5))
        keeper.states()


def after_the_bind(monkeypatch, action):
    """Call `action` once, when Redis has bound a lease and the keeper has not read the reply."""
    bind = binding.bind

    def bind_and_act(*arguments, **options):
        bound_leases = yield from bind(*arguments, **options)
        monkeypatch.setattr(binding, "bind", bind)
        action()
        return bound_leases

    monkeypatch.setattr(binding, "bind", bind_and_act)


@pytest.mark.parametrize("fields", [{}, {"ttl": "0"}])
@pytest.mark.parametrize("name", [LOAD, "mutex/table/orders", "rwmutex/config", "lease/leader", "once/migrate"])
def test_a_lock_outlasts_a_keeper_that_does_nothing(sandbox, keeper, name, fields):
    sandbox.k.mutex("table").define(keyed=True)
    sandbox.k.rwmutex("config").define()
    sandbox.k.lease("leader").define()
    sandbox.k.once("migrate").define()
    reply = keeper.post(name, "begin" if name.startswith("once") else "acquire", **fields)
    sandbox.advance(HOUR)
    assert is_bound(sandbox, name)
    assert (reply["ttl"], reply.get("expiresIn")) == ("0s", None)


@pytest.mark.parametrize("fields", [{"ttl": "30s"}, {"renew": False}])
def test_a_request_can_ask_for_an_expiry(sandbox, keeper, fields):
    keeper.acquire(LOAD, **fields)
    sandbox.advance(TTL)
    assert sandbox.holders() == []


@pytest.mark.parametrize(
    "key, value", [(keys.INSTALLATION, "green"), (keys.INSTALLATION, ""), (keys.marker("etl"), "")]
)
def test_a_lock_that_no_controller_would_free_is_renewed(sandbox, keeper, key, value):
    sandbox.redis.set(key, value)
    keeper.acquire(LOAD)
    assert keeper.renewed() == {LOAD}
    sandbox.advance(TTL)
    assert sandbox.holders() == []


def test_a_lock_of_a_shared_namespace_is_bound(sandbox, keeper):
    host = sandbox.k.in_namespace("warehouse")
    host.mutex("m").define()
    sandbox.redis.set(keys.marker("warehouse"), "1")
    sandbox.redis.delete(keys.marker("etl"))
    sandbox.redis.set(keys.guests("warehouse"), "etl")
    keeper.pod_leases.host = keeper.pod_leases.k.in_namespace("warehouse")
    keeper.acquire("mutex/m")
    sandbox.advance(HOUR)
    assert [lease.holder for lease in host.mutex("m").status().holders] == ["@etl/worker"]


def test_a_start_of_a_rate_limit_leaves_its_window(sandbox, keeper):
    sandbox.k.semaphore("calls").define(1, window=60)
    keeper.acquire("semaphore/calls")
    work(sandbox, keeper, 65)
    assert (sandbox.k.semaphore("calls").status().in_use, sandbox.losses) == (0, [])


@pytest.mark.parametrize("event", ["acquire", "renew", "restart", "checks"])
def test_a_lock_stays_bound_until_its_release(sandbox, keeper, event):
    token = keeper.acquire(GPU)["token"]
    if event == "acquire":
        assert keeper.acquire(GPU, permits=2)["permits"] == 2
    elif event == "renew":
        keeper.post(GPU, "renew")
    elif event == "restart":
        keeper.restart()
    else:
        work(sandbox, keeper, 3 * TTL)
    sandbox.advance(HOUR)
    assert is_bound(sandbox, GPU)
    assert (sandbox.lease(GPU).token, keeper.listed()) == (token, [(GPU, "held")])
    keeper.post(GPU, "release")
    assert (sandbox.holders(GPU), sandbox.losses) == ([], [])


def test_a_second_request_never_gives_a_bound_lock_an_expiry(sandbox, keeper, monkeypatch):
    async def die(*_):
        raise Unavailable("Redis is away")

    keeper.acquire(LOAD)
    monkeypatch.setattr(keeper.pod_leases, "_update", die)
    with pytest.raises(Unavailable):
        keeper.acquire(LOAD)
    assert is_bound(sandbox)


@pytest.mark.parametrize("first", [{"ttl": "30s"}, {"renew": False}])
def test_a_second_request_binds_a_lock(sandbox, keeper, first):
    keeper.acquire(LOAD, **first)
    keeper.acquire(LOAD, renew=True)
    work(sandbox, keeper, TTL)
    assert is_bound(sandbox)


def test_a_second_request_does_not_bind_the_lock_of_an_annotation(sandbox, keeper):
    keeper.take_over(LOAD)
    keeper.post(LOAD, "acquire", holder="load-1")
    assert keeper.renewed() == {LOAD}


@pytest.mark.parametrize("verb", ["acquire", "renew"])
def test_a_later_ttl_ends_the_binding(sandbox, keeper, verb):
    keeper.acquire(LOAD)
    keeper.post(LOAD, verb, holder="worker", ttl="30s")
    keeper.restart()
    assert keeper.renewed() == {LOAD}
    sandbox.advance(TTL)
    assert sandbox.holders() == []


def test_two_requests_of_a_holder_at_once_get_one_lock(sandbox, keeper):
    async def ask_twice():
        ask = keeper.pod_leases.acquire
        await asyncio.gather(*(ask(LOAD, 1, holder="worker", renew=None) for _ in range(2)))

    keeper.run(ask_twice())
    work(sandbox, keeper, TTL)
    assert keeper.listed() == [(LOAD, "held")]
    assert is_bound(sandbox)


def test_a_request_does_not_get_a_lock_that_another_request_has_given_up(sandbox, keeper, monkeypatch):
    """The client of the first request hangs up during the binding, while the second request waits for its turn."""
    bind, renew = binding.bind, keeper.pod_leases.renew

    def bind_and_hang(*arguments, **options):
        monkeypatch.setattr(binding, "bind", bind)
        yield from bind(*arguments, **options)
        yield Sleep(HOUR)

    async def ask_twice():
        ask = partial(keeper.pod_leases.acquire, LOAD, 1, holder="worker", renew=None)
        first = asyncio.create_task(ask())
        await asyncio.sleep(1)
        monkeypatch.setattr(keeper.pod_leases, "renew", lambda *arguments: (first.cancel(), renew(*arguments))[1])
        await ask()

    monkeypatch.setattr(binding, "bind", bind_and_hang)
    with pytest.raises(LeaseLost):
        keeper.run(ask_twice())
    assert (keeper.states(), sandbox.holders(), sandbox.losses) == ([], [], [])


@pytest.mark.parametrize("event", ["nothing", "acquire", "renew", "restart", "checks"])
def test_a_lock_expires_a_minute_after_max_hold_and_no_sooner(sandbox, keeper, event):
    sandbox.k.semaphore("load").define(1, ttl=TTL, max_hold=300)
    assert "expiresIn" in keeper.acquire(LOAD)
    sandbox.advance(100)
    if event in {"acquire", "renew"}:
        keeper.post(LOAD, event, holder="worker")
    elif event == "restart":
        keeper.restart()
    elif event == "checks":
        work(sandbox, keeper, 200)
    sandbox.advance(359 - sandbox.now)
    assert (sandbox.holders(), keeper.listed()) == (["worker"], [(LOAD, "held")])
    assert keeper.pod_leases.interval <= 1
    sandbox.advance(1)
    assert sandbox.holders() == []
    assert (keeper.states(), sandbox.losses) == ([(LOAD, "lost")], [(LOAD, leases.ENDED)])


@pytest.mark.parametrize("before, after, holders", [(None, 60, []), (60, None, ["worker"]), (60, 2 * HOUR, ["worker"])])
def test_a_lock_follows_a_change_of_max_hold(sandbox, keeper, before, after, holders):
    sandbox.k.semaphore("load").define(1, max_hold=before)
    keeper.acquire(LOAD)
    sandbox.k.semaphore("load").define(1, max_hold=after)
    work(sandbox, keeper, BEAT)
    sandbox.advance(HOUR)
    assert sandbox.holders() == holders


def test_the_keeper_notices_a_forced_release(sandbox, keeper):
    keeper.acquire(LOAD)
    keeper.acquire(GPU)
    sandbox.k.semaphore("load").force_release("worker")
    work(sandbox, keeper, BEAT)
    assert (keeper.listed(), sandbox.losses) == ([(LOAD, "lost"), (GPU, "held")], [(LOAD, leases.ENDED)])


@pytest.mark.parametrize("outage", ["away", "empty"])
def test_an_outage_is_no_loss(sandbox, keeper, outage):
    keeper.pod_leases.is_loss_final = True
    keeper.acquire(LOAD)
    if outage == "away":
        sandbox.server.connected = False
    else:
        sandbox.redis.delete(*sandbox.redis.keys("*"))
    work(sandbox, keeper, 3 * TTL)
    assert (keeper.listed(), sandbox.losses) == ([(LOAD, "held")], [])


def test_a_keeper_that_is_stopped_leaves_a_bound_lock_to_the_controller(sandbox, keeper):
    """The app may still run, as when only the keeper gets SIGTERM."""
    keeper.acquire(LOAD)
    keeper.acquire(GPU, ttl="30s")
    keeper.run(keeper.pod_leases.stop(PATIENCE))
    assert (sandbox.holders(LOAD), sandbox.holders(GPU)) == (["worker"], [])
    keeper.restart()
    keeper.post(LOAD, "release")
    assert sandbox.holders(LOAD) == []


def test_a_keeper_that_is_stopped_releases_an_endless_lock_that_no_controller_would_free(sandbox, keeper):
    sandbox.redis.set(keys.INSTALLATION, "green")
    keeper.acquire(LOAD, ttl="0")
    keeper.run(keeper.pod_leases.stop(PATIENCE))
    assert sandbox.holders() == []


def test_a_bound_lock_is_released_when_the_app_is_known_to_have_exited(sandbox, keeper):
    keeper.acquire(LOAD)
    assert is_bound(sandbox)
    keeper.pod_leases.app_has_exited = True
    assert (keeper.states(), sandbox.holders()) == ([], [])


@pytest.mark.parametrize("then", ["check", "acquire"])
@pytest.mark.parametrize("failed", ["bind", "release"])
def test_a_lock_is_given_back_after_a_failed_request(sandbox, keeper, monkeypatch, failed, then):
    def lose_reply():
        sandbox.server.connected = False
        raise Unavailable("Redis is away")

    if failed == "bind":
        after_the_bind(monkeypatch, lose_reply)
    else:
        keeper.acquire(LOAD)
        sandbox.server.connected = False
    with pytest.raises(Unavailable):
        keeper.post(LOAD, "acquire" if failed == "bind" else "release", holder="worker")
    work(sandbox, keeper, 2 * TTL)
    sandbox.server.connected = True
    token = sandbox.lease().token
    with pytest.raises(LeaseLost):
        keeper.post(LOAD, "renew")
    if then == "acquire":
        assert keeper.acquire(LOAD)["token"] > token
    keeper.states()
    assert (sandbox.holders(), sandbox.losses) == (["worker"] if then == "acquire" else [], [])


def test_a_lock_is_in_the_volume_before_it_is_bound(sandbox, keeper, monkeypatch):
    """A keeper that dies then must not leave an endless lock that its successor does not know."""
    stored = []
    after_the_bind(monkeypatch, lambda: stored.extend(sandbox.volume.read_grants()))
    keeper.acquire(LOAD)
    assert [grant.holder for grant in stored] == ["worker"]


def test_a_run_whose_completion_has_failed_can_be_completed_later(sandbox, keeper):
    sandbox.k.once("migrate").define()
    keeper.post("once/migrate", "begin")
    sandbox.server.connected = False
    with pytest.raises(Unavailable):
        keeper.post("once/migrate", "complete")
    sandbox.server.connected = True
    work(sandbox, keeper, 2 * BEAT)
    assert sandbox.k.once("migrate").status().phase == "Done"
    assert keeper.post("once/migrate", "complete")["phase"] == "Done"


@pytest.mark.parametrize("is_listed", [True, False], ids=["app restarted", "node restarted"])
def test_a_refusal_names_the_holder_under_which_this_pod_has_the_lock(sandbox, keeper, is_listed):
    first = keeper.post(LOAD, "acquire")
    if not is_listed:
        sandbox.volume.remove("leases.json")
        keeper.restart()
    with pytest.raises(WouldBlock) as refusal:
        keeper.post(LOAD, "acquire")
    document = refusal.value.to_dict()
    assert document["error"].endswith(f"; this pod holds it as {first['holder']}")
    assert "acquire again with that holder" in document["hint"]
    assert keeper.post(LOAD, "acquire", holder=first["holder"])["token"] == first["token"]
    assert is_bound(sandbox)


def test_a_refusal_because_of_another_pod_does_not_name_this_one(sandbox, keeper, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("KONDUCTOR_POD_UID", "another")
        sandbox.acquire(LOAD, holder="load-2")
    with pytest.raises(WouldBlock) as refusal:
        keeper.acquire(LOAD)
    assert "this pod" not in str(refusal.value.to_dict())
