"""Explanations for a guest: those of its own namespace, joined with what concerns it in the shared ones."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.errors import NotFound
from konductor_core.explain.explanation import bare_name, explain, explain_in, ref_of
from konductor_core.explain.graph import WaitGraph
from konductor_core.explain.overview import overview, overview_of
from konductor_core.explain.sentences import elsewhere, named
from konductor_core.values.guests import holder_in

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from konductor_core.explain.chain import Link
    from konductor_core.explain.explanation import Explanation
    from konductor_core.explain.overview import Overview, Stuck
    from konductor_core.flows.scenes import Scene

__all__ = ["explain_with_hosts", "overview_with_hosts"]


def explain_with_hosts(home: Scene, hosts: Sequence[Scene], what: str) -> Explanation:
    """Explain a name in a namespace, and in its hosts. Where it waits comes first. Raises `NotFound`."""
    if ref_of(what, home.namespace):  # an object of its own hides those of the same name
        with suppress(NotFound):
            return explain(home, what)
    found = [each for host in hosts for each in _in_host(WaitGraph(host), home.namespace, what)]
    if not found:
        return explain(home, what)
    with suppress(NotFound):
        found.insert(0, explain(home, what))
    found.sort(key=lambda each: (each.deadlock is None, not each.waiting))
    return replace(
        found[0],
        subject=bare_name(what),
        namespace=home.namespace,
        chain=tuple(_placed(link, each.namespace) for each in found for link in each.chain),
        remedies=tuple(remedy for each in found for remedy in each.remedies),
        usage=tuple(status for each in found for status in each.usage),
        unread=sum(each.unread for each in (home, *hosts)),
    )


def _in_host(graph: WaitGraph, guest: str, what: str) -> Iterator[Explanation]:
    """Yield the explanation of a host's object, or of a guest's pod or holder, if the host knows it."""
    name = holder_in(graph.namespace, guest, bare_name(what))
    if ref_of(what, graph.namespace) in graph.refs():
        yield explain_in(graph, what)
    elif name in graph.names():
        yield explain_in(graph, name, is_holder=True)


def _placed(link: Link, namespace: str) -> Link:
    return replace(link, namespace=namespace, text=link.text if link.depth else elsewhere(namespace, link.text))


def overview_with_hosts(home: Scene, hosts: Sequence[Scene]) -> Overview:
    """Return everything that waits in a namespace, and the waits for those objects of its hosts that it uses."""
    own, graphs = overview(home), [WaitGraph(host) for host in hosts]
    stuck = [*own.stuck, *(each for graph in graphs for each in _concerning(graph, home.namespace))]
    pods = {wait.pod for graph in graphs for wait in graph.waits() if wait.namespace == home.namespace}
    return replace(
        own,
        stuck=tuple(sorted(stuck, key=lambda each: not each.deadlock)),
        pods=own.pods | pods,
        unread=sum(each.unread for each in (home, *hosts)),
    )


def _concerning(graph: WaitGraph, guest: str) -> Iterator[Stuck]:
    """Yield the lines of a host's overview on the objects that a guest holds or waits for."""
    waiting: dict[str, list[str]] = {held.ref.id: [] for held in graph.leases() if held.lease.namespace == guest}
    for wait in graph.waits():
        if wait.namespace == guest:
            waiting.setdefault(wait.ref.id, []).append(wait.pod or wait.holder)
    for each in overview_of(graph).stuck:
        if (pods := waiting.get(each.object)) is not None or (each.deadlock and f"@{guest}/" in each.text):
            who = f"; waiting from {guest}: {named(pods)}" if pods else ""
            yield replace(each, namespace=graph.namespace, text=elsewhere(graph.namespace, each.text + who))
