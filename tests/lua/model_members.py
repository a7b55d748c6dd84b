"""Model of a mutex whose holders have members, in plain Python: shared leases, holds, `onConflict` and `maxHold`.

All waiters live, and ask again after each step. Time is `now`, in milliseconds. A pod is known by its name.
"""

from dataclasses import dataclass, field
from math import inf

TTL = 30_000
STOP_TIME = 60_000


@dataclass(frozen=True)
class Pod:
    """`job` is also its time; pods of one holder may be of several Jobs."""

    name: str
    holder: str
    job: int
    is_hold: bool

    @property
    def competitor(self):
        return self.holder if self.is_hold else self.job


@dataclass
class Lease:
    """`members` has the end of each; a hold lasts at least until `kept`."""

    holder: str
    members: dict = field(default_factory=dict)
    is_hold: bool = False
    kept: int = 0
    is_stopped: bool = False
    since: int = 0
    overdue: float = inf


@dataclass
class MembersModel:
    on_conflict: str
    max_hold: float = inf
    now: int = 0
    lease: Lease | None = None
    queue: dict = field(default_factory=dict)
    """The pods and the claim of each waiting holder, in the order of their turns."""
    newest: tuple = (0, "", "")
    """The time, the work and the holder of the newest request; with Skip, of the last grant."""
    ages: dict = field(default_factory=dict)
    """The time and the work of each Job and hold."""
    losers: set = field(default_factory=set)
    claims: dict = field(default_factory=dict)
    """The time and the work of each pod's request."""
    holds: dict = field(default_factory=dict)
    """The reply for the next pod of each hold that has no lease any more."""
    outcomes: dict = field(default_factory=dict)
    grants: int = 0

    @property
    def members(self):
        return sorted(name for name, end in self.lease.members.items() if end > self.now) if self.lease else []

    def settle(self):
        """End a lease without members and hold, and grant the next."""
        lease = self.lease
        if lease and lease.since + self.max_hold <= self.now:
            if lease.is_hold and (self.members or lease.kept > self.now):
                self.end_hold(lease.holder)
            lease.overdue = min(lease.overdue, self.now)
        if lease and not self.members and not (lease.is_hold and lease.kept > self.now):
            self.lease = None
        if self.lease is None and self.queue:
            holder = next(iter(self.queue))
            self.lease, self.grants = Lease(holder, since=self.now), self.grants + 1
            pods, claim = self.queue.pop(holder)
            if self.on_conflict == "Skip":
                self.newest = (*claim, holder)
            for pod in pods:
                self._join(pod)

    def _join(self, pod):
        self.lease.members[pod.name], self.outcomes[pod.name] = self.now + TTL, "granted"
        if pod.is_hold:
            self.lease.is_hold, self.lease.kept, self.holds[pod.holder] = True, self.now + TTL, "lost"
            self.ages[pod.job] = self.claims[pod.name]
            self.losers.discard(pod.job)

    def _lose(self, pod):
        self.outcomes[pod.name] = "superseded"
        self.losers.add(pod.competitor)
        if pod.is_hold:
            self.holds[pod.holder] = "superseded"

    def _claim(self, pod, *, continues):
        time, work = self.ages.get(pod.job, (pod.job, pod.job))
        if not pod.is_hold:
            return self.queue[pod.holder][1] if pod.holder in self.queue else (time, work)
        before, _ = self.ages.get(pod.holder, (0, ""))
        time = max(before if continues else time, self.newest[0] if self.newest[2] == pod.holder else 0)
        if time != before:
            self.losers.discard(pod.holder)
        self.ages[pod.holder] = time, pod.holder
        return time, pod.holder

    def acquire(self, pod):
        own = self.lease if self.lease and self.lease.holder == pod.holder else None
        if pod.holder in self.holds and not (own and own.is_hold):
            self.outcomes[pod.name] = self.holds[pod.holder]
            if self.holds[pod.holder] == "superseded":
                self._lose(pod)
            return
        claim = self.claims[pod.name] = self._claim(pod, continues=own or pod.holder in self.queue)
        if own and own.overdue <= self.now:
            self.outcomes[pod.name] = "probing"
        elif own:
            (self._lose if own.is_stopped else self._join)(pod)
        elif self._loses(pod, *claim):
            self._lose(pod)
        else:
            self._win(pod, *claim)
            self.queue.setdefault(pod.holder, ([], claim))[0].append(pod)
            self.outcomes[pod.name] = "queued"

    def _loses(self, pod, time, work):
        if pod.competitor in self.losers:
            return True
        if self.on_conflict == "Skip":
            return self.lease is not None and work != self.newest[1]
        return self.on_conflict != "Queue" and time < self.newest[0]

    def _win(self, pod, time, work):
        if self.on_conflict in {"Skip", "Queue"} or time <= self.newest[0]:
            return
        self.newest = time, work, pod.holder
        for pods, _ in self.queue.values():
            for each in pods:
                self._lose(each)
        self.queue.clear()
        if self.on_conflict == "Replace" and self.lease:
            if self.lease.is_hold:
                self.holds[self.lease.holder] = "superseded"
            self.lease.is_stopped, self.lease.is_hold = True, False

    def leave(self, name):
        """The pod releases, is reclaimed, or gives up its wait."""
        if self.lease and self.lease.members.pop(name, None):
            self.lease.kept = self.now + TTL
        for holder, (pods, _) in list(self.queue.items()):
            pods[:] = [each for each in pods if each.name != name]
            if not pods:
                del self.queue[holder]

    def renew(self, name):
        if self.lease.overdue + STOP_TIME <= self.now:
            return "refused"
        self.lease.members[name] = self.lease.kept = self.now + TTL
        return "renewed"

    def keep(self, holder):
        if self.lease and self.lease.holder == holder:
            self.lease.kept = self.now + TTL

    def end_hold(self, holder):
        self.holds.pop(holder, None)
        if self.lease and self.lease.holder == holder:
            self.lease.is_hold = False
