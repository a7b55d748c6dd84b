"""Checks that Redis does not forget granted locks: its memory, its disk and its replicas."""

from math import inf
from typing import TYPE_CHECKING, Final

from redis.exceptions import RedisError

from koncli.doctor.findings import Finding, bad, doubtful, good, hidden
from koncli.doctor.probe import ASK_AN_ADMINISTRATOR, RefusedError
from konductor_core.drivers._sync.sentinels import HIDDEN_REPLICAS, HIDDEN_REPLICAS_REMEDY
from konductor_core.drivers.eviction import eviction, eviction_in
from konductor_core.drivers.failures import is_unsupported

if TYPE_CHECKING:
    from koncli.doctor.probe import Probe

NEARLY_FULL: Final = 0.9
"""The share of `maxmemory` from which there is a warning."""
_NO_INFO: Final = hidden("this user may not ask for INFO", f"{ASK_AN_ADMINISTRATOR}, or allow it: +info")
_REPLICAS_REMEDY: Final = "add replicas, or lower KONDUCTOR_MIN_REPLICAS"
_AOF_REMEDY: Final = "set appendonly yes and appendfsync always"


def memory(probe: Probe) -> Finding:
    """Check the eviction policy and the free memory."""
    info = probe.info
    if info is None or "maxmemory_policy" not in info:
        return _NO_INFO
    limit = int(info.get("maxmemory", 0))
    used = int(info.get("used_memory", 0))
    policy = info["maxmemory_policy"]
    usage = f"{used / limit:.0%} of maxmemory {_megabytes(limit)} used" if limit else "maxmemory 0, which is no limit"
    message = f"maxmemory-policy {policy}; {usage}"
    evictions = eviction_in(info)
    if evictions and probe.settings.allow_eviction:
        message += "; with KONDUCTOR_ALLOW_EVICTION, a lock can have two holders"
        return doubtful(message, "set maxmemory-policy noeviction")
    if evictions and evictions.evicted_keys:
        message += f"; {evictions.evicted_keys:,} keys evicted, so no lock is granted"
        return bad(message, "set maxmemory-policy noeviction once forgotten holders have stopped, and free some memory")
    if evictions:
        remedy = "set maxmemory-policy noeviction: any other may evict a lease, and then no lock is granted"
        # With maxmemory 0, Redis evicts nothing whatever its policy, so that is only a warning.
        return bad(message, remedy) if eviction(info) else doubtful(message, remedy)
    if limit and used >= limit:
        return bad(message, "raise maxmemory or free memory: until then nothing is granted")
    if limit and used >= NEARLY_FULL * limit:
        return doubtful(message, "raise maxmemory or free memory: when it is reached, nothing is granted")
    return good(message)


def _megabytes(count: int) -> str:
    return f"{count / 2**20:.0f} MB" if count >= 2**20 else f"{count} bytes"


def persistence(probe: Probe) -> Finding:
    """Check which data survives a restart."""
    info = probe.info
    if info is None or "aof_enabled" not in info:
        return _NO_INFO
    if info.get("rdb_last_bgsave_status") == "err":
        return bad("the last snapshot (RDB) could not be written", "see the server's log and its disk")
    if info["aof_enabled"] == "1":
        return _check_aof(info, probe.config("appendfsync"))
    save = probe.config("save")
    if save:
        # That is worse than no persistence: the controller notices an empty Redis and restores it, but not an old one.
        message = f"snapshots only (save {save}): a crash brings back old data, and a lock can then get two holders"
        return bad(message, _AOF_REMEDY)
    if save is None:
        return doubtful("AOF is off, and this user may not see whether there are snapshots (RDB)", _AOF_REMEDY)
    return doubtful("neither AOF nor snapshots: a restart forgets everything", _AOF_REMEDY)


def _check_aof(info: dict[str, str], fsync: str | None) -> Finding:
    """Check the append-only file. `fsync` is the setting `appendfsync`, or None if this user cannot read it."""
    if info.get("aof_last_write_status") == "err":
        return bad("the append-only file (AOF) cannot be written", "see the server's log and its disk")
    message = "AOF" + (f", appendfsync {fsync}" if fsync else "")
    if fsync == "no":
        return doubtful(f"{message}: the system decides when it reaches the disk", "set appendfsync always")
    if fsync == "everysec":
        return doubtful(f"{message}: a crash of the machine forgets the last second's grants", "set appendfsync always")
    return good(message)


