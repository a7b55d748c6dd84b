"""Chains of Jobs on a real cluster: the cause of a failure, its repair, and then the critical path."""

import json
import shlex
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.request import urlopen

import pytest

from tests.e2e.cluster import pod
from tests.e2e.nights import ends, koncli, soon
from tests.support.chains import ON_CLUSTER, UNRELATED

TIME_SCALE = 6
"""The virtual timeouts are divided by this. The shortest still outlasts the Jobs up to the failure."""
FIXED = {"name": "FIXED", "valueFrom": {"configMapKeyRef": {"name": "fix", "key": "fixed", "optional": True}}}
FAILURE_COUNT = "metadata.annotations['batch.kubernetes.io/job-index-failure-count']"
FAILURES = {"name": "FAILURES", "valueFrom": {"fieldRef": {"fieldPath": FAILURE_COUNT}}}


def start(namespace, chain):
    namespace.apply(*chain.resources())
    soon(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected")
    for resource in chain.resources():
        what = f"{resource['kind']}/{resource['metadata']['name']}"
        soon(lambda what=what: namespace.get(what).get("status"), f"{what} is in Redis")
    for name, size, _ in chain.waitgroups():
        for _ in range(size):
            koncli(namespace, "waitgroup", "add", name)
    jobs = []
    for stage in chain.stages:
        script = chain.script(stage, is_first_try='[ "$FAILURES" = 0 ]')
        pod_spec = pod(stage, script, env=[FIXED, FAILURES])["spec"]
        cron_job_uid = add_cron_job(namespace, chain.cron_job(stage, pod_spec)) if chain.has_cron_jobs else ""
        jobs.append(chain.job(stage, pod_spec, cron_job_uid))
    namespace.apply(*jobs, *chain.unrelated(pod(UNRELATED, "sleep 3600", env=[])["spec"]))


def add_cron_job(namespace, manifest):
    """Create a CronJob, and return its uid."""
    namespace.apply(manifest)
    return namespace.get(f"cronjob/{manifest['metadata']['name']}")["metadata"]["uid"]


def causes(namespace):
    return json.loads(koncli(namespace, "explain", "-o", "json"))["causes"]


def right_cause(namespace, chain):
    """Wait until `koncli explain` names the broken stage alone, check `koncli top`, and return the cause."""
    job = chain.job_name(chain.broken)
    pods = namespace("get", "pods", f"--selector=job-name={job}", "--sort-by=.metadata.creationTimestamp", "-o", "name")
    first_pod = next(name for name in pods.replace("pod/", "").split() if name.startswith(chain.culprit()))
    with suppress(AssertionError):  # the next assertion says more
        soon(lambda: not chain.complaints(causes(namespace), first_pod), "the controller has caught up")
    assert chain.complaints(causes(namespace), first_pod) == []
    screen = " ".join(koncli(namespace, "top", "--once").split())
    assert screen.count("Cause ") == 1
    assert f"logs pod/{first_pod}" in screen
    return causes(namespace)[0]


@contextmanager
def pipeline_page(namespace):
    """Run `koncli ui`, and yield a function that returns the page of the pipeline."""
    command = [Path(sys.executable).with_name("koncli"), "-n", namespace.name, "ui", "--no-browser", "--port=0"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
        address = server.stderr.readline().strip().replace("?", "/pipeline?")

        def read():
            with urlopen(address, timeout=30) as page:
                return page.read().decode()

        try:
            yield read
        finally:
            server.terminate()


@pytest.mark.parametrize("chain", ON_CLUSTER.values(), ids=ON_CLUSTER)
def test_the_broken_stage_stays_the_cause_after_the_timeouts_and_one_rerun_completes_the_chain(namespace, chain):
    chain = chain._replace(timeouts=tuple(seconds // TIME_SCALE for seconds in chain.timeouts))
    jobs = [chain.job_name(stage) for stage in chain.stages]
    broken_job, *later_jobs = jobs[chain.stages.index(chain.broken) :]
    start(namespace, chain)
    ends(namespace, "Failed", broken_job)
    assert not any(victim["failed"] for victim in right_cause(namespace, chain)["blocks"])

    ends(namespace, "Failed", *later_jobs)
    logs, *_, repair = [shlex.split(remedy.get("command", "")) for remedy in right_cause(namespace, chain)["remedies"]]
    assert "broken" in namespace(*logs[1:])
    namespace("create", "configmap", "fix", "--from-literal=fixed=yes")
    koncli(namespace, *repair[1:])
    ends(namespace, "Complete", *jobs)
    soon(lambda: not causes(namespace), "no cause is left")

    # The unrelated Job still holds its permit.
    with pipeline_page(namespace) as page:
        with suppress(AssertionError):  # the next assertion says more
            soon(lambda: not chain.path_complaints(page()), "the last Job's end is recorded")
        assert chain.path_complaints(page()) == []
        (lease,) = json.loads(koncli(namespace, "history", f"semaphore/{UNRELATED}", "-o", "json"))["leases"]
        assert f'id="r-{lease["pods"][0]}"' in page()
