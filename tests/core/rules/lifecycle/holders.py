"""A pod that acquires the mutex `m`, for the tables of decisions."""

from konductor_core.rules.lifecycle.pods import Containers, Pod

RUNNING = Containers(has_started=True, app_runs=True, keeper_runs=True)


def pod(**annotations):
    asked = {"acquire_mutex": "m", "start_timeout": "10s", **annotations}
    named = {f"konductor.io/{name.replace('_', '-')}": text for name, text in asked.items()}
    metadata = {"name": "p", "namespace": "etl", "uid": "u", "annotations": named}
    return Pod.of({"metadata": metadata, "spec": {"restartPolicy": "Never"}})
