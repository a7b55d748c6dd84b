"""The recipe for fencing of docs/expiry.md, against a real PostgreSQL."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import psycopg
import pytest

from konductor_core import Konductor
from tests.docs.blocks import blocks
from tests.support import needs
from tests.support.servers import until

pytestmark = pytest.mark.extended


TABLE = next(each.text for each in blocks("docs/expiry.md") if each.language == "sql")
RECIPE = next(each.text for each in blocks("docs/expiry.md") if "def fence(" in each.text)

HOLDER = f"""
import os, signal, sys
import psycopg
from konductor_core import Konductor

k = Konductor(sys.argv[1], namespace="etl")
{RECIPE}
if sys.argv[3] == "paused":
    checked = fence

    def fence(*arguments):
        os.kill(os.getpid(), signal.SIGSTOP)
        checked(*arguments)

with psycopg.connect(sys.argv[2], autocommit=True) as db:
    write(db, "INSERT INTO orders VALUES (%s)", [sys.argv[3]])
"""


@pytest.fixture
def database(monkeypatch):
    """The connection string of a server of its own, on a Unix socket. PostgreSQL refuses to run as root."""
    debian = map(str, Path("/usr/lib/postgresql").glob("*/bin"))
    monkeypatch.setenv("PATH", os.pathsep.join([os.environ["PATH"], *debian]))
    initdb, postgres = needs.program("initdb"), needs.program("postgres")
    with tempfile.TemporaryDirectory() as folder:
        user = {"user": "nobody", "cwd": folder} if os.geteuid() == 0 else {}
        if user:
            shutil.chown(folder, "nobody")
        create = [initdb, "--no-sync", "--auth=trust", "--username=test", f"{folder}/data"]
        subprocess.run(create, check=True, capture_output=True, **user)
        with subprocess.Popen([postgres, "-D", f"{folder}/data", "-h", "", "-k", folder, "-F"], **user) as running:
            try:
                status = Path(folder, "data", "postmaster.pid")
                until(lambda: status.exists() and "ready" in status.read_text(), "PostgreSQL accepts connections")
                yield f"host={folder} user=test dbname=postgres"
            finally:
                running.send_signal(signal.SIGQUIT)


def test_the_write_of_a_holder_that_wakes_up_after_the_next_one_is_refused(server, database):
    def holder(name):
        command = [sys.executable, "-c", HOLDER, server.url, database, name]
        return subprocess.Popen(command, stderr=subprocess.PIPE, text=True)

    with Konductor(server.url, namespace="etl") as k, psycopg.connect(database, autocommit=True) as db:
        k.mutex("orders").define(ttl="2s")
        db.execute(TABLE + "CREATE TABLE orders (writer text)")
        with holder("paused") as paused:
            os.waitpid(paused.pid, os.WUNTRACED)
            try:
                with holder("next") as following:
                    assert (following.communicate()[1], following.returncode) == ("", 0)
            finally:
                paused.send_signal(signal.SIGCONT)
            assert "RuntimeError: a later holder of orders has written" in paused.communicate()[1]
        assert db.execute("SELECT writer FROM orders").fetchall() == [("next",)]
