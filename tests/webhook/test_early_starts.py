"""The webhook refuses the change after which a CronJob would start early in its second run, and no other change."""

import asyncio
import re
from contextlib import asynccontextmanager
from itertools import permutations
from typing import TYPE_CHECKING, Any

import kmock
import pytest

from konductor_core.rules.schedules import FIRST_CREATED
from konductor_webhook.admit import mutate, validate
from konductor_webhook.kube import shared_barriers
from konductor_webhook.kube.cluster import ApiError, Cluster
from konductor_webhook.kube.references import ObjectLookup
from konductor_webhook.review import Request, Verdict
from tests.webhook.api import cluster_of
from tests.webhook.cluster import _resource, api_with
from tests.webhook.jobs import CRON_JOBS
from tests.webhook.pods import DEFAULTS
from tests.webhook.serving import review, serving

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from tests.webhook.api import Api
    from tests.webhook.serving import Served

Json = dict[str, Any]

DAY = "$(scheduled:%Y-%m-%d)"
SELECTOR = "job[stage=extract]"
MEETS = {"arrive_barrier": "b", "wait_barrier": "b", "arrive_on": "start"}


def cron_job(name: str, script: str = "true", schedule: str = "0 1 * * *", namespace: str = "etl", **ours: str) -> Json:
    annotations = {f"konductor.io/{key.replace('_', '-')}": value for key, value in ours.items()}
    container = {"name": "main", "image": "app:1", "command": ["sh", "-c", script]}
    template = {
        "metadata": {"annotations": annotations, "labels": {"source": "b"}},
        "spec": {"restartPolicy": "Never", "containers": [container]},
    }
    spec = {"schedule": schedule, "jobTemplate": {"spec": {"template": template}}}
    return {"kind": "CronJob", "metadata": {"name": name, "namespace": namespace}, "spec": spec}


def barrier(name: str = "b", **spec: Any) -> Json:
    return {"kind": "Barrier", "metadata": {"name": name, "namespace": "etl"}, "spec": {"expected": 1, **spec}}


def changed(body: Json, part: str, **fields: Any) -> Json:
    return {**body, part: {**body[part], **fields}}


def refusal(new: Json, old: Json | None = None) -> str:
    operation = "UPDATE" if old else "CREATE"
    request = Request("", ("batch", new["kind"]), operation, "etl", "", "", new, old or {})
    return validate(request, DEFAULTS).refusal or ""


# A selector that is the same in every run


@pytest.mark.parametrize(
    "wait_for",
    [
        SELECTOR,
        "jobs.batch[stage=extract]=Finished:3",
        f"job/setup-$(label:source), {SELECTOR}",
        f"job[day={DAY}]\n{SELECTOR}",
    ],
)
def test_a_constant_selector_is_refused_with_its_remedies(wait_for):
    text = refusal(cron_job("report", wait_for=wait_for))
    assert f"would meet {SELECTOR}, so" in text
    assert f'add konductor.io/run: "{DAY}"' in text
    assert "write job/NAME, or give both the same constant run" in text


@pytest.mark.parametrize(
    "annotations",
    [
        {"wait_for": SELECTOR, "run": DAY},
        {"wait_for": SELECTOR, "run": "v1"},
        {"wait_for": SELECTOR, "inject": "false"},
        {"wait_for": "job/setup"},
        {"wait_for": f"job[stage=extract,day={DAY}]"},
        {"wait_for": "job[source=$(label:source)]"},
    ],
    ids=str,
)
def test_a_run_or_a_variable_or_a_name_is_admitted(annotations):
    assert refusal(cron_job("report", **annotations)) == ""


@pytest.mark.parametrize(
    "schedule, time_format",
    [
        ("@weekly", "%Y-%m-%d"),
        ("0 6,18 * * *", "%Y-%m-%dT%H"),
        ("@hourly", "%Y-%m-%dT%H"),
        ("*/15 3 * * *", "%Y-%m-%dT%H%M"),
        ("@every 90m", "%Y-%m-%dT%H%M"),
    ],
)
def test_the_suggested_run_is_admitted_and_differs_for_each_start(schedule, time_format):
    match = re.search(r'add konductor.io/run: "(.*?)"', refusal(cron_job("r", schedule=schedule, wait_for=SELECTOR)))
    assert match
    assert match[1] == f"$(scheduled:{time_format})"
    assert refusal(cron_job("r", schedule=schedule, wait_for=SELECTOR, run=match[1])) == ""


