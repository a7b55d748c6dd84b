"""When the guardian of `koncli exec` ends a command that ignores TERM, on a controlled clock."""

import os
import signal
from unittest.mock import Mock

import pytest

from koncli.execution import guardian, processes


@pytest.mark.parametrize(
    "messages, is_koncli_alive, is_stopped, expected",
    [
        pytest.param([], True, False, [("TERM", 24), ("KILL", 29)], id="no renewal"),
        pytest.param([{"until": 50}], True, False, [("TERM", 44), ("KILL", 49)], id="one renewal"),
        pytest.param([{"lost": True}], True, False, [("TERM", 0), ("KILL", 5)], id="lost"),
        pytest.param([{"until": 3, "lost": True}], True, False, [("TERM", 0), ("KILL", 2)], id="lost near the end"),
        pytest.param([], False, False, [("TERM", 0), ("KILL", 5)], id="koncli was killed"),
        pytest.param([], True, True, [("KILL", 29)], id="the command is stopped"),
    ],
)
def test_the_kill_comes_a_margin_before_the_end_of_the_lease(
    messages, is_koncli_alive, is_stopped, expected, monkeypatch
):
    now, sent = 0.0, []
    command = Mock(pid=1, status=None, stopped=is_stopped, below=lambda: [1], kill=lambda: sent.append(("KILL", now)))
    monkeypatch.setattr(guardian, "boottime", lambda: now)
    monkeypatch.setattr(processes, "send", lambda _, number: sent.append((signal.Signals(number).name[3:], now)))
    monkeypatch.setattr(processes, "release_pipes", lambda: None)
    watching = guardian.Guardian(Mock(open=is_koncli_alive), command)
    for descriptor in (watching._wake, watching._waker):
        os.close(descriptor)
    for message in ({"start": {}, "until": 30, "grace": 5, "margin": 1, "terminal": False}, *messages):
        watching._obey(message)
    watching._act()
    while not watching._is_over():
        now += watching._time_to_sleep()
        watching._act()
    assert sent == expected
