"""`fail`, `reopen` and `--on-failure`, which barriers and wait groups share."""

from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.parameters import Checked, combined, name_argument, timeout_option
from konductor_core.errors import InvalidInput, quoted
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.app import App
    from koncli.arguments.usage import Group


def _check_policy(value: str, what: str) -> str:
    if value.capitalize() not in {"Wait", "Fail"}:
        raise InvalidInput(f"{what} {quoted(value)} is unknown: use Wait or Fail")
    return value.capitalize()


on_failure_option = click.option(
    "--on-failure",
    type=Checked("policy", _check_policy),
    default="Wait",
    metavar="Wait|Fail",
    help="When failed Jobs keep it from opening: Wait for a repair (the default), or Fail and end all waits.",
)


def add_failing_verbs(group: Group, kind: Kind, example: str) -> None:
    """Add `fail` and `reopen` to a kind's group. `example` is the object name that their help shows."""
    timeout_help = "Fail again if it is not open this long from now; by default its own timeout."
    reopen_options: list[Callable[[Any], Any]] = [timeout_option(timeout_help)] if kind is Kind.BARRIER else []

    @group.command("fail", example=f"koncli {kind.key} fail {example} --reason 'the export is empty'")
    @name_argument(kind)
    @click.option("--reason", required=True, metavar="TEXT", help="What has failed, in at most 1,000 characters.")
    @click.pass_obj
    def fail(app: App, name: str, reason: str) -> None:
        """End all waits with a reason and exit code 6, until it is reopened or reset; exit 4 if it has opened."""
        ref = app.target(kind, name)
        result = getattr(app.client(), kind.key)(**app.named(ref)).fail(reason)
        text = "failed" if result.changed else "had failed before"
        app.report(ref, f"{ref.id} {text}: {result.reason}", result.to_dict())

    @group.command("reopen", example=f"koncli {kind.key} reopen {example}")
    @name_argument(kind)
    @combined(*reopen_options)
    @click.pass_obj
    def reopen(app: App, /, name: str, **options: str | None) -> None:
        """Let it wait again after a failure. Unlike a reset, this keeps all finished work."""
        ref = app.target(kind, name)
        result = getattr(app.client(), kind.key)(**app.named(ref)).reopen(**options)
        text = "reopened" if result.changed else "has not failed"
        app.report(ref, f"{ref.id} {text}: {result.phase.lower()}", result.to_dict())
