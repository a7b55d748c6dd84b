"""What SIGTERM does to a block outside a pod, with each handler that the manual names."""

import re
import subprocess
import sys

import pytest

from tests.docs.blocks import ROOT

START = """
import asyncio, signal, sys, threading
from konductor_core import AsyncKonductor, Konductor
stop = threading.Event()
"""
MAIN_THREAD = """
{handler}
with Konductor(sys.argv[1], namespace="team").semaphore("two"):
    signal.raise_signal(signal.SIGTERM)
    stop.wait()
"""
ASYNCIO = """
async def main():
    {handler}
    async with AsyncKonductor(sys.argv[1], namespace="team").semaphore("two"):
        signal.raise_signal(signal.SIGTERM)
        await asyncio.Event().wait()
asyncio.run(main())
"""
OTHER_THREAD = """
{handler}
entered = threading.Event()
def work():
    with Konductor(sys.argv[1], namespace="team").semaphore("two"):
        entered.set()
        stop.wait()
threading.Thread(target=work).start()
entered.wait()
signal.raise_signal(signal.SIGTERM)
"""
PROGRAMS = {None: MAIN_THREAD, "the main thread": MAIN_THREAD, "asyncio": ASYNCIO, "another thread": OTHER_THREAD}


@pytest.mark.parametrize("row", PROGRAMS)
def test_sigterm_releases_a_permit_only_with_a_handler(any_server, k, row):
    page = (ROOT / "docs/library.md").read_text()
    handler = re.findall(rf"^\| {row} \| `(.*?)`", page, re.MULTILINE)[0] if row else ""
    program = START + PROGRAMS[row].format(handler=handler)
    subprocess.run([sys.executable, "-c", program, any_server.url], check=False, timeout=120)
    status = k.semaphore("two").status()
    assert (status.counters["grants"], status.in_use) == (1, 0 if row else 1)
