"""The acquire container of a pod with `hold-until: barrier/NAME` checks that barrier."""

from __future__ import annotations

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


class PodHold(NamedTuple):
    """The hold of this pod. `home` has its barrier, and `host` the objects with these `names`."""

    home: Konductor
    host: Konductor
    holder: str
    names: Sequence[str]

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
        """Tell if the hold has not ended yet. Waits for a barrier that is missing, at most `seconds`.

        Raises `BarrierFailed`, `Superseded`, `WaitTimeout`, and `InvalidInput` for a barrier that might never end
        the hold.
        """
        end = HoldEnd.of(self.holder, self.home.namespace)
        if end is None or end.uid:
            return True
        status = _await_barrier(self.home, end.ref, seconds)
        if status.spec.keyed and not status.key:
            return True
        if status.phase == "Failed":
            # Pods without a run use one holder again and again, so its record may be that of earlier Jobs.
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
        """Raise `Superseded` if the hold has lost at a mutex. No rerun could start that hold again."""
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
    from konductor_core.flows.holds import barrier_of  # slow to import

    began, told = boottime(), ""
    while True:
        try:
            return k.driver.run(barrier_of(ref))
        except (NotFound, Unavailable) as error:
            if isinstance(error, Unavailable) and not error.is_transient:
                raise
            if seconds is not None and boottime() - began >= seconds:
                raise WaitTimeout(f"the hold has no barrier: {error.message}", hint=error.hint) from None
            if told != error.message:
                message(f"waiting for the barrier that ends the hold: {(told := error.message)}")
            time.sleep(RETRY)  # noqa: TID251 - the backoff between two attempts