@pytest.mark.parametrize(
    "before, is_refused",
    [
        ({}, True),
        ({"wait_for": "job/setup"}, True),
        ({"wait_for": SELECTOR, "run": DAY}, True),
        ({"wait_for": SELECTOR, "inject": "false"}, True),
        ({"wait_for": SELECTOR, "wait_timeout": "1h"}, False),
        ({"wait_for": SELECTOR, "wait_timeout": "soon"}, False),
        ({"wait_for": SELECTOR, "script": "older"}, False),
        ({"wait_for": "job[stage=fetch]"}, False),
    ],
    ids=str,
)
def test_an_update_is_refused_only_if_the_cron_job_had_no_constant_selector(before, is_refused):
    assert bool(refusal(cron_job("report", wait_for=SELECTOR), cron_job("report", **before))) == is_refused


def test_the_jobs_and_pods_of_such_a_cron_job_are_admitted():
    spec = cron_job("report", wait_for=SELECTOR)["spec"]["jobTemplate"]["spec"]
    owner = {"ownerReferences": [{"kind": "CronJob", "name": "report", "uid": "u", "controller": True}]}
    assert refusal({"kind": "Job", "metadata": {"name": "report-1", **owner}, "spec": spec}) == ""


# A selector that does not say which Jobs to expect


def workload(kind: str, metadata: Json | None = None, **ours: str) -> Json:
    template = cron_job("w", **ours)["spec"]["jobTemplate"]["spec"]["template"]
    if kind == "CronJob":
        return changed(cron_job("w", **ours), "metadata", **metadata or {})
    if kind == "Pod":
        return {"kind": kind, **changed(template, "metadata", name="w", **metadata or {})}
    return {"kind": kind, "metadata": {"name": "w", **(metadata or {})}, "spec": {"template": template}}


def verdict_on(new: Json, old: Json | None = None) -> Verdict:
    group = {"Pod": "", "Deployment": "apps"}.get(new["kind"], "batch")
    request = Request("", (group, new["kind"]), "UPDATE" if old else "CREATE", "etl", "", "", new, old or {})
    return (mutate if new["kind"] == "Pod" else validate)(request, DEFAULTS)


@pytest.mark.parametrize(
    "kinds, wait_for, run, text",
    [
        ("Job Pod", f"job[a=b]:2, {SELECTOR}", "1", f"{SELECTOR} has no count"),
        ("Job Pod", "job[v=$(label:source)]=Finished", "", "job[v=$(label:source)] has no count"),
        ("Job Pod CronJob", f"{SELECTOR}=Finished:1", "1", ""),
        ("Deployment CronJob", SELECTOR, "1", ""),
        ("Job Pod Deployment", "cronjob/extract", "2026-12-14", ""),
        ("Job Pod Deployment", "cronjob/extract:1", "", ""),
        ("Job Pod Deployment", "service/db, cj/extract", "", 'such as konductor.io/run: "2026-12-14"'),
        ("Job CronJob", "cronjob/extract", DAY, ""),
        (
            "CronJob",
            "cronjob/$(label:source)",
            "",
            f'no run, so no pod would ever start: write konductor.io/run: "{DAY}"',
        ),
        ("CronJob", "cronjob/extract", "$(scheduled:%m-%d)", "lacks the scheduled time from the year down"),
        ("CronJob", "cronjob/extract:1", "$(scheduled:%m-%d)", ""),
        ("CronJob", "cronjob/extract:1", "", "an earlier run would meet cronjob/extract"),
    ],
)
def test_a_selector_needs_a_count_or_due_jobs(kinds, wait_for, run, text):
    for kind in kinds.split():
        refused = verdict_on(workload(kind, wait_for=wait_for, **({"run": run} if run else {}))).refusal or ""
        assert (bool(refused), text in refused) == (bool(text), True), kind


