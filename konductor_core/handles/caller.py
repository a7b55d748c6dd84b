"""The caller of the library: its pod, and the names under which it holds, waits and arrives by default.

A *holder* is the name under which a *lease*, a granted lock or permit, is held. An *arrival ID* is the name under which
a barrier or wait group counts a piece of work, its *participant*. A *client* is one `Konductor` or `AsyncKonductor`,
and a *handle* is what it returns for one object, such as `k.mutex("m")`. Each handle has a `Caller`.

The default names depend on where the process runs. In the pod `web-0`, all processes arrive as that pod. On a laptop,
unrelated programs share the host's name, so each default name gets a suffix for the process, thread or task.

The holders and waiters of a pod that uses the objects of another namespace begin with the pod's own, as in
`@team-a/web-0`. `holder_in` adds that prefix.
"""

import os
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple

from konductor_core import flows
from konductor_core.errors import Denied, InvalidInput, quoted
from konductor_core.settings import callers
from konductor_core.settings.exec_holders import MADE_UP_HOLDER, ExecHolders
from konductor_core.settings.redis_url import parse_redis_url
from konductor_core.settings.scripts import Script
from konductor_core.settings.sharing import SharingPolicy, acquire_name
from konductor_core.values import process
from konductor_core.values.clock import boottime
from konductor_core.values.durations import MIN_TTL, timeout_ms, to_ms
from konductor_core.values.guests import USER_PREFIX, holder_in
from konductor_core.values.identity import Kind
from konductor_core.values.interruptions import reraise_interruption
from konductor_core.values.members import JOB_STAMP, JobStamp, PodRole, member_name
from konductor_core.values.names import check_count, check_holder, check_priority
from konductor_core.values.participants import COPY, NEVER_RESTARTS, Participant

