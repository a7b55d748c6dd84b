"""`koncli explain`: the causes of waits, what they block and their remedies; then the waits themselves."""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

import click

from koncli.arguments.parameters import Checked
from koncli.arguments.usage import Command
from koncli.output.formats import GREY, unbroken
from konductor_core.errors import NotFound, Unavailable
from konductor_core.pods.annotations import CONTROLLER
from konductor_core.values.names import check_holder

if TYPE_CHECKING:
    from collections.abc import Iterable

    from koncli.app import App
    from konductor_core.explain.live.causes import Cause
    from konductor_core.explain.live.explanation import Explanation
    from konductor_core.explain.live.overview import Overview, Stuck

CAUSES_SHOWN = 5


class Subject(Checked):
    """An object as KIND/NAME, a pod or a holder; completes from all of them."""

    def __init__(self) -> None:
        super().__init__("subject", lambda value, _what: check_holder(value, "KIND/NAME, POD or HOLDER"))

    def complete(self, app: App, _incomplete: str) -> Iterable[str]:
        """Return the objects, pods and holders of the namespace."""
        from konductor_core.explain.live.explanation import explainable
        from konductor_core.flows.reading.namespace_snapshots import read_namespace_snapshot

        client = app.client()
        return explainable(client.driver.run(read_namespace_snapshot(client.namespace)))


@click.command("explain", cls=Command, example="koncli explain semaphore/load-concurrency")
@click.argument("subject", type=Subject(), required=False, metavar="[KIND/NAME|JOB|POD|HOLDER]")
@click.pass_obj
def explain(app: App, subject: str | None) -> None:
    """Explain what is stuck: everything in the namespace, or one object, workload, pod or holder.

    The first lines have the root cause, the Jobs that it blocks, and at most two remedies. The waits that lead there
    follow. -o wide shows all causes and remedies; those that override a guarantee come last, with their risk.

    A cycle of waits is reported as a deadlock. It is called likely if it goes through a
    barrier or through several processes of a pod. A deadlock does not change the exit code: with -o json, see
    `deadlock` and `certain`.
    """
    events = f"kubectl -n {app.settings.namespace} get events --field-selector source={CONTROLLER}"
    app.without_redis = f"Events say what unscheduled pods wait for: {events}"
    try:
        found = _explain(app, subject)
    except Unavailable:
        if (from_events := _without_secret(app, subject)) is None:
            raise
        found = from_events
    _show(app, found)


def _explain(app: App, subject: str | None) -> Explanation | Overview:
    """Ask Redis. Only the cluster knows the pods and workloads that have never used Konductor."""
    from koncli.cluster.awaited_pods import PodReader
    from koncli.cluster.workloads import is_workload
    from konductor_core.explain.live import explanation, overview
    from konductor_core.flows.reading.namespace_snapshots import read_with_hosts

    client = app.client()
    snapshot = PodReader(app.cluster).add_pods(client.driver.run(read_with_hosts(client.namespace, subject or "")))
    if subject is None:
        return overview.overview(snapshot)
    try:
        return explanation.explain(snapshot, subject)
    except NotFound:
        if snapshot.missing_controller:  # then the waits of a workload are unknown
            raise
        if app.cluster and app.cluster.has_redis and is_workload(app.cluster, client.namespace, subject):
            return explanation.explain_idle(subject, snapshot.namespace, snapshot.notes.now_ms)
        raise


def _without_secret(app: App, subject: str | None) -> Explanation | Overview | None:
    """Explain from Events. A namespace gets its connection with its first pod, which the webhook may prevent."""
    from koncli.cluster.workloads import refused_by_webhook
    from konductor_core.explain.live import explanation, overview
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes

    namespace = app.settings.namespace
    if not (app.cluster and app.cluster.lacks_secret and (refused := refused_by_webhook(app.cluster, namespace))):
        return None
    snapshot = NamespaceSnapshot(namespace, (), WaitNotes(int(time.time() * 1000), obstacles=refused))  # noqa: TID251 - shown only
    with suppress(NotFound):
        return overview.overview(snapshot) if subject is None else explanation.explain(snapshot, subject)
    return None


