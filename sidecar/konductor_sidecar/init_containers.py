"""`wait`, `arrive` and `acquire`: the init containers that run before the pod's own containers.

To *arrive* is to be counted at a barrier or wait group. A *lease* is a granted lock or permit, and a *grant* is its
copy in the volume that the pod's containers share. The *keeper* is the sidecar that takes the grants over and renews
them. A *hold* is a lock that several pods keep between them, with `hold-until`.
"""

import os
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, Final

from koncli.output.formats import message, remind_of_runs
from koncli.output.progress import Waiting
from konductor_core.client import Konductor
from konductor_core.errors import Denied, KonductorError, WaitTimeout, WouldBlock
from konductor_core.flows.maintenance import guests
from konductor_core.pods.grants import file_name
from konductor_core.settings.config import Settings
from konductor_core.values.amounts import leased_object, named
from konductor_core.values.clock import boot_id
from konductor_core.values.durations import about, to_ms, to_text
from konductor_core.values.identity import Kind
from konductor_core.values.members import JOB_STAMP, RESTARTS_ALWAYS, JobStamp
from konductor_core.values.process import arrival_id, arrival_name, owner
from konductor_sidecar import hand_over
from konductor_sidecar.init_end import INIT_ENDED
from konductor_sidecar.volume import HELD, Volume, as_grant, boot_ms, root

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from konductor_core.handles.lease import Lease
    from konductor_core.values.identity import ObjectRef
    from konductor_sidecar.holds import PodHold

__all__ = ["acquire_all", "arrive_at", "wait_for"]

KEEPER: Final = "konductor-keeper"
KEEPER_PATIENCE: Final = 10.0
"""Seconds for which acquired permits are offered to a keeper that is starting, or being restarted."""


class Deadline:
    """The deadline of one wait, counted from the first start of its container.

    The volume keeps it under `name`. A `timeout` of None means no deadline, and "0" a single attempt.
    """

    def __init__(self, volume: Volume, name: str, timeout: str | None) -> None:
        self._volume = volume
        self._name = name
        self._timeout_ms = None if timeout is None else to_ms(timeout, what="--timeout")
        self._until_ms: int | None = None
        """The deadline that an earlier start of the container has stored, by `boot_ms`; None at the first start."""
        if self._timeout_ms:
            self._until_ms = self._read()
            if self._until_ms is None:
                self._write(self._timeout_ms)
            else:
                left = about(max(0, self._until_ms - boot_ms()))
                message(f"started again: {left} of {timeout} left")

    @property
    def left(self) -> float | None:
        """The seconds that are left, as a timeout for the library; None for no deadline.

        After the deadline it is a millisecond, because 0 would mean a single attempt, which fails with another error.
        """
        if self._timeout_ms is None:
            return None
        if self._until_ms is None:
            return self._timeout_ms / 1000
        return max(1, self._until_ms - boot_ms()) / 1000

    def forget(self) -> None:
        """Give the next start of the container the whole timeout."""
        self._volume.remove("deadlines", self._name)

    def _read(self) -> int | None:
        """Return the deadline of an earlier start, if the node has not been restarted since."""
        import json

        try:
            boot, moment = json.loads(self._volume.read("deadlines", self._name))
        except TypeError, ValueError:
            return None
        return moment if boot == boot_id() and isinstance(moment, int) else None

    def _write(self, timeout_ms: int) -> None:
        import json

        with suppress(OSError):  # without a volume, the timeout counts from each start
            self._volume.write(json.dumps([boot_id(), boot_ms() + timeout_ms]), "deadlines", self._name)


def wait_for(waits: Sequence[tuple[ObjectRef, str | None]]) -> None:
    """Wait for one object after the other, each for at most its timeout. Raises the errors of the library's `wait`.

    The volume records each finished wait, so that a restarted container continues with the next one.
    """
    volume = Volume(root(os.environ))
    with Konductor(settings=Settings.load()) as k, _after_waits(k, volume, waits):
        pass


@contextmanager
def _after_waits(k: Konductor, volume: Volume, waits: Sequence[tuple[ObjectRef, str | None]]) -> Iterator[None]:
    """Wait for the objects, and then run the `with` block.

    Finished waits stay recorded in the volume until the block has succeeded, so a restart does not repeat them.
    """
    names = [file_name(f"wait-{target.kind.lower()}-{target.target}") for target, _ in waits]
    for name, (target, timeout) in zip(names, waits, strict=True):
        if not volume.has("passed", name):
            _wait(_handle(k, target), Deadline(volume, name, timeout))
            with suppress(OSError):  # without a volume, a container that is started again repeats its waits
                volume.write("", "passed", name)
    yield
    for name in names:
        volume.remove("passed", name)


