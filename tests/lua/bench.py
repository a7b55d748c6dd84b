"""Bench for script tests: the library, waiters driven step by step, and raw keys, on one backend with its clock.

bench.semaphore(permits=2)              the semaphore `x`, defined
bench.ask("a", permits=2)               a request of holder `a`, not sent yet
request.wait(), .attempt(), .cancel()   send it as a waiter, as a try, or end it; a waiter confirms by `wait()` again
request.messages()                      what has woken it since
request.kill()                          it takes no more messages, until it is sent again
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from konductor_core.flows.acquisition.permits import AcquireRequest, release_call
from konductor_core.flows.protocol.named_fields import to_record
from konductor_core.flows.protocol.steps import Call
from konductor_core.storage.functions import FUNCTIONS
from konductor_core.storage.keys import ObjectKeys
from konductor_core.storage.reply_codes import Code
from konductor_core.values.amounts import leased_object
from konductor_core.values.identity import Kind
from konductor_core.values.members import JobStamp
from konductor_core.values.process import Owner

if TYPE_CHECKING:
    import redis

    from konductor_core import Konductor
    from konductor_core.handles._sync.latches import Barrier
    from konductor_core.handles._sync.permits import Semaphore
    from konductor_core.models import Event
    from tests.support.clocks import Clock

__all__ = ["NAMESPACE", "ODD_NAMES", "Bench", "Reply", "Request"]

NAMESPACE: Final = "team"
UID: Final = "3f1c2f9e-0000-4000-8000-000000000001"

ODD_NAMES: Final = (
    "a:b",
    "{braces}",
    "}{",
    "name=5 other=3",
    "semaphore/x=7",
    "with space",
    "%s %d %%1",
    "glob*?[a-z]^$",
    "quote'\"`\\",
    "🦆 emoji",
    "лошадь",
    "lease:x",
    "-inf",
    "0",
    "é" * 126,
)
"""Printable, and allowed: holders and arrival ids are any text."""


@dataclass(frozen=True, slots=True)
class Reply:
    """A reply of `permit_acquire`: `tokens` and `left_ms`, the time to each lease's end, only with a grant.

    Any other reply of an object with a cap has that, and the `share` that the holder's namespace uses.
    """

    code: str
    next_change_ms: int
    tokens: tuple[int, ...]
    left_ms: tuple[int, ...]
    object: str | None = None
    position: int | None = None
    waiting: int | None = None
    in_use: int | None = None
    permits: int | None = None
    must_ask: int = 0
    replaceable: int = 0
    limited: int = 0
    overdue: int = 0
    retry_after_ms: int = -1
    share: int = 0
    cap: int = 0
    winner: str = ""
    overtaken_by: str = ""
    predecessor: str = ""
    own_hold: str = ""
    held_by: str = ""
    pause: str = ""
    inherits_pause: int = 0
    paused_slots: str = ""
    slots: tuple[str, ...] = ()

    @property
    def granted(self) -> bool:
        return self.code == Code.GRANTED

    @property
    def token(self) -> int:
        return self.tokens[0]


class Request:
    """One ask, sent as often as the test likes: the same request id every time."""

    def __init__(self, bench: Bench, ask: AcquireRequest) -> None:
        self.bench = bench
        self.spec = ask
        self.id = ask.request
        self.holder = ask.holder
        self._acquired: list[str] = []
        bench.requests.append(self)

    def _send(self, mode: str) -> Reply:
        self.bench.killed.discard(self.id)
        reply = self.bench.run(self.spec.call(mode))
        if reply[0] == Code.HELD:
            self.spec.succeed(to_record(reply, 2)["clients"])
            reply = self.bench.run(self.spec.call(mode))
        end = 2 + 2 * len(self.spec.objects) if reply[0] == Code.GRANTED else 2
        fields = to_record(reply, end)
        fields.pop("now_ms", None)
        slots = tuple(" ".join(fields.pop("slots", ())).split())
        return Reply(*reply[:2], tuple(map(int, reply[2:end:2])), tuple(reply[3:end:2]), slots=slots, **fields)

    def wait(self) -> Reply:
        """Ask, heartbeat, or confirm."""
        return self._send("wait")

    def attempt(self) -> Reply:
        """Try once."""
        return self._send("try")

    def cancel(self, reason: str = "cancelled") -> str:
        return str(self.bench.run(self.spec.cancel(reason))[0])

    def leave(self, token: int | None = None) -> str:
        """Release its leases as the member that it is."""
        calls = [release_call(keys, self.holder, token, member=self.spec.member) for keys in self.spec.objects]
        codes = [self.bench.run(call)[0] for call in calls]
        return str(codes[0])

    def renew(self, token: int, ttl_ms: int = -1) -> str:
        """Renew its first lease as the member that it is."""
        return str(self.bench.fcall("permit_renew", self.spec.key, self.holder, token, ttl_ms, self.spec.member)[0])

    def kill(self) -> None:
        """Let it be as if its process was killed."""
        self.bench.killed.add(self.id)

    def take(self, messages: list[str] | None) -> None:
        """Note messages that Redis has delivered."""
        self._acquired += messages or []

    def messages(self) -> list[str]:
        """Return what woke it since the last time, oldest first."""
        found, self._acquired = self._acquired, []
        return found


class Bench:
    """One backend: `client` decodes, `k` is the library on it, `clock` moves its time."""

    def __init__(self, client: redis.Redis, k: Konductor, clock: Clock) -> None:
        self.client = client
        self.k = k
        self.clock = clock
        self.kind = Kind.SEMAPHORE
        """Of the object that is asked, where a test does not say."""
        self.killed: set[str] = set()
        """Requests whose processes are gone."""
        self.requests: list[Request] = []
        self._call = k.driver.call
        k.driver.call = self._call_and_wake  # type: ignore[method-assign]

    def _call_and_wake(self, step: Any, *share: float) -> Any:
        """Call a function. Then do what Redis does for clients that block: give them their messages."""
        try:
            return self._call(step, *share)
        finally:
            living = [each for each in self.requests if each.id not in self.killed]
            with self.client.pipeline(transaction=False) as pipe:
                for each in living:
                    pipe.lpop(each.spec.lists[0], 1000)
                for each, messages in zip(living, pipe.execute(), strict=True):
                    each.take(messages)

    def run(self, call: Any) -> list[Any]:
        """Run one `Call` and return its reply."""
        return self.k.driver.call(call).reply

    def fcall(self, operation: str, key: str, *args: str | int) -> Any:
        """Call a function as no flow would."""
        return self.run(Call(FUNCTIONS[operation], key, args))

    def keys(self, name: str = "x", kind: Kind | None = None) -> ObjectKeys:
        """Return the keys of an object, or of a key like `x/new`."""
        return ObjectKeys(NAMESPACE, kind or self.kind, *name.split("/"))

    def define(self, kind: Kind, name: str = "x") -> None:
        """Create an object of any kind."""
        arguments = [1] if kind in {Kind.SEMAPHORE, Kind.BARRIER} else []
        getattr(self.k, kind.key)(name).define(*arguments)

    def semaphore(self, permits: int = 1, name: str = "x", **spec: Any) -> Semaphore:
        """Return a semaphore that exists, with these values of `define`."""
        found = self.k.semaphore(name)
        found.define(permits, **spec)
        return found

    def barrier(self, expected: int, name: str = "b", **spec: Any) -> Barrier:
        """Return a barrier that exists, with these values of `define`."""
        found = self.k.barrier(name)
        found.define(expected, **spec)
        return found

    def ask(
        self,
        holder: str,
        permits: int = 1,
        *,
        ttl_ms: int | None = None,
        priority: int = 0,
        name: str = "x",
        several: dict[str, int] | None = None,
        pod: str = "",
    ) -> Request:
        """Return a request for `permits` of one semaphore, or for the amounts of `several`."""
        wanted = several or {name: permits}
        objects = tuple(self.keys(each) for each in wanted)
        owner = Owner(pod, UID if pod else "", "")
        ask = AcquireRequest(objects, tuple(wanted.values()), holder, ttl_ms=ttl_ms, priority=priority, owner=owner)
        return Request(self, ask)

    def pod(self, name: str, holder: str, *objects: str, job: JobStamp | None = None, **terms: Any) -> Request:
        """Return the request of a pod for `mutex/x`, or for other objects. Its uid is `uid-` and its name."""
        keys = tuple(ObjectKeys(NAMESPACE, *leased_object(each)) for each in objects or ["mutex/x"])
        owner = Owner(name, f"uid-{name}", "node")
        return Request(
            self, AcquireRequest(keys, (1,) * len(keys), holder, owner=owner, job=job or JobStamp(), **terms)
        )

    def queue(self, *holders: str, permits: int = 1) -> list[Request]:
        """Return requests of these holders that all wait, in this order."""
        requests = [self.ask(holder, permits) for holder in holders]
        for request in requests:
            assert request.wait().code == Code.QUEUED
        return requests

    def holders(self, name: str = "x") -> dict[str, int]:
        """Return who holds how many."""
        return {each.holder: each.permits for each in self.k.semaphore(name).status().holders}

    def waiters(self, name: str = "x") -> list[str]:
        """Return who waits, in serving order."""
        return [each.holder for each in self.k.semaphore(name).status().waiters]

    def events(self, name: str = "x") -> list[Event]:
        return self.k.semaphore(name).events(1000)

    def event_types(self, name: str = "x") -> list[str]:
        return [event.type for event in self.events(name)]

    def all_keys(self) -> list[str]:
        return sorted(self.client.scan_iter("*", count=1000))

    def dump(self) -> dict[str, Any]:
        """Return every key with its value, to see that nothing was written."""
        return {key: self.client.dump(key) for key in self.all_keys()}
