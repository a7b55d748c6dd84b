"""`status`, `list`, `top` and the page call superseded work so, and a real failure beside it failed."""

from dataclasses import replace

import pytest

from koncli.output.events import ObjectEvent
from koncli.output.formats import Output
from koncli.output.views import view_of
from koncli.screen.board import Frame, Seen
from koncli.screen.sections import sections
from koncli.ui.views import grid, objects, overview, pipeline
from tests.core.explain.live.superseded import LOSER, TIMED_OUT, dropped, failure
from tests.core.explain.past.events import on
from tests.support.failed_jobs import failed, report
from tests.ui.pages import state

REF, EVENTS = on("barrier/deployed/v1", (1, "participant-failed", "deploy"), (2, "failed"))


def top(status):
    picture = Frame("etl", "", (Seen(status, 0),), tuple(ObjectEvent(REF, event) for event in reversed(EVENTS)))
    return [section.rows for section in sections(picture, 0)]


def pipeline_page(status):
    return pipeline.view(replace(state(status), histories={REF: EVENTS}), {}, phases={"deploy": "Failed"})


VIEWS = {
    "status": lambda status: view_of(status.kind).page(status.ref, status, Output()),
    "list": lambda status: view_of(status.kind).table([status], Output()),
    "top": top,
    "overview": lambda status: overview.view(state(status), {})["rows"],
    "object": lambda status: objects.view(state(status), REF, None)["parts_shown"],
    "runs": lambda status: [*grid.grid([status]).runs["v1"]["barrier/deployed"]],
    "graph": lambda status: pipeline_page(status)["drawing"].boxes,
    "timeline": lambda status: pipeline_page(status)["rows"][0].facts,
}


@pytest.mark.parametrize("view", VIEWS)
@pytest.mark.parametrize("is_superseded", [True, False])
def test_each_view_tells_superseded_from_failed(view, is_superseded):
    ended = LOSER if is_superseded else failure("deploy")
    status = dropped("deployed", ended, key="v1", failed_ms=1, is_superseded=is_superseded, **TIMED_OUT)
    shown = str(VIEWS[view](status)).lower()
    assert ("superseded" in shown, "failed" in shown) == (is_superseded, not is_superseded)


def release_twenty(k):
    """Leave what twenty releases do of which the last has won."""
    k.barrier("deployed").define(1, keyed=True, on_failure="Fail")
    k.barrier("tested").define(1, keyed=True, timeout="1h")
    for run in (f"v{number}" for number in range(1, 20)):
        deploy, test = (dict.fromkeys(("id", "name", "job", "pod"), f"{step}-{run}") for step in ("deploy", "test"))
        deployed = f"barrier/deployed/{run}"
        report(k, deployed, failed(**deploy, is_superseded=True))
        report(k, f"barrier/tested/{run}", failed(**test, follows_superseded=True, waited_for=deployed))
    k.barrier("deployed", key="v20").arrive("deploy-v20")


def test_twenty_releases_leave_one_line(cli):
    release_twenty(cli.k)
    nothing, superseded = cli.ok("explain").out.splitlines()
    assert nothing == "nothing waits in namespace etl"
    assert superseded.startswith("superseded work needs no action: barrier/deployed/v1, ")
    assert superseded.endswith(" and 33 more")
    assert "failed" not in cli.ok("barrier", "status", "deployed").out
