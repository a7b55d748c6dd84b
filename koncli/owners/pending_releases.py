"""Goes on with a release that Redis has not answered, in a process that outlives koncli.

A script's lock lasts as long as its pod or session. If its `unlock` fell into a restart of Redis and nothing repeated
it, all others would wait for good, and so would the script's own next `lock`.

The process shows that the release is *pending* by binding an abstract Unix socket, whose name is its *mark*. That needs
no writable folder, all users and containers of a pod see it, and it ends with the process. A command that acquires or
renews waits until the object has no pending release, so the two reach Redis in the order in which the script has run
them. Only Linux has such sockets. Elsewhere, a `lock` right after the outage may still be refused.
"""

import errno
import os
import time
from contextlib import closing
from math import inf
from typing import TYPE_CHECKING, Final
from zlib import crc32

from koncli.app import App
from koncli.owners.detaching import detach
from koncli.renewer_name import RENEWER
from konductor_core.errors import KonductorError, NotFound, Unavailable
from konductor_core.settings.scripts import Script
from konductor_core.values import process
from konductor_core.values.clock import boottime
from konductor_core.values.identity import Kind, ObjectRef

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.client import Konductor
    from konductor_core.flows.protocol.steps import Flow, Notify
    from konductor_core.handles.lease import Lease

    type Attempt = Callable[[Konductor], object]
    """Makes the release once. It is repeated if it raises `Unavailable` or `NotFound`."""

MARK_PREFIX: Final = "koncli-release-"
MAX_PENDING: Final = 32
"""The most pending releases of one object and holder. A loop that only unlocks must not fill the memory."""
LONGEST_OUTSIDE_PODS_S: Final = 3600.0
"""For how long a release is tried outside pods, where the URL may be a typo, and the TTL ends the lease anyway."""
RETRY_PAUSE_S: Final = 0.5
KUBECTL_RETRY_PAUSE_S: Final = 2.0
"""That pause if each attempt starts kubectl."""
POLL_S: Final = 0.05
PATIENCE_S: Final = 20.0
"""For how long a command waits for a pending release while Redis answers."""


def keep_trying(app: App, ref: ObjectRef, attempt: Attempt, *, holder: str, caller: str, seconds: float = inf) -> bool:
    """Repeat a release in the background, for at most `seconds`. Return False if no process can be started for that.

    `caller` is any text that tells this release from others of the holder. A repetition starts no second process.
    """
    import socket

    holder_prefix = f"{_object_prefix(app, ref)}{_checksum(holder)}-"
    if sum(mark.startswith(holder_prefix) for mark in _marks()) >= MAX_PENDING:
        return False
    if not _ends_with_container(app):
        seconds = min(seconds, LONGEST_OUTSIDE_PODS_S)
    with socket.socket(socket.AF_UNIX) as marked:
        try:
            marked.bind(f"\0{holder_prefix}{_checksum(caller)}")
        except OSError as error:  # any other error: the system has no abstract sockets
            if error.errno == errno.EADDRINUSE:
                return True
        try:
            _run_detached(marked.fileno(), lambda: _repeat(app, ref.namespace, attempt, boottime() + seconds))
        except OSError:
            return False
    return True


def patience(app: App) -> str:
    """Return in words for how long `keep_trying` tries."""
    return "while this container runs" if _ends_with_container(app) else "within an hour"


def _ends_with_container(app: App) -> bool:
    return bool(process.owner(app.env).uid) and process.LOCAL_CONTAINER not in app.env


def _run_detached(descriptor: int, work: Callable[[], None]) -> None:
    """Call `work` in a fork that keeps one descriptor. Return when the end of the caller's session would spare it."""
    reading_end, writing_end = os.pipe()
    with open(reading_end, "rb") as detached:  # noqa: PTH123 - a descriptor
        with open(writing_end, "wb"):  # noqa: PTH123
            if os.fork() == 0:
                try:
                    detach(descriptor)  # closes the pipe
                    work()
                finally:
                    os._exit(0)
        detached.read()


