"""Logs of the programs that run in the cluster: one line a record, also where a message has text from users."""

import json
import logging
import sys
import time
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["FORMATS", "LEVELS", "set_up_logging"]

LEVELS: Final = ("debug", "info", "warning", "error")
FORMATS: Final = ("text", "json")


class Lines(logging.Formatter):
    """Formats a record as `2026-01-02T03:04:05.678Z INFO controller.sweep message`, always on one line."""

    def formatTime(self, record: logging.LogRecord, datefmt: str | None = None) -> str:  # noqa: ARG002, N802 - logging's
        """Return the time of a record in RFC 3339."""
        return f"{time.strftime('%Y-%m-%dT%H:%M:%S', time.gmtime(record.created))}.{int(record.msecs):03}Z"

    def format(self, record: logging.LogRecord) -> str:
        """Return the record as one line."""
        line = f"{self.formatTime(record)} {record.levelname} {_name(record)} {record.getMessage()}"
        if record.exc_info and record.exc_info[0] is not None:
            line += f" | {self.formatException(record.exc_info)}"
        return " ⏎ ".join(part for part in line.splitlines() if part.strip())


class Json(Lines):
    """Formats a record as a JSON document on one line."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the record as one line of JSON."""
        document = {
            "time": self.formatTime(record),
            "level": record.levelname.lower(),
            "logger": _name(record),
            "message": record.getMessage(),
        }
        if record.exc_info and record.exc_info[0] is not None:
            document["traceback"] = self.formatException(record.exc_info)
        return json.dumps(document)  # ASCII: valid in the encoding of any stderr


def _name(record: logging.LogRecord) -> str:
    return record.name.removeprefix("konductor_core.").removeprefix("konductor_")


def set_up_logging(level: str, form: str, libraries: Mapping[str, int]) -> None:
    """Write the log of this process to stderr. `libraries` has the minimum levels of noisy loggers."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(Json() if form == "json" else Lines())
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level.upper())
    for name, minimum in libraries.items():
        logging.getLogger(name).setLevel(max(minimum, root.level) if level != "debug" else logging.INFO)
