"""`koncli explain`: reads a namespace, and prints why its pods and programs wait.

`konductor_core/explain/live` makes the diagnosis. That is an `Explanation` for one *subject* (an object, workload, pod
or holder), and an `Overview` for a whole namespace. Both begin with the root *causes*, each printed as a *card*: a few
labelled lines with the cause, what it blocks, and its remedies. The waits themselves follow.
"""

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
"""How many causes are printed without `-o wide`."""


class Subject(Checked):
    """The click type of the argument: an object as KIND/NAME, a pod or a holder."""

    def __init__(self) -> None:
        super().__init__("subject", lambda value, _what: check_holder(value, "KIND/NAME, POD or HOLDER"))

    def complete(self, app: App, _incomplete: str) -> Iterable[str]:
        """Return the objects, pods and holders of the namespace, for the shell's completion."""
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
    events_command = f"kubectl -n {app.settings.namespace} get events --field-selector source={CONTROLLER}"
    app.outage_hint = f"Events say what unscheduled pods wait for: {events_command}"
    try:
        diagnosis = _explain(app, subject)
    except Unavailable:
        from_events = _without_secret(app, subject)
        if from_events is None:
            raise
        diagnosis = from_events
    _show(app, diagnosis)


def _explain(app: App, subject: str | None) -> Explanation | Overview:
    """Return the diagnosis from the data in Redis. Raises `NotFound` for an unknown subject, and `Unavailable`."""
    from koncli.cluster.awaited_pods import PodReader
    from koncli.cluster.workloads import is_workload
    from konductor_core.explain.live import explanation, overview
    from konductor_core.flows.reading.namespace_snapshots import OBJECTS_EXPLAINED, read_with_hosts

    client = app.client()
    # Read the namespace, and the hosts: the other namespaces whose locks it uses. Then add the awaited pods.
    snapshot = client.driver.run(read_with_hosts(client.namespace, subject or "", max_objects=OBJECTS_EXPLAINED))
    snapshot = PodReader(app.cluster).add_pods(snapshot)
    if subject is None:
        return overview.overview(snapshot)
    try:
        return explanation.explain(snapshot, subject)
    except NotFound:
        # The leading controller writes to Redis which pods wait. If none leads, the workload may only look idle.
        if snapshot.missing_controller:
            raise
        # Redis knows nothing of a workload that has never used Konductor, so ask Kubernetes whether it exists.
        if app.cluster and app.cluster.has_redis and is_workload(app.cluster, client.namespace, subject):
            return explanation.explain_idle(subject, snapshot.namespace, snapshot.notes.now_ms)
        raise


def _without_secret(app: App, subject: str | None) -> Explanation | Overview | None:
    """Return a diagnosis from Kubernetes' Events, for a namespace whose pods the webhook refuses. Otherwise None.

    A namespace without Konductor's label or objects gets the Secret with its Redis connection with its first pod. If
    the webhook refuses that pod, koncli cannot reach Redis, and only the workload's Events say why.
    """
    from koncli.cluster.workloads import refused_by_webhook
    from konductor_core.explain.live import explanation, overview
    from konductor_core.flows.reading.namespace_snapshots import NamespaceSnapshot, WaitNotes

    namespace = app.settings.namespace
    if not (app.cluster and app.cluster.lacks_secret):
        return None
    refusals = refused_by_webhook(app.cluster, namespace)
    if not refusals:
        return None
    now_ms = int(time.time() * 1000)  # noqa: TID251 - the local clock is enough for times that are only shown
    snapshot = NamespaceSnapshot(namespace, (), WaitNotes(now_ms, obstacles=refusals))
    with suppress(NotFound):
        return overview.overview(snapshot) if subject is None else explanation.explain(snapshot, subject)
    return None


def _show(app: App, result: Explanation | Overview) -> None:
    """Print a diagnosis in the chosen output form."""
    from koncli.output.commands import with_options
    from konductor_core.explain.live.overview import Overview

    # Add the user's --context, --kubeconfig and --redis-url to the remedies, so that they act on the same cluster.
    diagnosis = replace(result, causes=with_options(result.causes, app.flags))
    if isinstance(diagnosis, Overview):
        names = [_name(stuck) for stuck in diagnosis.stuck]
        app.out.show(diagnosis.to_dict, lambda: _overview(app, diagnosis), names, empty=_nothing_waits_text(diagnosis))
    else:
        app.out.show(diagnosis.to_dict, lambda: _text(app, diagnosis), [diagnosis.subject])


