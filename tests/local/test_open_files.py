"""The limit of open files that a local run asks for."""

from resource import RLIM_INFINITY

import pytest

from koncli.local.open_files import raise_file_limit


@pytest.mark.parametrize(
    "soft, hard, asked",
    [
        (256, RLIM_INFINITY, [(10_240, RLIM_INFINITY)]),
        (1024, 4096, [(4096, 4096)]),
        (65_536, 65_536, []),
        (RLIM_INFINITY, RLIM_INFINITY, []),
    ],
)
def test_the_limit_rises_as_far_as_macos_allows_and_never_falls(monkeypatch, soft, hard, asked):
    calls = []
    monkeypatch.setattr("resource.getrlimit", lambda _: (soft, hard))
    monkeypatch.setattr("resource.setrlimit", lambda _, limits: calls.append(limits))
    raise_file_limit()
    assert calls == asked
