"""`make deploy` without a cluster: what it builds for, and what it says about a failure."""

import json
import os
import subprocess
import sys

import pytest

from tests.cli.redis_pods import pod, stateful_set
from tests.deploy.rendering import ROOT
from tests.support.kuberc import without_built_in_defaults
from tools.install.failures import causes
from tools.install.platforms import choose_platform

AMD, ARM = "linux/amd64", "linux/arm64"
KUBECTL = """case "$*" in
config*) echo test ;;
*" nodes "*) [ "$NODES" ] && echo "$NODES" ;;
*statefulsets*) echo "$PODS" ;;
esac"""
WEBHOOK = {"name": "webhook", "ownerReferences": [{"kind": "ReplicaSet", "controller": True}]}


@pytest.mark.parametrize(
    "nodes, build_args, default, platform, warning",
    [
        ([AMD, AMD], "--build-arg A=b", "", AMD, ""),
        ([ARM, "windows/amd64"], "", "", ARM, ""),
        ([AMD, ARM], "", "", "", f"add BUILD_ARGS=--platform={AMD},{ARM}"),
        ([], "", "", "", "no Linux node"),
        ([], f"--platform={AMD}", "", "", ""),
        ([AMD, ARM], f"--platform={AMD},{ARM}/v8", "", "", ""),
        ([AMD, ARM], f"--platform {AMD} --platform {ARM}", "", "", ""),
        ([AMD], f"--platform {ARM}", AMD, "", f"do not run on the cluster's {AMD} nodes"),
        ([ARM], "--arch arm64", "", "", ""),
        ([AMD, ARM], "", ARM, ARM, f"do not run on the cluster's {AMD} nodes"),
    ],
)
def test_the_nodes_choose_the_platform_unless_the_user_has(nodes, build_args, default, platform, warning):
    choice = choose_platform(nodes, build_args.split(), {"DOCKER_DEFAULT_PLATFORM": default})
    assert (choice.platform, bool(choice.warning)) == (platform, bool(warning))
    assert warning in choice.warning


@pytest.mark.parametrize(
    "unready, is_blamed",
    [
        (pod("", "ImagePullBackOff", **WEBHOOK), True),
        (pod("", "CrashLoopBackOff", **WEBHOOK), False),
        (pod("old", "ImagePullBackOff"), False),
    ],
)
def test_pull_secrets_are_blamed_only_for_an_image_of_konductor_that_was_not_pulled(unready, is_blamed):
    lines = causes([stateful_set(), unready, pod("new", name="healthy")], "kubectl")
    assert ("pullSecrets" in lines[0]) == is_blamed
    assert lines[-1].endswith(f"describe pod {unready['metadata']['name']}")


@pytest.fixture
def deploy(tmp_path):
    """Return a function that runs the real Makefile with stand-ins, and returns the result and the calls."""
    scripts = {
        "kubectl": KUBECTL,
        "helm": 'exit "$HELM_CODE"',
        "docker": '[ "$1" != build ] || [ "$BUILDX_NO_DEFAULT_ATTESTATIONS" = 1 ]',
        "python": f'[ "$2" != tools.install ] || exec "{sys.executable}" "$@"',
    }
    programs, calls = tmp_path / "bin", tmp_path / "calls"
    programs.mkdir()
    calls.touch()
    (tmp_path / ".made").touch()
    for name, script in scripts.items():
        (programs / name).write_text(f'#!/bin/sh\necho {name} "$@" >> "{calls}"\n{script}\n')
        (programs / name).chmod(0o755)

    def run(*arguments, processor="s390x", pods=(), helm_code=0):
        node = {"status": {"nodeInfo": {"operatingSystem": "linux", "architecture": processor}}}
        env = {
            "PATH": f"{programs}:{os.environ['PATH']}",
            "NODES": processor and json.dumps({"items": [node]}),
            "PODS": json.dumps({"items": pods}),
            "HELM_CODE": str(helm_code),
        }
        command = ["make", "deploy", f"VENV={tmp_path}", "IMAGES=registry.example/a", *arguments]
        done = subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, check=False)
        lines = calls.read_text().splitlines(keepends=True)
        return done, "".join(without_built_in_defaults(line) if line.startswith("kubectl") else line for line in lines)

    return run


@pytest.mark.server
@pytest.mark.parametrize(
    "processor, build_args, options",
    [
        ("s390x", "--label 'a b'", "--platform=linux/s390x --label a b"),
        ("s390x", f"--platform {ARM}", f"--platform {ARM}"),
        pytest.param("", "--pull", "--pull", id="nodes are forbidden"),
    ],
)
def test_all_images_are_built_for_that_platform_without_provenance_or_development_tools(
    deploy, processor, build_args, options
):
    done, calls = deploy(f"BUILD_ARGS={build_args}", processor=processor)
    assert done.returncode == 0, done.stderr
    assert calls.count(f"docker build {options} --file ") == calls.count(" --tag registry.example/a/") == 3
    assert (".[local,ui]" in calls, ".[all]" in calls) == (True, False)


@pytest.mark.server
def test_a_stuck_pod_of_redis_is_named_before_helm_waits_and_after_it_has_failed(deploy):
    done, _ = deploy(pods=[stateful_set(), pod("old", "ErrImagePull")], helm_code=1)
    assert done.returncode != 0
    assert done.stderr.count("run kubectl --context=test -n system delete pod konductor-redis-0") == 2


@pytest.mark.server
@pytest.mark.parametrize(
    "argument, error", [("--dry-run", ""), ("DOCKER=absent", "install Docker"), ("DOCKER=false", "were not built")]
)
def test_without_a_build_nothing_is_installed(deploy, argument, error):
    done, calls = deploy(argument)
    assert (done.returncode != 0, error in done.stderr) == (bool(error), True)
    assert "helm upgrade" not in calls