@pytest.mark.parametrize("wait_for", [SELECTOR, "cronjob/extract"])
def test_only_the_change_that_adds_such_a_selector_is_refused(wait_for):
    owned = {"ownerReferences": [{"kind": "Workflow", "name": "w", "uid": "u", "controller": True}]}
    rerun = {"annotations": {FIRST_CREATED: "2026-12-14T23:30:00Z"}}
    job = workload("Job", wait_for=wait_for)
    assert verdict_on(job, workload("Job", wait_for="job/extract")).refusal
    admitted = [
        verdict_on(changed(job, "spec", suspend=True), job),
        verdict_on(workload("Job", owned, wait_for=wait_for)),
        verdict_on(workload("Job", rerun, wait_for=wait_for)),
        verdict_on(workload("Pod", owned, wait_for=wait_for)),
    ]
    assert [(verdict.refusal, wait_for in str(verdict.warnings)) for verdict in admitted] == [(None, True)] * 4
    assert verdict_on(workload("Pod", wait_for=wait_for, status="restored from a backup")).refusal is None


@pytest.mark.parametrize(
    "annotations, is_warned",
    [
        ({"wait_for": "cronjob/extract", "run": DAY}, True),
        ({"wait_barrier": f"b/{DAY}"}, True),
        ({"wait_for": "service/db", "run": DAY}, False),
        ({"wait_for": "job/setup"}, False),
        ({"acquire_mutex": "m", "run": DAY}, False),
    ],
    ids=str,
)
def test_forbid_gets_a_warning_if_the_pods_wait_for_their_run(annotations, is_warned):
    allowing = cron_job("report", **annotations)
    forbidding = changed(allowing, "spec", concurrencyPolicy="Forbid")
    assert verdict_on(allowing).warnings == ()
    for old in (None, allowing):
        assert ["skips all later runs" in text for text in verdict_on(forbidding, old).warnings] == [True] * is_warned


# A Barrier without keys between two CronJobs


class Applier:
    """Sends manifests to the webhook, and stores the admitted ones in the emulated API."""

    def __init__(self, api: Api, served: Served) -> None:
        self._api = api
        self._served = served
        self._stored: dict[tuple[Any, str, str], Json] = {}

    def store(self, *bodies: Json) -> None:
        """Store objects without a review, as before the upgrade."""
        for body in bodies:
            self._api.objects[self._key(body)] = self._stored[self._key(body)] = body

    async def apply(self, body: Json, **request: Any) -> str:
        """Return the refusal of a creation or an update, or ""."""
        old = self._stored.get(self._key(body))
        kind = ("batch" if body["kind"] == "CronJob" else "konductor.io", body["kind"])
        request |= {"operation": "UPDATE" if old else "CREATE", "namespace": body["metadata"]["namespace"]}
        response = await self._served.ask("/validate", review(body, kind=kind, oldObject=old, **request))
        if not response["allowed"]:
            return str(response["status"]["message"])
        self.store(body)
        return ""

    @staticmethod
    def _key(body: Json) -> tuple[Any, str, str]:
        resource = CRON_JOBS if body["kind"] == "CronJob" else _resource("barrier")
        return resource, body["metadata"]["namespace"], body["metadata"]["name"]


@asynccontextmanager
async def cluster(*existing: Json, guests: str = "") -> AsyncIterator[Applier]:
    """Serve some objects. `guests` are the namespaces whose `wait-for` may name those of `etl`."""

    async def namespace(name: str) -> Json:  # the emulator serves no single namespace
        return {"metadata": {"annotations": {"konductor.io/gates-from": guests} if name == "etl" else {}}}

    api = api_with()
    api.resources[CRON_JOBS] = kmock.ResourceInfo(kind="CronJob", verbs={"list"}, namespaced=True)
    async with cluster_of(api) as client, serving() as served:
        client.namespace, served.server.objects = namespace, ObjectLookup(client)
        applier = Applier(api, served)
        applier.store(*existing)
        yield applier


EXTRACT, REPORT = cron_job("extract", arrive_barrier="b"), cron_job("report", wait_barrier="b")


