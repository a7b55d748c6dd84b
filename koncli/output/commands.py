"""Adds the user's `--context`, `--kubeconfig` and `--redis-url` to the commands that koncli suggests.

Without them, a remedy that `koncli --context=staging explain` prints would run against the default cluster.
"""

import os
import shlex
from dataclasses import replace
from typing import TYPE_CHECKING

from konductor_core.settings.redis_url import parse_redis_url

if TYPE_CHECKING:
    from collections.abc import Iterable

    from koncli.flags import Flags
    from konductor_core.explain.live.causes import Cause

__all__ = ["runnable", "url_option", "with_options"]


def runnable(command: str, flags: Flags) -> str:
    """Return a command line with the user's flags in each call of koncli or kubectl. Calls are joined by ` && `."""
    options = {"--kubeconfig": flags.kubeconfig, "--context": flags.context}
    cluster_options = [shlex.quote(f"{name}={value}") for name, value in options.items() if value]
    calls = []
    for call in command.split(" && "):
        program, _, arguments = call.partition(" ")
        if program == "koncli" and flags.redis_url:
            calls.append(" ".join([program, *cluster_options, url_option(flags.redis_url), arguments]))
        elif program in {"koncli", "kubectl"}:
            calls.append(" ".join([program, *cluster_options, arguments]))
        else:
            calls.append(call)
    return " && ".join(calls)


def with_options(causes: Iterable[Cause], flags: Flags) -> tuple[Cause, ...]:
    """Return the causes of a diagnosis with the user's flags in the commands of their remedies."""
    changed_causes = []
    for cause in causes:
        remedies = tuple(replace(remedy, command=runnable(remedy.command, flags)) for remedy in cause.remedies)
        changed_causes.append(replace(cause, remedies=remedies))
    return tuple(changed_causes)


def url_option(url: str) -> str:
    """Return the option `--redis-url`. If the URL has a password, a shell variable stands in its place."""
    if parse_redis_url(url).password is None:
        return shlex.quote(f"--redis-url={url}")
    # The usual variable may name another Redis, on which the command must not act.
    variable = "KONDUCTOR_REDIS_URL" if os.environ.get("KONDUCTOR_REDIS_URL") == url else "URL_WITH_PASSWORD"
    # With an empty URL, koncli would turn to the cluster of kubectl. So the shell refuses an unset variable.
    return f'--redis-url="${{{variable}:?}}"'
