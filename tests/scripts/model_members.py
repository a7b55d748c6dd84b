"""Model of a mutex whose holders have members, in plain Python: shared leases, holds and `onConflict`.

All waiters live, and ask again after each step. Time is `now`, in milliseconds. A pod is known by its name.
"""

from dataclasses import dataclass, field

TTL = 30_000


@dataclass(frozen=True)
class Pod:
    """`job` is also its time; pods of one holder may be of several Jobs."""

    name: str
    holder: str
    job: int
    is_hold: bool


@dataclass
class Lease:
    """`members` has the end of each; a hold lasts at least until `kept`."""

    holder: str
    members: dict = field(default_factory=dict)
    is_hold: bool = False
    kept: int = 0
    is_stopped: bool = False


@dataclass
class MembersModel:
    on_conflict: str
    now: int = 0
    lease: Lease | None = None
    queue: dict = field(default_factory=dict)
    """The pods and the time of each waiting holder, in the order of their turns."""
    newest: int = 0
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
        if lease and not self.members and not (lease.is_hold and lease.kept > self.now):
            self.lease = None
        if self.lease is None and self.queue:
            holder = next(iter(self.queue))
            self.lease, self.grants = Lease(holder), self.grants + 1
            for pod in self.queue.pop(holder)[0]:
                self._join(pod)

    def _join(self, pod):
        self.lease.members[pod.name], self.outcomes[pod.name] = self.now + TTL, "granted"
        if pod.is_hold:
            self.lease.is_hold, self.lease.kept, self.holds[pod.holder] = True, self.now + TTL, "lost"

    def _lose(self, pod):
        self.outcomes[pod.name] = "superseded"
        if pod.is_hold:
            self.holds[pod.holder] = "superseded"

    def acquire(self, pod):
        own = self.lease if self.lease and self.lease.holder == pod.holder else None
        if pod.holder in self.holds and not (own and own.is_hold):
            self.outcomes[pod.name] = self.holds[pod.holder]
        elif own:
            (self._lose if own.is_stopped else self._join)(pod)
        elif pod.holder in self.queue:
            self.queue[pod.holder][0].append(pod)
            self.outcomes[pod.name] = "queued"
        elif self._loses(pod):
            self._lose(pod)
        else:
            self._win(pod)
            self.queue[pod.holder], self.outcomes[pod.name] = ([pod], pod.job), "queued"

    def _loses(self, pod):
        if self.on_conflict == "Skip":
            return self.lease is not None and pod.job != self.newest
        return self.on_conflict != "Queue" and pod.job < self.newest

    def _win(self, pod):
        if self.on_conflict in {"Skip", "Queue"} or pod.job <= self.newest:
            self.newest = pod.job if self.lease is None and self.on_conflict == "Skip" else self.newest
            return
        self.newest = pod.job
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
        self.lease.members[name] = self.lease.kept = self.now + TTL

    def keep(self, holder):
        if self.lease and self.lease.holder == holder:
            self.lease.kept = self.now + TTL

    def end_hold(self, holder):
        self.holds.pop(holder, None)
        if self.lease and self.lease.holder == holder:
            self.lease.is_hold = False
