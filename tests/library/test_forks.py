"""A child that is forked while other threads make their first calls."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.connections


IN_THE_MIDDLE_OF_AN_IMPORT = """
import os, signal, sys, threading
import pytest
from konductor_core import Konductor

k, importing = Konductor(sys.argv[1], namespace="team"), threading.Event()

def slow(event, arguments):
    if event == "exec" and arguments[0].co_filename.endswith("flows/reading/snapshots.py"):
        importing.set()
        threading.Event().wait(0.5)

sys.addaudithook(slow)
threading.Thread(target=lambda: k.semaphore("two").status()).start()
assert importing.wait(30)
if (child := os.fork()) == 0:
    signal.alarm(20)
    os._exit(k.semaphore("two").status().available)
print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
"""

EVERY_VERB = """
import os, sys, threading
from konductor_core import Konductor

k = Konductor(sys.argv[1], namespace="team")
threading.Thread(target=threading.Event().wait, daemon=True).start()
if os.fork() == 0:
    os._exit(0)
os.wait()
from contextlib import suppress
from konductor_core import AsyncKonductor, Kind, KonductorError
import asyncio

before = set(sys.modules)
for kind, spec in {"barrier": {"expected": 1}, "semaphore": {"permits": 1}, "gate": {"conditions": []}}.items():
    getattr(k, kind)("x").define_spec(spec, {"a": "b"})
for kind in Kind:
    handle = getattr(k, kind.key)("x")
    with suppress(KonductorError):
        handle.define_spec({"misspelt": 1})
    with suppress(KonductorError):
        handle.define_spec({})
    handle.status().to_dict(), handle.events()
k.gate("y").define(["gate/x=Open"])
k.barrier("x").arrive(), k.barrier("x").wait(), k.once("x").run(str), k.waitgroup("x").add(), k.waitgroup("x").done()
with k.mutex("x") as lease, k.acquire_all({"rwmutex/x": "read"}):
    k.explain("mutex/x"), k.stuck(), k.mutex("x").release()
k.mutex("x").force_release("nobody")
with suppress(KonductorError):
    Konductor("redis://localhost:1").objects()
asyncio.run(AsyncKonductor(sys.argv[1]).objects())
print(*set(sys.modules) - before)
"""


def run(program, url):
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", program, url]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.split()


def test_a_child_can_call_what_its_parent_was_importing(k, any_server):
    assert run(IN_THE_MIDDLE_OF_AN_IMPORT, any_server.url) == ["2"]


def test_after_a_fork_no_call_imports_anything(any_server, monkeypatch):
    monkeypatch.setenv("KONDUCTOR_RETRIES", "0")
    assert run(EVERY_VERB, any_server.url) == []
