"""What the server of `forks.py` imports once, so that no fork of it has to. Only that server imports this module."""

import gc
from importlib import import_module

from koncli.execution.processes import set_name
from koncli.root import root
from koncli.tree import COMMANDS

for module in (
    "koncli.main",
    "koncli.execution.release",
    "koncli.execution.run",
    "koncli.local.manifests.documents",
    "koncli.local.manifests.standins",
    "koncli.local.runner",
    "konductor_core.aio",
    "konductor_core.client",
    "konductor_sidecar.api",
    "konductor_sidecar.cli",
    "konductor_sidecar.keeper",
    "konductor_sidecar.main",
    "tests.support.forks",
):
    import_module(module)
for command in COMMANDS:
    root.get_command(root.make_context("koncli", [], resilient_parsing=True), command)
set_name("xargs")  # koncli takes this for a wrapper, so its caller is the process of the test
gc.freeze()
