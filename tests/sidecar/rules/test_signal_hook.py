"""The keeper's hook ends when the keeper handles SIGTERM, and waits for no other process."""

from unittest.mock import Mock

import pytest

from konductor_sidecar import signal_hook
from konductor_sidecar.main import main

KEEPER = "python3 -IuS konductor-sidecar keep --before-acquire"


@pytest.mark.parametrize(
    "command, status, misses",
    [
        (KEEPER, "Name:\tkonductor-sidec\nSigCgt:\t0000000000000002\n", True),
        (KEEPER, "Name:\tkonductor-sidec\nSigCgt:\t0000000000004002\n", False),
        (KEEPER, "Name:\tkonductor-sidec\n", False),
        ("runc init", "Name:\trunc:[2:INIT]\nSigCgt:\tfffffffd7fc1feff\n", True),
        ("", "Name:\tkonductor-sidec\nSigCgt:\t0000000000000000\n", True),
        ("sleep infinity", "Name:\tsleep\nSigCgt:\t0000000000000000\n", False),
    ],
    ids=["starting", "has its handler", "no masks", "not executed yet", "being executed", "another program"],
)
def test_only_a_keeper_without_its_handler_would_miss_the_signal(tmp_path, command, status, misses):
    assert not signal_hook.would_miss_term(str(tmp_path))
    (tmp_path / "cmdline").write_text(command.replace(" ", "\0"))
    (tmp_path / "status").write_text(status)
    assert signal_hook.would_miss_term(str(tmp_path)) == misses


@pytest.mark.parametrize("patience, looks", [(3600, 3), (0, 1)])
@pytest.mark.parametrize("arguments", [["await-handler"], ["--version", "await-handler"]])
def test_the_hook_waits_for_the_handler_and_never_fails(monkeypatch, patience, looks, arguments):
    monkeypatch.setattr(signal_hook, "would_miss_term", look := Mock(side_effect=[True, True, False]))
    monkeypatch.setattr(signal_hook, "PATIENCE", patience)
    monkeypatch.setattr("sys.argv", ["konductor-sidecar", *arguments])
    assert (main(), look.call_count) == (0, looks)
