"""Cost of what runs in pods: processor time, memory and seconds of an image's programs under a container's limits.

    python -m benchmarks.pods [--engine podman] [--rounds 5] [--docs] IMAGE

The programs connect to a private Redis with TLS. A Python in the same container starts and measures them, so that the
engine is not measured.
"""

import argparse
import json
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Final

from benchmarks import report
from benchmarks.figures import Line, Target, at_most, line
from konductor_core.client import Konductor
from konductor_webhook.injection.limits import LEAST_MEMORY
from tests.support.topologies import TlsServer

if TYPE_CHECKING:
    from collections.abc import Sequence

NAMESPACE: Final = "bench"
PROBE: Final = Path(__file__).with_name("in_container.py")
PYTHON: Final = "/opt/konductor/python/bin/python3"
"""The Python of the image."""
LEAST_MIB: Final = int(LEAST_MEMORY.removesuffix("Mi"))
"""The smallest memory limit that the webhook gives a keeper."""


class Image:
    """Runs the programs of an image in containers with limits, as the webhook adds them to pods."""

    def __init__(self, engine: str, name: str, connection: dict[str, str]) -> None:
        self._engine = shlex.split(engine)
        self._name = name
        self._variables = [word for item in connection.items() for word in ("--env", "=".join(item))]

    def measure(self, what: str, rounds: int, *, cpus: float = 1.0, memory: int = 64) -> list[float]:
        """Return what `in_container.py` measured in each round."""
        limits = ["--cpus", f"{cpus:g}", "--memory", f"{memory}m", "--memory-swap", f"{memory}m"]
        secure = ["--read-only", "--cap-drop", "ALL", "--security-opt", "no-new-privileges", "--user", "65532:65532"]
        files = ["--tmpfs", "/run:mode=1777", "--ulimit", "nofile=1024:1024", "--ulimit", "nproc=4000:4000"]
        options = ["--rm", "--network", "host", *files, *limits, *secure, *self._variables]
        probe = [PYTHON, "-c", PROBE.read_text(encoding="utf-8"), what, str(rounds)]
        command = [*self._engine, "run", *options, self._name, *probe]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode:
            raise SystemExit(f"{what} with {cpus:g} CPU and {memory} MiB: {done.stderr.strip()[-1_000:]}")
        found: list[float] = json.loads(done.stdout.splitlines()[-1])
        return found


def measure(image: Image, rounds: int) -> list[Line]:
    """Return all figures."""

    def cpu(what: str, program: str, target: Target | None = None) -> Line:
        return line(f"{what}: CPU", image.measure(program, rounds), "ms", target)

    def seconds(what: str, act: str, cpus: float, target: Target | None = None) -> Line:
        return line(f"{what}, {cpus:g} CPU", image.measure(act, min(rounds, 3), cpus=cpus), "s", target)

    pod = "the programs of a pod's start"
    return [
        cpu("koncli barrier arrive", "arrive"),
        *(seconds("koncli barrier arrive", "arrival", cpus) for cpus in (1.0, 0.5, 0.1)),
        *(seconds(pod, "pod", cpus) for cpus in (1.0, 0.5, 0.1)),
        line(
            f"memory of a keeper, under a limit of {LEAST_MIB} MiB", image.measure("memory", 1, memory=LEAST_MIB), "MiB"
        ),
        line("… with the local API", image.measure("api", 1, memory=LEAST_MIB), "MiB"),
        cpu("python -c pass", "bare"),
        cpu("konductor-sidecar ready", "ready"),
        cpu("konductor-sidecar ready, beyond python -c pass", "beyond", at_most(20)),
        line("deaf to SIGTERM after the start: CPU", image.measure("deaf", rounds), "ms", at_most(20)),
    ]


def main(arguments: Sequence[str] | None = None) -> int:
    """Run, and print the report. The exit code is 0 even if a target is missed."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.pods", description=__doc__.partition("\n")[0])
    parser.add_argument("image", help="an image with koncli and konductor-sidecar")
    parser.add_argument("--engine", default="podman", help="the command that runs containers (podman)")
    parser.add_argument("--rounds", type=int, default=9, help="rounds of each measurement (9)")
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    given = parser.parse_args(arguments)
    if shutil.which(shlex.split(given.engine)[0]) is None:
        sys.stderr.write(f"{given.engine} is not installed: name another engine with --engine\n")
        return 1
    with TlsServer("redis", Path(tempfile.mkdtemp(prefix="konductor-")), **{"tls-auth-clients": "no"}) as server:
        with Konductor(server.url, namespace=NAMESPACE) as k:
            k.barrier("many").define(1_000_000)
            k.barrier("closed").define(1)
            k.semaphore("permits").define(1_000, ttl="30s")
            k.gate("open").define()
            k.gate("open").open()
        connection = {
            "KONDUCTOR_REDIS_URL": server.bare_url,
            "KONDUCTOR_REDIS_CA": server.authority.certificate.read_text(encoding="utf-8"),
            "KONDUCTOR_NAMESPACE": NAMESPACE,
            "KONDUCTOR_POD_NAME": "load-1",
            "KONDUCTOR_POD_UID": "3f1c2f9e-0000-4000-8000-000000000001",
        }
        load = report.load()
        text = f"{load}\n\n{report.table(measure(Image(given.engine, given.image, connection), given.rounds))}"
    print(text)
    if given.docs:
        report.insert("pods", text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
