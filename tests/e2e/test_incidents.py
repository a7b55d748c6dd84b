"""Incidents on a real cluster: `koncli explain` names the cause from the last Job, and its first repair ends them."""

import json
import shlex
import subprocess

import pytest

from tests.e2e.cluster import Namespace, kubectl
from tests.e2e.nights import barrier, ends, job, koncli, soon

FLAKY = "koncli once check fixed || exit 7"


def thing(kind, name, **spec):
    return {"apiVersion": "konductor.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def pipeline(namespace, extract, **spec):
    """Start `load` and `report` behind this Job."""
    namespace.apply(barrier("extracted", expected=1, **spec), barrier("loaded", expected=1, **spec))
    soon(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected")
    namespace.apply(
        job("load", "true", {"wait-barrier": "extracted", "arrive-barrier": "loaded"}),
        job("report", "true", {"wait-barrier": "loaded"}),
    )
    for name in ("extracted", "loaded"):
        namespace.until_status(f"barrier/{name}", {"waiting": 1})
    namespace.apply(extract)


def diagnosis(namespace, start):
    """Return the first repair, once the first line of the report's explanation begins like this."""
    soon(lambda: koncli(namespace, "explain", "report").startswith(f"Cause    {start}"), f"the cause is {start}")
    found = json.loads(koncli(namespace, "explain", "report", "-o", "json"))
    assert len(found["causes"]) == 1
    assert not namespace.get("job/load")["status"].get("succeeded")
    assert " arrive " not in koncli(namespace, "explain", "report", "-o", "wide")
    return next(remedy["command"] for remedy in found["remedies"] if remedy["type"] in {"repair", "override"})


def repair(namespace, command, **env):
    program, *arguments = shlex.split(command)
    if program == "koncli":
        koncli(namespace, *arguments)
    else:
        subprocess.run(["env", *(f"{name}={value}" for name, value in env.items()), program, *arguments], check=True)
    ends(namespace, "Complete", "extract", "load", "report")


@pytest.mark.parametrize("on_failure", ["Wait", "Fail"])
def test_a_failed_job_is_the_cause_of_waits_and_of_failed_waits(namespace, on_failure):
    namespace.apply(thing("Once", "fixed"))
    pipeline(namespace, job("extract", FLAKY, {"arrive-barrier": "extracted"}), onFailure=on_failure)
    ends(namespace, "Failed", "extract", *(["load", "report"] if on_failure == "Fail" else []))
    command = diagnosis(namespace, "Job extract failed: container ")
    namespace.until_status("barrier/extracted", {"blockedBy": "extract failed"})
    koncli(namespace, "once", "run", "fixed", "--", "true")
    repair(namespace, command)


@pytest.mark.parametrize("image, cause", [(None, "stuck has held"), ("localhost/none:1", "Pod stuck cannot")])
def test_a_holder_that_hangs_or_cannot_start_is_the_cause(namespace, image, cause):
    namespace.apply(thing("Mutex", "table"))
    holder = job("stuck", "trap exit TERM; sleep 900 & wait", {"acquire-mutex": "table"})["spec"]["template"]
    holder["metadata"]["name"] = "stuck"
    holder["spec"]["containers"][0] |= {"image": image, "imagePullPolicy": "Never"} if image else {}
    soon(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected")
    namespace.apply({"apiVersion": "v1", "kind": "Pod", **holder})
    namespace.until_status("mutex/table", {"phase": "Locked"})
    pipeline(namespace, job("extract", "true", {"acquire-mutex": "table", "arrive-barrier": "extracted"}))
    repair(namespace, diagnosis(namespace, cause))


def test_a_paused_semaphore_of_a_shared_namespace_is_the_cause(namespace):
    host = Namespace(f"{namespace.name}-shared")
    kubectl("create", "namespace", host.name)
    try:
        kubectl("annotate", "namespace", host.name, f"konductor.io/shared-with={namespace.name}")
        host.apply(thing("Semaphore", "db", permits=0))
        asks = {"acquire-namespace": host.name, "acquire-semaphore": "db", "arrive-barrier": "extracted"}
        pipeline(namespace, job("extract", "true", asks))
        command = diagnosis(namespace, f"in namespace {host.name}: semaphore/db is paused")
        assert "semaphore/db is paused" in koncli(namespace, "top", "--once")
        repair(namespace, command, KUBE_EDITOR="sed -i 's/^  permits: 0/  permits: 1/'")
    finally:
        kubectl("delete", "namespace", host.name, "--wait=false")
