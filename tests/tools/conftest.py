"""Fixtures of the tools' tests.

machine    runs a module on a machine with a production cluster, and with stand-ins for some programs
"""

import json
import shutil
import subprocess
import sys

import pytest

from tests.deploy.rendering import ROOT

RECORDS = '#!/bin/sh\necho "${0##*/}" "$@" >> "$CALLS"\n'


@pytest.fixture
def machine(tmp_path):
    """Return a function that runs a module. `programs` record their calls, and then run their lines of `scripts`."""
    contexts = [{"name": name, "context": {"cluster": name}} for name in ("production", "test")]
    clusters = [{"name": each["name"], "cluster": {"server": "https://127.0.0.1:1"}} for each in contexts]
    config = {"apiVersion": "v1", "kind": "Config", "current-context": "production"}
    (tmp_path / "config").write_text(json.dumps(config | {"contexts": contexts, "clusters": clusters}))
    (tmp_path / "env").symlink_to(shutil.which("env"))
    calls = tmp_path / "calls"

    def run(*arguments, programs=(), scripts=None, **variables):
        for name in programs:
            (tmp_path / name).write_text(RECORDS + (scripts or {}).get(name, ""))
            (tmp_path / name).chmod(0o755)
        env = {"PATH": str(tmp_path), "KUBECONFIG": str(tmp_path / "config"), "CALLS": str(calls), **variables}
        calls.write_text("")
        command = [sys.executable, "-m", *arguments]
        done = subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, check=False)
        return done, calls.read_text().splitlines()

    return run
