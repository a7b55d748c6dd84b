"""A token bucket, which limits the rate of the Events and status writes that one namespace or object causes."""

import asyncio

__all__ = ["TokenBucket"]


class TokenBucket:
    """Holds up to `most` tokens, starts full, and refills at `per_second` tokens a second."""

    __slots__ = ("_capacity", "_left", "_per_second", "_refilled_at")

    def __init__(self, most: float, per_second: float) -> None:
        self._capacity = self._left = most
        self._per_second = per_second
        self._refilled_at = asyncio.get_running_loop().time()

    @property
    def left(self) -> float:
        """The tokens that may be used now. Negative if `use` has overdrawn the bucket."""
        now = asyncio.get_running_loop().time()
        self._left = min(self._capacity, self._left + (now - self._refilled_at) * self._per_second)
        self._refilled_at = now
        return self._left

    def use(self, amount: float = 1) -> None:
        """Take tokens from the bucket, even if fewer are left."""
        self._left = self.left - amount