def _show(app: App, result: Explanation | Overview) -> None:
    from koncli.output.commands import with_options
    from konductor_core.explain.live.overview import Overview

    found = replace(result, causes=with_options(result.causes, app.flags))
    if isinstance(found, Overview):
        names = [_name(each) for each in found.stuck]
        app.out.show(found.to_dict, lambda: _overview(app, found), names, empty=_nothing(found))
    else:
        app.out.show(found.to_dict, lambda: _text(app, found), [found.subject])


def _name(stuck: Stuck) -> str:
    """Return the name under which an object is explained: that of a shared namespace begins with it."""
    return f"{stuck.namespace}/{stuck.object}" if stuck.namespace else stuck.object


def _overview(app: App, found: Overview) -> str:
    """Return the causes, then a line for each object that is waited for, and one for all superseded work."""
    from konductor_core.explain.live.past_failures import describe_past_failures
    from konductor_core.explain.live.sentences import superseded

    lines = [unbroken(each.text) for each in found.stuck if not each.deadlock]
    if (found.superseded or found.past_failures) and not found.stuck and not found.causes:
        lines.append(_nothing(found))
    if found.past_failures:
        lines.append(app.out.paint(unbroken(describe_past_failures(found.past_failures)), GREY))
    if found.superseded:
        lines.append(app.out.paint(unbroken(superseded(found.superseded)), GREY))
    return _page(app, found, lines)


def _nothing(found: Overview) -> str:
    return f"nothing waits in namespace {found.namespace}"


def _text(app: App, found: Explanation) -> str:
    """Return the causes, then the chain of waits, each below what it blocks."""
    return _page(app, found, ["  " * link.depth + unbroken(link.text) for link in found.chain])


def _page(app: App, found: Explanation | Overview, details: list[str]) -> str:
    from konductor_core.explain.live.causes import without_repeats

    is_whole = app.out.mode == "wide"
    shown = found.causes if is_whole else found.causes[:CAUSES_SHOWN]
    cards = without_repeats(cause.rows(found.now_ms, is_whole=is_whole) for cause in shown)
    blocks = [_card(app, cause, rows) for cause, rows in zip(shown, cards, strict=True)]
    told = {unbroken(cause.text) for cause in shown}
    details = [line for line in details if line.strip() not in told]
    notes = [f"{found.unread} more objects of the namespace were not read"] if found.unread else []
    if note := _left_out(found, shown, is_whole=is_whole):
        notes.append(note)
    return "\n\n".join("\n".join(lines) for lines in (*blocks, details, notes) if lines)


def _left_out(found: Explanation | Overview, shown: tuple[Cause, ...], *, is_whole: bool) -> str:
    """Return how many causes the page leaves out, and how to see them or further remedies; nothing if it has all."""
    if is_whole:
        how = "name a workload or a resource to see its causes"
    elif found.omitted_causes:
        how = f"-o wide shows {len(found.causes)} causes with all their remedies"
    else:
        how = "-o wide shows all causes and remedies"
    hidden = len(found.causes) + found.omitted_causes - len(shown)
    if hidden:
        return f"{hidden} more {'cause is' if hidden == 1 else 'causes are'} not shown; {how}"
    has_more_remedies = not is_whole and any(cause.remedies[2:] for cause in shown)
    return how if has_more_remedies else ""


def _card(app: App, cause: Cause, rows: list[tuple[str, str]]) -> list[str]:
    lines = [f"{label:<8} {unbroken(text)}" for label, text in rows]
    if cause.is_over:
        return [app.out.paint(line, GREY) for line in lines]
    return [app.out.paint(lines[0], "red" if cause.needs_action else "yellow"), *lines[1:]]
