"""Repeat a release that Redis has not answered, so that a short outage does not keep a lock for its whole TTL.

The failed call must not be sent again as it was. Suppose that a program releases the mutex `report` as the holder
`loader`, gets no answer, and acquires it again as `loader`. That acquire joins the lease and keeps its token. A second
release by holder and token, or of the whole client, would now give the mutex to a rival while the program works.

So the retry names each *member* that the failed call covered. Under a named holder, every acquire is a member with an
ID of its own. Redis refuses the retry if another caller may rely on the member, as after a renewal by the holder's name
(`lua/permit_release.lua`). The TTL ends the lease then. It also does if:

- the lease was adopted, or the controller has restored it after a loss of Redis' data;
- another acquire has used the holder name that Konductor made up for the lease;
- the call was a Once's `fail()`, and the run was begun more than once under its holder name;
- the client has an earlier acquire under that name which nothing renews, and whose lease and handle are both dropped;
- the process cannot start a thread for the retry.
"""

import math
from typing import TYPE_CHECKING

from konductor_core.errors import KonductorError, Unavailable
from konductor_core.flows.acquisition.leases import LONGEST_TRY, RETRY
from konductor_core.flows.acquisition.permits import leave_call
from konductor_core.flows.protocol.steps import Clock, Sleep
from konductor_core.storage.reply_codes import Code
from konductor_core.values.process import new_request_id

if TYPE_CHECKING:
    from collections.abc import Sequence

    from konductor_core.flows.acquisition.permits import LeaseState
    from konductor_core.flows.protocol.steps import Answer, Flow

__all__ = ["ReleaseRetry", "is_worth_retrying"]


def is_worth_retrying(error: KonductorError) -> bool:
    """Return whether a call that has failed may succeed later. That is not so once the client is closed."""
    # Just after its restart, Redis may not know the client's user yet.
    return isinstance(error, Unavailable) and (error.is_transient or error.forgotten)


class ReleaseRetry:
    """The calls that take the place of one failed release. Several threads or tasks may run its flows at once."""

    def __init__(self, lease: LeaseState, others: Sequence[LeaseState], request: str, now: float) -> None:
        """Prepare to end `lease`, and the `others` of its client's acquires that the failed call covered.

        `request` is the ID of the failed call, or empty. With that ID, Redis repeats a reply that was lost.
        """
        self._lease, self._request = lease, request or new_request_id()
        self._others = {other: new_request_id() for other in others}
        """The other acquires that are still to be ended, with the IDs of their calls."""
        self._answer: Answer | None = None
        self.refusal = ""
        """Why Redis has refused the retry; empty if it has not."""
        # Retries end when Redis has let all these acquires expire. Marking an acquire as lost has erased its deadline,
        # although Redis may still have the acquire. But none can outlast one more TTL from now.
        lost = [lease, *others] if lease.deadline == -math.inf else others
        lost_ends = [now + acquire.ttl_ms / 1000 if acquire.ttl_ms else math.inf for acquire in lost]
        self._expiry = max(lease.deadline, lease.pending_until, *lost_ends)

    def attempt(self, seconds: float) -> Flow[Answer | None]:
        """Make the calls that have no answer yet, each within `seconds`. Raises `Unavailable`.

        Returns the answer to the release of the lease, or None if Redis has refused it.
        """
        for other, request in list(self._others.items()):
            yield leave_call(other, seconds, "retry", request)
            self._others.pop(other, None)
        if self._answer is None:
            answer = yield leave_call(self._lease, seconds, "retry", self._request)
            self._answer = self._answer or answer
        if self._answer.reply[0] == Code.REFUSED:
            self.refusal = "Redis has refused a late release, because another caller may rely on the lease"
            return None
        return self._answer

    def persist(self, until: float = math.inf) -> Flow[Answer | None]:
        """Make attempts until one is answered, and return its result.

        Returns None if the acquires have expired before that, the client is closed, or the moment `until` has come.
        """
        while True:
            yield Sleep(RETRY)
            now = yield Clock()
            if now >= min(self._expiry, until):
                return None
            try:
                return (yield from self.attempt(LONGEST_TRY))
            except KonductorError as error:
                if not isinstance(error, Unavailable):
                    self.refusal = error.message
                if not is_worth_retrying(error):
                    return None
