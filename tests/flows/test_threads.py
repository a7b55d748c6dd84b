"""Blocking calls with a timeout, and the results that come too late."""

import threading
from math import inf

import pytest

from konductor_core.drivers.thread_runtime.runtime import Background
from konductor_core.values.clock import boottime
from tests.support.servers import until


def call_with_timeout(work, seconds, late=None):
    return Background().within(boottime() + seconds, work, late, TimeoutError)


def test_a_call_within_its_timeout_returns_or_raises() -> None:
    def broken() -> None:
        raise ConnectionError("cut")

    assert call_with_timeout(lambda: 7, 5) == 7
    with pytest.raises(ConnectionError, match="cut"):
        call_with_timeout(broken, 5)


def test_without_a_timeout_no_thread_starts() -> None:
    assert call_with_timeout(threading.current_thread, inf) is threading.current_thread()


def test_a_late_result_is_handed_over() -> None:
    done, late = threading.Event(), list[str]()

    def slow() -> str:
        done.wait(10)
        return "a connection"

    with pytest.raises(TimeoutError):
        call_with_timeout(slow, 0.01, late=late.append)
    assert late == []
    done.set()
    until(lambda: late == ["a connection"], "the late result was handed over")
