"""Gives the commands of added containers to the sidecar's own parser, and records what that would start."""

import os
from contextlib import ExitStack, nullcontext
from unittest import mock

from konductor_sidecar import cli, init_containers, init_end, keeper
from konductor_sidecar.api import keeper as api_keeper

WORK = {
    "wait": (init_containers, "wait_for"),
    "arrive": (init_containers, "arrive_at"),
    "acquire": (init_containers, "acquire_all"),
    "end-init": (init_end, "end_init"),
    "keep": (keeper, "keep"),
    "keep with the API": (api_keeper, "keep"),
}


def parsed(container):
    """Return the name and the arguments of what a container's command starts. Raises `InvalidInput`."""
    assert container["command"] == ["konductor-sidecar"]
    variables = {each["name"]: each["value"] for each in container["env"] if "value" in each}
    calls = []

    def recorder(name):
        def record(*arguments, **options):
            calls.append((name, mock.call(*arguments, **options)))

        async def record_in_a_loop(*arguments, **options):
            record(*arguments, **options)

        return record_in_a_loop if name == "keep with the API" else record

    with ExitStack() as stack:
        stack.enter_context(mock.patch.dict(os.environ, variables))
        stack.enter_context(mock.patch.object(keeper, "failing_by_hook", nullcontext))
        stack.enter_context(mock.patch("asyncio.run", lambda work: next(work.__await__(), None)))
        for name, (module, function) in WORK.items():
            stack.enter_context(mock.patch.object(module, function, recorder(name)))
        assert cli.perform(container["args"]) == 0
    (call,) = calls
    return call
