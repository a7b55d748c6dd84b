"""Sends any number of requests to the Kubernetes API through one `kubectl proxy`.

Each start of kubectl costs processor time, a TLS handshake and perhaps a run of a login plugin. kubectl can take a List
of objects in one call, but `kubectl delete` then sends no precondition on an object's uid, and `kubectl create` goes on
after an object was refused. Through the proxy, each request has its own options and its own answer.

Whoever reaches the proxy has the user's rights. So it listens on no port, but on a Unix socket in a folder that only
the user may enter, and it passes on only the requests for one namespace, and for the discovery of kinds.
"""

import json
import re
import socket
import tempfile
import time
from contextlib import closing, suppress
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import TYPE_CHECKING, Final

from koncli.cluster.kubectl import Background, KubectlError
from koncli.cluster.kuberc import with_built_in_defaults

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from http.client import HTTPResponse

    from konductor_core.values.shapes import Json

__all__ = ["Proxy"]

TIMEOUT_SECONDS: Final = 60.0
"""The longest wait for the proxy's start, and for each part of an answer."""
MAX_RETRIES: Final = 10
"""How often a request is repeated if a busy server answers with `Retry-After`. kubectl has the same limit."""
_BUSY_STATUSES: Final = frozenset({HTTPStatus.TOO_MANY_REQUESTS, *range(500, 600)})
_MAX_PARENT_BYTES: Final = 70
"""The longest path of a folder for temporary files that leaves room for the socket, whose path may have 103 bytes."""
_READY: Final = re.compile(r"^Starting to serve on ", re.MULTILINE)


class Proxy:
    """One `kubectl proxy` for a namespace, which runs from the first request until `close`.

    `kubectl` is the program with its global options, such as the context.
    """

    def __init__(self, kubectl: Sequence[str], namespace: str, env: Mapping[str, str]) -> None:
        self._kubectl = kubectl
        self._accepted_paths = f"^/apis$|^/(api|apis/[^/]+)/[^/]+(/namespaces/{re.escape(namespace)}/.+)?$"
        self._process = Background(env, TIMEOUT_SECONDS)
        self._folder: tempfile.TemporaryDirectory[str] | None = None

    def request(self, method: str, path: str, body: Json | None = None) -> str:
        """Send a request, and return the body of the answer. The body of a `PATCH` is a JSON merge patch.

        Raises `KubectlError`. If the API server has refused the request, the text has the form that kubectl prints:
        `Error from server (NotFound): …`.
        """
        socket_path = self._start()
        response, text = _send(socket_path, method, path, body)
        for _ in range(MAX_RETRIES):
            is_busy = response.status in _BUSY_STATUSES
            pause_s = response.getheader("Retry-After", "")
            if not is_busy or not pause_s.isdecimal():
                break
            time.sleep(int(pause_s))  # noqa: TID251 - the server has asked for this pause
            response, text = _send(socket_path, method, path, body)
        if response.status >= HTTPStatus.MULTIPLE_CHOICES:
            raise KubectlError(_error_text(response, text))
        return text

    def close(self) -> None:
        """End kubectl, wait until it has ended, and remove its socket."""
        self._process.end()
        if self._folder is not None:
            self._folder.cleanup()
            self._folder = None

    def _start(self) -> str:
        """Start kubectl unless it runs, and return the path of its socket. Raises `KubectlError`."""
        if self._folder is None:
            self._folder = _private_folder()
        socket_path = str(Path(self._folder.name, "api"))
        if not self._process.is_running():
            program, *options = self._kubectl
            # The URL of a cluster behind a gateway such as Rancher has a path, which each request must begin with.
            options += ["proxy", f"--unix-socket={socket_path}", "--append-server-path=true"]
            options.append(f"--accept-paths={self._accepted_paths}")
            self._process.start([program, *with_built_in_defaults(options)], _READY, "kubectl proxy")
        return socket_path


def _private_folder() -> tempfile.TemporaryDirectory[str]:
    """Create a folder that only the user may enter, and whose path is short enough. Raises `KubectlError`."""
    try:
        is_short = len(tempfile.gettempdirb()) <= _MAX_PARENT_BYTES
        parent = None if is_short else "/tmp"  # noqa: S108 - the folder in it is new, and has a random name
        return tempfile.TemporaryDirectory(prefix="koncli-", dir=parent)
    except OSError as error:
        raise KubectlError(f"kubectl proxy needs a folder for temporary files: {error}") from None


def _send(socket_path: str, method: str, path: str, body: Json | None) -> tuple[HTTPResponse, str]:
    """Send one request to the proxy; return the response and its body. Raises `KubectlError` if there is none."""
    headers = {
        "Accept": "application/json",
        "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json",
        "User-Agent": "koncli",  # the API server makes this the manager of the fields that a request sets
    }
    try:
        with closing(HTTPConnection("localhost")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(TIMEOUT_SECONDS)
            connection.sock.connect(socket_path)
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response, response.read().decode(errors="replace")
    except (OSError, HTTPException) as error:
        raise KubectlError(f"Unable to connect to the server: {error}") from None


def _error_text(response: HTTPResponse, text: str) -> str:
    """Return the message for a failed request.

    Only a Status counts as the API server's answer. The 404 of a gateway does not prove that an object is gone.
    """
    with suppress(ValueError):
        status = json.loads(text)
        if isinstance(status, dict) and status.get("kind") == "Status":
            reason = f" ({status['reason']})" if status.get("reason") else ""
            return f"Error from server{reason}: {status.get('message', response.reason)}"
    return f"the request has failed with {response.status} {response.reason}: {text.strip()}"
