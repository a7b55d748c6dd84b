"""Thousands of tasks of one process at one semaphore, and the cost of that ability for a single waiter.

The process may open 256 files, and starts all its asyncio tasks at once. Each task works for 10 ms under a semaphore of
ten permits. Memory is the process' peak resident size, and connections are counted every 50 ms.
"""

import subprocess
from contextlib import ExitStack, contextmanager
from time import sleep
from typing import TYPE_CHECKING, Final, NamedTuple

from benchmarks.figures import Line, at_least, at_most, line, median, ratios
from benchmarks.harness import NAMESPACE, Place, settle
from benchmarks.last_release import PRESENT, RELEASE, pythons

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["TITLE", "run"]

TITLE: Final = "Thousands of waiters in one process"
TASKS: Final = 3_000
MOST_TASKS: Final = 30_000
LOCAL_LIMIT: Final = 64
PERMITS: Final = 10
FILES: Final = 256

_CRAWLER: Final = f"""
import asyncio, resource, sys, time
from konductor_core import AsyncKonductor
resource.setrlimit(resource.RLIMIT_NOFILE, ({FILES}, {FILES}))

async def main(url, name, tasks, limit):
    async with AsyncKonductor(url, namespace="{NAMESPACE}") as k:
        local, site = asyncio.Semaphore(int(limit)), k.semaphore(name)

        async def fetch():
            async with local, site:
                await asyncio.sleep(0.01)

        began = time.monotonic()
        results = await asyncio.gather(*(fetch() for _ in range(int(tasks))), return_exceptions=True)
        with open("/proc/self/status") as status:
            kilobytes = status.read().partition("VmHWM:")[2].split()[0]
        print(time.monotonic() - began, results.count(None), int(kilobytes) / 1024)

asyncio.run(main(*sys.argv[1:]))
"""

_SINGLE: Final = f"""
import asyncio, gc, resource, sys, time
from konductor_core import AsyncKonductor, Konductor
resource.setrlimit(resource.RLIMIT_NOFILE, ({FILES}, {FILES}))
gc.disable()

async def main(url, name):
    semaphore = AsyncKonductor(url, namespace="{NAMESPACE}").semaphore(name)
    for order in sys.stdin:
        began = time.monotonic()
        if order == "acquire\\n":
            lease = await semaphore.acquire()
            print(time.monotonic(), flush=True)
            await lease.renew()
        elif order == "release\\n":
            await lease.release()
            print(began, flush=True)
        else:
            for _ in range(20):
                await (await semaphore.acquire()).release()
            print((time.monotonic() - began) / 20, flush=True)

asyncio.run(main(*sys.argv[1:]))
"""
"""Answers each order with the moment of the grant, the moment before the release, or the seconds for a pair."""

_SINGLES: Final = {
    "asyncio": _SINGLE,
    "threads": _SINGLE.replace("await ", "").replace("AsyncKonductor(", "Konductor("),
}


class _Crawl(NamedTuple):
    seconds: float
    finished: float
    megabytes: float
    connections: int


