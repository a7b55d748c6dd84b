"""The sidecar's containers in one process: on fakeredis, with clocks that only the test or a sleep moves.

No thread renews a lease, except in `test_renewal.py`. A container that sleeps or reports a wait calls
`meanwhile`, in which the test plays the other containers and the rivals.
"""

import time
from types import SimpleNamespace

import fakeredis

from koncli.output.progress import Waiting
from konductor_core import Konductor
from konductor_core.handles.lease import Lease
from konductor_core.settings.config import Settings
from konductor_sidecar import hand_over, holds, init_containers, keeper
from konductor_sidecar._sync.pod_leases import PodLeases
from konductor_sidecar.volume import Volume
from tests.sidecar.running import UID, environment
from tests.support.clocks import FakeClock

LOAD, GPU = "semaphore/load", "semaphore/gpu"
TTL = 30
BOOT = 1_000.0
LONGEST_TEST = 10_000
"""Seconds after which a container that still sleeps counts as hung."""


class Sandbox:
    """The pod `load-1`. `k` is a client outside it, and `server` that of the semaphores `load` and `gpu`."""

    def __init__(self, monkeypatch, directory, capsys):
        self._capsys = capsys
        self._clock = FakeClock(monkeypatch)
        self.server = fakeredis.FakeServer(server_type="redis")
        self.redis = fakeredis.FakeRedis(server=self.server, decode_responses=True)
        self.k = Konductor(self.redis, namespace="etl", holder="rival")
        self.k.semaphore("load").define(1, ttl=TTL)
        self.k.semaphore("gpu").define(4, ttl=TTL)
        self.volume = Volume(str(directory))
        self.meanwhile = lambda: None
        self.losses = []
        self.wakes = 0
        for name, value in {**environment("redis://127.0.0.1", directory), "KONDUCTOR_RETRIES": "0"}.items():
            monkeypatch.setenv(name, value)
        monkeypatch.setattr(time, "clock_gettime", lambda _: BOOT + self.now)
        monkeypatch.setattr(Lease, "_start_renewal", lambda *_, **__: None)
        report = Waiting.__call__
        monkeypatch.setattr(Waiting, "__call__", lambda *step: (report(*step), self.meanwhile()))
        for module in (hand_over, holds):
            monkeypatch.setattr(module, "time", SimpleNamespace(sleep=self._sleep))
        for module in (init_containers, keeper):
            monkeypatch.setattr(module, "Konductor", self.client)

    @property
    def now(self):
        """Seconds since the test has begun."""
        return (self._clock.now_ms() - FakeClock.START) / 1000

    def advance(self, seconds):
        self._clock.advance(round(seconds * 1000))

    def _sleep(self, seconds):
        assert self.now < LONGEST_TEST
        self.advance(seconds)
        self.meanwhile()

    def once(self, *actions):
        """Perform one of the actions at each of the next pauses."""
        left = list(actions)
        self.meanwhile = lambda: left and left.pop(0)()

    def client(self, *, settings):
        return Konductor(self.redis, settings=settings)

    def acquire(self, *names, **options):
        """Run the acquire container."""
        defaults = {"ttl": None, "timeout": "0", "priority": 0, "holder": None}
        init_containers.acquire_all(dict.fromkeys(names or [LOAD], 1), **{**defaults, **options})

    def pod_leases(self, uid=UID, **attributes):
        """Return the leases of a keeper that has just started."""

        def wake():
            self.wakes += 1

        client = self.client(settings=Settings.load())
        made = PodLeases(client, self.volume, uid, lambda grant, why: self.losses.append((grant.object, why)), wake)
        vars(made).update(attributes)
        return made

    def lease(self, name=LOAD):
        """Return the first lease of an object as Redis has it, or None."""
        return next(iter(self.k.permits(name).status().holders), None)

    def holders(self, name=LOAD):
        return [lease.holder for lease in self.k.permits(name).status().holders]

    def shown(self, file="state", name=LOAD):
        """Return a file of a grant, as the app reads it."""
        return self.volume.read("grants", name.replace("/", "-"), file).strip()

    def said(self):
        """Return the lines that were logged since the last call."""
        return self._capsys.readouterr().err.splitlines()
