"""Spaces out work whose cost grows with the size of a local run, such as sending the list of a barrier's pods.

If each of a thousand pods caused such work, the run's time would grow with the square of its size. So the pause between
two repetitions grows with the size. A small run has no pause.
"""

from typing import Final

_SMALLEST_PACED: Final = 16
"""The fewest items for which there is a pause."""
_PAUSE_PER_ITEM_S: Final = 0.005


def pause_s(items: int) -> float:
    """Return the seconds to leave between two repetitions of work on this number of items."""
    return items * _PAUSE_PER_ITEM_S if items >= _SMALLEST_PACED else 0.0
