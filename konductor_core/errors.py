"""Every error that Konductor raises, with the exit code koncli leaves with.

KonductorError                 1  error
├── NotFound                   2  not-found
├── WaitTimeout                3  timeout
├── Denied                     4  denied
│   ├── WouldBlock             4  would-block       a try that would have had to wait
│   ├── Impossible             4  impossible        more than the limit; waiting would never end
│   ├── AlreadyDone            4  already-done      a once was done before, and is not run again
│   ├── BelowZero              4  below-zero        more members done than were added
│   ├── NotHolder              4  not-holder        the caller does not hold the lease
│   ├── Owned                  4  owned             the object belongs to a custom resource
│   └── AlreadyWaiting         4  already-waiting   the holder already waits in this queue
├── Unavailable                5  unavailable       Redis cannot be reached, or cannot answer now
│   └── NotShared              5  not-shared        the object's namespace is not shared with the caller's
├── Failed                     6  failed
│   ├── BarrierFailed          6  barrier-failed
│   ├── WaitGroupFailed        6  waitgroup-failed
│   ├── GateFailed             6  gate-failed
│   ├── LeaseLost              6  lease-lost
│   └── Replaced               6  replaced          the object was reset or created again during a wait
├── Superseded                 7  superseded        `onConflict` of a mutex has ended the request for another
├── Unreadable                 1  unreadable        Konductor cannot read what Redis holds
└── InvalidInput              64  invalid-input
    └── KeyNeeded             64  key-needed        the object is keyed, and neither a key nor a run was named

This module also holds the wording that all error messages share: `quoted`, `either`,
`did_you_mean`, `instead`, `one_line`, `refuse_unknown` and `install`.
"""

import sys
from typing import TYPE_CHECKING, ClassVar

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

__all__ = [
    "AlreadyDone",
    "AlreadyWaiting",
    "BarrierFailed",
    "BelowZero",
    "Denied",
    "Failed",
    "GateFailed",
    "Impossible",
    "InvalidInput",
    "KeyNeeded",
    "KonductorError",
    "LeaseLost",
    "NotFound",
    "NotHolder",
    "NotShared",
    "Owned",
    "Replaced",
    "Superseded",
    "Unavailable",
    "Unreadable",
    "WaitGroupFailed",
    "WaitTimeout",
    "WouldBlock",
    "did_you_mean",
    "either",
    "install",
    "instead",
    "one_line",
    "quoted",
    "refuse_unknown",
]

_SHOWN = 60
"""Longest quotation of a caller's value in a message, in characters."""
_LONGEST = 600
"""Longest message on one line, in characters."""


