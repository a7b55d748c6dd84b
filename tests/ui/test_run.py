"""`koncli local run --ui` shows a pipeline from the first pod to the end, and answers questions afterwards."""

import re
import shlex
import signal
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from koncli.local.display.page import RunSource
from konductor_core.check.pipeline import Pipeline
from konductor_core.settings.config import Settings
from tests.local.control.annotated import annotated
from tests.local.running import job, konductor
from tests.ui.serving import expect

if TYPE_CHECKING:
    from playwright.sync_api import Page

    from tests.local.running import Local, Manifest
    from tests.support.servers import Server

EXAMPLE = Path(__file__).parents[2] / "examples" / "etl-pipeline"

SLOW = """#!/bin/sh
until [ -e {go} ]; do sleep 0.05; done
exec {real} --seconds=0 "$@"
"""


def test_the_demo_pipeline_can_be_watched_from_the_first_pod_to_the_end(local: Local, page: Page) -> None:
    programs, go = local.folder / "programs", local.folder / "go"
    programs.mkdir()
    for real in (EXAMPLE / "bin").glob("*-data"):
        (programs / real.name).write_text(SLOW.format(go=go, real=real), encoding="utf-8")
        (programs / real.name).chmod(0o755)
    run = local.start_files(str(EXAMPLE), "--ui", "--path", str(programs), "--path", str(EXAMPLE / "bin"))
    page.goto(run.wait_for("watch the run at ").split()[-1])

    def box(name: str, state: str) -> None:
        expect(page.locator("svg.graph a").filter(has_text=name)).to_contain_text(state)

    box("barrier/extract-complete", "0 of 5 arrived")
    box("transform-customer-orders", "waits")
    box("load-warehouse", "waits")
    go.touch()
    box("barrier/extract-complete", "5 of 5 arrived")
    box("barrier/transform-complete", "3 of 3 arrived")
    run.wait_for("complete: 10 jobs")
    expect(page.locator("table.timeline tbody tr")).to_have_count(10)
    stages = ["extract"] * 5 + ["transform"] * 3 + ["load"] * 2
    worked = page.locator("table.timeline tbody tr:has(path.worked) th")
    expect(worked).to_have_text([re.compile(f"^{stage}-") for stage in stages])
    expect(page.locator("svg.graph")).not_to_contain_text("…")
    expect(page.get_by_role("heading", name="Critical path")).to_be_visible()

    page.locator("table.timeline").get_by_role("link", name=re.compile("^load-warehouse")).first.click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("load-warehouse-")
    expect(page.locator("main")).to_contain_text("semaphore/load-concurrency")
    page.close()
    run.signal(signal.SIGINT)
    assert run.finish().code == 0


@pytest.mark.parametrize(
    "exported, variable",
    [("redis://team:hush@redis.example", "KONDUCTOR_REDIS_URL"), ("redis://other.example", "URL_WITH_PASSWORD")],
)
def test_the_commands_of_the_page_name_the_users_own_server_without_its_password(monkeypatch, exported, variable):
    monkeypatch.setenv("KONDUCTOR_REDIS_URL", exported)
    settings = Settings.load({"redis_url": "redis://team:hush@redis.example"}, {})
    shown = [
        RunSource(settings, Pipeline(), dict, is_embedded=is_embedded).runnable("koncli mutex unlock orders")
        for is_embedded in (True, False)
    ]
    assert shown == [
        "koncli --redis-url=redis://team:hush@redis.example mutex unlock orders",
        f'koncli --redis-url="${{{variable}:?}}" mutex unlock orders',
    ]


def test_the_manifests_and_the_pods_of_a_run_give_each_link_one_arrow(local: Local, page: Page) -> None:
    def step(name: str, script: str = "sleep 600", **annotations: str) -> Manifest:
        manifest = job(name, script)
        manifest["metadata"]["labels"] = {"stage": name}
        prefixed = {f"konductor.io/{key.replace('_', '-')}": value for key, value in annotations.items()}
        manifest["spec"]["template"]["metadata"] = {"annotations": {**prefixed, "konductor.io/run": "monday"}}
        return manifest

    run = local.start(
        konductor("Mutex", "db"),
        konductor("Once", "setup"),
        konductor("Barrier", "loaded", expected=1, keyed=True),
        step("extract", "koncli once run setup -- sleep 600"),
        step("load", acquire_mutex="db", arrive_barrier="loaded"),
        step("report", wait_for="job[stage=extract]:1"),
        step("publish", wait_for="barrier/loaded"),
        args=("--ui",),
    )
    page.goto(run.wait_for("watch the run at ").split()[-1])
    expect(page.locator("path.line.now")).to_have_count(4)
    assert sorted(page.locator("path.line title").all_text_contents()) == [
        "extract belongs to job[stage=extract]",
        "extract holds once/setup",
        "load arrives at barrier/loaded/monday",
        "load holds mutex/db",
        "publish waits for barrier/loaded/monday",
        "report waits for job[stage=extract]",
    ]


def test_the_page_stays_after_a_success_on_an_external_redis(local: Local, page: Page, valkey_server: Server) -> None:
    run = local.start(job("load", "true"), args=("--ui", "--redis-url", valkey_server.url))
    address = run.wait_for("watch the run at ").split()[-1]
    assert run.wait_for("complete: ").endswith("running until Ctrl-C: the web UI\n")
    page.goto(address)
    expect(page.get_by_role("heading", level=1)).to_have_text("Pipeline")
    page.close()
    run.signal(signal.SIGINT)
    assert run.finish().code == 0


def test_a_failed_chain_shows_its_exit_code_and_the_command_that_starts_it_again(local: Local, page: Page) -> None:
    load = annotated(job("load", "true"), wait_for="job/fetch")
    run = local.start(job("fetch", "exit 3", job={"backoffLimit": 0}), load, args=("--ui",))
    page.goto(run.wait_for("watch the run at ").split()[-1])
    card = page.locator("article.cause")
    expect(card.locator("strong")).to_contain_text("exit code 3")
    expect(page.locator("table.decisive tr").last).to_have_text(re.compile(r"fetch-.*failed \(exit code 3\)"))
    *start, manifests, option = shlex.split(card.get_by_role("button", name="Copy").get_attribute("data-copy") or "")
    assert (start, option) == (["cd", str(local.folder), "&&", "koncli", "local", "run"], "--ui")
    assert "fetch" in Path(manifests).read_text(encoding="utf-8")


@pytest.mark.parametrize(
    "arguments, expected",
    [
        ("local run 'my jobs' --ui", "local run 'my jobs' --ui"),
        ("--redis-url redis://:hush@db local run .", '--redis-url="${URL_WITH_PASSWORD:?}" local run .'),
        ("local run . --redis-url=redis://:hush@db", 'local run . --redis-url="${URL_WITH_PASSWORD:?}"'),
        ("local run -f - --ui", ""),
        ("local run /dev/fd/63 --ui", ""),
    ],
)
def test_the_command_that_starts_a_run_again_has_no_password_and_needs_no_pipe(monkeypatch, arguments, expected):
    monkeypatch.setattr(sys, "argv", ["koncli", *shlex.split(arguments)])
    source = RunSource(Settings.load({"redis_url": "redis://:hush@db"}, {}), Pipeline(), dict, is_embedded=False)
    assert source.restart_command.partition(" && koncli ")[2] == expected
