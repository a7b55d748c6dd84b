"""Runs many flows side by side, so that they share their round trips to Redis.

A *flow* is a generator that yields the steps of one operation, such as the read of an object. From a laptop, each round
trip may take 100 ms, so 500 such reads in a row would take a minute. Here each flow is advanced to its next step, and
all these steps are yielded as one `Batch`. 500 flows of two steps each thus make two batches.

The flows must not depend on each other, and may yield only `Call`, `Command` and `Batch`. An *outcome* is what a flow
returns, or the `KonductorError` that it raises.
"""

from itertools import islice
from typing import TYPE_CHECKING, Any, cast

from konductor_core.errors import KonductorError
from konductor_core.flows.protocol.steps import Batch, Call, Command
from konductor_core.flows.protocol.unreadable import MISREAD, refuse_misread
from konductor_core.values.interruptions import reraise_interruption

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from konductor_core.flows.protocol.steps import Flow

__all__ = ["Outcome", "gather", "gather_outcomes", "or_none", "unwrap"]

type Outcome[T] = T | KonductorError


def gather[T](flows: Iterable[Flow[T]]) -> Flow[list[T]]:
    """Run all flows to their ends, and return their results in order. Raises the error of the first that has failed."""
    outcomes = yield from gather_outcomes(flows)
    return [unwrap(outcome) for outcome in outcomes]


def gather_outcomes[T](flows: Iterable[Flow[T]]) -> Flow[list[Outcome[T]]]:
    """Run all flows to their ends, and return their outcomes in order. The error of one does not stop the others."""
    all_flows = list(flows)
    outcomes: dict[int, Outcome[T]] = {}
    results: dict[int, Any] = dict.fromkeys(range(len(all_flows)))  # what to send into each flow that has not ended
    while results:
        steps: dict[int, Call | Command | Batch] = {}
        for position, result in results.items():
            try:
                steps[position] = _advance(all_flows[position], result)
            except StopIteration as end:
                outcomes[position] = end.value
            except KonductorError as error:
                reraise_interruption(error)  # do not swallow what a signal handler has raised
                outcomes[position] = error
        results = dict(zip(steps, (yield from _perform(list(steps.values()))), strict=True))
    return [outcomes[position] for position in range(len(all_flows))]


def unwrap[T](outcome: Outcome[T]) -> T:
    """Return the result of a flow, or raise its error."""
    if isinstance(outcome, KonductorError):
        raise outcome
    return outcome


def or_none[T](flow: Flow[T], *errors: type[KonductorError]) -> Flow[T | None]:
    """Return the result of a flow, or None if the flow raises one of the `errors`."""
    try:
        return (yield from flow)
    except errors as error:
        reraise_interruption(error)  # do not swallow what a signal handler has raised
        return None


def _advance(flow: Flow[Any], result: object) -> Call | Command | Batch:
    """Give a flow the result of its last step, as a driver does, and return its next step."""
    try:
        # The flows of a batch may get the same error, whose traceback would grow with each of them.
        step = flow.throw(result.with_traceback(None)) if isinstance(result, KonductorError) else flow.send(result)
    except MISREAD as error:
        refuse_misread(error, result)
        raise
    if not isinstance(step, Call | Command | Batch):
        raise NotImplementedError(f"a gathered flow cannot yield {type(step).__name__}")
    return step


def _perform(steps: Sequence[Call | Command | Batch]) -> Flow[list[Any]]:
    """Perform steps as one batch, and return the result or the error of each."""
    if not steps:
        return []
    if len(steps) == 1:
        try:
            return [(yield steps[0])]
        except KonductorError as error:
            reraise_interruption(error)  # do not swallow what a signal handler has raised
            return [error]
    single_steps: list[Call | Command] = []
    for step in steps:
        single_steps += step.steps if isinstance(step, Batch) else [step]
    results = iter(cast("list[Any]", (yield Batch(single_steps))))
    return [list(islice(results, len(step.steps))) if isinstance(step, Batch) else next(results) for step in steps]
