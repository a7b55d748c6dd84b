"""Asks the replicas whether one of them has replaced their master, for a client whose URL lacks some Sentinels.

For a second or two after `SENTINEL FAILOVER` has promoted a replica, only the Sentinel that leads the failover knows of
it. The others still confirm the former master, which still takes writes. The URL may lack the leader, as when it names
one Service before three Sentinels.
"""

from typing import TYPE_CHECKING, Any, Final

from redis.exceptions import RedisError

from konductor_core.drivers._async.sentinels import ask_once
from konductor_core.drivers._async.witnesses import answer_deadline
from konductor_core.drivers.eviction import info_fields
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from konductor_core.drivers._async.sentinels import AsyncSentinels
    from konductor_core.drivers.options import Options, Target

__all__ = ["is_replaced"]

REPLICATION: Final = ("INFO", "replication")


async def is_replaced(master: Target, acks: int, sentinels: AsyncSentinels, options: Options, until: float) -> bool:
    """Return whether a replica has replaced `master`, after only `acks` replicas have acknowledged a write.

    Raises `RedisError` if the servers that could tell do not answer this user.
    """

    async def ask(server: Target, *words: str) -> Any:  # noqa: ANN401 - any reply
        return await ask_once(options, server, words, answer_deadline(until))

    replicas = await sentinels.living_replicas(until)
    # Behind a Service, another Sentinel may have answered than the one that has confirmed the master. The leader of a
    # failover lists the new master as a replica until that failover ends.
    if any(replica.address == master and not replica.is_promoted for replica in replicas):
        return True
    replicas = [replica for replica in replicas if replica.address != master]
    if len(replicas) <= acks:  # only dead replicas are missing
        return False

    are_only_cut_off_missing = sum(not replica.is_cut_off for replica in replicas) <= acks
    for replica in replicas:
        try:
            is_master = "master" in await ask(replica.address, "HELLO", "2")
        except RedisError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            # Redis does not replicate users, so a replica may always refuse the login of a namespace.
            if not are_only_cut_off_missing:
                raise
            continue
        if is_master:
            # After a failover, the former master is listed as a replica some ten seconds before it becomes one. Only a
            # successor has the replication ID of `master` as its previous one.
            previous_id = info_fields(await ask(replica.address, *REPLICATION)).get("master_replid2")
            master_info = info_fields(await ask(master, *REPLICATION))
            if master_info.get("role") != "master" or master_info.get("master_replid") == previous_id:
                return True
    return False
