"""Run tests/e2e on the cluster of a named context, or on a throwaway one: kind where Docker runs, else a local node."""

import argparse
import os
import shlex
import signal
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from tools.binaries import MissingProgramError, find
from tools.cluster import clusters, images, released

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

KUBERNETES: Final = "1.34"
"""The version of the local node, unless another is chosen."""


def _cluster(options: argparse.Namespace, folder: Path) -> AbstractContextManager[list[str]]:
    """Choose the cluster, and build the images for it."""
    name = f"konductor-test-{os.getpid()}"
    # The test of an upgrade uninstalls Konductor, so it always gets a throwaway cluster.
    if options.context and not options.release:
        if options.load:
            if clusters.docker_runs():
                images.with_docker()
            else:
                find("podman")
                images.with_podman(folder)
            for image in images.ALL:
                clusters.run(*shlex.split(options.load), image)
        return clusters.named(options.context, folder)
    if not (for_kind := clusters.kind_lacks()):
        images.with_docker()
        earlier = released.build(options.release, folder, "docker") if options.release else []
        return clusters.kind(name, folder, [*images.ALL, *earlier], options.kubernetes)
    if not (for_node := clusters.node_lacks()):
        images.with_podman(folder)
        earlier = released.build(options.release, folder, "podman") if options.release else []
        return clusters.node(name, [*images.ALL, *earlier], options.kubernetes or KUBERNETES)
    raise MissingProgramError(
        "no test cluster can start here\n"
        f"  kind needs: {'; '.join(for_kind)}\n"
        f"  the local node needs: {'; '.join(for_node)}\n"
        "  or name a cluster that the tests may change: make test-cluster E2E_CONTEXT=NAME"
    )


def _run(command: list[str]) -> int:
    """Return a command's exit code. After Ctrl-C, which reaches it too, it has time to clean up in the cluster."""
    with subprocess.Popen(command) as process:
        try:
            return process.wait()
        except KeyboardInterrupt:
            with suppress(subprocess.TimeoutExpired):
                process.wait(timeout=15)
            return 128 + signal.SIGINT
        finally:
            process.kill()


def main() -> int:
    """Return the exit code of pytest."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--context", default="", help="context of the kubeconfig, of a cluster that tests may change")
    parser.add_argument("--load", default="", help="command that brings an image into that cluster")
    parser.add_argument("--kubernetes", default="", help="version of a throwaway cluster, such as 1.30")
    parser.add_argument("--release", default="", help="commit of an earlier release, whose images the node gets too")
    parser.add_argument("--module", default="", help="a module to run in place of the tests, such as a benchmark")
    parser.add_argument("pytest", nargs="*", help="arguments of pytest or the module, after --")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster is deleted
    variables = {"KONDUCTOR_E2E_IMAGE": images.OF_TESTS, "KONDUCTOR_E2E_RELEASE": options.release, "CI": ""}
    given = [f"{name}={os.environ.get(name, default)}" for name, default in variables.items()]
    program = [options.module] if options.module else ["pytest", "-o", "testpaths=tests/e2e"]
    pytest = [sys.executable, "-m", *program, *options.pytest]
    try:
        with tempfile.TemporaryDirectory() as folder, _cluster(options, Path(folder)) as inside:
            return _run([*inside, "env", *given, *pytest])
    except (MissingProgramError, subprocess.CalledProcessError) as error:
        print(error, file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
