"""Apps whose Job has expired survive the manual's steps that replace an installation."""

from tests.e2e.way_out import app, commands, release, replace_pods, run, running_pods


def test_the_backup_brings_back_starts_outcomes_and_proofs(namespace, tmp_path):
    release(namespace)
    run(namespace, *commands("backup.md", "Save the resources"), folder=tmp_path)
    # With its former owner, Kubernetes would delete a restored record.
    namespace("delete", "deployments", "--all", "--cascade=foreground")
    namespace("delete", "waitrecords", "--all")
    namespace.apply(app("web", wait_for="job/migrate"), app("idle", wait_for="job/migrate", run="1"))
    run(namespace, *commands("backup.md", "Restore the WaitRecords"), folder=tmp_path)
    running_pods(namespace, "web", "idle")
    replace_pods(namespace, "web", "idle")
