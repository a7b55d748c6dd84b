"""Counts the calls of a function's work, which unlike its time do not depend on the machine's load."""

import cProfile
import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable


def calls_of(work: Callable[[], object]) -> int:
    """Return how many calls `work` makes, those of built-in functions and each step of a generator included."""
    re.purge()  # or patterns that an earlier run has compiled would cost nothing
    profile = cProfile.Profile()
    profile.runcall(work)
    return sum(entry.callcount for entry in profile.getstats())
