"""`make test-cluster` uses the cluster that it is told, or one of its own, and never the current context."""

import os
import shutil

import pytest

from tests.support import needs
from tests.support.kuberc import without_built_in_defaults

pytestmark = pytest.mark.server

PROBE = """\
import os, pathlib
def test_probe():
    file = pathlib.Path(os.environ["KONDUCTOR_E2E_KUBECONFIG"])
    print("kubeconfig:", file.read_text() if file.exists() else file)
    assert not os.environ.get("FAIL")
"""


def probe(folder, source=PROBE):
    (folder / "test_probe.py").write_text(source)
    return (
        "--",
        "-s",
        "-c",
        os.devnull,
        "-p",
        "no:cacheprovider",
        "-p",
        "no:valkey",
        "-p",
        "no:kmock",
        f"--rootdir={folder}",
        str(folder / "test_probe.py"),
    )


def test_the_cluster_tests_leave_the_current_context_alone(machine):
    done, calls = machine("pytest", "tests/e2e/test_names.py", programs=["kubectl"])
    assert "need a cluster (make test-cluster)" in done.stdout.replace("needs", "need")
    assert (done.returncode, calls) == (0, [])


def test_without_a_way_to_a_cluster_it_says_what_is_missing(machine):
    done, calls = machine("tools.cluster", programs=["kubectl"])
    assert (done.returncode, calls) == (1, [])
    for remedy in ("kind needs: a running Docker; kind", "apt-get install busybox-static", "E2E_CONTEXT=NAME"):
        assert remedy in done.stderr


def test_the_tests_get_the_named_context_and_no_other(machine, tmp_path):
    (tmp_path / "kubectl").symlink_to(needs.program("kubectl"))
    done, _ = machine("tools.cluster", "--context=test", *probe(tmp_path))
    assert "current-context: test" in done.stdout
    assert "production" not in done.stdout
    done, _ = machine("tools.cluster", "--context=misspelt", *probe(tmp_path))
    assert (done.returncode, done.stdout) == (1, "")


@pytest.mark.parametrize("options", [(), ("--context=test",)], ids=["kind", "named"])
def test_the_kubectl_of_a_tests_shell_ignores_the_default_options_of_the_developer(machine, tmp_path, options):
    source = """import os\ndef test_probe(): assert os.system("kubectl -n a delete job 'b c'") == 0"""
    programs = ["docker", "kind", "kubectl", "make"]
    done, calls = machine("tools.cluster", *options, *probe(tmp_path, source), programs=programs)
    assert done.returncode == 0, done.stdout
    (deletion,) = (call for call in calls if call.startswith("kubectl -n a"))
    assert without_built_in_defaults(deletion) == "kubectl -n a delete job b c"


def test_a_cluster_of_kind_gets_the_images_and_is_deleted_also_after_a_failure(machine, tmp_path):
    done, calls = machine(
        "tools.cluster", "--kubernetes=1.30", *probe(tmp_path), programs=["docker", "kind", "kubectl", "make"], FAIL="1"
    )
    assert done.returncode == 1
    create, load, delete = (each.split() for each in calls if each.startswith("kind"))
    assert (create[1], load[1], delete[1]) == ("create", "load", "delete")
    assert "--image=kindest/node:v1.30.0" in create
    assert len(load[4:]) == 5
    assert f"kubeconfig: {create[4].removeprefix('--kubeconfig=')}" in done.stdout


def test_a_cluster_of_kind_gets_the_images_of_the_release_that_an_upgrade_starts_with(machine, tmp_path):
    (release := tmp_path / "release/tools").mkdir(parents=True)
    for name in ("__init__.py", "dist.py"):
        (release / name).touch()
    (release.parent / "pyproject.toml").write_text('project.version = "0.0.7"')
    (release.parent / "deploy/images").mkdir(parents=True)
    (release.parent / "deploy/images/Dockerfile").write_text("ARG PYTHON=3.13\nARG DEBIAN=bookworm\n")
    (tmp_path / "git").write_text(f'#!/bin/sh\n[ "$1" != clone ] || {shutil.which("cp")} -r {release.parent} "$5"\n')
    (tmp_path / "git").chmod(0o755)
    done, calls = machine(
        "tools.cluster", "--release=abc", *probe(tmp_path), programs=["docker", "kind", "kubectl", "make"]
    )
    assert done.returncode == 0, done.stderr
    built = [call for call in calls if call.startswith("docker build") and "VERSION=0.0.7" in call]
    (load,) = (call.split() for call in calls if call.startswith("kind load"))
    assert [image.rpartition("/")[2] for image in load[-2:]] == ["konductor-slim:abc", "konductor:abc"]
    assert all(f"--tag={image} " in call for image, call in zip(load[-2:], built, strict=True))
    assert all("BASE=docker.io/library/python:3.13-slim-bookworm " in call for call in built)
