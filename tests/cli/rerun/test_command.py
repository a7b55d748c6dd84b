"""`koncli rerun` with a real Redis, and a cluster in memory. tests/e2e has it on a real one."""

import json

import pytest

from koncli.terminated import TerminatedError
from konductor_core.errors import Denied, InvalidInput, KonductorError, NotFound, Unavailable
from konductor_core.pods.annotations import COORDINATED_LABEL, DONE_INDEXES
from konductor_core.rules.schedules import SCHEDULED
from tests.cli.rerun import given
from tests.cli.rerun.cluster import forbidden
from tests.support.failed_jobs import failed, report


def spec_of(run="monday", **annotations):
    return given.spec_of(run=run, **annotations)


@pytest.fixture
def cluster(cli, empty_cluster):
    made = empty_cluster
    for name in ("a", "b"):
        cli.k.barrier(name).define(3, keyed=True)
        cli.k.barrier(name, key="monday").arrive("extract/0")
        cli.k.barrier(name, key="monday").fail("why")
    made.add("extract", "Failed", spec_of(arrive_barrier="a"))
    made.add("complete", "Complete", spec_of(arrive_barrier="a"))
    made.add("transform", "Failed", spec_of(wait_barrier="a", arrive_barrier="b"))
    made.add("report", "Failed", spec_of(wait_barrier="b"))
    made.add("unrelated", "Failed", spec_of())
    made.add("tuesday", "Failed", spec_of("tuesday", wait_barrier="a"))
    return made


def phases(cluster):
    return {cluster.k.barrier(name, key="monday").status().phase for name in "ab"}


def test_a_job_starts_again_with_its_victims_once(cluster, capsys):
    assert (cluster.rerun("job/extract", dry_run=True), phases(cluster)) == ([], {"Failed"})
    plan = capsys.readouterr().out
    assert (cluster.rerun("job/extract"), phases(cluster)) == (["extract", "report", "transform"], {"Waiting"})
    assert capsys.readouterr().out == plan
    assert cluster.rerun("job/extract") == []


def test_a_run_starts_all_its_failed_jobs_but_those_of_another_controller(cluster):
    cluster.add(
        "worker", "Failed", spec_of(), ownerReferences=[{"kind": "JobSet", "name": "s", "uid": "s", "controller": True}]
    )
    assert cluster.rerun(run="monday") == ["extract", "report", "transform", "unrelated"]


def test_a_job_behind_a_gate_is_a_victim(cluster):
    cluster.k.gate("g").define(["job/unrelated=Complete"])
    cluster.add("behind", "Failed", spec_of(wait_gate="g"))
    assert cluster.rerun("unrelated") == ["behind", "unrelated"]


def test_missing_rights_change_nothing(cluster):
    cluster.refuse = forbidden("create jobs")
    with pytest.raises(Denied):
        cluster.rerun(run="monday")
    assert (len(cluster.jobs), phases(cluster)) == (6, {"Failed"})


def with_dependents(cluster):
    """Give `extract` a pod and a ConfigMap, and the pod a claim. `report` is a victim by its pods."""
    pod = cluster.add_pod("extract", given.pod_of(main=given.ended("main", 1), name="extract-x"))
    for name in ("report-x", "report-y"):
        cluster.add_pod("report", given.pod_of(given.waiter(6, "barrier/b"), name=name))
    cluster.add_object("configmap/input", cluster.jobs["extract"])
    cluster.add_object("persistentvolumeclaim/scratch", pod)


def is_repaired(cluster):
    new = [cluster.jobs["extract"]["metadata"]["uid"]]
    owners = {name: cluster.owners(name) for name in cluster.objects}
    running = {name for name, job in cluster.jobs.items() if not job["status"]["conditions"]}
    assert owners == {"configmap/input": new, "persistentvolumeclaim/scratch": new}
    return (running, cluster.pods, phases(cluster)) == ({"extract", "transform", "report"}, {}, {"Waiting"})


def test_what_a_job_owns_passes_to_the_new_job(cluster, capsys):
    with_dependents(cluster)
    cluster.rerun("job/extract", dry_run=True)
    assert cluster.changes == 0
    assert "keep configmap/input passes to the new job/extract" in " ".join(capsys.readouterr().out.split())
    cluster.rerun("job/extract")
    assert is_repaired(cluster)


def test_a_job_that_owns_another_failed_job_owns_its_successor(cluster):
    cluster.jobs["report"]["metadata"]["ownerReferences"] = [cluster.reference(cluster.jobs["extract"])]
    cluster.rerun("job/extract")
    assert cluster.owners("job.batch/report") == [cluster.jobs["extract"]["metadata"]["uid"]]