def _wait(handle: Any, deadline: Deadline) -> None:  # noqa: ANN401 - each kind has its own class
    ref = handle.resolve()
    with Waiting(ref.id) as progress:
        done = handle.wait(timeout=deadline.left, on_progress=progress)
    message(f"{ref.id} is {done.summary}")
    if ref.kind in {Kind.BARRIER, Kind.WAITGROUP}:
        remind_of_runs(ref, done.open_ms)  # warns if the object opened long ago, perhaps for an earlier run


def arrive_at(target: ObjectRef) -> None:
    """Arrive once for the pod, or mark it as done. Raises the errors of the library's `arrive` or `done`."""
    settings = Settings.load()
    arrival = arrival_id(os.environ, settings.holder)
    with Konductor(settings=settings) as k:
        handle = _handle(k, target)
        ref = handle.resolve()
        arrive = partial(handle.arrive, gang=True) if target.kind == Kind.BARRIER else handle.done
        with Waiting(ref.id) as progress:
            arrived = arrive(arrival, on_progress=progress)
    shown = arrival_name(os.environ, arrival) or arrival
    message(f"{shown} arrived at {ref.id}: {arrived.summary}, {arrived.phase.lower()}{arrived.remark}")


def _handle(k: Konductor, target: ObjectRef) -> Any:  # noqa: ANN401 - each kind has its own class
    """Return the library's handle for an object, such as `k.barrier(name)`."""
    return getattr(k, target.kind.lower())(target.name, key=target.key or None)


def acquire_all(
    amounts: Mapping[str, int],
    *,
    ttl: str | None,
    timeout: str | None,
    priority: int,
    holder: str | None,
    after: Sequence[tuple[ObjectRef, str | None]] = (),
    namespace: str | None = None,
    hands_over: bool = False,
    is_hold: bool = False,
    is_keeper: bool = False,
) -> None:
    """Wait for the objects in `after`, acquire all permits, and write the grants to the volume.

    A restarted container gets the same grants again. After an error, nothing is held or queued.

    - `amounts` maps IDs such as `semaphore/db` to permits. The objects are in `namespace`, by default the pod's.
    - With `hands_over`, the keeper (the pod's sidecar) runs already, and must take the grants before this returns.
      A pod that acquires only from rate limits has no keeper.
    - With `is_hold`, the leases outlast the pod. The holder's name says until when.
    - With `is_keeper`, this process is the keeper.
    """
    volume = Volume(root(os.environ))
    volume.remove(INIT_ENDED)  # left by an earlier sandbox of the pod
    settings = Settings.load()
    holder = holder or settings.holder
    names = sorted(amounts)
    leases: Sequence[Lease] = ()
    with Konductor(settings=settings) as k, _after_waits(k, volume, after), Waiting(", ".join(names)) as progress:
        deadline = Deadline(volume, "acquire", timeout)
        # `host` is the client for the namespace of the locks. Another namespace must first admit the pod's own.
        host = k.in_namespace(namespace or k.namespace)
        if host.namespace != k.namespace:
            host.driver.run(guests.await_access(k.namespace, host.namespace), notify=progress)
        try:
            # The stamp says how new the pod's Job is, by which a mutex's `onConflict` compares requests.
            stamp = JobStamp.parse(os.environ.get(JOB_STAMP))
            host = host.as_pod(
                job=stamp.for_annotations(owner(os.environ).uid, is_final=RESTARTS_ALWAYS not in os.environ)
            )

            def ask(client: Konductor, name: str) -> Sequence[Lease]:
                terms = amounts, ttl, deadline.left, priority
                acquire = partial(client.acquire_all, *terms, holder=name, renew=False, on_progress=progress)
                return _acquire(client, volume, acquire)

            # Acquire until the keeper has taken leases that are still valid.
            while True:
                if is_hold:
                    from konductor_sidecar.holds import PodHold

                    leases = _join_hold(PodHold(k, host, holder, names), ask, volume, deadline, settings.holder)
                else:
                    leases = ask(host, holder)
                if not _publish_grants(volume, names, leases, hands_over=hands_over, is_keeper=is_keeper):
                    _release(leases)
                    leases = ()
                    _await_keeper(volume, deadline, is_keeper=is_keeper)
                elif not hands_over or _seconds_left(leases) > 0:  # else they expired while this was paused
                    break
        except WaitTimeout:
            deadline.forget()
            raise
        except BaseException:
            _release(leases)
            raise
    _announce(names, leases)


