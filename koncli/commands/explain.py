"""`koncli explain`: the reasons why a request waits, from object to holder to object, and the remedies."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from koncli.arguments.parameters import Checked
from koncli.arguments.usage import Command
from koncli.output.formats import unbroken
from konductor_core.values.names import check_holder

if TYPE_CHECKING:
    from collections.abc import Iterable

    from koncli.app import App
    from konductor_core.explain.explanation import Explanation
    from konductor_core.explain.overview import Overview, Stuck


class Subject(Checked):
    """An object as KIND/NAME, a pod or a holder; completes from all of them."""

    def __init__(self) -> None:
        super().__init__("subject", lambda value, _what: check_holder(value, "KIND/NAME, POD or HOLDER"))

    def complete(self, app: App, _incomplete: str) -> Iterable[str]:
        """Return the objects, pods and holders of the namespace."""
        from konductor_core.explain.explanation import explainable
        from konductor_core.flows.scenes import read_scene

        client = app.client()
        return explainable(client.driver.run(read_scene(client.namespace)))


@click.command("explain", cls=Command, example="koncli explain semaphore/load-concurrency")
@click.argument("subject", type=Subject(), required=False, metavar="[KIND/NAME|JOB|POD|HOLDER]")
@click.pass_obj
def explain(app: App, subject: str | None) -> None:
    """Explain what is stuck: everything in the namespace, or one object, Job, pod or holder.

    Without an argument, deadlocks come first, then waits that only end if a user changes something, then the longest.
    With one, the reasons follow: for which holders it waits, and what those wait for.

    A cycle of waits is reported as a deadlock, with the ways out of it. It is called likely if it goes through a
    barrier or through several processes of a pod. A deadlock does not change the exit code: with -o json, see
    `deadlock` and `certain`.
    """
    if subject is None:
        stuck = app.client().stuck()
        nothing = f"nothing waits in namespace {stuck.namespace}"
        app.out.show(stuck.to_dict, lambda: _overview(app, stuck), [_name(each) for each in stuck.stuck], empty=nothing)
        return
    found = app.client().explain(subject)
    app.out.show(found.to_dict, lambda: _text(app, found), [found.subject])


def _name(stuck: Stuck) -> str:
    """Return the name under which an object is explained: that of a shared namespace begins with it."""
    return f"{stuck.namespace}/{stuck.object}" if stuck.namespace else stuck.object


def _overview(app: App, found: Overview) -> str:
    """Return a line for each deadlock and each object that is waited for."""
    lines = [
        app.out.paint(unbroken(each.text), "red" if each.certain or each.failed else "yellow")
        if each.deadlock or each.failed
        else unbroken(each.text)
        for each in found.stuck
    ]
    if lines:
        lines += ["", f"koncli explain {_name(found.stuck[0])} -n {found.namespace} shows the holders and the ways out"]
    if found.unread:
        lines.append(f"{found.unread} more objects of the namespace were not read")
    return "\n".join(lines)


def _text(app: App, found: Explanation) -> str:
    """Return the reasons, each below what it explains; then the deadlock and the remedies."""
    lines = ["  " * link.depth + unbroken(link.text) for link in found.chain]
    if found.deadlock is not None:
        lines += ["", app.out.paint(found.deadlock_text, "red" if found.deadlock.certain else "yellow")]
    if found.remedies:
        lines += ["", "ways out:" if found.deadlock else "what can be done:"]
    for remedy in found.remedies:
        lines.append(unbroken(f"  {remedy.text}" + (f": {remedy.command}" if remedy.command else "")))
    if found.unread:
        lines += ["", f"{found.unread} more objects of the namespace were not read"]
    return "\n".join(lines)
