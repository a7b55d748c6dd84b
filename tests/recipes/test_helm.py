"""docs/recipes/helm-hooks.md, with Helm."""

import re
from typing import TYPE_CHECKING

import pytest

from konductor_core.values.durations import SECOND, to_ms
from tests.recipes.apps import App, Apps, with_app
from tests.recipes.pages import block, manifests
from tests.support import needs

if TYPE_CHECKING:
    from subprocess import Popen

    from tests.recipes.processes import Processes

pytestmark = pytest.mark.core

HOOK = with_app(block("helm-hooks", "helm.sh/hook"))
ACQUIRE_TIMEOUT = re.compile(r"(?<=acquire-timeout: )\w+")
HELM_TIMEOUT = 300 * SECOND
ROLL_BACK = "--atomic"  # Helm 3 lacks the newer name, --rollback-on-failure


class Helm:
    """Releases a chart that has only the hook."""

    def __init__(self, apps: Apps, processes: Processes) -> None:
        self._apps, self._processes = apps, processes
        (processes.folder / "templates").mkdir()
        (processes.folder / "Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")

    def release(self, name: str, *options: str, hook: str = HOOK) -> tuple[Popen[bytes], App]:
        """Start to install or upgrade a release. Return Helm's process and the migration."""
        (self._processes.folder / "templates/migrate.yaml").write_text(hook)
        command = [needs.program("helm"), "--namespace", self._apps.namespace.name, "upgrade", "--install"]
        return self._processes.start(*command, name, ".", *options), self._apps.new()


@pytest.fixture
def helm(apps: Apps, processes: Processes) -> Helm:
    apps.namespace.apply(*manifests("helm-hooks", "kind: Mutex"))
    return Helm(apps, processes)


def test_releases_in_a_row_each_migrate_also_after_a_failure(helm: Helm) -> None:
    for code in (0, 1, 0):
        process, migration = helm.release("orders")
        migration.exits(code)
        assert process.wait() == code


def test_two_releases_at_once_take_turns(helm: Helm) -> None:
    orders, first = helm.release("orders")
    first.starts()
    billing, second = helm.release("billing")
    second.is_held_back()
    first.exits()
    second.exits()
    assert (orders.wait(), billing.wait()) == (0, 0)


def test_a_retry_waits_for_the_migration_that_helm_gave_up_on(helm: Helm) -> None:
    impatient, first = helm.release("orders", ROLL_BACK, "--timeout=2s")
    assert impatient.wait() == 1
    first.starts()
    retry, second = helm.release("orders")
    second.is_held_back()
    first.exits()
    second.exits()
    assert retry.wait() == 0


def test_a_queued_migration_ends_before_helm_rolls_back_and_names_the_holder(helm: Helm) -> None:
    assert to_ms(ACQUIRE_TIMEOUT.findall(HOOK)[0], what="timeout") < HELM_TIMEOUT / 2
    orders, first = helm.release("orders")
    first.starts()
    billing, second = helm.release("billing", ROLL_BACK, hook=ACQUIRE_TIMEOUT.sub("3s", HOOK))
    assert billing.wait() == 1
    first.exits()
    assert orders.wait() == 0
    pod = second.namespace.get(f"pod/{second.pod}")
    assert (pod["status"]["phase"], second.state()) == ("Failed", "waiting")
    job = pod["metadata"]["labels"]["job-name"]
    assert first.pod in second.namespace("logs", f"job/{job}", "-c", "konductor-acquire")