@pytest.mark.parametrize("reply_is_lost", [False, True])
@pytest.mark.parametrize("change", range(1, 14))
def test_a_repair_that_is_interrupted_at_any_change_continues(cluster, tmp_path, change, reply_is_lost):
    with_dependents(cluster)
    cluster.interruption = change, reply_is_lost
    with pytest.raises(Unavailable):
        cluster.rerun("job/extract")
    cluster.interruption = None
    cluster.rerun("job/extract")
    assert is_repaired(cluster)
    assert list((tmp_path / ".local").rglob("*.json")) == []


@pytest.mark.parametrize("flags", [{}, {"dry_run": True}, {"from_start": True}], ids=str)
def test_kubectl_starts_six_times_however_many_jobs_there_are(cluster, flags):
    for number in range(30):
        name = f"step-{number}"
        cluster.add(name, "Failed", spec_of(wait_for=f"job/step-{number - 1}" if number else "job/extract"))
        cluster.add_pod(name, given.pod_of(name=f"{name}-x"))
        cluster.add_object(f"configmap/{name}", cluster.jobs[name])
    created = cluster.rerun(run="monday", **flags)
    assert (cluster.starts, len(created) >= 30) == (6, "dry_run" not in flags)


def test_a_job_that_has_taken_the_name_of_a_failed_one_is_not_deleted(cluster):
    successors = []

    def replace_once_it_is_saved(_request):
        if cluster.saved("unrelated").exists() and not successors:
            successors.append(cluster.add("unrelated", "", spec_of()))

    cluster.refuse = replace_once_it_is_saved
    assert cluster.rerun("job/unrelated") == []
    assert [cluster.jobs["unrelated"]] == successors


@pytest.mark.parametrize(
    "refused, message",
    [
        ("patch objects", "job/extract cannot be removed from the owners of configmap/input: "),
        ("delete pods", "job/extract cannot be deleted: "),
        ("delete jobs", "job/extract cannot be deleted: "),
        ("create jobs", "job/extract cannot be created: "),
    ],
)
def test_a_refusal_after_the_dry_run_names_the_job_and_creates_none_of_its_waiters(cluster, refused, message):
    with_dependents(cluster)
    denial = 'Error from server: admission webhook "policy" denied the request'
    cluster.refuse = lambda request: request == refused and cluster.saved("extract").exists() and denial
    with pytest.raises(Unavailable, match=message + denial):
        cluster.rerun("job/extract")
    assert cluster.created == []
    cluster.refuse = forbidden()
    cluster.rerun("job/extract")
    assert is_repaired(cluster)


def test_an_interrupted_repair_continues_after_its_first_job_has_come_and_gone(cluster):
    cluster.refuse = lambda _: cluster.created and "Unable to connect to the server"
    with pytest.raises(Unavailable):
        cluster.rerun("job/extract")
    cluster.refuse = forbidden()
    del cluster.jobs["extract"]
    cluster.saved("extract").write_text(cluster.saved("extract").read_text().replace('"atMs": ', '"atMs": -'))
    for arrival in ("extract", "other"):
        cluster.k.barrier("a", key="monday").arrive(arrival)
    assert cluster.rerun("job/extract") == ["report", "transform"]
    assert not cluster.saved("extract").exists()


def test_the_file_of_an_earlier_release_is_continued(cluster):
    cluster.saved("extract").parent.mkdir(parents=True)
    for name in ("extract", "transform"):
        cluster.saved(name).write_text(json.dumps(cluster.jobs.pop(name)))
    assert cluster.rerun("job/extract") == ["extract", "report", "transform"]


def test_a_damaged_file_is_named(cluster):
    cluster.saved("extract").parent.mkdir(parents=True)
    cluster.saved("extract").write_text("{")
    with pytest.raises(KonductorError, match=r"extract\.json should have the Job"):
        cluster.rerun("job/extract")


def test_the_rights_to_jobs_suffice_and_nothing_else_is_deleted(cluster, capsys):
    with_dependents(cluster)
    cluster.refuse = forbidden("list objects", "delete pods", "create pods")
    assert cluster.rerun("job/extract") == ["extract", "report", "transform"]
    assert (len(cluster.objects), len(cluster.pods)) == (2, 3)
    warnings = capsys.readouterr().err
    assert all(text in warnings for text in ("cannot list every kind", "pods of job/extract stay", "were not tried"))


def test_a_dry_run_needs_only_the_rights_to_read(cluster, capsys):
    with_dependents(cluster)
    cluster.jobs["report"]["spec"]["manualSelector"] = True
    cluster.refuse = forbidden("delete jobs", "create jobs", "delete pods", "create pods", "patch objects")
    cluster.rerun("job/extract", dry_run=True)
    assert "you cannot run this plan" in capsys.readouterr().err


