"""The recipes that only limit concurrency: fair shares, and Spark, whose driver pod the test creates."""

from collections.abc import Callable

import pytest

from tests.recipes.apps import CONTAINER, App, Apps, bare_pod, runnable

Submit = Callable[[Apps, str], App]


def tenant_job(apps: Apps, name: str, tenant: str = "small") -> App:
    changes = {"{name: export}": f"{{name: {name}}}", "tenant: acme": f"tenant: {tenant}"}
    apps.namespace.apply(*runnable("fair-shares", "kind: Job", changes))
    return apps.new()


def spark_driver(apps: Apps, name: str) -> App:
    *objects, application = runnable("spark", "kind: SparkApplication")
    annotations = application["spec"]["driver"]["annotations"]
    apps.namespace.apply(*objects, bare_pod(name, annotations, {"name": "spark-kubernetes-driver", **CONTAINER}))
    return apps.new()


def fill(apps: Apps, submit: Submit, limit: int) -> list[App]:
    holders = [submit(apps, f"holder-{number}") for number in range(limit)]
    for holder in holders:
        holder.starts()
    return holders


@pytest.mark.parametrize("submit, limit", [(tenant_job, 2), (spark_driver, 2)])
def test_the_limit_holds_at_once_after_a_failure_and_in_a_row(submit: Submit, limit: int, apps: Apps) -> None:
    first, *_ = fill(apps, submit, limit)
    second = submit(apps, "second")
    second.is_held_back()

    first.exits(1)
    second.starts()
    retry = submit(apps, "retry") if submit is spark_driver else apps.new()  # a Job retries by itself
    retry.is_held_back()
    second.exits()
    retry.exits()

    submit(apps, "later").exits()


def test_a_tenant_at_its_cap_delays_no_other(apps: Apps) -> None:
    fill(apps, tenant_job, 2)
    tenant_job(apps, "excess").is_held_back()
    tenant_job(apps, "other", tenant="acme").starts()
