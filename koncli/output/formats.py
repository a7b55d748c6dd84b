"""Prints koncli's results on stdout, as aligned text or as JSON or YAML, and its messages on stderr."""

import os
import re
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, TextIO

from konductor_core.errors import KonductorError, one_line
from konductor_core.values import process
from konductor_core.values.clock import container_age
from konductor_core.values.durations import HOUR, about

if TYPE_CHECKING:
    from konductor_core.values.identity import ObjectRef

Document = Mapping[str, object] | Sequence[object]

GREY = "bright_black"

PHASE_COLORS = {
    "Open": "green",
    "Ready": "green",
    "Done": "green",
    "Available": "green",
    "Unlocked": "green",
    "Failed": "red",
    "Superseded": GREY,
    "Waiting": "yellow",
    "Full": "yellow",
    "Paused": "yellow",
    "deleted": "red",
}


def as_called(text: str) -> str:
    """Return the text with `kubectl konductor` in place of `koncli`, if kubectl has called the program as a plugin."""
    if not os.path.basename(sys.argv[0]).startswith("kubectl-"):  # noqa: PTH119 - pathlib is slow to import
        return text
    return re.sub(r"(?<![\w/.-])koncli(?=$|\s)", "kubectl konductor", text, flags=re.MULTILINE)


def width(text: str) -> int:
    """Return the columns of the text on a terminal: wide characters take two, combining ones none."""
    if text.isascii():
        return len(text)
    import unicodedata

    columns = 0
    for character in text:
        if not unicodedata.combining(character):
            is_wide = unicodedata.east_asian_width(character) in {"W", "F"}
            columns += 2 if is_wide else 1
    return columns


def unbroken(text: str) -> str:
    """Return the text with escapes for line breaks and control characters, so that it cannot imitate another line."""
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else _escaped(character) for character in text)


def _escaped(character: str) -> str:
    """Return a control character as Python writes it in a string literal."""
    return repr(character)[1:-1]


def pad(text: str, columns: int) -> str:
    """Return the text, filled with spaces to this number of columns."""
    return text + " " * (columns - width(text))


class Output:
    """Prints results in the form that `--output` has chosen."""

    __slots__ = ("color", "mode")

    def __init__(self, mode: str = "text", *, color: bool = False) -> None:
        self.mode = mode
        """text, wide, json, yaml or name."""
        self.color = color

    @property
    def wide(self) -> bool:
        """True if tables show all columns."""
        return self.mode == "wide"

    def show(
        self, document: Callable[[], Document], text: Callable[[], str], names: Iterable[str], *, empty: str = ""
    ) -> None:
        """Print a command's result. `document` and `text` are functions, so that only the chosen form is built.

        `names` are for `--output=name`. If the text is empty, the message `empty` goes to stderr in its place.
        """
        if self.mode == "json":
            write(to_json(document(), indent=2))
        elif self.mode == "yaml":
            write(to_yaml(document()), end="")
        elif self.mode == "name":
            for name in names:
                write(name)
        else:
            lines = text()
            if lines:
                write(lines)
            elif empty:
                message(empty)

    def stream(self, document: Document, text: str, name: str) -> None:
        """Print one element of a stream: a line of JSON, a YAML document, or a line of text."""
        if self.mode == "json":
            write(to_json(document))
        elif self.mode == "yaml":
            write("---\n" + to_yaml(document), end="")
        else:
            write(name if self.mode == "name" else text)
        if sys.stdout is not None:
            sys.stdout.flush()

    def phase(self, text: str) -> str:
        """Return a phase in its colour, and any other text unchanged."""
        return self.paint(text, PHASE_COLORS.get(text))

    def paint(self, text: str, color: str | None) -> str:
        """Return the text in a colour, if colours are on."""
        if not (self.color and color):
            return text
        import click  # the containers of pods do without it

        return click.style(text, fg=color)

    def table(self, headers: Sequence[str], rows: Iterable[Sequence[str]], *, indent: str = "") -> str:
        """Return rows below their headers, with aligned columns; the column PHASE is coloured."""
        lines = [list(headers)]
        lines += [[unbroken(cell) for cell in row] for row in rows]
        widths = [max(width(line[i]) for line in lines) for i in range(len(headers))]
        phase_column = headers.index("PHASE") if self.color and "PHASE" in headers else None
        printed = []
        for number, line in enumerate(lines):
            cells = [pad(cell, columns) for cell, columns in zip(line, widths, strict=True)]
            cells[-1] = line[-1]  # no spaces at the end of a line
            # Colour after padding, because colour codes would count as width.
            is_header = number == 0
            if phase_column is not None and not is_header:
                phase = line[phase_column]
                cells[phase_column] = cells[phase_column].replace(phase, self.phase(phase), 1)
            printed.append(indent + "   ".join(cells))
        return "\n".join(printed)

    def fields(self, pairs: Iterable[tuple[str, str]]) -> str:
        """Return `Label:  value` lines with aligned values; empty values are left out."""
        kept = [(label, unbroken(value)) for label, value in pairs if value]
        columns = max((width(label) for label, _ in kept), default=0) + 1
        return "\n".join(f"{pad(label + ':', columns)}  {self.phase(value)}" for label, value in kept)


