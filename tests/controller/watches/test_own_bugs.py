"""An unknown exception may be a bug of the controller. It keeps its traceback, and stops no other part."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from konductor_core.controller.observability.faults import ErrorReporter
from konductor_core.controller.watches.cluster_cache import Pod, Table
from konductor_core.controller.watches.reflector import Reflector
from konductor_core.errors import Unreadable
from konductor_core.kube_client import ApiError, Scope


def misread():
    error = Unreadable("cannot read mutex/m")
    error.__cause__ = TypeError("played")
    return error


ERRORS = [(KeyError("played"), 1), (misread(), 1), (Unreadable("too large"), 0), (ApiError("refused", 403), 0)]
"""Each with the number of tracebacks that it leaves, however often it is raised."""


def tracebacks(caplog):
    return [record.exc_info[1] for record in caplog.records if record.exc_info]


def test_a_failing_listener_hides_no_change_from_the_others(caplog):
    table, error, later = Table(), KeyError("played"), Mock()
    table.event_handlers += [Mock(side_effect=error), later]
    table.put("pod", 1)
    later.assert_called_once_with("pod", None, 1)
    assert tracebacks(caplog) == [error]


def test_a_new_listener_that_fails_at_one_object_still_gets_the_others():
    table, listener = Table(), Mock(side_effect=[KeyError("played"), None, None])
    table.items |= {"a": 1, "b": 2}
    with table.followed_by(listener):
        table.put("c", 3)
    assert [call.args[0] for call in listener.call_args_list] == ["a", "b", "c"]


@pytest.mark.skipping_loop
@pytest.mark.parametrize("error, count", ERRORS)
async def test_a_watch_logs_the_traceback_of_an_unknown_error(caplog, error, count):
    reflector = Reflector(Mock(snapshot=AsyncMock(side_effect=error)), Scope("Pod"), Table(), Pod.of)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(reflector.run(), 60)
    assert tracebacks(caplog) == [error] * count


@pytest.mark.parametrize("error, count", ERRORS)
async def test_the_fault_of_a_namespace_logs_the_traceback_of_an_unknown_error(caplog, error, count):
    faults = ErrorReporter(AsyncMock(), Mock())
    for _ in range(2):
        async with faults.contained("etl", "cannot read what waits"):
            raise error
    assert tracebacks(caplog) == [error] * count