@pytest.mark.server
@pytest.mark.parametrize("order", [*permutations([barrier(), EXTRACT, REPORT])])
async def test_whichever_manifest_completes_the_fault_is_refused(order):
    first, second, last = order
    async with cluster() as applier:
        assert [await applier.apply(first), await applier.apply(second)] == ["", ""]
        text = await applier.apply(last)
        assert await applier.apply(last, dryRun=True) == text
    assert text.startswith("barrier/b is not keyed, so cronjob/report finds it open from its second run on")
    assert f'write keyed: true in the Barrier\'s spec, and konductor.io/run: "{DAY}"' in text
    assert text.endswith("must be deleted and created again between two runs, or renamed")


@pytest.mark.server
@pytest.mark.parametrize(
    "spec, arriver, waiter, is_refused",
    [
        ({}, {"arrive_barrier": "a, b"}, {"wait_barrier": "c, b:1h"}, True),
        ({}, {"arrive_barrier": "b", "run": DAY}, {"wait_barrier": "b", "run": DAY}, True),
        ({}, {"arrive_barrier": f"b/{DAY}"}, {"wait_barrier": f"b/{DAY}"}, True),
        ({}, {"arrive_barrier": "b"}, {"wait_for": "service/db, barriers.konductor.io/b=Open"}, True),
        ({}, {"arrive_barrier": "b"}, {"wait_for": "etl/barrier/b:1"}, True),
        ({}, {"arrive_barrier": "b"}, {"wait_for": "barrier/$(label:source)"}, True),
        ({}, MEETS, MEETS, True),
        ({"cyclic": True}, {"arrive_barrier": "b"}, {"wait_barrier": "b"}, True),
        ({"cyclic": True}, {"arrive_barrier": "b"}, MEETS, False),
        ({"cyclic": True}, {"arrive_barrier": "b"}, {"wait_barrier": "b", "script": "koncli barrier arrive b"}, False),
        ({"keyed": True}, {"arrive_barrier": "b", "run": DAY}, {"wait_barrier": "b", "run": DAY}, False),
        ({}, {"arrive_barrier": "a"}, MEETS, False),
        ({}, {"arrive_barrier": "b"}, {"arrive_barrier": "b"}, False),
        ({}, {"wait_barrier": "b"}, {"wait_barrier": "b"}, False),
        ({}, {"arrive_barrier": "b"}, {"wait_for": "barrier/b=Failed"}, False),
        ({}, {"arrive_barrier": "b"}, {"wait_for": "gate/b"}, False),
        ({}, {"arrive_barrier": "b"}, {"wait_barrier": "b", "inject": "false"}, False),
        ({}, {"arrive_barrier": "b"}, {"wait_barrier": "b", "namespace": "other"}, False),
    ],
    ids=str,
)
async def test_each_of_the_three_manifests_gets_the_same_answer(spec, arriver, waiter, is_refused):
    manifests = [barrier(**spec), cron_job("extract", **arriver), cron_job("report", **waiter)]
    for last in manifests:
        async with cluster(*(body for body in manifests if body is not last)) as applier:
            assert ("is not keyed" in await applier.apply(last)) == is_refused


@pytest.mark.server
async def test_an_existing_fault_blocks_no_update_and_no_deletion_but_a_further_cron_job():
    deleting = {"deletionTimestamp": "2026-12-14T23:30:00Z", "finalizers": []}
    async with cluster(barrier(), EXTRACT, REPORT) as applier:
        assert await applier.apply(cron_job("mail", wait_barrier="b"))
        assert await applier.apply(cron_job("fetch", arrive_barrier="b"))
        for update in (
            REPORT,
            changed(REPORT, "spec", suspend=True),
            cron_job("report", "newer", wait_for="barrier/b", run=DAY),
            cron_job("extract", "newer", arrive_barrier="b, c", run=DAY),
            barrier(expected=2, timeout="1h"),
            barrier(cyclic=True),
            changed(barrier(), "metadata", labels={"team": "ml"}),
            changed(REPORT, "metadata", **deleting),
            changed(barrier(), "metadata", **deleting),
        ):
            assert await applier.apply(update) == ""


