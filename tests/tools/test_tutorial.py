"""`make tutorial` installs in its own kind cluster or in the named context, and changes no other."""

import os
import subprocess

import pytest

from tests.deploy.rendering import ROOT
from tests.support import needs
from tests.support.kuberc import without_built_in_defaults
from tools.cluster.images import OWN
from tools.podman import DOCKERFILE, Podman
from tools.tutorial import __main__ as tool

pytestmark = pytest.mark.server

KIND = """case $1 in
get) echo "$CLUSTERS" ;;
create | export) echo kind > "${4#--kubeconfig=}" ;;
esac"""
KUBECTL = """case "$*" in
"config view"*) echo "$5" ;;
*" get "*" namespace "*) echo "$NAMESPACE" ;;
*" get "*" crd "*) echo "$CRD" ;;
*" get "*" nodes "*) echo "$LABELLED" ;;
*"rollout status"*) [ -z "$UNREADY" ] ;;
esac"""
OURS = "konductor-system konductor-tutorial"
LABEL = "app.kubernetes.io/managed-by=konductor-tutorial"


@pytest.fixture
def tutorial(machine, tmp_path):
    def run(*arguments, programs=("docker", "kind", "kubectl", "make", "minikube"), **variables):
        before = (tmp_path / "config").read_text()
        command = "tools.tutorial", f"--folder={tmp_path / 'my files'}", *arguments
        done, calls = machine(*command, programs=programs, scripts={"kind": KIND, "kubectl": KUBECTL}, **variables)
        assert (tmp_path / "config").read_text() == before
        own = f"kubectl --kubeconfig={tmp_path / 'my files/kubeconfig.new'} "
        assert all(call.startswith((own, "kubectl config view")) for call in calls if call.startswith("kubectl"))
        return done, [
            without_built_in_defaults(call.replace(own, "kubectl ")) if call.startswith(own) else call for call in calls
        ]

    return run


def starting(calls, words):
    return [call for call in calls if call.startswith(words)]


def test_it_creates_a_kind_cluster_that_stays_and_says_how_to_reach_and_delete_it(tutorial, tmp_path):
    done, calls = tutorial(CLUSTERS="kind")
    assert done.returncode == 0, done.stderr
    assert [call.split()[1] for call in starting(calls, "kind")] == ["get", "create", "load", "load", "load"]
    assert starting(calls, "kind load") == [f"kind load docker-image --name=konductor-tutorial {each}" for each in OWN]
    assert starting(calls, "kubectl label") == [f"kubectl label nodes --all {LABEL}"]
    assert len(starting(calls, "kubectl apply")) == 1
    assert "kind delete cluster --name=konductor-tutorial" in done.stdout
    (source,) = (line for line in done.stdout.splitlines() if line.startswith("  . "))
    script = f'{source}; cat "$KUBECONFIG"; echo "${{KONDUCTOR_REDIS_URL-unset}}"'
    env = {**os.environ, "KONDUCTOR_REDIS_URL": "redis://production"}
    assert subprocess.check_output(["sh", "-c", script], env=env, text=True).split() == ["kind", "unset"]


def test_a_second_call_keeps_the_cluster_and_restarts_konductor_with_the_new_images(tutorial):
    done, calls = tutorial(CLUSTERS="kind konductor-tutorial", LABELLED="node/a", NAMESPACE=OURS, CRD="crd")
    assert done.returncode == 0, done.stderr
    assert not starting(calls, "kind create")
    assert starting(calls, "kubectl -n konductor-system rollout restart")


def test_a_kind_cluster_that_only_has_the_same_name_is_left_alone(tutorial):
    done, calls = tutorial(CLUSTERS="konductor-tutorial")
    assert done.returncode == 1
    assert "CONTEXT=kind-konductor-tutorial" in done.stderr
    assert "kind delete" not in done.stderr, "the cluster may be somebody else's"
    assert [call.split()[1] for call in calls if not call.startswith("docker info")] == ["get", "export", "get"]
    assert f"--selector={LABEL}" in calls[-1]


def test_a_named_context_gets_the_images_through_the_users_command(tutorial, tmp_path):
    done, calls = tutorial("--context=test", "--load=minikube image load")
    assert done.returncode == 0, done.stderr
    assert not starting(calls, "kind")
    assert starting(calls, "minikube") == [f"minikube image load {each}" for each in OWN]
    assert (tmp_path / "my files/kubeconfig").read_text() == "--context=test\n"
    assert (tmp_path / "my files/kubeconfig").stat().st_mode & 0o077 == 0
    assert "kubectl --context=test delete -k tools/tutorial" in done.stdout


@pytest.mark.parametrize(
    "namespace, crd, reads", [("konductor-system", "", 1), ("konductor-system Helm", "crd", 1), ("", "crd", 2)]
)
def test_another_installation_is_left_alone_and_the_shell_keeps_its_cluster(tutorial, tmp_path, namespace, crd, reads):
    tutorial()
    done, calls = tutorial("--context=production", NAMESPACE=namespace, CRD=crd)
    assert done.returncode == 1
    assert "so nothing was changed" in done.stderr
    assert [call.split()[:2] for call in calls] == [["kubectl", "config"], *[["kubectl", "get"]] * reads]
    assert (tmp_path / "my files/kubeconfig").read_text() == "kind\n"


@pytest.mark.parametrize(
    "arguments, programs, remedy",
    [
        ((), ("kubectl", "docker"), "a kind cluster needs kind. To use a cluster that you have"),
        (("--load=minikube image load",), ("kubectl", "docker", "kind"), "add CONTEXT=NAME"),
        (("--context=test",), ("kubectl",), "needs a running Docker, or podman"),
    ],
)
def test_what_is_missing_is_named_and_the_current_context_is_not_used_instead(tutorial, arguments, programs, remedy):
    done, calls = tutorial(*arguments, programs=programs)
    assert (done.returncode, starting(calls, "kubectl apply")) == (1, [])
    assert remedy in done.stderr


def test_an_installation_that_does_not_become_ready_says_where_to_look(tutorial):
    done, _ = tutorial("--context=test", UNREADY="1")
    assert done.returncode == 1
    assert "describe pods says why" in done.stderr


def test_a_failed_build_ends_with_podmans_output(monkeypatch, tmp_path):
    def podman(_, verb, *arguments):
        return subprocess.CompletedProcess(arguments, int(verb == "build"), "", "no space left on device\n")

    monkeypatch.setattr(Podman, "call", podman)
    monkeypatch.setattr(tool, "prepare", lambda *_: Podman(tmp_path).build(DOCKERFILE, "koncli"))
    monkeypatch.setattr("sys.argv", ["tutorial"])
    with pytest.raises(SystemExit, match="no space left on device\npodman could not build koncli"):
        tool.main()


@pytest.mark.extended
def test_only_the_command_line_names_a_context():
    def recipe(*words):
        command = [needs.program("make"), "--dry-run", "-C", ROOT, "tutorial", *words]
        env = {"PATH": os.environ["PATH"], "CONTEXT": "production", "LOAD": "high"}
        return subprocess.check_output(command, env=env, text=True)

    assert "--context='' --load=''" in recipe()
    assert "--context='test' --load='a b'" in recipe("CONTEXT=test", "LOAD=a b")