def release_in_background(app: App, lease: Lease, seconds: float, *, result: str | None = None) -> bool:
    """Go on with the release of a lease that this process has acquired, as `keep_trying` does.

    With a `result`, the lease is the run of a Once, and is completed.
    """
    from konductor_core.flows.acquisition.permits import leave_call
    from konductor_core.flows.opening import onces

    state = lease._state  # noqa: SLF001 - our own
    # The name of a script's share is unique, so no other caller can rely on that share.
    scope = "" if isinstance(state.sharing, Script) else "retry"

    def attempt(client: Konductor) -> None:
        if result is None:
            client.driver.call(leave_call(state, inf, scope, process.new_request_id()))
        else:
            client.driver.run(onces.complete(state.keys, state.holder, state.token, result))

    ref = ObjectRef.parse(lease.ref, state.keys.namespace)
    return keep_trying(app, ref, attempt, holder=state.holder, caller=f"{state.member} {state.token}", seconds=seconds)


def _repeat(app: App, namespace: str, attempt: Attempt, until: float) -> None:
    """Make attempts until one has an answer, or the moment `until` has come. Each connects anew."""
    # The user may choose another context meanwhile.
    flags = vars(app.flags) | ({"context": app.cluster.context} if app.cluster and app.cluster.has_redis else {})
    while boottime() < until:
        time.sleep(KUBECTL_RETRY_PAUSE_S if app.cluster else RETRY_PAUSE_S)  # noqa: TID251 - nothing to wait on
        with closing(App()) as fresh_app:
            vars(fresh_app.flags).update(flags)
            try:
                attempt(fresh_app.client(namespace))
            except Unavailable, NotFound:  # the controller may restore a missing object, with the lease
                continue
            except KonductorError:  # a refusal is an answer too
                pass
        return


def await_releases(app: App, refs: Sequence[ObjectRef], limit_ms: int | None, progress: Notify | None = None) -> float:
    """Wait until the objects have no pending release, and return the seconds that this has taken.

    Raises `Unavailable` or `NotFound` if Redis or an object is still missing after `limit_ms`.
    """
    marks = _marks()
    pending = [ref for ref in refs if marks and any(mark.startswith(_object_prefix(app, ref)) for mark in marks)]
    if not pending:
        return 0.0
    began = boottime()
    for ref in pending:
        flow = _await_release(ref, _object_prefix(app, ref), limit_ms, began)
        app.client(ref.namespace).driver.run(flow, notify=progress)
    return boottime() - began


def _await_release(ref: ObjectRef, prefix: str, limit_ms: int | None, began: float) -> Flow[None]:
    from konductor_core.flows.protocol.objects import keys_of
    from konductor_core.flows.protocol.steps import Clock, Sleep
    from konductor_core.flows.protocol.waiting import WaitDeadline
    from konductor_core.flows.reading.snapshots import read_summary

    deadline = WaitDeadline(ref.id, limit_ms, began)
    answers_since = inf
    while any(mark.startswith(prefix) for mark in _marks()):
        try:
            yield from read_summary(keys_of(ref))
        except Unavailable as error:
            answers_since = inf
            yield from deadline.back_off(error)
        except NotFound:
            answers_since = inf
            if (yield Clock()) >= deadline.at:
                raise
            yield from deadline.report_missing(keys_of(ref))
            yield Sleep(RETRY_PAUSE_S)
        else:
            deadline.connected()
            now = yield Clock()
            answers_since = min(answers_since, now)
            if now - answers_since > PATIENCE_S:
                raise Unavailable(
                    f"an earlier release of {ref.id} is still pending, although Redis answers",
                    hint=f"try again; if it stays, end the process {RENEWER} that `ss -xp` lists at @{prefix}",
                )
            yield Sleep(POLL_S)


def _marks() -> list[str]:
    """Return the marks of the pending releases of this pod or machine."""
    sockets = process.read("/proc/net/unix")
    if MARK_PREFIX not in sockets:
        return []
    return [line.rpartition(" @")[2] for line in sockets.splitlines() if f" @{MARK_PREFIX}" in line]


def _object_prefix(app: App, ref: ObjectRef) -> str:
    """Return the beginning of the marks of an object. Pods with `hostNetwork` see the marks of their whole node."""
    cluster = app.find_cluster()
    server = cluster.context if cluster else app.settings.redis_url
    # Only Redis can say whether the run is the key of a Once.
    target = ref.parent if ref.kind is Kind.ONCE else ref
    return f"{MARK_PREFIX}{_checksum(f'{process.owner(app.env).uid} {server} {target.namespace} {target.id}')}-"


def _checksum(text: str) -> str:
    return f"{crc32(os.fsencode(text)):08x}"
