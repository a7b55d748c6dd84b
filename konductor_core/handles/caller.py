"""The caller of the library: its pod, and the names under which it holds, waits and arrives by default."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any, NamedTuple

from konductor_core import flows
from konductor_core.errors import Denied, InvalidInput, quoted
from konductor_core.settings import callers
from konductor_core.settings.exec_holders import ExecHolders
from konductor_core.settings.redis_url import parse_redis_url
from konductor_core.settings.sharing import SharingPolicy, acquire_name
from konductor_core.values import process
from konductor_core.values.clock import boottime
from konductor_core.values.durations import MIN_TTL, timeout_ms, to_ms
from konductor_core.values.guests import USER_PREFIX, holder_in
from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.members import JOB_STAMP, JobStamp, PodRole, member_name
from konductor_core.values.names import check_count, check_holder, check_priority
from konductor_core.values.participants import COPY, Participant

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.permits import AcquireRequest
    from konductor_core.settings.config import Settings
    from konductor_core.storage.keys import ObjectKeys
    from konductor_core.values.durations import Duration
    from konductor_core.values.process import Owner

__all__ = ["Caller", "keying", "lease_ttl_ms", "warn_uncounted"]


class Caller(NamedTuple):
    """Who calls the library: the pod of this process, and its default names.

    A *member* is one of the parties that keep a lease under the same holder. Under a named holder, each acquire of a
    client is a member of its own. A caller without `client` and `sharing` acts as one member for its whole pod or host.
    """

    base: str
    """The default holder, without any suffix for a process or a request."""
    holder: str | None
    """The holder that was given to the client, or None."""
    owner: Owner
    shared: bool
    """True if all processes of the host have the same `base`, as outside pods."""
    home: str = ""
    """The namespace of the pod, or empty if that is unknown."""
    client: str = ""
    """The random ID of the client. Empty if the caller acts for its pod or host."""
    job: JobStamp = JobStamp()
    is_hold: bool = False
    """True if the leases outlast the pod, as with `hold-until`."""
    sharing: SharingPolicy | None = None
    """How the client treats other clients that have a lease under the same holder."""
    role: PodRole = PodRole()
    task: str = ""
    """The task of a tool such as Airflow. It replaces `base` in the names of waiters and of generated holders."""

    @classmethod
    def of(cls, settings: Settings, holder: str | None) -> Caller:
        """Return the caller that these settings and this process's environment describe."""
        given = None if holder is None else check_holder(holder)
        home = process.pod_namespace(
            os.environ, settings.redis_username or parse_redis_url(settings.redis_url).username
        )
        owner = process.owner(os.environ)
        job = JobStamp.parse(os.environ.get(JOB_STAMP))
        client = process.random_suffix()
        sharing = SharingPolicy(settings.holder_takeover, owner.uid)
        return cls(settings.holder, given, owner, settings.holder_is_shared, home, client, job, sharing=sharing)

    @property
    def member(self) -> str | None:
        """The member for which to renew or release a lease by its holder's name. None stands for all members."""
        return None if self.client else member_name(self.owner)

    def __reduce__(self) -> tuple[Any, ...]:
        return _unpickle, tuple(self)

    def exec_holder(self, keys: ObjectKeys) -> str | None:
        """Return the generated holder of a `koncli exec` above this process, if it is the default for this object."""
        if self.holder or not self.shared:
            return None
        return ExecHolders.read(os.environ).of(keys.namespace, keys.id)

    def holder_of(self, keys: ObjectKeys, holder: str | None = None) -> str:
        """Return the holder for a call that refers to an earlier acquire, such as a release.

        That is `holder`, else the client's holder, else the pod, or outside pods this process. A koncli that this
        process calls has the same default. Within `koncli exec`, the default for the objects of that exec is the exec's
        holder.
        """
        name = (self.holder or self.base) if holder is None else check_holder(holder)
        if holder is None and self.shared and not self.holder:
            name = self.exec_holder(keys) or f"{self.base}/{callers.this()}"
        return holder_in(keys.namespace, self.home, name)

    def arrival(self, arrival: str | None) -> str:
        """Return the arrival ID: as given, else the pod's, or outside pods that of this thread or task."""
        if arrival is not None:
            return check_holder(arrival, "arrival id")
        default_id = self.holder or self.base
        if self.shared and not self.holder:
            default_id = f"{self.base}/{callers.thread_or_task()}"
        return process.arrival_id(os.environ, default_id)

    def is_anonymous(self, arrival: str | None) -> bool:
        """Return whether the arrival ID is that of this thread or task, which no retry elsewhere can repeat."""
        return arrival is None and self.shared and not self.holder and not process.arrival_id(os.environ, "")

    def participant(self, arrival: str, name: str | None = None) -> Participant:
        """Return the participant with the ID `arrival`. An empty ID stands for this Job's members without a name.

        Raises `Denied` in a copy of a pod, unless `arrival` names other work than the pod's.
        """
        pod_participant = Participant.from_env(os.environ)
        if os.environ.get(COPY) and arrival in {"", pod_participant.id}:
            raise Denied(
                "this pod is a copy of another one, and does not count in its place",
                hint="if the work is done, give its ID, which koncli status -o wide shows",
            )
        shown_name = process.arrival_name(os.environ, arrival) if name is None else check_holder(name, "name")
        if arrival == pod_participant.id:
            return pod_participant._replace(name=shown_name)
        if (
            not arrival
            and pod_participant.attempt
            and pod_participant.id not in {self.owner.pod, pod_participant.attempt}
        ):
            return Participant(
                "", shown_name, pod_participant.attempt, pod_participant.pool or f"#{pod_participant.id}"
            )
        return Participant(arrival, shown_name)

    def waiter(self, namespace: str, holder: str | None = None, name: str | None = None) -> str:
        """Return the name under which `explain` and `status` show a waiter of an object in a namespace."""
        if holder and not name:
            name = process.arrival_name(os.environ, holder) or holder
        shown_name = name or self.holder or self.task or self.base
        return flows.latches.waiter_name(holder_in(namespace, self.home, shown_name), self.owner.place)

    def signature(self, namespace: str) -> str:
        """Return who acts on the objects of a namespace, for the history: `by` a holder or pod, or a user on a host."""
        default_name = self.holder or self.base
        name = f"{_user()} on {self.base}" if self.shared and not self.holder else default_name
        if self.home in {"", namespace}:
            return f"by {name}"
        return f"by {name} of namespace {self.home}"

    def request(
        self,
        objects: tuple[ObjectKeys, ...],
        permits: tuple[int, ...],
        ttl: Duration | None,
        priority: int,
        holder: str | None,
        *,
        force: bool,
        for_block: bool = False,
    ) -> AcquireRequest:
        """Return a request for all `objects` together, with `permits` of each. Raises `InvalidInput`."""
        for count in permits:
            check_count(count, "permits", 1)
        holder = self.holder if holder is None else check_holder(holder)
        request_id = process.new_request_id()
        name = holder_in(objects[0].namespace, self.home, holder or f"{self.task or self.base}/{request_id[:10]}")
        ttl_ms = None if ttl is None else self.ttl_ms(ttl, force=force)
        may_be_endless = force or bool(self.owner.uid)
        client = ""
        # Redis records the process of a task's block, so that the task's retry can prove that the block has ended.
        if self.client and (holder or (self.task and for_block)):
            client = acquire_name(self.client, request_id)
        return flows.permits.AcquireRequest(
            objects, permits, name, self.owner, ttl_ms, may_be_endless, check_priority(priority), request_id,
            boottime(), client, self.job, self.is_hold, self.role, self.sharing,
        )  # fmt: skip

    def ttl_ms(self, ttl: Duration, *, force: bool = False) -> int:
        """Return a TTL in milliseconds. Raises `InvalidInput` below 100 ms, and for 0 outside pods without `force`."""
        return lease_ttl_ms(ttl, endless=force or bool(self.owner.uid))


