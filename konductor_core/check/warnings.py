"""The warnings of a check. Each cause is printed once, however many workloads it concerns."""

import re
from collections import defaultdict
from typing import TYPE_CHECKING, NamedTuple

from konductor_core.explain.live.sentences import named

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable

    from konductor_core.check.documents import Document

__all__ = ["CheckWarning", "once_per_cause"]


class CheckWarning(NamedTuple):
    """A warning about something that can work, but may be a mistake."""

    document: Document
    anchor: str
    """A text in the document, by which the warning's line is found."""
    text: str
    subject: str = ""
    """The workload that the warning concerns. By default the document."""
    cause: tuple[Hashable, ...] = ()
    """Equal for warnings that are printed as one. By default, they are those that differ only in their subject."""


def once_per_cause(warnings: Iterable[CheckWarning]) -> list[str]:
    """Return the first warning of each cause with its place, followed by the other workloads that it concerns."""
    by_cause: dict[Hashable, dict[str, CheckWarning]] = defaultdict(dict)
    for warning in warnings:
        subject = warning.subject or warning.document.id
        cause = warning.cause or re.sub(rf"{re.escape(subject)}(?![-\w.])", "", warning.text)
        by_cause[warning.document.namespace, cause].setdefault(subject, warning)
    lines = []
    for by_subject in by_cause.values():
        subject, *others = by_subject
        first = by_subject[subject]
        line = first.document.warning(first.anchor, first.text)
        if others:
            line += f" (the same for {named(others)})"
        lines.append(line)
    return lines
