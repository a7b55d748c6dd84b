"""The page shows a failed Job in red, in its own run."""

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from tests.support.failed_jobs import LOGS, REASON, RERUN, failed, report
from tests.ui import night
from tests.ui.serving import serve

pytestmark = pytest.mark.extended


def test_the_grid_has_runs_by_stages_and_leads_to_the_repair(cli, page):
    k = cli.k
    k.semaphore("db").define(1)
    for stage in ("extracted", "billed"):
        k.barrier(stage).define(1, keyed=True)
        k.barrier(stage, key="monday").arrive(f"{stage}-job")
    for pod in ("extract-2-b9w5t", "extract-2-x7k2p"):
        k.semaphore("db").acquire(holder=pod).release()
    report(k, "barrier/extracted/tuesday", failed(reason="<b>no export</b>"))
    page.goto(serve(cli).page("/etl/pipeline"))
    expect(page.locator(".stages th")).to_have_text(["Run", "barrier/extracted", "barrier/billed", "tuesday", "monday"])
    expect(page.locator(".runs a")).to_have_text(["tuesday", "monday"])
    expect(page.locator(".timeline tbody th")).to_have_text(["extract-2-b9w5t", "extract-2-x7k2p"])
    expect(page.locator(".graph .job.failed")).to_contain_text("extract-2")
    assert Axe().run(page).violations_count == 0
    page.locator(".stages td.failed a").first.click()
    expect(page.locator(".chain")).to_contain_text("extract-2 has failed: <b>no export</b>")
    expect(page.locator(".remedies code")).to_have_text([LOGS, RERUN])


def test_one_card_has_the_cause_and_stages_are_in_their_order(cli, page):
    night.fail_shard(cli.k)
    page.goto(serve(cli).page("/etl/pipeline"))
    stages = [f"barrier/{name}" for name in ("extracted", "transformed", "loaded")]
    expect(page.locator(".stages thead th")).to_have_text(["Run", *stages])
    expect(page.locator(".cause strong")).to_have_text([f"Job extract-29971863, index 2, failed: {REASON}"])
    expect(page.locator(".victims summary")).to_contain_text("Blocks transform → load (3 pods) → report")
    page.locator(".victims summary").click()
    cli.k.barrier("loaded", key="2026-12-26").arrive("by hand")
    expect(page.locator(".stages")).to_contain_text("1 of 3 arrived")
    expect(page.locator(".victims table")).to_be_visible()
    assert Axe().run(page).violations_count == 0
