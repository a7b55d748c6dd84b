"""The output of a run: states in the words of kubectl, and a terminal that programs cannot disturb."""

import io
from typing import Any, cast

import pytest
from rich.console import Console

from koncli.local.display.live import LiveView
from koncli.local.display.view import LinesView, pod_state
from koncli.local.fields import Fields, Refusals
from koncli.local.pods.pod import FAILED, PENDING, RUNNING, SUCCEEDED, Pod, PodEvents
from koncli.local.pods.podspec import read_pod
from koncli.local.pods.values import Identity
from tests.local.running import container, pod_spec


class Terminal(io.StringIO):
    """A stream that is a terminal until it is closed."""

    gone = False

    def isatty(self) -> bool:
        return not self.gone


def pod(name: str = "work-12345", **runs: str) -> Pod:
    """A pod with two init containers and an app, whose containers are in the given phases."""
    body = {"spec": pod_spec("true", init=[container("true", "one"), container("true", "two")])}
    spec = read_pod(Fields(body, "here", Refusals()), ("Never",))
    made = Pod(
        Identity(name, "default", "uid", "node"), spec, cast("Any", None), cast("PodEvents", LinesView(Terminal()))
    )
    for each, phase in runs.items():
        made.containers[each].phase = phase
    return made


def drawing(view: LiveView, columns: int) -> list[str]:
    """Return the lines of a view's table on a terminal of this width."""
    console = Console(file=io.StringIO(), width=columns, height=25)
    view._console = console
    with console.capture() as captured:
        console.print(view.render())
    return [line.rstrip() for line in captured.get().splitlines()]


@pytest.mark.parametrize(
    "phase,runs,wanted",
    [
        (PENDING, {}, "Init:0/2"),
        (PENDING, {"one": "running"}, "Init:0/2"),
        (PENDING, {"one": "ended", "two": "running"}, "Init:1/2"),
        (PENDING, {"one": "backoff"}, "CrashLoopBackOff"),
        (RUNNING, {"one": "ended", "two": "ended", "main": "running"}, "Running"),
        (RUNNING, {"main": "backoff"}, "CrashLoopBackOff"),
        (SUCCEEDED, {"main": "ended"}, "Completed"),
        (FAILED, {"main": "ended"}, "Error"),
    ],
)
def test_a_pods_state_has_the_words_of_kubectl(phase: str, runs: dict[str, str], wanted: str) -> None:
    made = pod(**runs)
    made.phase = phase
    assert pod_state(made) == wanted


def test_the_table_shows_every_pod_and_hides_ended_ones_first() -> None:
    stream = Terminal()
    view = LiveView(stream, color=False)
    pods = [pod(f"pod-{number}") for number in range(100)]
    for each in pods[:50]:
        each.ended = 1.0
    view.start(lambda: pods, {})
    view.tick()
    view.stop()
    shown = stream.getvalue()
    assert "pod-50 " in shown
    assert "pod-10 " not in shown
    assert "more of 100 pods, 50 ended" in shown


def test_on_a_narrow_terminal_the_table_loses_a_column_and_cuts_long_texts() -> None:
    made = pod("extract-customers-12345", one="running")
    made.containers["one"].tail.append("waiting for the source system to come up, which takes a while each morning")
    view = LiveView(Terminal(), color=False)
    view.start(lambda: [made], {})
    for columns, header in ((80, "LAST LINE"), (40, "STATE")):
        drawn = drawing(view, columns)
        assert header in drawn[1]
        assert ("CONTAINER" in drawn[1]) == (columns == 80)
        assert drawn[2].endswith("…")
        assert max(map(len, drawn)) <= columns


@pytest.mark.parametrize(
    "color,printed,wanted",
    [
        (True, "\x1b[31mred\x1b[0m", "\x1b[31mred\x1b[0m\x1b[0m"),
        (False, "\x1b[31mred\x1b[0m", "red"),
        (True, "a\x1b[2Jb\x1b[10;10Hc\x1b]0;title\x07d\x1b[?25le\x1bcf", "abcdef\x1b[0m"),
        (False, "100% [bold]not markup[/bold]", "100% [bold]not markup[/bold]"),
    ],
)
def test_escape_sequences_of_programs_are_removed_except_colours(color: bool, printed: str, wanted: str) -> None:  # noqa: FBT001
    stream = Terminal()
    LiveView(stream, color=color).lines("pod", "main", [printed])
    assert stream.getvalue().endswith(f" {wanted}\n")


def test_a_closed_terminal_is_noticed() -> None:
    stream = Terminal()
    view = LiveView(stream, color=False)
    noticed: list[str] = []
    view.on_broken = lambda: noticed.append("broken")
    view.start(list, {})
    stream.gone = True
    view.tick()
    view.tick()
    assert noticed == ["broken"]
    assert view.broken is not None


def test_lines_are_prefixed_with_pod_and_container() -> None:
    stream = io.StringIO()
    view = LinesView(stream)
    view.lines("work-12345", "main", ["one", "two"])
    view.say("done")
    assert stream.getvalue() == "[work-12345 main] one\n[work-12345 main] two\n-- done\n"
