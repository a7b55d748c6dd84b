"""Waiters that share connections follow their namespace to another server."""

import pytest

from konductor_core import Konductor
from tests.support.sentinels import SentinelSet
from tests.support.servers import until
from tests.support.waiters import NAMESPACE, all_share, await_listening, both

__all__ = ["all_share"]

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("no_heartbeat")]


@both
@pytest.mark.usefixtures("all_share")
def test_waiters_follow_a_failover_of_sentinels(made, runtime):
    sentinels = made(SentinelSet)
    with Konductor(sentinels.url, namespace=NAMESPACE) as k, runtime(sentinels.url) as crowd:
        k.mutex("m").define("1h")
        k.mutex("m").lock(holder="first")
        crowd.start(30, lambda k, _: k.mutex("m"))
        with sentinels.replicas[0].client() as replica:
            former = await_listening(replica, 30)
        sentinels.failover()
        with sentinels.master.client() as master:
            await_listening(master, 30, but=former)
        with Konductor(sentinels.url, namespace=NAMESPACE) as new:
            new.mutex("m").release("first")
        crowd.finish()


def test_connections_of_ended_waits_do_not_pile_up_behind_sentinels(made):
    sentinels = made(SentinelSet)
    with Konductor(sentinels.url, namespace=NAMESPACE) as k, sentinels.master.client() as client:
        mutex = k.mutex("m")
        mutex.define()
        before = len(client.client_list())
        for _ in range(20):
            mutex.lock(holder="first")
            mutex.lock(on_progress=lambda _: mutex.release("first")).release()
        until(lambda: len(client.client_list()) < before + 10, "few stay open")


@both
@pytest.mark.usefixtures("all_share")
def test_waiters_follow_their_slot_in_a_cluster(cluster, runtime):
    with Konductor(cluster.url, namespace=NAMESPACE) as k, runtime(cluster.url) as crowd:
        k.mutex("m").define("1h")
        held, source = k.mutex("m").lock(), cluster.owner(NAMESPACE)
        target = next(node for node in cluster.nodes if node is not source)
        crowd.start(30, lambda k, _: k.mutex("m"))
        with source.client() as client:
            former = await_listening(client, 30)
        with cluster.moving(NAMESPACE, target) as move:
            move()
        with target.client() as client:
            await_listening(client, 30, but=former)
        held.release()
        crowd.finish()
