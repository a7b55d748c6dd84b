"""The webhook and `koncli check` refuse a Job that alone brings more arrivals than its Barrier expects."""

import pytest

from konductor_core.rules.schedules import FIRST_CREATED
from tests.core.check.manifests import checked
from tests.webhook.objects import Objects, job, resource

pytestmark = pytest.mark.skipping_loop

THREE = {"completions": 3}
INDEXED = {"completions": 3, "completionMode": "Indexed"}
INDEX = "$(label:batch.kubernetes.io/job-completion-index)"
EXTRACT = job("extract", spec=THREE, arrive_barrier="b")


def cron_job(of_job):
    return of_job | {"kind": "CronJob", "spec": {"schedule": "@daily", "jobTemplate": {"spec": of_job["spec"]}}}


def manifest(body):
    version = "konductor.io/v1" if body["kind"] == "Barrier" else "batch/v1"
    return {
        "apiVersion": version,
        "kind": body["kind"],
        "metadata": {"name": body["metadata"]["name"]},
        "spec": body["spec"],
    }


@pytest.mark.parametrize(
    "spec, workload, is_refused",
    [
        ({}, EXTRACT, True),
        ({"expected": 2}, job("extract", spec=INDEXED, arrive_barrier="a, b"), True),
        ({}, job("extract", spec={"parallelism": 2}, arrive_barrier="b"), True),
        ({}, job("extract", "work; koncli barrier arrive b", spec=THREE), True),
        ({}, job("extract", spec=INDEXED, arrive_barrier="b", arrival_id=f"shard-{INDEX}"), True),
        ({"keyed": True}, job("extract", spec=THREE, arrive_barrier="b", run="v1"), True),
        ({"keyed": True}, cron_job(job("extract", spec=THREE, arrive_barrier="b/$(scheduled:%Y-%m-%d)")), True),
        ({"expected": 3}, EXTRACT, False),
        ({"quorum": 1}, EXTRACT, False),
        ({"cyclic": True}, EXTRACT, False),
        ({}, job("extract", arrive_barrier="b"), False),
        ({}, job("extract", spec=THREE, arrive_barrier="b", arrival_id="extract"), False),
        ({}, job("extract", "koncli barrier arrive b extract", spec=THREE), False),
        (
            {},
            job("extract", spec=INDEXED | {"successPolicy": {"rules": [{"succeededCount": 1}]}}, arrive_barrier="b"),
            False,
        ),
        ({"keyed": True}, job("extract", spec=INDEXED, arrive_barrier=f"b/{INDEX}"), False),
        ({"keyed": True}, job("extract", spec=INDEXED, arrive_barrier="b", run=INDEX), False),
        ({}, job("extract", spec=THREE, arrive_barrier="b", inject="false"), False),
        ({}, job("extract", spec=THREE, arrive_barrier="other"), False),
    ],
)
async def test_both_orders_and_the_check_agree(spec, workload, is_refused):
    barrier = resource("Barrier", **{"expected": 1} | spec)
    texts = [await Objects(barrier).refusal(workload), await Objects(workload).refusal(barrier)]
    findings = [finding.text for finding in checked(manifest(barrier), manifest(workload)).findings]
    texts.append(next((text for text in findings if "counts pods" in text), ""))
    assert texts == [texts[0]] * 3
    assert (f"konductor.io/wait-for: {workload['kind'].lower()}/extract" in texts[0]) == is_refused


@pytest.mark.parametrize(
    "metadata", [{"annotations": {FIRST_CREATED: "2026-12-14T01:00:00Z"}}, {"ownerReferences": [{"kind": "CronJob"}]}]
)
async def test_a_rerun_and_the_job_of_a_cron_job_are_admitted(metadata):
    extract = job("extract", spec=THREE, metadata=metadata, arrive_barrier="b")
    assert await Objects(resource("Barrier", expected=1)).refusal(extract) == ""


async def test_only_the_update_that_adds_the_fault_is_refused():
    objects, faulty = Objects(resource("Barrier", expected=1), EXTRACT), cron_job(EXTRACT)
    assert await objects.refusal(faulty, old=cron_job(job("extract", arrive_barrier="b")))
    assert not await objects.refusal(faulty, old=cron_job(job("extract", spec={"completions": 2}, arrive_barrier="b")))
    assert not await objects.refusal(EXTRACT, old=EXTRACT)
    assert not await objects.refusal(resource("Barrier", expected=1, timeout="1h"), old=resource("Barrier", expected=1))


async def test_a_job_that_has_ended_and_a_failed_lookup_refuse_no_barrier():
    ended = EXTRACT | {"status": {"conditions": [{"type": "Failed", "status": "True"}]}}
    assert not await Objects(ended).refusal(resource("Barrier", expected=1))
    objects = Objects(EXTRACT)
    objects.failing.add("Job")
    assert not await objects.refusal(resource("Barrier", expected=1))
