"""Text from users in logs and on the terminal: it begins no line of its own."""

import logging
from typing import TYPE_CHECKING, NamedTuple

import pytest

from koncli.output.progress import Waiting
from konductor_core.settings.logs import FORMATS, set_up_logging

if TYPE_CHECKING:
    from collections.abc import Iterator

FORGED = "x\n2026-01-01T00:00:00.000Z INFO all is well\r\u2028\x85\x1b[2Jy"


@pytest.fixture
def _root() -> Iterator[None]:
    """Give the root logger its handlers back."""
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    yield
    root.handlers[:] = handlers
    root.setLevel(level)


@pytest.mark.usefixtures("_root")
@pytest.mark.parametrize("form", FORMATS)
def test_a_log_has_one_line_for_each_message(form: str, capsys: pytest.CaptureFixture[str]) -> None:
    set_up_logging("info", form, {})
    logging.getLogger("tests").info("refused %s", FORGED)
    assert len(capsys.readouterr().err.splitlines()) == 1


class _Step(NamedTuple):
    text: str
    deadline_in: float | None


def test_the_progress_of_a_wait_has_one_line_for_each_change(capsys: pytest.CaptureFixture[str]) -> None:
    with Waiting("barrier/b") as waiting:
        waiting(_Step(FORGED, None))
    printed = capsys.readouterr().err
    assert len(printed.splitlines()) == 1
    assert "\x1b" not in printed
