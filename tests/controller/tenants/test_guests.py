"""The Redis users of guests reach a shared namespace from their invitation to their last lease, and nothing else."""

import pytest
import redis

from konductor_core import Konductor, NotShared, WouldBlock
from konductor_core.controller.datastore.redis_users import RedisUserManager
from konductor_core.controller.datastore.store import RedisStore
from konductor_core.controller.datastore.usage import UsageReader
from konductor_core.controller.objects.restore import NamespaceRestorer
from konductor_core.controller.tenants.guests import GuestAccessManager
from konductor_core.flows.maintenance import guests
from konductor_core.storage import acl
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.identity import Kind
from tests.controller.emulation import pods
from tests.controller.emulation.api import NAMESPACES, SECRETS
from tests.controller.emulation.sharing import guest, share, until_shown, warehouse
from tests.controller.stage import Stage, eventually, wipe
from tests.controller.tenants.namespaces import NAME, connected, guarded, label, secret
from tests.support.tiers import SERVERS

__all__ = ["guarded"]


def reaches(url, namespace="warehouse"):
    """Tell if Redis lets a user read a namespace."""
    with redis.Redis.from_url(url) as client:
        try:
            client.smembers(f"konductor:{{{namespace}}}:index")
        except redis.ResponseError, redis.ConnectionError:
            return False
    return True


def listed(stage, namespace="warehouse"):
    metadata = (stage.api.get_object(SECRETS, namespace, NAME) or {}).get("metadata", {})
    return (metadata.get("annotations") or {}).get("konductor.io/guests")


async def edit_list(stage, namespace, value):
    body = {"metadata": {"annotations": {"konductor.io/guests": value}}}
    await stage.api._send("PATCH", f"/api/v1/namespaces/{namespace}/secrets/{NAME}", body)


async def invited(stage):
    """Wait until both guests have access, and return their URLs."""
    urls = [await connected(stage, each) for each in ("etl", "team-b")]
    await eventually(lambda: all(map(reaches, urls)) and listed(stage) == "etl,team-b", "both have access")
    await until_shown(stage)
    return urls


@pytest.mark.parametrize("kind", SERVERS)
async def test_guests_reach_the_shared_namespace_and_gain_nothing_in_each_others(kind, fresh_server):
    async with Stage(fresh_server(kind, options={"requirepass": "sesame"}).url) as stage, stage.controller():
        await warehouse(stage)
        etl, team_b = await invited(stage)
        host = await connected(stage, "warehouse")
        with Konductor(etl, namespace="warehouse") as k:
            assert k.semaphore("s").acquire(holder="@etl/p", timeout=0).token
            assert k.driver.run(guests.hosts("etl")) == ["warehouse"]
        for url, other in ((etl, "team-b"), (team_b, "etl"), (host, "etl"), (etl, "konductor-system")):
            assert not reaches(url, other)
            with Konductor(url, namespace=other) as k, pytest.raises(NotShared):
                k.mutex("m").define()
            with redis.Redis.from_url(url) as client, pytest.raises(redis.ResponseError):
                client.publish(f"konductor:{{{other}}}:nudge", "mutex/m")


async def test_redis_refuses_a_namespace_until_it_is_invited(guarded):
    async with Stage(guarded.url) as stage, stage.controller():
        await warehouse(stage, "team-b")
        await label(stage, "etl")
        url = await connected(stage)
        await until_shown(stage)
        with Konductor(url, namespace="warehouse") as k:
            with pytest.raises(NotShared) as raised:
                k.semaphore("s").acquire(timeout=0)
            assert "add etl to its annotation konductor.io/shared-with" in raised.value.hint
            await share(stage, "team-b,etl")
            await eventually(lambda: reaches(url), "it has access")
            assert k.semaphore("s").acquire(holder="@etl/p", timeout=0).token


