"""docs/recipes/argo-workflows.md. The test plays Argo: it fills in the parameter, and creates a pod for each try."""

from tests.recipes.apps import CONTAINER, App, Apps, bare_pod, runnable

MONDAY, TUESDAY = "2025-01-06", "2025-01-07"
EXECUTOR = {**CONTAINER, "name": "wait", "command": ["true"]}


def step(apps: Apps, name: str, day: str, attempt: int = 0) -> App:
    *objects, workflow = runnable("argo-workflows", "kind: Workflow", {"{{workflow.parameters.day}}": day})
    (template,) = (template for template in workflow["spec"]["templates"] if template["name"] == name)
    main = {"name": "main", **template["container"]}
    pod = bare_pod(f"{name}-{day}-{attempt}", template["metadata"]["annotations"], main, EXECUTOR)
    apps.namespace.apply(*objects, pod)
    return apps.new()


def test_each_day_in_a_row_waits_for_its_own_extract(apps: Apps) -> None:
    for day in (MONDAY, TUESDAY):
        extract, load = step(apps, "extract", day), step(apps, "load", day)
        load.is_held_back()
        extract.exits()
        load.exits()


def test_two_days_at_once_do_not_mix(apps: Apps) -> None:
    monday, tuesday = step(apps, "load", MONDAY), step(apps, "load", TUESDAY)
    step(apps, "extract", TUESDAY).exits()
    tuesday.starts()
    monday.is_held_back()
    step(apps, "extract", MONDAY).exits()
    monday.starts()


def test_the_load_waits_for_the_retry_of_a_failed_extract(apps: Apps) -> None:
    load = step(apps, "load", MONDAY)
    step(apps, "extract", MONDAY).exits(1)
    retry = step(apps, "extract", MONDAY, attempt=1)
    retry.starts()
    load.is_held_back()
    retry.exits()
    load.exits()
