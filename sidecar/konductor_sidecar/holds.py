"""Checks the barrier of `hold-until: barrier/NAME` in a pod's acquire container.

A *hold* is a lock that belongs to a whole Job or pipeline run, and that its pods join as members. This sort ends when
the barrier opens or fails. A pod must not start the hold again after that.
"""

import os
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from koncli.output.formats import message
from konductor_core.errors import BarrierFailed, NotFound, Unavailable, WaitTimeout
from konductor_core.flows.acquisition import parked
from konductor_core.flows.acquisition.refusals import superseded
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.amounts import leased_object
from konductor_core.values.clock import boottime
from konductor_core.values.guests import holder_in
from konductor_core.values.holds import HoldEnd, rerun_command
from konductor_core.values.members import HOLD_ROLE, PodRole
from konductor_core.values.process import owner

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.client import Konductor
    from konductor_core.models import BarrierStatus
    from konductor_core.values.identity import ObjectRef

__all__ = ["PodHold"]

RETRY: Final = 1.0
"""Seconds between two attempts to read a barrier that is missing or unreachable."""


class PodHold(NamedTuple):
    """The hold that this pod joins."""

    home: Konductor
    """The client for the pod's own namespace, which has the barrier."""
    host: Konductor
    """The client for the namespace of the locks."""
    holder: str
    """The hold's holder name, which says what ends it, such as `barrier/NAME/KEY`."""
    names: Sequence[str]
    """The IDs of the locks, such as `mutex/db`."""

    @property
    def member(self) -> Konductor:
        """A client whose acquires join the hold."""
        return self.host.as_pod(is_hold=True, role=PodRole.parse(os.environ.get(HOLD_ROLE)))

    @property
    def _locks(self) -> tuple[ObjectKeys, ...]:
        return tuple(ObjectKeys(self.host.namespace, *leased_object(name)) for name in self.names)

    @property
    def _holder_in_host(self) -> str:
        return holder_in(self.host.namespace, self.home.namespace, self.holder)

    def goes_on(self, seconds: float | None) -> bool:
        """Return whether the hold has not ended yet. Waits at most `seconds` for a barrier that is missing.

        Raises `BarrierFailed`, `Superseded`, `WaitTimeout`, and `InvalidInput` for a barrier that might never end the
        hold.
        """
        end = HoldEnd.of(self.holder, self.home.namespace)
        if end is None or end.uid:  # no barrier ends this hold
            return True
        status = _await_barrier(self.home, end.ref, seconds)
        if status.spec.keyed and not status.key:  # the barrier has a copy for each key, and the hold names none
            return True
        if status.phase == "Failed":
            # Without a key, such as tonight's date, every night's pods use the same holder name. A record that says
            # "superseded" may then be about earlier Jobs.
            if end.ref.key:
                self._check_not_superseded()
            raise BarrierFailed(
                f"{status.ref.id} has failed, and with it the hold of this run has ended: {status.reason}",
                hint=f"start the hold again with {rerun_command(self.holder, self.home.namespace)}",
            )
        if status.phase == "Open":
            message(f"{status.ref.id} is open already, so this pod acquires for itself")
        return status.phase == "Waiting"

    def _check_not_superseded(self) -> None:
        """Raise `Superseded` if a mutex's `onConflict` has ended the hold. No rerun could start that hold again."""
        from konductor_core.flows.holds import read_hold  # slow to import, and only a failing pod needs it

        for lock in self._locks:
            with suppress(Unavailable):  # the pod fails either way, and an outage must not replace the reason
                record = self.host.driver.run(read_hold(lock, self._holder_in_host))
                if record and record.state == "superseded":
                    raise superseded(lock.id, self.holder, "other work")

    def cancel_parked_request(self) -> None:
        """Give back what the controller has asked for in the hold's name, before the pod was scheduled."""
        pod = owner(os.environ)
        request = parked.request_for(
            self._locks, (1,) * len(self.names), self._holder_in_host, pod=pod.pod, uid=pod.uid
        )
        self.host.driver.run(parked.cancel(request, "abandoned"))


def _await_barrier(k: Konductor, ref: ObjectRef, seconds: float | None) -> BarrierStatus:
    """Return a barrier's status. Retries while it is missing or Redis is unreachable, for at most `seconds`."""
    from konductor_core.flows.holds import barrier_of  # slow to import

    began = boottime()
    last_logged = ""
    while True:
        try:
            return k.driver.run(barrier_of(ref))
        except (NotFound, Unavailable) as error:
            if isinstance(error, Unavailable) and not error.is_transient:
                raise
            if seconds is not None and boottime() - began >= seconds:
                raise WaitTimeout(f"the hold has no barrier: {error.message}", hint=error.hint) from None
            if last_logged != error.message:
                last_logged = error.message
                message(f"waiting for the barrier that ends the hold: {error.message}")
            time.sleep(RETRY)  # noqa: TID251 - the backoff between two attempts
