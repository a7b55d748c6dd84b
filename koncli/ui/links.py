"""Addresses of pages, links in sentences, and moments. All text from users is escaped here or by the templates."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING
from urllib.parse import urlencode

from markupsafe import Markup, escape

from konductor_core.errors import InvalidInput
from konductor_core.values.durations import rfc3339
from konductor_core.values.guests import split_guest
from konductor_core.values.identity import ObjectRef
from konductor_core.values.names import check_name

if TYPE_CHECKING:
    from collections.abc import Collection

__all__ = ["Linker", "holder_url", "moment", "url"]


def url(namespace: str, name: str = "") -> str:
    """Return the address of an object like `mutex/table/orders`, of a pod or a holder, or of the namespace.

    Names go into the query, because browsers resolve a `..` in a path.
    """
    if not name:
        return f"/{namespace}"
    if split_guest(name)[0]:
        return holder_url(namespace, name)
    try:
        ref = ObjectRef.parse(name, namespace)
        check_name(ref.name)
    except InvalidInput:
        return holder_url(namespace, name)
    query = f"?{urlencode({'key': ref.key})}" if ref.key else ""
    return f"/{ref.namespace}/{ref.kind.lower()}/{ref.name}{query}"


def holder_url(namespace: str, name: str) -> str:
    """Return the address of a pod or a holder, also of one that is called like an object."""
    return f"/{namespace}/holder?{urlencode({'name': name})}"


def moment(at_ms: int, mode: str = "since") -> Markup:
    """Return a moment in UTC. The page's script shows the time `since` or `until` it, and keeps it current."""
    text = rfc3339(at_ms)
    return Markup('<time datetime="{0}" title="{0}" data-{1}="{2}">{3} UTC</time>').format(
        text, mode, at_ms, text[11:19]
    )


class Linker:
    """Turns the names in sentences into links. `names` are those that have a page, and `objects` are among them."""

    def __init__(self, namespace: str, names: Collection[str], objects: Collection[str]) -> None:
        self._namespace = namespace
        self._names = names
        self._objects = objects

    def linked(self, text: str, *fields: str) -> Markup:
        """Return a sentence as HTML, with one link for each name that it was made from. `fields` are in its order."""
        html = Markup("")
        for name in fields:
            if name and name in self._names and (match := re.search(rf"(?<!\S){re.escape(name)}(?![-\w/])", text)):
                html += escape(text[: match.start()]) + self.link(name)
                text = text[match.end() :]
        return html + escape(text)

    def link(self, name: str) -> Markup:
        """Return the link to an object, a pod or a holder."""
        address = url if name in self._objects else holder_url  # a holder may be called like an object
        return Markup('<a href="{}">{}</a>').format(address(self._namespace, name), name)
