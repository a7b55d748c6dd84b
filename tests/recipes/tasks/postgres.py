"""Postgres and Alembic from conda-forge, which the trial's pods mount from this machine.

python -m tests.recipes.tasks.postgres    installs them, as the cluster may have no route out
"""

import os

from tests.support import needs
from tools.binaries import conda_prefix, from_conda, installer

PACKAGES = ("postgresql=18", "alembic", "psycopg2", "python=3.14")
MOUNT = "/opt/trial"

ENV_PY = """
import sqlalchemy
from alembic import context
with sqlalchemy.create_engine("postgresql+psycopg2://postgres@db/postgres").connect() as connection:
    context.configure(connection)
    with context.begin_transaction():
        context.run_migrations()
"""
REVISION_PY = """
from alembic import op
revision, down_revision = {number!r}, {earlier!r}
def upgrade():
    is_held = "NOT EXISTS (SELECT FROM go WHERE n = {number})"
    op.execute(f"DO $$ BEGIN WHILE {{is_held}} LOOP PERFORM pg_sleep(0.2); END LOOP; END $$")
    op.execute({statement!r})
"""
STATEMENTS = {"1": "CREATE TABLE orders (a int)", "4": "ALTER TABLE misspelt ADD COLUMN d int"}
VERSIONS = {"1": "1", "2": "12", "3": "123", "4": "1234", "5": "1235"}
"""The revisions in each version of the app. 5 replaces the broken 4."""

SERVE = (
    "initdb -D /dev/shm/data -U postgres -A trust --wal-segsize=1 >/dev/null; "
    "echo host all all all trust >>/dev/shm/data/pg_hba.conf; "
    "echo 'CREATE TABLE go (n int)' | postgres --single -D /dev/shm/data postgres; "
    "exec postgres -D /dev/shm/data -h '*' -k /dev/shm -c shared_buffers=4MB -c max_wal_size=4MB -c min_wal_size=2MB"
)


def folder():
    """Return the environment, or skip the test if pods cannot have it."""
    if not os.environ.get("KONDUCTOR_E2E_SHARES_FILES") or not (conda_prefix(PACKAGES[0]) / "bin").is_dir():
        needs.skip("Postgres in a node that shares this machine's files", "make test-tasks, on tools/cluster/node")
    return conda_prefix(PACKAGES[0])


def migrations():
    """Return a ConfigMap with the migrations of each version, and its volume."""
    files = {"alembic.ini": "[alembic]\nscript_location = %(here)s\n", "env.py": ENV_PY}
    files = {f"{version}/{name}": text for version in VERSIONS for name, text in files.items()}
    for version, numbers in VERSIONS.items():
        for earlier, number in zip([None, *numbers], numbers, strict=False):
            statement = STATEMENTS.get(number, f"ALTER TABLE orders ADD COLUMN c{number} int")
            text = REVISION_PY.format(number=number, earlier=earlier, statement=statement)
            files[f"{version}/versions/r{number}.py"] = text
    data = {path.replace("/", "_"): text for path, text in files.items()}
    items = [{"key": path.replace("/", "_"), "path": path} for path in files]
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "migrations"}, "data": data}
    return config_map, {"name": "migrations", "configMap": {"name": "migrations", "items": items}}


if __name__ == "__main__" and installer():
    from_conda(*PACKAGES)
