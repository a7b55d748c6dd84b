"""Keeps apart the runs that wait for the same selector of Jobs in a pipeline's graph. Does no I/O.

A *run* is one execution of a pipeline, such as tonight's date. For a pod of a run, `job[stage=extract]` means only the
Jobs of that run. With one box for the selector, Monday's failed Job would seem to block Tuesday's report. A *use* is an
arrow of the graph.
"""

from collections import defaultdict
from typing import TYPE_CHECKING

from koncli.ui.uses import split_selector

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from koncli.ui.uses import Use

__all__ = ["SelectorBoxes", "without_other_runs"]


def without_other_runs(uses: Iterable[Use], run: str) -> set[Use]:
    """Return the uses, except those of selectors on behalf of another run."""
    return {use for use in uses if use.run in {"", run} or not split_selector(use.object)}


class SelectorBoxes:
    """Gives a selector a box for each run that waits for it in these uses."""

    def __init__(self, uses: Collection[Use]) -> None:
        self._runs_by_selector: defaultdict[str, set[str]] = defaultdict(set)
        for use in uses:
            if split_selector(use.object):
                self._runs_by_selector[use.object].add(use.run)
        self.uses = {use._replace(object=self.name_of(use.object, use.run), run="") for use in uses}
        """The uses, with the names of these boxes in place of selectors."""

    def name_of(self, object_id: str, run: str) -> str:
        """Return the name of an object's box. It names the run only if another run waits for the same selector."""
        other_runs = self._runs_by_selector.get(object_id, set()) - {run}
        return f"{object_id} of run {run}" if run and other_runs else object_id
