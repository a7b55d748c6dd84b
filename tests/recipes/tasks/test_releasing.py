"""The task pages about releases: their migrations, leaders, approvals and environments."""

import json

from tests.recipes.apps import soon


def serves(reader, release, replicas):
    """Wait until this release, and no other, runs the container `web`."""

    def releases():
        pods = [pod for pod, status in reader.working().items() if status["name"] == "web"]
        run = r"jsonpath={.metadata.annotations.konductor\.io/run}"
        return [reader.namespace("get", "pod", pod, "-o", run, "--ignore-not-found") for pod in pods]

    soon(lambda: releases() == [release] * replicas, f"only {release} serves")


def replaces_a_replica(reader, release, replicas):
    pod = min(pod for pod, status in reader.working().items() if status["name"] == "web")
    reader.namespace("delete", "pod", pod, "--grace-period=1")
    serves(reader, release, replicas)


def migrates(reader, release, *, failures, code):
    """End the attempt that follows this many failed ones."""
    status = {}

    def has_begun():
        status.update(json.loads(reader.types(f"koncli once status schema/{release} -o json", check=False)))
        return (status.get("phase"), status.get("failures")) == ("Running", failures)

    soon(has_begun, f"{release} migrates")
    reader.ends(status["executor"].partition("/")[0], code)


def next_leader(reader, former=""):
    """Wait until a present replica other than the former one runs the program, and return its holder."""
    status = {}

    def leads():
        status.update({"holder": ""}, **reader.namespace.get("leases.konductor.io/scheduler")["status"])
        pod = (status["holder"] or "").partition("/")[0]
        return status["holder"] != former and pod in reader.working() and "leading" in reader.namespace("logs", pod)

    soon(leads, "another replica leads")
    return status["holder"]


def test_migrate_once(follow, namespace):
    with follow("migrate-once") as reader:
        reader.runs("apply")
        reader.sees("get once")
        migrates(reader, "release-1", failures=0, code=1)
        migrates(reader, "release-1", failures=1, code=0)
        reader.runs("rollout status")
        assert namespace("logs", "-l", "app=blog", "-c", "migrate").split().count("migrated") == 1

        reader.runs("release-2")
        replaces_a_replica(reader, "release-1", 3)
        migrates(reader, "release-2", failures=0, code=0)
        serves(reader, "release-2", 3)

        reader.types("sed 's/release-1/broken/; s/trap /echo no such table; exit 1; &/' web.yaml | kubectl apply -f -")
        reader.sees("explain")
        logs = "koncli explain | sed -n 's/^Logs *//p' | sh"
        soon(lambda: "no such table" in reader.types(logs), "the command of explain shows the error")
        reader.runs("undo")
        serves(reader, "release-2", 3)
        soon(lambda: "nothing waits" in reader.types("koncli explain"), "the broken release needs no action")


def test_elect_a_leader(follow, namespace):
    with follow("elect-a-leader") as reader:
        reader.runs("apply")
        reader.sees("get leases")
        first = next_leader(reader)
        assert namespace("logs", "-l", "app=scheduler").count("leading") == 1

        reader.runs("RELEASE=2")
        second = next_leader(reader, first)
        assert sum("leading" in namespace("logs", pod) for pod in reader.working()) == 1

        reader.runs("delete pod")
        third = next_leader(reader, second)
        reader.ends(third.partition("/")[0], 1)
        next_leader(reader, third)


def test_require_approval(follow):
    with follow("require-approval") as reader:

        def waits(release):
            command = f"koncli gate status approved/{release} -o json"
            soon(lambda: json.loads(reader.types(command, check=False)).get("waiting"), f"{release} waits")

        reader.sees("gate.yaml")
        reader.runs("apply")
        reader.sees("get gate")
        waits("release-1")
        assert not reader.working()
        reader.runs("open")

        reader.runs("release-2")
        waits("release-2")
        replaces_a_replica(reader, "release-1", 2)
        reader.runs("open")
        serves(reader, "release-2", 2)

        reader.runs("release-3")
        waits("release-3")
        reader.runs("undo")
        serves(reader, "release-2", 2)


def test_lock_an_environment(follow, namespace):
    with follow("lock-an-environment") as reader:
        reader.runs("create")
        reader.sees("get mutex")
        reader.runs("ci-102")
        namespace.until_status("mutex/staging", {"waiting": 1})
        for job in ("deploy-ci-101", "test-ci-101", "deploy-ci-102"):
            reader.ends(job)

        reader.ends("test-ci-102", 1)
        reader.sees("barrier wait")
        namespace.until_status("mutex/staging", {"phase": "Unlocked"})
        reader.runs("rerun")
        reader.ends("test-ci-102")

        reader.runs("ci-103")
        reader.ends("deploy-ci-103", 1)
        reader.awaits("Failed", "deploy-ci-103")
        namespace.until_status("mutex/staging", {"phase": "Unlocked"})
        reader.types("koncli rerun --run ci-103")
        reader.ends("deploy-ci-103")
        reader.ends("test-ci-103")
        reader.awaits("Complete")
        reader.ran_in_order(*(f"{job}-ci-{number}" for number in (101, 102, 103) for job in ("deploy", "test")))

        reader.types("kubectl delete -f pipeline.yaml")
        assert "still open" in reader.types("! kubectl create --warnings-as-errors -f pipeline.yaml")


def test_cancel_outdated_deployments(follow):
    with follow("cancel-outdated-deployments") as reader:
        reader.runs("create")
        reader.starts("deploy-ci-301")
        reader.runs("ci-303")
        reader.sees("get jobs")
        reader.ends("deploy-ci-301")

        reader.ends("deploy-ci-303", 1)
        reader.awaits("Failed", "deploy-ci-303")
        reader.runs("rerun")
        reader.ends("deploy-ci-303")
        reader.runs("ci-304")
        reader.ends("deploy-ci-304")
        reader.awaits("Complete", "deploy-ci-301", "deploy-ci-303", "deploy-ci-304")
        reader.ran_in_order("deploy-ci-301", "deploy-ci-303", "deploy-ci-304")
        assert not reader.spans("deploy-ci-302")

        reader.runs("preview.yaml")
        reader.ends("migrate-ci-401")
        reader.awaits("Complete", "migrate-ci-401")
        reader.runs("ci-402")
        reader.starts("migrate-ci-402")
        reader.runs("rollout")
        reader.awaits("Failed", "rollout-ci-401")
        reader.ends("migrate-ci-402")
        reader.awaits("Complete", "migrate-ci-402")
        assert not reader.spans("rollout-ci-401")
