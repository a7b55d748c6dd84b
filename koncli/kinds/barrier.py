"""`koncli barrier`: create, arrive, wait, fail, reopen, and the verbs of all kinds.

A barrier opens when enough participants have *arrived*, that is, have reported to it. Arrivals with the same *arrival
ID* count once. A cyclic barrier starts a new *cycle* each time it opens.
"""

from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.parameters import (
    COUNT,
    HOLDER,
    holder_option,
    keying_options,
    label_option,
    must_exist_option,
    name_argument,
    timeout_option,
    wait_timeout_option,
)
from koncli.output.formats import remind_of_runs
from koncli.output.progress import Waiting
from koncli.verbs.defining import define
from koncli.verbs.failing import add_failing_verbs, on_failure_option
from koncli.verbs.kind_group import kind_group
from konductor_core.errors import InvalidInput
from konductor_core.values.identity import Kind
from konductor_core.values.process import arrival_name

if TYPE_CHECKING:
    from koncli.app import App

barrier = kind_group(Kind.BARRIER, "Barriers open for all waiters when enough participants have arrived.")

arrival_option = click.option(
    "--arrival-id",
    type=HOLDER,
    metavar="TEXT",
    help="ID of the arrival; each counts once. By default KONDUCTOR_ARRIVAL_ID, else the holder.",
)


@barrier.command("create", example="koncli barrier create extract-complete --expected 5 --timeout 2h")
@name_argument(Kind.BARRIER, new=True)
@click.option("--expected", type=COUNT, required=True, help="Number of arrivals that open it.")
@click.option("--quorum", type=COUNT, help="Open early, after this many arrivals.")
@timeout_option("Fail if it is not open this long after its creation or reset.")
@click.option("--cyclic", is_flag=True, help="Start a new cycle each time it opens.")
@on_failure_option
@keying_options
@label_option
@click.pass_obj
def create(
    app: App,
    /,
    *,
    name: str,
    expected: int,
    quorum: int | None,
    timeout: str | None,
    labels: tuple[tuple[str, str], ...],
    **options: Any,  # noqa: ANN401 - the other arguments of the library
) -> None:
    """Create a barrier, or update it to exactly these values."""
    define(app, Kind.BARRIER, name, expected=expected, quorum=quorum, timeout=timeout, labels=dict(labels), **options)


@barrier.command("arrive", example="koncli barrier arrive extract-complete")
@name_argument(Kind.BARRIER)
@click.argument("holder_argument", type=HOLDER, required=False, metavar="[HOLDER]")
@arrival_option
@holder_option
@click.option("--wait", is_flag=True, help="Then wait until the barrier opens.")
@timeout_option("Wait at most this long for the barrier to exist (60s), or with --wait to open.")
@must_exist_option
@click.option(
    "--wait-for-update",
    is_flag=True,
    help="Has no effect: an arrival always counts at once.",
)
@click.pass_obj
def arrive(
    app: App,
    *,
    name: str,
    holder_argument: str | None,
    arrival_id: str | None,
    holder: str | None,
    timeout: str | None,
    wait: bool,
    must_exist: bool,
    wait_for_update: bool,  # noqa: ARG001 - nothing is left to wait for
) -> None:
    """Arrive at a barrier. An arrival with an ID that has arrived before succeeds, and does not count again."""
    resolved_id = _arrival_id(app, holder_argument, arrival_id, holder)
    ref = app.target(Kind.BARRIER, name)
    handle = app.client().barrier(**app.named(ref))
    if must_exist:
        handle.status()  # raises NotFound
    if wait:
        with Waiting(ref.id) as progress:
            opened = handle.arrive_and_wait(holder=resolved_id, timeout=app.limit(timeout), on_progress=progress)
        fields = {"arrivalId": resolved_id, "phase": "Open", "arrived": opened.arrived, "needed": opened.needed}
        app.report(ref, f"{ref.id} is {opened.summary}", _with_cycle(fields, opened.cycle))
        return
    with Waiting(ref.id) as progress:
        arrival = handle.arrive(holder=resolved_id, exist_timeout=timeout or "60s", on_progress=progress)
    phase = str(arrival.phase).lower()
    job_or_pod = arrival_name(app.env, resolved_id)  # empty unless the ID is this pod's own
    participant = job_or_pod or resolved_id
    text = f"{participant} arrived at {ref.id}: {arrival.arrived}/{arrival.expected}, {phase}{arrival.remark}"
    fields = {
        "arrivalId": resolved_id,
        **({"arrivalName": job_or_pod} if job_or_pod else {}),
        "counted": arrival.counted,
        "phase": str(arrival.phase),
        "arrived": arrival.arrived,
        "expected": arrival.expected,
    }
    app.report(ref, text, _with_cycle(fields, arrival.cycle))


@barrier.command("wait", example="koncli barrier wait extract-complete --timeout=2h")
@name_argument(Kind.BARRIER)
@wait_timeout_option
@click.option("--cycle", type=COUNT, help="Wait for this cycle of a cyclic barrier.")
@arrival_option
@holder_option
@must_exist_option
@click.pass_obj
def wait(
    app: App,
    *,
    name: str,
    timeout: str | None,
    cycle: int | None,
    arrival_id: str | None,
    holder: str | None,
    must_exist: bool,
) -> None:
    """Wait until a barrier opens; exit 6 if it fails. Waits for the barrier to exist, too."""
    ref = app.target(Kind.BARRIER, name)
    with Waiting(ref.id) as progress:
        opened = (
            app.client()
            .barrier(**app.named(ref))
            .wait(
                timeout=app.limit(timeout),
                cycle=cycle,
                holder=_arrival_id(app, None, arrival_id, holder),
                must_exist=must_exist,
                on_progress=progress,
            )
        )
    fields = {"phase": "Open", "arrived": opened.arrived, "needed": opened.needed}
    app.report(ref, f"{ref.id} is {opened.summary}", _with_cycle(fields, opened.cycle))
    remind_of_runs(ref, opened.open_ms)  # prints a hint if the barrier may still be open from an earlier night


def _arrival_id(app: App, argument: str | None, arrival_id: str | None, holder: str | None) -> str:
    """Return the ID of an arrival: as given, else KONDUCTOR_ARRIVAL_ID, else this pod or host."""
    given = {value for value in (argument, arrival_id, holder) if value is not None}
    if len(given) > 1:
        raise InvalidInput("the arrival ID was given more than once", hint="give one of HOLDER, --arrival-id, --holder")
    return given.pop() if given else app.arrival_id


def _with_cycle(fields: dict[str, object], cycle: int | None) -> dict[str, object]:
    """Return the fields of a JSON result, with `cycle` added unless it is None."""
    return fields if cycle is None else {**fields, "cycle": cycle}


add_failing_verbs(barrier, Kind.BARRIER, "extract-complete")
