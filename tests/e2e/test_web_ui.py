"""An operator follows a failed chain through the web UI of a real cluster, and runs the commands of its pages."""

import re
import subprocess

import pytest

from tests.e2e.nights import barrier, ends, job, soon
from tests.ui.conftest import chromium, context, faults, page
from tests.ui.serving import expect

__all__ = ["chromium", "context", "faults", "page"]

FIXED = {"name": "FIXED", "valueFrom": {"configMapKeyRef": {"name": "fix", "key": "fixed", "optional": True}}}
WAIT_SECONDS = 45
"""The waiters give up after this time. It must suffice for the repeated Jobs before them."""


@pytest.fixture
def address(namespace):
    """Run `koncli ui`, and yield the address of the namespace's overview."""
    soon(lambda: namespace.there("secret/konductor-connection"), "the namespace is connected")
    command = ["koncli", "ui", "-n", namespace.name, "--no-browser", "--port=0"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
        try:
            yield server.stderr.readline().strip()
        finally:
            server.terminate()


def run_copied(place):
    """Run in a shell what the button in a part of a page copies, and return the output."""
    command = place.get_by_role("button", name="Copy").get_attribute("data-copy")
    return subprocess.run(["sh", "-c", command], stdout=subprocess.PIPE, text=True, check=False).stdout


@pytest.fixture
def _failed_chain(namespace):
    """Let `fetch` fail, which has no annotations. `load` ends at its deadline, and `report` times out at a barrier."""
    fetch = job("fetch", '[ -n "$FIXED" ] || { echo no such table; exit 7; }', {})
    fetch["spec"]["template"]["spec"]["containers"][0]["env"] = [FIXED]
    namespace.apply(barrier("loaded", expected=1))
    namespace.until_status("barrier/loaded", {"phase": "Waiting"})
    namespace.apply(
        fetch,
        job("load", "true", {"wait-for": "job/fetch", "arrive-barrier": "loaded"}, activeDeadlineSeconds=WAIT_SECONDS),
        job("report", "true", {"wait-barrier": f"loaded:{WAIT_SECONDS}s"}),
    )
    ends(namespace, "Failed", "fetch", "load", "report")


@pytest.mark.usefixtures("_failed_chain")
def test_the_pages_lead_from_the_last_job_to_the_failure_and_their_remedy_completes_the_chain(namespace, address, page):
    cause = page.locator("article.cause")
    page.goto(address)
    expect(cause.locator("strong")).to_have_text([re.compile(r"job/fetch has failed.*code 7")])
    expect(cause).to_contain_text("Blocks load (failed) → report (failed)")

    page.get_by_role("link", name="Pipeline", exact=True).click()
    steps = page.locator("table.decisive tbody tr")
    expect(steps).to_have_text(
        [
            re.compile(r"report-\w+\s*waited ([45]\ds|1m\w*) for barrier/loaded, and gave up"),
            re.compile(r"load-\w+\s*waited \w+ for job/fetch, and was cancelled"),
            re.compile(r"fetch-\w+\s*worked \w+, and failed \(exit code 7\)"),
        ]
    )
    assert "code 7" in run_copied(page.locator("p.failure"))

    steps.first.get_by_role("link").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("report-")
    expect(cause).to_contain_text(["job/fetch has failed"])
    assert "no such table" in run_copied(cause.locator("tr.logs"))
    namespace("create", "configmap", "fix", "--from-literal=fixed=yes")
    run_copied(cause.locator("tr.repair"))
    ends(namespace, "Complete", "fetch", "load", "report")

    def ends_at_report():
        page.goto(address.replace("?", "/pipeline?"))  # Redis announces no end of a pod
        return any(re.match(r"report-\w+was the last: it worked \w+$", step) for step in steps.all_text_contents())

    soon(ends_at_report, "the end of the last Job is recorded")
    expect(page.locator("p.failure, article.cause")).to_have_count(0)