def wants_color(*, no_color: bool, env: Mapping[str, str] = os.environ) -> bool:
    """Return whether to colour: on a terminal that can, unless the user turned colours off."""
    if no_color or env.get("TERM") == "dumb":
        return False
    return sys.stdout is not None and sys.stdout.isatty()


_CONTROLS = re.compile(r"(?P<color>\x1b\[[\d;]*m)|[\x00-\x08\x0b-\x1f\x7f-\x9f]")
"""Matches colour codes, which stay, and other control characters. Users can write names with those to Redis."""


def write(text: str, end: str = "\n") -> None:
    """Print on stdout, and escape control characters on a terminal. Raises `KonductorError` for a full disk.

    Does nothing if stdout was closed before the start.
    """
    if sys.stdout is None:
        return
    try:
        if sys.stdout.isatty():
            text = _CONTROLS.sub(lambda match: match["color"] or _escaped(match[0]), text)
        sys.stdout.write(text + end)
    except BrokenPipeError:
        raise
    except OSError as error:
        raise KonductorError(f"cannot write the output: {error.strerror}") from error


def message(text: str) -> None:
    """Print a message that is not a result on stderr, if stderr is open."""
    if sys.stderr is None:
        return
    try:
        sys.stderr.write(text + "\n")
        sys.stderr.flush()
    except OSError:
        pass


def print_error(error: KonductorError, *, as_json: bool) -> None:
    """Print one error on stderr, if stderr is open."""
    if error.hint:
        error.hint = as_called(error.hint)
    if as_json and sys.stderr is not None:
        message(to_json(error.to_dict(), stream=sys.stderr))
    else:
        hint = f"\nhint: {one_line(error.hint)}" if error.hint else ""
        message(f"error: {one_line(error.message)}{hint}")


def remind_of_runs(ref: ObjectRef, open_ms: int) -> None:
    """Print a hint if a barrier or the like had opened long before this pod or command started.

    `open_ms` is how long the object has been open. An object without keys stays open, so tonight's pod may have passed
    only because of last night's run.
    """
    in_pod = bool(process.owner(os.environ).uid)
    if ref.key:  # the object is keyed, so each run can have its own copy already
        return
    own_age_ms = container_age() * 1000 if in_pod else 0
    if open_ms - own_age_ms > HOUR:
        message(
            f"hint: it opened {about(open_ms)} ago, before this {'pod' if in_pod else 'command'} was started; "
            "if each run needs its own, create it with --keyed and name the run: docs/every-night.md"
        )


def _is_utf8(stream: TextIO | None) -> bool:
    """Return whether a stream is in UTF-8. In any other encoding, JSON and YAML are valid only if they are ASCII."""
    return (getattr(stream, "encoding", None) or "utf-8").lower().replace("-", "") == "utf8"


def to_json(document: Document, *, indent: int | None = None, stream: TextIO | None = None) -> str:
    """Return the document as JSON that is valid in the encoding of `stream`, by default stdout."""
    import json

    return json.dumps(document, indent=indent, ensure_ascii=not _is_utf8(stream or sys.stdout))


def to_yaml(document: Document) -> str:
    """Return the document as YAML, fields in their order."""
    from konductor_core.models.documents import dump_yaml

    return dump_yaml(document, ascii_only=not _is_utf8(sys.stdout))
