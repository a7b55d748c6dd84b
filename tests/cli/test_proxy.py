"""`Proxy` with a real kubectl, in front of an API server that gives prepared answers."""

import json
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from koncli.cluster.kubectl import KubectlError
from koncli.cluster.proxy import MAX_RETRIES, Proxy
from tests.support import needs

pytestmark = pytest.mark.extended

JOB = "/apis/batch/v1/namespaces/etl/jobs/load"


class Api(BaseHTTPRequestHandler):
    """Notes each request, and takes the first of the server's `answers`: a status, a body and headers."""

    def answer(self):
        if "/version?" in self.path:  # Google's kubectl asks that at its start, to choose among its versions
            self.send_error(404)
            return
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.server.requests.append((self.command, self.path, self.headers["Content-Type"], json.loads(body or "null")))
        status, text, headers = self.server.answers.pop(0) if self.server.answers else (200, "{}", {})
        self.send_response(status)
        # Without a length, kubectl passes the answer on at once. Go's server then closes the request's body, and if
        # kubectl has not yet read that body's end, it drops its HTTP/1 connection to this server, and cuts the answer.
        self.send_header("Content-Length", str(len(text.encode())))
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PATCH = do_DELETE = answer  # noqa: N815 - the names that the base class calls

    def log_message(self, *_):
        pass


def failure(code, headers=None, **fields):
    return code, json.dumps({"kind": "Status", "message": "why", **fields}), headers or {}


@pytest.fixture
def server():
    with HTTPServer(("127.0.0.1", 0), Api) as made:
        made.requests, made.answers = [], []
        threading.Thread(target=made.serve_forever, args=(0.01,)).start()
        yield made
        made.shutdown()


@pytest.fixture
def proxy(server, tmp_path):
    """A proxy to a cluster whose URL has a path. Each start of kubectl adds its arguments to the file `starts`."""
    kubectl = tmp_path / "kubectl"
    kubectl.write_text(f'#!/bin/sh\necho "$*" >> {tmp_path}/starts\nexec {needs.program("kubectl")} "$@"\n')
    kubectl.chmod(0o755)
    command = (str(kubectl), f"--server=http://127.0.0.1:{server.server_port}/clusters/dev")
    with closing(Proxy(command, "etl", {"HOME": str(tmp_path)})) as made:
        yield made


def test_one_kubectl_passes_on_each_request_as_it_is(server, proxy, tmp_path):
    assert proxy.request("DELETE", JOB, {"preconditions": {"uid": "u"}}) == "{}"
    proxy.request("PATCH", f"{JOB}?dryRun=All", {"metadata": {}})
    assert server.requests == [
        ("DELETE", f"/clusters/dev{JOB}", "application/json", {"preconditions": {"uid": "u"}}),
        ("PATCH", f"/clusters/dev{JOB}?dryRun=All", "application/merge-patch+json", {"metadata": {}}),
    ]
    assert len((tmp_path / "starts").read_text().splitlines()) == 1


@pytest.mark.parametrize("folder_name", ["t", "t" * 100], ids=["short", "long"])
def test_only_the_user_reaches_the_socket_and_only_until_it_is_closed(proxy, tmp_path, monkeypatch, folder_name):
    (tmp_path / folder_name).mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / folder_name))
    proxy.request("GET", JOB)
    socket_path = Path((tmp_path / "starts").read_text().partition("--unix-socket=")[2].split()[0])
    assert (socket_path.is_socket(), socket_path.parent.stat().st_mode & 0o777) == (True, 0o700)
    proxy.close()
    assert not socket_path.parent.exists()


def test_only_the_namespace_and_the_discovery_are_passed_on(server, proxy):
    accepted = ["/apis", "/api/v1", "/apis/batch/v1", "/api/v1/namespaces/etl/pods"]
    for path in accepted:
        proxy.request("GET", path)
    for path in ("/api/v1/secrets", "/api/v1/namespaces/etl", "/api/v1/namespaces/etl2/pods"):
        with pytest.raises(KubectlError, match="the request has failed with 403"):
            proxy.request("GET", path)
    assert len(server.requests) == len(accepted)


@pytest.mark.parametrize(
    "answer, text",
    [
        (failure(404, reason="NotFound"), "Error from server (NotFound): why"),
        (failure(400), "Error from server: why"),
        (failure(503, reason="ServiceUnavailable"), "Error from server (ServiceUnavailable): why"),
        ((404, "no route\n", {}), "the request has failed with 404 Not Found: no route"),
    ],
)
def test_only_a_status_counts_as_an_answer_of_the_api_server(server, proxy, answer, text):
    server.answers = [answer]
    with pytest.raises(KubectlError) as raised:
        proxy.request("GET", JOB)
    assert str(raised.value) == text


def test_a_request_is_repeated_while_a_busy_server_asks_for_that_but_not_without_end(server, proxy):
    busy = failure(429, {"Retry-After": "0"}, reason="TooManyRequests")
    server.answers = [busy] * MAX_RETRIES
    assert proxy.request("GET", JOB) == "{}"
    server.answers = [busy] * (MAX_RETRIES + 1)
    with pytest.raises(KubectlError, match="TooManyRequests"):
        proxy.request("GET", JOB)


def test_a_kubectl_that_cannot_start_says_why(tmp_path):
    command = (needs.program("kubectl"), "--context=misspelt")
    with (
        closing(Proxy(command, "etl", {"HOME": str(tmp_path)})) as proxy,
        pytest.raises(KubectlError, match="misspelt"),
    ):
        proxy.request("GET", JOB)
