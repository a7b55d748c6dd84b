"""Paused slots in a local run."""

from tests.local.control.annotated import annotated
from tests.local.running import job, konductor


def test_a_later_job_does_not_get_the_slot_that_a_holder_has_paused(local):
    pause = """koncli exec --semaphore dbs -- sh -c 'koncli semaphore pause dbs --slot "$KONDUCTOR_SLOT"'"""
    use = "koncli exec --semaphore dbs -- printenv KONDUCTOR_SLOT"
    done = local.run(
        konductor("Semaphore", "dbs", slots=["db-a", "db-b"]),
        konductor("Barrier", "paused", expected=1),
        annotated(job("first", f"{pause} && koncli semaphore pause dbs --slot db-b --for 1s"), arrive_barrier="paused"),
        annotated(job("later", f"{use} && {use}"), wait_barrier="paused"),
    )
    assert (done.code, done.said().count("db-b")) == (0, 2), done
