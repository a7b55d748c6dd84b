"""A token bucket, which limits how much one namespace or object may cause."""

from __future__ import annotations

import asyncio

__all__ = ["TokenBucket"]


class TokenBucket:
    """An amount of which all may be used at once, and then so much per second."""

    __slots__ = ("_at", "_left", "_most", "_per_second")

    def __init__(self, most: float, per_second: float) -> None:
        self._most = self._left = most
        self._per_second = per_second
        self._at = asyncio.get_running_loop().time()

    @property
    def left(self) -> float:
        """The amount that may be used now."""
        now = asyncio.get_running_loop().time()
        self._left = min(self._most, self._left + (now - self._at) * self._per_second)
        self._at = now
        return self._left

    def use(self, amount: float = 1) -> None:
        """Use an amount, even if less is left."""
        self._left = self.left - amount
