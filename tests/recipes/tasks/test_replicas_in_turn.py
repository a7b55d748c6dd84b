"""The task page of `early-release: ready`, as it stands and with Alembic in the entrypoint.

Each replica writes the stages of its start to a table in Postgres. That record owes nothing to Konductor.
"""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby

import pytest

from tests.e2e.cluster import IMAGE, SYSTEM, Namespace, lose_everything
from tests.e2e.leaders import kill_controller
from tests.recipes.apps import soon
from tests.recipes.pages import block, manifests, replaced
from tests.recipes.tasks import postgres
from tests.recipes.tasks.shop import pods
from tests.support import needs

PAGE = "start-replicas-in-turn"
REPLICAS = 5
BIN = f"{postgres.MOUNT}/bin"
ENTRYPOINT = """
record() { psql -h db -U postgres -c "INSERT INTO starts VALUES ('$POD', $VERSION, '$1')"; }
trap exit TERM
record began
cd /migrations/$VERSION
python -m alembic upgrade head || { record crashed; exit 1; }
until [ -e /dev/shm/go ]; do sleep 0.2; done
record ready
touch /dev/shm/ready
sleep 1d & wait
"""


def pod_spec(name, script, probe):
    """Return the spec of a pod that has Postgres' programs and Alembic on its path."""
    # Postgres looks for its data files where conda has installed it.
    folder = str(postgres.folder())
    container = {
        "name": name,
        "image": IMAGE,
        "command": ["sh", "-ec", f"PATH={BIN}:$PATH; {script}"],
        "readinessProbe": probe | {"periodSeconds": 1, "timeoutSeconds": 30},
        "securityContext": {"runAsUser": 65534},
        "volumeMounts": [{"name": "programs", "mountPath": path} for path in (postgres.MOUNT, folder)],
    }
    return {"containers": [container], "volumes": [{"name": "programs", "hostPath": {"path": folder}}]}


class Database:
    def __init__(self, namespace):
        self._namespace = namespace
        common = {"apiVersion": "v1", "metadata": {"name": "db", "labels": {"app": "db"}}}
        namespace("create", "serviceaccount", "default", check=False)  # Kubernetes may not have made it yet
        namespace.apply(
            common | {"kind": "Service", "spec": {"selector": {"app": "db"}, "ports": [{"port": 5432}]}},
            common | {"kind": "Pod", "spec": pod_spec("db", postgres.SERVE, {"tcpSocket": {"port": 5432}})},
        )
        # A replica that cannot reach the Service yet would crash, so another pod tries that first.
        client = pod_spec(
            "client", "trap exit TERM; sleep 1d & wait", {"exec": {"command": [f"{BIN}/pg_isready", "-h", "db"]}}
        )
        namespace.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "client"}, "spec": client})
        namespace("wait", "--for=condition=Ready", "pod/client", "--timeout=180s")
        namespace("delete", "pod/client", "--wait=false")
        self.sql("CREATE TABLE starts (pod text, version int, stage text, position serial)")
        self.sql("INSERT INTO go SELECT generate_series(1, 5)")  # the entrypoint waits for the trial, not the migration

    def sql(self, query):
        psql = f"{BIN}/psql", "-h", "127.0.0.1", "-U", "postgres", "-Atc", query
        return self._namespace("exec", "db", "--", *psql).split()

    def set_reachable(self, *, is_reachable):
        """Put Postgres behind its Service, or take it away from there."""
        self._namespace("label", "pod/db", "app=db" if is_reachable else "app-")
        endpoints = "get", "endpointslices", "-o", "jsonpath={.items[*].endpoints[*].targetRef.name}"
        soon(lambda: ("db" in self._namespace(*endpoints).split()) == is_reachable, "the Service follows")

    def has_migrated_for(self, seconds):
        """Return whether one statement of a migration has been running for so long."""
        is_long = f"query LIKE 'DO %' AND state = 'active' AND now() - query_start > interval '{seconds} s'"
        return bool(self.sql(f"SELECT pid FROM pg_stat_activity WHERE {is_long}"))

    def reached(self, stage, version):
        return set(self.sql(f"SELECT pod FROM starts WHERE stage = '{stage}' AND version = {version}"))

    def overlapped(self):
        """Return the pods between whose first and last entry another pod has made an entry."""
        turns = Counter(pod for pod, _ in groupby(self.sql("SELECT pod FROM starts ORDER BY position")))
        return {pod for pod, count in turns.items() if count > 1}


