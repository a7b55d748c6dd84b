"""Twenty releases in quick succession leave the right one deployed, no alert and no cause."""

import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.e2e.cluster import SYSTEM, Namespace, kubectl
from tests.e2e.pods import annotated, job
from tests.e2e.programs import konductor
from tests.e2e.releases import ENDS_AT_7, NOW, TOKEN, records
from tests.e2e.scenarios.metrics import alerts_met
from tests.support.servers import until

RELEASES = [f"v{number}" for number in range(1, 21)]


def deploy(release, mode):
    """Return the Job of a release. The first one deploys only when its gate has opened."""
    wait = "koncli gate wait go & wait $!; " if release == RELEASES[0] else ""
    script = f"trap 'exit 0' TERM; {wait}echo record {NOW} {release} deploy {TOKEN}"
    hold = {"run": release, "acquire_mutex": "staging", "hold_until": "barrier/deployed", "wait_mode": mode}
    return job(release, annotated(release, script, arrive_barrier="deployed", **hold), podFailurePolicy=ENDS_AT_7)


def series(namespace):
    replicas = Namespace(SYSTEM)("get", "pods", "-l", "app.kubernetes.io/component=controller", "-o", "name").split()
    paths = (f"/api/v1/namespaces/{SYSTEM}/{name.replace('pod/', 'pods/')}:8080/proxy/metrics" for name in replicas)
    lines = [line for path in paths for line in kubectl("get", "--raw", path).splitlines()]
    return dict(line.rsplit(" ", 1) for line in lines if f'namespace="{namespace.name}"' in line)


def koncli(namespace, *arguments):
    command = [Path(sys.executable).with_name("koncli"), "-n", namespace.name, *arguments]
    return subprocess.check_output(command)


@pytest.mark.parametrize("mode", ["init", "schedule"])
@pytest.mark.parametrize("on_conflict", ["Queue", "Skip", "KeepNewest", "Replace"])
def test_twenty_releases(namespace, on_conflict, mode):
    def await_request(release):
        until(
            lambda: f'"barrier/deployed/{release}"' in namespace("get", "mutex/staging", "-o", "json"),
            release,
            timeout=120,
            interval=0.5,
        )

    def have_ended():
        conditions = namespace("get", "jobs", "-o", "jsonpath={.items[*].status.conditions[*].type}").split()
        return conditions.count("Complete") + conditions.count("Failed") == len(RELEASES)

    namespace.apply(
        konductor("Mutex", "staging", onConflict=on_conflict),
        konductor("Barrier", "deployed", expected=1, keyed=True, timeout="20m", onFailure="Fail"),
        konductor("Gate", "go", conditions=[{"type": "Job", "name": "go", "state": "Complete"}]),
    )
    for release in RELEASES:
        namespace.apply(deploy(release, mode))
        time.sleep(1)  # noqa: TID251 - Jobs of one second are equally new
        if release == RELEASES[0] or on_conflict == "Queue":  # only the order of the requests counts
            await_request(release)
    for release in RELEASES:
        await_request(release)
    koncli(namespace, "gate", "open", "go")
    until(have_ended, "all Jobs have ended", timeout=300, interval=1)
    namespace.until_status("mutex/staging", {"phase": "Unlocked"})

    deployed = [release for _, release, *_ in records(namespace)]
    if on_conflict == "Replace":  # others may finish before the next one asks
        assert (deployed[-1], deployed) == ("v20", [release for release in RELEASES[1:] if release in deployed])
    else:
        assert deployed == {"Queue": RELEASES, "Skip": ["v1"], "KeepNewest": ["v1", "v20"]}[on_conflict]
    assert json.loads(koncli(namespace, "explain", "-o", "json"))["causes"] == []
    assert (scrape := series(namespace))
    assert alerts_met([scrape]) == []
