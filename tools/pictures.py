"""Make the pictures of docs/ui.md from the running page, with the chromium on the path: `python -m tools.pictures`.

One half shows a night on which much is stuck, the other the ETL example from its beginning to its end.
"""

import random
import signal
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Final

from PIL import Image
from playwright.sync_api import sync_playwright

from tests.cli.conftest import cli_on
from tests.local.running import Local
from tests.support import needs
from tests.support.servers import Server
from tests.ui import night
from tests.ui.serving import serve

if TYPE_CHECKING:
    from playwright.sync_api import Page

    from konductor_core import Konductor

ROOT: Final = Path(__file__).resolve().parent.parent
PICTURES: Final = ROOT / "docs/pictures"
WIDTH: Final = 1200
COLOURS: Final = 256
MOST: Final = 150_000
"""Bytes of one picture at most: a clone has all of its versions."""


def main() -> None:
    """Write all pictures."""
    PICTURES.mkdir(exist_ok=True)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=needs.program("chromium"), args=["--no-sandbox"])
        page = browser.new_page(viewport={"width": WIDTH, "height": 700}, color_scheme="light")
        for make in (_night, _run):
            with tempfile.TemporaryDirectory(prefix="konductor-") as folder:
                make(page, Path(folder))


def _night(page: Page, folder: Path) -> None:
    """Show what is stuck, why, and how a semaphore was used."""
    with Server("valkey", folder, tcp=True) as server, cli_on(server.tcp_url, folder) as cli:
        night.build(cli.k)
        night.fail_shard(cli.k)
        _use(cli.k, "report-workers")
        served = serve(cli)
        page.goto(served.page("/etl"))
        _save(page, "overview", until="#objects")
        page.goto(served.page("/etl/mutex/orders"))
        _save(page, "object", until="#holders")
        page.goto(served.page("/etl/semaphore/report-workers"))
        _save(page, "load", since="#load", until="#events")


def _use(k: Konductor, name: str) -> None:
    """Let jobs of different lengths share a semaphore for half a minute."""
    k.semaphore(name).define(4, labels={"team": "reports"})
    chance, pause = random.Random(4), threading.Event()

    def job(number: int, begins: float, lasts: float) -> None:
        pause.wait(begins)
        with k.semaphore(name).acquire(holder=f"report-{number:02}"):
            pause.wait(lasts)

    with ThreadPoolExecutor(40) as pool:
        for number in range(40):
            pool.submit(job, number, chance.triangular(0, 28, 10), chance.uniform(0.5, 3.5))


def _run(page: Page, folder: Path) -> None:
    """Show the example after its end."""
    with closing(Local(folder)) as local:
        run = local.start_files(str(ROOT / "examples/etl-pipeline"), "--ui", cold=True)
        page.goto(run.wait_for("watch the run at ").split()[-1])
        run.wait_for("complete: 10 jobs")
        _save(page, "pipeline")
        run.signal(signal.SIGINT)
        run.finish()


def _save(page: Page, name: str, since: str = "", until: str = "") -> None:
    """Write a picture of the page, or of its part between two elements."""
    page.wait_for_timeout(1_500)  # the first update from the stream, and transitions
    place = "element => element.getBoundingClientRect().top + scrollY"
    top = page.locator(since).evaluate(place) if since else 0
    bottom = page.locator(until or "main > :last-child").evaluate(place if until else place.replace("top", "bottom"))
    path = PICTURES / f"{name}.png"
    page.screenshot(path=path, full_page=True, clip={"x": 0, "y": top, "width": WIDTH, "height": bottom - top})
    with Image.open(path) as picture:
        picture.quantize(COLOURS).save(path, optimize=True)
    size = path.stat().st_size
    print(f"{path.relative_to(ROOT)}: {size:,} bytes")
    if size > MOST:
        raise SystemExit(f"{path} is too large")


if __name__ == "__main__":
    main()
