"""The shell lines with which an app locks by itself: through the local API, or as a script that calls koncli."""

import json
import shlex
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from tests.e2e.scenarios.scenario import Scenario
    from tests.e2e.scenarios.steps import Step

_POST: Final = """\
import os, sys, time, json, urllib.error, urllib.request
body = json.dumps(json.loads(sys.argv[2]) | {"holder": os.environ["POD"]}).encode()
while True:
    try:
        sys.exit(print(urllib.request.urlopen("http://127.0.0.1:9632/v1/" + sys.argv[1], body).read().decode()))
    except urllib.error.HTTPError as error:
        if error.code not in (503, 504):
            sys.exit(error.read().decode())
        time.sleep(1)
"""
"""Repeats a request only where docs/local-api.md says so."""
_READ_GRANT: Final = "import json, sys; grant = json.load(sys.stdin); print(grant['token'], *grant.get('slots', ()))"
_PLURALS: Final = {"Mutex": "mutexes", "Semaphore": "semaphores", "RWMutex": "rwmutexes"}


def commands(scenario: Scenario, step: Step, host: str) -> tuple[str, str]:
    """Return the lines that lock and set `token` and `slots`, and the line that unlocks after a success."""
    lock, unlock = _of_api(scenario, step) if scenario.locked_by(step) == "api" else _of_script(scenario, step, host)
    # The shell runs a trap only between commands and in `wait`. The subshell that locks ends before the work begins.
    lines = f"""\
trap 'exit 143' TERM
({shlex.join(lock)} || exit) >/dev/shm/grant &
wait $! || exit
grant=`python -c {shlex.quote(_READ_GRANT)} </dev/shm/grant`
read -r token slots <<<"$grant"
"""
    return lines, f"[ $code != 0 ] || {shlex.join(unlock)}\n"


def _of_api(scenario: Scenario, step: Step) -> tuple[list[str], list[str]]:
    kind = scenario.traits.lock_kind
    amount = {"Semaphore": {"permits": step.permits}, "RWMutex": {"mode": step.amount}}.get(kind, {})
    path, post = f"{_PLURALS[kind]}/{scenario.lock_name}", ["python", "-c", _POST]
    return [*post, f"{path}/acquire", json.dumps(amount | {"timeout": "5m"})], [*post, f"{path}/release", "{}"]


def _of_script(scenario: Scenario, step: Step, host: str) -> tuple[list[str], list[str]]:
    kind, target = scenario.traits.lock_kind.lower(), [scenario.lock_name, "-n", host, "-o", "json"]
    if kind == "semaphore":
        return ["koncli", kind, "acquire", *target, "--wait", "--permits", step.amount], [
            "koncli",
            kind,
            "release",
            *target,
        ]
    return ["koncli", kind, "rlock" if step.amount == "read" else "lock", *target], ["koncli", kind, "unlock", *target]
