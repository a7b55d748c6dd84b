"""The pages of a shared namespace."""

import json
import re
from typing import TYPE_CHECKING

import pytest

from koncli.ui.links import holder_url, url
from konductor_core.flows.maintenance.guests import note_hosts
from tests.local.running import job, konductor
from tests.ui.rendering import site, text_of
from tests.ui.serving import expect, queue, serve

if TYPE_CHECKING:
    from playwright.sync_api import Page

    from tests.cli.running import Cli
    from tests.local.running import Local, Manifest, Running


def test_a_guests_name_is_never_an_object() -> None:
    assert url("etl", "@team-a/gate/0123456789") == holder_url("etl", "@team-a/gate/0123456789")


def test_an_object_shows_its_namespaces_and_each_guest_has_a_page_and_a_timeline(cli: Cli, page: Page) -> None:
    cli.k.semaphore("db").define(4, max_per_namespace=1)
    queue(cli.k, "semaphore/db", "@team-a/load", "@team-b/load", pod="load")
    queue(cli.k, "semaphore/db", "@team-a/next", pod="next")
    served = serve(cli)
    page.goto(served.page("/etl/semaphore/db"))
    rows = page.get_by_role("region", name="Namespaces").locator("tbody tr")
    expect(rows.locator("th, td")).to_have_text(["team-a", "1 of 1", "1", "team-b", "1 of 1", "0"])
    expect(page.get_by_role("region", name="Details")).to_contain_text("1 per namespace")
    page.goto(served.page("/etl/pipeline"))
    page.locator(f'a[href="{holder_url("etl", "@team-b/load")}"]').last.click()
    expect(page.locator("h1")).to_have_text("@team-b/load")
    expect(page.locator("main")).not_to_contain_text("@team-a/load")


def run_a_guest(local: Local, *namespaces: Manifest) -> Running:
    """Start a local run in which one pod of team-a's Job `load` holds a mutex of `warehouse`, and one waits."""
    mutex = konductor("Mutex", "db")
    mutex["metadata"]["namespace"] = "warehouse"
    load = job("load", "sleep 600", job={"completions": 2, "parallelism": 2})
    load["metadata"]["namespace"] = "team-a"
    annotations = {"konductor.io/acquire-namespace": "warehouse", "konductor.io/acquire-mutex": "db"}
    load["spec"]["template"]["metadata"] = {"annotations": annotations}
    return local.start(*namespaces, mutex, load, args=("--ui", "-n", "team-a"))


@pytest.mark.parametrize("is_declared", [True, False])
def test_the_pages_of_a_guest_show_its_wait_as_explain_and_top_do(
    local: Local, cli: Cli, page: Page, *, is_declared: bool
) -> None:
    metadata = {"name": "warehouse", "annotations": {"konductor.io/shared-with": "team-a, team-b"}}
    namespaces = [{"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}] if is_declared else []
    run = run_a_guest(local, *namespaces)
    redis_url = re.findall(r"redis://\S+", run.wait_for("embedded Valkey"))[0]
    page.goto(run.wait_for("watch the run at ").split()[-1])

    expect(page.locator("path.line.now title")).to_have_text(["load waits for warehouse/mutex/db"])
    expect(page.locator("path.line")).to_have_count(1)
    expect(page.get_by_role("region", name="Timeline")).to_contain_text("an object of this namespace")
    page.locator("svg.graph a").filter(has_text="held by").click()
    expect(page).to_have_title("mutex/db · warehouse")

    page.get_by_role("link", name="Namespaces").click()
    expect(page.locator("#n-team-a")).to_contain_text("waits in warehouse")
    page.get_by_role("link", name="team-a", exact=True).click()
    expect(page).to_have_title("team-a")
    expect(page.locator(".cause")).to_contain_text("has held mutex/db")
    page.locator(".victims summary").click()
    page.locator(".victims a").click()
    expect(page).to_have_title(re.compile("^load-"))
    expect(page.get_by_role("main")).to_contain_text("mutex/db")

    for command in (["explain"], ["top", "--once"]):
        result = cli(*command, "-n", "team-a", "-o", "json", KONDUCTOR_REDIS_URL=redis_url)
        assert [cause["object"] for cause in json.loads(result.out)["causes"]] == ["warehouse/mutex/db"]


def test_the_object_of_a_host_is_not_called_absent_in_its_guest(cli: Cli) -> None:
    cli.k.driver.run(note_hosts("etl", ["warehouse"]))
    cli.k.in_namespace("warehouse").mutex("db").define()
    with site(cli.k) as pages:
        shown = pages.render("/etl/mutex/db", {})
    assert "does not exist" not in text_of(shown)
    assert 'href="/warehouse/mutex/db"' in shown.html
