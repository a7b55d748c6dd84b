"""What a large fan-in of `wait-for` costs the controllers, and another team. A part of `make bench-wait-for`.

The benchmark plays the Jobs' controller, and no scheduler takes the pods, so no container runs. Bare pods are the worst
case, because each of them needs a proof of its own.

The pods select the Jobs of their run by label, and the benchmark writes the Jobs' statuses as fast as it can. Every two
seconds, except while the controllers are replaced, another namespace gets a pod whose condition is met. A pod's
*release* is the removal of its scheduling gate.
"""

import os
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event
from time import monotonic, sleep, time
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kubernetes import client, config
from prometheus_client.parser import text_string_to_metric_families

from benchmarks.cluster_cpu import SETTLE, controllers, read_in
from benchmarks.figures import Line, at_most, line
from benchmarks.pod_start import annotated
from konductor_core.values.durations import SECOND, rfc3339
from tests.e2e.cluster import SYSTEM, kubectl
from tests.support.servers import until

if TYPE_CHECKING:
    from collections.abc import Iterator

SIZES: Final = ((300, 20), (3_000, 200))
"""The numbers of Jobs and of pods."""
RUN: Final = {"run": "tonight"}


class Team:
    """A new namespace. It is used through one connection, because a kubectl for each call would take the processor."""

    def __init__(self, name: str) -> None:
        kubectl("create", "namespace", name)
        until(lambda: kubectl("-n", name, "get", "serviceaccounts", "-oname"), "it can have pods", interval=0.5)
        self.name = name
        connection = config.new_client_from_config(os.environ["KUBECONFIG"])
        self._batch: Any = client.BatchV1Api(connection)
        self._core: Any = client.CoreV1Api(connection)

    def add_job(self, name: str) -> None:
        """Create a Job with a lock, so that the controller has to look for stopped pods."""
        pod = annotated({**RUN, "acquire-semaphore": "source"})
        spec = {"managedBy": "example.com/played", "template": {"metadata": pod["metadata"], "spec": pod["spec"]}}
        self._batch.create_namespaced_job(
            self.name, {"metadata": {"name": name, "labels": {"stage": "extract"}}, "spec": spec}
        )

    def complete(self, job: str) -> None:
        """Write the status of a Job that has succeeded."""
        now = rfc3339(int(time()) * SECOND)
        ends = [
            {"type": end, "status": "True", "lastTransitionTime": now} for end in ("SuccessCriteriaMet", "Complete")
        ]
        status = {"startTime": now, "completionTime": now, "succeeded": 1, "conditions": ends}
        self._batch.patch_namespaced_job_status(job, self.name, {"status": status})

    def expire(self, job: str) -> None:
        """Delete a Job."""
        self._batch.delete_namespaced_job(job, self.name, propagation_policy="Background")

    def add_pod(self, wait_for: str) -> str:
        """Create a waiting pod, and return its name."""
        pod = annotated({**RUN, "wait-for": wait_for})
        pod["spec"]["schedulerName"] = "nobody"
        self._core.create_namespaced_pod(self.name, pod)
        return str(pod["metadata"]["name"])

    def await_release(self, pod: str) -> None:
        """Wait until a pod has lost its scheduling gate."""

        def is_released() -> bool:
            return not self._core.read_namespaced_pod(pod, self.name).spec.scheduling_gates

        until(is_released, f"{pod} is released", timeout=300, interval=0.05)

    def outcomes(self) -> int:
        """Return the number of stored outcomes."""
        return len(
            kubectl(
                "-n", self.name, "get", "waitrecords", "-l", "konductor.io/record=outcome", "--no-headers"
            ).splitlines()
        )


class Usage(NamedTuple):
    """The peak memory of the larger replica, and the API requests of all replicas, since their start."""

    mebibytes: float
    requests: float


def usage() -> Usage:
    """Read the usage of the controller's present replicas."""
    peaks, requests = [], 0.0
    for pod in controllers():
        peaks += [int(kibibytes) / 1024 for kibibytes in re.findall(r"VmHWM:\s+(\d+)", read_in(pod, "/proc/1/status"))]
        metrics = kubectl("get", "--raw", f"/api/v1/namespaces/{SYSTEM}/pods/{pod}:8080/proxy/metrics")
        for family in text_string_to_metric_families(metrics):
            requests += sum(sample.value for sample in family.samples if sample.name == "konductor_api_requests_total")
    return Usage(max(peaks), requests)


def restart_controllers() -> None:
    """Replace all replicas."""
    old = set(controllers())
    kubectl("-n", SYSTEM, "rollout", "restart", "deployment/konductor-controller")
    kubectl("-n", SYSTEM, "rollout", "status", "deployment/konductor-controller", "--timeout=300s")
    until(lambda: old.isdisjoint(controllers()), "the old replicas are gone", timeout=120, interval=1)


@contextmanager
def probing(team: Team, delays: list[float]) -> Iterator[None]:
    """Meanwhile, keep measuring the seconds from the creation of a pod whose condition is met to its release."""
    is_over = Event()

    def probe() -> None:
        while not is_over.wait(2):
            pod, created = team.add_pod("job/done"), monotonic()
            team.await_release(pod)
            delays.append(monotonic() - created)

    with ThreadPoolExecutor(1) as pool:
        probes = pool.submit(probe)
        try:
            yield
        finally:
            is_over.set()
        probes.result()


def fan_in(team: Team, other: Team, job_count: int, pod_count: int) -> list[Line]:
    """Half of the Jobs end before the pods come. A third expires, and the controllers restart before the last ends."""
    jobs = [f"extract-{number}" for number in range(job_count)]
    for job in jobs:
        team.add_job(job)
    for job in jobs[: job_count // 2]:
        team.complete(job)
    restart_controllers()
    delays: list[float] = []
    with probing(other, delays):
        pods = [team.add_pod(f"job[stage=extract]:{job_count}") for _ in range(pod_count)]
        for job in jobs[job_count // 2 : -1]:
            team.complete(job)
        until(lambda: team.outcomes() >= job_count - 1, "all outcomes are stored", timeout=600, interval=10)
        for job in jobs[: job_count // 3]:
            team.expire(job)
    first = usage()
    restart_controllers()
    with probing(other, delays):
        sleep(SETTLE)
        team.complete(jobs[-1])
        began = monotonic()
        for pod in pods:
            team.await_release(pod)
        seconds = monotonic() - began
    second, size = usage(), f"{pod_count} pods behind {job_count:,} Jobs"
    return [
        Line(f"{size}: peak memory of a controller", max(first.mebibytes, second.mebibytes), "MiB", None, at_most(200)),
        Line(f"{size}: API requests per Job or pod", (first.requests + second.requests) / (job_count + pod_count)),
        Line(f"{size}: from the last Job's end to the last release", seconds, "s"),
        line(f"{size}: release of another namespace's pod", delays, "s", at_most(1)),
        Line(f"{size}: the slowest such release", max(delays), "s", None, at_most(1)),
    ]


def fan_ins(prefix: str) -> list[Line]:
    """Measure each size in a namespace of its own."""
    other_name, *names = (f"{prefix}-fan-in-{number}" for number in range(len(SIZES) + 1))
    lines = []
    try:
        other = Team(other_name)
        other.add_job("done")
        other.complete("done")
        for name, size in zip(names, SIZES, strict=True):
            lines += fan_in(Team(name), other, *size)
            kubectl("delete", "namespace", name, "--timeout=600s")
    finally:
        kubectl("delete", "namespace", other_name, *names, "--wait=false", "--ignore-not-found")
    return lines