if TYPE_CHECKING:
    from konductor_core.flows.acquisition.permits import AcquireRequest, Releaser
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
    """The pod of this process. Outside pods, its fields about the pod are empty."""
    shared: bool
    """True if all processes of the host have the same `base`, as outside pods."""
    home: str = ""
    """The namespace of the pod, or empty if that is unknown."""
    client: str = ""
    """The random ID of the client. Empty if the caller acts for its pod or host."""
    job: JobStamp = JobStamp()
    """The identity and the age of the pod's Job, by which a mutex's `onConflict` compares requests."""
    is_hold: bool = False
    """True if the leases outlast the pod, as with `hold-until`."""
    sharing: SharingPolicy | Script | None = None
    """How the client treats other clients that have a lease under the same holder. With a `Script`, it acts for the
    script that has called koncli."""
    role: PodRole = PodRole()
    """With `is_hold`: the pod's part among the pods that keep those leases between them."""
    task: str = ""
    """The task of a tool such as Airflow. It replaces `base` in the names of waiters and of generated holders."""

    @classmethod
    def of(cls, settings: Settings, holder: str | None) -> Caller:
        """Return the caller that these settings and this process's environment describe."""
        given_holder = None if holder is None else check_holder(holder)
        redis_user = settings.redis_username or parse_redis_url(settings.redis_url).username
        home = process.pod_namespace(os.environ, redis_user)
        owner = process.owner(os.environ)
        job = JobStamp.parse(os.environ.get(JOB_STAMP))
        client = process.random_suffix()
        sharing = SharingPolicy(settings.holder_takeover, owner.uid)
        return cls(
            base=settings.holder,
            holder=given_holder,
            owner=owner,
            shared=settings.holder_is_shared,
            home=home,
            client=client,
            job=job,
            sharing=sharing,
        )

    @property
    def member(self) -> str | None:
        """The member for which a renewal or release acts if it names only the holder. None stands for all members.

        A client or a script acts for all members. Any other caller acts only for the member that is its pod or host.
        """
        return None if self.client or self.script else member_name(self.owner)

    @property
    def script(self) -> Script | None:
        """The script for which koncli acts under a default holder."""
        return self.sharing if isinstance(self.sharing, Script) else None

    def releaser(self, *, is_named: bool, has_tried: bool, own_member: str | None) -> Releaser | None:
        """Return who releases by a holder's name, or None if Redis need not know that.

        `is_named` is True if the call names a holder or token. `has_tried` is True if the handle has tried to acquire:
        a `finally` after a failed attempt must not release the lock of the pod's annotation. `own_member` is an acquire
        of this client under that name.
        """
        if self.member:
            return None
        if is_named:
            return flows.permits.Releaser(self.owner)
        name = self.holder or self.base
        # Under a name that it has made up, `koncli exec` holds as the pod. Under a given name, it is a client.
        is_made_up = name == os.environ.get(MADE_UP_HOLDER)
        if not is_made_up and name == os.environ.get("KONDUCTOR_WITHIN"):
            return flows.permits.Releaser(self.owner, "share", member=own_member)
        if own_member and not self.owner.uid:
            return None
        spares_pod = is_made_up or has_tried or own_member
        return flows.permits.Releaser(self.owner, "taker" if spares_pod else "own", member=own_member)

    @property
    def _has_only_host_name(self) -> bool:
        """Whether no holder was given, and the default is the name that all processes of the host share."""
        return self.shared and not self.holder

    def __reduce__(self) -> tuple[Any, ...]:
        """Have `_unpickle` rebuild the caller, because the process that loads it may run in another pod."""
        return _unpickle, tuple(self)

    def exec_holder(self, keys: ObjectKeys) -> str | None:
        """Return the holder that a `koncli exec` around this process has generated for an object, or None.

        It is None too in a pod, or if the client has a holder: the default holder is then the pod or that name.
        """
        if not self._has_only_host_name:
            return None
        return ExecHolders.read(os.environ).of(keys.namespace, keys.id)

    def holder_of(self, keys: ObjectKeys, holder: str | None = None) -> str:
        """Return the holder for a call that refers to an earlier acquire, such as a release.

        That is `holder`, else the client's holder, else the pod, or outside pods this process. A koncli that this
        process calls has the same default. Within `koncli exec`, the default for the objects of that exec is the exec's
        holder.
        """
        if holder is not None:
            name = check_holder(holder)
        elif self._has_only_host_name:
            name = self.exec_holder(keys) or f"{self.base}/{callers.this()}"
        else:
            name = self.holder or self.base
        return holder_in(keys.namespace, self.home, name)

    def arrival(self, arrival: str | None) -> str:
        """Return the arrival ID: as given, else the pod's, or outside pods that of this thread or task."""
        if arrival is not None:
            return check_holder(arrival, "arrival id")
        default_id = self.holder or self.base
        if self._has_only_host_name:
            default_id = f"{self.base}/{callers.this()}/{callers.thread_or_task()}"
        return process.arrival_id(os.environ, default_id)  # KONDUCTOR_ARRIVAL_ID takes precedence

    def is_anonymous(self, arrival: str | None) -> bool:
        """Return whether the arrival ID is that of this thread or task, which no retry elsewhere can repeat."""
        if arrival is not None or not self._has_only_host_name:
            return False
        id_from_environment = process.arrival_id(os.environ, "")
        return not id_from_environment

    def participant(self, arrival: str, name: str | None = None) -> Participant:
        """Return the participant with the ID `arrival`, and the `name` by which people know it.

        An empty `arrival` stands for the unnamed members that this container has at a wait group.

        Raises `Denied` in a copy of a pod, as `kubectl debug` makes one, unless `arrival` names other work than the
        pod's.
        """
        pod_participant = Participant.from_env(os.environ)
        is_work_of_pod = arrival in {"", pod_participant.id}
        if os.environ.get(COPY) and is_work_of_pod:
            raise Denied(
                "this pod is a copy of another one, and does not count in its place",
                hint="if the work is done, give its ID, which koncli status -o wide shows",
            )
        shown_name = process.arrival_name(os.environ, arrival) if name is None else check_holder(name, "name")
        if arrival == pod_participant.id:
            return pod_participant._replace(name=shown_name)
        if arrival:
            return Participant(arrival, shown_name)

        # Work without an ID. A Job of one pod, or an index, has one pod at a time, so each further start of a container
        # repeats the work of that container. Count it in a *pool*, where only the best attempt counts.
        if pod_participant.pool or not pod_participant.outlasts(self.owner.pod):
            return Participant("", shown_name)
        attempt = self.owner.uid or pod_participant.attempt
        pool = f"#{pod_participant.id}"
        container, _, start = process.container_start().partition(":")
        if container and NEVER_RESTARTS not in os.environ:
            attempt, pool = f"{attempt}/{container}/{start}", f"{pool}#{container}"
        return Participant("", shown_name, attempt, pool)

    def check_unnamed_done(self) -> None:
        """Raise `Denied` in a Job with several pods and no indexes, where a retry looks like the Job's next pod."""
        if Participant.from_env(os.environ).pool:
            raise Denied(
                "in a Job with several pods and no indexes, a retried pod would count an unnamed task twice",
                hint="name the task, which need not have been added by name; or give the Job completionMode: Indexed",
            )

    def waiter(self, namespace: str, holder: str | None = None, name: str | None = None) -> str:
        """Return the name under which `explain` and `status` show a waiter of an object in a namespace.

        That is `name`, else the `holder` or arrival ID of the waiter, else the caller's default name.
        """
        if holder and not name:
            # The pod's own arrival ID may be a UID, so show the name of its Job or pod instead.
            name = process.arrival_name(os.environ, holder) or holder
        owner = self.owner if self.holder else self._owner_with_process()
        default_name = self._program(owner) if self.shared else self.task or self.base
        shown_name = name or self.holder or default_name
        name_in_namespace = holder_in(namespace, self.home, shown_name)
        return flows.latches.waiter_name(name_in_namespace, owner.place)

    def _program(self, owner: Owner) -> str:
        """Return the name with which generated holders begin: that of the task, the process or the pod.

        Events record only the holder, so a host's name would merge the histories of all programs on that host. Within
        `koncli exec`, the exec stands for its command.
        """
        exec_holder = owner.within if self.shared else ""
        return self.task or owner.process or exec_holder or self.base

    def _owner_with_process(self) -> Owner:
        """Return the `owner`, and outside pods this process in it.

        Each request without a named holder has a name of its own. So only the process shows `explain` that the holder
        of one lock is the waiter for another. A client may be used after a fork, so `owner` cannot have the process.
        """
        if self.owner.pod or self.owner.within:
            return self.owner
        return _with_process(self.owner, self.task or self.base, callers.this())

    def signature(self, namespace: str) -> str:
        """Return the words with which the history of an object in a namespace says who has acted on it.

        Examples: `by web-0`, `by web-0 of namespace team-a`, and outside pods `by alice on laptop`.
        """
        name = self.holder or self.base
        if self._has_only_host_name:
            name = f"{_user()} on {self.base}"
        is_of_other_namespace = self.home not in {"", namespace}
        if is_of_other_namespace:
            return f"by {name} of namespace {self.home}"
        return f"by {name}"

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
        """Return a request for all `objects` together, with `permits` of each. Raises `InvalidInput`.

        Without a `ttl`, each object's own applies. `force` allows a lease without an end outside pods. `for_block` is
        True if the lease ends with a `with` block.
        """
        for count in permits:
            check_count(count, "permits", 1)

        # Without a named holder, each request gets a name of its own, or two threads would share one lease.
        named_holder = self.holder if holder is None else check_holder(holder)
        request_id = process.new_request_id()
        owner = self.owner if named_holder else self._owner_with_process()
        name = named_holder or f"{self._program(owner)}/{request_id[:10]}"
        name_in_namespace = holder_in(objects[0].namespace, self.home, name)

        ttl_ms = None if ttl is None else self.ttl_ms(ttl, force=force)
        may_be_endless = force or bool(self.owner.uid)  # in a pod, the pod's end ends the lease

        # Under a named holder, this acquire is a member of its own. Redis also records the process of a task's block,
        # so that the task's retry can prove that the block has ended.
        is_block_of_task = self.task and for_block
        is_own_member = self.client and (named_holder or is_block_of_task)
        client = acquire_name(self.client, request_id) if is_own_member else ""
        if isinstance(self.sharing, Script):
            # A leader's loop may repeat `koncli lease acquire`.
            client = self.sharing.client(request_id, may_repeat=all(keys.kind is Kind.LEASE for keys in objects))

        # Keywords would make this call slow, and each acquire makes it.
        return flows.permits.AcquireRequest(
            objects,
            permits,
            name_in_namespace,
            owner,
            ttl_ms,
            may_be_endless,
            check_priority(priority),
            request_id,
            boottime(),  # the start of the wait
            client,
            self.job,
            self.is_hold,
            self.role,
            self.sharing,
        )

    def ttl_ms(self, ttl: Duration, *, force: bool = False) -> int:
        """Return a TTL in milliseconds. Raises `InvalidInput` below 100 ms, and for 0 outside pods without `force`."""
        may_be_endless = force or bool(self.owner.uid)  # in a pod, the pod's end ends the lease
        return lease_ttl_ms(ttl, endless=may_be_endless)


