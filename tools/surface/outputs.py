"""Entries of what koncli answers: the exit code and the JSON keys of each command of a script, on a real server."""

import json
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from tests.support.servers import Server

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tools.surface.entries import Entry

__all__ = ["entries"]

SCRIPTS: Final = (
    """barrier status x; barrier create x --expected 2 --timeout 1h; barrier arrive x a; barrier wait x --timeout 0
    barrier status x; barrier list; explain barrier/x; barrier arrive x b; barrier wait x; barrier get x
    events barrier/x; barrier reset x; barrier fail x --reason r; barrier wait x --timeout 1s; barrier reopen x
    barrier delete x""",
    """semaphore create x --permits 1; semaphore acquire x; semaphore acquire x --holder b --timeout 0
    semaphore acquire x --permits 2; semaphore renew x; semaphore holders x; semaphore status x; explain semaphore/x
    top --once; get semaphores; semaphore release x; semaphore renew x --ttl 1m; semaphore acquire x --holder b
    semaphore force-release x b; events semaphore/x; history semaphore/x; delete semaphore/x""",
    """mutex create x; mutex lock x; mutex renew x; mutex status x; mutex unlock x
    rwmutex create x; rwmutex rlock x; rwmutex status x; rwmutex unlock x; rwmutex lock x; release rwmutex/x
    lease create x; lease acquire x; lease renew x; lease status x; lease release x
    acquire mutex/x lease/x; renew mutex/x lease/x""",
    """once create x; once begin x; once status x; once fail x --reason r; once begin x --ttl 1m
    once complete x --result r; once check x; once wait x; once get x
    waitgroup create x; waitgroup add x a; waitgroup status x; waitgroup done x a; waitgroup wait x""",
    """gate create x --condition job/j; gate status x; gate open x; gate wait x; gate close x; gate auto x
    mutex create k --keyed; mutex lock k; mutex lock k/a; mutex status k
    barrier create; version; doctor""",
)
"""Each script has a namespace of its own. A line's text names its entries, so it is in the scripts once."""


def entries() -> Iterator[Entry]:
    """Yield the entries."""
    with Server("valkey", Path(tempfile.mkdtemp(prefix="konductor-"))) as server, ThreadPoolExecutor() as threads:
        for found in threads.map(partial(_run, server.url), range(len(SCRIPTS))):
            yield from found


def _run(url: str, number: int) -> list[Entry]:
    """Return the entries of one script."""
    env = {name: value for name, value in os.environ.items() if not name.startswith(("KONDUCTOR_", "KONCLI_"))}
    env |= {"KONDUCTOR_REDIS_URL": url, "KONDUCTOR_NAMESPACE": f"n{number}", "KONDUCTOR_HOLDER": "a"}
    found = []
    for line in map(str.strip, SCRIPTS[number].replace("\n", ";").split(";")):
        command = [str(Path(sys.executable).with_name("koncli")), *line.split(), "-o", "json"]
        done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)  # noqa: S603 - our own
        document = json.loads(done.stdout or done.stderr[done.stderr.find("{") :])
        checks = [f"check={each['name']}" for each in document["checks"]] if line == "doctor" else []
        found += [(f"json {line}", item) for item in (f"exit={done.returncode}", *_keys(document, ""), *checks)]
    return found


def _keys(value: object, path: str) -> Iterator[str]:
    if isinstance(value, list):
        for each in value:
            yield from _keys(each, f"{path}[]")
    elif isinstance(value, dict):
        for name, each in value.items():
            yield f"{path}.{name}"
            yield from _keys(each, f"{path}.{name}")
