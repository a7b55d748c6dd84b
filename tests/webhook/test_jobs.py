"""Lookups of a pod's Job, once for each Job."""

import asyncio
import re
from typing import TYPE_CHECKING, Any, Final

import pytest

from konductor_core.errors import InvalidInput
from konductor_webhook.kube.lookups import JobLookup
from tests.webhook.api import Api, cluster_of
from tests.webhook.jobs import CRON_JOBS, JOBS, RUN, api_with, made_by, owned_by
from tests.webhook.pods import INDEX, JOB, pod

if TYPE_CHECKING:
    from datetime import datetime

pytestmark = pytest.mark.server

SCHEDULED: Final = "batch.kubernetes.io/cronjob-scheduled-timestamp"


async def test_the_completions_of_a_job_are_asked_for_once() -> None:
    api = api_with({"completions": 3})
    async with cluster_of(api) as cluster:
        jobs = JobLookup(cluster)
        assert (await jobs.of("etl", made_by())).completions == 3
        del api.objects[JOBS, "etl", "load"]
        assert (await jobs.of("etl", made_by())).completions == 3


async def test_pods_that_are_created_at_one_time_share_one_question() -> None:
    api = api_with({"completions": 3})
    async with cluster_of(api) as cluster:
        jobs = JobLookup(cluster)
        found = await asyncio.gather(*(jobs.of("etl", made_by()) for _ in range(20)))
        assert {each.completions for each in found} == {3}
        assert len(api._requests) == 1


async def test_a_work_queue_has_none() -> None:
    async with cluster_of(api_with({"parallelism": 2})) as cluster:
        assert (await JobLookup(cluster).of("etl", made_by())).completions == 0


async def test_a_namesake_and_a_job_that_is_gone_say_nothing() -> None:
    async with cluster_of(api_with({"completions": 3}, uid="another")) as cluster:
        jobs = JobLookup(cluster)
        assert (await jobs.of("etl", made_by())).completions is None
        assert (await jobs.of("etl", made_by("gone"))).completions is None


async def test_the_api_is_not_asked_about_pods_without_a_job() -> None:
    async with cluster_of(api_with({"completions": 3})) as cluster:
        jobs = JobLookup(cluster)
        assert (await jobs.of("etl", pod())).completions is None


async def test_a_name_that_is_a_path_leads_nowhere_else() -> None:
    api = api_with({"completions": 3})
    async with cluster_of(api) as cluster:
        assert (await JobLookup(cluster).of("etl", made_by("../../etl/jobs/load"))).completions is None
        assert (await JobLookup(cluster).of("x/../etl", made_by())).completions is None


@pytest.mark.parametrize(
    "metadata",
    [
        {"labels": {"batch.kubernetes.io/controller-uid": ["job-uid"]}},
        {"labels": 5},
        {"labels": JOB, "ownerReferences": [5]},
        {"labels": JOB, "ownerReferences": [{"kind": "Job", "uid": "job-uid"}]},
    ],
)
async def test_metadata_that_no_api_server_sends_is_refused(metadata: dict[str, Any]) -> None:
    async with cluster_of(api_with({})) as cluster:
        with pytest.raises(InvalidInput):
            await JobLookup(cluster).of("etl", {"metadata": metadata})


async def test_an_api_that_does_not_answer_costs_the_number_and_not_the_pod() -> None:
    api = api_with({"completions": 3})
    async with cluster_of(api) as cluster:
        cluster.api._client.configuration.host = "http://localhost:1"
        assert (await JobLookup(cluster).of("etl", made_by())).completions is None


async def scheduled(api: Api) -> datetime | str:
    """Return the scheduled time of the Job, as one of its pods gets it."""
    async with cluster_of(api) as cluster:
        return (await JobLookup(cluster).of("etl", made_by(**RUN, **{INDEX: "0"}))).scheduled


async def test_a_job_of_a_cron_job_is_scheduled_when_its_controller_says() -> None:
    found = await scheduled(api_with({}, annotations={SCHEDULED: "2026-12-17T00:30:00+09:00"}, **owned_by("CronJob")))
    assert str(found) == "2026-12-17 00:30:00+09:00"


async def test_a_job_made_by_hand_is_scheduled_at_its_creation_in_the_zone_of_its_cron_job() -> None:
    assert str(await scheduled(api_with({}, **owned_by("CronJob")))) == "2026-12-17 00:30:00+09:00"
    assert str(await scheduled(api_with({}))) == "2026-12-16 15:30:00+00:00"


@pytest.mark.parametrize(
    "metadata,said",
    [
        ({"annotations": {SCHEDULED: "monday"}}, "'monday' is no time like 2026-12-17T23:30:00"),
        (owned_by("JobSet"), r"use \$\(label:jobset.sigs.k8s.io/jobset-uid\)"),
        (owned_by("CronJob", "gone"), "CronJob gone, whose time zone counts, does not exist any more"),
        ({"uid": "another"}, "its Job load does not exist any more"),
    ],
)
async def test_why_a_job_has_no_scheduled_time(metadata: dict[str, Any], said: str) -> None:
    found = await scheduled(api_with({}, **metadata))
    assert isinstance(found, str)
    assert re.search(said, found)


async def test_an_unknown_zone_and_an_api_that_does_not_answer_are_named() -> None:
    api = api_with({}, **owned_by("CronJob"))
    api.objects[CRON_JOBS, "etl", "nightly"] = {"metadata": {"name": "nightly"}, "spec": {"timeZone": "Mars/Base"}}
    assert await scheduled(api) == "the webhook does not know the time zone 'Mars/Base' of CronJob nightly"
    async with cluster_of(api) as cluster:
        cluster.api._client.configuration.host = "http://localhost:1"
        found = (await JobLookup(cluster).of("etl", made_by(**RUN))).scheduled
    assert str(found).startswith("its Job cannot be read: the Kubernetes API does not answer")


async def test_all_pods_of_a_job_cost_one_question_also_after_a_second_injection() -> None:
    api = api_with({"completions": 3})
    async with cluster_of(api) as cluster:
        jobs = JobLookup(cluster)
        assert (await jobs.of("etl", made_by(**{"konductor.io/run": "2026-12-16"}))).completions == 3
        del api.objects[JOBS, "etl", "load"]
        assert str((await jobs.of("etl", made_by(**RUN))).scheduled) == "2026-12-16 15:30:00+00:00"
