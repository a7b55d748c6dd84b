"""The warnings of a check. Each cause is printed once, however many workloads it concerns."""

from __future__ import annotations

import re
from collections import defaultdict
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.explain.live.sentences import named

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable

    from konductor_core.check.parts import Part

__all__ = ["Doubt", "once_per_cause"]


class Doubt(NamedTuple):
    """A warning at the line of a document that has a `word`.

    Its `subject` is the workload that it concerns, by default that document. Warnings have the same `cause` by default
    if they differ only in their subject.
    """

    part: Part
    word: str
    text: str
    subject: str = ""
    cause: tuple[Hashable, ...] = ()


def once_per_cause(doubts: Iterable[Doubt]) -> list[str]:
    """Return the first warning of each cause with its place, followed by the other workloads that it concerns."""
    by_cause: dict[Hashable, dict[str, Doubt]] = defaultdict(dict)
    for doubt in doubts:
        subject = doubt.subject or doubt.part.id
        cause = doubt.cause or re.sub(rf"{re.escape(subject)}(?![-\w.])", "", doubt.text)
        by_cause[doubt.part.namespace, cause].setdefault(subject, doubt)
    warnings = []
    for by_subject in by_cause.values():
        subject, *others = by_subject
        first = by_subject[subject]
        warning = first.part.warning(first.word, first.text)
        if others:
            warning += f" (the same for {named(others)})"
        warnings.append(warning)
    return warnings