def _join_hold(
    hold: PodHold, ask: Callable[[Konductor, str], Sequence[Lease]], volume: Volume, deadline: Deadline, own: str
) -> Sequence[Lease]:
    """Acquire as a member of a hold, or under the pod's `own` name if the hold's barrier has opened.

    `ask` acquires with a client and a holder name.
    """
    # After a restart of this container, the keeper renews what the pod has, so the pod keeps that name.
    kept_holder = next((grant.holder for grant in volume.read_grants()), "")
    if hold.goes_on(deadline.left):
        with ExitStack() as undo:
            leases = ask(hold.member, hold.holder)
            undo.callback(_release, leases)
            # The barrier may have opened while the pod was queued. The leases are then released again, unless the
            # keeper renews a grant from an earlier start.
            if hold.goes_on(_seconds_left(leases)) or kept_holder:
                undo.pop_all()
                return leases
    # The hold has ended. The controller may have queued for it while the pod was unscheduled.
    hold.cancel_parked_request()
    return ask(hold.host, kept_holder or own)


def _announce(names: Sequence[str], leases: Sequence[Lease]) -> None:
    """Log each acquired lease."""
    for ref, lease in zip(names, leases, strict=True):
        expiry = f"expires in {to_text(lease.ttl_ms)} unless renewed" if lease.ttl_ms else "never expires"
        if lease.is_start:  # a rate limit's permit, which is neither renewed nor released
            expiry = "counted as started"
        kind, name, key = leased_object(ref)
        what = named(kind, name, lease.permits, key) + (f" ({' '.join(lease.slots)})" if lease.slots else "")
        message(f"acquired {what} as {lease.holder}, token {lease.token}, {expiry}")


def _acquire(k: Konductor, volume: Volume, ask: Callable[[], Sequence[Lease]]) -> Sequence[Lease]:
    """Call `ask`. If Redis denies it, release the grants of an earlier start of this container, and call it again.

    Redis denies the request if that start acquired all permits, and a part of them has expired since.
    """
    try:
        return ask()
    except WouldBlock:
        raise
    except Denied:
        grants = volume.read_grants()
        if not grants:
            raise
        for grant in grants:
            k.permits(grant.object).release(grant.holder, grant.token)
        return ask()


def _seconds_left(leases: Sequence[Lease]) -> float:
    """Return the seconds until the first lease expires. A start that a rate limit has counted needs no renewal."""
    return min((lease.expires_in for lease in leases if not lease.is_start), default=inf)


def _await_keeper(volume: Volume, deadline: Deadline, *, is_keeper: bool) -> None:
    """Wait without permits until the keeper runs. Raises `WaitTimeout`."""
    message(f"{KEEPER} has not taken the permits: gave them back, and waiting until it runs")
    seconds = inf if deadline.left is None else max(deadline.left, KEEPER_PATIENCE)
    # Only a running keeper takes an offer, so an offer without grants shows when it runs.
    if not hand_over.offer(volume, (), seconds, is_keeper=is_keeper):
        raise WaitTimeout(f"{KEEPER} does not run, so nothing would renew the leases", hint="see its log for the cause")


def _publish_grants(
    volume: Volume, names: list[str], leases: Sequence[Lease], *, hands_over: bool, is_keeper: bool
) -> bool:
    """Write the grants to the volume. With `hands_over`, return False if the keeper has not taken them in time."""
    grants = [as_grant(name, lease) for name, lease in zip(names, leases, strict=True)]
    try:
        for grant in grants:
            volume.show(grant, HELD)
        if hands_over:
            seconds = min(KEEPER_PATIENCE, _seconds_left(leases) / 2)
            return hand_over.offer(volume, grants, seconds, is_keeper=is_keeper)
        volume.write_grants(grants)
    except OSError as error:
        raise KonductorError(
            f"the grants cannot be written to {volume.directory}: {error.strerror}",
            hint="mount a volume there that this container's user may write to",
        ) from error
    return True


def _release(leases: Sequence[Lease]) -> None:
    for lease in leases:
        with suppress(KonductorError):  # the TTL frees it
            lease.release()
