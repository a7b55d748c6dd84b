"""Apps whose Job has expired survive the manual's steps that replace an installation."""

from tests.e2e.cluster import SYSTEM, VERSION, Namespace, kubectl
from tests.e2e.programs import konductor, status
from tests.e2e.way_out import app, commands, release, replace_pods, run, running_pods
from tools.install import __main__ as make_deploy
from tools.stamps import REGISTRY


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


def test_the_change_from_kubectl_to_helm_keeps_records_and_locks(namespace):
    """The next test finds no Konductor, and installs it again."""
    release(namespace)
    namespace.apply(konductor("Mutex", "m"), app("holder", acquire_mutex="m"))
    token = namespace.until_status("mutex/m", {"phase": "Locked"})["status"]["token"]
    (hand_over,) = commands("install.md", "Change from kubectl to Helm")
    run(namespace, hand_over.replace("installation/", "deploy/"))
    # Helm 4 refuses to change a field that kubectl still manages.
    make_deploy.install(make_deploy.check(""), REGISTRY, VERSION, ["--set=controller.logLevel=debug"])
    try:
        managers = kubectl("get", "crd/mutexes.konductor.io", "-o", "jsonpath={..managedFields[*].manager}")
        assert "helm" in managers
        assert "kubectl-client-side-apply" not in managers
        assert "debug" in Namespace(SYSTEM)("get", "deployment/konductor-controller", "-o", "yaml")
        assert "enforce=restricted" in kubectl("get", "namespace", SYSTEM, "--show-labels")
        namespace("scale", "deployment/idle", "--replicas=1")
        replace_pods(namespace, "web", "idle")
        assert status(namespace, "mutex/m")["token"] == token
    finally:
        _, with_helm = commands("bypass.md", "2. Uninstall")
        run(namespace, with_helm, *commands("bypass.md", "3. Delete the rest"))