async def test_an_invitation_during_a_check_gives_no_access_before_the_functions_know_it(guarded, monkeypatch):
    async def invite_meanwhile(store, flow):
        result = await run(store, flow)
        if getattr(flow, "__name__", "") == "note_guests" and not invitations:
            invitations.append(await share(stage, "team-b,etl"))
            await eventually(lambda: controller.cache.invites("warehouse", "etl"), "the controller sees the invitation")
        return result

    async def acquire_at_once(users, namespace, hosts):
        await grant(users, namespace, hosts)
        if reaches(url):
            with Konductor(url, namespace="warehouse") as k:
                try:
                    outcomes.append(k.semaphore("s").acquire(holder="@etl/p", timeout=0).holder)
                except NotShared as error:
                    outcomes.append(error)

    run, grant, invitations, outcomes = RedisStore.run, RedisUserManager.set_hosts, [], []
    async with Stage(guarded.url) as stage, stage.controller() as controller:
        await warehouse(stage, "team-b")
        await label(stage, "etl")
        url = await connected(stage)
        await until_shown(stage)
        monkeypatch.setattr(RedisStore, "run", invite_meanwhile)
        monkeypatch.setattr(RedisUserManager, "set_hosts", acquire_at_once)
        await share(stage, "team-b,team-c")
        await eventually(lambda: outcomes, "it has access")
    assert outcomes[0] == "@etl/p"


@pytest.mark.parametrize("key", [None, "orders"])
@pytest.mark.parametrize("left", ["team-b", None])
async def test_after_a_withdrawal_holders_finish_and_nothing_new_begins(guarded, left, key):
    async with Stage(guarded.url) as stage, stage.controller():
        await warehouse(stage, keyed=bool(key))
        url, team_b = await invited(stage)
        with Konductor(url, namespace="warehouse") as k:
            semaphore = k.semaphore("s", key=key)
            lease = semaphore.acquire(holder="@etl/p", timeout=0)
            await share(stage, left)
            with guarded.client(decode_responses=True) as admin:
                await eventually(lambda: admin.get("konductor:{warehouse}:guests") == (left or ""), "it is withdrawn")
            with pytest.raises(NotShared, match="namespace warehouse is not shared with etl"):
                semaphore.acquire(holder="@etl/new", timeout=0)
            await eventually(lambda: reaches(team_b) == bool(left), "who holds nothing has lost its access")
            assert lease.renew().token == lease.token
            assert not lease.release().was_lost
        await eventually(lambda: not reaches(url), "the access has ended")
        await eventually(lambda: listed(stage) == left, "the Secret does not list it")
        assert reaches(url, "etl")


async def test_a_withdrawal_before_the_watch_has_shown_the_list_of_guests_lets_holders_finish(guarded, monkeypatch):
    def note_later(manager, host, access):
        if is_lagging and access and (access.guests or late_notes) and host == "warehouse":
            late_notes.append((manager, host, access))
        else:
            note(manager, host, access)

    note, late_notes, is_lagging = GuestAccessManager.note, [], True
    monkeypatch.setattr(GuestAccessManager, "note", note_later)
    async with Stage(guarded.url) as stage, stage.controller():
        await warehouse(stage)
        url, team_b = await invited(stage)
        with Konductor(url, namespace="warehouse") as k:
            lease = k.semaphore("s").acquire(holder="@etl/p", ttl="1h", timeout=0)
            await share(stage, None)
            await eventually(lambda: not reaches(team_b), "who holds nothing has lost its access")
            is_lagging = False
            for arguments in late_notes:
                note(*arguments)
            await eventually(lambda: listed(stage) != "etl,team-b", "the Secret follows")
            assert listed(stage) == "etl"
            assert lease.renew().token == lease.token
        await edit_list(stage, "warehouse", None)
        await eventually(lambda: not reaches(url), "the Secret's owner has ended the access")


async def test_holders_without_an_invitation_outlast_the_controller_and_the_data_of_redis(guarded):
    async with Stage(guarded.url) as stage:
        async with stage.controller():
            await warehouse(stage)
            url, _ = await invited(stage)
            await guest(stage, "etl")
            await until_shown(stage, "@etl/p")
            await share(stage, None)
            await eventually(lambda: listed(stage) == "etl", "only the holder is left")
        guarded.kill()
        guarded.start()
        async with stage.controller():
            await eventually(lambda: reaches(url), "its user is back")
            with Konductor(url, namespace="warehouse") as k:
                await eventually(k.objects, "the semaphore is back")
                assert k.semaphore("s").renew("@etl/p").holder == "@etl/p"
            await pods.delete(stage, "p")
            await eventually(lambda: not reaches(url), "the access has ended with the pod")


