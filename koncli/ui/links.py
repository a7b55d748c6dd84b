"""Builds the URLs of pages, the links in sentences, and the HTML of times.

All text from users is escaped, here or by the templates.
"""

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
    """Return the URL of an object like `mutex/table/orders`, of a pod or a holder, or else of the namespace.

    Keys and holder names go into the query, because browsers resolve a `..` in a path.
    """
    if not name:
        return f"/{namespace}"
    guest_namespace, _holder = split_guest(name)
    if guest_namespace:  # a holder from another namespace, such as `@team-a/load`
        return holder_url(namespace, name)
    try:
        ref = ObjectRef.parse(name, namespace)
        check_name(ref.name)
    except InvalidInput:
        return holder_url(namespace, name)
    query = f"?{urlencode({'key': ref.key})}" if ref.key else ""
    return f"/{ref.namespace}/{ref.kind.lower()}/{ref.name}{query}"


def holder_url(namespace: str, name: str, at: ObjectRef | None = None) -> str:
    """Return the URL of a pod or a holder, even if its name looks like an object's.

    `at` is an object or key that the holder has used, and whose history the page must read.
    """
    query = {"name": name, "at": at.id} if at else {"name": name}
    return f"/{namespace}/holder?{urlencode(query)}"


def moment(at_ms: int, mode: str = "since") -> Markup:
    """Return a `<time>` element that shows the time of day in UTC.

    The page's script replaces the text by the duration `since` or `until` then, as `mode` says, and keeps it current.
    """
    text = rfc3339(at_ms)
    time_of_day = text[11:19]
    element = Markup('<time datetime="{0}" title="{0}" data-{1}="{2}">{3} UTC</time>')
    return element.format(text, mode, at_ms, time_of_day)


class Linker:
    """Turns the names in sentences into links.

    `names` are all names that have a page. Those that are also in `objects` lead to the page of an object, and the
    others to the page of a holder. For `at`, see `holder_url`.
    """

    def __init__(
        self, namespace: str, names: Collection[str], objects: Collection[str], at: ObjectRef | None = None
    ) -> None:
        self._namespace = namespace
        self._names = names
        self._objects = objects
        self._at = at

    def linked(self, text: str, *fields: str) -> Markup:
        """Return a sentence as HTML, with a link for each name in `fields` that has a page.

        `fields` are the names from which the sentence was made, in the order in which it has them.
        """
        html = Markup("")
        for name in fields:
            if not name or name not in self._names:
                continue
            # Match whole names only: `mutex/db` must not become a link within `mutex/db-2`.
            if match := re.search(rf"(?<!\S){re.escape(name)}(?![-\w/])", text):
                html += escape(text[: match.start()]) + self.link(name)
                text = text[match.end() :]
        return html + escape(text)

    def link(self, name: str) -> Markup:
        """Return the link to an object, a pod or a holder."""
        is_object = name in self._objects  # a holder may be called like an object
        address = url(self._namespace, name) if is_object else holder_url(self._namespace, name, self._at)
        return Markup('<a href="{}">{}</a>').format(address, name)