def test_a_broken_connection_is_not_taken_for_a_missing_right(cluster):
    cluster.refuse = lambda request: request == "list objects" and "Unable to connect to the server: EOF"
    with pytest.raises(Unavailable):
        cluster.rerun("job/extract")
    assert cluster.changes == 0


def rejects(request, text):
    return lambda made: made == request and f"Error from server (Forbidden): {text}"


def quota(requested, used, limited):
    return f"exceeded quota: q, requested: cpu={requested}, used: cpu={used}, limited: cpu={limited}"


@pytest.mark.parametrize(
    "refuse, message",
    [
        (forbidden("patch objects"), "job/extract owns configmap/input, which cannot pass to the new Job"),
        (forbidden("delete pods"), "the new job/report would adopt the failed pods"),
        (forbidden("delete jobs"), "cannot delete resource"),
        (rejects("delete jobs", "a policy"), "job/extract cannot be started: .*a policy"),
        (rejects("create jobs", quota(1, 4, 3)), "job/extract cannot be started: .*exceeded quota"),
        (rejects("create pods", "violates PodSecurity"), "the cluster refuses its pods: .*violates PodSecurity"),
        (rejects("create pods", quota(2, 0, "1500m")), "the cluster refuses its pods: .*exceeded quota"),
    ],
)
def test_a_step_that_the_cluster_would_refuse_changes_nothing(cluster, refuse, message):
    with_dependents(cluster)
    cluster.jobs["report"]["spec"]["manualSelector"] = True
    cluster.refuse = refuse
    with pytest.raises(Denied, match=message):
        cluster.rerun("job/extract")
    assert (cluster.changes, phases(cluster)) == (0, {"Failed"})


@pytest.mark.parametrize("text, skip_pod_check", [(quota("500m", 1, 1), False), ("no pods by users", True)])
def test_pods_that_are_refused_only_for_now_or_only_to_the_caller_start(cluster, text, skip_pod_check):
    cluster.refuse = rejects("create pods", text)
    assert cluster.rerun("job/unrelated", skip_pod_check=skip_pod_check) == ["unrelated"]


def test_a_full_quota_of_jobs_has_room_once_it_has_noticed_the_deletion(cluster):
    refusals = [f"Error from server (Forbidden): {quota(1, 6, 6)}"] * 3
    cluster.refuse = lambda request: request == "create jobs" and refusals and refusals.pop()
    assert cluster.rerun("job/unrelated") == ["unrelated"]


@pytest.mark.parametrize(
    "webhook_acts, may_try, annotations, labels, kept",
    [
        (True, True, {}, {}, "0"),
        (False, True, {}, {COORDINATED_LABEL: "true"}, None),
        (True, False, {}, {COORDINATED_LABEL: "true"}, "0"),
        (False, False, {}, {}, None),
        (True, False, {}, None, "0"),
        (False, False, {"inject": "false"}, None, None),
    ],
)
def test_indexes_are_kept_only_if_the_webhook_replaces_their_pods(
    cluster, capsys, *, webhook_acts, may_try, annotations, labels, kept
):
    cluster.add("shards", "Failed", spec_of(indexes=2, **annotations))["status"]["completedIndexes"] = "0"
    if labels is not None:
        cluster.add_pod("shards", given.pod_of())["metadata"]["labels"] = labels
    cluster.webhook_acts, cluster.refuse = webhook_acts, forbidden() if may_try else forbidden("create pods")
    cluster.rerun("job/shards")
    assert cluster.jobs["shards"]["spec"]["template"]["metadata"]["annotations"].get(DONE_INDEXES) == kept
    assert ("keeps indexes 0" if kept else "repeats all indexes") in capsys.readouterr().out


def test_a_job_that_passed_the_barrier_before_its_reset_is_left_alone(cluster):
    cluster.add("payout", "Failed", spec_of(wait_barrier="a"))
    cluster.add_pod("payout", given.pod_of(given.waiter(0), main=given.ended("main", 9)))
    assert cluster.rerun("job/extract") == ["extract", "report", "transform"]


@pytest.mark.parametrize("all_indexes, skipped", [(False, "0"), (True, None)])
def test_only_complete_indexes_whose_arrival_counts_are_skipped(cluster, all_indexes, skipped):
    cluster.jobs["extract"]["spec"] |= {"completions": 3, "completionMode": "Indexed"}
    cluster.jobs["extract"]["status"]["completedIndexes"] = "0,1"
    cluster.rerun("job/extract", all_indexes=all_indexes)
    assert cluster.jobs["extract"]["spec"]["template"]["metadata"]["annotations"].get(DONE_INDEXES) == skipped


