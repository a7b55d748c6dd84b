"""The runbook of docs/clusters.md. For the controller, a cluster is its ID and its uids: the test replaces both."""

import os
import re
import shlex
import subprocess
import sysconfig

import pytest

from tests.docs.blocks import ROOT
from tests.e2e.cluster import SYSTEM, Namespace, kubectl, lose_everything
from tests.e2e.programs import eventually, konductor, status

STEPS = re.findall(r"^   kubectl (.*)$", (ROOT / "docs/clusters.md").read_text(encoding="utf-8"), re.MULTILINE)
RESOURCES = konductor("Mutex", "schema"), konductor("Once", "migrate"), konductor("Barrier", "b", expected=1)


@pytest.mark.core
def test_the_runbook_keeps_the_state_and_a_living_holder(namespace, tmp_path):
    take_over, await_controller, list_unadopted, delete_unadopted = map(shlex.split, STEPS)
    koncli, system = [f"{sysconfig.get_path('scripts')}/koncli", "-n", namespace.name], Namespace(SYSTEM)

    def run(*words):
        return subprocess.run([*koncli, *words], capture_output=True, text=True, check=False)

    namespace.apply(*RESOURCES, konductor("Gate", "forgotten"))
    eventually("it is connected", lambda: namespace.there("secret/konductor-connection"))
    assert run("once", "run", "migrate", "--", "true").returncode == run("barrier", "arrive", "b").returncode == 0
    command = ("exec", "--mutex", "schema", "--ttl", "10s", "--", "cat")
    runner = {**os.environ, "POD_NAME": "runner", "POD_UID": "of-another-cluster", "HOME": str(tmp_path)}
    with subprocess.Popen([*koncli, *command], stdin=subprocess.PIPE, env=runner) as holder:
        token = namespace.until_status("mutex/schema", {"phase": "Locked"})["status"]["holders"][0]["token"]
        lose_everything("SET", "konductor:installation", "former-cluster")
        try:
            eventually("it says why", lambda: system("get", "events", "--field-selector=reason=ForeignRedis", "-oname"))
            assert "belongs to installation former-cluster" in run("doctor").stdout
            kubectl("delete", "namespace", namespace.name)
        finally:
            assert "has taken over" in kubectl(*take_over)
            kubectl(*await_controller)
        kubectl("create", "namespace", namespace.name)
        namespace.apply(*RESOURCES)
        for name, phase in (("once/migrate", "Done"), ("barrier/b", "Open"), ("mutex/schema", "Locked")):
            namespace.until_status(name, {"phase": phase})
        assert status(namespace, "mutex/schema")["holders"][0]["token"] == token
        assert f"{namespace.name}  gate/forgotten  unused" in kubectl(*list_unadopted)
        assert f"{namespace.name}  gate/forgotten  deleted" in kubectl(*delete_unadopted)
    assert holder.returncode == 0
    namespace.until_status("mutex/schema", {"phase": "Unlocked"})
