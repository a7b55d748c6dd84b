"""Runs scripts that lock with koncli, and looks at their leases."""

import subprocess
import time
from contextlib import contextmanager

from tests.support.servers import until

TTL = 4
"""Seconds. On a busy machine, a renewal may be up to two seconds late."""
WORK = "echo working; read line"
VERBS = {
    "mutex/m": ("mutex lock m", "mutex unlock m"),
    "semaphore/s": ("semaphore acquire s", "semaphore release s"),
    "rwmutex/r": ("rwmutex rlock r", "rwmutex unlock r"),
    "once/o": ("once begin o", "once fail o"),
    "mutex/keyed/a": ("acquire mutex/keyed/a", "release mutex/keyed/a"),
    "lease/l": ("lease acquire l", "lease release l"),
}


def define_all(cli, ttl):
    cli.k.semaphore("s").define(2, ttl=ttl)
    cli.k.mutex("keyed").define(ttl=ttl, keyed=True)
    for kind, name in (("mutex", "m"), ("lease", "l"), ("rwmutex", "r"), ("once", "o")):
        getattr(cli.k, kind)(name).define(ttl=ttl)


def pod_variables(uid, installation):
    names = {"POD_NAME": "web-0", "POD_UID": uid, "INSTALLATION": installation, "LOCAL_CONTAINER": "app:1"}
    return {f"KONDUCTOR_{name}": value for name, value in names.items()}


@contextmanager
def working(cli, command, **env):
    """Yield a process of a new session once it has printed `working`."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, env=cli.env | env, cwd=cli.cwd, start_new_session=True, **pipes) as process:
        try:
            assert process.stdout.readline() == "working\n"
            yield process
        finally:
            process.kill()


def script(cli, text, **env):
    return working(cli, ["bash", "-ec", f"{{ {text}; }} >/dev/null; {WORK}"], **env)


def holders(cli, ref="mutex/m"):
    kind, name, *key = ref.split("/")
    return getattr(cli.k, kind)(name, key=key[0] if key else None).status().holders


def stays_held(cli, *refs, seconds=3 * TTL):
    tokens = [[lease.token for lease in holders(cli, ref)] for ref in refs]
    assert all(tokens)
    end = time.monotonic() + seconds
    until(lambda: time.monotonic() > end, "the time has passed", interval=0.1)
    assert [[lease.token for lease in holders(cli, ref)] for ref in refs] == tokens