class _Program:
    """A process that reads orders, and prints numbers."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process = process

    def tell(self, order: str) -> None:
        if self.process.stdin:
            self.process.stdin.write(f"{order}\n".encode())

    def hear(self) -> list[float]:
        if not self.process.stdout or not (words := self.process.stdout.readline().split()):
            raise SystemExit("a worker has ended")
        return [float(word) for word in words]

    def ask(self, order: str) -> float:
        self.tell(order)
        return self.hear()[0]


@contextmanager
def _running(python: list[str], *arguments: object) -> Iterator[_Program]:
    command = [*python, "-c", *map(str, arguments)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as process:
        try:
            yield _Program(process)
        finally:
            process.kill()


def run(place: Place) -> list[Line]:
    """Measure the crawls, a killed crawler, and a single waiter beside the last release."""
    with pythons() as commands:
        lines = _crawls(place, commands[PRESENT])
        what = f"hand-over behind a killed process with {TASKS:,} waiters"
        delays = [_after_a_kill(place, commands, PRESENT) for _ in range(place.options.rounds(3, 1))]
        lines.append(line(what, delays, "s"))
        lines.append(Line(f"… between clients of {RELEASE}", _after_a_kill(place, commands, RELEASE), "s"))
        for runtime in _SINGLES:
            lines += _single_waiter(place, commands, runtime)
    return lines


def _define(place: Place, permits: int) -> str:
    """Create a semaphore, and return its name."""
    with place.konductor() as k:
        name = f"site-{len(k.objects())}"
        k.semaphore(name).define(permits)
    return name


def _crawl(place: Place, python: list[str], tasks: int, limit: int) -> _Crawl:
    name, most = _define(place, PERMITS), 0
    with place.client() as client:
        others = client.info("clients")["connected_clients"]
        with _running(python, _CRAWLER, place.url, name, tasks, limit) as crawler:
            while crawler.process.poll() is None:
                most = max(most, client.info("clients")["connected_clients"] - others)
                sleep(0.05)
            seconds, finished, megabytes = crawler.hear()
    return _Crawl(seconds, finished, megabytes, most)


def _crawls(place: Place, python: list[str]) -> list[Line]:
    limited, unlimited = [], []
    for _ in range(place.options.rounds(5, 2)):
        limited.append(_crawl(place, python, TASKS, LOCAL_LIMIT).seconds)
        unlimited.append(_crawl(place, python, TASKS, TASKS))
    slower = ratios([crawl.seconds for crawl in unlimited], limited)
    lines = [
        line(f"{TASKS:,} tasks with a local limit of {LOCAL_LIMIT}", limited, "s"),
        line(f"{TASKS:,} tasks / the same with that limit", slower, "", at_most(1.5)),
    ]
    for tasks, crawls in ((TASKS, unlimited), (MOST_TASKS, [_crawl(place, python, MOST_TASKS, MOST_TASKS)])):
        lines += [
            Line(f"{tasks:,} tasks: time", median([crawl.seconds for crawl in crawls]), "s"),
            Line(f"{tasks:,} tasks: finished", min(crawl.finished for crawl in crawls), target=at_least(tasks)),
            Line(f"{tasks:,} tasks: most memory", max(crawl.megabytes for crawl in crawls), "MiB"),
            Line(f"{tasks:,} tasks: most connections", max(crawl.connections for crawl in crawls), target=at_most(100)),
        ]
    return lines


def _after_a_kill(place: Place, commands: dict[str, list[str]], version: str) -> float:
    """Return the seconds from a release to the waiter behind a killed crawler. Holder and waiter are of `version`."""
    name = _define(place, 1)
    single = (commands[version], _SINGLES["threads"], place.url, name)
    with place.konductor() as k, _running(*single) as holder, _running(*single) as waiter:
        semaphore = k.semaphore(name)
        holder.ask("acquire")
        with _running(commands[PRESENT], _CRAWLER, place.url, name, TASKS, TASKS):
            while semaphore.status().waiting < TASKS:
                sleep(0.5)
            waiter.tell("acquire")
            settle(lambda: semaphore.status().waiting > TASKS)
        sleep(0.2)
        released = holder.ask("release")
        return waiter.hear()[0] - released


def _single_waiter(place: Place, commands: dict[str, list[str]], runtime: str) -> list[Line]:
    """Let two processes of each version hand a permit over, and take a free one. The versions take turns."""
    pairs: dict[str, list[float]] = {version: [] for version in commands}
    handovers: dict[str, list[float]] = {version: [] for version in commands}
    with ExitStack() as stack, place.client() as client:
        teams = []
        for version, python in commands.items():
            single = (python, _SINGLES[runtime], place.url, _define(place, 1))
            teams.append((version, stack.enter_context(_running(*single)), stack.enter_context(_running(*single))))
        for _ in range(place.options.rounds(600, 150)):
            teams.reverse()
            for version, holder, waiter in teams:
                pairs[version].append(holder.ask("pairs"))
                holder.ask("acquire")
                waiter.tell("acquire")
                settle(lambda: client.info("clients")["blocked_clients"] == 1)
                sleep(0.002)
                released = holder.ask("release")
                handovers[version].append(waiter.hear()[0] - released)
                waiter.ask("release")
    return [
        line(f"{runtime}, {what}: {PRESENT} / {RELEASE}", ratios(times[PRESENT], times[RELEASE]), "", at_most(1.05))
        for what, times in (("uncontended acquire and release", pairs), ("hand-over to one waiter", handovers))
    ]
