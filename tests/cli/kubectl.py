"""A stand-in for kubectl: the calls that koncli makes, answered from files, and real forwards to local servers.

`Kubectl` prepares the files and puts the program on the PATH. The program is this module, run with its folder:

CONTEXT/NAMESPACE     the content of the Secret in a namespace, as JSON
addresses             JSON: `pod/x:port` or `service/x:port` → port of this machine; an IP address → `pod/x`
persistentvolumeclaims  JSON: a name → a claim of Redis
statefulsets,pods     JSON: a name → the StatefulSet of Redis, or a pod
pods                  JSON: a name → a pod of the namespace
deployments           JSON: a name → Konductor's Deployment
objects               JSON: a name → an object of any kind and namespace, for the lists of `doctor`
documents             JSON: a path of the API, or KIND/NAME → its answer
refusal               JSON: a word of the arguments → the error of such a call
login                 text of a login program, which waits until this file is removed
hangs                 while this exists, new connections are accepted, and nothing is forwarded
calls                 the arguments of each call
"""

import json
import os
import signal
import socket
import sys
import threading
import time
from base64 import b64encode
from contextlib import suppress
from itertools import dropwhile
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

if TYPE_CHECKING:
    from collections.abc import Mapping


class Kubectl:
    """The cluster of a test: contexts in a kubeconfig, and the program `kubectl`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        (folder / "bin").mkdir(parents=True)
        program = folder / "bin" / "kubectl"
        program.write_text(f'#!/bin/sh\nexec {sys.executable} -I -S {Path(__file__)} {folder} "$@"\n')
        program.chmod(0o755)
        self.kubeconfig = folder / "kubeconfig"
        self.context("dev", "etl")

    def prepare(self, env: dict[str, str]) -> None:
        """Give an environment the program and the kubeconfig, and no other way to Redis."""
        env["PATH"] = f"{self.folder / 'bin'}:{env['PATH']}"
        env["KUBECONFIG"] = str(self.kubeconfig)
        del env["KONDUCTOR_REDIS_URL"], env["KONDUCTOR_NAMESPACE"]

    def context(self, current: str, namespace: str) -> None:
        """Choose the current context and the namespace of all."""
        contexts = "".join(f"- context:\n    namespace: {namespace}\n  name: {name}\n" for name in ("dev", "prod"))
        self.kubeconfig.write_text(f"contexts:\n{contexts}current-context: {current}\n")

    def secret(self, namespace: str, url: str, *, context: str = "dev", **more: str) -> None:
        """Create the Secret of a namespace."""
        (self.folder / context).mkdir(exist_ok=True)
        (self.folder / context / namespace).write_text(json.dumps({"redis-url": url, **more}))

    def write(self, name: str, content: Mapping[str, Any] | str) -> None:
        """Write one of the program's files."""
        (self.folder / name).write_text(content if isinstance(content, str) else json.dumps(content))

    @property
    def calls(self) -> list[str]:
        """The arguments of each call so far, without those that every call has."""
        path = self.folder / "calls"
        return path.read_text().splitlines() if path.exists() else []

    def forwards(self) -> list[int]:
        """Return the process IDs of the forwards that run."""
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            try:
                command = (process / "cmdline").read_bytes().split(b"\0")
            except OSError:
                continue
            if b"port-forward" in command and str(self.folder).encode() in command:
                found.append(int(process.name))
        return found

    def kill_forwards(self) -> None:
        """Kill all forwards, as the end of the pod or of the API server does."""
        for pid in self.forwards():
            os.kill(pid, signal.SIGKILL)


# ------------------------------------------------------------------- the program


def _read(folder: Path, name: str) -> dict[str, Any]:
    path = folder / name
    return json.loads(path.read_text()) if path.exists() else {}


def _fail(text: str) -> NoReturn:
    sys.stderr.write(text + "\n")
    sys.exit(1)


def _main(folder: Path, context: str, timeout: str, *arguments: str) -> None:
    if not (context.startswith("--context=") and timeout.startswith("--request-timeout=")):
        _fail(f"error: unexpected {context} {timeout}")
    if arguments[0] == "get":
        # The user's preferences give `get` an output format, which only an option overrides.
        if arguments[1] != "--output=":
            _fail("error: --raw and --output are mutually exclusive")
        arguments = ("get", *dropwhile(lambda word: word.endswith(("=", "=false")), arguments[1:]))
    with (folder / "calls").open("a") as calls:
        calls.write(" ".join((context, *arguments)) + "\n")
    if (login := folder / "login").exists():
        _log_in(login)
    for word, text in _read(folder, "refusal").items():
        if word in arguments:
            _fail(text)
    _answer(folder, context, arguments)


