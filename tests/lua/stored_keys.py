"""Reads the keys of a fakeredis straight from its memory.

A model that checks every key after every call would spend two thirds of its time on commands that only read.
"""

import math


class StoredKeys:
    """The unexpired keys of a bench on fakeredis."""

    def __init__(self, bench):
        self._clock = bench.clock
        self._database = bench.client.connection_pool.connection_kwargs["server"].dbs[0]

    def end(self, name):
        """Return the moment in ms at which a key expires: infinity without a TTL, and 0 if the key is missing."""
        item = self._database.get(name.encode())
        if item is None:
            return 0
        if item.expireat is None:
            return math.inf
        end = round(item.expireat * 1000)
        return end if end >= self._clock.now_ms() else 0

    def _value(self, name):
        return self._database[name.encode()].value if self.end(name) else {}

    def hash(self, name):
        return {field.decode(): value.decode() for field, value in self._value(name).items()}

    def scores(self, name):
        """Return the scores of a sorted set, by member."""
        return {member.decode(): score for member, score in self._value(name).items()}

    def length(self, name):
        return len(self._value(name))

    def without_ttl(self, prefix):
        names = [name.decode() for name, item in self._database.items() if item.expireat is None]
        return [name for name in names if name.startswith(prefix)]