def replicas(probe: Probe) -> Finding:
    """Check that a failover keeps each grant."""
    finding = _check_replica_count(probe)
    if finding.verdict in {"ok", "unknown"} and _are_needed_replicas_hidden(probe):
        return doubtful(HIDDEN_REPLICAS, HIDDEN_REPLICAS_REMEDY)
    return finding


def _are_needed_replicas_hidden(probe: Probe) -> bool:
    """Return whether the URL lacks some Sentinels, and one of the others refuses to list the replicas."""
    sentinels = probe.server().pool.sentinels
    if sentinels is None or not sentinels.has_unlisted:
        return False
    for host in sentinels.hosts:
        try:
            sentinels.ask(host, "SENTINEL", "REPLICAS", sentinels.service)
        except RedisError as error:  # the check of the topology reports a Sentinel that does not answer
            if is_unsupported(error):
                return True
    return False


def _check_replica_count(probe: Probe) -> Finding:
    """Compare the connected replicas with those that must acknowledge each grant."""
    wanted = probe.settings.min_replicas
    info = probe.info
    if info is None or "connected_slaves" not in info:
        return _check_replicas_without_info(probe, wanted)
    # INFO has a line for each replica, such as "slave0:ip=10.0.0.7,port=6379,state=online,…".
    online_replicas = [
        value
        for name, value in info.items()
        if name.startswith("slave") and name[5:].isdigit() and "state=online" in value
    ]
    message = f"{len(online_replicas)} online; KONDUCTOR_MIN_REPLICAS is {'not set' if wanted is None else wanted}"
    if wanted and len(online_replicas) < wanted:
        return bad(f"{message}: nothing is granted", _REPLICAS_REMEDY)
    if wanted != 0 and _lacks_confirmation(probe, len(online_replicas)):
        message += ", and the Sentinels do not confirm this master: nothing is granted"
        return bad(message, "bring back the replicas, or a majority of the Sentinels in the URL")
    if probe.url.topology in {"sentinel", "cluster"} and not online_replicas:
        return doubtful(f"{message}: there is no replica to fail over to", "add a replica")
    if online_replicas and wanted == 0:
        return doubtful(f"{message}: a failover can give a lock two holders", "unset it")
    if online_replicas and wanted is None:
        if not _may_send(probe, "WAIT", 0, 1):
            return doubtful(f"{message}; WAIT is forbidden, so a failover can give a lock two holders", "allow +wait")
        awaited = "all of them" if probe.url.topology in {"sentinel", "cluster"} else "one"
        return good(f"{message}, so each grant waits for {awaited}")
    return good(message)


def _lacks_confirmation(probe: Probe, online_count: int) -> bool:
    """Return whether Sentinels know a replica that is not online, and keep a client from going on without it."""
    pool = probe.server().pool
    master = pool.master_identity.master
    if pool.sentinels is None or master is None or online_count >= pool.sentinels.replica_count:
        return False
    return not pool.sentinels.confirm(master, inf, has_replica=online_count > 0)


def _check_replicas_without_info(probe: Probe, wanted: int | None) -> Finding:
    if wanted:
        return _check_replicas_by_write(probe, wanted)
    if wanted is None and probe.url.topology not in {"sentinel", "cluster"} and not _may_send(probe, "ROLE"):
        message = "this user may ask for neither INFO nor ROLE, so its grants wait for no replica"
        return doubtful(message, "if the server has replicas, allow +role")
    return _NO_INFO


def _may_send(probe: Probe, *words: str | int) -> bool:
    """Return whether the server offers a command to this user."""
    try:
        probe.ask(*words)
    except RefusedError as refused:
        return not refused.forbidden
    return True


def _check_replicas_by_write(probe: Probe, wanted: int) -> Finding:
    """Count the replicas by a write, for a user without INFO."""
    probe.ask("SET", probe.key, 1, "PX", 1000)
    probe.ask("UNLINK", probe.key)
    count = int(probe.ask("WAIT", wanted, probe.server().pool.options.wait_ms))
    message = f"{count} have acknowledged a write; KONDUCTOR_MIN_REPLICAS is {wanted}"
    if count < wanted:
        return bad(f"{message}: nothing is granted", _REPLICAS_REMEDY)
    return good(message)
