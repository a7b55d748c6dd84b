"""`koncli once`: create, run, begin, renew, complete, fail, check, wait, and the verbs of all kinds.

A Once stands for work that must succeed only once, such as a migration. The process that does the work is its
*executor*, and holds a lease meanwhile. `asking` and `acting` choose the *holder*, the name under which it does so.
"""

import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.parameters import (
    Checked,
    command_argument,
    expiry_option,
    force_option,
    grace_option,
    holder_option,
    must_exist_option,
    name_argument,
    run_holder_option,
    timeout_option,
    token_option,
    ttl_option,
    wait_timeout_option,
)
from koncli.output.permits import grant_shown
from koncli.output.progress import Waiting
from koncli.owners.ownership import Ownership
from koncli.owners.renewers import notify_release
from koncli.verbs.holders import acting, asking, ending_client
from koncli.verbs.kind_group import kind_group
from koncli.verbs.late_releases import repeated_if_unanswered
from koncli.verbs.permits import add_create, add_renew
from konductor_core.errors import AlreadyDone, Denied, KonductorError
from konductor_core.values.identity import Kind
from konductor_core.values.names import check_text

if TYPE_CHECKING:
    from collections.abc import Iterator

    from koncli.app import App
    from konductor_core.flows.opening.onces import Completed
    from konductor_core.handles._sync.once import Once
    from konductor_core.models import OnceStatus
    from konductor_core.values.identity import ObjectRef

once = kind_group(Kind.ONCE, "Onces are work that one process does once, while the others wait until it is done.")

TEXT = Checked("text", check_text)

add_create(once, Kind.ONCE, example="koncli once create schema-migration --ttl 30m")


@once.command("run", example="koncli once run schema-migration --ttl 1m -- ./migrate.sh customers")
@name_argument(Kind.ONCE)
@ttl_option
@timeout_option(
    "Wait at most this long while another process runs it (exit 3); 0 does not wait (exit 4). Without it, no limit."
)
@run_holder_option
@must_exist_option
@click.option("--result", type=TEXT, metavar="TEXT", help="Result to record; by default how the command ended.")
@grace_option
@command_argument
@click.pass_obj
def run(app: App, /, name: str, **options: Any) -> None:  # noqa: ANN401 - as run_once calls them
    """Run a command, unless it is done already. If another process runs it, wait until it is done.

    Exit 0 if it is done, by this or another process. If the command fails, the exit code is its own, and the next
    waiter runs it. If the running process dies, the next waiter runs it when the lease has ended. The lease is renewed
    while the command runs. The command is ended before its lease is lost (exit 6), as by koncli exec.
    """
    from koncli.execution.run import run_once

    try:
        run_once(app, name, **options)
    except AlreadyDone as error:
        _report_done(app, name, error)


@once.command("begin", example="koncli once begin schema-migration")
@name_argument(Kind.ONCE)
@expiry_option
@timeout_option("Wait at most this long while another process runs it (exit 3); 0 tries once.")
@click.option("--wait", is_flag=True, help="Wait without a limit while another process runs it; without it, try once.")
@holder_option
@must_exist_option
@force_option
@click.pass_obj
def begin(app: App, /, name: str, *, wait: bool, timeout: str | None, holder: str | None, **options: Any) -> None:  # noqa: ANN401 - the arguments of the library
    """Acquire the lease to run it: exit 4 if it is done already, or if another process runs it.

    End the run with complete or fail, as the same holder. `run` does all of that.
    """
    ref = app.target(Kind.ONCE, name)
    limit = app.limit(timeout, wait=wait)
    with Ownership(app, holder, options["ttl"]) as ownership:
        handle = (ownership.client() if ownership.is_exclusive else app.client()).once(**app.named(ref))
        with Waiting(ref.id) as progress, asking(app, [ref], holder, progress) as holder_arguments:
            limit = ownership.prepare([ref], limit, progress, must_exist=options["must_exist"])
            lease = handle.begin(timeout=limit, **holder_arguments, **options)
        owners = ownership.keep([lease], ref.namespace)
    app.report(ref, *grant_shown(ref, lease, "began", owners.get(lease.ref)))


add_renew(once, Kind.ONCE, example="koncli once renew schema-migration --ttl 30m")


