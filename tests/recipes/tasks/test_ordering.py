"""The task pages on which Jobs wait for other Jobs."""

import pytest

from tests.recipes.apps import soon
from tests.recipes.tasks.reader import SUSPENDED


@pytest.mark.core
def test_run_a_job_after_another(follow):
    with follow("run-a-job-after-another") as reader:
        reader.runs("apply")
        reader.sees("describe")
        reader.ends("build")
        reader.awaits("Complete")
        reader.ran_in_order("build", "publish")

        reader.runs("tuesday")
        reader.ends("build", 1)
        reader.sees("explain")
        reader.runs("rerun")
        reader.ends("build")
        reader.awaits("Complete")
        reader.ran_in_order("build", "publish")


def test_fan_in(follow):
    with follow("fan-in") as reader:
        reader.runs("apply")
        reader.ends("extract-orders", 1, 0, 0)
        reader.sees("describe")
        reader.ends("extract-customers")
        reader.awaits("Complete")
        reader.ran_in_order("extract", "merge")

        reader.runs("thursday")
        reader.ends("extract-orders", 0, 0)
        reader.ends("extract-customers", 1)
        reader.sees("explain")
        reader.runs("rerun")
        reader.ends("extract-customers")
        reader.awaits("Complete")
        reader.ran_in_order("extract", "merge")


def test_wait_for_dynamic_tasks(follow):
    with follow("wait-for-dynamic-tasks") as reader:
        reader.runs("friday")
        reader.sees("get waitgroup")
        reader.ends("map")
        reader.types("sh submit.sh friday orders customers")
        reader.ends("map")
        reader.awaits("Complete")
        reader.ran_in_order("map", "reduce")

        reader.runs("saturday")
        reader.ends("map-products", 1)
        reader.ends("map", 0, 0)
        reader.sees("explain")
        reader.runs("rerun")
        reader.ends("map-products")
        reader.awaits("Complete")
        reader.ran_in_order("map", "reduce-saturday")


def test_chain_cronjobs(follow, namespace):
    with follow("chain-cronjobs", SUSPENDED | {"namespace default": f"namespace {namespace.name}"}) as reader:
        second_report = "report-29956350"
        reader.runs("apply")
        soon(lambda: namespace.there("secret/konductor-connection"), "koncli can connect")
        reader.runs("2026-12-14")
        reader.sees("describe")
        reader.ends("extract")
        reader.awaits("Complete")
        reader.ran_in_order("extract", "report")

        reader.runs("2026-12-16")
        reader.ends("extract", 1)
        reader.sees("explain")
        for repair in ("rerun --run", "--from-start"):
            reader.runs(repair)
            reader.ends("extract")
            reader.awaits("Complete")
            reader.ran_in_order("extract", second_report)
        assert namespace("logs", f"job/{second_report}", "-c", "report") == "reported 2026-12-15\n"

        reader.sees("--dry-run")
        reader.runs("2026-12-10")
        reader.ends("extract")
        reader.awaits("Complete")
        reader.ran_in_order("extract", "report-29949150")
