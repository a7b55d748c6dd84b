"""Check the connection, the server's version and its role."""

from statistics import median
from time import monotonic
from typing import TYPE_CHECKING, Final

from redis.exceptions import RedisError

from koncli.doctor.findings import Finding, bad, doubtful, good, hidden
from koncli.doctor.probe import ASK_AN_ADMINISTRATOR, RefusedError

if TYPE_CHECKING:
    from koncli.doctor.probe import Probe
    from konductor_core.drivers._sync.sentinels import Sentinels

PINGS: Final = 5
SLOW_MS: Final = 50.0
"""The round trip time that gives a warning; handing over a permit takes two or three."""
SLOTS: Final = 16_384
"""The number of hash slots in a Redis Cluster."""
ENOUGH_SENTINELS: Final = 3
TESTED: Final = {"Redis": ((7, 0), (8,)), "Valkey": ((7, 2), (9,))}
"""Server -> the oldest version that the scripts support, and the newest major version that is tested."""


def connection(probe: Probe) -> Finding:
    """Connect, and measure a PING."""
    probe.server()
    round_trips_ms = []
    for _ in range(1 + PINGS):  # the first connects
        sent = monotonic()
        try:
            probe.ask("PING")
        except RefusedError as refused:
            if not refused.forbidden:  # if PING is forbidden, the error reply measures the round trip just as well
                raise
        round_trips_ms.append((monotonic() - sent) * 1000)
    median_ms = median(round_trips_ms[1:])
    source = f" ({probe.settings.url_from})" if probe.settings.url_from else ""
    message = f"{probe.url.display}{source} answers; a PING takes {median_ms:.1f} ms"
    # A `route` is kubectl's port-forward. Do not warn then: it is slower than the connection that pods have.
    if median_ms > SLOW_MS and not probe.settings.route:
        return doubtful(
            message, "connect from nearer to the server, or find out what slows it down: SLOWLOG GET, LATENCY DOCTOR"
        )
    return good(message)


def server(probe: Probe) -> Finding:
    """Compare name and version of the server with the supported ones."""
    name = probe.about.get("server", "redis").capitalize()
    version_text = probe.about.get("version")
    if version_text is None:
        return hidden("the server does not tell this user its version", ASK_AN_ADMINISTRATOR)
    version = tuple(int(part) for part in version_text.split(".")[:2] if part.isdigit())
    if name not in TESTED:
        return doubtful(f"{name} {version_text} is neither Redis nor Valkey", "use Redis 7.0 to 8, or Valkey 7.2 to 9")
    oldest, newest = TESTED[name]
    supported = f"{name} {'.'.join(map(str, oldest))} to {newest[0]}"
    if version < oldest:
        return bad(f"{name} {version_text} is too old", f"use {supported}")
    if version[:1] > newest:
        return doubtful(f"{name} {version_text} is newer than what Konductor is tested with", f"use {supported}")
    return good(f"{name} {version_text}")


def topology(probe: Probe) -> Finding:
    """Compare the role of the server (standalone, replica, cluster node, Sentinel) with the URL."""
    mode = probe.about.get("mode")
    role = probe.about.get("role", "master")  # a Sentinel has no role
    if mode is None:
        return hidden("the server does not tell this user its mode", ASK_AN_ADMINISTRATOR)
    if mode == "sentinel":
        return bad("this is a Sentinel, which keeps no data", "use redis+sentinel://host:port/service")
    if role != "master":
        return bad("this is a replica, which takes no writes", "use the master's address, or redis+sentinel://")
    if mode == "cluster" and probe.url.topology != "cluster":
        return bad("this is one node of a cluster", "use redis+cluster://, which follows slots to other nodes")
    if mode == "cluster":
        return _cluster(probe)
    if sentinels := probe.server().pool.sentinels:
        return _sentinels(sentinels)
    return good("standalone, a master")


def _cluster(probe: Probe) -> Finding:
    """Check that the masters of a Redis Cluster serve all hash slots."""
    rows = probe.ask("CLUSTER", "SLOTS")  # each is [first slot, last slot, [master's host, port, …], replicas…]
    served = sum(int(row[1]) - int(row[0]) + 1 for row in rows)
    masters = len({(str(row[2][0]), int(row[2][1])) for row in rows})
    message = f"a cluster of {masters} masters for {served} of {SLOTS} slots; checked is the master of this namespace"
    if served < SLOTS:
        return doubtful(message, "see CLUSTER INFO; redis-cli --cluster fix assigns slots that no master serves")
    return good(message)


def _sentinels(sentinels: Sentinels) -> Finding:
    """Ask every Sentinel of the URL for a quorum, which a failover needs."""
    service = sentinels.service
    count = len(sentinels.hosts)
    usable = 0  # the most Sentinels that any of them reports as usable
    unconfirmed = 0  # how many did not answer, or answered with an error
    problem = ""
    for host in sentinels.hosts:
        try:
            words = str(sentinels.ask(host, "SENTINEL", "CKQUORUM", service)).split()
            usable = max(usable, int(words[1]))  # OK 3 usable Sentinels. …
        except IndexError, ValueError:
            continue
        except (RedisError, OSError) as error:
            unconfirmed += 1
            problem = str(error)
    message = f"the master that Sentinels name for {service}; {usable} of them can fail it over"
    if unconfirmed == count:
        return doubtful(f"no Sentinel confirms a quorum for {service}: {problem}", f"see SENTINEL CKQUORUM {service}")
    if unconfirmed:
        return doubtful(f"{message}; {unconfirmed} of the URL's {count} do not confirm it", f"the last said: {problem}")
    if usable < ENOUGH_SENTINELS:
        return doubtful(message, "run three or more, on different machines: a failover takes most of them")
    return good(message)
