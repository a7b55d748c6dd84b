"""The controller says which Job has failed, and loses no arrival of a deleted pod."""

from dataclasses import replace

import pytest
from kubernetes.aio.client import Configuration

from konductor_core.conditions.observed_states import pod_state
from konductor_core.flows.opening import barriers
from konductor_core.pods.annotations import COORDINATED_LABEL
from konductor_core.storage.keys import ObjectKeys
from konductor_core.values.kube_objects import JOB_INDEX, JOB_NAME, JOB_UID
from konductor_core.values.participants import Participant
from konductor_webhook.kube.cluster import Cluster
from konductor_webhook.kube.deletions import TombstoneWriter
from konductor_webhook.review import Request
from tests.controller.emulation import pods
from tests.controller.emulation.api import CONFIG_MAPS, JOBS, NAMESPACES, PODS
from tests.controller.emulation.jobs import LATER, Job
from tests.controller.emulation.workloads import ended
from tests.controller.observability.reports import labelled, metric, told
from tests.controller.pods.arriving import B, arrived, arriving, defined, quiet, server_time
from tests.controller.stage import Stage, eventually


async def test_a_job_that_fails_before_its_key_exists_is_named_also_after_its_deletion(any_server):
    line = labelled("konductor_failed_arrivals", "b")
    async with Stage(any_server.url) as stage:
        async with stage.controller():
            await defined(stage, expected=1, keyed=True)
            job = await Job(stage, "extract", arrive_barrier="b", run="monday").create()
            await job.crash(0)
            await job.fail()
            await eventually(lambda: told(stage, "b", "CannotOpen"), "it has an Event")
            await eventually(
                lambda: "code 7" in stage.api.condition(B, "b", "ParticipantFailed").get("message", ""), "why"
            )
        assert "koncli rerun job/extract -n etl" in told(stage, "b", "CannotOpen")[0]
        await job.delete()
        async with stage.controller() as controller:
            await eventually(lambda: metric(controller, line) == 1, "the next leader alerts")
            await Job(stage, "extract", arrive_barrier="b", run="monday").create()
            await eventually(lambda: metric(controller, line) is None, "it runs again")


async def test_on_failure_follows_the_final_condition_of_a_job_in_this_epoch(any_server):
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await defined(stage, expected=2, onFailure="Fail")
        earlier, job = [await Job(stage, name, arrive_barrier="b").create() for name in ("earlier", "extract")]
        await earlier.fail(await server_time(stage, -60))
        await job.crash(0)
        await stage.shown("b", missing=[{"id": "extract", "name": "extract"}], phase="Waiting")
        await quiet(stage, controller)
        await job.fail()
        await stage.shown("b", phase="Failed")
        assert stage.api.status(B, "b")["reason"].startswith("extract has failed: container main exited with code 7")


async def test_a_job_that_never_had_a_pod_owes_all_indexes_of_its_command(any_server):
    template = {"spec": {"containers": [{"command": ["sh", "-c", "work && koncli barrier arrive b"]}]}}
    spec = {"completions": 3, "completionMode": "Indexed", "template": template}
    end = {"type": "Failed", "status": "True", "reason": "DeadlineExceeded", "lastTransitionTime": LATER}
    async with Stage(any_server.url) as stage, stage.controller():
        await defined(stage, expected=3)
        await stage.api.add(JOBS, "j", "etl", spec=spec, status={"conditions": [end]})
        await eventually(lambda: told(stage, "b", "CannotOpen"), "it has an Event")
        assert [each.id for each in (await stage.konductor.barrier("b").status()).failures] == ["j/0", "j/1", "j/2"]


