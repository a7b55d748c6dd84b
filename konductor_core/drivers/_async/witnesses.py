"""Asks the Sentinels, or the masters of a cluster, whether a server is still the master. Those are its *witnesses*."""

from typing import TYPE_CHECKING, Any, Final

from redis.exceptions import RedisError

from konductor_core.values.clock import boottime
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from konductor_core.drivers.options import Address

__all__ = ["AsyncWitnesses", "answer_deadline"]

ANSWER_TIMEOUT: Final = 1.0
"""The most seconds that one witness gets."""
SILENT_FOR: Final = 5.0
"""Seconds for which a witness that did not answer is asked only if there is no majority without it."""


def answer_deadline(until: float) -> float:
    """Return the moment by which one server must answer, so that time is left before `until` to ask others."""
    now = boottime()
    return now + min(ANSWER_TIMEOUT, (until - now) / 2)


class AsyncWitnesses:
    """Polls witnesses, and remembers the silent ones: a lost node often takes both a replica and a witness."""

    def __init__(self) -> None:
        self._silent_until: dict[Address, float] = {}

    def silent_last(self, witnesses: Sequence[Address]) -> list[Address]:
        """Return the witnesses, with those at the end that have not answered when they were last polled."""
        return sorted(witnesses, key=self._silent_until.__contains__)

    async def agree(
        self, witnesses: Sequence[Address], confirms: Callable[[Address, float], Any], until: float
    ) -> bool:
        """Return whether a majority of the witnesses says yes, and none says no.

        `confirms(witness, until)` returns the answer of one witness, or None if it abstains, or raises `RedisError`.
        """
        now = boottime()
        silent = {witness for witness in witnesses if now < self._silent_until.get(witness, 0.0)}
        majority = len(witnesses) // 2 + 1
        confirmations = 0
        for asked_count, witness in enumerate(sorted(witnesses, key=silent.__contains__)):
            if witness in silent and confirmations >= majority:
                break
            fair_share = (until - boottime()) / (len(witnesses) - asked_count)
            try:
                answer = await confirms(witness, boottime() + min(ANSWER_TIMEOUT, fair_share))
            except RedisError as error:
                reraise_interruption(error)  # do not swallow what a signal handler has raised
                self._silent_until[witness] = boottime() + SILENT_FOR
            else:
                if answer is False:
                    return False
                self._silent_until.pop(witness, None)
                confirmations += bool(answer)
        return confirmations >= majority
