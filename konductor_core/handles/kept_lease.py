"""The steps that a pod's sidecar takes with a lease, and that programs have no use for.

A *bound* lease has no TTL: the controller releases it when its pod has ended.
"""
# ruff: noqa: SLF001 - this class is a part of `AsyncLease` that the manual does not show

from typing import TYPE_CHECKING

from konductor_core.flows.acquisition import binding

if TYPE_CHECKING:
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.handles.async_lease import AsyncLease
    from konductor_core.values.process import Owner

__all__ = ["KeptLease"]


class KeptLease:
    """A lease as the sidecar that serves the local API controls it."""

    def __init__(self, lease: AsyncLease) -> None:
        self._lease = lease

    @property
    def is_given_up(self) -> bool:
        """True once the lease's release has begun, or after `give_up`."""
        return self._lease._is_given_up

    def give_up(self) -> None:
        """Stop renewing and watching the lease for good, without a release."""
        self._lease._give_up()

    def give_up_as_bound(self) -> None:
        """Give the lease up after a `bind` without an answer. Redis may have removed its TTL."""
        self._lease._state.ttl_ms = 0
        self.give_up()

    def renew_in_background(self) -> None:
        """Let the next renewal start the background task that the acquire has declined."""
        self._lease._renewing = True

    async def bind(self, pod: Owner, granted: AsyncLease, is_served: Flow[bool]) -> None:
        """Bind the lease to a pod, if the flow `is_served` says that a controller would release it.

        `granted` is the result of the holder's latest acquire, which shows whether the lease has a `maxHold`. Raises
        `LeaseLost`, `Unavailable`.
        """
        state = self._lease._state
        state.is_limited = granted._state.is_limited

        def bind_if_served() -> Flow[None]:
            if (yield from is_served):
                yield from binding.bind_lease(state, pod)

        await self._lease._renew_by(bind_if_served())

    async def renew_bound(self) -> None:
        """Check that a bound lease is still held, and keep it bound. Raises `LeaseLost`, `NotFound`, `Unavailable`."""
        await self._lease._renew_by(binding.renew_bound(self._lease._state))
