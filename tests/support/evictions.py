"""A server whose policy evicts keys."""

EVICTING = {"maxmemory": "100mb", "maxmemory-policy": "volatile-ttl"}
"""Its options. With this policy `evict` takes no key of Konductor, because those expire later than its own."""


def evict(server):
    """Make the server evict a key, and leave it with room."""
    with server.client(db=1) as admin:  # Redis samples each database, so it finds a key that is alone in one
        admin.set("cached", "x" * (8 << 20), ex=8)
        admin.config_set("maxmemory", admin.info("memory")["used_memory"] - (1 << 20))
        admin.ping()
        admin.config_set("maxmemory", EVICTING["maxmemory"])
        assert admin.info("stats")["evicted_keys"] == 1