@once.command("complete", example="koncli once complete schema-migration --result 'version 7'")
@name_argument(Kind.ONCE)
@click.option("--result", type=TEXT, default="", metavar="TEXT", help="Result to record.")
@holder_option
@token_option
@click.pass_obj
def complete(app: App, name: str, result: str, holder: str | None, token: int | None) -> None:
    """Mark it as done: exit 4 if another process has done it or runs it, 6 if the lease to run it has ended."""
    with _ending(app, name, holder, token, result) as (ref, handle, holder_name):
        completion: Completed = handle.complete(holder_name, token, result=result)
    repeat_remark = "" if completion.counted else " (recorded before)"
    fields: dict[str, object] = {"phase": "Done", "executor": completion.executor, "counted": completion.counted}
    app.report(ref, f"{ref.id} is done by {completion.executor}{repeat_remark}", fields)


@once.command("fail", example="koncli once fail schema-migration --reason 'no connection'")
@name_argument(Kind.ONCE)
@click.option("--reason", type=TEXT, default="", metavar="TEXT", help="Reason to show in the status.")
@holder_option
@token_option
@click.pass_obj
def fail(app: App, name: str, reason: str, holder: str | None, token: int | None) -> None:
    """Mark the run as failed, so that the next waiter runs it."""
    with _ending(app, name, holder, token) as (ref, handle, holder_name):
        handle.fail(holder_name, token, reason=reason)
    app.report(ref, f"{holder_name} failed to do {ref.id}", {"phase": "Pending", "failedBy": holder_name})


@once.command("check", example="koncli once check schema-migration")
@name_argument(Kind.ONCE)
@click.pass_obj
def check(app: App, name: str) -> None:
    """Check whether it is done: exit 0 if it has been executed, 4 if it has not."""
    status = app.client().once(**app.named(app.ref(Kind.ONCE, name))).status()
    executor_field = {"executor": status.executor} if status.executor else {}
    app.report(status.ref, _describe_execution(status), {"phase": status.phase, **executor_field})
    if status.phase != "Done":
        sys.exit(Denied.exit_code)


@once.command("wait", example="koncli once wait schema-migration --timeout=10m")
@name_argument(Kind.ONCE)
@wait_timeout_option
@must_exist_option
@click.pass_obj
def wait(app: App, *, name: str, timeout: str | None, must_exist: bool) -> None:
    """Wait until it is done, without running it. Waits for the once to exist, too."""
    ref = app.target(Kind.ONCE, name)
    with Waiting(ref.id) as progress:
        done = (
            app.client()
            .once(**app.named(ref))
            .wait(timeout=app.limit(timeout), must_exist=must_exist, on_progress=progress)
        )
    app.report(ref, f"{ref.id} is {done.summary}", {"phase": "Done", "executor": done.executor})


@contextmanager
def _ending(
    app: App, name: str, holder: str | None, token: int | None, result: str | None = None
) -> Iterator[tuple[ObjectRef, Once, str]]:
    """Yield the Once, its handle and the holder for a block that completes the run with a `result`, or fails it."""
    with repeated_if_unanswered(app, app.ref(Kind.ONCE, name), holder, token, result=result):
        ref = app.target(Kind.ONCE, name)
        with acting(app, ref, holder) as holder_name:
            yield ref, ending_client(app, ref, holder, token).once(**app.named(ref)), holder_name
    notify_release(app, ref, holder_name)


def _describe_execution(status: OnceStatus) -> str:
    """Return a text such as "once/migrate has not been executed: pod-a runs it"."""
    if status.phase == "Done":
        return f"{status.ref.id} has been executed by {status.executor}{_result_suffix(status)}"
    return f"{status.ref.id} has not been executed" + (f": {status.executor} runs it" if status.executor else "")


def _report_done(app: App, name: str, error: AlreadyDone) -> None:
    """Print who has done the Once, and its result. Raises `error` if the status cannot be read."""
    try:
        status = app.client().once(**app.named(app.ref(Kind.ONCE, name))).status()
    except KonductorError:
        raise error from None
    text = f"{status.ref.id} is done by {status.executor}{_result_suffix(status)}"
    app.report(status.ref, text, {"phase": "Done", "executor": status.executor, "ran": False})


def _result_suffix(status: OnceStatus) -> str:
    return f": {status.result}" if status.result else ""
