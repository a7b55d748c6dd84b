"""`koncli ui`: pages in the browser that show objects, holders and waiters, live.

- `server` answers requests on loopback, and `access` decides which requests are allowed.
- `feeds` keeps the state of namespaces up to date while pages show them, and `lookups` reads what they leave out.
- `pages` turns a path into HTML: a module of `views` computes the content, and a template shows it.
- `source` connects to the Redis that everything is read from.
"""

from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from konductor_core.errors import InvalidInput, install

if TYPE_CHECKING:
    from collections.abc import Iterator

PORT: Final = 9633
"""The port is fixed, so that the address of a page works for colleagues, too."""

_UI_EXTRA_PACKAGES: Final = frozenset({"aiohttp", "jinja2", "markupsafe"})


@contextmanager
def packages() -> Iterator[None]:
    """Wrap imports of this package's modules, and raise `InvalidInput` if the extra `ui` is not installed."""
    try:
        yield
    except ModuleNotFoundError as error:
        if (error.name or "").partition(".")[0] not in _UI_EXTRA_PACKAGES:
            raise
        raise InvalidInput("the page needs packages that are not installed", hint=install("ui")) from None