@pytest.mark.parametrize("loss", ["before the search", "during the search"])
async def test_a_restore_that_overtakes_the_search_for_leases_ends_no_access(guarded, monkeypatch, loss):
    async def search_then_restore(manager, host):
        is_first = not searches
        searches.append(host)
        if is_first and loss == "during the search":
            wipe(guarded)
        async for status in search(manager, host):
            yield status
        await restore(controller.restore, host)

    async def restore_after_a_check(restorer, namespace):
        await eventually(lambda: checks, "the guests were checked")
        await restore(restorer, namespace)

    async def count_check(manager):
        is_settled = await check(manager)
        checks.append(len(searches))
        return is_settled

    search, check, restore = GuestAccessManager._statuses, GuestAccessManager._check, NamespaceRestorer.restore
    searches, checks = [], []
    async with Stage(guarded.url) as stage:
        async with stage.controller():
            await warehouse(stage)
            url, _ = await invited(stage)
            await guest(stage, "etl")
            await until_shown(stage, "@etl/p")
            await share(stage, None)
            await eventually(lambda: listed(stage) == "etl", "only the holder is left")
        if loss == "before the search":
            wipe(guarded)
        monkeypatch.setattr(GuestAccessManager, "_statuses", search_then_restore)
        monkeypatch.setattr(GuestAccessManager, "_check", count_check)
        monkeypatch.setattr(NamespaceRestorer, "restore", restore_after_a_check)
        async with stage.controller() as controller:
            await eventually(lambda: any(checks), "a check with a search has ended")
            assert listed(stage) == "etl"
            with Konductor(url, namespace="warehouse") as k:
                assert k.semaphore("s").renew("@etl/p").holder == "@etl/p"


async def test_an_invitation_that_is_withdrawn_while_no_controller_runs_ends(guarded):
    async with Stage(guarded.url) as stage:
        async with stage.controller():
            await warehouse(stage)
            url, _ = await invited(stage)
        await share(stage, None)
        await stage.api._send("DELETE", f"/api/v1/namespaces/etl/secrets/{NAME}", None)
        await stage.api.add(SECRETS, NAME, "etl")
        async with stage.controller():
            await eventually(lambda: not reaches(url), "the access has ended, whatever became of the guest's Secret")
            assert reaches(url, "etl")


async def test_taking_a_former_guest_off_the_secret_ends_its_access_at_once(guarded):
    async with Stage(guarded.url) as stage, stage.controller():
        await warehouse(stage)
        url, _ = await invited(stage)
        with Konductor(url, namespace="warehouse") as k:
            k.semaphore("tables").define(2, keyed=True)
            # The guest's only lease is in neither the first object nor the first key.
            for key, holder, permits in (("a", "host", 2), ("b", "@etl/p", 1), ("c", "host", 2)):
                k.semaphore("tables", key=key).acquire(permits, holder=holder, timeout=0)
        await share(stage, None)
        await eventually(lambda: listed(stage) == "etl", "only the holder is left")
        await edit_list(stage, "warehouse", None)
        await eventually(lambda: not reaches(url), "the access has ended")


async def test_the_owner_of_a_secret_cannot_invite(guarded):
    async with Stage(guarded.url) as stage, stage.controller():
        await warehouse(stage)
        url, team_b = await invited(stage)
        with Konductor(url, namespace="etl") as k:
            k.mutex("m").define()
            k.mutex("m").lock(holder="@team-b/forged")
        await edit_list(stage, "etl", "team-b")
        await eventually(lambda: listed(stage, "etl") is None, "the entry is gone")
        assert not reaches(team_b, "etl")


async def test_access_ends_with_the_shared_namespace(guarded, monkeypatch):
    monkeypatch.setattr("konductor_core.controller.tenants.guests.MEMORY_TTL", 0)
    async with Stage(guarded.url) as stage, stage.controller():
        await warehouse(stage)
        url, _ = await invited(stage)
        await stage.api.remove(Kind.SEMAPHORE, "s", "warehouse")
        await stage.api._send("DELETE", "/api/v1/namespaces/warehouse", None)
        await eventually(lambda: not reaches(url), "the access has ended")