def _answer(folder: Path, context: str, arguments: tuple[str, ...]) -> None:
    if arguments[0] == "get" and (document := _read(folder, "documents").get(arguments[-1])):
        print(json.dumps(document))  # noqa: T201
    elif arguments[:3] == ("get", "-o", "json"):
        _list(folder, *arguments[3:])
    elif arguments[:2] == ("get", "--raw"):
        _get_secret(folder / context.partition("=")[2], arguments[2].split("/"))
    elif arguments[:2] == ("get", "pods"):
        address = arguments[4].rpartition("=")[2]
        print(_read(folder, "addresses").get(address, ""))  # noqa: T201
    elif listed := {"deployments", "persistentvolumeclaims", "statefulsets,pods", "pods"}.intersection(arguments):
        print(json.dumps({"items": [*_read(folder, listed.pop()).values()]}))  # noqa: T201
    elif arguments[:2] == ("get", "namespaces"):
        for path in sorted((folder / context.partition("=")[2]).iterdir()):
            print(f"namespace/{path.name}")  # noqa: T201
    elif arguments[:3] == ("port-forward", "--address=127.0.0.1", "-n"):
        _forward(folder, arguments[4], int(arguments[5].removeprefix(":")))
    else:
        _fail(f"error: unexpected {arguments}")


def _list(folder: Path, resources: str, *options: str) -> None:
    """Print the objects of some kinds. Like kubectl, print those of the others if a kind is forbidden, and fail."""
    refusals = _read(folder, "refusal")
    plurals = [name.partition(".")[0] for name in resources.split(",") if name not in refusals]
    given = dict(option.partition("=")[::2] for option in options)
    items = [
        body
        for body in _read(folder, "objects").values()
        if any(plural.startswith(body["kind"].lower()) for plural in plurals)
        and given.get("--namespace") in {None, body["metadata"].get("namespace")}
        and given.get("--selector") in {None, *body["metadata"].get("labels", {})}
    ]
    print(json.dumps({"items": items}))  # noqa: T201
    for name in resources.split(","):
        if name in refusals:
            _fail(refusals[name])


def _log_in(login: Path) -> NoReturn:
    sys.stderr.write(login.read_text())
    sys.stderr.flush()
    while login.exists():
        time.sleep(0.01)  # noqa: TID251 - this program imports nothing of the tests
    _fail("Unable to connect to the server: context deadline exceeded")


def _get_secret(context: Path, path: list[str]) -> None:
    _, api, version, _, namespace, kind, name = path
    if [api, version, kind, name] != ["api", "v1", "secrets", "konductor-connection"]:
        _fail(f"Error from server (BadRequest): {path}")
    content = _read(context, namespace)
    if not content:
        _fail('Error from server (NotFound): secrets "konductor-connection" not found')
    data = {key: b64encode(text.encode()).decode() for key, text in content.items()}
    print(json.dumps({"kind": "Secret", "data": data}))  # noqa: T201


def _forward(folder: Path, target: str, port: int) -> None:
    leads_to = _read(folder, "addresses").get(f"{target}:{port}")
    if leads_to is None:
        _fail(f'Error from server (NotFound): "{target}" not found')
    listener = socket.create_server(("127.0.0.1", 0))
    print(f"Forwarding from 127.0.0.1:{listener.getsockname()[1]} -> {port}", flush=True)  # noqa: T201
    held = []
    while True:
        near, _ = listener.accept()
        print(f"Handling connection for {port}", flush=True)  # noqa: T201
        if (folder / "hangs").exists():
            held.append(near)
            continue
        try:
            far = socket.create_connection(("127.0.0.1", leads_to))
        except OSError:
            _fail("error: lost connection to pod")
        for ends in ((near, far), (far, near)):
            threading.Thread(target=_copy, args=ends, daemon=True).start()


def _copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    for end in (source, target):
        with suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)


if __name__ == "__main__":
    _main(Path(sys.argv[1]), *sys.argv[2:])