def warn_uncounted(target: str, who: str, example: str) -> None:
    """Log that a call without an ID did not count. The tasks of a worker pool share the ID of their thread or pod."""
    import logging

    text = "%s has counted %s before, so this call does not count. Give each task an ID of its own: %s"
    logging.getLogger("konductor_core").warning(text, target, who, example)


def _user() -> str:
    """Return the name of the user who runs this process, or the number if it has no name."""
    from getpass import getuser

    try:
        return check_holder(getuser(), "user")
    except (InvalidInput, KeyError, OSError) as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return str(os.getuid())


def lease_ttl_ms(ttl: Duration, *, endless: bool) -> int:
    """Return a TTL in milliseconds. Raises `InvalidInput` below 100 ms, and for 0 unless the lease may be `endless`."""
    ttl_ms = to_ms(ttl, what="ttl")
    if ttl_ms == 0 and not endless:
        raise InvalidInput(
            "a ttl of 0 never ends, and no pod is known whose end would end it",
            hint="give a ttl, or acquire with --force (force=True)",
        )
    if 0 < ttl_ms < MIN_TTL:
        raise InvalidInput(f"ttl {quoted(ttl)} is too short to be held over a network: use at least {MIN_TTL}ms")
    return ttl_ms


def keying(*, keyed: bool, key_ttl: Duration | None) -> dict[str, Any]:
    """Return the fields of a spec that say whether an object is keyed, and when it forgets a key."""
    return {"keyed": keyed, "key_ttl_ms": timeout_ms(key_ttl, "key ttl")}


def _unpickle(*values: Any) -> Caller:  # noqa: ANN401 - the fields of a caller
    """Return the caller of a handle that was pickled in another process, perhaps in another pod."""
    caller = Caller(*values)
    present_owner = process.owner(os.environ)
    caller = caller._replace(client=process.random_suffix(), job=JobStamp.parse(os.environ.get(JOB_STAMP)))
    if caller.owner == present_owner:
        return caller
    env = ExecHolders.read(os.environ).hide(os.environ)
    base = process.base_holder(env)
    home = process.pod_namespace(env, USER_PREFIX + caller.home)
    sharing = caller.sharing and caller.sharing._replace(pod_uid=present_owner.uid)
    return caller._replace(owner=present_owner, base=base, shared=process.is_shared(env), home=home, sharing=sharing)