@pytest.mark.server
@pytest.mark.parametrize(
    "existing, update",
    [
        ([barrier(), EXTRACT, cron_job("report")], REPORT),
        ([barrier(), cron_job("extract", arrive_barrier="b", inject="false"), REPORT], EXTRACT),
        ([barrier(cyclic=True), EXTRACT, cron_job("report", **MEETS)], REPORT),
        ([barrier(cyclic=True), EXTRACT, cron_job("report", **MEETS)], barrier()),
        (
            [barrier(), barrier("c"), cron_job("extract", arrive_barrier="b, c"), REPORT],
            cron_job("report", wait_barrier="b, c"),
        ),
    ],
)
async def test_an_update_that_adds_the_fault_is_refused(existing, update):
    async with cluster(*existing) as applier:
        assert "is not keyed" in await applier.apply(update)


@pytest.mark.server
async def test_a_cron_job_may_change_from_arriving_to_waiting():
    async with cluster(barrier(), EXTRACT) as applier:
        assert await applier.apply(cron_job("extract", wait_barrier="b")) == ""


@pytest.mark.server
@pytest.mark.parametrize("leaving", [0, 1])
async def test_an_object_that_is_being_deleted_is_no_part_of_the_fault(leaving):
    existing = [barrier(), EXTRACT]
    existing[leaving] = changed(existing[leaving], "metadata", deletionTimestamp="2026-12-14T23:30:00Z")
    async with cluster(*existing) as applier:
        assert await applier.apply(REPORT) == ""


@pytest.mark.server
async def test_the_controller_may_create_the_resource_of_a_barrier_that_koncli_has_made():
    async with cluster(EXTRACT, REPORT) as applier:
        assert await applier.apply(changed(barrier(), "metadata", labels={"konductor.io/mirror": "true"})) == ""
        assert await applier.apply(barrier()) == ""  # the controller removes that label when a user takes it over


@pytest.mark.server
@pytest.mark.parametrize("guests, is_refused", [("bi, ml", True), ("*", True), ("bi", False)])
async def test_a_waiter_of_another_namespace_counts_if_it_is_invited_and_no_name_crosses_over(guests, is_refused):
    manifests = [barrier(), EXTRACT, cron_job("report", namespace="ml", wait_for="etl/barrier/b")]
    for last in manifests:
        async with cluster(*(body for body in manifests if body is not last), guests=guests) as applier:
            text = await applier.apply(last)
        assert ("a CronJob of namespace" in text) == is_refused
        assert ("cronjob/extract" if last is manifests[2] else "cronjob/report") not in text


@pytest.mark.server
@pytest.mark.parametrize("lookup, hangs", [("object", False), ("cron_jobs", False), ("cron_jobs", True)])
async def test_a_lookup_that_fails_refuses_nothing(monkeypatch, caplog, lookup, hangs):
    async def fail(*_: object) -> None:
        if hangs:
            await asyncio.Event().wait()
        raise ApiError("forbidden", 403)

    monkeypatch.setattr(Cluster, lookup, fail)
    if hangs:
        monkeypatch.setattr(shared_barriers, "TIMEOUT", 0)
    async with cluster(EXTRACT, barrier() if lookup == "object" else REPORT) as applier:
        assert await applier.apply(REPORT if lookup == "object" else barrier()) == ""
    assert "a barrier between CronJobs is not checked" in caplog.text


@pytest.mark.server
async def test_cron_jobs_are_listed_only_for_a_new_use_of_a_barrier_without_keys(monkeypatch):
    listed = []

    async def list_none(_cluster: Cluster, namespace: str, _reduce: object) -> list[Json]:
        listed.append(namespace)
        return []

    monkeypatch.setattr(Cluster, "cron_jobs", list_none)
    async with cluster(barrier(), barrier("keyed", keyed=True), REPORT) as applier:
        await applier.apply(cron_job("mail", wait_barrier="keyed", run=DAY))
        await applier.apply(cron_job("report", "newer", wait_barrier="b"))
        await applier.apply(barrier(expected=2))
        assert listed == []
        await applier.apply(EXTRACT)
    assert listed == ["etl"]
