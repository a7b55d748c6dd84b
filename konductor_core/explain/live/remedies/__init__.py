"""The remedies that `koncli explain` offers for each cause: what to look at, and which command repairs it.

No remedy tells the user to arrive at a barrier in place of work that is known to wait, to run or to have failed.

`roots` chooses among the remedies of `conditions`, `failed_work`, `locks` and `pods`. `remedy` has the class, and
builds commands.
"""

from konductor_core.explain.live.remedies.remedy import Remedy

__all__ = ["Remedy"]
