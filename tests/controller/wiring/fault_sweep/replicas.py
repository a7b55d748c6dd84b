"""Replicas of the controller, each with a cache and connections of its own. One call of the leader meets a fault."""

import asyncio
import copy
import re
import sys
from collections import Counter
from enum import Enum
from functools import partial
from pathlib import PurePath
from types import SimpleNamespace
from typing import NamedTuple

from konductor_core.controller import leader, wiring
from konductor_core.controller.datastore import store
from konductor_core.controller.observability.stalls import StallDetector
from konductor_core.controller.pods.reporting.obstacles import refused_workloads
from konductor_core.controller.watches.cluster_cache import ClusterCache, Pod, Resource
from konductor_core.controller.work_queue import WORK_TIMEOUT_SECONDS
from konductor_core.drivers.pipelines import Pipeline
from konductor_core.errors import Unavailable
from konductor_core.flows.protocol.steps import Command
from konductor_core.kube_client import ApiError, ApiUnavailable
from konductor_core.models import SPECS
from konductor_core.storage.keys import ALL_NUDGES, namespace_of
from konductor_core.values.identity import Kind
from tests.controller.wiring.replica import Replica, connect_to
from tests.controller.wiring.world import MemoryStore

HANG_SECONDS = WORK_TIMEOUT_SECONDS + 20
"""How long one call hangs in an outage. The four attempts of a call of the API take that long."""
OUTAGE_SECONDS = 140
_READS = re.compile(r"(get|list) |(EXISTS|GET|TIME|PTTL|[HSXZ](M?GET|.*RANGE|MEMBERS|CARD)\w*|\w+_read)$")
"""The calls that change nothing. One that is missing here only makes the sweep longer."""


class Fault(Enum):
    FAILURE = "failure"
    LOST_REPLY = "lost reply"
    OUTAGE = "outage"
    """This call and all later ones to the same server hang, for `OUTAGE_SECONDS`."""
    RE_ELECTION = "re-election"
    """The leader's work is cancelled during the call, which takes effect. Later the same replica leads again."""
    TAKEOVER = "takeover"
    """The leader dies before the call, and a standby that has watched all along takes over."""
    RESTART = "restart"
    """The leader dies during the call, which takes effect. A new process takes over."""

    @property
    def takes_effect(self):
        return self in {Fault.LOST_REPLY, Fault.RE_ELECTION, Fault.RESTART}

    @property
    def needs_a_write(self):
        """At a read, a lost reply is a failure, an outage cancels work too, and a death is as one at the next write."""
        return self not in {Fault.FAILURE, Fault.OUTAGE}

    @property
    def ends_leadership(self):
        return self in {Fault.RE_ELECTION, Fault.TAKEOVER, Fault.RESTART}


class Call(NamedTuple):
    site: str
    """The verb and kind, or the Redis command or function, and the controller's functions that make the call."""
    number: int
    """Counts the calls of that site, from 1."""

    @property
    def is_read(self):
        return bool(_READS.match(self.site.partition(" < ")[0]))


class _CutOff(BaseException):
    """Ends a flow at one of its calls, without giving it a chance to react."""


def _site(action):
    frame, callers = sys._getframe(1), []
    while frame:
        if "konductor_core/controller/" in frame.f_code.co_filename:
            callers.append(f"{PurePath(frame.f_code.co_filename).stem}.{frame.f_code.co_name}:{frame.f_lineno}")
        frame = frame.f_back
    return " < ".join([action, *callers[:4]])