class Wiki:
    """The page's Deployment. A replica that has migrated becomes ready only when the trial lets it."""

    def __init__(self, namespace):
        self.namespace, self.database = namespace, Database(namespace)
        self._version = 0
        self._started = set()
        self.may_have_crashed = set()

    def release(self, version, *, is_annotated=True, start_timeout="15s"):
        self._version, self._started = version, set()
        config_map, volume = postgres.migrations()
        spec = pod_spec("wiki", ENTRYPOINT, {"exec": {"command": ["sh", "-c", "test -e /dev/shm/ready"]}})
        spec["volumes"].append(volume)
        (container,) = spec["containers"]
        container["volumeMounts"].append({"name": "migrations", "mountPath": "/migrations"})
        container["env"] = [
            {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
            {"name": "VERSION", "value": str(version)},
        ]
        mutex, deployment = manifests(f"../tasks/{PAGE}", "kind: Mutex")
        template = deployment["spec"]["template"]
        template["spec"] = spec
        template["metadata"]["annotations"]["konductor.io/start-timeout"] = start_timeout
        if not is_annotated:
            del template["metadata"]["annotations"]
        assert "Warning" not in self.namespace.apply(config_map, mutex, deployment)

    def starting(self):
        """Wait for a replica of this release that has begun, and that the trial has not let become ready."""
        soon(lambda: self.database.reached("began", self._version) - self._started, "a replica starts")
        return min(self.database.reached("began", self._version) - self._started)

    def holder(self):
        """Return the starting replica, once the mutex names it."""
        pod = self.starting()
        self.namespace.until_status("mutex/startup", {"holder": pod})
        return pod

    def lets_finish(self, pod):
        self.namespace("exec", pod, "--", "touch", "/dev/shm/go")
        self._started.add(pod)

    def rolls_out(self):
        while len(self._started) < REPLICAS:
            self.lets_finish(self.holder())
        self.namespace("rollout", "status", "deployment/wiki", "--timeout=120s")
        self.namespace.until_status("mutex/startup", {"phase": "Unlocked"})
        assert self.serving() == self._started, "a ready replica was stopped"
        assert self.database.sql("SELECT * FROM alembic_version") == [str(self._version)]
        assert not self.database.overlapped(), self.database.sql("SELECT * FROM starts")

    def serving(self):
        """Return the replicas that are ready, and have never restarted unless they `may_have_crashed`."""
        return {
            name
            for name, pod in pods(self.namespace, "app=wiki").items()
            for status in pod["status"].get("containerStatuses", ())
            if status["ready"] and (name in self.may_have_crashed or not status["restartCount"])
        }

    def restarted(self):
        return {
            name
            for name, pod in pods(self.namespace, "app=wiki").items()
            for status in pod["status"].get("containerStatuses", ())
            if status["restartCount"]
        }


def events(namespace, reason):
    """Return the names of the objects that have an Event with this reason."""
    names = "jsonpath={.items[*].involvedObject.name}"
    return set(namespace("get", "events", f"--field-selector=reason={reason}", "-o", names).split())


def leaders():
    status = Namespace(SYSTEM).get("semaphore/konductor-controller")["status"]
    return {lease["holder"] for lease in status.get("holders", ())}


def test_the_replicas_of_the_page_start_one_at_a_time_and_then_hold_no_lock(follow, namespace):
    # Without a timeout, a failed trial would wait ten minutes for kubectl.
    with follow(PAGE, {"rollout status": "rollout status --timeout=180s"}) as reader, ThreadPoolExecutor() as terminal:
        rollout = terminal.submit(reader.runs, "kubectl apply")
        for turn in range(1, REPLICAS + 1):
            reader.starts("wiki")
            (holder,) = reader.working("wiki")
            soon(lambda holder=holder: holder in reader.types("kubectl get mutex startup"), "the mutex shows the turn")
            assert reader.types("kubectl get pods").count("SchedulingGated") == REPLICAS - turn
            reader.ends("wiki")
        rollout.result()
        reader.skips("kubectl delete service")
    namespace.until_status("mutex/startup", {"phase": "Unlocked"})
    for pod in pods(namespace, "app=wiki").values():
        assert pod["metadata"]["annotations"]["grant.konductor.io/released"] == "ready"
        assert "initContainers" not in pod["spec"]


@pytest.mark.timeout(900)
def test_no_two_starts_overlap_through_an_upgrade_a_new_leader_data_loss_a_crash_and_its_fix(namespace):
    wiki = Wiki(namespace)
    wiki.release(1)
    wiki.rolls_out()

    # Each outage meets ready replicas of both releases, a holder, and waiters.
    wiki.release(2)
    wiki.lets_finish(wiki.holder())
    holder, former_leaders = wiki.holder(), leaders()
    kill_controller()
    soon(lambda: leaders() - former_leaders, "another controller leads")
    wiki.lets_finish(holder)
    holder = wiki.holder()
    lose_everything()
    soon(lambda: "startup" in events(namespace, "Restored"), "the mutex is restored")
    wiki.lets_finish(holder)
    wiki.rolls_out()

    wiki.release(4)
    soon(lambda: len(wiki.database.reached("crashed", 4)) > 1, "a crashing replica has given way to the next")
    soon(lambda: events(namespace, "StartTimedOut"), "an Event says why")
    assert len(wiki.serving() & wiki.database.reached("ready", 2)) == REPLICAS - 1  # Kubernetes' maxUnavailable

    wiki.release(5)
    wiki.rolls_out()
    assert events(namespace, "StartTimedOut") <= wiki.database.reached("began", 4)
    assert not events(namespace, "LeaseLost")


@pytest.mark.timeout(600)
def test_a_replica_that_has_crashed_for_a_late_database_may_migrate_beyond_its_start_timeout(namespace):
    wiki = Wiki(namespace)
    wiki.database.sql("DELETE FROM go WHERE n = 1")
    wiki.database.set_reachable(is_reachable=False)
    wiki.release(1, start_timeout="1m")
    soon(wiki.restarted, "the first replica crashes")
    wiki.may_have_crashed = wiki.restarted()
    wiki.database.set_reachable(is_reachable=True)

    soon(lambda: wiki.database.has_migrated_for(70), "its migration outlasts the timeout")
    assert {wiki.holder()} == wiki.may_have_crashed
    wiki.database.sql("INSERT INTO go VALUES (1)")
    wiki.rolls_out()
    assert not events(namespace, "StartTimedOut")


def test_the_workers_of_each_release_start_after_its_migration(follow, namespace):
    def release(version):
        wiki = (reader.folder / "wiki.yaml").read_text().replace("replicas: 5", "replicas: 1")
        worker = block(f"../tasks/{PAGE}", "kind: Service").replace("busybox:1.37", IMAGE)
        (reader.folder / "release.yaml").write_text(f"{wiki}---\n{worker}".replace("v1-4-0", version))
        assert reader.types("koncli check --strict release.yaml") == ""
        assert "Warning" not in reader.types("kubectl apply -f release.yaml")

    with follow(PAGE) as reader:
        reader.skips("kubectl apply")
        for version in ("v1-4-0", "v1-5-0"):
            release(version)
            reader.starts("wiki")
            verdict = f"service/wiki-{version}: NotReady"
            soon(lambda verdict=verdict: verdict in reader.types("kubectl get events"), "the new worker is held back")
            (worker,) = pods(namespace, f"app=worker,release={version}").values()
            assert worker["spec"]["schedulingGates"]
            reader.ends("wiki")
            for name in ("wiki", "worker"):
                namespace("rollout", "status", f"deployment/{name}", "--timeout=120s")
        reader.skips("kubectl delete service")


class Chart:
    """The page's manifests as a Helm chart, with one replica of `wiki`, and a worker of the given kind."""

    def __init__(self, reader, worker_kind):
        self._reader = reader
        wiki = (reader.folder / "wiki.yaml").read_text().replace("replicas: 5", "replicas: 1")
        worker = block(f"../tasks/{PAGE}", "kind: Service").replace("busybox:1.37", IMAGE)
        worker = replaced(
            worker,
            {
                "kind: Deployment": f"kind: {worker_kind}",
                "      containers:": "      terminationGracePeriodSeconds: 1\n      containers:",
            },
        )
        if worker_kind == "StatefulSet":
            worker += "\n  serviceName: worker\n"
        (reader.folder / "shop/templates").mkdir(parents=True)
        (reader.folder / "shop/Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
        text = f"{wiki}---\n{worker}".replace("v1-4-0", "{{ .Values.release }}")
        (reader.folder / "shop/templates/all.yaml").write_text(text)

    def helm(self, arguments):
        self._reader.types(f"{needs.program('helm')} {arguments}")

    def release(self, version, exit_code=0):
        """Upgrade to a version, whose migration then ends with an exit code."""
        self.helm(f"upgrade --install shop ./shop --set release={version}")
        soon(lambda: pods(self._reader.namespace, f"app=wiki,release={version}"), "wiki has a new pod")
        (wiki,) = pods(self._reader.namespace, f"app=wiki,release={version}")
        self._reader.ends(wiki, exit_code)


def worker_becomes(namespace, version, phase):
    """Wait for a worker of a version in a phase, and return its name."""

    def names():
        workers = pods(namespace, f"app=worker,release={version}")
        return [name for name, pod in workers.items() if pod["status"]["phase"] == phase]

    soon(names, f"a worker of {version} is {phase}")
    return names()[0]


def test_under_helm_the_old_worker_comes_back_after_a_failed_upgrade(follow, namespace):
    with follow(PAGE) as reader:
        reader.skips("kubectl apply")
        chart = Chart(reader, "Deployment")
        chart.release("v1")
        old_worker = worker_becomes(namespace, "v1", "Running")

        chart.release("v2", exit_code=1)
        namespace("delete", "pod", old_worker)
        assert worker_becomes(namespace, "v1", "Running") != old_worker
        worker_becomes(namespace, "v2", "Pending")

        chart.helm("rollback shop 1")
        soon(lambda: not pods(namespace, "release=v2"), "the failed release is gone")
        reader.types(block(f"../tasks/{PAGE}", "kubectl delete service"))
        assert namespace("get", "services", "-o", "name").split() == ["service/wiki-v1"]

        chart.release("v3")
        assert len(namespace.rows("services")[1:]) == 2
        reader.runs("kubectl delete service")
        assert namespace("get", "services", "-o", "name").split() == ["service/wiki-v3"]
        worker_becomes(namespace, "v3", "Running")


def test_a_stateful_worker_follows_a_rollback_and_a_correction_of_a_failed_upgrade(follow, namespace):
    with follow(PAGE) as reader:
        reader.skips("kubectl apply")
        chart = Chart(reader, "StatefulSet")
        chart.release("v1")
        worker_becomes(namespace, "v1", "Running")

        chart.release("v2", exit_code=1)
        worker_becomes(namespace, "v2", "Pending")
        chart.helm("rollback shop 1")
        worker_becomes(namespace, "v1", "Running")

        chart.release("v3", exit_code=1)
        worker_becomes(namespace, "v3", "Pending")
        chart.release("v4")
        worker_becomes(namespace, "v4", "Running")
        assert events(namespace, "PodOutdated") == {"worker-0"}
        reader.skips("kubectl delete service")


def test_the_record_shows_overlaps_without_the_annotations(namespace):
    wiki = Wiki(namespace)
    wiki.release(1, is_annotated=False)
    soon(lambda: len(wiki.database.reached("began", 1)) == REPLICAS, "all replicas start at once")
    # A replica whose migration has collided with another has crashed, and takes no command.
    for pod in wiki.database.reached("began", 1):
        namespace("exec", pod, "--", "touch", "/dev/shm/go", check=False)
    soon(wiki.database.overlapped, "the record shows an overlap")
