"""Decides which requests are answered: those of the user's own browser.

Other users of the machine can connect to a port on loopback, and a page of another origin can point its name at it (DNS
rebinding). So each request for data must carry the secret of the address that koncli has opened, and each request must
name this machine as its host. The secret is in the arguments of the program that opens the browser, where other users
may read it: on Linux, the kernel therefore says whose connection it is.
"""

from __future__ import annotations

import os
import secrets
import sys
from contextlib import suppress
from hmac import compare_digest
from pathlib import Path
from socket import inet_aton
from typing import TYPE_CHECKING, Final

from koncli.ui.assets import SCRIPT, STYLE, source_of

if TYPE_CHECKING:
    from aiohttp import web

__all__ = ["HEADERS", "Access"]

HEADERS: Final = {
    "Cache-Control": "no-store",
    "Content-Security-Policy": f"default-src 'none'; script-src {source_of(SCRIPT)}; style-src {source_of(STYLE)}; "
    "img-src data:; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}
"""Headers of every answer. The page loads nothing from elsewhere, and runs no script but its own."""

_HOSTS: Final = frozenset({"127.0.0.1", "localhost", "::1"})
_CONNECTIONS: Final = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))


class Access:
    """The rules for one server, with a `secret` of its own."""

    def __init__(self) -> None:
        self.secret = secrets.token_urlsafe(24)

    def names_this_machine(self, request: web.Request) -> bool:
        """Return whether the request was sent to this machine's own name. A forwarded port may have another number."""
        with suppress(ValueError):
            return request.url.host in _HOSTS
        return False

    def is_allowed(self, request: web.Request) -> bool:
        """Return whether the request carries the secret, and comes from a process of this user."""
        given = request.query.get("secret", "")
        return compare_digest(given.encode(errors="replace"), self.secret.encode()) and _is_own(request)


def _is_own(request: web.Request) -> bool:
    """Return whether this user, or root, has the other end of the connection. Without that knowledge, return true.

    Under sudo, the browser is that of the user who called it.
    """
    if request.transport is None:
        return True
    users = {None, "0", str(os.getuid()), os.environ.get("SUDO_UID")}
    peer, here = map(request.transport.get_extra_info, ("peername", "sockname"))
    return peer is None or _owner_of(_written(*peer), _written(*here)) in users


def _owner_of(near: str, far: str) -> str | None:
    """Return the uid of the socket that is connected from `near` to `far`, or None if the system hides it.

    Both addresses count whole. A closed connection between the same ports is listed as one of root.
    """
    for path in _CONNECTIONS:
        with suppress(OSError):
            for line in path.read_text(encoding="ascii").splitlines()[1:]:
                _, local, remote, _, _, _, _, user, *_ = line.split()
                if local.endswith(near) and remote.endswith(far):  # the second file has 12 bytes before it
                    return user
    return None


def _written(host: str, port: int) -> str:
    """Return an IPv4 address and a port as the kernel writes them there: `0100007F:25A1`."""
    return f"{int.from_bytes(inet_aton(host), sys.byteorder):08X}:{port:04X}"
