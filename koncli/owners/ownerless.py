"""Refuses a lock that neither a script nor a pod would own, because it would expire under the work.

A systemd unit that runs `koncli mutex lock` as its `ExecStartPre` is such a case. The refusal comes before the request,
which could otherwise preempt a holder, or shorten an earlier lease of the same holder.
"""

from typing import TYPE_CHECKING, Final

from konductor_core.errors import Denied, NotFound, Unavailable
from konductor_core.flows.protocol.objects import absent, keys_of
from konductor_core.flows.protocol.steps import Clock, Sleep
from konductor_core.flows.protocol.waiting import WaitDeadline
from konductor_core.flows.reading.snapshots import read_summary
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.storage.keys import ObjectKeys
    from konductor_core.values.identity import ObjectRef

POLL_S: Final = 0.5
"""Seconds between two looks for an object that does not exist yet."""


def refusal(ref: str) -> Denied:
    """Return the error for a lease of the object `ref`, such as `mutex/db`, that would have no owner."""
    program = "koncli once run" if ref.startswith(f"{Kind.ONCE.key}/") else "koncli exec"
    return Denied(
        f"{ref} would expire under the work: no script has called koncli, and no pod can own the lock",
        hint=f"run the work with {program}, or pass a --ttl that covers all of it",
    )


def require_owner(
    refs: Sequence[ObjectRef], is_pod_owner: Callable[[], Flow[bool]], timeout_ms: int | None, *, must_exist: bool
) -> Flow[float]:
    """Raise `Denied` unless the pod would own the leases of the objects, or none of those leases would expire.

    As the acquire itself would, it waits for Redis and for missing objects, and raises the errors of such a wait.
    Returns the seconds that it has waited.
    """
    began: float = yield Clock()
    deadline = WaitDeadline(", ".join(ref.id for ref in refs), timeout_ms, began)
    last_try = began
    while True:
        try:
            missing = yield from _check_once(refs, is_pod_owner)
        except Unavailable as error:
            yield from deadline.back_off(error)
        else:
            if missing is None:
                return last_try - began
            if must_exist or timeout_ms == 0:
                raise absent(missing)
            deadline.connected()
            yield from deadline.report_missing(missing)
            now = yield Clock()
            deadline.check(now)
            yield Sleep(min(POLL_S, deadline.left(now)))
        last_try = yield Clock()


def _check_once(refs: Sequence[ObjectRef], is_pod_owner: Callable[[], Flow[bool]]) -> Flow[ObjectKeys | None]:
    """Raise `Denied` as `require_owner` does. Return an object that must exist before that can be decided, or None."""
    missing, expiring = None, None
    for ref in refs:
        keys = keys_of(ref.parent)  # the TTL and the window are the same for all keys
        try:
            spec = (yield from read_summary(keys)).spec
        except NotFound:
            missing = keys
            continue
        is_rate_limit = ref.kind is Kind.SEMAPHORE and spec.window_ms
        if spec.ttl_ms and not is_rate_limit:
            expiring = ref
    # Ask this last. The controller begins to serve a new namespace just before it creates the objects there.
    if (yield from is_pod_owner()):
        return None
    if expiring:
        raise refusal(expiring.id)
    return missing
