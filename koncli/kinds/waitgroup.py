"""`koncli waitgroup`: create, add, done, wait, fail, reopen, and the verbs of all kinds.

A wait group counts *members*, the tasks that were added and are not done yet. A member with a name counts once, even if
it is added again. Members without a name are only a number.
"""

from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.parameters import (
    COUNT,
    DURATION,
    HOLDER,
    combined,
    keying_options,
    label_option,
    must_exist_option,
    name_argument,
    timeout_option,
    wait_timeout_option,
)
from koncli.output.formats import message, remind_of_runs
from koncli.output.progress import Waiting
from koncli.verbs.defining import define
from koncli.verbs.failing import add_failing_verbs, on_failure_option
from koncli.verbs.kind_group import kind_group
from konductor_core.errors import InvalidInput
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from koncli.app import App
    from konductor_core.flows.opening.waitgroups import Counted

waitgroup = kind_group(Kind.WAITGROUP, "Wait groups count members, and open for all waiters when all are done.")


_member_options = combined(
    name_argument(Kind.WAITGROUP),
    click.argument("member_argument", type=HOLDER, required=False, metavar="[MEMBER]"),
    click.option("--member", type=HOLDER, metavar="TEXT", help="Name of the member, the same as MEMBER."),
    click.option("--count", "--delta", "count", type=COUNT, help="Number of members without a name (1)."),
    timeout_option("Wait at most this long for the wait group to exist (60s)."),
    must_exist_option,
)


@waitgroup.command("create", example="koncli waitgroup create workers")
@name_argument(Kind.WAITGROUP, new=True)
@click.option(
    "--ttl",
    type=DURATION,
    metavar="DURATION",
    help="Has no effect: a wait group exists until it is deleted.",
)
@on_failure_option
@keying_options
@label_option
@click.pass_obj
def create(app: App, /, *, name: str, ttl: str | None, labels: tuple[tuple[str, str], ...], **options: Any) -> None:  # noqa: ANN401 - the other arguments of the library
    """Create a wait group, or update it to exactly these values."""
    ref = app.ref(Kind.WAITGROUP, name)
    if ttl is not None:
        message(f"{ref.id}: --ttl has no effect, it exists until it is deleted")
    define(app, Kind.WAITGROUP, name, labels=dict(labels), **options)


@waitgroup.command("add", example="koncli waitgroup add workers --count 5\nkoncli waitgroup add workers loader-1")
@_member_options
@click.pass_obj
def add(app: App, /, **options: Any) -> None:  # noqa: ANN401 - those of _member_options
    """Add a member, or several without a name.

    A name counts once, even if it is added again. Use names where the command may run again, as in a container.
    """
    _count_members(app, "add", "added to", **options)


@waitgroup.command("done", example="koncli waitgroup done workers loader-1\nkoncli waitgroup done workers --count 4")
@_member_options
@click.pass_obj
def done(app: App, /, **options: Any) -> None:  # noqa: ANN401 - those of _member_options
    """Mark a member as done, or several without a name; exit 4 if fewer are left.

    A name counts once. A name that was never added counts for a member without a name. A Job with several pods and no
    indexes must give a name.
    """
    _count_members(app, "done", "done in", **options)


def _count_members(
    app: App,
    method: str,
    wording: str,
    *,
    name: str,
    member_argument: str | None,
    member: str | None,
    count: int | None,
    timeout: str | None,
    must_exist: bool,
) -> None:
    """Call the wait group's `method` (`add` or `done`), and print the result with `wording`."""
    if member is not None and member_argument is not None:
        raise InvalidInput("the member was given more than once", hint="give one of MEMBER, --member")
    member_name = member_argument if member is None else member
    if member_name is not None and count is not None:
        raise InvalidInput(f"--count does not go with member {member_name!r}", hint="leave out --count, or the name")
    ref = app.target(Kind.WAITGROUP, name)
    handle = app.client().waitgroup(**app.named(ref))
    if must_exist:
        handle.status()  # raises NotFound
    count = count or 1
    with Waiting(ref.id) as progress:
        counted: Counted = getattr(handle, method)(
            member_name, count=count, exist_timeout=timeout or "60s", on_progress=progress
        )
    noun = "members" if count > 1 else "member"
    subject = member_name or f"{count} {noun}"
    text = f"{subject} {wording} {ref.id}: {counted.counter} left, {counted.phase.lower()}{counted.remark}"
    fields: dict[str, object] = {"member": member_name} if member_name else {"count": count}
    fields |= {"counted": counted.counted, "counter": counted.counter, "phase": counted.phase, "round": counted.round}
    app.report(ref, text, fields)


@waitgroup.command("wait", example="koncli waitgroup wait workers --timeout=1h")
@name_argument(Kind.WAITGROUP)
@wait_timeout_option
@click.option("--allow-idle", is_flag=True, help="Succeed also if no member was ever added.")
@must_exist_option
@click.pass_obj
def wait(app: App, *, name: str, timeout: str | None, allow_idle: bool, must_exist: bool) -> None:
    """Wait until all members are done. Waits for the first member, too, and for the wait group to exist."""
    ref = app.target(Kind.WAITGROUP, name)
    with Waiting(ref.id) as progress:
        finished = (
            app.client()
            .waitgroup(**app.named(ref))
            .wait(timeout=app.limit(timeout), allow_idle=allow_idle, must_exist=must_exist, on_progress=progress)
        )
    phase = "Done" if finished.added else "Idle"
    fields: dict[str, object] = {"phase": phase, "added": finished.added, "round": finished.round}
    app.report(ref, f"{ref.id} is {finished.summary}", fields)
    remind_of_runs(ref, finished.open_ms)  # prints a hint if the wait group may still be done from an earlier night


add_failing_verbs(waitgroup, Kind.WAITGROUP, "workers")