def test_a_repeated_job_stays_in_the_run_of_its_first_creation(cluster):
    cluster.add("dated", "Failed", spec_of("$(scheduled:%d)"), creationTimestamp="2026-12-01T00:00:00Z")
    assert cluster.rerun(run="01") == ["dated"]
    cluster.jobs["dated"]["status"]["conditions"] = [{"type": "Failed", "status": "True"}]
    assert cluster.rerun(run="01") == ["dated"]


def nightly(cluster):
    spec = spec_of("$(scheduled:%d)", arrive_barrier="a")
    cluster.cronjobs["n"] = given.cron_job_of(spec, "30 0 * * *", timeZone="Asia/Tokyo", concurrencyPolicy="Forbid")


def test_a_backfill_is_made_once_in_the_zone_of_its_cron_job(cluster):
    nightly(cluster)
    assert [cluster.rerun("cronjob/n", scheduled="2024-12-16T15:30:00Z") for _ in range(2)] == [["n-28906050"], []]
    assert cluster.jobs["n-28906050"]["metadata"]["annotations"][SCHEDULED] == "2024-12-17T00:30:00+09:00"


@pytest.mark.parametrize("subject, scheduled", [("cronjob/n", "2024-12-17T00:30"), ("job/n-28906050", None)])
def test_a_job_that_has_arrived_and_is_gone_does_not_start_again(cluster, capsys, subject, scheduled):
    nightly(cluster)
    cluster.k.barrier("a", key="17").arrive("n-28906050")
    assert cluster.rerun(subject, scheduled=scheduled) == []
    assert "its work has arrived" in capsys.readouterr().out


@pytest.mark.parametrize(
    "scheduled, error",
    [("2024-12-18T00:30Z", InvalidInput), ("2124-12-18T00:30", InvalidInput), ("2024-12-18T00:30", Denied)],
)
def test_a_time_off_the_schedule_or_in_the_future_or_next_to_a_running_job_needs_force(cluster, scheduled, error):
    nightly(cluster)
    cluster.rerun("cronjob/n", scheduled="2024-12-17T00:30")
    with pytest.raises(error):
        cluster.rerun("cronjob/n", scheduled=scheduled)
    assert len(cluster.rerun("cronjob/n", scheduled=scheduled, force=True)) == 1


def test_a_run_is_not_repaired_while_one_of_its_jobs_has_to_wait_for_another(cluster):
    nightly(cluster)
    for name in ("n-1", "n-2"):
        cluster.add(name, "Failed", spec_of("17"), ownerReferences=[{"kind": "CronJob", "name": "n", "uid": "uid-n"}])
    with pytest.raises(Denied, match="job/n-2 needs a rerun once job/n-1 has ended"):
        cluster.rerun(run="17")
    assert cluster.created == ["n-1"]


def test_a_deleted_job_comes_from_its_cron_job_or_is_asked_for(cluster):
    nightly(cluster)
    report(cluster.k, "barrier/a/17", failed(id="n-28906050", job="n-28906050", cron_job="n"), failed(job="gone"))
    with pytest.raises(NotFound, match="job/gone has failed and was deleted: apply its manifest again"):
        cluster.rerun(run="17")
    assert cluster.created == ["n-28906050"]


@pytest.mark.parametrize(
    "arguments, error",
    [
        ((), InvalidInput),
        (("job/extract", "monday"), InvalidInput),
        (("pod/x",), InvalidInput),
        (("cronjob/n",), InvalidInput),
        (("cronjob/n", None, "2026-12-16"), InvalidInput),
        (("job/extrac",), NotFound),
        ((None, "mondy"), NotFound),
    ],
)
def test_bad_input_changes_nothing(cluster, arguments, error):
    with pytest.raises(error):
        cluster.rerun(*arguments)
    assert phases(cluster) == {"Failed"}


def test_a_failure_that_is_reported_after_its_rerun_fails_nothing(cluster):
    cluster.k.barrier("eager").define(1, on_failure="Fail")
    cluster.add("quick", "Failed", spec_of(arrive_barrier="eager"))
    cluster.rerun("job/quick")
    report(cluster.k, "barrier/eager", failed())
    assert cluster.k.barrier("eager").status().phase == "Waiting"


@pytest.mark.parametrize("signal", [KeyboardInterrupt(), TerminatedError(15)], ids=["SIGINT", "SIGTERM"])
def test_a_rerun_that_a_signal_ends_says_how_to_finish_it(cluster, monkeypatch, capsys, signal):
    def interrupt(*_):
        raise signal

    with monkeypatch.context() as patch:
        patch.setattr("koncli.rerun.replace.create_jobs", interrupt)
        with pytest.raises(type(signal)):
            cluster.rerun("job/extract")
    assert "repeat the same command" in capsys.readouterr().err
    assert cluster.rerun("job/extract") == ["extract", "report", "transform"]
