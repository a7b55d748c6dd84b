"""Reads or changes many objects in few round trips, for the commands that take any number of them.

A *flow* is a generator that describes one operation with Redis, and an *outcome* is its result or its error. A *target*
is the reference of one object or, with an empty name, of all objects of a kind. Each namespace may have a Redis user of
its own, so the flows of one namespace share their round trips, and the namespaces take turns.
"""

from typing import TYPE_CHECKING

from konductor_core.errors import KonductorError, Unavailable
from konductor_core.flows.protocol import objects
from konductor_core.flows.protocol.gathering import gather_outcomes, or_none, unwrap
from konductor_core.values.identity import GROUP, Kind

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from koncli.app import App
    from konductor_core.flows.protocol.gathering import Outcome
    from konductor_core.flows.protocol.steps import Flow
    from konductor_core.values.identity import ObjectRef

__all__ = ["find", "find_all", "resolve_all", "run_all", "run_by_namespace", "run_each"]


def run_by_namespace[T](
    app: App, refs: Sequence[ObjectRef], flow_for: Callable[[list[int]], Flow[list[Outcome[T]]]]
) -> list[Outcome[T]]:
    """Run one flow for each namespace, and return an outcome for each of `refs`.

    `flow_for` gets the positions in `refs` of a namespace's objects, and its flow returns their outcomes. After an
    `Unavailable`, the objects of the remaining namespaces get that error too.
    """
    positions_by_namespace: dict[str, list[int]] = {}
    for position, ref in enumerate(refs):
        positions_by_namespace.setdefault(ref.namespace, []).append(position)
    outcomes: dict[int, Outcome[T]] = {}
    for namespace, positions in positions_by_namespace.items():
        first = refs[positions[0]]
        shown = f"{Kind(first.kind).plural}.{GROUP} {first.name}" if first.name else "konductor"
        try:
            own_outcomes = app.client(namespace, shown, whole=True).driver.run(flow_for(positions))
        except KonductorError as error:
            own_outcomes = [error] * len(positions)
        outcomes.update(zip(positions, own_outcomes, strict=True))
        outages = [outcome for outcome in own_outcomes if isinstance(outcome, Unavailable)]
        if outages:
            return [outcomes.get(position, outages[0]) for position in range(len(refs))]
    return [outcomes[position] for position in range(len(refs))]


def run_each[T](app: App, refs: Sequence[ObjectRef], flow_of: Callable[[ObjectRef], Flow[T]]) -> list[Outcome[T]]:
    """Run a flow for each object or target, and return the outcomes in order."""
    return run_by_namespace(app, refs, lambda positions: gather_outcomes(flow_of(refs[at]) for at in positions))


def run_all[T](app: App, refs: Sequence[ObjectRef], flow_of: Callable[[ObjectRef], Flow[T]]) -> list[T]:
    """Run a flow for each object or target, and return the results in order. Raises the first error."""
    return [unwrap(outcome) for outcome in run_each(app, refs, flow_of)]


def find(target: ObjectRef) -> Flow[list[ObjectRef]]:
    """Return the objects that a target means: the one that it names, or without a name all of its kind."""
    if target.name:
        return [target]
    kinds_and_names = yield from objects.list_objects(target.namespace, Kind(target.kind))
    return [target._replace(name=name) for _, name in kinds_and_names]


def find_all(app: App, targets: Sequence[ObjectRef]) -> list[ObjectRef]:
    """Return the objects of all targets, in the order of the targets."""
    return [ref for refs in run_all(app, targets, find) for ref in refs]


def resolve_all(app: App, targets: Sequence[ObjectRef]) -> list[ObjectRef]:
    """Return the targets, each with the run of the settings as its key if it is keyed and names no key.

    A target stays as it is while Redis is unavailable. The command's next call reports that.
    """

    def resolve(target: ObjectRef) -> Flow[ObjectRef]:
        run = app.settings.run if target.name else None
        resolved = yield from or_none(objects.resolve(target, run or ""), Unavailable)
        return resolved or target

    return run_all(app, targets, resolve)
