"""Chains of Jobs with one that fails, on a real cluster: the cause before and after the timeouts, and its repair."""

import json
import shlex
from contextlib import suppress

import pytest

from tests.e2e.cluster import pod
from tests.e2e.nights import ends, koncli, soon
from tests.support.chains import EXIT_CODE, ON_CLUSTER

TIME_SCALE = 6
"""The virtual timeouts are divided by this. The shortest still outlasts the Jobs up to the failure."""
FIXED = {"name": "FIXED", "valueFrom": {"configMapKeyRef": {"name": "fix", "key": "fixed", "optional": True}}}


def start(namespace, chain):
    namespace.apply(*chain.resources())
    soon(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected")
    for resource in chain.resources():
        what = f"{resource['kind']}/{resource['metadata']['name']}"
        soon(lambda what=what: namespace.get(what).get("status"), f"{what} is in Redis")
    for name in chain.waitgroups():
        koncli(namespace, "waitgroup", "add", name)
    jobs = []
    for stage in chain.stages:
        script = f'[ -n "$FIXED" ] || {{ echo broken; exit {EXIT_CODE}; }}' if stage == chain.broken else "true"
        pod_spec = pod(stage, script, env=[FIXED])["spec"]
        cron_job_uid = add_cron_job(namespace, chain.cron_job(stage, pod_spec)) if chain.has_cron_jobs else ""
        jobs.append(chain.job(stage, pod_spec, cron_job_uid))
    namespace.apply(*jobs)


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
    first_pod = pods.split()[0].removeprefix("pod/")
    with suppress(AssertionError):  # the next assertion says more
        soon(lambda: not chain.complaints(causes(namespace), first_pod), "the controller has caught up")
    assert chain.complaints(causes(namespace), first_pod) == []
    screen = " ".join(koncli(namespace, "top", "--once").split())
    assert screen.count("Cause ") == 1
    assert f"logs pod/{first_pod}" in screen
    return causes(namespace)[0]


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
