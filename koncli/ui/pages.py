"""Turns the path of a URL into a page: finds the view, asks it for the content, and fills its template.

A *view* is a function that computes a template's variables. It gets the state of a namespace from a *feed*, which
follows that namespace in Redis.
"""

from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from koncli.ui import assets, links
from koncli.ui.namespaces import Namespaces
from koncli.ui.views import grid, holder, leases, objects, overview, pipeline
from konductor_core.errors import InvalidInput, KonductorError, NotFound, Unavailable, one_line
from konductor_core.values.durations import date_time, to_ms
from konductor_core.values.identity import Kind, ObjectRef
from konductor_core.values.names import check_key, check_name, check_namespace

if TYPE_CHECKING:
    from collections.abc import Mapping

    from koncli.ui.feeds import Feed, Feeds
    from koncli.ui.source import Source
    from koncli.ui.state import State

__all__ = ["Page", "Pages"]

_TEMPLATES: Final = Path(__file__).parent / "templates"


@dataclass(frozen=True, slots=True)
class Page:
    """A rendered page, without the frame that all pages share."""

    title: str
    html: str
    """The part of the document that changes."""
    status: int = 200
    """The HTTP status."""
    is_complete: bool = True
    """False if Redis could not be reached, or some objects have not been read yet."""


class Pages:
    """Renders the pages of a source."""

    def __init__(self, source: Source, feeds: Feeds) -> None:
        self._source = source
        self._feeds = feeds
        self._namespaces = Namespaces(source, feeds)
        self._templates = Environment(
            loader=FileSystemLoader(_TEMPLATES),
            autoescape=True,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
        )
        self._templates.filters |= {"moment": links.moment, "date_time": date_time}
        self._templates.globals |= {
            "assets": assets,
            "where": source.where,
            "runnable": source.runnable,
            "restart_command": source.restart_command,
            "url": links.url,
            "holder_url": links.holder_url,
        }

    def prepare(self) -> None:
        """Compile all templates ahead of their first use, because compiling takes longer than filling one."""
        for name in self._templates.list_templates():
            self._templates.get_template(name)

    def locked(self) -> str:
        """Return the document for a request that is not allowed, such as one without the secret."""
        return self.whole(Page("Konductor", self._templates.get_template("locked.html").render()))

    def whole(self, page: Page) -> str:
        """Return a page as a complete HTML document."""
        return self._templates.get_template("page.html").render(title=page.title, html=page.html)

    @staticmethod
    def namespace_of(path: str) -> str:
        """Return the namespace that a path is about. It is empty for the page about all namespaces."""
        return path.strip("/").partition("/")[0]

    def render(self, path: str, query: Mapping[str, str]) -> Page:
        """Return the page of a path, which may be one that explains an error. Called in threads."""
        namespace, _, subpath = path.strip("/").partition("/")
        try:
            if not namespace:
                content = {"entries": self._namespaces.entries(), "more": self._namespaces.more()}
                return self._fill("namespaces.html", "Namespaces", None, content)
            return self._render_in_namespace(self._feeds.get(check_namespace(namespace)), subpath, query)
        except KonductorError as error:
            is_complete = not isinstance(error, Unavailable)
            content = {
                "message": one_line(error.message),
                "hint": one_line(error.hint or ""),
                "namespace": namespace if subpath else "",
            }
            page = self._fill("error.html", "Konductor", None, content)
            return replace(page, status=404 if is_complete else 503, is_complete=is_complete)

    def _render_in_namespace(self, feed: Feed, subpath: str, query: Mapping[str, str]) -> Page:
        """Return a page of the feed's namespace.

        While the feed has not read all objects, or Redis is away, `NotFound` becomes `Unavailable`: the name may well
        exist, and the page is soon rendered again.
        """
        try:
            was_reachable = not feed.outage
            page = self._route(feed, subpath, query)
            lacks_notice = was_reachable and feed.outage  # the page's own reads have found the outage
            return self._route(feed, subpath, query) if lacks_notice else page
        except NotFound:
            if feed.outage:
                raise _without_redis(feed.outage) from None
            if feed.is_partial:
                raise Unavailable(f"not found yet: the objects of namespace {feed.namespace} are being read") from None
            raise
        except Unavailable as error:
            raise _without_redis(error.message) from None

    def _route(self, feed: Feed, subpath: str, query: Mapping[str, str]) -> Page:
        """Return the page for `subpath`, the part of the path after the namespace. Raises `KonductorError`."""
        namespace = feed.namespace
        match subpath.split("/"):
            case [""]:
                filters = overview.filters_of(query)
                needs_all_keys = any(filters.values()) or bool(query.get("all"))
                state = feed.state(all_busy_keys=needs_all_keys, matching=filters["text"])
                return self._fill("overview.html", namespace, state, overview.view(state, query))
            case ["pipeline"]:
                state = feed.state_with_past()
                state = replace(state, snapshot=feed.histories.with_present_pods(state.snapshot))
                content = pipeline.view(state, query, self._source.planned(namespace), self._source.phases(namespace))
                statuses = [*feed.histories.keys(state.snapshot.statuses), *state.snapshot.statuses]
                content["grid"] = grid.grid(statuses, content["uses"])
                return self._fill("pipeline.html", f"Pipeline · {namespace}", state, content)
            case ["holder"]:
                at = query.get("at", "")
                state = feed.state_of_holders(_object_at(namespace, *at.split("/", 2)) if "/" in at else None)
                content = holder.view(state, query.get("name", ""))
                return self._fill("holder.html", f"{content['name']} · {namespace}", state, content)
            case [kind, name]:
                ref = _object_at(namespace, kind, name, query.get("key", ""))
                return self._object_page(feed, ref, query.get("since", ""))
            case _:
                raise InvalidInput(f"there is no page /{namespace}/{subpath}", hint=f"/{namespace} has the overview")

    def _object_page(self, feed: Feed, ref: ObjectRef, since: str) -> Page:
        """Return the page of one object or key. `since` is the period of its timeline, such as `1h`, or empty."""
        state = feed.state(ref)
        if error := state.unreadable.get(ref.parent):
            raise error
        state = replace(state, histories=feed.histories.of([ref]))
        content = objects.view(state, ref, feed.keys(state.graph.statuses.get(ref)))
        lease_events = feed.histories.of_leases(state.graph.statuses.get(ref.parent), ref.key)
        if lease_events:
            state = replace(state, snapshot=feed.histories.with_present_pods(state.snapshot))
        span_ms = to_ms(since, what="since") if since else None
        lanes = None if lease_events is None else leases.draw(state, ref, lease_events, span_ms)
        content |= {"since": since, "lanes": lanes}
        return self._fill("object.html", f"{ref.id} · {ref.namespace}", state, content)

    def _fill(self, template: str, title: str, state: State | None, content: Mapping[str, Any]) -> Page:
        linked = None if state is None else state.linked
        html = self._templates.get_template(template).render(content, title=title, state=state, linked=linked)
        return Page(title, html, is_complete=state is None or not state.partial)


def _object_at(namespace: str, kind: str, name: str, key: str = "") -> ObjectRef:
    """Return the object or key that the parts of an address name. Raises `InvalidInput`."""
    return ObjectRef(Kind.parse(kind), namespace, check_name(name), check_key(key) if key else "")


def _without_redis(reason: str) -> Unavailable:
    return Unavailable(f"No connection to Redis: {reason}", hint="This page is shown as soon as Redis answers.")
