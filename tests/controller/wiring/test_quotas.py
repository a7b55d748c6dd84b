"""Whose Redis users the quotas disable and enable, with several namespaces on two masters."""

from collections import Counter
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from konductor_core.controller.datastore.redis_users import user_of
from konductor_core.controller.datastore.usage import Client, ServerLoad
from konductor_core.controller.settings import quota
from konductor_core.controller.tenants.disabled_users import FIRST_SUSPENSION, UserSuspender
from konductor_core.controller.tenants.quotas import INTERVAL, SCAN_INTERVAL, QuotaEnforcer
from konductor_core.controller.watches.cluster_cache import Namespace
from konductor_core.errors import Unavailable
from konductor_core.pods.annotations import QUOTA_LABEL

pytestmark = pytest.mark.skipping_loop


class Servers:
    """Stands for `UsageReader` and `RedisUserManager`. A server takes 100 connections and bytes; quotas are 25."""

    def __init__(self):
        self.connections = {"first": Counter(), "second": Counter()}
        self.sizes = {"first": Counter(), "second": Counter()}
        self.off = set()

    async def loads(self):
        return {
            server: ServerLoad(self.connections[server].total(), 100, sizes.total(), 100, is_master=True, eviction="")
            for server, sizes in self.sizes.items()
        }

    async def clients(self, server):
        return [Client("1", "", "", 0, user_of(namespace)) for namespace in self.connections[server].elements()]

    async def memory(self, server, *_, **_options):
        yield self.sizes[server]

    async def name_of(self, namespace):
        return user_of(namespace)

    async def disabled(self):
        return set(self.off)

    async def disable(self, namespace):
        self.off.add(namespace)

    async def enable(self, namespace):
        self.off.remove(namespace)


def start(world, servers):
    """Apply the quotas. Return a list that gets each set of namespaces to which the network is closed."""
    refused = []
    policy = Mock(refuse=AsyncMock(side_effect=lambda namespaces: refused.append(set(namespaces))))
    disabled = UserSuspender(world.cache, servers, policy, recorder=world.recorder, metrics=Mock())
    share = quota("25%")
    settings = SimpleNamespace(tenancy="isolated", redis_maxmemory=0, connection_quota=share, memory_quota=share)
    world.start(QuotaEnforcer(world.api, servers, disabled, settings))
    return refused


@pytest.mark.parametrize("resource", ["connections", "sizes"])
async def test_each_namespace_above_its_quota_on_a_nearly_full_server_is_disabled_unless_exempt(world, resource):
    servers = Servers()
    for name in ("alone", "a", "b", "small"):
        world.add_namespace(name)
    world.cache.namespaces.put(
        "exempt", Namespace.of({"metadata": {"name": "exempt", "labels": {QUOTA_LABEL: "none"}}})
    )
    getattr(servers, resource).update(first=Counter(alone=50), second=Counter(a=27, small=10, exempt=26, b=26))
    refused = start(world, servers)
    await world.wait(SCAN_INTERVAL)
    assert servers.off == refused[-1] == {"a", "b"}
    assert [notice.about.namespace for notice in world.recorder] == ["a", "b"]


async def test_a_new_leader_enables_each_disabled_user_after_a_break_unless_it_still_has_too_much(world):
    servers = Servers()
    for name in "abc":
        world.add_namespace(name)
        servers.off.add(name)
    servers.sizes["second"]["b"] = 26
    refused = start(world, servers)
    await world.wait(FIRST_SUSPENSION - INTERVAL / 2)
    assert servers.off == refused[-1] == {"a", "b", "c"}
    await world.wait(INTERVAL)
    assert servers.off == refused[-1] == {"b"}


class FlakyServers(Servers):
    """The first call to disable a user gets no answer. With `is_carried_out`, only its reply is lost."""

    def __init__(self, *, is_carried_out):
        super().__init__()
        self._is_carried_out = is_carried_out
        self.calls = 0

    async def disable(self, namespace):
        self.calls += 1
        if self.calls > 1 or self._is_carried_out:
            await super().disable(namespace)
            del self.connections["first"][namespace]
        if self.calls == 1:
            raise Unavailable("ACL SAVE has timed out")


@pytest.mark.parametrize("is_carried_out", [False, True])
async def test_a_suspension_without_an_answer_takes_effect_is_reported_and_ends(world, is_carried_out):
    servers = FlakyServers(is_carried_out=is_carried_out)
    world.add_namespace("a")
    servers.connections["first"]["a"] = 80
    refused = start(world, servers)
    await world.wait(2 * INTERVAL)
    assert servers.off == refused[-1] == {"a"}
    assert [notice.reason for notice in world.recorder] == ["OverQuota"]
    await world.wait(FIRST_SUSPENSION)
    assert servers.off == refused[-1] == set()