@lru_cache(maxsize=16)  # each acquire calls this
def _with_process(owner: Owner, base: str, process_name: str) -> Owner:
    return owner._replace(process=f"{base}/{process_name}")


def warn_uncounted(target: str, who: str, example: str) -> None:
    """Warn that a call without an ID did not count, because the object `target` has counted `who` before.

    That happens to the tasks of a worker pool, which share the default ID of their thread or pod. `example` shows a
    call with an ID.
    """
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
    """Return the fields of a spec that say whether an object is keyed, and when it forgets a key.

    A *keyed* object has an independent copy for each *key*, such as `orders` in `mutex/table/orders`.
    """
    return {"keyed": keyed, "key_ttl_ms": timeout_ms(key_ttl, "key ttl")}


def _unpickle(*values: Any) -> Caller:  # noqa: ANN401 - the fields of a caller
    """Return the caller of a handle that was pickled in another process, perhaps in another pod."""
    caller = Caller(*values)
    present_owner = process.owner(os.environ)
    # With the original's client ID, two processes would count as one client.
    caller = caller._replace(client=process.random_suffix(), job=JobStamp.parse(os.environ.get(JOB_STAMP)))
    if caller.owner == present_owner:
        return caller

    # This process runs in another pod, or under another `koncli exec`. With the original's names, its leases would end
    # when the original's pod does.
    env = ExecHolders.read(os.environ).hide(os.environ)  # the holder of a `koncli exec` is not this pod's default
    base = process.base_holder(env)
    former_redis_user = USER_PREFIX + caller.home
    home = process.pod_namespace(env, former_redis_user)
    sharing = caller.sharing._replace(pod_uid=present_owner.uid) if isinstance(caller.sharing, SharingPolicy) else None
    return caller._replace(owner=present_owner, base=base, shared=process.is_shared(env), home=home, sharing=sharing)