async def test_pods_with_one_arrival_id_count_once(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await defined(stage, expected=3)
        for name, task in (("first", "orders"), ("second", "orders"), ("third", "customers")):
            await pods.new(stage, name, metadata=arriving(arrival_id=task))
            await pods.end(stage, name)
        await arrived(stage, "orders", "customers")


def tombstones(stage):
    return [key for key, each in stage.api.objects.items() if key[0] == CONFIG_MAPS and not each.deleted]


async def test_pods_and_jobs_that_were_deleted_while_no_controller_ran_count(any_server, monkeypatch):
    monkeypatch.setattr("konductor_core.controller.pods.arrivals.attempt_cache.CLEANUP_INTERVAL_S", 0.1)
    async with (
        Stage(any_server.url) as stage,
        Cluster(Configuration(host=stage.api_url), "konductor-system") as cluster,
    ):
        await stage.api.add(NAMESPACES, "konductor-system")
        await stage.api.apply(B, "b", {"expected": 2})
        job = await Job(stage, "j", 2, indexed=True, arrive_barrier="b").create()
        old = {"metadata": {"name": job.running[0]}, "status": {"phase": "Succeeded"}}
        request = Request("r", ("", "Pod"), "DELETE", "etl", "pods", "", {}, old)
        await TombstoneWriter(cluster).record(request)  # the API says that it runs
        await job.succeed(0)
        await TombstoneWriter(cluster).record(replace(request, dry_run=True))
        assert tombstones(stage) == []
        await job.fail()
        for each in (replace(request, kind=("batch", "Job"), old={"metadata": {"name": "j"}}), request, request):
            await TombstoneWriter(cluster).record(each)
        await job.delete()
        async with stage.controller() as controller:
            await stage.shown("b", arrived=1)
            await eventually(lambda: told(stage, "b", "CannotOpen"), "the failure is known too")
            monkeypatch.setattr("konductor_core.controller.pods.arrivals.attempt_cache.RETENTION_S", 0)
            await eventually(lambda: not tombstones(stage), "the tombstones are deleted")
            assert (
                controller.pods.attempt_cache.pods.items,
                controller.pods.attempt_cache.jobs,
                controller.pods.attempt_cache.places,
            ) == ({}, {}, {})


def deletion(kind, name):
    return Request("r", kind, "DELETE", "etl", "", "", {}, {"metadata": {"name": name}})


@pytest.mark.parametrize(
    "template, completions, is_written",
    [
        ({"metadata": {"annotations": {"konductor.io/acquire-mutex": "m"}}}, 1, False),
        ({"metadata": {"annotations": {"konductor.io/arrive-barrier": "b"}}}, 0, False),
        ({"metadata": {"annotations": {"konductor.io/arrive-barrier": "b"}}}, 1, True),
        ({"spec": {"containers": [{"command": ["koncli", "waitgroup", "done", "g"]}]}}, 1, True),
    ],
)
async def test_only_a_job_that_owes_an_arrival_gets_a_tombstone(any_server, template, completions, is_written):
    status = {"conditions": [{"type": "Complete", "status": "True"}]}
    async with (
        Stage(any_server.url) as stage,
        Cluster(Configuration(host=stage.api_url), "konductor-system") as cluster,
    ):
        await stage.api.add(NAMESPACES, "konductor-system")
        await stage.api.add(JOBS, "j", "etl", spec={"completions": completions, "template": template}, status=status)
        await TombstoneWriter(cluster).record(deletion(("batch", "Job"), "j"))
        assert len(tombstones(stage)) == is_written


async def test_tombstones_have_a_limit_and_do_not_wait_for_a_suspended_job(any_server, monkeypatch):
    monkeypatch.setattr("konductor_core.controller.pods.arrivals.attempt_cache.CLEANUP_INTERVAL_S", 0.1)
    monkeypatch.setattr("konductor_core.rules.arrivals.tombstones.LIMIT", 2)
    async with (
        Stage(any_server.url) as stage,
        Cluster(Configuration(host=stage.api_url), "konductor-system") as cluster,
    ):
        await stage.api.add(NAMESPACES, "konductor-system")
        await stage.api.apply(B, "b", {"expected": 3})
        job = await Job(stage, "j", 3, indexed=True, arrive_barrier="b").create()
        replicas, warnings = [TombstoneWriter(cluster), TombstoneWriter(cluster)], []
        for index, name in enumerate(job.running.values()):
            await pods.end(stage, name, "Failed")
            warnings += await replicas[index // 2].record(deletion(("", "Pod"), name))
            await pods.delete(stage, name)
        await stage.api._send("PATCH", "/apis/batch/v1/namespaces/etl/jobs/j", {"spec": {"suspend": True}})
        assert len(tombstones(stage)) == 2
        assert ["limit of 2 tombstones" in warning for warning in warnings] == [True]
        async with stage.controller():
            await eventually(lambda: told(stage, "konductor-connection", "TooManyTombstones"), "it is reported")
            monkeypatch.setattr("konductor_core.controller.pods.arrivals.attempt_cache.RETENTION_S", 0)
            await eventually(lambda: not tombstones(stage), "the tombstones are deleted")


async def test_a_suspended_gang_is_withdrawn(any_server):
    async with Stage(any_server.url) as stage, stage.controller():
        await defined(stage, expected=2)
        job = await Job(stage, "j", 2, indexed=True, arrive_barrier="b", wait_barrier="b", arrive_on="start").create()
        for index, name in job.running.items():
            who = Participant(f"j/{index}", name, f"{job.owner['uid']}/{index}")
            await stage.konductor.driver.run(
                barriers.arrive(ObjectKeys("etl", B, "b"), who, 0, pod=pods.uid_of(stage, name))
            )
        await stage.shown("b", phase="Open")
        await job.suspend()
        await stage.shown("b", phase="Waiting", arrived=0)


@pytest.mark.parametrize("cause", ["WaitFailed", "WaitTimedOut"])
async def test_the_gated_pod_of_a_cron_job_fails_with_its_wait(any_server, cause):
    async with Stage(any_server.url) as stage, stage.controller():
        await defined(stage, expected=1)
        await stage.api.add(JOBS, "j", "etl", metadata={"ownerReferences": [{"kind": "CronJob", "name": "c"}]})
        waits = {
            "konductor.io/wait-barrier": "b" if cause == "WaitFailed" else "b:1s",
            "konductor.io/wait-mode": "schedule",
        }
        metadata = {"annotations": waits, "ownerReferences": [{"kind": "Job", "name": "j", "controller": True}]}
        spec = {"restartPolicy": "Never", "schedulingGates": [{"name": "konductor.io/wait"}]}
        await pods.new(stage, "p", "Pending", metadata=metadata, spec=spec)
        if cause == "WaitFailed":
            await stage.konductor.barrier("b").fail("why")
        await eventually(lambda: stage.api.get_object(PODS, "etl", "p")["status"]["phase"] == "Failed", "it has failed")
        assert stage.api.get_object(PODS, "etl", "p")["status"]["reason"] == cause


async def test_a_wait_that_times_out_in_an_init_container_leaves_an_event(any_server):
    name, text = "konductor-wait-barrier-b", "timed out after 1s waiting for barrier/b"
    state = {"terminated": {"exitCode": 3, "message": f"barrier/b: 0/1 arrived\nerror: {text}\n"}}
    spec = {"initContainers": [{"name": name, "command": ["konductor-sidecar"]}]}
    async with Stage(any_server.url) as stage, stage.controller():
        await pods.new(stage, "p", spec=spec, status={"initContainerStatuses": [{"name": name, "lastState": state}]})
        await eventually(lambda: told(stage, "p", "WaitTimedOut") == [text], "the pod has an Event")


def test_a_deleted_pod_that_exits_with_zero_opens_no_gate():
    assert pod_state({"metadata": {"deletionTimestamp": LATER}, "status": {"phase": "Succeeded"}}).states == set()


async def test_a_failed_run_sets_the_metric_of_its_barrier_until_it_is_reopened(any_server):
    line = 'konductor_barrier_failed{name="b",namespace="etl"}'
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await defined(stage, expected=1, keyed=True)
        await stage.konductor.barrier("b", key="monday").fail("why")
        await eventually(lambda: metric(controller, line) == 1, "it alerts")
        await stage.konductor.barrier("b", key="monday").reopen()
        await eventually(lambda: metric(controller, line) == 0, "it is silent")


async def test_an_arrival_under_a_uid_stands_for_its_work_also_for_an_orphan(any_server):
    metadata = {"labels": {COORDINATED_LABEL: "true", JOB_NAME: "j", JOB_UID: "uid"}, "annotations": {JOB_INDEX: "1"}}
    async with Stage(any_server.url) as stage:
        await stage.konductor.barrier("b").define(3)
        await stage.konductor.barrier("b").arrive("uid/1")
        await pods.new(
            stage,
            "p",
            "Succeeded",
            metadata=metadata,
            spec={"containers": [{"command": ["koncli", "barrier", "arrive", "b"]}]},
        )
        async with stage.controller() as controller:
            await eventually(
                lambda: controller.pods.arrivals._settled.get(pods.uid_of(stage, "p")), "the pod was looked at"
            )
            again = await stage.konductor.barrier("b").arrive("j/1")
            assert (again.counted, again.arrived) == (False, 1)


async def test_odd_commands_and_times_end_no_watch(any_server):
    template = {"metadata": arriving(run="$(scheduled-6h:%d)")}
    ancient = {"annotations": {"batch.kubernetes.io/cronjob-scheduled-timestamp": "0001-01-01T00:00:00Z"}}
    async with Stage(any_server.url) as stage, stage.controller() as controller:
        await defined(stage, expected=1)
        await stage.api.add(JOBS, "j", "etl", metadata=ancient, spec={"template": template}, status=ended("Failed"))
        await pods.new(stage, "p", spec={"containers": [{"command": ["koncli", "exec", "--"] * 2_000}]})
        await eventually(lambda: controller.pods.attempt_cache.jobs and controller.cache.pods.items, "both are known")
        await quiet(stage, controller)
