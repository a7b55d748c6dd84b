"""Tests of the controller. Each coroutine function has an event loop of its own, so that no task outlives its test."""

from __future__ import annotations

import asyncio
import inspect
import os

import pytest

from tests.support.clocks import SkippingLoop


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a test that is a coroutine function. The marker `skipping_loop` gives it a `SkippingLoop`."""
    if not inspect.iscoroutinefunction(pyfuncitem.obj):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in pyfuncitem._fixtureinfo.argnames}
    new_loop = SkippingLoop if pyfuncitem.get_closest_marker("skipping_loop") else None
    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(pyfuncitem.obj(**arguments))
    return True


@pytest.fixture(autouse=True)
def _no_pod(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("POD_NAME", "POD_UID", "NODE_NAME", "KONDUCTOR_HOLDER", "KONDUCTOR_ARRIVAL_ID"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture(autouse=True)
def _no_authorities(monkeypatch: pytest.MonkeyPatch) -> None:
    """Spare each controller reading the system's authorities, a tenth of the time of a short test: the API is HTTP."""
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)
