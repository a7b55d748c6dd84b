"""The manifests of docs/recipes run to their end. Pods that other operators would create run as Jobs."""

import re
import sys
from types import ModuleType
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from konductor_core.airflow import DAY
from konductor_core.values.durations import SECOND, to_ms
from tests.docs.blocks import PAGES, blocks
from tests.local.control.annotated import annotated
from tests.local.running import bare_pod, job, konductor

if TYPE_CHECKING:
    from tests.local.running import Local, Manifest

pytestmark = pytest.mark.extended


AIRFLOW, ARGO_CD = "docs/recipes/airflow.md", "docs/recipes/argo-cd.md"
"""Their manifests run in a test of their own, and in tests/controller/objects/test_argo_cd.py."""
RECIPES = [page for page in PAGES if page.startswith("docs/recipes/") and page not in {AIRFLOW, ARGO_CD}]


def documents(page: str) -> list[Manifest]:
    """Return the manifests of a page, with a word in place of each expression of Helm or Argo."""
    files = [block for block in blocks(page) if block.language == "yaml"]
    manifests = [block for block in files if not (block.file or "").endswith("kustomization.yaml")]
    texts = [re.sub(r"\{\{.*?\}\}", "x", block.text) for block in manifests]
    return [document for text in texts for document in yaml.safe_load_all(text)]


def as_jobs(document: Manifest) -> list[Manifest]:
    """Return a Job for each pod that the operator of a custom resource would create, or the document itself."""
    match document:
        case {"kind": "Workflow", "spec": {"templates": templates}}:
            pods = {each["name"]: each["metadata"]["annotations"] for each in templates if "container" in each}
        case {"kind": "SparkApplication", "spec": {"driver": driver}}:
            pods = {"driver": driver["annotations"]}
        case _:
            return [document]
    made = [job(name, "echo worked") for name in pods]
    for each in made:
        each["spec"]["template"]["metadata"] = {"annotations": pods[each["metadata"]["name"]]}
    return made


@pytest.mark.parametrize("page", [page for page in RECIPES if documents(page)])
def test_the_manifests_of_a_recipe_run_to_their_end(page: str, local: Local) -> None:
    done = local.run(*(each for document in documents(page) for each in as_jobs(document)))
    assert done.code == 0, done
    assert "-- complete: " in done.out


def test_the_pod_of_the_airflow_task_runs_and_its_start_may_take_as_long_as_its_waits(
    local: Local, monkeypatch: pytest.MonkeyPatch
) -> None:
    tasks: list[dict[str, Any]] = []
    operators = ModuleType("airflow.providers.cncf.kubernetes.operators.pod")
    operators.KubernetesPodOperator = lambda **arguments: tasks.append(arguments)  # type: ignore[attr-defined]
    monkeypatch.setitem(sys.modules, operators.__name__, operators)
    source = next(block.text for block in blocks(AIRFLOW) if block.language == "py")
    exec(source, {})
    (task,) = tasks

    annotations = task["annotations"]
    assert annotations["konductor.io/run"] == DAY
    waits = annotations["konductor.io/wait-barrier"].partition(":")[2], annotations["konductor.io/acquire-timeout"]
    assert task["startup_timeout_seconds"] * SECOND > sum(to_ms(wait, what="timeout") for wait in waits)
    load = bare_pod("load", "echo loaded")
    load["metadata"]["annotations"] = annotations | {"konductor.io/run": "2026-12-01"}
    load["metadata"]["labels"] = {"dag_id": "sales", "task_id": task["task_id"]}
    done = local.run(
        konductor("Barrier", "extract-complete", expected=1),
        konductor("Barrier", "load-complete", expected=1),
        konductor("Semaphore", "warehouse", permits=1),
        annotated(job("extract", "true"), arrive_barrier="extract-complete"),
        load,
    )
    assert done.code == 0, done
    assert done.said() == ["loaded"]
