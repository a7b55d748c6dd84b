"""A local run counts participants by the rules of a cluster."""

from tests.local.running import job, konductor

INDEXED = {"completions": 2, "parallelism": 2, "completionMode": "Indexed", "backoffLimitPerIndex": 0}


def annotated(manifest, **annotations):
    named = {f"konductor.io/{key.replace('_', '-')}": value for key, value in annotations.items()}
    manifest["spec"]["template"]["metadata"] = {"annotations": named}
    return manifest


def test_each_index_has_its_own_key_and_arrival_id(local):
    lock = "m/$(annotation:batch.kubernetes.io/job-completion-index)"
    shards = annotated(job("sync", "echo $KONDUCTOR_ARRIVAL_ID", job=INDEXED), acquire_mutex=lock)
    result = local.run(konductor("Mutex", "m", keyed=True), shards)
    assert sorted(result.said()) == ["sync/0", "sync/1"]
    assert sorted(line.split()[1] for line in result.said("konductor-acquire")) == ["mutex/m/0", "mutex/m/1"]


def test_jobs_with_one_arrival_id_count_once(local):
    tries = (annotated(job(name, "true"), arrive_barrier="b", arrival_id="task") for name in ("one", "two"))
    result = local.run(konductor("Barrier", "b", expected=2), *tries)
    assert any("1/2 arrived (had arrived before)" in line for line in result.lines)


def test_a_failed_job_fails_a_barrier_that_asks_for_it(local):
    shards = annotated(job("extract", "exit $JOB_COMPLETION_INDEX", job=INDEXED), arrive_barrier="b")
    result = local.run(konductor("Barrier", "b", expected=2, onFailure="Fail"), shards)
    assert any("barrier/b has failed, because extract-1 has failed" in line for line in result.lines)


def test_a_failed_wait_suggests_no_command_that_acts_on_a_cluster(local):
    extract = annotated(job("extract", "exit 3", job={"backoffLimit": 0}), arrive_barrier="b")
    load = annotated(job("load", "true", job={"backoffLimit": 0}), wait_barrier="b")
    run = local.start(konductor("Barrier", "b", expected=1, onFailure="Fail"), extract, load, args=("--stay",))
    error = run.wait_for("error: barrier/b has failed")
    assert "extract" in error
    assert "kubectl" not in error
    assert "koncli rerun" not in error
