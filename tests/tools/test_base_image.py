"""The base of the images: which release of Debian a build gets, and how bundle.py reads its packages."""

import runpy
from subprocess import CompletedProcess

import pytest

from tools.podman import DOCKERFILE, Base, Podman


@pytest.mark.parametrize(
    "listing, packages",
    [
        ("", set()),
        ("libstdc++6:amd64: /usr/lib/x86_64-linux-gnu/libstdc++.so.6\n", {"libstdc++6"}),
        ("libbz2-1.0:arm64, other: /usr/lib/libbz2.so.1\n", {"libbz2-1.0", "other"}),
        ("local diversion from: /lib/libz.so.1\nlocal diversion to: /lib/libz.so.1.old\n", set()),
        (
            (
                "diversion by libc6 from: /lib64/ld-linux-x86-64.so.2\n"
                "diversion by libc6 to: /lib64/ld-linux-x86-64.so.2.usr-is-merged\n"
                "libc6:amd64: /usr/lib64/ld-linux-x86-64.so.2\n"
            ),
            {"libc6"},
        ),
    ],
)
def test_only_the_owners_of_a_file_count_as_its_packages(listing, packages):
    bundle = runpy.run_path(str(DOCKERFILE.with_name("bundle.py")))
    assert bundle["owners"](listing) == packages


def test_the_tools_build_on_the_default_base_of_the_dockerfile():
    base = Base.of(DOCKERFILE)
    expanded = DOCKERFILE.read_text().replace("${PYTHON}", base.python).replace("${DEBIAN}", base.debian)
    assert f"\nARG BASE={base.official}\n" in expanded


@pytest.mark.parametrize("debian", ["trixie", "bookworm"])
def test_a_build_takes_no_cached_base_of_another_debian_release(monkeypatch, tmp_path, debian):
    cached = {f"localhost/konductor-base:3.13{suffix}" for suffix in ("", "-bookworm", "-trixie")}
    cached.add("docker.io/library/python:3.13-slim")
    monkeypatch.setattr("subprocess.run", lambda command, **_: CompletedProcess(command, command[-1] not in cached, ""))
    (tmp_path / "Dockerfile").write_text(f"ARG PYTHON=3.13\nARG DEBIAN={debian}\n")
    assert Podman(tmp_path, tmp_path / "Dockerfile").base == f"localhost/konductor-base:3.13-{debian}"
