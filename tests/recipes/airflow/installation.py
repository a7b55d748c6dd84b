"""An installation of Airflow in a temporary folder, with SQLite."""

import json
import os
import secrets
import signal
import sqlite3
import subprocess
from contextlib import ExitStack, closing, contextmanager, suppress
from typing import TYPE_CHECKING

from tests.recipes.environments import programs_of
from tests.support.servers import free_port, until

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

PATIENCE = 300
TOOL = os.environ.get("KONDUCTOR_TEST_AIRFLOW", "airflow")
"""The requirements that are tested: `make test-airflow-oldest` chooses others."""


class Airflow:
    def __init__(self, home: Path) -> None:
        self.home = home
        self.programs = programs_of(TOOL)
        self.env = {
            "PATH": f"{self.programs}{os.pathsep}{os.environ['PATH']}",
            "HOME": str(home),
            "NO_COLOR": "1",
            "DO_NOT_TRACK": "1",
            "SCARF_ANALYTICS": "false",
            "OTEL_SDK_DISABLED": "true",
            "AIRFLOW_HOME": str(home),
            "AIRFLOW__CORE__DAGS_FOLDER": str(home / "dags"),
            "AIRFLOW__CORE__LOAD_EXAMPLES": "false",
            "AIRFLOW__CORE__DAGS_ARE_PAUSED_AT_CREATION": "false",
            "AIRFLOW__CORE__DAGBAG_IMPORT_TIMEOUT": str(PATIENCE),
            "AIRFLOW__CORE__PARALLELISM": "2",
            "AIRFLOW__CORE__FERNET_KEY": "",
            "AIRFLOW__API__WORKERS": "1",
            "AIRFLOW__API_AUTH__JWT_SECRET": secrets.token_hex(32),
            "AIRFLOW__DAG_PROCESSOR__DAG_FILE_PROCESSOR_TIMEOUT": str(PATIENCE),
            "AIRFLOW__DAG_PROCESSOR__MIN_FILE_PROCESS_INTERVAL": "3600",
            "AIRFLOW__WORKERS__EXECUTION_API_TIMEOUT": "60",
        }
        (home / "dags").mkdir(exist_ok=True)

    def __call__(self, *arguments: str, check: bool = True, program: str = "airflow") -> str:
        """Run a command, and return what it prints."""
        command = [self.programs / program, *arguments]
        done = subprocess.run(
            command,
            env=self.env,
            cwd=self.home,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
            timeout=2 * PATIENCE,
        )
        print(done.stdout)  # noqa: T201 - pytest shows it after a failure
        assert done.returncode == 0 or not check
        return done.stdout

    def connect(self, name: str, **fields: object) -> None:
        self.env[f"AIRFLOW_CONN_{name.upper()}"] = json.dumps(fields)

    def add_dag(self, source: str) -> None:
        (self.home / "dags/dag.py").write_text(source)

    def query(self, statement: str, *values: str) -> list[tuple]:
        """Read Airflow's database: its command line takes seconds for each answer."""
        with closing(sqlite3.connect(self.home / "airflow.db", timeout=60)) as database:
            return database.execute(statement, values).fetchall()

    def tasks(self, run_id: str = "%") -> dict[str, tuple[str, int]]:
        """Return the state and the number of tries of each task."""
        rows = self.query("SELECT task_id, state, try_number FROM task_instance WHERE run_id LIKE ?", run_id)
        return {task: (state, tries) for task, state, tries in rows}

    def task_logs(self) -> str:
        return "".join(path.read_text() for path in self.home.glob("logs/dag_id=*/**/*.log"))

    def processor_logs(self) -> str:
        return "".join(path.read_text() for path in self.home.glob("logs/dag_processor/**/*.log"))

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the API server, DAG processor, scheduler and triggerer."""
        port = free_port()
        self.env["AIRFLOW__API__BASE_URL"] = f"http://127.0.0.1:{port}"
        self.env["AIRFLOW__CORE__EXECUTION_API_SERVER_URL"] = f"http://127.0.0.1:{port}/execution/"
        with ExitStack() as stack:
            stack.enter_context(self._component("api-server", "--apps=execution", "--host=127.0.0.1", f"--port={port}"))
            stack.enter_context(self._component("dag-processor"))
            # A scheduled run begins at once, and its task fails without the API server.
            wait(lambda: "startup complete" in (self.home / "api-server.log").read_text(), "the API server runs")
            stack.enter_context(self._component("scheduler", "--skip-serve-logs"))
            stack.enter_context(self._component("triggerer", "--skip-serve-logs"))
            wait(lambda: self.query("SELECT 1 FROM serialized_dag"), "the DAG is parsed")
            yield

    @contextmanager
    def _component(self, name: str, *options: str) -> Iterator[None]:
        command = [self.programs / "airflow", name, *options]
        with (
            (self.home / f"{name}.log").open("w") as log,
            subprocess.Popen(command, env=self.env, cwd=self.home, stdout=log, stderr=log, process_group=0) as process,
        ):
            try:
                yield
            finally:
                process.terminate()
                with suppress(subprocess.TimeoutExpired):
                    process.wait(10)
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


def wait(condition, what: str) -> None:
    until(condition, what, timeout=PATIENCE, interval=1)