def _name(stuck: Stuck) -> str:
    """Return the name that `koncli explain` takes: `mutex/db`, or `shared/mutex/db` for another namespace's lock."""
    return f"{stuck.namespace}/{stuck.object}" if stuck.namespace else stuck.object


def _overview(app: App, overview: Overview) -> str:
    """Return the text of an overview: the causes, a line for each awaited object, and grey lines for what is over."""
    from konductor_core.explain.live.past_failures import describe_past_failures
    from konductor_core.explain.live.sentences import superseded

    # Leave out the objects of a deadlock, which has a card of its own. `unbroken` escapes line breaks.
    lines = [unbroken(stuck.text) for stuck in overview.stuck if not stuck.deadlock]
    if (overview.superseded or overview.past_failures) and not overview.stuck and not overview.causes:
        lines.append(_nothing_waits_text(overview))
    if overview.past_failures:
        lines.append(app.out.paint(unbroken(describe_past_failures(overview.past_failures)), GREY))
    if overview.superseded:  # ended by a mutex's `onConflict` in favour of other work, which needs no repair
        lines.append(app.out.paint(unbroken(superseded(overview.superseded)), GREY))
    return _page(app, overview, lines)


def _nothing_waits_text(overview: Overview) -> str:
    return f"nothing waits in namespace {overview.namespace}"


def _text(app: App, explanation: Explanation) -> str:
    """Return the text of an explanation: the causes, and then each wait indented below what it blocks."""
    return _page(app, explanation, ["  " * link.depth + unbroken(link.text) for link in explanation.chain])


def _page(app: App, diagnosis: Explanation | Overview, details: list[str]) -> str:
    """Return the cards of the causes, the `details` that no card repeats, and notes on what is left out."""
    from konductor_core.explain.live.causes import without_repeats

    is_wide = app.out.mode == "wide"
    shown = diagnosis.causes if is_wide else diagnosis.causes[:CAUSES_SHOWN]
    # A remedy that several causes share is shown only on the first of their cards.
    cards = without_repeats(cause.rows(diagnosis.now_ms, is_whole=is_wide) for cause in shown)
    blocks = [_card(app, cause, rows) for cause, rows in zip(shown, cards, strict=True)]
    cause_texts = {unbroken(cause.text) for cause in shown}
    details = [line for line in details if line.strip() not in cause_texts]
    notes = [f"{diagnosis.unread} more objects of the namespace were not read"] if diagnosis.unread else []
    if note := _left_out(diagnosis, shown, is_whole=is_wide):
        notes.append(note)
    return "\n\n".join("\n".join(lines) for lines in (*blocks, details, notes) if lines)


def _left_out(diagnosis: Explanation | Overview, shown: tuple[Cause, ...], *, is_whole: bool) -> str:
    """Return a note on how many causes are not shown, and how to see them or more remedies. "" if all is shown.

    An example: "2 more causes are not shown; -o wide shows all causes and remedies".

    `is_whole` is `-o wide`. Even that lacks the `omitted_causes`, which exceed the limit of a diagnosis.
    """
    from konductor_core.explain.live.causes import COMMANDS_SHOWN

    if is_whole:
        how = "name a workload or a resource to see its causes"
    elif diagnosis.omitted_causes:
        how = f"-o wide shows {len(diagnosis.causes)} causes with all their remedies"
    else:
        how = "-o wide shows all causes and remedies"
    hidden = len(diagnosis.causes) + diagnosis.omitted_causes - len(shown)
    if hidden:
        return f"{hidden} more {'cause is' if hidden == 1 else 'causes are'} not shown; {how}"
    has_more_remedies = not is_whole and any(len(cause.remedies) > COMMANDS_SHOWN for cause in shown)
    return how if has_more_remedies else ""


def _card(app: App, cause: Cause, rows: list[tuple[str, str]]) -> list[str]:
    """Return a cause's lines. The first is red if the user must act, else yellow. A past cause is all grey."""
    lines = [f"{label:<8} {unbroken(text)}" for label, text in rows]
    if cause.is_over:
        return [app.out.paint(line, GREY) for line in lines]
    return [app.out.paint(lines[0], "red" if cause.needs_action else "yellow"), *lines[1:]]
