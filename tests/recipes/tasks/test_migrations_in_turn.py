"""The task page of `acquire-for`. The test ends each migration, and the kubelet's statuses show any overlap."""

import json

import pytest

from tests.e2e.cluster import kubectl
from tests.recipes.apps import runnable, soon

PAGE = "../tasks/run-one-migration-at-a-time"
IGNORES_TERM = "trap 'touch /dev/shm/term' TERM; until rm /dev/shm/done 2>/dev/null; do sleep 0.2; done"
KILL_KEEPER = "for p in /proc/[0-9]*; do grep -qa 'before-acquir[e]' $p/cmdline && kill -9 ${p#/proc/}; done; true"
KEEPER_IS_GONE = "! grep -qa 'before-acquir[e]' /proc/[0-9]*/cmdline"


class Web:
    def __init__(self, kubectl_there, replicas):
        self.namespace, self.replicas = kubectl_there, replicas
        self.tokens, self.migrated = [], set()

    def release(self, version, script=IGNORES_TERM):
        mutex, web = runnable(PAGE, "kind: Deployment", {"replicas: 5": f"replicas: {self.replicas}"})
        template = web["spec"]["template"]
        template["metadata"]["annotations"] |= {"konductor.io/start-timeout": "5s", "version": version}
        template["spec"]["initContainers"][0]["command"][2] = script
        # The shared processes and user let the test kill the keeper.
        template["spec"] |= {"terminationGracePeriodSeconds": 600, "shareProcessNamespace": True}
        template["spec"]["securityContext"] = {"runAsUser": 1000}
        assert "Warning" not in self.namespace.apply(mutex, web)

    def migrating(self):
        """Return the pod whose migration runs and was not told to end. Fail if there are two."""
        pods = [
            pod["metadata"]["name"]
            for pod in self.namespace.get("pods")["items"]
            for status in pod["status"].get("initContainerStatuses", ())
            if status["name"] == "migrate" and "running" in status["state"]
            if pod["metadata"]["name"] not in self.migrated and pod["metadata"]["annotations"]["version"] != "broken"
        ]
        assert len(pods) <= 1, f"{pods} migrate together"
        return "".join(pods)

    def inside(self, script):
        soon(self.migrating, "a migration runs")
        return self.namespace("exec", self.migrating(), "-c", "migrate", "--", "sh", "-c", script, check=False)

    def migrates(self):
        token = int(self.inside("cat /var/run/konductor/grants/mutex-migrations/token"))
        pod = self.migrating()
        self.namespace.until_status("mutex/migrations", {"holder": pod, "token": token})
        self.inside("touch /dev/shm/done")
        self.migrated.add(pod)
        self.tokens.append(token)

    def rolls_out(self):
        for _ in range(self.replicas):
            self.migrates()
        self.namespace("rollout", "status", "deployment/store", "--timeout=120s")
        self.namespace.until_status("mutex/migrations", {"phase": "Unlocked"})
        assert self.tokens == sorted(set(self.tokens))

    def survives_an_eviction(self):
        soon(self.migrating, "a migration runs")
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": self.migrating()}}
        path = f"/api/v1/namespaces/{self.namespace.name}/pods/{self.migrating()}/eviction"
        kubectl("create", "--raw", path, "-f", "-", given=json.dumps(eviction))
        soon(lambda: not self.inside(f"test -e /dev/shm/term && {KEEPER_IS_GONE}"), "only the migration is left")
        soon(lambda: "grace" in self.namespace.get("mutex/migrations")["status"]["holders"][0], "the lease is bound")
        self.migrates()


@pytest.mark.core
def test_an_evicted_migration_that_ignores_term_keeps_the_lock_until_it_ends(namespace):
    web = Web(namespace, 2)
    web.release("1")
    web.survives_an_eviction()
    web.rolls_out()


def test_five_replicas_migrate_in_turn_through_a_killed_keeper_an_eviction_and_a_broken_release(namespace):
    web = Web(namespace, 5)
    web.release("1")
    web.inside(KILL_KEEPER)
    restarts = "jsonpath={.status.initContainerStatuses[0].restartCount}"
    soon(lambda: namespace("get", "pod", web.migrating(), "-o", restarts) == "1", "the keeper has restarted")
    web.rolls_out()

    web.release("2")
    web.survives_an_eviction()
    web.rolls_out()

    web.release("broken", "exit 1")
    soon(lambda: "StartTimedOut" in namespace("get", "events"), "a broken replica gives way")
    assert namespace.get("deployment/store")["status"]["availableReplicas"] == 4
    web.release("3")
    web.rolls_out()
    assert "LeaseLost" not in namespace("get", "events")
