"""A gate that waits for itself through others is found, however long the path."""

import pytest

from konductor_core.conditions.cycles import MOST_GATES, CycleSearch
from konductor_core.values.identity import Kind, ObjectRef


def gate(text: str) -> ObjectRef:
    namespace, _, name = text.rpartition("/")
    return ObjectRef(Kind.GATE, namespace or "etl", name)


def searched(start: str, graph: dict[str, list[str]]) -> CycleSearch:
    """Search to the end in a graph of gates, written as `a` or `other/a`."""
    known = {gate(name): [gate(each) for each in targets] for name, targets in graph.items()}
    search = CycleSearch(gate(start), known.get(gate(start), ()))
    while search.pending:
        found = search.next()
        search.add(found, known.get(found, ()))
    return search


@pytest.mark.parametrize(
    "graph,described",
    [
        ({"a": ["a"]}, "gate/a waits for gate/a"),
        ({"a": ["b"], "b": ["a"]}, "gate/a waits for gate/b, which waits for gate/a"),
        ({"a": ["b", "c"], "b": ["c"], "c": ["a"]}, "gate/a waits for gate/c, which waits for gate/a"),
        (
            {"a": ["other/a"], "other/a": ["b"], "b": ["a"]},
            "gate/a waits for other/gate/a, which waits for gate/b, which waits for gate/a",
        ),
        (
            {"a": ["b"], "b": ["other/x"], "other/x": ["a"]},
            "gate/a waits for gate/b, which waits for a gate of another namespace, which waits for gate/a",
        ),
    ],
)
def test_the_shortest_cycle_is_found_and_described(graph: dict[str, list[str]], described: str) -> None:
    assert searched("a", graph).describe() == described


@pytest.mark.parametrize(
    "graph",
    [
        {"a": []},
        {"a": ["b", "c"], "b": ["d"], "c": ["d"], "d": []},
        {"a": ["b"], "b": ["c"], "c": ["b"]},
        {"a": ["absent"]},
    ],
)
def test_a_gate_outside_a_cycle_has_none(graph: dict[str, list[str]]) -> None:
    assert searched("a", graph).cycle == ()


def test_the_search_of_an_endless_chain_ends() -> None:
    search, read = CycleSearch(gate("0"), [gate("1")]), 0
    while search.pending:
        read += 1
        search.add(search.next(), [gate(str(read + 1))])
    assert read == MOST_GATES