@pytest.mark.parametrize("key", ["", "k"])
async def test_a_shared_namespace_that_is_made_anew_keeps_the_leases_of_its_guests(guarded, key):
    spec, keys = {"permits": 1, "keyed": bool(key)}, ObjectKeys("warehouse", Kind.SEMAPHORE, "s", key)
    with guarded.client() as admin:
        admin.execute_command("ACL", "SETUSER", "controller", "on", ">secret", *acl.controller())
    async with Stage(f"unix://controller:secret@{guarded.socket}") as stage, stage.controller():
        await warehouse(stage, **spec)
        url, _ = await invited(stage)
        await guest(stage, "etl", keys=keys)
        with guarded.client() as admin, Konductor(url, namespace="warehouse") as k:
            semaphore = k.semaphore("s", key=key or None)
            admin.set("konductor:{warehouse}:junk", "of the former owner")
            await stage.api.remove(Kind.SEMAPHORE, "s", "warehouse")
            await stage.api._send("DELETE", "/api/v1/namespaces/warehouse", None)
            await eventually(lambda: not admin.exists("konductor:{warehouse}:junk"), "its data is deleted")
            token = semaphore.renew("@etl/p").token
            await stage.api.add(NAMESPACES, "warehouse", metadata={"annotations": {"konductor.io/shared-with": "etl"}})
            await stage.api.apply(Kind.SEMAPHORE, "s", spec, namespace="warehouse")
            await eventually(lambda: "epoch" in stage.api.status(Kind.SEMAPHORE, "s", "warehouse"), "it is back")
            await eventually(lambda: admin.get("konductor:{warehouse}:guests") == b"etl", "etl is invited again")
            with pytest.raises(WouldBlock):
                semaphore.acquire(holder="@etl/other", timeout=0)
            assert semaphore.renew("@etl/p").token == token


@pytest.mark.parametrize("keep_leases", [False, True])
async def test_a_clean_up_that_keeps_the_leases_of_guests_lets_its_repetition_keep_them_too(guarded, keep_leases):
    async with Stage(guarded.url) as stage, stage.controller() as controller:
        await controller.store.run(guests.note_guests("gone", {"etl"}))
        await UsageReader(controller.redis_users).clear("gone", keep_leases=keep_leases)
        assert await controller.store.run(guests.is_shared("gone")) == keep_leases


async def test_a_new_password_keeps_the_access(guarded):
    async with Stage(guarded.url) as stage, stage.controller():
        await warehouse(stage)
        url, _ = await invited(stage)
        body = {"metadata": {"annotations": {"konductor.io/rotate-password": "1h"}}}
        await stage.api._send("PATCH", f"/api/v1/namespaces/etl/secrets/{NAME}", body)
        await eventually(lambda: secret(stage)["redis-url"] != url, "there is a new password")
        assert reaches(url)
        assert reaches(secret(stage)["redis-url"])


async def test_guests_cannot_write_to_a_namespace_that_is_over_its_quota(guarded, monkeypatch):
    monkeypatch.setattr("konductor_core.controller.tenants.disabled_users.FIRST_SUSPENSION", 3600.0)
    async with Stage(guarded.url) as stage, stage.controller() as controller:
        await warehouse(stage)
        url, _ = await invited(stage)
        await controller.quotas._disabled.disable("warehouse", "too much", "Delete some.")
        await eventually(lambda: not reaches(url), "the warehouse is closed")
        assert reaches(url, "etl")
        await controller.quotas._disabled.enable("warehouse")
        await eventually(lambda: reaches(url), "it is open again")


async def test_an_entry_that_is_no_namespace_is_reported_and_invites_nobody(guarded):
    async with Stage(guarded.url) as stage, stage.controller():
        await stage.api.add(NAMESPACES, "off", metadata={"labels": {"konductor.io/enabled": "false"}})
        await label(stage, "etl")
        await warehouse(stage, "*, off\nteam-b,")
        url, team_b = await connected(stage), await connected(stage, "team-b")
        await eventually(lambda: stage.api.events(NAME), "there is an Event")
        assert stage.api.events(NAME)[0]["message"].startswith("'*' in konductor.io/shared-with invites nobody")
        await eventually(lambda: reaches(team_b), "the valid entry counts")
        assert not reaches(url)
        assert secret(stage, "off") == {}
