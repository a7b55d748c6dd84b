"""When the programs print the traceback of an error."""

import fakeredis
import pytest

from koncli.output.failures import for_each, report, wants_traceback
from koncli.output.formats import Output
from konductor_core import Konductor, Unreadable
from konductor_core.models import MutexStatus
from konductor_core.values.termination_messages import last_error
from konductor_sidecar import cli as sidecar


@pytest.mark.parametrize(
    "arguments, wanted",
    [
        (["-v", "semaphore", "list"], True),
        (["semaphore", "list", "-vv"], True),
        (["semaphore", "list", "--verbose"], True),
        (["semaphore", "list"], False),
        (["exec", "semaphore/x", "--", "ssh", "-v", "host"], False),
        (["exec", "-v", "semaphore/x", "--", "ssh", "host"], True),
    ],
)
def test_a_traceback_is_asked_for_by_an_option_of_koncli_not_of_its_command(
    arguments: list[str], *, wanted: bool
) -> None:
    assert wants_traceback(arguments) is wanted


def played_bug(*_, **__):
    raise TypeError("played")


@pytest.mark.parametrize("options", [[], ["-v"]])
def test_a_bug_in_reading_a_sound_lock_advises_no_deletion(monkeypatch, capsys, options):
    monkeypatch.setattr("sys.argv", ["koncli", *options])
    with Konductor(fakeredis.FakeRedis(server=fakeredis.FakeServer())) as k:
        k.mutex("m").define()
        monkeypatch.setattr(MutexStatus, "__init__", played_bug)
        assert for_each(Output("text", color=False), [k.mutex("m").status]) == 1
        with pytest.raises(Unreadable, match=r"did not write, or .* bug") as caught:
            k.mutex("m").status()
    assert report(caught.value, options) == 1
    printed = capsys.readouterr().err
    assert "delete" not in printed
    assert printed.count("in played_bug") == 2 * len(options)


def test_the_sidecar_prints_the_traceback_of_an_unknown_error_before_its_last_line(capsys):
    with pytest.raises(TypeError) as caught:
        played_bug()
    assert sidecar.report(caught.value) == 1
    printed = capsys.readouterr().err
    assert "in played_bug" in printed
    assert last_error(printed) == "unexpected TypeError: played"