class Replicas:
    """Runs a leader, and lets its call `chosen` meet `fault`. Both may be None."""

    def __init__(self, world, monkeypatch, fault, chosen):
        self._world = world
        self._monkeypatch = monkeypatch
        self._fault = fault
        self._chosen = chosen
        self.calls = []
        """The leader's calls that could be chosen. A repeated call counts only after a change in the cluster."""
        self._call_counts = Counter()
        self._last_called_at = {}
        """When each site has made its first call since the API has changed, or a client has changed Redis."""
        self._recovery = None
        self.api_changed = asyncio.Event()
        self._processes = []
        self._down_until = {"api": 0.0, "redis": 0.0}
        self._caller = None
        """The process whose flow is running. None while the test itself calls Redis."""
        self._published = world.redis.pubsub()
        self._published.psubscribe(ALL_NUDGES)
        self._put, world.api.put = world.api.put, self._put_and_notify
        self._call = world.k.driver.call
        monkeypatch.setattr(type(world.k.driver), "call", lambda _, *arguments: self._call_redis(*arguments))
        # With the machine's clock, two plays of one story would make different calls.
        monkeypatch.setattr(wiring, "StallDetector", partial(StallDetector, clock=lambda: world.now))
        monkeypatch.setattr(refused_workloads, "time", SimpleNamespace(monotonic=lambda: world.now))
        self._first = self._start()
        self._standby = self._start() if fault is Fault.TAKEOVER else None
        self._first.lead()

    @property
    def has_met_fault(self):
        return self._chosen is not None and self._call_counts[self._chosen.site] >= self._chosen.number

    @property
    def leader(self):
        """The first leader's `Controller`."""
        return self._first._controller

    def _start(self):
        process = _Process(self, self._world, self._monkeypatch)
        self._processes.append(process)
        return process

    def _put_and_notify(self, key, body, *, watched=True):
        self._put(key, body, watched=watched)
        for process in self._processes:
            process.watch(key, self._world.api.objects.get(key))
        self._last_called_at.clear()
        self.api_changed.set()
        self.api_changed.clear()

    # ---- calls

    def _meets_fault(self, process, action):
        if self._fault is None or process is None or process is not self._first:
            return False
        site = _site(action)
        self._call_counts[site] += 1
        call = Call(site, self._call_counts[site])
        is_needless = self._fault.needs_a_write and call.is_read
        is_repetition = self._last_called_at.get(site, self._world.now) < self._world.now
        if not is_needless and not is_repetition:
            self.calls.append(call)
            self._last_called_at[site] = self._world.now
        return call == self._chosen

    async def call_api(self, process, verb, kind, *arguments, **options):
        call = type(self._world.api)._call
        if self._is_down("api"):
            await self._hang("api")
        elif not self._meets_fault(process, f"{verb} {kind}"):
            return await call(self._world.api, verb, kind, *arguments, **options)
        else:
            try:
                if self._fault.takes_effect:
                    await call(self._world.api, verb, kind, *arguments, **options)
            except ApiError:
                pass  # a refusal is a reply too
            await self._suffer("api")
        raise ApiUnavailable("the API did not answer")

    async def run_flow(self, process, flow):
        await asyncio.sleep(0)
        if self._is_down("redis"):
            await self._hang("redis")
            raise Unavailable("Redis did not answer")
        self._caller = process
        try:
            return self._world.k.driver.run(flow)
        except _CutOff:
            pass
        finally:
            self._caller = None
        await self._suffer("redis")
        raise Unavailable("Redis did not answer")

    def _call_redis(self, step, *arguments):
        first = next(iter(step.unanswered.values())) if isinstance(step, Pipeline) else step
        action = first.args[0] if isinstance(first, Command) else first.function.split("_", 2)[2]
        if not self._meets_fault(self._caller, action):
            return self._call_and_publish(step, *arguments)
        if self._fault.takes_effect:
            self._call_and_publish(step, *arguments)
        if self._fault in {Fault.FAILURE, Fault.LOST_REPLY}:
            raise Unavailable("Redis did not answer")  # in the flow, which may handle that
        raise _CutOff

    def _call_and_publish(self, step, *arguments):
        answer = self._call(step, *arguments)
        while not isinstance(step, Command) and (message := self._published.get_message()):
            if message["type"] == "pmessage" and not self._is_down("redis"):
                self._deliver(store._parsed(message["data"], namespace_of(message["channel"])))
        return answer

    def _deliver(self, message):
        if self._caller is None:  # the controller's own changes, such as renewals, make no periodic check new
            self._last_called_at.clear()
        for process in self._processes:
            process.store.messages.put_nowait(message)

    # ---- faults

    def _is_down(self, server):
        return self._world.now < self._down_until[server]

    async def _hang(self, server):
        await asyncio.sleep(min(HANG_SECONDS, self._down_until[server] - self._world.now))

    async def _suffer(self, server):
        """Begin what follows from the fault, and keep the chosen call waiting for as long as that takes."""
        if self._fault is Fault.OUTAGE:
            self._down_until[server] = self._world.now + OUTAGE_SECONDS
            self._recovery = asyncio.create_task(self._announce_outage(server))
            await self._hang(server)
        elif self._fault.ends_leadership:
            self._first.step_down()
            if self._fault is not Fault.RE_ELECTION:
                self._first.die()
                self._processes.remove(self._first)
            self._recovery = asyncio.create_task(self._elect())
            await asyncio.sleep(1)

    async def _announce_outage(self, server):
        """Let the leader know of an outage of Redis while it lasts. It goes on leading: `RE_ELECTION` has the rest."""
        if server == "redis":
            self._first.redis_check.outage = "Redis did not answer"
            await asyncio.sleep(OUTAGE_SECONDS)
            self._first.redis_check.outage = ""
            self._deliver(None)  # the subscription is back

    async def _elect(self):
        await asyncio.sleep(leader.TTL)
        if self._fault is Fault.RE_ELECTION:
            self._first.lead()
        else:
            (self._standby or self._start()).lead()

    def ended_tasks(self):
        """Return the tasks of living replicas that have ended, which none may."""
        return [task for process in self._processes for task in process.tasks if task.done()]


class _Store(MemoryStore):
    async def _subscription(self):
        self.messages = asyncio.Queue()  # Redis keeps no message for a later subscriber
        yield None
        while True:
            yield await self.messages.get()


class _Process:
    """One replica. It begins as a standby."""

    def __init__(self, replicas, world, monkeypatch):
        view = copy.copy(world)
        self.cache = view.cache = ClusterCache()
        self.store = view.store = _Store(world.k)
        self.store.run = lambda flow: replicas.run_flow(self, flow)
        view.api = copy.copy(world.api)
        view.api._call = lambda *arguments, **options: replicas.call_api(self, *arguments, **options)
        connect_to(view, monkeypatch)
        self._controller = Replica(view).controller
        self._controller.leader.leads = False
        self.redis_check = self._controller.redis_check
        for name, namespace in world.cache.namespaces.items.items():
            self.cache.namespaces.put(name, namespace)
        for key, body in world.api.objects.items():
            self.watch(key, body)
        self.tasks = [
            asyncio.create_task(self._controller.pods.attempt_cache.run()),
            asyncio.create_task(self._controller.pods.lease_guard.run()),
            asyncio.create_task(self._controller._work_without_redis()),
        ]
        self._leading = None

    def watch(self, key, body):
        if key.kind == "Pod":
            self.cache.pods.put(key, body and Pod.of(body))
        elif key.kind in SPECS:
            self.cache.resources.put(key, body and Resource.of(Kind(key.kind), body))

    def lead(self):
        self._controller.leader.leads = True
        self._leading = asyncio.create_task(self._controller.leader.run())
        self.tasks.append(self._leading)

    def step_down(self):
        self._controller.leader.leads = False
        self._leading.cancel()
        self.tasks.remove(self._leading)

    def die(self):
        for task in self.tasks:
            task.cancel()
