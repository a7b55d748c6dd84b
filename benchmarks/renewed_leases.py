"""One process holds thousands of permits of one semaphore, which the library renews in the background.

The process acquires all permits at once, so their renewals come in bursts, and then sleeps for longer than their TTL.
CPU time is that of the process during this sleep. Threads are counted every 50 ms, and memory is the peak resident
size. A lease counts as lost if the process has marked it so, or if Redis lacks it at the end.
"""

import subprocess
import sys
from typing import Final

from benchmarks.figures import Line, at_most
from benchmarks.harness import NAMESPACE, Place

__all__ = ["TITLE", "run"]

TITLE: Final = "Thousands of renewed leases in one process"
COUNTS: Final = (1_000, 10_000)
TTL_SECONDS: Final = 30

_TASKS: Final = f"""
import asyncio, os, sys, time
from konductor_core import AsyncKonductor, Konductor

async def main(url, name, count, seconds):
    async with AsyncKonductor(url, namespace="{NAMESPACE}") as k:
        semaphore = k.semaphore(name)
        await semaphore.define(int(count), ttl={TTL_SECONDS})
        leases = [await semaphore.acquire() for _ in range(int(count))]
        began, cpu_before, threads = time.monotonic(), time.process_time(), 0
        while time.monotonic() < began + int(seconds):
            threads = max(threads, len(os.listdir("/proc/self/task")))
            await asyncio.sleep(0.05)
        cores = (time.process_time() - cpu_before) / (time.monotonic() - began)
        with open("/proc/self/status") as status:
            kilobytes = status.read().partition("VmHWM:")[2].split()[0]
        lost = max(sum(lease.lost.is_set() for lease in leases), int(count) - (await semaphore.status()).in_use)
        print(lost, threads, cores, int(kilobytes) / 1024)
        for lease in leases:
            await lease.release()

asyncio.run(main(*sys.argv[1:]))
"""
_THREADS: Final = _TASKS.replace("await asyncio.", "time.").replace("await ", "").replace("async with Async", "with ")


def run(place: Place) -> list[Line]:
    """Hold each number of leases, with threads and with asyncio."""
    seconds = place.options.rounds(2 * TTL_SECONDS, TTL_SECONDS + 5)
    lines = []
    for runtime, program in (("threads", _THREADS), ("asyncio", _TASKS)):
        for count in COUNTS:
            command = [sys.executable, "-c", program, place.url, f"{runtime}-{count}", str(count), str(seconds)]
            lost, threads, cores, megabytes = subprocess.check_output(command, text=True).split()
            what = f"{runtime}, {count:,} leases"
            lines += [
                Line(f"{what}: lost", int(lost), target=at_most(0)),
                Line(f"{what}: most threads", int(threads), target=at_most(20)),
                Line(f"{what}: CPU", float(cores), "cores"),
                Line(f"{what}: most memory", float(megabytes), "MiB"),
            ]
    return lines
