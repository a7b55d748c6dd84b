"""`koncli gate`: create, open, close, auto, wait, and the verbs of all kinds.

A gate opens when its conditions are met. `open` and `close` *override* the conditions, and `auto` ends the override. A
keyed gate has an independent copy for each *key*, such as `v42` in `release/v42`.
"""

from typing import TYPE_CHECKING, Any

import click

from koncli.arguments.parameters import (
    Checked,
    keying_options,
    label_option,
    must_exist_option,
    name_argument,
    timeout_option,
    wait_timeout_option,
)
from koncli.output.formats import message
from koncli.output.progress import Waiting
from koncli.verbs.defining import define
from koncli.verbs.kind_group import kind_group
from konductor_core.values.identity import Kind

if TYPE_CHECKING:
    from koncli.app import App
    from konductor_core.values.identity import ObjectRef

gate = kind_group(Kind.GATE, "Gates open for all waiters when all their conditions are met, or manually.")


def _condition(value: str, _what: str) -> Any:  # noqa: ANN401 - a Condition, whose module is imported when needed
    from konductor_core.models import Condition

    return Condition.parse(value)


@gate.command(
    "create",
    example=(
        "koncli gate create ready-to-load --condition job/migrate --condition semaphore/slots:2 --timeout 1h\n"
        "koncli gate create db --condition service/db --condition certificate.cert-manager.io/db\n"
        "koncli gate create release"
    ),
)
@name_argument(Kind.GATE, new=True)
@click.option(
    "--condition",
    "conditions",
    type=Checked("condition", _condition),
    multiple=True,
    metavar="TYPE/NAME[/KEY][=STATE][:VALUE]",
    help=(
        "State that an object must reach; may be repeated. TYPE is job, pod, deployment, statefulset, daemonset, "
        "service or a kind of Konductor. Each type has a default state. Any other kind is KIND[.VERSION].GROUP, and "
        "its STATE a status condition, by default Ready. "
        "VALUE is a minimum. Write NAMESPACE/TYPE/NAME for an object of another namespace."
    ),
)
@timeout_option("Fail if it is not open this long after its creation, a reset or a change of its conditions.")
@keying_options
@label_option
@click.pass_obj
def create(
    app: App,
    /,
    *,
    name: str,
    conditions: tuple[Any, ...],
    labels: tuple[tuple[str, str], ...],
    **options: Any,  # noqa: ANN401 - the other arguments of the library
) -> None:
    """Create a gate, or update it to exactly these conditions. Without conditions it can only be opened manually."""
    define(app, Kind.GATE, name, conditions=conditions, labels=dict(labels), **options)


@gate.command("open", example="koncli gate open ready-to-load")
@name_argument(Kind.GATE)
@click.pass_obj
def open_(app: App, *, name: str) -> None:
    """Open a gate manually. Its conditions have no effect until `auto`, `close` or `reset`."""
    ref = app.target(Kind.GATE, name)
    warning = _mistyped_key_warning(app, ref) if ref.key else ""  # read first: the opening ends the waits
    _override(app, name, "open", "opened manually")
    if warning:
        message(f"warning: {warning}")


def _mistyped_key_warning(app: App, ref: ObjectRef) -> str:
    """Return a warning if other keys of the gate have waiters but `ref` has none. Otherwise return "".

    Opening `release/v24` in place of `release/v42` is no error: any key can be opened, for an approval in advance.
    """
    from konductor_core.explain.live.sentences import named
    from konductor_core.flows.reading import gated_pods
    from konductor_core.flows.reading.namespace_snapshots import read_object
    from konductor_core.models import GateStatus
    from konductor_core.models.failures import command_line

    # Collect what is awaited: by processes that wait in Redis, and by pods behind a scheduling gate.
    driver = app.client().driver
    statuses, _ = driver.run(read_object(ref.parent, ref.key))
    awaited = {status.ref for status in statuses if isinstance(status, GateStatus) and status.waiting}
    for pod in driver.run(gated_pods.read(ref.namespace)):
        awaited.update(unmet.check.ref for unmet in pod.unmet)
    awaited_ids = sorted(other.id for other in awaited if other.key and other.parent == ref.parent)
    if not awaited_ids or ref in awaited:
        return ""
    undo_command = command_line("koncli", "gate", "auto", ref.target, "-n", ref.namespace)
    return (
        f"nothing waits for {ref.id}, but there are waiters for {named(awaited_ids)}; "
        f"to withdraw this approval: {undo_command}"
    )


@gate.command("close", example="koncli gate close ready-to-load")
@name_argument(Kind.GATE)
@click.pass_obj
def close(app: App, *, name: str) -> None:
    """Close a gate manually. Its conditions have no effect until `auto`, `open` or `reset`."""
    _override(app, name, "close", "closed manually")


@gate.command("auto", example="koncli gate auto ready-to-load")
@name_argument(Kind.GATE)
@click.pass_obj
def auto(app: App, *, name: str) -> None:
    """End the manual override of a gate: its conditions decide again."""
    _override(app, name, "auto", "left to its conditions")


def _override(app: App, name: str, method: str, wording: str) -> None:
    """Call the gate's `method` (`open`, `close` or `auto`), and print the result with `wording`.

    Examples: "gate/release opened manually", or "gate/release was opened manually" if the call has changed nothing.
    """
    ref = app.target(Kind.GATE, name)
    overridden = getattr(app.client().gate(**app.named(ref)), method)()
    phase_suffix = f": {overridden.phase.lower()}" if method == "auto" else ""
    action = wording if overridden.changed else f"was {wording}"
    text = f"{ref.id} {action}{phase_suffix}"
    app.report(ref, text, {"phase": overridden.phase, "changed": overridden.changed})


@gate.command("wait", example="koncli gate wait ready-to-load --timeout=1h")
@name_argument(Kind.GATE)
@wait_timeout_option
@must_exist_option
@click.pass_obj
def wait(app: App, *, name: str, timeout: str | None, must_exist: bool) -> None:
    """Wait until a gate is open; exit 6 if it fails. Waits for the gate to exist, too."""
    ref = app.target(Kind.GATE, name)
    with Waiting(ref.id) as progress:
        passed = (
            app.client()
            .gate(**app.named(ref))
            .wait(timeout=app.limit(timeout), must_exist=must_exist, on_progress=progress)
        )
    fields: dict[str, object] = {"phase": "Open", "met": passed.met, "total": passed.total}
    app.report(ref, f"{ref.id} is {passed.summary}", fields)
