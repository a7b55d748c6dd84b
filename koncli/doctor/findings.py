"""The result of a check: a verdict, a message and a remedy."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, Literal

if TYPE_CHECKING:
    from collections.abc import Iterable

Verdict = Literal["ok", "warn", "fail", "unknown"]

_BADNESS: Final[tuple[Verdict, ...]] = ("ok", "unknown", "warn", "fail")


@dataclass(frozen=True, slots=True)
class Finding:
    """A verdict with its reason, and a remedy unless it is `ok`."""

    verdict: Verdict
    message: str
    remedy: str = ""
    lacks_functions: bool = False
    """True if the only problem is that Redis does not have the functions of this release."""


def good(message: str) -> Finding:
    """Return a finding without a problem."""
    return Finding("ok", message)


def bad(message: str, remedy: str) -> Finding:
    """Return a problem with which Konductor does not work, or breaks its guarantees."""
    return Finding("fail", message, remedy)


def doubtful(message: str, remedy: str) -> Finding:
    """Return a problem with which Konductor works, but less safe or slower."""
    return Finding("warn", message, remedy)


def hidden(message: str, remedy: str) -> Finding:
    """Return a finding for a check that was not possible, usually for lack of a permission."""
    return Finding("unknown", message, remedy)


def worst(findings: Iterable[Finding]) -> Verdict:
    """Return the worst verdict; a warning is worse than an unknown."""
    return max((finding.verdict for finding in findings), key=_BADNESS.index, default="ok")
