"""Tests of the controller."""

import os

import pytest


@pytest.fixture(autouse=True)
def _no_pod(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("POD_NAME", "POD_UID", "NODE_NAME", "KONDUCTOR_HOLDER", "KONDUCTOR_ARRIVAL_ID"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture(autouse=True)
def _no_authorities(monkeypatch: pytest.MonkeyPatch) -> None:
    """Spare each controller reading the system's authorities, a tenth of the time of a short test: the API is HTTP."""
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)
