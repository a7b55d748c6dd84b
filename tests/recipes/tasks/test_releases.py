"""The chart of "wait-for-a-database", with real Postgres and Alembic, under Helm and under kubectl."""

import json
import re
import signal

import pytest

from tests.e2e.cluster import IMAGE
from tests.recipes.apps import soon
from tests.recipes.pages import block, replaced
from tests.recipes.tasks import postgres
from tests.recipes.tasks.shop import DATABASE, TEMPLATE, Shop, explained, pods, save_chart, waits
from tests.support import needs

BIN = f"{postgres.MOUNT}/bin"
SCHEMA = "{{ .Values.schema | default .Values.version }}"
MIGRATING = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'DO %'"


def with_real_programs(volume):
    """Change only the images and commands. Each replica prints the schema that it finds at its start."""
    host = {"name": "programs", "hostPath": {"path": str(postgres.folder())}}
    mounts = [{"name": "programs", "mountPath": postgres.MOUNT}, {"name": "migrations", "mountPath": "/migrations"}]
    # Postgres looks for its data files where conda has installed it.
    mounts.append({"name": "programs", "mountPath": str(postgres.folder())})
    read_schema = f'{BIN}/psql -h db -U postgres -Atc "SELECT * FROM alembic_version"'
    changes = {
        "env: [{name: POSTGRES_HOST_AUTH_METHOD, value: trust}]": "command: "
        + json.dumps(["sh", "-ec", f"PATH=$PATH:{BIN}; {postgres.SERVE}"]),
        "[pg_isready,": f"[{BIN}/pg_isready,",
        f"sleep 20; echo migrated to {SCHEMA}": f"cd /migrations/{SCHEMA}; exec {BIN}/python -m alembic upgrade head",
        "echo serving {{ .Values.version }}; sleep 1d": f"{read_schema}; trap exit TERM; sleep 1d & wait",
        "      labels: {app: web}": '      labels: {app: web, version: "{{ .Values.version }}"}',
        "      containers:": f"      volumes: {json.dumps([host, volume])}\n      containers:",
    }
    container = (
        f"image: {IMAGE}\n        securityContext: {{runAsUser: 65534}}\n        volumeMounts: {json.dumps(mounts)}"
    )
    return re.sub(r"image: .*", container, replaced(TEMPLATE, changes))


class RealShop(Shop):
    """A migration stays in a statement until the trial lets it go on."""

    def __init__(self, namespace, processes, tool):
        super().__init__(namespace)
        self._processes, self._tool = processes, tool
        config_map, volume = postgres.migrations()
        save_chart(processes.folder, with_real_programs(volume))
        namespace.apply(config_map)

    def run(self, command):
        return self._processes.start("bash", "-eo", "pipefail", "-c", command.replace("helm", needs.program("helm")))

    def deploy(self, values):
        command = block(DATABASE, "| kubectl apply" if self._tool == "kubectl" else "helm upgrade --install")
        return self.run(replaced(command, {"version=1": values}))

    def sql(self, query):
        psql = f"{BIN}/psql", "-h", "127.0.0.1", "-U", "postgres", "-Atc", query
        return self.namespace("exec", "db-0", "--", *psql, check=False).strip()

    def migrates(self, version, *, serving):
        deployment = self.deploy(f"version={version}")
        soon(lambda: self.sql(MIGRATING) == "1", f"migration {version} runs")
        waits(self.namespace, f"version={version}", "Running")
        assert {release for release, _ in self.released().values()} == serving
        return deployment

    def lets_finish(self, version):
        self.sql(f"INSERT INTO go VALUES ({version})")

    def serves_on(self, version, schema):
        self.serves(version)
        for name in self.released():
            soon(lambda name=name: self.namespace("logs", name), "the replica has read the schema")
            assert self.namespace("logs", name).strip() == schema

    def has_failed(self, version, deployment):
        """Return the failed Job."""
        waits(self.namespace, f"version={version}", "Failed, BackoffLimitExceeded")
        if self._tool == "helm":
            deployment.send_signal(signal.SIGINT)
        assert deployment.wait() == (self._tool == "helm")
        (pod,) = pods(self.namespace, f"version={version}").values()
        job = pod["metadata"]["annotations"]["konductor.io/wait-for"].split(",")[0]
        soon(lambda: f"{job} is not Complete" in explained(self.namespace, "deployment/web"), "explain has the cause")
        return job


@pytest.mark.timeout(900)
@pytest.mark.parametrize("tool", ["helm", "kubectl"])
@pytest.mark.usefixtures("follow")  # which makes the namespace that of the commands
def test_each_version_serves_only_on_its_schema_through_failures_and_a_rollback(namespace, processes, tool):
    shop = RealShop(namespace, processes, tool)
    for version, serving in (("1", set()), ("2", {"1"})):
        deployment = shop.migrates(version, serving=serving)
        if serving:
            shop.survives_an_eviction("1")
        if tool == "helm":
            assert shop.deploy("version=9").wait() == 1, "the next release would delete the running migration"
        shop.lets_finish(version)
        shop.serves_on(version, version)
        assert deployment.wait() == 0

    deployment = shop.migrates("3", serving={"2"})
    namespace("delete", "pods", "-l", "app=migrate", "--field-selector=status.phase=Running", "--grace-period=1")
    soon(lambda: shop.sql(MIGRATING) == "0", "Postgres has cancelled the statement of the evicted migration")
    namespace("delete", shop.has_failed("3", deployment))
    retry = shop.migrates("3", serving={"2"})
    shop.lets_finish("3")
    shop.serves_on("3", "3")
    assert retry.wait() == 0

    broken = shop.migrates("4", serving={"3"})
    shop.lets_finish("4")
    failed_job = shop.has_failed("4", broken)
    assert "misspelt" in namespace("logs", failed_job)
    shop.survives_an_eviction("3")
    fix = shop.migrates("5", serving={"3"})
    shop.lets_finish("5")
    shop.serves_on("5", "5")
    assert fix.wait() == 0

    values = "version=3,schema=5"
    as_on_page = replaced(block(DATABASE, "schema=2"), {"version=1,schema=2": values})
    assert (shop.run(as_on_page) if tool == "helm" else shop.deploy(values)).wait() == 0
    shop.serves_on("3", "5")
    if tool == "helm":
        assert shop.run("helm rollback shop 2").wait() == 0
        shop.serves_on("2", "5")
        soon(lambda: "Can't locate revision" in namespace("logs", "-l", "app=migrate", check=False), "Alembic fails")
        assert shop.run("helm uninstall shop").wait() == 0
        namespace("delete", failed_job)  # as the page says, Helm has forgotten the Job of the interrupted upgrade
        soon(lambda: not namespace.get("jobs")["items"], "no Job is left for a reinstalled app")