class KonductorError(Exception):
    """The base of all errors. `str(error)` is the message, one line that names the cause.

    `hint` has the remedy, unless the message has it.
    """

    exit_code: ClassVar[int] = 1
    """The code with which koncli exits."""
    code: ClassVar[str] = "error"
    """The name of the error, for programs."""

    def __init__(self, message: str, *, hint: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint

    def to_dict(self) -> dict[str, str]:
        """Return the error as `koncli -o json` prints it on stderr: `code`, `error`, and `hint` if there is one."""
        document = {"code": self.code, "error": self.message}
        if self.hint is not None:
            document["hint"] = self.hint
        return document


class NotFound(KonductorError):  # noqa: N818 - the short names are the public ones
    """The object does not exist."""

    exit_code = 2
    code = "not-found"


class WaitTimeout(KonductorError):  # noqa: N818
    """The wait's own deadline passed."""

    exit_code = 3
    code = "timeout"


class Denied(KonductorError):  # noqa: N818
    """The request was valid, but is refused."""

    exit_code = 4
    code = "denied"


class WouldBlock(Denied):
    """An attempt without waiting found no free permits, or waiters ahead of it."""

    code = "would-block"
    retry_after: float | None = None
    """For a window or a pause with an end, the time in seconds before which no attempt can succeed."""
    retry_hint = ""
    """The part of the hint that says when to try again, if that is known."""

    def to_dict(self) -> dict[str, str]:
        """Return the error as `koncli -o json` prints it on stderr, with its `retryAfter` as a duration."""
        return super().to_dict() | ({} if self.retry_after is None else {"retryAfter": f"{self.retry_after:.3f}s"})


class Impossible(Denied):
    """The request is larger than the limit, so that no wait could end."""

    code = "impossible"


class AlreadyDone(Denied):
    """The once is done already."""

    code = "already-done"


class BelowZero(Denied):
    """More members would be marked done than were added to the wait group."""

    code = "below-zero"


class NotHolder(Denied):
    """The caller does not hold the lease that it wants to release or renew."""

    code = "not-holder"


class Owned(Denied):
    """The object belongs to a custom resource; kubectl changes it."""

    code = "owned"


class AlreadyWaiting(Denied):
    """The same holder has a live waiter in this queue already."""

    code = "already-waiting"


class Unavailable(KonductorError):  # noqa: N818
    """Redis cannot be reached, refuses writes, or too few replicas acknowledged.

    If the error `is_transient`, a wait retries until its deadline. `forgotten` is true if the
    server refused the user. After a restart it may not know its users yet, so a user it accepted before can retry.
    `answered` is false if there was no server, or no answer from it.
    """

    exit_code = 5
    code = "unavailable"

    def __init__(
        self,
        message: str,
        *,
        hint: str | None = None,
        passing: bool = False,
        forgotten: bool = False,
        answered: bool = True,
    ) -> None:
        super().__init__(message, hint=hint)
        self.passing = passing
        self.forgotten = forgotten
        self.answered = answered

    @property
    def is_transient(self) -> bool:
        """True if a retry may help. `passing` is another name for it."""
        return self.passing


class NotShared(Unavailable):
    """The namespace of the object is not shared with that of the caller."""

    code = "not-shared"


class Failed(KonductorError):  # noqa: N818
    """The object or lease that the caller relied on is gone for good."""

    exit_code = 6
    code = "failed"


class BarrierFailed(Failed):
    """The barrier's timeout passed before enough had arrived, or a participant or a user made it fail."""

    code = "barrier-failed"


class WaitGroupFailed(Failed):
    """A member or a user made the wait group fail."""

    code = "waitgroup-failed"


class GateFailed(Failed):
    """A condition of the gate can no longer be met, or its timeout passed."""

    code = "gate-failed"


class LeaseLost(Failed):
    """The lease ended before its holder released it."""

    code = "lease-lost"


class Replaced(Failed):
    """The object was reset or replaced during a wait that was bound to its earlier epoch."""

    code = "replaced"


class Superseded(KonductorError):  # noqa: N818
    """A mutex with `onConflict` has ended the request, or the work under its lease. `winner` is the other holder."""

    exit_code = 7
    code = "superseded"

    def __init__(self, message: str, *, hint: str | None = None, winner: str = "") -> None:
        super().__init__(message, hint=hint)
        self.winner = winner

    def to_dict(self) -> dict[str, str]:
        """Return the error as `koncli -o json` prints it on stderr, with its `winner`."""
        return super().to_dict() | ({"winner": self.winner} if self.winner else {})


class Unreadable(KonductorError):  # noqa: N818
    """Konductor cannot read what Redis holds: another client has written it, or Konductor has a bug."""

    code = "unreadable"


class InvalidInput(KonductorError):  # noqa: N818
    """The caller's input was refused before anything was sent to Redis."""

    exit_code = 64
    code = "invalid-input"


class KeyNeeded(InvalidInput):
    """The object is keyed, and the call named neither a key nor a run."""

    code = "key-needed"


def quoted(value: object) -> str:
    """Return `value` as a message shows it: on one line, in quotes if it is text, cut at 60 characters."""
    if isinstance(value, str):
        text = repr(value[: _SHOWN * 2])
    else:
        try:
            text = repr(value)
        except ValueError:  # an integer of more digits than Python turns into text
            return f"a huge {type(value).__name__}"
    if len(text) <= _SHOWN:
        return text
    return text[: _SHOWN - 1] + "…"


def one_line(text: str) -> str:
    """Return text without line breaks or control characters, cut in the middle if it is too long."""
    flat = " ".join(text.split())
    flat = "".join(c if c.isprintable() else repr(c)[1:-1] for c in flat)
    if len(flat) > _LONGEST:
        half = _LONGEST // 2
        return f"{flat[:half]} … {flat[-half:]}"
    return flat


def either(words: Sequence[str]) -> str:
    """Return `a, b or c`."""
    *others, last = words
    return f"{', '.join(others)} or {last}" if others else last


_DISTRIBUTION = "koncli"


def install(extra: str) -> str:
    """Return the command that installs an extra, from where Konductor itself was installed and with the same tool."""
    import json
    from importlib.metadata import PackageNotFoundError, distribution
    from pathlib import Path
    from urllib.parse import unquote

    try:
        origin = json.loads(distribution(_DISTRIBUTION).read_text("direct_url.json") or "{}")
    except PackageNotFoundError:
        return f"in a clone of Konductor, pip install '.[{extra}]'"
    source = unquote(origin.get("url", _DISTRIBUTION)).removeprefix("file://")
    requirement = f"'{source}[{extra}]'"
    if version_control := origin.get("vcs_info"):
        requested = version_control.get("requested_revision")
        revision = f"@{requested}" if requested else ""
        requirement = f"'{_DISTRIBUTION}[{extra}] @ {version_control['vcs']}+{origin['url']}{revision}'"

    # pipx and uv mark the environments of installed tools with a file. Their throwaway ones show only by their path.
    for file, tool in {"pipx_metadata.json": "pipx", "uv-receipt.toml": "uv tool"}.items():
        if Path(sys.prefix, file).exists() and ".cache" not in Path(sys.prefix).parts:
            return f"{tool} install --force {requirement}"
    folders = Path(sys.prefix).parts
    if "pipx" in folders:
        return f"pipx run --spec {requirement} koncli …"
    if "uv" in folders:
        return f"uvx --from {requirement} koncli …"
    editable = "-e " if origin.get("dir_info", {}).get("editable") else ""
    return f"pip install {editable}{requirement}"


def did_you_mean(word: str, options: Iterable[str], cutoff: float = 0.6) -> str | None:
    """Return the option closest to `word`, if any is close enough; `cutoff` 1 leaves only a difference in case."""
    import difflib

    by_lower = {option.lower(): option for option in options}
    close = difflib.get_close_matches(word.lower()[: _SHOWN * 2], by_lower, n=1, cutoff=cutoff)
    return by_lower[close[0]] if close else None


def instead(word: str, options: Collection[str], otherwise: str = "choose one of") -> str:
    """Return the remedy for an unknown word: `did you mean …?`, or all options."""
    guess = did_you_mean(word, options)
    return f"did you mean {guess}?" if guess else f"{otherwise} {', '.join(options)}"


def refuse_unknown(names: Iterable[object], known: Collection[str], what: str, noun: str = "field") -> None:
    """Raise `InvalidInput` for the first name in `what` that is not `known`."""
    for name in names:
        if name not in known:
            remedy = instead(str(name), known, "known are") if known else "it has none"
            raise InvalidInput(f"{what} has the unknown {noun} {quoted(name)}: {remedy}")
