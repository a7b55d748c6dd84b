"""The past of a namespace, as the page in the browser reads and tells it."""

import re
from dataclasses import replace
from typing import TYPE_CHECKING

from koncli.ui.histories import Histories
from koncli.ui.page_reads import PageReader
from koncli.ui.state import State
from koncli.ui.views import timeline
from konductor_core.flows.reading.namespace_snapshots import read_namespace_snapshot

if TYPE_CHECKING:
    from konductor_core import Konductor

__all__ = ["decided", "histories_of", "page_reader", "remember"]


def page_reader(k: Konductor) -> PageReader:
    """Return a reader for a client's namespace, whose Redis is never away."""
    return PageReader(k, lambda: "", lambda _error: None)


def histories_of(k: Konductor) -> Histories:
    return Histories(page_reader(k))


def remember(k: Konductor) -> State:
    """Return the present state, with the histories of all objects that were used."""
    snapshot = k.driver.run(read_namespace_snapshot(k.namespace))
    histories = histories_of(k).recent(snapshot.statuses)
    return replace(State(snapshot, snapshot.notes.now_ms), histories=histories)


def decided(k: Konductor, run: str = "") -> list[str]:
    """Return the sentences on what decided the end of a run, by default the newest, with Jobs in place of pods."""
    chain = timeline.view(remember(k), {"run": run})["chain"]
    return [re.sub(r"-[a-z0-9]{5}\b", "", f"{link.activity.actor} {link.text}") for link in chain]
