"""When the guardian of `koncli exec` ends a command that ignores TERM, on a controlled clock."""

import os
import signal
import time
from unittest.mock import Mock

import pytest

from koncli.execution import guardian, processes
from konductor_core.values import clock


@pytest.mark.parametrize(
    "messages, is_koncli_alive, is_stopped, expected",
    [
        pytest.param([], True, False, [("TERM", 24), ("KILL", 29)], id="no renewal"),
        pytest.param([{"until": 50}], True, False, [("TERM", 44), ("KILL", 49)], id="one renewal"),
        pytest.param([{"lost": True}], True, False, [("TERM", 0), ("KILL", 5)], id="lost"),
        pytest.param([{"until": 3, "lost": True}], True, False, [("TERM", 0), ("KILL", 2)], id="lost near the end"),
        pytest.param([{"replaced": True, "kill": True}], True, False, [("TERM", 0), ("KILL", 5)], id="replaced"),
        pytest.param(
            [{"replaced": True, "kill": False}], True, False, [("TERM", 0), ("KILL", 29)], id="replaced without --grace"
        ),
        pytest.param(
            [{"replaced": True, "kill": False}, {"lost": True}],
            True,
            False,
            [("TERM", 0), ("KILL", 5)],
            id="replaced, then lost",
        ),
        pytest.param([], False, False, [("TERM", 0), ("KILL", 5)], id="koncli was killed"),
        pytest.param([], True, True, [("KILL", 29)], id="the command is stopped"),
    ],
)
def test_the_kill_comes_a_margin_before_the_end_of_the_lease(
    messages, is_koncli_alive, is_stopped, expected, monkeypatch
):
    assert signals_sent(monkeypatch, messages, is_koncli_alive=is_koncli_alive, is_stopped=is_stopped) == expected


def test_a_replaced_process_that_survives_the_kill_is_guarded_until_the_lease_ends(monkeypatch):
    sent = signals_sent(monkeypatch, [{"replaced": True, "kill": True}], has_child=True, survivors=1)
    assert sent[-2:] == [("KILL", 10), ("KILL", 29)]


def test_the_child_of_a_replaced_command_gets_term_and_its_grace_after_the_command(monkeypatch):
    sent = signals_sent(monkeypatch, [{"replaced": True, "kill": True}], has_child=True)
    assert sent == [("TERM", 0), ("KILL", 5), ("TERM to the child", 5), ("KILL", 10)]


def test_a_loss_reaches_the_child_of_a_replaced_command_at_once(monkeypatch):
    sent = signals_sent(monkeypatch, [{"replaced": True, "kill": True}, {"lost": True}], has_child=True)
    assert sent == [("TERM", 0), ("TERM to the child", 0), ("KILL", 5)]


def test_a_command_that_is_terminating_gets_no_second_term_when_it_is_replaced(monkeypatch):
    sent = signals_sent(monkeypatch, [{"signal": signal.SIGTERM}, {"replaced": True, "kill": True}])
    assert sent == [("TERM", 0), ("KILL", 5)]


def test_the_guardian_reads_the_clock_by_which_the_supervisor_gives_the_end_of_a_lease(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(time, "clock_gettime", lambda clock_id: clock_id)
        assert guardian.boottime() == clock.boottime()


def signals_sent(monkeypatch, messages, *, is_koncli_alive=True, is_stopped=False, has_child=False, survivors=0):
    """Return each signal with its moment, until the guardian reports the end."""
    now, sent = 0.0, []

    def kill():
        sent.append(("KILL", now))
        command.has_children = bool(survivors)
        return survivors

    def send(pid, number):
        sent.append((signal.Signals(number).name[3:] + ("" if pid == 1 else " to the child"), now))
        if number == signal.SIGKILL:
            command.status, command.has_children = number, has_child

    command = Mock(pid=1, status=None, stopped=is_stopped, kill=kill, send=lambda number: send(1, number))
    command.below.return_value = [1, 2] if has_child else [1]
    monkeypatch.setattr(guardian, "boottime", lambda: now)
    monkeypatch.setattr(processes, "send", send)
    monkeypatch.setattr(processes, "release_pipes", lambda: None)
    watching = guardian.Guardian(Mock(open=is_koncli_alive), command)
    for descriptor in (watching._wake, watching._waker):
        os.close(descriptor)
    for message in ({"start": {}, "until": 30, "grace": 5, "margin": 1, "terminal": False}, *messages):
        watching._obey(message)
    watching._enforce_deadlines()
    while not watching._try_to_finish():
        now += watching._time_to_sleep()
        watching._enforce_deadlines()
    return sent
