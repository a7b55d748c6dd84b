"""Decides which requests `koncli ui` answers: only those of the user's own browser.

Other users of the machine can connect to a port on loopback, and a foreign site can point its own name at loopback (DNS
rebinding). So each request for data must carry the secret from the URL that koncli has opened, and each request must
name this machine as its host.

The secret is in the arguments of the program that opens the browser, where other users may read it. On Linux, this
module therefore also looks up in /proc/net which user owns the connection.
"""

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

_LOOPBACK_HOSTS: Final = frozenset({"127.0.0.1", "localhost", "::1"})
_SOCKET_TABLES: Final = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))


class Access:
    """Checks the requests to one server, against a random secret that is new for each server."""

    def __init__(self) -> None:
        self.secret = secrets.token_urlsafe(24)

    def names_this_machine(self, request: web.Request) -> bool:
        """Return whether the request's host is a name of loopback. Any port passes, as it may be a forwarded one."""
        with suppress(ValueError):
            return request.url.host in _LOOPBACK_HOSTS
        return False

    def is_allowed(self, request: web.Request) -> bool:
        """Return whether the request carries the secret, and comes from a process of this user."""
        given_secret = request.query.get("secret", "")
        return compare_digest(given_secret.encode(errors="replace"), self.secret.encode()) and _comes_from_this_user(
            request
        )


def _comes_from_this_user(request: web.Request) -> bool:
    """Return whether this user, or root, owns the client's end of the connection. True if the owner is unknown.

    Under sudo, the browser belongs to the user who called sudo, so that user is allowed too.
    """
    if request.transport is None:
        return True
    allowed_uids = {None, "0", str(os.getuid()), os.environ.get("SUDO_UID")}
    client_address = request.transport.get_extra_info("peername")
    server_address = request.transport.get_extra_info("sockname")
    return (
        client_address is None
        or _owner_of(_in_proc_format(*client_address), _in_proc_format(*server_address)) in allowed_uids
    )


def _owner_of(local_address: str, remote_address: str) -> str | None:
    """Return the uid of the socket with these two addresses, or None if the system hides it.

    Hosts are compared as well as ports: a closed connection between the same ports is listed as one of root.
    """
    for path in _SOCKET_TABLES:
        with suppress(OSError):
            for line in path.read_text(encoding="ascii").splitlines()[1:]:
                _, local, remote, _, _, _, _, uid, *_ = line.split()
                # In tcp6, an IPv4 address has a prefix of 12 bytes.
                if local.endswith(local_address) and remote.endswith(remote_address):
                    return uid
    return None


def _in_proc_format(host: str, port: int) -> str:
    """Return an IPv4 address and a port as /proc/net/tcp has them, such as `0100007F:25A1`."""
    return f"{int.from_bytes(inet_aton(host), sys.byteorder):08X}:{port:04X}"
