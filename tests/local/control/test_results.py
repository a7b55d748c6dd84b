"""The history of a local run has the result of each kind of holder."""

import json

import pytest

from konductor_core.explain.past.lease_history import read_lease_history
from konductor_core.values.identity import ObjectRef
from tests.local.control.annotated import annotated, k, run_on
from tests.local.running import container, job, konductor

__all__ = ["k"]

pytestmark = pytest.mark.extended


def test_a_crash_and_its_retry_have_their_own_results(local, k, tmp_path):
    def crashes_once(name):
        return f"if mkdir {tmp_path / name}; then exit 9; fi"

    kinds = {
        "plain": {},
        "bound": {"sidecar": "false"},
        "init": {"acquire_for": "migrate"},
        "job": {"hold_until": "job"},
        "barrier": {"hold_until": "barrier/done", "arrive_barrier": "done"},
    }
    manifests = [konductor("Barrier", "done", expected=1, timeout="1h")]
    for name, annotations in kinds.items():
        made = job(name, crashes_once(name), init=[container("true", "migrate")])
        manifests += konductor("Mutex", name), annotated(made, acquire_mutex=name, **annotations)
    (tmp_path / "all.yaml").write_text("\n---\n".join(map(json.dumps, manifests)))
    done = run_on(k, local, str(tmp_path / "all.yaml"))
    assert done.returncode == 0, done
    results = {}
    for name in kinds:
        history = k.driver.run(read_lease_history(ObjectRef("Mutex", "local", name), None))
        results[name] = [str(history.result_of(lease)) for lease in history.leases]
    assert results == {
        "plain": ["failed (exit code 9)", "succeeded"],
        "bound": ["failed (exit code 9)", "succeeded"],
        "init": ["succeeded", "succeeded"],
        "job": ["succeeded"],
        "barrier": ["succeeded"],
    }
