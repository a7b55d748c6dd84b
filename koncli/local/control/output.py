"""Prints what the controller reports during a local run: its Events, its arrivals, and barriers that cannot open."""

from typing import TYPE_CHECKING, Final, override

from konductor_core.controller.observability.events import EventRecorder
from konductor_core.controller.pods.arrivals.blocked import BlockedLatches
from konductor_core.explain.live.statuses import failures
from konductor_core.rule_flows.superseded import are_superseded

if TYPE_CHECKING:
    from collections.abc import Callable

    from koncli.local.manifests.namespaces import Namespaces
    from konductor_core.controller.datastore.store import RedisStore
    from konductor_core.controller.watches.cluster_cache import ClusterCache
    from konductor_core.flows.opening.barriers import Arrived
    from konductor_core.flows.opening.waitgroups import Counted
    from konductor_core.models import Status
    from konductor_core.rules.arrivals.attempts import Attempt
    from konductor_core.values.identity import ObjectRef

_CONNECTORS: Final = {"NotCounted": " arrives in vain: ", "WaitFailed": " waits in vain: ", "Superseded": ": "}
"""What stands between a pod's name and the message, for the reasons of Events whose message is a whole sentence."""


class Output(EventRecorder):
    """Prints a line in place of each Event, as in `pod load-x7k2p is past the maxHold of mutex/db`."""

    def __init__(self, namespaces: Namespaces, say: Callable[[str], None]) -> None:
        self.namespaces = namespaces
        self.say = say
        self.last_reasons: dict[str, str] = {}
        """The reason of the last Event about each pod, by the pod's uid."""
        self._printed: set[tuple[str, str, str]] = set()

    @override
    async def emit(
        self, about: ObjectRef, uid: str, reason: str, message: str, *, identity: str = "", is_normal: bool = False
    ) -> None:
        self.last_reasons[uid] = reason
        # A wait for conditions has a line of its own, without the Event's advice for a cluster.
        if (uid, reason, identity or message) not in self._printed and not message.startswith("waits for "):
            self._printed.add((uid, reason, identity or message))
            self.say(f"{self._name(about)}{_CONNECTORS.get(reason, ' ')}{message}")

    def say_arrival(self, place: ObjectRef, pod: Attempt, result: Arrived | Counted) -> None:
        """Print a line such as `barrier/loaded: 2/3 arrived (pod load-x7k2p has ended)`."""
        failure_remark = ", but it has failed" if result.phase == "Failed" else ""
        cause = self._name(pod.key._replace(kind="Job") if pod.is_template else pod.key)
        self.say(f"{self.namespaces.label(place)}: {result.summary}{result.remark}{failure_remark} ({cause} has ended)")

    def _name(self, ref: ObjectRef) -> str:
        return f"{ref.kind.lower()} {self.namespaces.prefix(ref.namespace)}{ref.name}"


class PrintedLatches(BlockedLatches):
    """Prints why a barrier or wait group does not open, in place of a metric and an Event."""

    def __init__(self, cache: ClusterCache, store: RedisStore, output: Output) -> None:
        super().__init__(cache, store, output, None)
        self._output = output
        self._texts: dict[ObjectRef, str] = {}

    @override
    async def note(self, target: ObjectRef, lost: int) -> None:
        if not lost and not await self._store.run(are_superseded(target.namespace, [target.id])):
            return
        text = _why_closed(await self._store.read(target)) if lost else "does not open, because its work was superseded"
        if self._texts.get(target) != text:
            self._texts[target] = text
            self._output.say(f"{self._output.namespaces.label(target)} {text}")


def _why_closed(status: Status | None) -> str:
    """Describe one of an object's failed participants, if possible one that has not merely waited."""
    what = "has failed" if status and status.phase == "Failed" else "cannot open"
    to_repair = [failure for failure in failures(status) if failure.needs_action]
    failure = min(to_repair, key=lambda failure: bool(failure.waited_for), default=None)
    if failure is None:
        return f"{what}, because a Job has failed"
    if failure.waited_for:
        return f"{what}, because {failure.shown} has failed in its wait for {', '.join(failure.waited_for.split())}"
    return f"{what}, because {failure.summary}"
