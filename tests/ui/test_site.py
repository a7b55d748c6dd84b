"""The manual's site in a browser: its sidebar, its search, its Copy buttons, its colours and its diagrams."""

import subprocess
import sys
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from playwright.sync_api import expect

from tests.docs.blocks import ROOT

pytestmark = pytest.mark.extended

SEARCHES = {
    "Job dependency": {"run-a-job-after-another"},
    "wait for postgres": {"wait-for-a-database"},
    "migration": {"migrate-once", "run-one-migration-at-a-time"},
    "limit concurrent jobs": {"limit-concurrent-jobs"},
}


@pytest.fixture
def site(tmp_path):
    build = [sys.executable, "-m", "mkdocs", "build", "--config-file=tools/site/mkdocs.yml", f"--site-dir={tmp_path}"]
    subprocess.run(build, cwd=ROOT, check=True)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.timeout(600)
def test_a_reader_finds_a_task_and_copies_only_its_command(context, site):
    context.grant_permissions(["clipboard-read", "clipboard-write"])
    page = context.new_page()
    for words, tasks in SEARCHES.items():
        page.goto(f"{site}/?q={words}")
        # The browser first builds the index of the whole manual.
        link = page.locator(".md-search-result__link").first.get_attribute("href", timeout=120_000)
        assert link.split("/")[-2] in tasks, words

    page.goto(f"{site}/docs/tasks/limit-concurrent-jobs/")
    page.locator(".highlight", has_text="kubectl get semaphore").get_by_title("Copy to clipboard").click()
    assert page.evaluate("navigator.clipboard.readText()") == "kubectl get semaphore loaders"
    manifest = page.locator(".language-yaml code").first
    parts = manifest, manifest.get_by_text("kind", exact=True), manifest.get_by_text("Semaphore", exact=True)
    assert len({part.evaluate("element => getComputedStyle(element).color") for part in parts}) == 3

    for concept, count in (("concepts", 2), ("every-night", 1)):
        page.goto(f"{site}/docs/{concept}/")
        expect(page.locator("article img")).to_have_count(count)
        for picture in page.locator("article img").all():
            expect(picture).to_have_js_property("naturalWidth", 800)


@pytest.mark.timeout(600)
def test_the_sidebar_begins_with_the_way_in_and_out_and_its_sections_are_closed(context, site):
    page = context.new_page()
    page.set_viewport_size({"width": 1400, "height": 900})
    page.goto(site)
    entries = page.locator(".md-nav--primary .md-nav__link:visible")
    titles = [title.strip() for title in entries.all_inner_texts()]
    assert titles[1:5] == ["Installation", "Tutorial", "Tasks", "Bypass or remove Konductor"]
    assert len(titles) < 20
    entries.get_by_text("Tasks").click()
    expect(entries.get_by_text("Example files")).to_be_visible()
