"""Times the page of `koncli ui` with 2,000 objects and 500 waiters, and counts its commands to Redis.

    python -m benchmarks.page [--quick] [--realtime] [--docs]

The browser is the chromium on the path. A view is there when the browser has painted it.
"""

import argparse
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Final

from playwright.sync_api import sync_playwright

from benchmarks import report
from benchmarks.figures import Line, at_most, line
from benchmarks.harness import Options, serving
from tests.cli.conftest import cli_on
from tests.support import needs
from tests.ui.pages import commands
from tests.ui.serving import crowd, serve

if TYPE_CHECKING:
    from collections.abc import Iterator

    from playwright.sync_api import Browser

    from benchmarks.harness import Place

PAGES: Final = {"the overview": "/etl", "one object": "/etl/mutex/m0000", "the pipeline": "/etl/pipeline"}
IDLE_MS: Final = 20_000
SETTLE_MS: Final = 1_000
"""The time for which a page stays open, so that the start of its stream does not slow the next one."""
_PAINTED: Final = """() => new Promise(done => new PerformanceObserver(
    list => done(list.getEntries()[0].startTime)).observe({ type: "paint", buffered: true }))"""


def run(place: Place, browser: Browser) -> Iterator[Line]:
    """Open each page in turn, always in a new tab, then leave the overview open."""
    client, rounds = place.client(), place.options.rounds(20, 5)
    with tempfile.TemporaryDirectory() as folder, cli_on(place.url, Path(folder)) as cli:
        crowd(cli.k)
        served, context = serve(cli), browser.new_context()
        context.new_page()  # keeps the window open: else the browser builds a new one beside each page

        def paint(address: str) -> float:
            page = context.new_page()
            page.goto(address)
            painted: float = page.evaluate(_PAINTED)
            page.wait_for_timeout(SETTLE_MS)
            page.close()
            return painted

        paint(served.origin)  # without the secret this is nearly empty; the browser has started then
        for name, path in PAGES.items():
            painted = [paint(served.page(path)) for _ in range(rounds + 1)]
            if name == "the overview":
                yield Line("the first view of all", painted[0], "ms", target=at_most(300))
            yield line(f"a view of {name}", painted[1:], "ms", at_most(300) if name == "the overview" else None)
        page = context.new_page()
        page.goto(served.page("/etl"))
        began, before = commands(client)
        page.wait_for_timeout(IDLE_MS)
        ended, after = commands(client)
        yield Line("commands for an open page", (after - before) / (ended - began), "a second", target=at_most(5))


def main() -> None:
    """Measure, and print the results as Markdown."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.page", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="fewer rounds")
    parser.add_argument(
        "--realtime", action="store_true", help="needs root: run before everything else on a busy machine"
    )
    parser.add_argument("--docs", action="store_true", help="put the results into docs/performance.md, too")
    arguments = parser.parse_args()
    options = Options("valkey", quick=arguments.quick, realtime=arguments.realtime)
    with serving(options) as place, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=needs.program("chromium"))
        text = report.table(list(run(place, browser)))
    print(text)
    if arguments.docs:
        report.insert("page", text)


if __name__ == "__main__":
    main()
