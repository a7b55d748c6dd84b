"""The default options in the user's preferences for kubectl do not change koncli's calls."""

import json
import re
import subprocess
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from koncli.cluster.connection import Cluster
from koncli.cluster.kubectl import KubectlError, output_of
from koncli.cluster.kuberc import BUILT_IN_DEFAULTS, with_built_in_defaults
from koncli.rerun.api import KubernetesApi
from tests.support import needs
from tests.support.kuberc import USUAL, home_with

GET = " ".join(BUILT_IN_DEFAULTS["get"])
EXEC = " ".join(BUILT_IN_DEFAULTS["exec"])


@pytest.mark.parametrize(
    "given, expected",
    [
        ("get pods -o json", f"get {GET} pods -o json"),
        ("--context=dev -n delete get pods", f"--context=dev -n delete get {GET} pods"),
        ("exec web -- kubectl get pods", f"exec {EXEC} web -- kubectl get pods"),
        ("auth can-i get pods", "auth can-i get pods"),
        ("--help", "--help"),
    ],
)
def test_the_defaults_follow_the_command_so_that_the_callers_options_count(given, expected):
    assert with_built_in_defaults(given.split()) == expected.split()


@pytest.mark.extended
@pytest.mark.parametrize("command", BUILT_IN_DEFAULTS)
def test_they_are_the_defaults_that_kubectls_help_names(command, tmp_path):
    arguments = [needs.program("kubectl"), command, "--help"]
    text = subprocess.check_output(arguments, env={"HOME": str(tmp_path)}, text=True)
    documented = {option.replace("'", "") for option in re.findall(r"(--[a-z-]+=\S*):\n", text)}
    assert set(BUILT_IN_DEFAULTS[command]) <= documented


@pytest.mark.server
def test_a_kubectl_from_before_an_option_is_called_without_the_defaults_and_no_other_failure_is_repeated(tmp_path):
    kubectl, calls = tmp_path / "kubectl", tmp_path / "calls"
    kubectl.write_text(f"""#!/bin/sh
echo "$*" >> {calls}
case "$*" in
  *--interactive*) echo 'error: unknown flag: --interactive' >&2; exit 1 ;;
  get*) echo 'error: unknown flag: --misspelt' >&2; exit 1 ;;
esac
echo "$*"
""")
    kubectl.chmod(0o755)
    assert output_of([str(kubectl), "delete", "pod", "p"], {}) == "delete pod p\n"
    with pytest.raises(KubectlError, match="misspelt"):
        output_of([str(kubectl), "get", "--misspelt"], {})
    assert len(calls.read_text().splitlines()) == 3


class Api(BaseHTTPRequestHandler):
    """Answers each request with an object, and notes its method and the user that it impersonates."""

    def answer(self):
        self.server.requests.append((self.command, self.headers["Impersonate-User"]))
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"metadata": {"uid": "u"}, "items": []}')

    do_GET = do_POST = do_DELETE = answer  # noqa: N815 - the names that the base class calls

    def log_message(self, *_):
        pass


@pytest.mark.extended
def test_a_real_kubectl_sends_the_requests_and_still_reads_the_rest_of_the_preferences(tmp_path):
    kubectl = Path(needs.program("kubectl"))
    if "--kuberc" not in subprocess.check_output([kubectl, "options"], text=True):
        needs.skip("kubectl 1.34 or newer", "a newer kubectl on the path")
    defaults = USUAL | {"create": {"output": "yaml"}, "get": {"output": "wide", "as": "jane"}}
    defaults["proxy"] = {"port": "8080", "api-prefix": "/k8s/", "reject-methods": "DELETE", "accept-hosts": "^x$"}
    env = {"PATH": str(kubectl.parent), "HOME": home_with(tmp_path, defaults)}
    with HTTPServer(("127.0.0.1", 0), Api) as server:
        server.requests = []
        cluster = {"name": "dev", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
        kubeconfig = {"contexts": [{"name": "dev", "context": {"cluster": "dev"}}], "clusters": [cluster]}
        (tmp_path / ".kube/config").write_text(json.dumps(kubeconfig))
        threading.Thread(target=server.serve_forever).start()
        try:
            assert Cluster("dev", env, 60_000).installation() == "u"
            with closing(KubernetesApi("dev", "etl", env)) as api:
                api.delete_job("load", "u")
                assert api.create_job({"metadata": {"name": "load"}}) == "u"
        finally:
            server.shutdown()
    assert server.requests == [("GET", "jane"), ("DELETE", None), ("POST", None)]
