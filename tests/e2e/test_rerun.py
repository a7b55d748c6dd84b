"""`koncli rerun` with Kubernetes' garbage collector, admission and RBAC."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.cluster import kubectl
from tests.e2e.nights import barrier, ends, job, soon
from tests.e2e.pods import annotated
from tests.e2e.pods import job as job_of
from tests.e2e.programs import STAY, eventually, konductor
from tests.support.kuberc import USUAL, home_with

RULES = [
    {"apiGroups": ["batch"], "resources": ["jobs"], "verbs": ["get", "list", "create", "delete"]},
    {"apiGroups": ["batch"], "resources": ["cronjobs"], "verbs": ["list"]},
    {"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]},
]
"""All that a rerun needs, next to the way to Redis."""


def rerun(namespace, *arguments):
    command = [Path(sys.executable).with_name("koncli"), "-n", namespace.name, "rerun", *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def metadata(namespace, what):
    return namespace.get(what)["metadata"]


def config_map(name, owner=None, **data):
    references = [{key: owner[key] for key in ("apiVersion", "kind")} | owner["metadata"]] if owner else []
    owners = [{key: reference[key] for key in ("apiVersion", "kind", "name", "uid")} for reference in references]
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "ownerReferences": owners},
        "data": data,
    }


def with_few_rights(namespace, folder):
    """Return the path of a kubeconfig whose user has only `RULES`, and may connect to Redis."""
    rbac, user = {"apiVersion": "rbac.authorization.k8s.io/v1"}, f"user-of-{namespace.name}"
    secret = {"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["konductor-connection"], "verbs": ["get"]}
    namespace.apply({**rbac, "kind": "Role", "metadata": {"name": "rerun"}, "rules": [*RULES, secret]})
    namespace("create", "rolebinding", "rerun", "--role=rerun", f"--user={user}")
    kubectl(
        "-n", "konductor-system", "create", "rolebinding", user, "--role=konductor-redis-portforward", f"--user={user}"
    )
    config = json.loads(kubectl("config", "view", "--raw", "--flatten", "--minify", "-o", "json"))
    config["users"][0]["user"]["as"] = user
    (folder / "kubeconfig").write_text(json.dumps(config))
    return str(folder / "kubeconfig")


@pytest.mark.parametrize("is_admin", [True, False])
def test_what_a_job_owns_survives_its_rerun(namespace, tmp_path, monkeypatch, is_admin):
    monkeypatch.setenv("HOME", home_with(tmp_path, USUAL))  # kubectl's preferences must not matter
    train = job("train", '[ "$FIXED" = yes ]', {"arrive-barrier": "b"})
    train["spec"]["template"]["spec"]["containers"][0]["envFrom"] = [{"configMapRef": {"name": "mode"}}]
    namespace.apply(barrier("b", expected=1), config_map("mode", FIXED="no"), train)
    ends(namespace, "Failed", "train")
    (failed_pod,) = namespace("get", "pods", "-o", "name").split()
    namespace.apply(config_map("mode", namespace.get("job/train"), FIXED="yes"))
    namespace.apply(config_map("of-pod", namespace.get(failed_pod)))

    caller = () if is_admin else ("--kubeconfig", with_few_rights(namespace, tmp_path))
    done = rerun(namespace, "job/train", *caller)
    assert done.returncode == 0, done.stderr
    ends(namespace, "Complete", "train")
    namespace.until_status("barrier/b", {"phase": "Open"})
    owners = [
        [own["uid"] for own in metadata(namespace, f"configmap/{name}").get("ownerReferences", ())]
        for name in ("mode", "of-pod")
    ]
    if is_admin:
        assert owners == [[metadata(namespace, "job/train")["uid"]]] * 2
        soon(lambda: not namespace.there(failed_pod), "the failed pod is gone")
    else:
        assert owners == [[], [metadata(namespace, failed_pod)["uid"]]]


def test_a_rerun_of_many_jobs_starts_kubectl_as_often_as_a_rerun_of_one(namespace, tmp_path, monkeypatch):
    names = [f"step-{number}" for number in range(4)]
    namespace.apply(job("alone", "exit 1", {"run": "one"}), *(job(name, "exit 1", {"run": "many"}) for name in names))
    ends(namespace, "Failed", "alone", *names)
    namespace.apply(*(config_map(name, namespace.get(f"job/{name}")) for name in names))
    old_uids = {metadata(namespace, f"job/{name}")["uid"] for name in names}
    (tmp_path / "kubectl").write_text(f'#!/bin/sh\necho >> {tmp_path}/starts\nexec {shutil.which("kubectl")} "$@"\n')
    (tmp_path / "kubectl").chmod(0o755)
    starts = []
    for run in ("one", "many"):
        with monkeypatch.context() as patch:
            patch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
            done = rerun(namespace, "--run", run)
        assert done.returncode == 0, done.stderr
        starts.append(len((tmp_path / "starts").read_text().splitlines()) - sum(starts))
    assert starts[0] == starts[1]
    new_uids = [metadata(namespace, f"job/{name}")["uid"] for name in names]
    assert old_uids.isdisjoint(new_uids)
    assert [metadata(namespace, f"configmap/{name}")["ownerReferences"][0]["uid"] for name in names] == new_uids


def test_a_job_whose_pods_would_be_refused_is_not_deleted(namespace):
    namespace("create", "serviceaccount", "worker")
    broken = job("broken", "false", {"arrive-barrier": "b"})
    broken["spec"]["template"]["spec"]["serviceAccountName"] = "worker"
    namespace.apply(barrier("b", expected=1), broken)
    ends(namespace, "Failed", "broken")
    uid = metadata(namespace, "job/broken")["uid"]
    namespace("delete", "serviceaccount", "worker")
    soon(lambda: rerun(namespace, "job/broken", "--dry-run").returncode == 4, "the API server misses the account")
    done = rerun(namespace, "job/broken")
    assert (done.returncode, metadata(namespace, "job/broken")["uid"]) == (4, uid)
    assert 'serviceaccount "worker" not found' in done.stderr


def test_a_replaced_holder_that_has_left_no_pod_is_not_run_again(namespace):
    namespace.apply(konductor("Mutex", "m", onConflict="Replace"))
    namespace.apply(
        job_of("old", annotated("old", STAY.replace("exit 0", "exit 1"), acquire_mutex="m"), backoffLimit=0)
    )
    eventually("it runs", lambda: namespace.get("job/old")["status"].get("ready"))
    namespace.apply(job_of("new", annotated("new", "true", acquire_mutex="m")))
    namespace("wait", "--for=condition=Failed", "job/old", "--timeout=120s")
    uid = metadata(namespace, "job/old")["uid"]
    assert "was superseded" in rerun(namespace, "job/old").stdout
    assert metadata(namespace, "job/old")["uid"] == uid


def test_the_slot_of_an_evicted_pod_goes_to_its_rerun_after_the_pause_with_a_higher_token(namespace):
    def grant():
        printed = namespace("logs", "-l", "job-name=suite", "-c", "main", check=False)
        return re.findall(r"(db-a) (\d+)", printed)

    namespace.apply(konductor("Semaphore", "dbs", slots=["db-a"]))
    script = "cd /var/run/konductor/grants/semaphore-dbs; echo $(cat slot) $(cat token); exec sleep 600"
    suite = annotated("suite", script, acquire_semaphore="dbs")
    suite["spec"]["terminationGracePeriodSeconds"] = 1
    namespace.apply(job_of("suite", suite, backoffLimit=0))
    eventually("it has the slot", grant)
    ((_, token),) = grant()
    namespace.run("pauses", "koncli semaphore pause dbs")
    pod = namespace("get", "pods", "-l", "job-name=suite", "-o", "jsonpath={.items[0].metadata.name}")
    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})
    namespace("create", "--raw", f"/api/v1/namespaces/{namespace.name}/pods/{pod}/eviction", "-f", "-", given=eviction)
    namespace("wait", "--for=condition=Failed", "job/suite", "--timeout=120s")
    assert rerun(namespace, "job/suite").returncode == 0
    namespace.until_status("semaphore/dbs", {"phase": "Paused", "inUse": 0, "waiting": 1})
    namespace.run("resumes", "koncli semaphore resume dbs")
    eventually("the rerun has the slot", grant)
    assert int(grant()[0][1]) > int(token)
