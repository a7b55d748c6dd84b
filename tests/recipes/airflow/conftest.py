import shutil
from typing import TYPE_CHECKING

import pytest

from tests.recipes.airflow.installation import Airflow

if TYPE_CHECKING:
    from collections.abc import Callable


@pytest.fixture(scope="session")
def new_airflow(tmp_path_factory: pytest.TempPathFactory) -> Callable[[], Airflow]:
    """Return a function that makes installations. Each gets a copy of one migrated database."""
    migrated = Airflow(tmp_path_factory.mktemp("airflow"))
    migrated("db", "migrate")

    def make() -> Airflow:
        airflow = Airflow(tmp_path_factory.mktemp("airflow"))
        for file in migrated.home.glob("airflow.db*"):
            shutil.copy(file, airflow.home)
        return airflow

    return make
