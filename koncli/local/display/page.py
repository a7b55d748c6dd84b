"""Serves the web page that shows a local run in the browser, for `koncli local run --ui`."""

import asyncio
import shlex
import sys
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Final

from koncli.output.commands import url_option
from koncli.ui import PORT
from koncli.ui.browser import open_browser
from koncli.ui.server import Server
from koncli.ui.uses import Use
from koncli.ui.views.job_boxes import selections
from konductor_core.client import Konductor
from konductor_core.errors import InvalidInput
from konductor_core.models.wait_conditions import JobSelector
from konductor_core.values.guests import holder_in

if TYPE_CHECKING:
    import contextlib
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from koncli.ui.uses import How
    from konductor_core.check.pipeline import Pipeline
    from konductor_core.settings.config import Settings
    from konductor_core.values.identity import ObjectRef

_POLL_S: Final = 0.5
"""Seconds between two checks for Jobs that have ended."""

_USE_OF_VERB: Final[Mapping[str, How]] = {"wait": "waits", "acquire": "holds", "arrive": "arrives", "open": "arrives"}
"""For each thing that a pod's manifest says it will do with an object, the page's word for that."""


class RunSource:
    """Gives the web UI its data: connections to the run's Redis, and what the manifests say that the pods will do."""

    where = "koncli local run"
    cluster = None

    def __init__(
        self, settings: Settings, pipeline: Pipeline, ended: Callable[[], dict[ObjectRef, str]], *, is_embedded: bool
    ) -> None:
        self.namespace = settings.namespace
        self._ended = ended
        self._settings = settings
        self._pipeline = pipeline
        url = settings.redis_url
        # Commands on the page may show the password of an embedded server: it ends with the run.
        self._url_option = f"--redis-url={url}" if is_embedded else url_option(url)
        self.restart_command = _restart_command(sys.argv[1:], url)

    def connect(self, namespace: str) -> Konductor:
        """Return the connection of a namespace."""
        return Konductor(settings=self._settings._replace(namespace=namespace))

    def namespaces(self) -> list[str]:
        """Return the namespaces of the run."""
        return list(dict.fromkeys((self.namespace, *sorted({ref.namespace for ref in self._pipeline.known}))))

    def runnable(self, command: str) -> str:
        """Return a koncli command with the option that names the run's Redis. Other commands stay as they are."""
        program, _, rest = command.partition(" ")
        return f"{program} {self._url_option} {rest}" if program == "koncli" else command

    def planned(self, namespace: str) -> list[Use]:
        """Return what the pods of the manifests will do with a namespace's objects, and the locks it uses elsewhere."""
        return [*self._planned_steps(namespace), *self._planned_selections(namespace)]

    def _planned_steps(self, namespace: str) -> Iterator[Use]:
        """Yield the uses of objects that the manifests name."""
        for workload in self._pipeline.workloads:
            for step in workload.steps:
                # `_planned_selections` yields the waits for the Jobs of a selector.
                if step.verb not in _USE_OF_VERB or isinstance(step.condition, JobSelector):
                    continue
                is_own_acquire = step.verb == "acquire" and workload.ref.namespace == namespace
                for ref in step.objects:
                    if ref.namespace != namespace and not is_own_acquire:
                        continue
                    # The object's key is the pod's *run*, such as a date. For a CronJob, that is not known in advance.
                    if workload.ref.kind == "CronJob" and ref.key and ref.key == step.run:
                        continue
                    holder = holder_in(namespace, workload.ref.namespace, workload.ref.name)
                    yield Use(holder, ref.relative_to(namespace), _USE_OF_VERB[step.verb])

    def _planned_selections(self, namespace: str) -> Iterator[Use]:
        """Yield the waits for selectors, and a use from each Job to the selector that matches it."""
        for waiter, selector, jobs, _count in self._pipeline.selections.waits:
            is_run_unknown = waiter.ref.kind == "CronJob" and waiter.run
            if selector.namespace == namespace and not is_run_unknown:
                holder = holder_in(namespace, waiter.ref.namespace, waiter.ref.name)
                yield Use(holder, selector.id, "waits", run=waiter.run)
                yield from selections(selector.id, [job.ref.name for job in jobs], waiter.run)

    def phases(self, namespace: str) -> dict[str, str]:
        """Return the phases of the Jobs that have ended, by the name that each has as a holder in `namespace`."""
        return {holder_in(namespace, ref.namespace, ref.name): phase for ref, phase in self._ended().items()}


def _restart_command(arguments: Sequence[str], url: str) -> str:
    """Return koncli's own command line, for any folder and without the password of the Redis `url`.

    Return "" if the manifests came from stdin or from a process substitution, since those cannot be read again.
    """
    words = []
    for previous, argument in pairwise(["", *arguments]):
        _, _, value = argument.rpartition("=")
        if value in {"-", "-f-"} or value.startswith(("/dev/stdin", "/dev/fd/", "/proc/")):
            return ""
        if argument.partition("=")[0] == "--redis-url":
            words.append(url_option(url))
        elif previous != "--redis-url":
            words.append(shlex.quote(argument))
    return f"cd {shlex.quote(str(Path.cwd()))} && koncli {' '.join(words)}"


async def open_page(
    stack: contextlib.AsyncExitStack,
    settings: Settings,
    pipeline: Pipeline,
    say: Callable[[str], object],
    ended: Callable[[], dict[ObjectRef, str]],
    *,
    is_embedded: bool,
) -> None:
    """Serve the page until the stack closes, and open it in the browser.

    `say` prints the page's address, and `ended` returns the phases of the Jobs that have ended.
    """
    source = RunSource(settings, pipeline, ended, is_embedded=is_embedded)
    server = Server(source)
    stack.push_async_callback(server.stop)
    following = asyncio.create_task(_follow_jobs(server, source.namespaces(), ended))
    stack.callback(following.cancel)
    path = f"/{settings.namespace}/pipeline"
    try:
        address = await server.start(PORT, path)
    except InvalidInput:  # the port is taken, as by another page: use any free one
        address = await server.start(0, path)
    say(f"watch the run at {address}")
    await asyncio.to_thread(open_browser, address)


async def _follow_jobs(server: Server, namespaces: list[str], ended: Callable[[], dict[ObjectRef, str]]) -> None:
    """Update the pages when a Job has ended. Redis has no message about that."""
    shown = ended()
    while True:
        await asyncio.sleep(_POLL_S)
        if (phases := ended()) != shown:
            shown = phases
            for namespace in namespaces:
                server.changed(namespace)
